//! The admin port and the metrics port.

mod anonymous;
mod answer;
mod commands;
mod connection;
mod json;
mod members;
mod metrics;
mod request;
mod server;
mod web_ui;

pub(super) use connection::Https;

use crate::admin::history::History;
use crate::admin::inspector::Inspector;
use crate::disk::fs_disk::Directories;
use crate::tls::Keys;
use commands::AdminServer;
use metrics::MetricsPage;
use std::io;
use std::path::Path;
use std::sync::Arc;
use web_ui::WebUi;
use zkctl_proto::config::ServerConfig;

/// Opens the ports for monitoring that the configuration asks for. `keys` are those for clients with TLS.
pub(super) fn start_all(
    config: &ServerConfig,
    inspector: &Inspector,
    history: &History,
    dirs: &Directories,
    zoo_cfg: &Path,
    https: Option<Https>,
    keys: Option<Arc<Keys>>,
) -> io::Result<()> {
    MetricsPage::start(&config.observation, inspector, dirs)?;
    let page = WebUi::new(config, inspector, history, dirs.log.clone(), keys);
    AdminServer::start(config, inspector, dirs, zoo_cfg, https, page)
}

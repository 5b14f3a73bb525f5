//! Runs the steps of a server's start that change nothing, and collects their refusals and warnings for `zkctl lint`.
//!
//! Deliberately absent: opening ports, locking directories and reading the database, since the server may be running.

use std::fmt;
use std::fs::File;
use std::path::Path;
use std::sync::mpsc;

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use zkctl_proto::config::{ServerConfig, TlsUse};
use zkctl_proto::text::Kind;

use crate::disk::directories;
use crate::failure::ServeFailure;
use crate::http::Https;
use crate::startup::accounts;
use crate::startup::{self, ServeOptions};
use crate::tls::Keys;

/// What a server would report while it starts.
#[derive(Clone, Debug, Default)]
pub struct Preflight {
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
    /// Whether the zoo.cfg is of an ensemble member whose `dataDir` is not on this host. Then `myid` and the directories are
    /// not checked, and a missing file is only a warning.
    pub is_elsewhere: bool,
}

/// Checks the files that a zoo.cfg names. `parsed` is that zoo.cfg, which need not have its `myid`.
pub fn preflight(parsed: &ServerConfig, options: &ServeOptions) -> Preflight {
    let (warnings, logged) = mpsc::channel();
    let collector = tracing_subscriber::registry().with(Warnings(warnings));
    let mut found = tracing::subscriber::with_default(collector, || start(parsed, options));
    found.warnings.extend(logged.try_iter());
    found
}

fn start(parsed: &ServerConfig, options: &ServeOptions) -> Preflight {
    // Not a pipe, which could not be read a second time.
    let file = Path::new(&parsed.file);
    let loaded = if file.is_file() { startup::load(file, options, None) } else { Ok(parsed.clone()) };
    let config = loaded.as_ref().unwrap_or(parsed);
    let is_elsewhere = !config.is_standalone() && !Path::new(&config.data_dir).exists();
    let mut failures = read_named_files(config);
    let warnings = name_problem(config).into_iter().collect();
    if !is_elsewhere {
        failures.extend(directories::check(config).err());
        failures.extend(loaded.err());
    }
    let mut found = Preflight { errors: Vec::new(), warnings, is_elsewhere };
    for line in failures.iter().flat_map(|failure| failure.message.lines()) {
        match is_elsewhere && line.contains("No such file") {
            true => found
                .warnings
                .push(format!("{line}; the file must exist on the host where the server will run")),
            false => found.errors.push(line.into()),
        }
    }
    found
}

fn read_named_files(config: &ServerConfig) -> Vec<ServeFailure> {
    let of_keys = TlsUse::needed(config).into_iter().map(|purpose| Keys::for_use(config, purpose).err());
    let failures =
        [Https::load(config).err(), accounts::read(config).err(), startup::passwords(config).err()];
    of_keys.chain(failures).flatten().collect()
}

/// Why the other servers would refuse this one's certificate. Without `myid`, it may name any member.
fn name_problem(config: &ServerConfig) -> Option<String> {
    let members =
        config.members.members.iter().filter(|member| config.my_sid.is_none_or(|me| me == member.sid));
    let hosts: Vec<String> = members.flat_map(|member| &member.addresses).map(|at| at.host.clone()).collect();
    if config.is_standalone() || !config.tls.accepts_servers() {
        return None;
    }
    let read = |path: &str| {
        File::open(path).and_then(|file| Kind::KeyStore.read_bytes(file)).map_err(|e| e.to_string())
    };
    let (own, _) = zkctl_security::certificates(&config.tls.servers, &read).ok()?;
    let problem = zkctl_security::member_name_problem(&config.tls, &own, &hosts)?;
    Some(format!("{}: ssl.quorum.keyStore.location: {problem}", config.file))
}

/// Sends the message of each warning that is logged.
struct Warnings(mpsc::Sender<String>);

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::WARN {
            // A message is `fmt::Arguments`, whose debug form is its text. The receiver outlives the layer.
            event
                .record(&mut |_: &Field, message: &dyn fmt::Debug| drop(self.0.send(format!("{message:?}"))));
        }
    }
}

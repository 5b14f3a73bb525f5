//! The lines of Apache ZooKeeper's log for which Testcontainers and scripts wait. The server of a container writes them to stdout,
//! as Apache's images do, once they are true.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use zkctl_proto::config::{HostPort, ServerConfig};

use crate::logging::log_line_to_stdout;
use crate::net::listeners::Listeners;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Makes the server of this process write the lines. Other commands that run a server use stdout for their own output.
pub fn enable_ready_lines() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

fn write(text: &str) {
    if IS_ENABLED.load(Ordering::Relaxed) {
        log_line_to_stdout(text);
    }
}

/// The server has loaded its database, and opened these ports.
pub(crate) fn of_server(config: &ServerConfig, listeners: &Listeners) {
    of_client_ports(listeners, config.me().is_some_and(|me| me.client.is_some()));
    if config.is_standalone() {
        write(&format!("PrepRequestProcessor (sid:0) started, reconfigEnabled={}", config.reconfig_enabled));
    }
}

/// `is_in_server_line`: whether the member list names the client port, and not `clientPort`.
pub(crate) fn of_client_ports(listeners: &Listeners, is_in_server_line: bool) {
    let plain = listeners.client.iter().map(|(_, socket)| as_in_java(socket, is_in_server_line));
    let secure = listeners.secure.iter().map(|(_, socket)| as_in_java(socket, false));
    plain.chain(secure).flatten().for_each(|address| write(&format!("binding to port {address}")));
}

pub(crate) fn of_admin_server(HostPort { host, port }: &HostPort, command_url: &str) {
    write(&format!("Started AdminServer on address {host}, port {port} and command URL {command_url}"));
}

/// Java prints a name before the slash only for a wildcard address that was not written out.
fn as_in_java(socket: &TcpListener, is_written_out: bool) -> Option<String> {
    let address = socket.local_addr().ok()?;
    let port = address.port();
    Some(match address.ip() {
        ip if ip.is_unspecified() && is_written_out => format!("/0.0.0.0:{port}"),
        ip if ip.is_unspecified() => format!("0.0.0.0/0.0.0.0:{port}"),
        _ => format!("/{address}"),
    })
}

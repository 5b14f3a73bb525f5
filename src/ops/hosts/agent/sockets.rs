//! The TCP sockets of this host, from /proc, and the processes that hold them.

use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;

use super::process::{open_files, pids};
use super::protocol::{NodeSpec, TakenPort};

const STATE_ESTABLISHED: &str = "01";
const STATE_LISTEN: &str = "0A";

/// A row of /proc/net/tcp. An address is `None` for the wildcard.
struct Socket {
    port: u16,
    address: Option<IpAddr>,
    peer: Option<IpAddr>,
    inode: u64,
}

fn sockets_in(state: &str) -> Vec<Socket> {
    let of_row = |row: &str| {
        let fields = Vec::from_iter(row.split_ascii_whitespace());
        let inode = fields.get(9).filter(|_| fields[3] == state)?.parse().ok()?;
        let ((port, address), (_, peer)) = (socket_address(fields[1])?, socket_address(fields[2])?);
        Some(Socket { port, address, peer, inode })
    };
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|file| fs::read_to_string(file).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(of_row).collect()
}

/// The client's address of each connection to a port of the node.
pub(super) fn clients_of(node: &NodeSpec, port: u16) -> Vec<IpAddr> {
    let is_own = |socket: &Socket| socket.port == port && node.is_blocked_by(port, socket.address);
    sockets_in(STATE_ESTABLISHED).into_iter().filter(is_own).filter_map(|socket| socket.peer).collect()
}

/// Parses an address of /proc/net/tcp, such as `0100007F:0885`, into port and address (`None` for the wildcard).
pub(crate) fn socket_address(field: &str) -> Option<(u16, Option<IpAddr>)> {
    let (address, port) = field.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    // The address is printed as little-endian 32-bit words.
    let word =
        |at: usize| u32::from_str_radix(address.get(at * 8..at * 8 + 8)?, 16).ok().map(u32::to_le_bytes);
    let ip = if address.len() == 8 {
        IpAddr::from(word(0)?)
    } else {
        let words = [word(0)?, word(1)?, word(2)?, word(3)?].concat();
        IpAddr::from(<[u8; 16]>::try_from(words).ok()?).to_canonical()
    };
    Some((port, Some(ip).filter(|ip| !ip.is_unspecified())))
}

/// The node's ports on which another process listens.
pub(super) fn taken_ports(node: &NodeSpec, own: Option<i32>) -> Vec<TakenPort> {
    let mut out: Vec<TakenPort> = Vec::new();
    for Socket { port, address, inode, .. } in sockets_in(STATE_LISTEN) {
        if !node.is_blocked_by(port, address) || out.iter().any(|t| t.port == port) {
            continue;
        }
        // Scan all processes only if the server itself does not hold the socket.
        if own.is_some_and(|pid| holds(pid, inode)) {
            continue;
        }
        let holder = holder(inode);
        if own.is_some() && holder.is_none() {
            continue;
        }
        let by = holder.map(|(pid, name)| format!("process {pid} ({name})"));
        out.push(TakenPort { port, by });
    }
    out
}

/// The ports on which a process listens, as far as this user may see.
pub(super) fn listening_ports(pid: i32) -> Vec<u16> {
    let open: Vec<PathBuf> = open_files(pid).collect();
    let is_own = |socket: &Socket| open.contains(&format!("socket:[{}]", socket.inode).into());
    sockets_in(STATE_LISTEN).into_iter().filter(is_own).map(|socket| socket.port).collect()
}

/// Whether a process holds a socket, as far as this user may see.
fn holds(pid: i32, inode: u64) -> bool {
    let wanted = PathBuf::from(format!("socket:[{inode}]"));
    open_files(pid).any(|link| link == wanted)
}

/// The process that holds a socket, as far as this user may see.
fn holder(inode: u64) -> Option<(i32, String)> {
    let pid = pids().find(|pid| holds(*pid, inode))?;
    Some((pid, fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(ports: [u16; 3]) -> NodeSpec {
        NodeSpec { name: "a".into(), ports, ..NodeSpec::default() }
    }

    #[test]
    fn sockets_are_read_with_their_addresses() {
        let at = |field: &str| socket_address(field).map(|(port, ip)| (port, ip.map(|ip| ip.to_string())));
        assert_eq!(at("0100007F:0885"), Some((2181, Some("127.0.0.1".into()))));
        assert_eq!(at("00000000:0885"), Some((2181, None)));
        assert_eq!(at("00000000000000000000000001000000:0885"), Some((2181, Some("::1".into()))));
        assert_eq!(at("0000000000000000FFFF00000100007F:0885"), Some((2181, Some("127.0.0.1".into()))));
        assert_eq!(at("00000000000000000000000000000000:0885"), Some((2181, None)));
        assert_eq!([at("00:0885"), at("0885")], [None, None]);
    }

    /// A port that is taken only on another address is no conflict.
    #[test]
    fn a_port_on_another_address_is_free() {
        let other = std::net::TcpListener::bind("127.0.0.2:0").unwrap();
        let port = other.local_addr().unwrap().port();
        let taken = |bind: Option<&str>, peers: Option<&str>, ports| {
            let (bind, peers) = (bind.map(str::to_owned), peers.map(str::to_owned));
            !taken_ports(&NodeSpec { bind, peers, ..node(ports) }, None).is_empty()
        };
        assert!(!taken(Some("127.0.0.3"), None, [port, 0, 0]));
        assert!(taken(Some("127.0.0.2"), None, [port, 0, 0]) && taken(None, None, [port, 0, 0]));
        assert!(!taken(None, Some("127.0.0.3"), [0, port, 0]));
        assert!(taken(None, Some("127.0.0.2"), [0, 0, port]) && taken(None, Some("a-name"), [0, 0, port]));
    }

    #[test]
    fn a_taken_port_is_seen_with_its_holder() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let node = node([port, 1, 2]);
        let taken = taken_ports(&node, None);
        assert_eq!(taken.len(), 1);
        assert!(taken[0].by.as_ref().unwrap().contains(&std::process::id().to_string()), "{taken:?}");
        assert_eq!(taken_ports(&node, Some(std::process::id() as i32)), []);
    }
}

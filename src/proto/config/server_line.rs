//! The value of a `server.N` line: addresses, ports, role and client address. It is parsed and written here.
//!
//! It is written exactly as by Apache ZooKeeper's `QuorumServer.toString`, since servers exchange this text. Deliberately
//! absent: resolving host names.

use std::fmt;
use std::net::IpAddr;

use crate::ids::Sid;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Votes in elections and on proposals.
    #[default]
    Participant,
    /// Serves clients like a follower, but has no vote.
    Observer,
}

impl Role {
    /// Parses the role as configuration files write it, in upper or lower case.
    pub fn parse(word: &str) -> Option<Role> {
        match word.trim_ascii().to_ascii_lowercase().as_str() {
            "participant" => Some(Role::Participant),
            "observer" => Some(Role::Observer),
            _ => None,
        }
    }

    /// The role as configuration files write it.
    pub fn word(self) -> &'static str {
        match self {
            Role::Participant => "participant",
            Role::Observer => "observer",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostPort {
    /// Name or address. An IPv6 address has no brackets here.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracketed(&self.host), self.port)
    }
}

/// One of a member's addresses, with the ports for other servers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerAddress {
    /// Name or address. An IPv6 address has no brackets here.
    pub host: String,
    /// Port on which a leader accepts learners.
    pub quorum_port: u16,
    pub election_port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub sid: Sid,
    /// At least one. More than one are allowed with `multiAddress.enabled` only.
    pub addresses: Vec<PeerAddress>,
    pub role: Role,
    /// Address for clients, written after the first `;`.
    pub client: Option<HostPort>,
    /// Address for clients with TLS, written after the second `;`.
    pub secure_client: Option<HostPort>,
}

/// Why the value of a `server.N` line is not valid, and what to write instead.
pub(super) struct Refused {
    pub(super) reason: String,
    pub(super) fix: String,
}

const FORM: &str = "write host:quorumPort:electionPort[:role][;[address:]clientPort]";

fn refused<T>(reason: impl Into<String>, fix: impl Into<String>) -> Result<T, Refused> {
    Err(Refused { reason: reason.into(), fix: fix.into() })
}

impl Member {
    /// Parses the value of a `server.N` line; `sid` is N.
    pub(super) fn parse(sid: Sid, text: &str) -> Result<Member, Refused> {
        // Java's `String.split` drops empty parts at the end.
        let parts: Vec<&str> = text.trim_end_matches(';').split(';').collect();
        if parts.len() > 3 {
            return refused(format!("`{text}` has more than two client addresses after `;`"), FORM);
        }
        let mut addresses: Vec<PeerAddress> = Vec::new();
        let mut role = None;
        for part in parts[0].trim_end_matches('|').split('|') {
            let (address, this) = peer_address(part.trim_ascii().trim_end_matches(':'))?;
            if let (Some(a), Some(b)) = (role, this)
                && a != b
            {
                return refused("its addresses have different roles", "give every address the same role");
            }
            role = role.or(this);
            addresses.push(address);
        }
        let client = parts.get(1).map(|p| listener(p)).transpose()?.flatten();
        let secure_client = parts.get(2).map(|p| listener(p)).transpose()?.flatten();
        Ok(Member { sid, addresses, role: role.unwrap_or_default(), client, secure_client })
    }

    pub fn address(&self) -> &PeerAddress {
        &self.addresses[0]
    }

    /// Where it accepts learners while it leads.
    pub fn quorum_places(&self) -> Vec<HostPort> {
        self.places(|a| a.quorum_port)
    }

    /// Where it accepts election messages.
    pub fn election_places(&self) -> Vec<HostPort> {
        self.places(|a| a.election_port)
    }

    fn places(&self, port: impl Fn(&PeerAddress) -> u16) -> Vec<HostPort> {
        self.addresses.iter().map(|a| HostPort { host: a.host.clone(), port: port(a) }).collect()
    }

    pub fn votes(&self) -> bool {
        self.role == Role::Participant
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sorted: Vec<&PeerAddress> = self.addresses.iter().collect();
        sorted.sort_by_key(|a| java_host(&a.host));
        for (i, a) in sorted.iter().enumerate() {
            let bar = if i == 0 { "" } else { "|" };
            write!(f, "{bar}{}:{}:{}", bracketed(&a.host), a.quorum_port, a.election_port)?;
        }
        write!(f, ":{}", self.role)?;
        if let Some(client) = &self.client {
            write!(f, ";{client}")?;
        }
        if let Some(secure) = &self.secure_client {
            write!(f, "{};{secure}", if self.client.is_none() { ";" } else { "" })?;
        }
        Ok(())
    }
}

/// Writes an address as Java does, which never shortens IPv6 addresses. A name stays as it is.
fn java_host(host: &str) -> String {
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(v6)) => match v6.to_ipv4_mapped() {
            Some(v4) => v4.to_string(),
            None => v6.segments().map(|s| format!("{s:x}")).join(":"),
        },
        _ => host.to_owned(),
    }
}

fn bracketed(host: &str) -> String {
    let host = java_host(host);
    if host.contains(':') { format!("[{host}]") } else { host }
}

/// Whether a host is `localhost` or a loopback address, which other hosts cannot reach.
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.eq_ignore_ascii_case("localhost.localdomain")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Splits a text at its colons, except those of an IPv6 address in brackets. Removes the brackets.
fn colon_parts(text: &str) -> Result<Vec<&str>, Refused> {
    let Some(inner) = text.strip_prefix('[') else {
        return Ok(text.split(':').map(str::trim_ascii).collect());
    };
    let Some((host, rest)) = inner.split_once(']') else {
        return refused(format!("`{text}` opens `[` and never closes it"), "write [address]:port");
    };
    let mut out = vec![host.trim_ascii()];
    if let Some(rest) = rest.strip_prefix(':') {
        out.extend(rest.split(':').map(str::trim_ascii));
    } else if !rest.is_empty() {
        return refused(format!("`{rest}` follows `]` without a colon"), "write [address]:port");
    }
    Ok(out)
}

/// Refuses characters with which the line would be read differently after it is written. An IP address gets its shortest
/// form, so that a member equals the one that is read back from Java's form.
fn host_name(text: &str) -> Result<String, Refused> {
    if text.contains(|c: char| c.is_ascii_control() || "[]\\".contains(c)) {
        return refused("a host name has a control character, a backslash or a stray bracket", FORM);
    }
    Ok(text.parse::<IpAddr>().map_or_else(|_| text.into(), |ip| ip.to_canonical().to_string()))
}

fn port(text: &str, what: &str) -> Result<u16, Refused> {
    match text.parse::<u16>() {
        Ok(port) if port > 0 => Ok(port),
        _ => {
            refused(format!("`{text}` is not a valid {what} port"), "a port is a number between 1 and 65535")
        }
    }
}

fn peer_address(text: &str) -> Result<(PeerAddress, Option<Role>), Refused> {
    if !text.starts_with('[') && text.matches(':').count() > 3 {
        return refused(
            format!("`{text}` has too many colons"),
            "an IPv6 address stands in brackets: [::1]:2182:2183",
        );
    }
    let parts = colon_parts(text)?;
    let (host, quorum, election, role) = match parts[..] {
        [host, q, e] => (host, q, e, None),
        [host, q, e, role] => (host, q, e, Some(role)),
        [_, _] => return refused(format!("`{text}` has no election port"), FORM),
        _ => return refused(format!("`{text}` is not host:quorumPort:electionPort"), FORM),
    };
    if host.is_empty() {
        return refused(format!("`{text}` names no host"), FORM);
    }
    let quorum_port = port(quorum, "quorum")?;
    let election_port = port(election, "election")?;
    if quorum_port == election_port {
        return refused(
            format!("port {quorum_port} is both quorum and election port"),
            "use a different port for leader election",
        );
    }
    let role = match role.map(|word| (word, Role::parse(word))) {
        None => None,
        Some((_, Some(role))) => Some(role),
        Some((word, None)) => {
            return refused(format!("`{word}` is not a role"), "a role is `participant` or `observer`");
        }
    };
    Ok((PeerAddress { host: host_name(host)?, quorum_port, election_port }, role))
}

/// Parses `clientPort` or `address:clientPort`. `None` if the text is empty.
fn listener(text: &str) -> Result<Option<HostPort>, Refused> {
    let text = text.trim_ascii().trim_end_matches(':');
    if text.is_empty() {
        return Ok(None);
    }
    let parts = colon_parts(text)?;
    let (host, number) = match parts[..] {
        [number] => ("0.0.0.0", number),
        [host, number] => (host, number),
        _ => return refused(format!("`{text}` is not [address:]clientPort"), FORM),
    };
    Ok(Some(HostPort { host: host_name(host)?, port: port(number, "client")? }))
}

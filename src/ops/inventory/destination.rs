//! Hosts as people give them to ssh, and the addresses that servers listen on.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

/// Describes what `Destination::parse` accepts, for messages.
pub(super) const HOST_FORM: &str = "a name, an ssh alias or an address, as [USER@]HOST[:PORT]";

/// `[ssh://][USER@]HOST[:PORT]`. An IPv6 address is in brackets if a port follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destination {
    pub(crate) user: Option<String>,
    /// Without brackets.
    pub(crate) host: String,
    pub(crate) port: Option<u16>,
}

impl Destination {
    pub(crate) fn parse(text: &str) -> Option<Destination> {
        let text = text.trim();
        let text = text.strip_prefix("ssh://").map_or(text, |rest| rest.strip_suffix('/').unwrap_or(rest));
        let (user, rest) = text.rsplit_once('@').map_or((None, text), |(user, rest)| (Some(user), rest));
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let (host, port) = match (rest.strip_prefix('['), rest.split_once(':')) {
            (Some(rest), _) => match rest.split_once(']')? {
                (host, "") => (host, None),
                (host, port) => (host, Some(port.strip_prefix(':')?)),
            },
            (None, Some((host, port))) if is_number(port) => (host, Some(port)),
            // An IPv6 address, or an alias with a colon.
            (None, _) => (rest, None),
        };
        let port = port.map(|port| port.parse().ok().filter(|port| *port > 0).ok_or(())).transpose().ok()?;
        let destination = Destination { user: user.map(str::to_owned), host: host.to_owned(), port };
        (is_host(host) && user.is_none_or(|user| is_user(user) && !user.contains(':'))).then_some(destination)
    }

    /// Like `parse`, but any other text is a host's name.
    pub(crate) fn of(text: &str) -> Destination {
        Destination::parse(text).unwrap_or(Destination { user: None, host: text.to_owned(), port: None })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        match self.port {
            Some(port) if self.host.contains(':') => write!(f, "[{}]:{port}", self.host),
            Some(port) => write!(f, "{}:{port}", self.host),
            None => f.write_str(&self.host),
        }
    }
}

/// Hosts and addresses: what a shell or a zoo.cfg line could misread is refused.
pub(super) fn is_host(host: &str) -> bool {
    is_word(host, "-_.:%")
}

/// An IP address in its shortest form, as member lists are read. A name stays as it is.
pub(super) fn canonical(address: String) -> String {
    address.parse::<IpAddr>().map_or(address, |ip| ip.to_canonical().to_string())
}

/// Whether a server can resolve or bind `host`: it has colons only if it is an IPv6 address.
pub(super) fn is_address(host: &str) -> bool {
    !host.contains(':') || host.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
}

/// Login names, also those of a directory service: `anna@corp.example`, `CORP\anna`.
pub(super) fn is_user(user: &str) -> bool {
    is_word(user, "-_.:%@+\\$") && user.starts_with(|c| !"@\\$".contains(c)) && !user.ends_with(['@', '\\'])
}

fn is_word(text: &str, signs: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

//! Server lists as users write them: `host:port,host:port/chroot`.

use std::fmt;
use std::str::FromStr;

use super::path;

const DEFAULT_PORT: u16 = 2181;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerList {
    /// Hosts and client ports, in the order in which they are tried.
    pub servers: Vec<(String, u16)>,
    /// Path of the znode that the client uses as its root; empty for `/`. It is prepended to every path.
    pub chroot: String,
}

impl FromStr for ServerList {
    type Err = String;

    fn from_str(text: &str) -> Result<ServerList, String> {
        let (list, chroot) = text.split_at(text.find('/').unwrap_or(text.len()));
        if !chroot.is_empty() {
            path::check(chroot).map_err(|why| format!("`{chroot}` cannot be a root: {why}"))?;
        }
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        let servers = names.map(server).collect::<Result<Vec<_>, _>>()?;
        if servers.is_empty() {
            return Err("there is no server in the list; write HOST:PORT,HOST:PORT".into());
        }
        Ok(ServerList { servers, chroot: if chroot == "/" { String::new() } else { chroot.into() } })
    }
}

fn server(text: &str) -> Result<(String, u16), String> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, port) = rest.split_once(']').ok_or_else(|| format!("`{text}`: the ] is missing"))?;
            (host, port.strip_prefix(':').unwrap_or(port))
        }
        // More than one colon without brackets is an IPv6 address alone.
        None if text.matches(':').count() > 1 => (text, ""),
        None => text.split_once(':').unwrap_or((text, "")),
    };
    if host.is_empty() {
        return Err(format!("`{text}` names no host"));
    }
    let number = match port {
        "" => DEFAULT_PORT,
        _ => port
            .parse()
            .ok()
            .filter(|n| *n > 0)
            .ok_or_else(|| format!("`{text}`: `{port}` is not a port number"))?,
    };
    Ok((host.into(), number))
}

/// Writes a server as `host:port`.
pub(super) fn name(server: &(String, u16)) -> String {
    let (host, port) = server;
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl fmt::Display for ServerList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.servers.iter().map(name).collect();
        write!(f, "{}{}", names.join(","), self.chroot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_as_by_the_original() {
        for (text, servers, chroot) in [
            ("a", &[("a", 2181)][..], ""),
            ("a:1, b:2,c", &[("a", 1), ("b", 2), ("c", 2181)], ""),
            ("a:1,b:2/app/x", &[("a", 1), ("b", 2)], "/app/x"),
            ("a:1/", &[("a", 1)], ""),
            ("[::1]:7,[fe80::2]", &[("::1", 7), ("fe80::2", 2181)], ""),
            ("::1", &[("::1", 2181)], ""),
        ] {
            let list: ServerList = text.parse().unwrap();
            let got: Vec<_> = list.servers.iter().map(|(h, p)| (h.as_str(), *p)).collect();
            assert_eq!((got.as_slice(), list.chroot.as_str()), (servers, chroot), "{text}");
            assert_eq!(list.to_string().parse(), Ok(list), "{text}");
        }
    }

    #[test]
    fn wrong_lists_are_named() {
        for (text, why) in [
            ("", "there is no server in the list; write HOST:PORT,HOST:PORT"),
            ("a:x", "`a:x`: `x` is not a port number"),
            ("a:0", "`a:0`: `0` is not a port number"),
            (":1", "`:1` names no host"),
            ("[::1", "`[::1`: the ] is missing"),
            ("a:1/b/", "`/b/` cannot be a root: Path must not end with / character"),
        ] {
            assert_eq!(text.parse::<ServerList>(), Err(why.into()), "{text}");
        }
    }
}

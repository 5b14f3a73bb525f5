//! Where a server listens: for clients, for elections, and for learners while it leads.

use crate::net::addresses;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use zkctl_proto::config::{ClientAddress, HostPort, Member, ServerConfig, TlsUse};

/// An address to listen at; without a host, all addresses of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListenAddress {
    host: Option<String>,
    port: u16,
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.as_deref().unwrap_or("*"), self.port)
    }
}

impl ListenAddress {
    pub(crate) fn new(place: &HostPort) -> ListenAddress {
        let is_any = matches!(place.host.as_str(), "" | "0.0.0.0" | "::" | "0:0:0:0:0:0:0:0");
        ListenAddress { host: (!is_any).then(|| place.host.clone()), port: place.port }
    }

    /// Whether a socket at this address serves `wanted`. A wildcard address serves any.
    pub(crate) fn serves(&self, wanted: &ListenAddress) -> bool {
        self.port == wanted.port && (self.host.is_none() || wanted.host.is_none() || self.host == wanted.host)
    }

    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        match &self.host {
            None => Ok(SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), self.port)),
            // Apache servers listen at the first address, too.
            Some(host) => addresses::of(host, self.port).map(|all| all[0]),
        }
    }

    /// Whether the host is a name, whose address may change.
    pub(crate) fn is_name(&self) -> bool {
        self.host.as_ref().is_some_and(|host| host.parse::<IpAddr>().is_err())
    }

    /// The address of this place without a lookup, if `socket`, which listens at `other`, has the same host.
    pub(crate) fn address_beside(&self, other: &ListenAddress, socket: &TcpListener) -> Option<SocketAddr> {
        let mut address = socket.local_addr().ok().filter(|_| self.host == other.host)?;
        address.set_port(self.port);
        Some(address)
    }

    /// Whether the machine does not have this address.
    pub(crate) fn is_foreign(&self) -> bool {
        let bound = self.address().and_then(|address| TcpListener::bind((address.ip(), 0)));
        bound.is_err_and(|e| e.kind() == io::ErrorKind::AddrNotAvailable)
    }

    pub(crate) fn anywhere(&self) -> ListenAddress {
        ListenAddress { host: None, port: self.port }
    }

    pub(crate) fn listen(&self, backlog: i32, is_one_of_several: bool) -> io::Result<TcpListener> {
        start_listening(self.bind(is_one_of_several)?, backlog)
    }

    /// A socket at this address that takes no connections yet.
    pub(crate) fn bind(&self, is_one_of_several: bool) -> io::Result<OwnedFd> {
        // The address of a name may be an old one that the machine never gets.
        match bound_socket(self.address()?, is_one_of_several && !self.is_name()) {
            // The machine may lack IPv6, so try IPv4. Its error is reported only if the port is taken.
            Err(e) if self.host.is_none() => {
                let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), self.port);
                bound_socket(any, false)
                    .map_err(|of_v4| if of_v4.kind() == io::ErrorKind::AddrInUse { of_v4 } else { e })
            }
            other => other,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListenAddresses {
    /// At most one.
    pub(crate) client: Vec<ListenAddress>,
    /// For clients with TLS; at most one.
    pub(crate) secure: Vec<ListenAddress>,
    pub(crate) election: Vec<ListenAddress>,
    pub(crate) quorum: Vec<ListenAddress>,
    /// Without keys for clients, a TLS port in the member list stays closed.
    has_client_keys: bool,
}

impl ListenAddresses {
    pub(crate) fn of(config: &ServerConfig) -> ListenAddresses {
        let place = |c: &ClientAddress| ListenAddress { host: c.address.clone(), port: c.port };
        let client = config.client.iter().map(place).collect();
        let secure = config.secure_client.iter().map(place).collect();
        let has_client_keys = TlsUse::needed(config).contains(&TlsUse::FromClients);
        let places = ListenAddresses { client, secure, has_client_keys, ..ListenAddresses::default() };
        match config.me() {
            Some(me) if !config.is_standalone() => places.moved(me, config.quorum_listen_on_all_ips),
            _ => places,
        }
    }

    /// Where the server listens when the member list has this entry for it.
    pub(crate) fn moved(&self, me: &Member, on_all_ips: bool) -> ListenAddresses {
        let peers = |places: Vec<HostPort>| {
            let mut places: Vec<_> = places.iter().map(ListenAddress::new).collect();
            if on_all_ips {
                places.iter_mut().for_each(|place| place.host = None);
            }
            places.dedup();
            places
        };
        let own_or = |own: &Option<HostPort>, present: &[ListenAddress]| {
            own.as_ref().map_or_else(|| present.to_vec(), |own| vec![ListenAddress::new(own)])
        };
        let secure = match &me.secure_client {
            Some(place) if !self.has_client_keys => {
                tracing::warn!(
                    "the TLS port {place} in the member list stays closed until this server is restarted \
                     with ssl.keyStore.location and ssl.trustStore.location set"
                );
                Vec::new()
            }
            listed => own_or(listed, &self.secure),
        };
        ListenAddresses {
            has_client_keys: self.has_client_keys,
            client: own_or(&me.client, &self.client),
            secure,
            election: peers(me.election_places()),
            quorum: peers(me.quorum_places()),
        }
    }
}

/// Listening sockets, and all places where the server listens from now on.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    pub(crate) places: ListenAddresses,
    /// Sockets that are new.
    pub(crate) client: Vec<(ListenAddress, TcpListener)>,
    pub(crate) secure: Vec<(ListenAddress, TcpListener)>,
    pub(crate) election: Vec<(ListenAddress, TcpListener)>,
    /// Bound by the loop while leading.
    pub(crate) quorum: Vec<SocketAddr>,
}

/// Whether the process or the machine has no file descriptor left. A retry may succeed after connections close.
pub(crate) fn is_out_of_files(error: &io::Error) -> bool {
    use rustix::io::Errno;
    [Errno::MFILE, Errno::NFILE].iter().any(|e| error.raw_os_error() == Some(e.raw_os_error()))
}

/// Opens a listening socket. SO_REUSEADDR lets a restarted server bind the port immediately. With `is_one_of_several` the
/// machine may get the address later: one of its networks may be down. Only Linux allows that.
pub(crate) fn listen(address: SocketAddr, backlog: i32, is_one_of_several: bool) -> io::Result<TcpListener> {
    start_listening(bound_socket(address, is_one_of_several)?, backlog)
}

fn bound_socket(address: SocketAddr, is_one_of_several: bool) -> io::Result<OwnedFd> {
    use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let fd = socket(family, SocketType::STREAM, None)?;
    rustix::io::fcntl_setfd(&fd, rustix::io::FdFlags::CLOEXEC)?;
    sockopt::set_socket_reuseaddr(&fd, true)?;
    if address.is_ipv6() {
        // Like Java, accept IPv4 connections on the IPv6 socket as well.
        sockopt::set_ipv6_v6only(&fd, false)?;
    }
    #[cfg(not(target_os = "linux"))]
    let _ = is_one_of_several;
    match bind(&fd, &address) {
        #[cfg(target_os = "linux")]
        Err(rustix::io::Errno::ADDRNOTAVAIL) if is_one_of_several => {
            crate::logging::warn(&format!(
                "{address} is not currently assigned to this machine; the server uses its other addresses \
                 until this address becomes available"
            ));
            match address {
                SocketAddr::V4(_) => sockopt::set_ip_freebind(&fd, true)?,
                SocketAddr::V6(_) => sockopt::set_ipv6_freebind(&fd, true)?,
            }
            bind(&fd, &address)?;
        }
        bound => bound?,
    }
    Ok(fd)
}

fn start_listening(fd: OwnedFd, backlog: i32) -> io::Result<TcpListener> {
    rustix::net::listen(&fd, backlog)?;
    let listener = TcpListener::from(fd);
    listener.set_nonblocking(true)?;
    Ok(listener)
}

//! Where a server listens: for clients, for elections, and for learners while it leads.

use super::addresses;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use zkctl_proto::config::{ClientAddress, HostPort, Member, ServerConfig};

/// An address to listen at; without a host, all addresses of the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Place {
    host: Option<String>,
    port: u16,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.as_deref().unwrap_or("*"), self.port)
    }
}

impl Place {
    pub(super) fn new(place: &HostPort) -> Place {
        let is_any = matches!(place.host.as_str(), "" | "0.0.0.0" | "::" | "0:0:0:0:0:0:0:0");
        Place { host: (!is_any).then(|| place.host.clone()), port: place.port }
    }

    /// Whether a socket at this place does for `wanted`. One for all addresses serves any of them.
    pub(super) fn serves(&self, wanted: &Place) -> bool {
        self.port == wanted.port && (self.host.is_none() || wanted.host.is_none() || self.host == wanted.host)
    }

    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        match &self.host {
            None => Ok(SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), self.port)),
            // Apache servers listen at the first address, too.
            Some(host) => addresses::of(host, self.port).map(|all| all[0]),
        }
    }

    /// Whether the machine does not have this address.
    pub(super) fn is_foreign(&self) -> bool {
        let bound = self.address().and_then(|address| TcpListener::bind((address.ip(), 0)));
        bound.is_err_and(|e| e.kind() == io::ErrorKind::AddrNotAvailable)
    }

    /// The same port on all addresses of the machine.
    pub(super) fn anywhere(&self) -> Place {
        Place { host: None, port: self.port }
    }

    pub(super) fn listen(&self, backlog: i32, is_one_of_several: bool) -> io::Result<TcpListener> {
        match super::listen(self.address()?, backlog, is_one_of_several) {
            // The machine may lack IPv6, so try IPv4. If that fails as well, the first error is reported.
            Err(e) if self.host.is_none() => {
                let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), self.port);
                super::listen(any, backlog, false).map_err(|_| e)
            }
            other => other,
        }
    }
}

/// All places of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Places {
    /// At most one.
    pub(super) client: Vec<Place>,
    /// For clients with TLS; at most one.
    pub(super) secure: Vec<Place>,
    pub(super) election: Vec<Place>,
    pub(super) quorum: Vec<Place>,
}

impl Places {
    pub(super) fn of(config: &ServerConfig) -> Places {
        let place = |c: &ClientAddress| Place { host: c.address.clone(), port: c.port };
        let client = config.client.iter().map(place).collect();
        let secure = config.secure_client.iter().map(place).collect();
        let places = Places { client, secure, ..Places::default() };
        match config.me() {
            Some(me) if !config.is_standalone() => places.moved(me, config.quorum_listen_on_all_ips),
            _ => places,
        }
    }

    /// Where the server listens when the member list has this entry for it.
    pub(super) fn moved(&self, me: &Member, on_all_ips: bool) -> Places {
        let peers = |places: Vec<HostPort>| {
            let mut places: Vec<_> = places.iter().map(Place::new).collect();
            if on_all_ips {
                places.iter_mut().for_each(|place| place.host = None);
            }
            places.dedup();
            places
        };
        Places {
            client: me.client.as_ref().map_or_else(|| self.client.clone(), |own| vec![Place::new(own)]),
            secure: me
                .secure_client
                .as_ref()
                .map_or_else(|| self.secure.clone(), |own| vec![Place::new(own)]),
            election: peers(me.election_places()),
            quorum: peers(me.quorum_places()),
        }
    }
}

/// Listening sockets, and all places where the server listens from now on.
#[derive(Debug)]
pub(super) struct Listeners {
    pub(super) places: Places,
    /// Sockets that are new.
    pub(super) client: Vec<(Place, TcpListener)>,
    pub(super) secure: Vec<(Place, TcpListener)>,
    pub(super) election: Vec<(Place, TcpListener)>,
    /// Bound by the loop while leading.
    pub(super) quorum: Vec<SocketAddr>,
}

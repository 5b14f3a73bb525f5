//! Opens the ports of a server that starts, and tries again as `electionPortBindRetry` says.
//!
//! The own name of a new pod may be missing in DNS, or still have the old address, so every attempt resolves it anew. The
//! first retries precede the main loop: a server whose client port is open counts as started. Further ones run beside the
//! loop (`relocation`), which answers `ruok` meanwhile. Kubernetes may publish the name only when that probe succeeds.

use crate::failure::{ServeFailure, exit_code};
use crate::logging;
use crate::net::listeners::{self, ListenAddress, ListenAddresses, Listeners};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::thread;
use std::time::Duration;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;

/// Retries without `electionPortBindRetry`, as in Apache ZooKeeper. No more than these precede the main loop.
const RETRIES: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Why a port is not open.
#[derive(Debug)]
struct Obstacle {
    failure: ServeFailure,
    is_worth_retrying: bool,
}

/// The ports that a server needs, and its retries.
#[derive(Debug)]
pub(crate) struct Ports {
    wanted: ListenAddresses,
    sid: Sid,
    backlog: i32,
    is_dual_stack: bool,
    /// `None`: no limit.
    retries_left: Option<u32>,
    /// The last obstacle that was logged.
    reported: String,
}

/// Fails if another process listens on a client port. Opens none.
pub(crate) fn check_client_ports(config: &ServerConfig) -> Result<(), ServeFailure> {
    let wanted = ListenAddresses::of(config);
    for (what, places) in [("client port", &wanted.client), ("secure client port", &wanted.secure)] {
        for place in places {
            if let Some(error) = place.bind(false).err().filter(|e| e.kind() == ErrorKind::AddrInUse) {
                return Err(cannot_bind(what, place, exit_code::CLIENT_PORT, &error));
            }
        }
    }
    Ok(())
}

/// Opens the client ports and the election ports. Quorum ports only get their addresses: they are opened while leading.
///
/// Returns `Ports` too if some are not open yet. [`Ports::finish`] must then be called beside the main loop.
pub(crate) fn listen_all(config: &ServerConfig) -> Result<(Listeners, Option<Ports>), ServeFailure> {
    let mut wanted = ListenAddresses::of(config);
    if config.members.is_from_reconfig() {
        replace_foreign(&mut wanted);
    }
    let mut ports = Ports {
        wanted,
        sid: config.my_sid.unwrap_or(Sid(0)),
        backlog: config.backlog(),
        is_dual_stack: config.zkctl.dual_stack_loopback,
        retries_left: Some(config.election_bind_retry.unwrap_or(RETRIES)).filter(|retries| *retries > 0),
        reported: String::new(),
    };
    let mut retries = 0;
    loop {
        let mut open = Listeners::default();
        let Err(obstacle) = ports.open(&mut open) else {
            let is_complete = open.places == ports.wanted;
            return Ok((open, (!is_complete).then_some(ports)));
        };
        if retries == RETRIES && obstacle.is_worth_retrying && ports.retries_left != Some(0) {
            return Ok((open, Some(ports)));
        }
        drop(open);
        ports.wait_to_retry(obstacle)?;
        retries += 1;
    }
}

impl Ports {
    pub(crate) fn wanted(&self) -> &ListenAddresses {
        &self.wanted
    }

    /// Adds to `open` until the server can join its ensemble. If it has several addresses, some may still be missing.
    pub(crate) fn finish(&mut self, open: &mut Listeners) -> Result<(), ServeFailure> {
        while let Err(obstacle) = self.open(open) {
            self.wait_to_retry(obstacle)?;
        }
        Ok(())
    }

    fn wait_to_retry(
        &mut self,
        Obstacle { failure, is_worth_retrying }: Obstacle,
    ) -> Result<(), ServeFailure> {
        if !is_worth_retrying {
            return Err(failure);
        }
        let how_long = match &mut self.retries_left {
            None => "without a limit".to_owned(),
            Some(0) => {
                let message = format!("{}. To wait for it, set electionPortBindRetry=0", failure.message);
                return Err(ServeFailure { message, ..failure });
            }
            Some(left) => format!("up to {} times", std::mem::replace(left, *left - 1)),
        };
        if failure.message != self.reported {
            logging::warn(&format!("{}; trying again every second, {how_long}", failure.message));
            self.reported = failure.message;
        }
        thread::sleep(RETRY_DELAY);
        Ok(())
    }

    /// One attempt at what `open` lacks. The client ports come last, so that they are not open during a slow lookup.
    fn open(&self, open: &mut Listeners) -> Result<(), Obstacle> {
        let peers = if open.places.election.is_empty() { self.open_for_peers(open) } else { Ok(()) };
        for (what, wanted, places, sockets) in [
            ("client port", &self.wanted.client, &mut open.places.client, &mut open.client),
            ("secure client port", &self.wanted.secure, &mut open.places.secure, &mut open.secure),
        ] {
            let Some(place) = wanted.first().filter(|_| places.is_empty()) else { continue };
            let socket = place.listen(self.backlog, false).map_err(|error| Obstacle {
                is_worth_retrying: !self.wanted.election.is_empty() && is_of_name(place, &error),
                failure: cannot_bind(what, place, exit_code::CLIENT_PORT, &error),
            })?;
            places.push(place.clone());
            let twin = self.on_other_loopback(&socket);
            sockets.extend([socket].into_iter().chain(twin).map(|socket| (place.clone(), socket)));
        }
        peers
    }

    /// Opens a socket's port on the other address that `localhost` may stand for. The machine may lack that address.
    fn on_other_loopback(&self, socket: &TcpListener) -> Option<TcpListener> {
        let mut address = socket.local_addr().ok().filter(|_| self.is_dual_stack)?;
        address.set_ip(match address.ip() {
            IpAddr::V4(Ipv4Addr::LOCALHOST) => Ipv6Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST.into(),
            _ => return None,
        });
        let twin = listeners::listen(address, self.backlog, false);
        if twin.as_ref().is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
            logging::warn(&format!(
                "another process listens on {address}, so clients of `localhost` may reach that process instead of this server"
            ));
        }
        twin.ok()
    }

    /// Opens all election ports or none. Of several, those are left out whose names are not right yet.
    fn open_for_peers(&self, open: &mut Listeners) -> Result<(), Obstacle> {
        // The message names myid: with a wrong id in it, these are the ports of another server.
        let what = format!("election port of server.{} (this server, according to myid)", self.sid);
        let obstacle = |place, error: &io::Error| Obstacle {
            failure: cannot_bind(&what, place, exit_code::PEER_PORT, error),
            is_worth_retrying: error.kind() != ErrorKind::PermissionDenied,
        };
        let (mut sockets, mut left_out) = (Vec::<(ListenAddress, TcpListener)>::new(), Vec::new());
        for place in &self.wanted.election {
            match place.listen(limits::LISTEN_BACKLOG, self.wanted.election.len() > 1) {
                Ok(socket) => sockets.push((place.clone(), socket)),
                Err(error) if is_of_name(place, &error) => left_out.push(obstacle(place, &error)),
                Err(error) => return Err(obstacle(place, &error)),
            }
        }
        for obstacle in left_out {
            if sockets.is_empty() {
                return Err(obstacle);
            }
            logging::warn(&format!(
                "{}; the server uses its other election addresses until this address becomes available",
                obstacle.failure.message
            ));
        }
        // A second lookup could fail, or give the old address again.
        for place in &self.wanted.quorum {
            if let Some(address) = sockets.iter().find_map(|(at, socket)| place.address_beside(at, socket)) {
                open.places.quorum.push(place.clone());
                open.quorum.push(address);
            }
        }
        open.places.election = sockets.iter().map(|(place, _)| place.clone()).collect();
        open.election = sockets;
        Ok(())
    }
}

/// Whether a change in DNS can remove this error.
fn is_of_name(place: &ListenAddress, error: &io::Error) -> bool {
    place.is_name() && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AddrNotAvailable)
}

fn cannot_bind(what: &str, place: &ListenAddress, code: u8, error: &io::Error) -> ServeFailure {
    let hint = match error.kind() {
        ErrorKind::AddrInUse => " (another process has it)",
        ErrorKind::AddrNotAvailable => " (the address does not belong to this machine)",
        ErrorKind::PermissionDenied => " (ports below 1024 need root or CAP_NET_BIND_SERVICE)",
        _ => "",
    };
    ServeFailure::new(code, format!("cannot bind the {what} {place}: {error}{hint}"))
}

/// Replaces addresses that the machine does not have by all addresses of the machine. A reconfig may have given them to this server
/// by mistake, and may have corrected them since: it can learn that only if it starts, and the others find it.
fn replace_foreign(places: &mut ListenAddresses) {
    for all in [&mut places.client, &mut places.secure, &mut places.election, &mut places.quorum] {
        // Of several, one may come later (`listen`).
        if let [place] = &mut all[..]
            && place.is_foreign()
        {
            let anywhere = place.anywhere();
            logging::warn(&format!(
                "a reconfig has given this server the address {place}, which does not belong to this \
                 machine; the server listens on {anywhere} instead. Correct the address with another \
                 reconfig"
            ));
            *place = anywhere;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::config;
    use zkctl_proto::config::ClientAddress;

    #[test]
    fn a_port_that_cannot_be_bound_is_reported_with_its_cause() {
        let taken = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        // 192.0.2.1 is reserved for documentation.
        for (address, hint) in
            [("127.0.0.1", "another process"), ("192.0.2.1", "does not belong to this machine")]
        {
            let mut config = config("", "1");
            config.client = Some(ClientAddress { address: Some(address.into()), port });
            let refused = listen_all(&config).unwrap_err().message;
            for other in ["another process", "does not belong to this machine"] {
                assert_eq!(refused.contains(other), other == hint, "{refused}");
            }
        }
    }

    /// It could not learn otherwise that another reconfig has corrected its address. 192.0.2.1 is reserved for documentation.
    #[test]
    fn a_server_starts_though_a_reconfig_gave_it_an_address_that_it_does_not_have() {
        let free = || TcpListener::bind(("127.0.0.1", 0)).unwrap().local_addr().unwrap().port();
        let (quorum, election, client) = (free(), free(), free());
        let own = format!("server.1=192.0.2.1:{quorum}:{election}\n");
        let others = "server.2=b:2182:2183\nserver.3=c:2182:2183\ninitLimit=10\nsyncLimit=5\n";
        let mut config = config(&(own + others), "1");
        config.client = Some(ClientAddress { address: Some("192.0.2.1".into()), port: client });
        assert!(listen_all(&config).is_err(), "a wrong zoo.cfg is refused");
        config.members.version = 0x1_0000_0003;
        let (listeners, _) = listen_all(&config).unwrap();
        assert_eq!(listeners.quorum[0].port(), quorum);
        for port in [election, client] {
            std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        }
    }
}

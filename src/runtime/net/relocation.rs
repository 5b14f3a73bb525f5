//! Opens other ports when a reconfig has moved this server. Existing connections stay open.
//! Also opens those that the start has left (`ports`).
//!
//! A reconfig may name an address that this server cannot use. It then goes on at its old one, and tries the new one again.

use crate::failure::ServeFailure;
use crate::logging;
use crate::net::listeners::{ListenAddress, ListenAddresses, Listeners};
use crate::net::ports::Ports;
use crate::net::ready_lines;
use crate::threading::{WakingSender, spawn, waking_channel};
use mio::Waker;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;
use zkctl_core::server::Level;
use zkctl_proto::config::{MemberList, ServerConfig};
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;

const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Follows the addresses that member lists give to this server.
#[derive(Debug)]
pub(crate) struct Relocation {
    me: Option<Sid>,
    on_all_ips: bool,
    wanted: ListenAddresses,
    /// The thread that opens ports; it begins when there is one to open.
    opener: Opener,
    moves: Option<Sender<ListenAddresses>>,
    opened: Receiver<Result<Listeners, ServeFailure>>,
}

impl Relocation {
    /// `left`: the ports that are not open yet.
    pub(crate) fn new(
        config: &ServerConfig,
        now: &Listeners,
        left: Option<Ports>,
        waker: &Arc<Waker>,
    ) -> io::Result<Relocation> {
        let (sender, opened) = waking_channel(waker);
        let mut relocation = Relocation {
            me: config.my_sid.filter(|_| !config.is_standalone()),
            on_all_ips: config.quorum_listen_on_all_ips,
            wanted: left.as_ref().map_or(&now.places, Ports::wanted).clone(),
            opener: Opener {
                places: now.places.clone(),
                quorum: now.quorum.clone(),
                backlog: config.backlog(),
                opened: sender,
            },
            moves: None,
            opened,
        };
        if left.is_some() {
            relocation.start_opener(left)?;
        }
        Ok(relocation)
    }

    fn start_opener(&mut self, left: Option<Ports>) -> io::Result<()> {
        let ((sender, moves), opener) = (channel(), self.opener.clone());
        spawn("relocation", move || opener.run(left, &moves))?;
        self.moves = Some(sender);
        Ok(())
    }

    /// Opens the ports that are new.
    pub(crate) fn follow(&mut self, list: &MemberList) {
        let Some(me) = self.me.and_then(|me| list.get(me)) else { return };
        let wanted = self.wanted.moved(me, self.on_all_ips);
        if wanted == self.wanted {
            return;
        }
        self.wanted = wanted.clone();
        if self.moves.is_none()
            && let Err(e) = self.start_opener(None)
        {
            logging::warn(&format!("this server still listens at its old addresses: {e}"));
        }
        if let Some(moves) = &self.moves {
            // The thread ends only with the server.
            let _ = moves.send(wanted);
        }
    }

    /// Sockets that are new, and where this server listens now. After an error the server must exit.
    pub(crate) fn take(&mut self) -> Option<Result<Listeners, ServeFailure>> {
        self.opened.try_recv().ok()
    }
}

/// Opens ports in a thread of its own: names may have to be looked up.
#[derive(Clone, Debug)]
struct Opener {
    places: ListenAddresses,
    quorum: Vec<SocketAddr>,
    backlog: i32,
    opened: WakingSender<Result<Listeners, ServeFailure>>,
}

impl Opener {
    fn run(mut self, left: Option<Ports>, moves: &Receiver<ListenAddresses>) {
        let mut unfinished = left.and_then(|ports| self.finish_start(ports));
        loop {
            let (wanted, is_new) = match &unfinished {
                None => (moves.recv().ok(), true),
                Some(wanted) => match moves.recv_timeout(RETRY_DELAY) {
                    Err(RecvTimeoutError::Timeout) => (Some(wanted.clone()), false),
                    next => (next.ok(), true),
                },
            };
            let Some(wanted) = wanted else { return };
            let is_complete = self.open(&wanted, is_new);
            unfinished = (!is_complete).then_some(wanted);
        }
    }

    /// Opens the ports without which the server cannot join. Returns the wanted places if others are still missing.
    fn finish_start(&mut self, mut ports: Ports) -> Option<ListenAddresses> {
        let mut open =
            Listeners { places: self.places.clone(), quorum: self.quorum.clone(), ..Listeners::default() };
        let finished = ports.finish(&mut open);
        if finished.is_ok() {
            ready_lines::of_client_ports(&open, false);
        }
        (self.places, self.quorum) = (open.places.clone(), open.quorum.clone());
        self.opened.send(finished.map(|()| open));
        Some(ports.wanted().clone()).filter(|wanted| *wanted != self.places)
    }

    /// Opens the ports that are missing. Returns whether this server now listens at all wanted places. Reports a place that cannot
    /// be used only if the move is new.
    fn open(&mut self, wanted: &ListenAddresses, is_new: bool) -> bool {
        let client = open("client", &self.places.client, &wanted.client, self.backlog, is_new);
        let secure = open("secure client", &self.places.secure, &wanted.secure, self.backlog, is_new);
        let backlog = limits::LISTEN_BACKLOG;
        let election = open("election", &self.places.election, &wanted.election, backlog, is_new);
        let has_client = settle(&mut self.places.client, &wanted.client, &client);
        let has_secure = settle(&mut self.places.secure, &wanted.secure, &secure);
        let has_election = settle(&mut self.places.election, &wanted.election, &election);
        let quorum = usable(&self.places.quorum, &wanted.quorum, is_new);
        let has_quorum = quorum.is_some();
        if let Some(addresses) = quorum {
            self.places.quorum.clone_from(&wanted.quorum);
            self.quorum = addresses;
        }
        let (places, quorum) = (self.places.clone(), self.quorum.clone());
        self.opened.send(Ok(Listeners { places, client, secure, election, quorum }));
        has_client && has_secure && has_election && has_quorum
    }
}

/// Opens sockets for the wanted places that the present ones do not serve.
fn open(
    what: &str,
    present: &[ListenAddress],
    wanted: &[ListenAddress],
    backlog: i32,
    is_new: bool,
) -> Vec<(ListenAddress, TcpListener)> {
    let missing = wanted.iter().filter(|new| !present.iter().any(|old| old.serves(new)));
    let listen = |new: &ListenAddress| match new.listen(backlog, wanted.len() > 1) {
        Ok(listener) => {
            logging::log(Level::Info, &format!("the {what} port is now {new}"));
            Some((new.clone(), listener))
        }
        Err(e) => {
            warn_unusable(what, new, &e, is_new);
            None
        }
    };
    missing.filter_map(listen).collect()
}

/// Adds the places of the sockets that are new. If every wanted place has one, the others are given up. Returns whether that is so.
fn settle(
    present: &mut Vec<ListenAddress>,
    wanted: &[ListenAddress],
    new: &[(ListenAddress, TcpListener)],
) -> bool {
    present.extend(new.iter().map(|(place, _)| place.clone()));
    let is_complete = wanted.iter().all(|place| present.iter().any(|old| old.serves(place)));
    if is_complete {
        present.retain(|old| wanted.iter().any(|place| old.serves(place)));
    }
    is_complete
}

/// The addresses of the wanted quorum ports, if all of them can be used. They are bound only while this server leads: a new one is
/// tried here, and closed again.
fn usable(present: &[ListenAddress], wanted: &[ListenAddress], is_new: bool) -> Option<Vec<SocketAddr>> {
    let address = |place: &ListenAddress| -> io::Result<SocketAddr> {
        if !present.iter().any(|old| old.serves(place)) {
            place.listen(1, wanted.len() > 1)?;
        }
        place.address()
    };
    let checked = |place| address(place).inspect_err(|e| warn_unusable("quorum", place, e, is_new)).ok();
    wanted.iter().map(checked).collect()
}

fn warn_unusable(what: &str, place: &ListenAddress, error: &io::Error, is_new: bool) {
    if is_new {
        logging::warn(&format!(
            "a reconfig has given this server the {what} port {place}, but that port cannot be bound: \
             {error}. This server keeps listening on its old port, which the other servers no longer use. \
             Free the new port (the server retries every {} s), or correct the address with another \
             reconfig",
            RETRY_DELAY.as_secs()
        ));
    }
}

//! Links to peers: election links between all members, and quorum links between leader and learners.
//!
//! Owns the hello on election links, the choice between two election links that servers open
//! to each other (the one dialled by the larger sid stays), the time limit for a hello, and the buffers.
//! Bytes that cannot be decoded close only the link they came on.

use super::authentication::PeerLogin;
use super::kerberos::PeerKerberos;
use super::transfers::{LogSearch, OutgoingStream};
use crate::server::common::{Action, Level, PeerLogins, PeerPort, RareWarning, closed_text};
use crate::server::database::IncomingSnapshot;
use crate::tree::CursorId;
use crate::zab::{Input, Inserts, LearnerPort, Members, Message, TurnCapacity};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::IpAddr;
use zkctl_proto::config::{HostPort, Member};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::jute::Error;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::vote::{self, Hello, Notification};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkKind {
    /// To this peer's election port; not connected yet.
    ElectionDialling(Sid),
    /// This server has sent its hello to a peer with a larger sid, and waits for that peer to dial back.
    ElectionCalled(Sid),
    /// Accepted on the election port; the peer has not sent its hello yet.
    ElectionSilent,
    /// An established election link: notifications are exchanged.
    Election(Sid),
    /// To this leader or observer master; not connected yet.
    QuorumDialling(Sid),
    /// An established link between leader and learner.
    Quorum,
}

impl fmt::Display for LinkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LinkKind::ElectionDialling(peer) | LinkKind::ElectionCalled(peer) | LinkKind::Election(peer) => {
                write!(f, "the election connection with server {peer}")
            }
            LinkKind::ElectionSilent => f.write_str("an election connection from an unknown server"),
            LinkKind::QuorumDialling(source) => {
                write!(f, "the connection to leader or observer master {source}")
            }
            LinkKind::Quorum => f.write_str("a connection between leader and learner"),
        }
    }
}

pub(super) struct Link {
    pub(super) kind: LinkKind,
    /// The peer's address, if the peer has opened the link.
    pub(super) from: Option<IpAddr>,
    pub(super) inbound: Vec<u8>,
    pub(super) outbound: Vec<u8>,
    /// Empty during the authentication, and while `sending` is `Some`.
    inserts: Inserts,
    capacity: TurnCapacity,
    pub(super) receiving: Option<IncomingSnapshot>,
    pub(super) sending: Option<OutgoingStream>,
    pub(super) log_search: Option<LogSearch>,
    pub(super) login: PeerLogin,
}

impl Link {
    fn new(kind: LinkKind, from: Option<IpAddr>, login: PeerLogin) -> Link {
        let (inbound, outbound, capacity) = (Vec::new(), Vec::new(), TurnCapacity::default());
        Link {
            kind,
            from,
            inbound,
            outbound,
            inserts: Inserts::default(),
            capacity,
            receiving: None,
            sending: None,
            log_search: None,
            login,
        }
    }

    pub(super) fn begin_stream(&mut self, stream: OutgoingStream) {
        self.inserts.join(&mut self.outbound);
        self.sending = Some(stream);
    }

    /// The cursor of the SNAP that is being sent.
    pub(super) fn cursor(&self) -> Option<CursorId> {
        self.sending.as_ref()?.cursor()
    }
}

pub(crate) struct Links {
    me: Sid,
    pub(super) logins: Option<PeerLogins>,
    pub(super) kerberos: Option<Box<PeerKerberos>>,
    pub(super) links: BTreeMap<LinkId, Link>,
    /// The election link to each peer, established or being dialled.
    election: BTreeMap<Sid, LinkId>,
    /// Accepted election links with the time by which the hello must arrive, oldest first. Some may have sent it since,
    /// or be closed.
    without_hello: VecDeque<(Millis, LinkId)>,
    /// Accepted election links with the time until which authentication can begin, oldest first.
    pub(super) without_login: VecDeque<(Millis, LinkId)>,
    /// About election links closed because of what arrived on them, or did not.
    warning: RareWarning,
    /// About servers outside the member list.
    unlisted_note: RareWarning,
    /// Servers outside the member list in the order of their hellos. Some may have no link any more.
    unlisted: Vec<Sid>,
    next_dial: u64,
}

impl Links {
    pub(super) fn new(me: Sid, logins: Option<PeerLogins>) -> Links {
        Links {
            me,
            logins,
            kerberos: None,
            links: BTreeMap::new(),
            election: BTreeMap::new(),
            without_hello: VecDeque::new(),
            without_login: VecDeque::new(),
            warning: RareWarning::new(limits::LINK_WARNING_MS),
            unlisted_note: RareWarning::new(limits::LINK_WARNING_MS),
            unlisted: Vec::new(),
            next_dial: 0,
        }
    }

    pub(super) fn get_mut(&mut self, link: LinkId) -> Option<&mut Link> {
        self.links.get_mut(&link)
    }

    pub(super) fn get(&self, link: LinkId) -> Option<&Link> {
        self.links.get(&link)
    }

    fn dial(&mut self, kind: LinkKind, places: Vec<HostPort>, out: &mut Vec<Action>) -> LinkId {
        // Links dialled by this server have odd ids, accepted ones even ids.
        self.next_dial += 1;
        let link = LinkId(self.next_dial << 1 | 1);
        self.links.insert(link, Link::new(kind, None, PeerLogin::Over));
        if let (Some(kerberos), Some(place)) = (&mut self.kerberos, places.last()) {
            kerberos.on_dial(link, &place.host);
        }
        out.push(Action::PeerDial { link, places });
        link
    }

    /// Dials the election port of `peer`, unless there is a link already or one is being dialled.
    pub(super) fn connect(&mut self, members: &Members, peer: Sid, out: &mut Vec<Action>) {
        if peer == self.me {
            return;
        }
        if let Some(old) = self.election.get(&peer).copied() {
            if self.links.get(&old).is_none_or(|l| l.kind != LinkKind::ElectionCalled(peer)) {
                return;
            }
            // The peer has not dialled back in time, and may never do so.
            self.close(old, out);
        }
        let Some(member) = members.find(peer) else { return };
        let link = self.dial(LinkKind::ElectionDialling(peer), member.election_places(), out);
        self.election.insert(peer, link);
    }

    /// Closes the established election link to `peer`, on which nothing is received.
    pub(super) fn close_unanswered(&mut self, now: Millis, peer: Sid, out: &mut Vec<Action>) {
        let established =
            |link: &LinkId| self.links.get(link).is_some_and(|l| l.kind == LinkKind::Election(peer));
        if let Some(link) = self.election.get(&peer).copied().filter(established) {
            let reason = format!(
                "server {peer} did not answer on this connection for {} ms",
                limits::ELECTION_ANSWER_MS
            );
            self.refuse(now, link, &reason, out);
        }
    }

    /// Dials a leader or an observer master. False if the member list does not name that server.
    pub(super) fn dial_source(
        &mut self,
        members: &Members,
        source: Sid,
        port: LearnerPort,
        out: &mut Vec<Action>,
    ) -> bool {
        let Some(member) = members.find(source) else { return false };
        let mut places = member.quorum_places();
        if let LearnerPort::Observers(port) = port {
            places.iter_mut().for_each(|place| place.port = port);
        }
        self.dial(LinkKind::QuorumDialling(source), places, out);
        true
    }

    /// Queues a notification for `to` if the election link is established.
    pub(crate) fn notify(&mut self, to: Sid, notification: &Notification) {
        let Some(link) = self.election.get(&to).and_then(|l| self.links.get_mut(l)) else { return };
        if link.kind == LinkKind::Election(to) {
            notification.encode(&mut link.outbound);
        }
    }

    /// Queues a message on a quorum link. If a SNAP or the log is being sent there, the message follows it.
    pub(crate) fn send(&mut self, link: LinkId, message: &Message) {
        let Some(link) = self.links.get_mut(&link) else { return };
        match &mut link.sending {
            Some(sending) => sending.queued.push(message),
            None if link.login.is_over() => {
                message.encode_with(&mut link.outbound, |out, value| link.inserts.put(out, value));
            }
            None => message.encode(&mut link.outbound),
        }
    }

    /// Closes a link after its queued bytes are sent. If a SNAP was being sent, returns its cursor, which must then be
    /// closed.
    pub(super) fn close(&mut self, link: LinkId, out: &mut Vec<Action>) -> Option<CursorId> {
        let mut removed = self.links.remove(&link)?;
        let cursor = removed.cursor();
        removed.inserts.join(&mut removed.outbound);
        if !removed.outbound.is_empty() && removed.login.is_over() {
            out.push(Action::PeerSend { link, bytes: removed.outbound, reports_drained: false });
        }
        out.push(Action::PeerClose(link));
        self.election.retain(|_, l| *l != link);
        cursor
    }

    pub(super) fn on_accepted(
        &mut self,
        now: Millis,
        link: LinkId,
        port: PeerPort,
        from: IpAddr,
        out: &mut Vec<Action>,
    ) -> Option<Input> {
        let login = self.login_of_peer();
        match port {
            PeerPort::Election => {
                let links = &self.links;
                self.without_hello
                    .retain(|(_, l)| links.get(l).is_some_and(|l| l.kind == LinkKind::ElectionSilent));
                if self.without_hello.len() >= limits::ELECTION_WITHOUT_HELLO_MAX
                    && let Some((_, oldest)) = self.without_hello.pop_front()
                {
                    let reason = "too many connections have not said which server they come from";
                    self.refuse(now, oldest, reason, out);
                }
                self.links.insert(link, Link::new(LinkKind::ElectionSilent, Some(from), login));
                self.without_hello.push_back((now + limits::ELECTION_HELLO_MS, link));
                self.expect_login(now, link);
                None
            }
            PeerPort::Quorum => {
                self.links.insert(link, Link::new(LinkKind::Quorum, Some(from), login));
                Some(Input::Accepted(link))
            }
        }
    }

    /// Closes election links on which the hello has not arrived in time.
    pub(crate) fn on_tick(&mut self, now: Millis, out: &mut Vec<Action>) {
        self.stop_expecting_logins(now);
        while let Some((_, link)) = self.without_hello.pop_front_if(|(until, _)| *until <= now) {
            if self.links.get(&link).is_some_and(|l| l.kind == LinkKind::ElectionSilent) {
                let reason = format!("nothing was received for {} ms", limits::ELECTION_HELLO_MS);
                self.refuse(now, link, &reason, out);
            }
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        [&self.without_hello, &self.without_login].iter().filter_map(|all| Some(all.front()?.0)).min()
    }

    /// Closes an election link, with a warning.
    pub(super) fn refuse(&mut self, now: Millis, link: LinkId, reason: &str, out: &mut Vec<Action>) {
        if let Some(more) = self.warning.admit(now) {
            let from = self.links.get(&link).and_then(|l| l.from);
            out.push(Action::Log(Level::Warn, closed_text(from, "election", reason, more)));
        }
        self.close(link, out);
    }

    pub(super) fn on_dialled(
        &mut self,
        members: &Members,
        link: LinkId,
        out: &mut Vec<Action>,
    ) -> Option<Input> {
        let me = self.me;
        let Some(entry) = self.links.get_mut(&link) else {
            // The link was given up while the host name was being resolved.
            out.push(Action::PeerClose(link));
            return None;
        };
        let event = match entry.kind {
            LinkKind::ElectionDialling(peer) => {
                let own = members.find(me).map(Member::election_places).unwrap_or_default();
                let addresses = own.iter().map(HostPort::to_string).collect();
                entry.outbound = Hello { sid: me, addresses }.encode();
                if peer > me {
                    // Of two servers the one with the larger sid dials. This server has sent its hello and waits for
                    // the call. It keeps the link open: if the peer dies before it reads the hello, the end of the link
                    // shows it.
                    entry.kind = LinkKind::ElectionCalled(peer);
                    if self.logins.is_some() && !self.authenticates() {
                        // An Apache server would wait for a login before it calls, until the link ends.
                        self.close(link, out);
                    }
                    None
                } else {
                    entry.kind = LinkKind::Election(peer);
                    Some(Input::ElectionUp(peer))
                }
            }
            LinkKind::QuorumDialling(leader) => {
                entry.kind = LinkKind::Quorum;
                Some(Input::Dialled { leader, link })
            }
            LinkKind::ElectionCalled(_)
            | LinkKind::ElectionSilent
            | LinkKind::Election(_)
            | LinkKind::Quorum => return None,
        };
        self.begin_login(link, out);
        event
    }

    pub(super) fn on_dial_failed(&mut self, link: LinkId, refused: bool) -> Option<Input> {
        let removed = self.links.remove(&link)?;
        self.election.retain(|_, l| *l != link);
        match removed.kind {
            LinkKind::ElectionDialling(peer) if refused => Some(Input::ElectionUnreachable(peer)),
            LinkKind::QuorumDialling(leader) => Some(Input::DialFailed(leader)),
            _ => None,
        }
    }

    /// Handles the end of a link that this server has not closed. If a SNAP was being sent, returns its cursor, which
    /// must then be closed.
    pub(super) fn on_closed(&mut self, link: LinkId) -> (Option<Input>, Option<CursorId>) {
        let Some(removed) = self.links.remove(&link) else { return (None, None) };
        let cursor = removed.cursor();
        let input = match removed.kind {
            LinkKind::Election(peer) if self.election.get(&peer) == Some(&link) => {
                self.election.remove(&peer);
                Some(Input::ElectionUnreachable(peer))
            }
            LinkKind::ElectionCalled(peer) if self.election.get(&peer) == Some(&link) => {
                Some(Input::ElectionUnanswered(peer))
            }
            LinkKind::Quorum => Some(Input::LinkDown(link)),
            _ => None,
        };
        self.election.retain(|_, l| *l != link);
        (input, cursor)
    }

    /// Decodes the bytes received on an election link, and adds the resulting inputs of Zab to `inputs`.
    pub(super) fn on_election_bytes(
        &mut self,
        now: Millis,
        members: &Members,
        link: LinkId,
        out: &mut Vec<Action>,
        inputs: &mut Vec<Input>,
    ) {
        let Some(entry) = self.links.get_mut(&link) else { return };
        let mut inbound = std::mem::take(&mut entry.inbound);
        let mut used = 0;
        let result = loop {
            let Some(entry) = self.links.get(&link) else { return };
            let rest = &inbound[used..];
            let step = match entry.kind {
                LinkKind::ElectionSilent => match Hello::decode(rest) {
                    Ok((hello, n)) => {
                        self.on_hello(now, members, link, &hello, out, inputs);
                        Ok(n)
                    }
                    Err(e) => Err(e),
                },
                LinkKind::Election(peer) => vote::next_message(rest).and_then(|(payload, n)| {
                    inputs.push(Input::Notified { from: peer, notification: Notification::decode(payload)? });
                    Ok(n)
                }),
                LinkKind::ElectionDialling(_)
                | LinkKind::ElectionCalled(_)
                | LinkKind::QuorumDialling(_)
                | LinkKind::Quorum => return,
            };
            match step {
                Ok(n) => used += n,
                Err(Error::Short(_)) => break Ok(()),
                Err(e) => break Err(e),
            }
        };
        inbound.drain(..used);
        if let Err(e) = result {
            self.refuse(now, link, &e.to_string(), out);
        } else if let Some(entry) = self.links.get_mut(&link) {
            entry.inbound = inbound;
        }
    }

    fn on_hello(
        &mut self,
        now: Millis,
        members: &Members,
        link: LinkId,
        hello: &Hello,
        out: &mut Vec<Action>,
        inputs: &mut Vec<Input>,
    ) {
        let peer = hello.sid;
        if peer == self.me || peer.0 < 0 {
            let reason = format!(
                "the peer claims to be server {peer}, and this is server {}; check the myid file on both hosts",
                self.me
            );
            return self.refuse(now, link, &reason, out);
        }
        if members.find(peer).is_none() {
            self.admit_unlisted(now, peer, out);
        }
        if peer < self.me {
            self.close(link, out);
            // The peer may have restarted: the existing link may be dead.
            if let Some(old) = self.election.get(&peer).copied()
                && self.links.get(&old).is_some_and(|l| l.kind == LinkKind::Election(peer))
            {
                self.close(old, out);
            }
            return self.dial_back(members, peer, hello, out);
        }
        if let Some(old) = self.election.insert(peer, link) {
            // The peer would take a hello that is still queued for a new call, and close the link that it has just
            // opened.
            if let Some(old) = self.links.get_mut(&old) {
                old.outbound.clear();
            }
            self.close(old, out);
        }
        if let Some(entry) = self.links.get_mut(&link) {
            entry.kind = LinkKind::Election(peer);
        }
        inputs.push(Input::ElectionUp(peer));
    }

    /// Allows a link from a server that is not in the member list; if there are too many, closes the oldest. A server
    /// that is about to join knows the members before they know it. As in Apache ZooKeeper it may ask which server leads;
    /// `zab` answers and does not count its votes.
    fn admit_unlisted(&mut self, now: Millis, peer: Sid, out: &mut Vec<Action>) {
        self.unlisted.retain(|sid| *sid != peer && self.election.contains_key(sid));
        if self.unlisted.len() >= limits::ELECTION_UNLISTED_MAX
            && let Some(oldest) = self.election.get(&self.unlisted.remove(0)).copied()
        {
            self.refuse(
                now,
                oldest,
                "too many connections come from servers that are not in the member list",
                out,
            );
        }
        self.unlisted.push(peer);
        if self.unlisted_note.admit(now).is_some() {
            let text =
                format!("server {peer} is not in the member list: it can synchronize, but has no vote");
            out.push(Action::Log(Level::Info, text));
        }
    }

    /// Dials a peer with a smaller sid after its hello: at its address in the member list, or if it is not listed, at
    /// the address in the hello.
    fn dial_back(&mut self, members: &Members, peer: Sid, hello: &Hello, out: &mut Vec<Action>) {
        if members.find(peer).is_some() {
            return self.connect(members, peer, out);
        }
        let place = |address: &String| {
            let (host, port) = address.rsplit_once(':')?;
            let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
            Some(HostPort { host, port: port.parse().ok()? })
        };
        // An unauthenticated peer cannot make this server dial many addresses.
        let Some(place) = hello.addresses.first().and_then(place) else { return };
        if !self.election.contains_key(&peer) {
            let link = self.dial(LinkKind::ElectionDialling(peer), vec![place], out);
            self.election.insert(peer, link);
        }
    }

    /// Hands out the queued bytes: one buffer per link.
    pub(crate) fn flush(&mut self, out: &mut Vec<Action>) {
        for (id, link) in &mut self.links {
            let dialling = matches!(link.kind, LinkKind::ElectionDialling(_) | LinkKind::QuorumDialling(_));
            if !link.outbound.is_empty() && !dialling && link.login.is_over() {
                let reports_drained = link.sending.is_some();
                let next = link.capacity.next_buffer(link.outbound.len());
                let bytes = std::mem::replace(&mut link.outbound, next);
                out.push(if link.inserts.is_empty() {
                    Action::PeerSend { link: *id, bytes, reports_drained }
                } else {
                    Action::PeerSendParts {
                        link: *id,
                        parts: link.inserts.take_parts(bytes),
                        reports_drained,
                    }
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::MemberList;

    /// The links of server 2 in an ensemble of 1, 2 and 3.
    fn links() -> Links {
        Links::new(Sid(2), None)
    }

    fn members() -> Members {
        let line = |n: i64| format!("server.{n}=zk{n}:2182:2183\n");
        Members::new(MemberList::from_dynamic_text("", &(1..=3).map(line).collect::<String>()).unwrap())
    }

    fn accept(links: &mut Links, at: u64, link: u64) -> Vec<Action> {
        let mut out = Vec::new();
        assert!(
            links
                .on_accepted(Millis(at), LinkId(link), PeerPort::Election, [10, 0, 0, 9].into(), &mut out)
                .is_none()
        );
        out
    }

    fn receive(links: &mut Links, link: u64, bytes: &[u8]) -> (Vec<Action>, Vec<Input>) {
        let (mut out, mut from) = (Vec::new(), Vec::new());
        links.get_mut(LinkId(link)).unwrap().inbound.extend_from_slice(bytes);
        links.on_election_bytes(Millis(0), &members(), LinkId(link), &mut out, &mut from);
        (out, from)
    }

    /// A peer opens a link and sends these bytes.
    fn greet(links: &mut Links, link: u64, bytes: &[u8]) -> (Vec<Action>, Vec<Input>) {
        accept(links, 0, link);
        receive(links, link, bytes)
    }

    fn hello(sid: i64, address: &str) -> Vec<u8> {
        Hello { sid: Sid(sid), addresses: vec![address.to_owned()] }.encode()
    }

    fn closed(out: &[Action]) -> Vec<u64> {
        out.iter().filter_map(|a| if let Action::PeerClose(link) = a { Some(link.0) } else { None }).collect()
    }

    fn dialled(out: &[Action]) -> Vec<(String, u16)> {
        let dial = |a: &Action| match a {
            Action::PeerDial { places, .. } => Some((places[0].host.clone(), places[0].port)),
            _ => None,
        };
        out.iter().filter_map(dial).collect()
    }

    #[test]
    fn a_link_that_never_says_hello_is_closed_in_time() {
        let mut links = links();
        accept(&mut links, 100, 10);
        // An incomplete hello does not count.
        let (out, _) = receive(&mut links, 10, &hello(3, "zk3:2183")[..9]);
        assert!(closed(&out).is_empty());
        let until = Millis(100 + limits::ELECTION_HELLO_MS);
        assert_eq!(links.next_deadline(), Some(until));
        let mut out = Vec::new();
        links.on_tick(Millis(until.0 - 1), &mut out);
        assert!(closed(&out).is_empty());
        links.on_tick(until, &mut out);
        assert_eq!(closed(&out), [10]);
        assert_eq!(links.next_deadline(), None);
    }

    /// If the hello were still sent, the peer would close the link that it has just opened.
    #[test]
    fn a_queued_hello_is_dropped_when_the_larger_peer_dials() {
        let mut links = links();
        let mut out = Vec::new();
        links.connect(&members(), Sid(3), &mut out);
        let call = links.election[&Sid(3)];
        links.on_dialled(&members(), call, &mut out);
        accept(&mut links, 7, 10);
        let (out, from) = receive(&mut links, 10, &hello(3, "zk3:2183"));
        assert!(matches!(out[..], [Action::PeerClose(closed)] if closed == call), "{out:?}");
        assert!(matches!(from[..], [Input::ElectionUp(Sid(3))]));
        assert_eq!(links.election[&Sid(3)], LinkId(10));
    }

    #[test]
    fn a_link_that_said_hello_stays() {
        let mut links = links();
        let (_, from) = greet(&mut links, 10, &hello(3, "zk3:2183"));
        assert!(matches!(from[..], [Input::ElectionUp(Sid(3))]));
        let mut out = Vec::new();
        links.on_tick(Millis(limits::ELECTION_HELLO_MS), &mut out);
        assert!(closed(&out).is_empty());
    }

    #[test]
    fn too_many_links_without_a_hello_close_the_oldest() {
        let mut links = links();
        for n in 0..limits::ELECTION_WITHOUT_HELLO_MAX as u64 {
            assert!(closed(&accept(&mut links, n, 10 + 2 * n)).is_empty());
        }
        assert_eq!(closed(&accept(&mut links, 99, 1000)), [10]);
    }

    #[test]
    fn an_unlisted_larger_server_keeps_its_link() {
        let mut links = links();
        let (out, from) = greet(&mut links, 10, &hello(4, "zk4:2183"));
        assert!(closed(&out).is_empty());
        assert!(matches!(from[..], [Input::ElectionUp(Sid(4))]));
    }

    #[test]
    fn an_unlisted_smaller_server_is_called_back_where_it_says() {
        for (address, host) in [("zk0:2183", "zk0"), ("[::1]:2183", "::1")] {
            let mut links = links();
            let (out, from) = greet(&mut links, 10, &hello(0, address));
            assert_eq!(closed(&out), [10]);
            assert_eq!(dialled(&out), [(host.to_owned(), 2183)]);
            assert!(from.is_empty());
        }
    }

    #[test]
    fn a_listed_smaller_server_is_called_back_where_the_list_says() {
        let mut links = links();
        let (out, _) = greet(&mut links, 10, &hello(1, "elsewhere:1"));
        assert_eq!(dialled(&out), [("zk1".to_owned(), 2183)]);
    }

    #[test]
    fn unlisted_servers_cannot_take_all_links() {
        let mut links = links();
        for n in 0..limits::ELECTION_UNLISTED_MAX as u64 {
            assert!(closed(&greet(&mut links, 10 + 2 * n, &hello(100 + n as i64, "a:1")).0).is_empty());
        }
        assert_eq!(closed(&greet(&mut links, 1000, &hello(99, "a:1")).0), [10]);
    }

    /// Links that this server dials have ids of their own, which say nothing about the age of accepted ones.
    #[test]
    fn the_oldest_unlisted_link_makes_room_whoever_dialled() {
        let mut links = links();
        for n in 1..limits::ELECTION_UNLISTED_MAX as u64 {
            greet(&mut links, 10 + 2 * n, &hello(100 + n as i64, "a:1"));
        }
        greet(&mut links, 1000, &hello(0, "zk0:2183"));
        let dialled = links.election[&Sid(0)];
        assert_eq!(closed(&greet(&mut links, 1002, &hello(99, "a:1")).0), [12]);
        assert_eq!(links.election[&Sid(0)], dialled);
    }

    #[test]
    fn unauthenticated_peers_cause_few_warnings() {
        let mut links = links();
        let mut warnings = Vec::new();
        for n in 0..1000 {
            let mut out = accept(&mut links, 0, 10 + 2 * n);
            out.extend(receive(&mut links, 10 + 2 * n, &hello(-1, "a:1")).0);
            warnings.extend(out.into_iter().filter(|a| matches!(a, Action::Log(..))));
        }
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        let mut out = accept(&mut links, limits::LINK_WARNING_MS, 10_000);
        links.on_tick(Millis(2 * limits::LINK_WARNING_MS), &mut out);
        assert!(
            matches!(&out[..], [Action::Log(Level::Warn, text), _] if text.contains("from 10.0.0.9") && text.contains("999 more")),
            "{out:?}"
        );
    }

    #[test]
    fn a_hello_with_our_own_or_a_negative_sid_is_refused() {
        for sid in [2, -1] {
            let mut links = links();
            assert_eq!(closed(&greet(&mut links, 10, &hello(sid, "zk2:2183")).0), [10]);
        }
    }
}

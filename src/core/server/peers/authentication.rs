//! Authentication between servers (`quorum.auth.enableSasl`), on election links and quorum links.
//!
//! The server that has opened a link authenticates on it, and sends nothing else until it has succeeded. If the other one
//! requires authentication, it handles nothing else before.

use super::kerberos::PeerKerberos;
use super::links::{Link, LinkKind, Links};
use crate::auth::digest_md5::{Login, Reply, respond};
use crate::server::common::{Action, PeerLogins};
use zkctl_proto::ids::LinkId;
use zkctl_proto::jute::Error;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};
use zkctl_proto::wire::vote::Hello;

#[derive(Debug)]
pub(super) enum PeerLogin {
    /// The peer has opened the link, and can authenticate.
    OfPeer(Login),
    /// This server has opened the link, and waits for a challenge.
    Begun,
    /// It waits for this proof that the peer knows the password, too.
    Answered(Vec<u8>),
    /// The peer authenticates by Kerberos.
    KerberosOfPeer,
    /// This server does.
    KerberosOwn,
    /// It has succeeded, or none is expected.
    Over,
}

pub(super) type AuthenticationError = &'static str;

impl PeerLogin {
    /// Whether no authentication is under way or expected. Until then this server's messages wait.
    pub(super) fn is_over(&self) -> bool {
        matches!(self, PeerLogin::Over)
    }

    /// Whether this server is the one that authenticates.
    fn is_own(&self) -> bool {
        matches!(self, PeerLogin::Begun | PeerLogin::Answered(_) | PeerLogin::KerberosOwn)
    }

    /// Whether the next packet is one of Kerberos.
    fn is_for(&self, kerberos: &PeerKerberos) -> bool {
        match self {
            PeerLogin::OfPeer(_) => kerberos.accepts(),
            other => matches!(other, PeerLogin::KerberosOfPeer | PeerLogin::KerberosOwn),
        }
    }

    /// Handles a DIGEST-MD5 packet of the peer. Returns the answer. `once` must differ for each link.
    fn handle(
        &mut self,
        logins: &PeerLogins,
        once: u64,
        packet: &PeerLoginPacket,
    ) -> Result<Option<PeerLoginPacket>, AuthenticationError> {
        let goes_on = |token| Ok(Some(PeerLoginPacket { progress: Progress::GoesOn, token }));
        match (&mut *self, packet.progress) {
            (PeerLogin::OfPeer(login), _) => match login.answer(&logins.accounts, once, &packet.token)? {
                Reply::Challenge(token) => goes_on(token),
                Reply::Proven { proof, .. } => {
                    *self = PeerLogin::Over;
                    Ok(Some(PeerLoginPacket { progress: Progress::Succeeded, token: proof }))
                }
            },
            (PeerLogin::Begun, Progress::GoesOn) => {
                let (user, password) =
                    logins.own.as_ref().ok_or("this server has no user name to authenticate with")?;
                let (service, cnonce) = (logins.accounts.service, logins.accounts.nonce(once));
                let (answer, due) = respond(service, (user, password), &cnonce, &packet.token)
                    .ok_or("the peer's challenge cannot be parsed")?;
                *self = PeerLogin::Answered(due);
                goes_on(answer)
            }
            (PeerLogin::Answered(due), Progress::Succeeded) if *due == packet.token => {
                *self = PeerLogin::Over;
                Ok(None)
            }
            (_, Progress::Failed) => {
                Err("the peer does not accept this server's password (section QuorumLearner)")
            }
            _ => Err("the peer did not prove that it knows the password"),
        }
    }
}

pub(super) fn send(link: LinkId, mut bytes: Vec<u8>, packet: &PeerLoginPacket, out: &mut Vec<Action>) {
    packet.encode(&mut bytes);
    out.push(Action::PeerSend { link, bytes, reports_drained: false });
}

/// Tells a peer how its authentication has ended.
pub(super) fn send_verdict(link: LinkId, progress: Progress, out: &mut Vec<Action>) {
    send(link, Vec::new(), &PeerLoginPacket { progress, token: Vec::new() }, out);
}

impl Links {
    /// What is expected on a new link that a peer has opened.
    pub(super) fn login_of_peer(&self) -> PeerLogin {
        self.logins.as_ref().map_or(PeerLogin::Over, |_| PeerLogin::OfPeer(Login::default()))
    }

    /// The peer need not authenticate on this election link. If it does, it begins soon.
    pub(super) fn expect_login(&mut self, now: Millis, link: LinkId) {
        if self.logins.as_ref().is_some_and(|logins| !logins.are_demanded) {
            self.without_login.push_back((now + limits::ELECTION_LOGIN_MS, link));
        }
    }

    pub(super) fn stop_expecting_logins(&mut self, now: Millis) {
        while let Some((_, link)) = self.without_login.pop_front_if(|(until, _)| *until <= now) {
            if let Some(entry) = self.links.get_mut(&link)
                && matches!(entry.login, PeerLogin::OfPeer(Login::NotBegun))
            {
                entry.login = PeerLogin::Over;
            }
        }
    }

    /// Whether this server authenticates on the links that it opens.
    pub(super) fn authenticates(&self) -> bool {
        self.logins.as_ref().is_some_and(|logins| logins.own.is_some())
            || self.kerberos.as_ref().is_some_and(|kerberos| kerberos.initiates)
    }

    /// Authenticates on a link that this server has opened. Its hello goes first.
    pub(super) fn begin_login(&mut self, link: LinkId, out: &mut Vec<Action>) {
        let Some(entry) = self.links.get_mut(&link) else { return };
        if let Some(kerberos) = self.kerberos.as_mut().filter(|kerberos| kerberos.initiates) {
            entry.login = PeerLogin::KerberosOwn;
            kerberos.initiate(link, std::mem::take(&mut entry.outbound));
        } else if self.logins.as_ref().is_some_and(|logins| logins.own.is_some()) {
            entry.login = PeerLogin::Begun;
            let packet = PeerLoginPacket { progress: Progress::GoesOn, token: Vec::new() };
            send(link, std::mem::take(&mut entry.outbound), &packet, out);
        }
    }

    /// Takes the authentication packets from what has arrived on a link. Returns whether the rest can be handled now. An
    /// error is the reason for closing the link.
    pub(super) fn log_in(
        &mut self,
        link: LinkId,
        out: &mut Vec<Action>,
    ) -> Result<bool, AuthenticationError> {
        let Some(logins) = &self.logins else { return Ok(true) };
        let Some(entry) = self.links.get_mut(&link) else { return Ok(false) };
        let begin = match entry.kind {
            LinkKind::ElectionSilent => match Hello::decode(&entry.inbound) {
                Ok((_, length)) => length,
                Err(_) => return Ok(true),
            },
            _ => 0,
        };
        loop {
            // Looked for only where authentication can be: in the middle of a message or a SNAP these bytes may mean
            // something else.
            if entry.login.is_over() {
                return Ok(true);
            }
            let kerberos = self.kerberos.as_mut().filter(|kerberos| entry.login.is_for(kerberos));
            if kerberos.as_ref().is_some_and(|kerberos| kerberos.is_stepping(link)) {
                let is_silent = entry.inbound.len() == begin;
                return is_silent
                    .then_some(false)
                    .ok_or("the peer sent more data before this server had answered its Kerberos token");
            }
            match PeerLoginPacket::decode(&entry.inbound[begin..]) {
                Ok(Some((packet, length))) => {
                    entry.inbound.drain(begin..begin + length);
                    let answer = match kerberos {
                        Some(kerberos) => {
                            kerberos.on_packet(link, packet).map(|next| entry.login = next).map(|()| None)
                        }
                        None => entry.login.handle(logins, link.0, &packet),
                    };
                    match answer {
                        Ok(answer) => answer.iter().for_each(|packet| send(link, Vec::new(), packet, out)),
                        Err(reason) => {
                            send_verdict(link, Progress::Failed, out);
                            return Err(reason);
                        }
                    }
                }
                Ok(None) => return without_login(entry, logins),
                Err(Error::Short(_)) => {
                    let may_be_left_out = matches!(entry.login, PeerLogin::OfPeer(Login::NotBegun))
                        && !logins.are_demanded
                        && entry.inbound.len() == begin;
                    return Ok(may_be_left_out);
                }
                Err(_) => return Err("the peer's authentication message cannot be decoded"),
            }
        }
    }
}

/// The peer has sent something other than an authentication packet.
fn without_login(entry: &mut Link, logins: &PeerLogins) -> Result<bool, AuthenticationError> {
    if entry.login.is_own() {
        return Err(
            "the peer ignored this server's attempt to authenticate; is quorum.auth.enableSasl=true set on the peer?",
        );
    }
    if logins.are_demanded {
        return Err("it does not authenticate; is quorum.auth.learnerRequireSasl=true there?");
    }
    entry.login = PeerLogin::Over;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::digest_md5::{Accounts, SERVERS};

    fn logins(password: &str) -> PeerLogins {
        let users = [("ensemble".to_owned(), password.to_owned())].into();
        let accounts = Accounts { service: SERVERS, users, secret: [7; 32] };
        PeerLogins { accounts, own: Some(("ensemble".into(), password.into())), are_demanded: true }
    }

    /// One server authenticates to another.
    fn log_in(own: &PeerLogins, peer: &PeerLogins) -> Result<(), AuthenticationError> {
        let (mut ours, mut theirs) = (PeerLogin::Begun, PeerLogin::OfPeer(Login::default()));
        let mut packet = PeerLoginPacket { progress: Progress::GoesOn, token: Vec::new() };
        loop {
            let answer = theirs.handle(peer, 1, &packet)?.unwrap();
            match ours.handle(own, 2, &answer)? {
                Some(next) => packet = next,
                None => break,
            }
        }
        assert!(ours.is_over() && theirs.is_over());
        Ok(())
    }

    #[test]
    fn servers_prove_the_password_to_each_other() {
        assert_eq!(log_in(&logins("secret"), &logins("secret")), Ok(()));
        let refused = log_in(&logins("guess"), &logins("secret"));
        assert_eq!(refused, Err("there is no such user, or its password is wrong"));
        // A peer that poses as a server, and accepts every password.
        let mut ours = PeerLogin::Answered(b"rspauth=1".to_vec());
        let packet = PeerLoginPacket { progress: Progress::Succeeded, token: b"rspauth=2".to_vec() };
        assert!(ours.handle(&logins("secret"), 1, &packet).is_err() && !ours.is_over());
    }
}

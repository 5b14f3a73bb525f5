//! Messages on the election port: the first one of a link (the hello), and notifications, which carry votes.
//!
//! Deliberately absent: comparing and counting votes (`zab::election`).

use super::frame;
use crate::ids::Sid;
use crate::jute::{self, Error, Reader};
use crate::limits;

/// The hello's first long, in servers since 3.5: one address follows.
pub const HELLO_V1: i64 = -65536;
/// The hello's first long, in servers with `multiAddress.enabled`: several addresses follow.
pub const HELLO_V2: i64 = -65535;

/// The first message of an election link, sent by the server that opened the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub sid: Sid,
    /// The sender's election addresses as `host:port`; empty from servers before 3.5.
    pub addresses: Vec<String>,
}

impl Hello {
    /// Reads a hello at the beginning of `bytes`. Returns it with its length in bytes.
    pub fn decode(bytes: &[u8]) -> Result<(Hello, usize), Error> {
        let mut reader = Reader::with_field_max(bytes, limits::ELECTION_HELLO_MAX);
        let version = reader.i64()?;
        if version >= 0 {
            return Ok((Hello { sid: Sid(version), addresses: Vec::new() }, reader.position()));
        }
        if version != HELLO_V1 && version != HELLO_V2 {
            return Err(Error::Value { field: "protocolVersion", value: version });
        }
        let sid = Sid(reader.i64()?);
        let text = reader.string()?;
        if text.is_empty() {
            return Err(Error::Length(0));
        }
        let addresses = text.split('|').map(str::to_owned).collect();
        Ok((Hello { sid, addresses }, reader.position()))
    }

    /// Writes the hello. Servers from 3.6 on can read one with several addresses.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        jute::put_i64(&mut out, if self.addresses.len() > 1 { HELLO_V2 } else { HELLO_V1 });
        jute::put_i64(&mut out, self.sid.0);
        jute::put_string(&mut out, &self.addresses.join("|"));
        out
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerState {
    Looking = 0,
    Following = 1,
    Leading = 2,
    Observing = 3,
}

impl PeerState {
    /// For messages: "the server is ...".
    pub fn text(self) -> &'static str {
        match self {
            PeerState::Looking => "looking for a leader",
            PeerState::Following => "following",
            PeerState::Leading => "leading",
            PeerState::Observing => "observing",
        }
    }
}

/// A notification: the sender's vote, its state and its member list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    pub state: PeerState,
    /// The candidate that the sender votes for.
    pub leader: Sid,
    /// The candidate's last zxid; -1 if the candidate's database is not trusted.
    pub zxid: i64,
    /// The sender's election round (Apache ZooKeeper's `electionEpoch`).
    pub round: i64,
    /// The candidate's epoch.
    pub peer_epoch: i64,
    /// Version of the message's format. Since version 2 it includes the member list.
    pub version: i32,
    /// The sender's member list as text; empty if it sent none.
    pub config: String,
    /// Whether the sender is a zkctl server (`quorum::ZKCTL_MARK`).
    pub zkctl: bool,
    /// Whether the sender is new: it has no txns, and has never accepted an epoch. Only zkctl servers report this.
    pub is_new: bool,
}

pub const NOTIFICATION_VERSION: i32 = 2;

impl Notification {
    /// Reads a payload, without its length prefix, from a server of any version: 28, 40 or more bytes.
    pub fn decode(bytes: &[u8]) -> Result<Notification, Error> {
        let mut reader = Reader::with_field_max(bytes, limits::ELECTION_MESSAGE_MAX);
        let state = match reader.i32()? {
            0 => PeerState::Looking,
            1 => PeerState::Following,
            2 => PeerState::Leading,
            3 => PeerState::Observing,
            value => return Err(Error::Value { field: "state", value: value.into() }),
        };
        let leader = Sid(reader.i64()?);
        let zxid = reader.i64()?;
        let round = reader.i64()?;
        // Old servers send 28 bytes, without the epoch. It is in the upper half of the zxid.
        let peer_epoch = if reader.is_done() { zxid >> 32 } else { reader.i64()? };
        let version = if reader.rest().len() < 4 { 0 } else { reader.i32()? };
        let mut config = String::new();
        let (mut zkctl, mut is_new) = (false, false);
        if version >= 2 && !reader.is_done() {
            config = reader.string()?.to_owned();
            if let Some(flags) = reader.rest().strip_prefix(super::quorum::ZKCTL_MARK) {
                zkctl = true;
                is_new = flags.first() == Some(&1);
            }
        }
        Ok(Notification { state, leader, zxid, round, peer_epoch, version, config, zkctl, is_new })
    }

    /// Appends length prefix and payload to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let open = frame::begin(out);
        jute::put_i32(out, self.state as i32);
        jute::put_i64(out, self.leader.0);
        jute::put_i64(out, self.zxid);
        jute::put_i64(out, self.round);
        jute::put_i64(out, self.peer_epoch);
        jute::put_i32(out, self.version);
        jute::put_string(out, &self.config);
        if self.zkctl {
            out.extend_from_slice(super::quorum::ZKCTL_MARK);
            jute::put_bool(out, self.is_new);
        }
        open.end(out);
    }
}

/// Reads the first message of `bytes`, which come after the hello. Returns the payload, and the length of the message
/// with its prefix.
pub fn next_message(bytes: &[u8]) -> Result<(&[u8], usize), Error> {
    match frame::next(bytes, limits::ELECTION_MESSAGE_MAX)? {
        ([], _) => Err(Error::Length(0)),
        message => Ok(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Notification {
        Notification {
            state: PeerState::Leading,
            leader: Sid(2),
            zxid: 0x1_0000_0003,
            round: 4,
            peer_epoch: 1,
            version: 2,
            config: "server.1=a:2:3\nversion=0".into(),
            zkctl: true,
            is_new: true,
        }
    }

    #[test]
    fn notifications_survive() {
        let mut bytes = Vec::new();
        sample().encode(&mut bytes);
        let (payload, used) = next_message(&bytes).unwrap();
        assert_eq!(used, bytes.len());
        assert_eq!(Notification::decode(payload).unwrap(), sample());
    }

    #[test]
    fn notifications_of_every_age_are_read() {
        let mut bytes = Vec::new();
        sample().encode(&mut bytes);
        let payload = &bytes[4..];
        let oldest = Notification::decode(&payload[..28]).unwrap();
        assert_eq!((oldest.peer_epoch, oldest.version), (1, 0));
        assert_eq!(Notification::decode(&payload[..36]).unwrap().version, 0);
        assert_eq!(Notification::decode(&payload[..40]).unwrap().config, "");
        assert!(!Notification::decode(&payload[..payload.len() - 5]).unwrap().zkctl);
    }

    #[test]
    fn hellos_of_every_age_are_read() {
        for addresses in [&["10.0.0.1:3888"][..], &["10.0.0.1:3888", "10.1.0.1:3888"]] {
            let addresses: Vec<_> = addresses.iter().map(|a| (*a).to_owned()).collect();
            let hello = Hello { sid: Sid(1), addresses };
            let bytes = hello.encode();
            assert_eq!(Hello::decode(&bytes).unwrap(), (hello, bytes.len()));
        }
        let (old, used) = Hello::decode(&7i64.to_be_bytes()).unwrap();
        assert_eq!((old.sid, used), (Sid(7), 8));
        assert!(matches!(Hello::decode(&(-5i64).to_be_bytes()), Err(Error::Value { .. })));
    }

    #[test]
    fn an_empty_or_huge_message_is_refused() {
        assert_eq!(next_message(&0i32.to_be_bytes()), Err(Error::Length(0)));
        assert!(next_message(&i32::MAX.to_be_bytes()).is_err());
    }
}

//! Packets on the quorum port, between the leader and its learners, and some of their bodies.
//!
//! Packets have no length prefix. `decode` tries to read one from the bytes received so far, and returns
//! `Error::Short` if more bytes are needed. Deliberately absent: what a packet means (`zab`).

use crate::ids::Sid;
use crate::jute::{self, Error, Reader};
use crate::limits;

/// Packet types by their number on the wire. L is the leader, F a follower, O an observer; `L->` is sent to followers
/// and observers, `->L` by both.
pub mod kind {
    /// ->L: a write or sync of a learner's client.
    pub const REQUEST: i32 = 1;
    /// L->F: a txn to log and acknowledge.
    pub const PROPOSAL: i32 = 2;
    /// F->L: everything up to this zxid is on the follower's disk.
    pub const ACK: i32 = 3;
    /// L->F: the proposal with this zxid is committed.
    pub const COMMIT: i32 = 4;
    /// L->: checks that the learner is alive. ->L: the answer, with the sessions whose clients the learner has received
    /// something from.
    pub const PING: i32 = 5;
    /// ->L: asks whether a session may continue on this learner. L->: the answer.
    pub const REVALIDATE: i32 = 6;
    /// L->: answers a REQUEST of opcode sync.
    pub const SYNC: i32 = 7;
    /// L->O: a committed txn.
    pub const INFORM: i32 = 8;
    /// L->F: a reconfig is committed and takes effect.
    pub const COMMIT_AND_ACTIVATE: i32 = 9;
    /// L->: the learner now has the whole history, and acknowledges once it is on its disk.
    pub const NEW_LEADER: i32 = 10;
    /// F->L: the first packet of a follower.
    pub const FOLLOWER_INFO: i32 = 11;
    /// L->: the learner may serve clients from now on.
    pub const UP_TO_DATE: i32 = 12;
    /// L->: the learner keeps its history; the txns that it lacks follow.
    pub const DIFF: i32 = 13;
    /// L->: the learner must delete all txns after this zxid.
    pub const TRUNC: i32 = 14;
    /// L->: a complete image of the tree follows.
    pub const SNAP: i32 = 15;
    /// O->L: the first packet of an observer.
    pub const OBSERVER_INFO: i32 = 16;
    /// L->: announces the new epoch.
    pub const LEADER_INFO: i32 = 17;
    /// ->L: the learner accepts the epoch. Carries its last zxid and its current epoch.
    pub const ACK_EPOCH: i32 = 18;
    /// L->O: a committed reconfig, which takes effect.
    pub const INFORM_AND_ACTIVATE: i32 = 19;
    /// L->, between zkctl servers only: another server leads from now on. Its number is far from those of Apache's.
    pub const HAND_OVER: i32 = 7101;
}

/// The protocol version in LearnerInfo and LEADERINFO.
pub const PROTOCOL_VERSION: i32 = 0x10000;

/// The leader sends this string after the image of a SNAP, so that the learner notices a broken transfer.
pub const SNAP_SIGNATURE: &str = "BenWasHere";

/// By these bytes zkctl servers recognise each other. They are appended to LearnerInfo, LEADERINFO and notifications,
/// where Apache's servers do not read them.
pub const ZKCTL_MARK: &[u8; 4] = b"zkc1";

/// An identity of a client, as a REQUEST carries it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthInfo {
    /// `ip`, `digest` and so on.
    pub scheme: String,
    /// The identity, in a form that depends on the scheme.
    pub id: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumPacket<'a> {
    /// A number from the module `kind`.
    pub kind: i32,
    /// -1 in packets that have no zxid.
    pub zxid: i64,
    /// The body; `None` is null on the wire.
    pub data: Option<&'a [u8]>,
    /// The client's identities in a REQUEST, still encoded (see `decode_auth`); empty if null.
    pub auth: &'a [u8],
}

/// Reads the first packet of `bytes`. Returns it with its length in bytes. A body longer than `body_max` is refused,
/// and so is a packet that is still incomplete after as many bytes as body and identities together may take.
pub fn decode(bytes: &[u8], body_max: usize) -> Result<(QuorumPacket<'_>, usize), Error> {
    match decode_whole(bytes, body_max) {
        Err(Error::Short(_)) if bytes.len() > body_max + limits::IDENTITIES_BYTES_MAX => {
            Err(Error::Length(i32::try_from(bytes.len()).unwrap_or(i32::MAX)))
        }
        other => other,
    }
}

fn decode_whole(bytes: &[u8], body_max: usize) -> Result<(QuorumPacket<'_>, usize), Error> {
    let mut reader = Reader::with_field_max(bytes, body_max);
    let kind = reader.i32()?;
    let zxid = reader.i64()?;
    let data = reader.buffer()?;
    let auth_from = reader.position();
    let count = reader.vec_len()?;
    for _ in 0..count.unwrap_or(0) {
        reader.buffer()?;
        reader.buffer()?;
    }
    let auth = if count.unwrap_or(0) == 0 { &[] } else { &bytes[auth_from..reader.position()] };
    Ok((QuorumPacket { kind, zxid, data, auth }, reader.position()))
}

pub fn encode(out: &mut Vec<u8>, packet: &QuorumPacket<'_>) {
    jute::put_i32(out, packet.kind);
    jute::put_i64(out, packet.zxid);
    jute::put_buffer_or_null(out, packet.data);
    if packet.auth.is_empty() {
        jute::put_null(out);
    } else {
        out.extend_from_slice(packet.auth);
    }
}

/// Encodes the identities of a REQUEST.
pub fn encode_auth(auth: &[AuthInfo]) -> Vec<u8> {
    let mut out = Vec::new();
    jute::put_vec_len(&mut out, auth.len());
    for info in auth {
        jute::put_string(&mut out, &info.scheme);
        jute::put_string(&mut out, &info.id);
    }
    out
}

/// Decodes the identities of a REQUEST. There may be none.
pub fn decode_auth(bytes: &[u8]) -> Result<Vec<AuthInfo>, Error> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    let count = reader.vec_len()?.unwrap_or(0);
    // Java encodes characters from U+10000 on as pairs of surrogates. These are not UTF-8, and Java itself reads them
    // back as replacement characters. We do the same.
    let mut text = || -> Result<String, Error> {
        Ok(String::from_utf8_lossy(reader.buffer()?.unwrap_or_default()).into_owned())
    };
    (0..count).map(|_| Ok(AuthInfo { scheme: text()?, id: text()? })).collect()
}

/// The body of FOLLOWERINFO and OBSERVERINFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LearnerInfo {
    pub sid: Sid,
    /// The learner's protocol version; 0 for servers before 3.4.
    pub protocol: i32,
    /// Version of the learner's member list.
    pub config_version: i64,
    /// Whether the learner is a zkctl server (`ZKCTL_MARK`).
    pub zkctl: bool,
    /// When the learner got its id, by its own configuration (`zkctl.joined.N`); 0 if that does not say. `None` from
    /// servers that do not know of this.
    pub joined: Option<i64>,
}

impl LearnerInfo {
    /// Reads any body that servers have sent: 8, 12 or 20 bytes, or 20 with `ZKCTL_MARK` and perhaps `joined`.
    pub fn decode(bytes: &[u8]) -> Result<LearnerInfo, Error> {
        let mut reader = Reader::new(bytes);
        let sid = Sid(reader.i64()?);
        let protocol = if reader.is_done() { 0 } else { reader.i32()? };
        let config_version = if reader.is_done() { 0 } else { reader.i64()? };
        let marked = reader.rest().strip_prefix(ZKCTL_MARK);
        let joined = marked.and_then(|rest| Reader::new(rest).i64().ok());
        Ok(LearnerInfo { sid, protocol, config_version, zkctl: marked.is_some(), joined })
    }

    /// Writes the body, with `ZKCTL_MARK` and `joined` if `zkctl` is set.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(32);
        jute::put_i64(&mut out, self.sid.0);
        jute::put_i32(&mut out, self.protocol);
        jute::put_i64(&mut out, self.config_version);
        if self.zkctl {
            out.extend_from_slice(ZKCTL_MARK);
            if let Some(joined) = self.joined {
                jute::put_i64(&mut out, joined);
            }
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_survive_and_a_prefix_is_short() {
        let auth = encode_auth(&[AuthInfo { scheme: "ip".into(), id: "127.0.0.1".into() }]);
        let packet = QuorumPacket { kind: kind::REQUEST, zxid: -1, data: Some(b"abc"), auth: &auth };
        let mut bytes = Vec::new();
        encode(&mut bytes, &packet);
        assert_eq!(decode(&bytes, 1 << 20).unwrap(), (packet, bytes.len()));
        for cut in 0..bytes.len() {
            assert!(matches!(decode(&bytes[..cut], 1 << 20), Err(Error::Short(_))), "cut at {cut}");
        }
        assert_eq!(decode_auth(packet.auth).unwrap()[0].id, "127.0.0.1");
    }

    #[test]
    fn an_absurd_length_is_refused_before_its_bytes_arrive() {
        let mut bytes = Vec::new();
        jute::put_i32(&mut bytes, kind::PROPOSAL);
        jute::put_i64(&mut bytes, 1);
        jute::put_i32(&mut bytes, i32::MAX);
        assert_eq!(decode(&bytes, 1 << 20), Err(Error::Length(i32::MAX)));
    }

    #[test]
    fn learner_info_of_every_age_is_read() {
        let info = LearnerInfo {
            sid: Sid(3),
            protocol: PROTOCOL_VERSION,
            config_version: 7,
            zkctl: true,
            joined: None,
        };
        let bytes = info.encode();
        assert_eq!(LearnerInfo::decode(&bytes), Ok(info));
        assert_eq!(LearnerInfo::decode(&bytes[..20]), Ok(LearnerInfo { zkctl: false, ..info }));
        assert_eq!(LearnerInfo::decode(&bytes[..8]).unwrap().protocol, 0);
    }
}

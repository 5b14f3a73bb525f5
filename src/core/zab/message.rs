//! The packets of the quorum port as typed messages.
//!
//! Converts to and from the packets of `wire::quorum`. Packets with invalid contents are refused here, so the roles
//! only see valid messages.

use super::buffers::{TxnBlocks, shared_part};
use super::history::Proposal;
use super::votes::Appointment;
use bytes::Bytes;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::jute::{self, Error, Reader};
use zkctl_proto::wire::quorum::{self, LearnerInfo, QuorumPacket, kind};
use zkctl_proto::wire::txn::TxnRecord;
use zkctl_proto::zxid::{Epoch, Zxid};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// FOLLOWERINFO or OBSERVERINFO: the learner wants to join.
    Info { accepted_epoch: Epoch, info: LearnerInfo, observer: bool },
    /// LEADERINFO: the epoch that the learner is to promise.
    LeaderInfo { epoch: Epoch, zkctl: bool },
    /// ACKEPOCH: the learner has promised the epoch.
    AckEpoch {
        /// The learner's last zxid on disk; `None` (-1) if its database is not trusted.
        last: Option<Zxid>,
        /// The learner's `currentEpoch`; `None` (-1) if it had promised this epoch before, which must not count twice.
        current_epoch: Option<Epoch>,
    },
    /// DIFF: the learner's txns are a prefix of the leader's. With the leader's last committed zxid.
    Diff(Zxid),
    /// TRUNC: the learner must delete the txns after this zxid.
    Trunc(Zxid),
    /// SNAP, with the zxid of the tree that follows as a stream.
    Snap {
        zxid: Zxid,
        /// The leader's member lists, for a zkctl learner, if there was a reconfig; else empty.
        lists: Bytes,
    },
    /// NEWLEADER: the end of the history. The learner acknowledges it when all of the history is on its disk.
    NewLeader {
        /// The leader's epoch with counter 0.
        zxid: Zxid,
        /// The leader's member list, as dynamic configuration text.
        config: Bytes,
    },
    /// UPTODATE: the learner may serve clients.
    UpToDate,
    /// PROPOSAL.
    Propose(Proposal),
    /// ACK: the txn with this zxid and all earlier ones are on the learner's disk.
    Ack(Zxid),
    /// COMMIT of the txn with this zxid; a zkctl leader thereby commits all earlier ones, too.
    Commit(Zxid),
    /// COMMITANDACTIVATE of the reconfig with this zxid: the members have changed.
    CommitAndActivate {
        zxid: Zxid,
        /// Who leads from now on. If it is another server, the learner leaves.
        leader: Sid,
    },
    /// INFORM: a committed txn, for an observer.
    Inform(Proposal),
    /// INFORMANDACTIVATE: a committed reconfig, for an observer.
    InformAndActivate { reconfig: Proposal, leader: Sid },
    /// PING from the leader, or a learner's answer.
    Ping {
        /// The learner's answer repeats the leader's.
        zxid: i64,
        /// From a learner: sessions and their timeouts, encoded. This is empty rather than absent when there are none,
        /// since an Apache leader closes the link otherwise. From a leader: absent, except for notices between zkctl
        /// servers.
        touched: Option<Bytes>,
    },
    /// REQUEST: a write or sync from a client of the learner.
    Request {
        session: SessionId,
        cxid: i32,
        opcode: i32,
        body: Bytes,
        /// The client's identities, encoded.
        auth: Bytes,
        /// The client's server, if the sender is its observer master. Apache servers send and read nothing here.
        observer: Option<Sid>,
    },
    /// REVALIDATE, as request or reply.
    Revalidate { body: Bytes, observer: Option<Sid> },
    /// SYNC: the reply to a sync. The txns up to this one were proposed before the sync; zero from an Apache leader.
    Sync(Zxid),
    /// Leadership transfer, between zkctl servers: the old leader's last message.
    LeadershipTransfer(Appointment),
}

fn bytes_of(packet: &QuorumPacket<'_>) -> Bytes {
    packet.data.map(Bytes::copy_from_slice).unwrap_or_default()
}

fn zxid_of(packet: &QuorumPacket<'_>) -> Result<Zxid, Error> {
    Zxid::from_wire(packet.zxid).ok_or(Error::Value { field: "zxid", value: packet.zxid })
}

/// Refuses an invalid txn, which could not be read back from the log, and one whose zxid is not the packet's.
fn proposal_of(packet: &QuorumPacket<'_>, store: impl FnOnce(&[u8]) -> Bytes) -> Result<Proposal, Error> {
    txn_of(packet, packet.data.ok_or(Error::Length(-1))?, store)
}

/// In INFORMANDACTIVATE the txn follows the id of the server that is to lead.
fn inform_and_activate_of(packet: &QuorumPacket<'_>) -> Result<Message, Error> {
    let mut reader = Reader::new(packet.data.unwrap_or_default());
    let leader = Sid(reader.i64()?);
    Ok(Message::InformAndActivate {
        reconfig: txn_of(packet, reader.rest(), Bytes::copy_from_slice)?,
        leader,
    })
}

fn txn_of(
    packet: &QuorumPacket<'_>,
    data: &[u8],
    store: impl FnOnce(&[u8]) -> Bytes,
) -> Result<Proposal, Error> {
    let zxid = zxid_of(packet)?;
    let inside = TxnRecord::decode(data)?.header.zxid;
    if inside != zxid {
        return Err(Error::Value { field: "txn zxid", value: inside.wire() });
    }
    Ok(Proposal { zxid, bytes: store(data) })
}

fn info_of(packet: &QuorumPacket<'_>, observer: bool) -> Result<Message, Error> {
    let info = LearnerInfo::decode(packet.data.ok_or(Error::Length(-1))?)?;
    Ok(Message::Info { accepted_epoch: zxid_of(packet)?.epoch(), info, observer })
}

fn ack_epoch_of(packet: &QuorumPacket<'_>) -> Result<Message, Error> {
    let epoch = Reader::new(packet.data.unwrap_or_default()).i32()?;
    Ok(Message::AckEpoch {
        last: Zxid::from_wire(packet.zxid),
        current_epoch: u32::try_from(epoch).ok().map(Epoch),
    })
}

fn transfer_of(packet: &QuorumPacket<'_>) -> Result<Message, Error> {
    let mut reader = Reader::new(packet.data.unwrap_or_default());
    let leader = Sid(reader.i64()?);
    let (round, epoch) = (reader.i64()?, reader.i64()?);
    Ok(Message::LeadershipTransfer(Appointment { leader, round, last: zxid_of(packet)?, epoch }))
}

/// In a packet from an observer master, the observer's id takes the place of a zxid.
fn observer_of(packet: &QuorumPacket<'_>) -> Option<Sid> {
    (packet.zxid >= 0).then_some(Sid(packet.zxid))
}

fn request_of(packet: &QuorumPacket<'_>, buffer: &Bytes) -> Result<Message, Error> {
    let mut reader = Reader::new(packet.data.unwrap_or_default());
    let session = SessionId(reader.i64()?);
    let cxid = reader.i32()?;
    let opcode = reader.i32()?;
    let body = shared_part(buffer, reader.rest()).unwrap_or_else(|| Bytes::copy_from_slice(reader.rest()));
    Ok(Message::Request {
        session,
        cxid,
        opcode,
        body,
        auth: Bytes::copy_from_slice(packet.auth),
        observer: observer_of(packet),
    })
}

/// Writes the packet that `quorum::encode` would.
fn put_txn(out: &mut Vec<u8>, kind: i32, txn: &Proposal, put_value: impl FnOnce(&mut Vec<u8>, &Bytes)) {
    jute::put_i32(out, kind);
    jute::put_i64(out, txn.zxid.wire());
    jute::put_vec_len(out, txn.bytes.len());
    put_value(out, &txn.bytes);
    jute::put_null(out);
}

impl Message {
    /// Decodes the first message, whose body has at most `body_max` bytes. Returns it and its length in bytes.
    pub fn decode(bytes: &[u8], body_max: usize) -> Result<(Message, usize), Error> {
        Message::decode_with(bytes, body_max, &Bytes::new(), Bytes::copy_from_slice)
    }

    /// Like `decode`, with the txn of a proposal stored in `blocks`. A long txn or request that lies in `buffer` is not copied.
    pub(crate) fn decode_into(
        bytes: &[u8],
        body_max: usize,
        buffer: &Bytes,
        blocks: &mut TxnBlocks,
    ) -> Result<(Message, usize), Error> {
        Message::decode_with(bytes, body_max, buffer, |txn| {
            shared_part(buffer, txn).unwrap_or_else(|| blocks.store(txn))
        })
    }

    fn decode_with(
        bytes: &[u8],
        body_max: usize,
        buffer: &Bytes,
        store: impl FnOnce(&[u8]) -> Bytes,
    ) -> Result<(Message, usize), Error> {
        let (packet, used) = quorum::decode(bytes, body_max)?;
        // The packet is complete, so a short body is invalid. `Error::Short` would make the caller wait for more.
        match Message::of(&packet, buffer, store) {
            Err(Error::Short(_)) => Err(Error::Value { field: "packet body", value: packet.kind.into() }),
            message => Ok((message?, used)),
        }
    }

    fn of(
        packet: &QuorumPacket<'_>,
        buffer: &Bytes,
        store: impl FnOnce(&[u8]) -> Bytes,
    ) -> Result<Message, Error> {
        Ok(match packet.kind {
            kind::FOLLOWER_INFO => info_of(packet, false)?,
            kind::OBSERVER_INFO => info_of(packet, true)?,
            kind::LEADER_INFO => Message::LeaderInfo {
                epoch: zxid_of(packet)?.epoch(),
                zkctl: packet
                    .data
                    .is_some_and(|d| d.get(4..).is_some_and(|m| m.starts_with(quorum::ZKCTL_MARK))),
            },
            kind::ACK_EPOCH => ack_epoch_of(packet)?,
            kind::DIFF => Message::Diff(zxid_of(packet)?),
            kind::TRUNC => Message::Trunc(zxid_of(packet)?),
            kind::SNAP => Message::Snap { zxid: zxid_of(packet)?, lists: bytes_of(packet) },
            kind::NEW_LEADER => Message::NewLeader { zxid: zxid_of(packet)?, config: bytes_of(packet) },
            kind::UP_TO_DATE => Message::UpToDate,
            kind::PROPOSAL => Message::Propose(proposal_of(packet, store)?),
            kind::ACK => Message::Ack(zxid_of(packet)?),
            kind::COMMIT => Message::Commit(zxid_of(packet)?),
            kind::COMMIT_AND_ACTIVATE => Message::CommitAndActivate {
                zxid: zxid_of(packet)?,
                leader: Sid(Reader::new(packet.data.unwrap_or_default()).i64()?),
            },
            kind::INFORM => Message::Inform(proposal_of(packet, store)?),
            kind::INFORM_AND_ACTIVATE => inform_and_activate_of(packet)?,
            kind::PING => {
                Message::Ping { zxid: packet.zxid, touched: packet.data.map(Bytes::copy_from_slice) }
            }
            kind::REQUEST => request_of(packet, buffer)?,
            kind::REVALIDATE => Message::Revalidate { body: bytes_of(packet), observer: observer_of(packet) },
            kind::SYNC => Message::Sync(zxid_of(packet)?),
            kind::HAND_OVER => transfer_of(packet)?,
            other => return Err(Error::Value { field: "packet type", value: other.into() }),
        })
    }

    pub fn name(&self) -> &'static str {
        match self {
            Message::Info { observer: false, .. } => "FOLLOWERINFO",
            Message::Info { observer: true, .. } => "OBSERVERINFO",
            Message::LeaderInfo { .. } => "LEADERINFO",
            Message::AckEpoch { .. } => "ACKEPOCH",
            Message::Diff(_) => "DIFF",
            Message::Trunc(_) => "TRUNC",
            Message::Snap { .. } => "SNAP",
            Message::NewLeader { .. } => "NEWLEADER",
            Message::UpToDate => "UPTODATE",
            Message::Propose(_) => "PROPOSAL",
            Message::Ack(_) => "ACK",
            Message::Commit(_) => "COMMIT",
            Message::CommitAndActivate { .. } => "COMMITANDACTIVATE",
            Message::Inform(_) => "INFORM",
            Message::InformAndActivate { .. } => "INFORMANDACTIVATE",
            Message::Ping { .. } => "PING",
            Message::Request { .. } => "REQUEST",
            Message::Revalidate { .. } => "REVALIDATE",
            Message::Sync(_) => "SYNC",
            Message::LeadershipTransfer(_) => "HANDOVER",
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(out, |out, value| out.extend_from_slice(value));
    }

    /// Like `encode`, with `put_value` to append a txn or the body of a request.
    pub(crate) fn encode_with(&self, out: &mut Vec<u8>, put_value: impl FnOnce(&mut Vec<u8>, &Bytes)) {
        let mut put = |kind: i32, zxid: i64, data: Option<&[u8]>| {
            quorum::encode(out, &QuorumPacket { kind, zxid, data, auth: &[] });
        };
        match self {
            Message::Info { accepted_epoch, info, observer } => {
                let kind = if *observer { kind::OBSERVER_INFO } else { kind::FOLLOWER_INFO };
                put(kind, accepted_epoch.first_zxid().wire(), Some(&info.encode()));
            }
            Message::LeaderInfo { epoch, zkctl } => {
                let mut data = quorum::PROTOCOL_VERSION.to_be_bytes().to_vec();
                if *zkctl {
                    data.extend_from_slice(quorum::ZKCTL_MARK);
                }
                put(kind::LEADER_INFO, epoch.first_zxid().wire(), Some(&data));
            }
            Message::AckEpoch { last, current_epoch } => {
                let epoch = current_epoch.map_or(-1, |e| e.0 as i32);
                put(kind::ACK_EPOCH, last.map_or(-1, Zxid::wire), Some(&epoch.to_be_bytes()));
            }
            Message::Diff(zxid) => put(kind::DIFF, zxid.wire(), None),
            Message::Trunc(zxid) => put(kind::TRUNC, zxid.wire(), None),
            Message::Snap { zxid, lists } => {
                put(kind::SNAP, zxid.wire(), Some(&lists[..]).filter(|lists| !lists.is_empty()));
            }
            Message::NewLeader { zxid, config } => put(kind::NEW_LEADER, zxid.wire(), Some(config)),
            Message::UpToDate => put(kind::UP_TO_DATE, -1, None),
            Message::Propose(p) => put_txn(out, kind::PROPOSAL, p, put_value),
            Message::Ack(zxid) => put(kind::ACK, zxid.wire(), None),
            Message::Commit(zxid) => put(kind::COMMIT, zxid.wire(), None),
            Message::CommitAndActivate { zxid, leader } => {
                put(kind::COMMIT_AND_ACTIVATE, zxid.wire(), Some(&leader.0.to_be_bytes()));
            }
            Message::Inform(p) => put_txn(out, kind::INFORM, p, put_value),
            Message::InformAndActivate { reconfig, leader } => {
                let data = [&leader.0.to_be_bytes(), &reconfig.bytes[..]].concat();
                put(kind::INFORM_AND_ACTIVATE, reconfig.zxid.wire(), Some(&data));
            }
            Message::Ping { zxid, touched } => put(kind::PING, *zxid, touched.as_deref()),
            Message::Request { session, cxid, opcode, body, auth, observer } => {
                // As `quorum::encode` writes it, without joining the parts of the data first.
                jute::put_i32(out, kind::REQUEST);
                jute::put_i64(out, observer.map_or(-1, |sid| sid.0));
                jute::put_vec_len(out, 16 + body.len());
                jute::put_i64(out, session.0);
                jute::put_i32(out, *cxid);
                jute::put_i32(out, *opcode);
                put_value(out, body);
                if auth.is_empty() { jute::put_null(out) } else { out.extend_from_slice(auth) }
            }
            Message::Revalidate { body, observer } => {
                put(kind::REVALIDATE, observer.map_or(-1, |sid| sid.0), Some(body));
            }
            Message::Sync(after) => put(kind::SYNC, after.wire(), Some(&[])),
            Message::LeadershipTransfer(Appointment { leader, round, last, epoch }) => {
                let data = [leader.0, *round, *epoch].map(i64::to_be_bytes).concat();
                put(kind::HAND_OVER, last.wire(), Some(&data));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::{Txn, TxnHeader};

    fn txn(zxid: i64) -> Proposal {
        let zxid = Zxid(zxid as u64);
        let header = TxnHeader { session: SessionId(1), cxid: 1, zxid, time: 0, op: OpCode::Delete };
        let mut bytes = Vec::new();
        TxnRecord { header, txn: Txn::Delete { path: "/a" }, digest: None }.encode(&mut bytes);
        Proposal { zxid, bytes: bytes.into() }
    }

    #[test]
    fn every_message_survives_the_wire() {
        let info =
            LearnerInfo { sid: Sid(2), protocol: 0x10000, config_version: 0, zkctl: true, joined: None };
        let messages = [
            Message::Info { accepted_epoch: Epoch(3), info, observer: true },
            Message::LeaderInfo { epoch: Epoch(4), zkctl: true },
            Message::AckEpoch { last: None, current_epoch: None },
            Message::AckEpoch { last: Some(Zxid(9)), current_epoch: Some(Epoch(3)) },
            Message::Diff(Zxid(1)),
            Message::Trunc(Zxid(1)),
            Message::Snap { zxid: Zxid(1), lists: Bytes::new() },
            Message::Snap { zxid: Zxid(1), lists: Bytes::from_static(b"version=1") },
            Message::NewLeader { zxid: Epoch(4).first_zxid(), config: Bytes::from_static(b"x") },
            Message::UpToDate,
            Message::Propose(txn(7)),
            Message::Ack(Zxid(7)),
            Message::Commit(Zxid(7)),
            Message::CommitAndActivate { zxid: Zxid(7), leader: Sid(3) },
            Message::Inform(txn(8)),
            Message::InformAndActivate { reconfig: txn(8), leader: Sid(3) },
            Message::Ping { zxid: 5, touched: None },
            Message::Ping { zxid: 5, touched: Some(Bytes::new()) },
            Message::Revalidate { body: Bytes::from_static(b"r"), observer: None },
            Message::Revalidate { body: Bytes::from_static(b"r"), observer: Some(Sid(0)) },
            Message::Sync(Zxid(7)),
            Message::LeadershipTransfer(Appointment { leader: Sid(2), round: 7, last: Zxid(9), epoch: 4 }),
            Message::Request {
                observer: None,
                session: SessionId(5),
                cxid: 1,
                opcode: 5,
                body: Bytes::from_static(b"b"),
                auth: quorum::encode_auth(&[]).into(),
            },
        ];
        for message in messages {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            let (mut back, used) = Message::decode(&bytes, 1 << 20).unwrap();
            assert_eq!(used, bytes.len());
            if let (Message::Request { auth, .. }, Message::Request { auth: sent, .. }) =
                (&mut back, &message)
            {
                *auth = sent.clone();
            }
            assert_eq!(back, message);
        }
    }

    #[test]
    fn a_proposal_whose_two_zxids_differ_is_refused() {
        let mut bytes = Vec::new();
        Message::Propose(Proposal { zxid: Zxid(8), ..txn(7) }).encode(&mut bytes);
        assert!(matches!(Message::decode(&bytes, 1 << 20), Err(Error::Value { .. })));
    }

    #[test]
    fn a_proposal_that_is_no_txn_is_refused() {
        let mut cut = txn(7);
        cut.bytes = cut.bytes.slice(..cut.bytes.len() - 1);
        let mut bytes = Vec::new();
        Message::Propose(cut).encode(&mut bytes);
        assert!(matches!(Message::decode(&bytes, 1 << 20), Err(Error::Value { .. })));
    }

    #[test]
    fn a_whole_packet_with_half_a_body_is_refused_and_not_waited_for() {
        for kind in [kind::FOLLOWER_INFO, kind::ACK_EPOCH, kind::PROPOSAL, kind::REQUEST] {
            let mut bytes = Vec::new();
            let packet = QuorumPacket { kind, zxid: 7, data: Some(b"abc"), auth: &[] };
            quorum::encode(&mut bytes, &packet);
            let refused = Message::decode(&bytes, 1 << 20);
            assert!(matches!(refused, Err(Error::Value { field: "packet body", .. })), "{refused:?}");
        }
    }
}

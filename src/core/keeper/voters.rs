//! Which voters run Apache ZooKeeper or an earlier release, and so could not evaluate Keeper's writes as leader.
//!
//! A leader finds that out when a voter joins, and tells its learners. An entry outlives elections and the voter's absence, so the
//! flags do not come and go during a migration. Nothing is stored: a leader that has just started knows only the voters that have joined it.

use bytes::Bytes;
use std::collections::BTreeSet;
use zkctl_proto::ids::Sid;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::ping_key::PingKey;

/// What a leader or an observer master tells its learners in a PING.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VotersNotice {
    /// Whether Keeper's writes may be forwarded to the sender.
    pub(crate) takes_writes: bool,
    older: BTreeSet<Sid>,
}

impl VotersNotice {
    /// The numbers are `takes_writes`, and then the two halves of each id.
    pub(crate) fn encode(&self) -> Bytes {
        let halves = self.older.iter().flat_map(|sid| [(sid.0 >> 32) as i32, sid.0 as i32]);
        let mut body = Vec::new();
        for number in [i32::from(self.takes_writes)].into_iter().chain(halves) {
            jute::put_i64(&mut body, PingKey::OlderVoters.id().0);
            jute::put_i32(&mut body, number);
        }
        body.into()
    }

    /// `None` if the body of the PING is something else.
    pub(crate) fn decode(body: &[u8]) -> Option<VotersNotice> {
        let mut reader = Reader::new(body);
        let mut number = || (reader.i64() == Ok(PingKey::OlderVoters.id().0)).then(|| reader.i32().ok())?;
        let takes_writes = number()? == 1;
        let sid = || Some(Sid(i64::from(number()?) << 32 | i64::from(number()? as u32)));
        Some(VotersNotice { takes_writes, older: std::iter::from_fn(sid).collect() })
    }
}

#[derive(Debug, Default)]
pub(crate) struct OlderVoters(BTreeSet<Sid>);

impl OlderVoters {
    /// This server has seen which software another one runs.
    pub(crate) fn on_seen(&mut self, sid: Sid, knows_writes: bool) {
        if knows_writes {
            self.0.remove(&sid);
        } else {
            self.0.insert(sid);
        }
    }

    /// The sender's knowledge is newer than this server's, except about this server.
    pub(crate) fn on_notice(&mut self, me: Sid, notice: VotersNotice) {
        self.0 = notice.older;
        self.0.remove(&me);
    }

    pub(crate) fn retain(&mut self, is_member: impl Fn(Sid) -> bool) {
        self.0.retain(|sid| is_member(*sid));
    }

    pub(crate) fn notice(&self, takes_writes: bool) -> VotersNotice {
        VotersNotice { takes_writes, older: self.0.clone() }
    }

    pub(crate) fn first_of(&self, voters: &BTreeSet<Sid>) -> Option<Sid> {
        self.0.intersection(voters).next().copied()
    }
}

//! A member list as a script writes it, and the configuration it makes.

use crate::script::{INIT_MS, RESEND_MS, SETTLE_MS};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use zkctl_core::zab::{self, Config, Failover, Proposal};
use zkctl_proto::config::{DEFAULTS, MemberList, SyncsMax};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug)]
pub(crate) struct Members {
    voters: Vec<Sid>,
    observers: Vec<Sid>,
    joined: BTreeMap<Sid, i64>,
    observer_master_port: Option<u16>,
    leader_silence_ms: Option<u64>,
    /// The voter whose vote has no weight.
    idle: Option<Sid>,
    syncs_max: SyncsMax,
    admits_unlisted: bool,
}

impl Members {
    pub(crate) fn voters(voters: &[Sid]) -> Members {
        Members {
            voters: voters.to_vec(),
            observers: Vec::new(),
            joined: BTreeMap::new(),
            observer_master_port: None,
            leader_silence_ms: None,
            idle: None,
            syncs_max: DEFAULTS.syncs_max,
            admits_unlisted: true,
        }
    }

    /// The vote of `sid` has no weight.
    pub(crate) fn without_weight(self, sid: Sid) -> Members {
        Members { idle: Some(sid), ..self }
    }

    pub(crate) fn observers(mut self, observers: &[Sid]) -> Members {
        self.observers = observers.to_vec();
        self
    }

    /// A leader may wait for its disk for this long. The scripts have no pre-vote, which `sim/hiccups.rs` tests.
    pub(crate) fn with_leader_silence(self, ms: u64) -> Members {
        Members { leader_silence_ms: Some(ms), ..self }
    }

    /// Servers that are not in this list may not join.
    pub(crate) fn closed(self) -> Members {
        Members { admits_unlisted: false, ..self }
    }

    /// Observers learn from followers.
    pub(crate) fn with_observer_masters(self) -> Members {
        Members { observer_master_port: Some(2889), ..self }
    }

    /// Observers wait while another learner is sent the tree.
    pub(crate) fn with_one_snap_at_a_time(self) -> Members {
        Members { syncs_max: SyncsMax { snap: 1, ..self.syncs_max }, ..self }
    }

    /// Observers wait while another learner is sent the txns that it lacks.
    pub(crate) fn with_one_diff_at_a_time(self) -> Members {
        Members { syncs_max: SyncsMax { diff: 1, ..self.syncs_max }, ..self }
    }

    /// With the time at which a server took over its id.
    pub(crate) fn with_joined(mut self, sid: Sid, at: i64) -> Members {
        self.joined.insert(sid, at);
        self
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Sid> {
        let mut all = [self.voters.clone(), self.observers.clone()].concat();
        all.sort();
        all.into_iter()
    }

    /// The value that a server starts with, whose zoo.cfg has this list.
    pub(crate) fn recovered(&self, me: Sid, stored: Option<&str>, in_tree: u64) -> zab::Members {
        let configured = MemberList::from_dynamic_text("", &self.text()).unwrap();
        zab::Members::recovered(me, configured, stored, in_tree).unwrap()
    }

    /// The txn that makes this the ensemble's list.
    pub(crate) fn reconfig(&self, zxid: Zxid) -> Proposal {
        let header = TxnHeader { session: SessionId(0), cxid: 0, zxid, time: 0, op: OpCode::Reconfig };
        let text = self.text();
        let txn = Txn::SetData { path: "/zookeeper/config", data: Some(text.as_bytes()), version: -1 };
        let mut bytes = Vec::new();
        TxnRecord { header, txn, digest: None }.encode(&mut bytes);
        Proposal { zxid, bytes: bytes.into() }
    }

    fn text(&self) -> String {
        let mut out = String::new();
        for sid in self.all() {
            let role = if self.voters.contains(&sid) { "participant" } else { "observer" };
            writeln!(out, "server.{sid}=zk{sid}:2888:3888:{role}").unwrap();
        }
        if let Some(idle) = self.idle {
            let voters: Vec<String> = self.voters.iter().map(Sid::to_string).collect();
            writeln!(out, "group.1={}\nweight.{idle}=0", voters.join(":")).unwrap();
        }
        out + "version=0"
    }

    pub(crate) fn config(&self, me: Sid) -> Config {
        Config {
            me,
            standalone: false,
            joined: self.joined.clone(),
            reconfig: false,
            admits_unlisted: self.admits_unlisted,
            observer_master_port: self.observer_master_port,
            tick_ms: INIT_MS / 10,
            init_limit: 10,
            connect_limit: 10,
            sync_limit: 5,
            failover: Failover { hold_ms: INIT_MS / 10, silence_ms: None },
            leader_disk_ms: self.leader_silence_ms,
            syncs_max: self.syncs_max,
            finalize_wait_ms: SETTLE_MS,
            resend_ms: (SETTLE_MS, RESEND_MS),
            window: (50_000, 16 << 20),
            counter_max: Zxid::COUNTER_MAX,
        }
    }
}

//! The seeded requests of the comparison with Keeper. They stay within a few paths, so that they are in each other's way.

use harness::generate::of;
use harness::history::Op;
use harness::history::acl::{Acl, CREATE, DELETE, READ, WRITE};
use harness::history::keeper::{ANY_STAT, KeeperOp};
use std::collections::BTreeSet;
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::reply::Stat;

const PATHS: [&str; 10] =
    ["/t", "/t/a", "/t/a", "/t/b", "/t/c", "/t/a/x", "/t/a/y", "/t/a/z", "/t/b/x", "/t/a/x/deep"];

/// Draws for one server. Two of them with the same seed draw the same requests, except that each checks its own server's stats.
pub(super) struct Requests<'a> {
    pub(super) prng: &'a mut Prng,
    pub(super) stat_of: &'a mut dyn FnMut(&str) -> Option<Stat>,
    /// The znodes below which the client may not create.
    pub(super) closed: &'a BTreeSet<String>,
}

impl Requests<'_> {
    pub(super) fn draw(&mut self) -> Op {
        match self.prng.below(20) {
            0..=5 => self.write(true),
            6..=9 => Op::Multi((0..self.prng.between(1, 4)).map(|at| self.part_of_multi(at == 0)).collect()),
            10 => {
                let perms = 31 - of(self.prng, &[0, 0, 0, 0, 0, 0, READ, READ, WRITE, CREATE, DELETE]);
                Op::SetAcl { path: self.path(), acl: Acl::anyone(perms), version: -1 }
            }
            11 | 12 => self.check(true),
            13..=16 => self.read(),
            _ => Op::Keeper(KeeperOp::MultiRead((0..self.prng.below(6)).map(|_| self.read()).collect())),
        }
    }

    fn path(&mut self) -> String {
        of(self.prng, &PATHS).to_owned()
    }

    fn version(&mut self) -> i32 {
        of(self.prng, &[-1, -1, -1, -1, 0, 1])
    }

    fn part_of_multi(&mut self, is_first: bool) -> Op {
        if self.prng.chance(1, 3) { self.check(is_first) } else { self.write(false) }
    }

    fn write(&mut self, is_alone: bool) -> Op {
        let (path, acl) = (self.path(), Acl::anyone(31));
        let data = vec![self.prng.below(256) as u8; of(self.prng, &[0, 1, 30, 2000])];
        let flags = of(self.prng, &[0, 0, 0, 1]);
        // Only zkctl answers createIfNotExists with success there.
        let differs =
            self.closed.contains(path.rsplit_once('/').unwrap().0) && (self.stat_of)(&path).is_some();
        match self.prng.below(12) {
            kind if kind == 0 || (kind <= 4 && differs) => {
                Op::Create { path, data, flags, ttl_ms: None, acl, with_stat: false }
            }
            1..=4 => Op::Keeper(KeeperOp::CreateIfNotExists { path, data, flags, acl }),
            5 if is_alone && self.prng.chance(1, 2) => {
                let path = of(self.prng, &["/keeper", "/keeper/feature_flags", "/keeper/a"]).to_owned();
                Op::Keeper(KeeperOp::CreateIfNotExists { path, data, flags, acl })
            }
            5 => Op::Keeper(KeeperOp::CreateIfNotExists { path, data, flags: flags + 2, acl }),
            6..=9 => Op::Delete { path, version: self.version() },
            _ => Op::SetData { path, data, version: self.version() },
        }
    }

    /// Writes change `cversion` and `pzxid` differently on the two servers, so these are checked only if no write of the multi precedes.
    fn check(&mut self, is_first: bool) -> Op {
        let (path, version) = (self.path(), self.version());
        if self.prng.chance(1, 5) {
            return Op::Check { path, version };
        }
        let actual = (self.stat_of)(&path).unwrap_or(ANY_STAT);
        // Each field is left open, right, or rarely so wrong that no earlier operation of the multi makes it right.
        let mut field = |actual: i64| match self.prng.below(40) {
            0 => actual + 1_000_000,
            1..=19 => actual,
            _ => -1,
        };
        let stat = Stat {
            czxid: field(actual.czxid),
            mzxid: field(actual.mzxid),
            ctime: field(actual.ctime),
            mtime: field(actual.mtime),
            version: field(actual.version.into()) as i32,
            cversion: field(actual.cversion.into()) as i32,
            aversion: field(actual.aversion.into()) as i32,
            ephemeral_owner: field(actual.ephemeral_owner),
            data_length: field(actual.data_length.into()) as i32,
            num_children: field(actual.num_children.into()) as i32,
            pzxid: field(actual.pzxid),
        };
        let stat = if is_first { stat } else { Stat { cversion: -1, pzxid: -1, ..stat } };
        // Two writes may have the same time on one server and not on the other, so a time is checked together with its zxid.
        let stat = Stat {
            czxid: if stat.ctime == actual.ctime { actual.czxid } else { stat.czxid },
            mzxid: if stat.mtime == actual.mtime { actual.mzxid } else { stat.mzxid },
            ..stat
        };
        Op::Keeper(KeeperOp::CheckStat { path, version, stat })
    }

    fn read(&mut self) -> Op {
        let (path, watch) = (self.path(), self.prng.chance(1, 4));
        match self.prng.below(8) {
            0 => Op::GetData { path, watch },
            1 => Op::Exists { path, watch },
            2 => Op::GetChildren { path, watch, with_stat: self.prng.chance(1, 2) },
            _ => {
                let only_ephemeral = of(self.prng, &[None, None, Some(false), Some(true)]);
                let details =
                    self.prng.chance(2, 3).then(|| (self.prng.chance(2, 3), self.prng.chance(2, 3)));
                Op::Keeper(KeeperOp::List { path, watch, only_ephemeral, details })
            }
        }
    }
}

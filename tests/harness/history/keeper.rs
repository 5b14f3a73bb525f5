//! The requests of ClickHouse Keeper's extensions. They are encoded without the product's code, and the real Keeper accepts them.

use super::acl::Acl;
use super::{Op, Outcome};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::reply::Stat;
use zkctl_proto::wire::request::{CreateRequest, PathIntRequest, WatchedRequest};

/// Every stat passes a checkStat with this one.
pub const ANY_STAT: Stat = Stat {
    czxid: -1,
    mzxid: -1,
    ctime: -1,
    mtime: -1,
    version: -1,
    cversion: -1,
    aversion: -1,
    ephemeral_owner: -1,
    data_length: -1,
    num_children: -1,
    pzxid: -1,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeeperOp {
    /// The getData by which a client discovers the extensions.
    ReadFlags,
    CreateIfNotExists {
        path: String,
        data: Vec<u8>,
        flags: i32,
        acl: Acl,
    },
    /// Outside a multi it is a read.
    CheckStat {
        path: String,
        version: i32,
        stat: Stat,
    },
    List {
        path: String,
        watch: bool,
        /// `Some(false)` asks for the persistent children, and `None` for all.
        only_ephemeral: Option<bool>,
        /// Whether a detailed list has the children's stats, and their data.
        details: Option<(bool, bool)>,
    },
    MultiRead(Vec<Op>),
}

/// What a list has of a child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child {
    pub stat: Option<Stat>,
    pub data: Option<Vec<u8>>,
}

impl KeeperOp {
    pub(super) fn number(&self) -> i32 {
        match self {
            KeeperOp::ReadFlags => 4,
            KeeperOp::MultiRead(_) => 22,
            KeeperOp::List { details: None, .. } => 500,
            KeeperOp::CreateIfNotExists { .. } => 502,
            KeeperOp::CheckStat { .. } => 504,
            KeeperOp::List { .. } => 506,
        }
    }

    pub(super) fn put_body(&self, out: &mut Vec<u8>) {
        match self {
            KeeperOp::ReadFlags => WatchedRequest { path: "/keeper/feature_flags", watch: false }.encode(out),
            KeeperOp::CreateIfNotExists { path, data, flags, acl } => {
                let acl = acl.bytes();
                CreateRequest { path, data: Some(data), acl: acl.list(), flags: *flags, ttl_ms: None }
                    .encode(out);
            }
            KeeperOp::CheckStat { path, version, stat } => {
                PathIntRequest { path, value: *version }.encode(out);
                stat.write(out);
            }
            KeeperOp::List { path, watch, only_ephemeral, details } => {
                WatchedRequest { path, watch: *watch }.encode(out);
                out.push(only_ephemeral.map_or(0, |ephemeral| 1 + u8::from(ephemeral)));
                out.extend(details.iter().flat_map(|(stats, data)| [u8::from(*stats), u8::from(*data)]));
            }
            KeeperOp::MultiRead(_) => unreachable!("`codec` writes the operations of multis"),
        }
    }
}

/// The fields of a stat, in the order in which they are sent.
pub fn fields(stat: &Stat) -> [i64; 11] {
    let [version, cversion, aversion, length, children] =
        [stat.version, stat.cversion, stat.aversion, stat.data_length, stat.num_children].map(i64::from);
    let Stat { czxid, mzxid, ctime, mtime, ephemeral_owner, pzxid, .. } = *stat;
    [czxid, mzxid, ctime, mtime, version, cversion, aversion, ephemeral_owner, length, children, pzxid]
}

pub(super) fn passes(expected: &Stat, actual: &Stat) -> bool {
    fields(expected)
        .into_iter()
        .zip(fields(actual))
        .all(|(expected, actual)| [-1, actual].contains(&expected))
}

pub(super) fn read_list(
    details: Option<(bool, bool)>,
    reader: &mut Reader<'_>,
) -> Result<Outcome, jute::Error> {
    let names = reader.strings()?;
    let stat = Stat::read(reader)?;
    let mut children = vec![Child { stat: None, data: None }; names.len()];
    if let Some((with_stats, with_data)) = details {
        for child in entries(reader, with_stats, &mut children)? {
            child.stat = Some(Stat::read(reader)?);
        }
        for child in entries(reader, with_data, &mut children)? {
            child.data = Some(reader.buffer()?.unwrap_or_default().to_vec());
        }
    }
    Ok(Outcome::List { children: names.iter().map(str::to_owned).zip(children).collect(), stat })
}

/// Reads the length of a vector, and returns the children for which it has entries: all, or none if it was not asked for.
fn entries<'a>(
    reader: &mut Reader<'_>,
    is_asked: bool,
    children: &'a mut [Child],
) -> Result<&'a mut [Child], jute::Error> {
    let (count, expected) = (reader.i32()?, if is_asked { children.len() } else { 0 });
    if count as usize == expected { Ok(&mut children[..expected]) } else { Err(jute::Error::Length(count)) }
}

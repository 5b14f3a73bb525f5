//! The member list of an ensemble, and the text form in which servers store and exchange it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::appearance::{self, Reading};
use super::error::Problem;
use super::groups::{Groups, is_quorum, weights_of};
use super::properties::Properties;
use super::server_line::{Member, Role};
use crate::ids::Sid;
use crate::zxid::Zxid;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberList {
    /// In ascending order of ids, each id once.
    pub members: Vec<Member>,
    /// Version of the list: the zxid of the reconfig that made it; 0 for a static list.
    pub version: u64,
    /// `None`: every voter counts once.
    pub groups: Option<Groups>,
}

impl MemberList {
    /// Whether a reconfig has made this list.
    pub fn is_from_reconfig(&self) -> bool {
        MemberList::reconfig_of(self.version) != 0
    }

    /// The zxid of the reconfig that made the list with this version, or 0 for a list from zoo.cfg. Such a list has no version,
    /// or one with counter 0, which a leader has given it and which may be above the zxid of a later reconfig.
    pub fn reconfig_of(version: u64) -> u64 {
        if Zxid(version).counter() == 0 { 0 } else { version }
    }

    /// Parses the text of a dynamic file, or one received from a peer: lines `server.N=...`, and optionally `group.G=...`,
    /// `weight.N=...` and `version=<hexadecimal>`.
    pub fn from_dynamic_text(file: &str, text: &str) -> Result<MemberList, Vec<Problem>> {
        // Each vote carries a list, and the search for look-alike characters costs more than the parsing.
        let properties = match text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\n')) {
            true => Properties::parse(file, text),
            false => read_dynamic(file, text).map(|reading| reading.properties),
        };
        MemberList::from_dynamic(file, &properties.map_err(|e| vec![e])?)
    }

    pub(super) fn from_dynamic(file: &str, properties: &Properties) -> Result<MemberList, Vec<Problem>> {
        let mut errors = Vec::new();
        let mut list = MemberList::from_properties(file, properties, &mut errors);
        for entry in &properties.entries {
            let problem = |reason: &str| Problem::in_file(file, reason).at(entry.line).key(&entry.key);
            if entry.key == "version" {
                match u64::from_str_radix(&entry.value, 16) {
                    Ok(version) => list.version = version,
                    Err(_) => errors.push(problem(&format!("`{}` is not a hexadecimal number", entry.value))),
                }
            } else if !is_membership_key(&entry.key) {
                errors
                    .push(problem("only server.N lines belong in a dynamic file").fix("move it to zoo.cfg"));
            }
        }
        if errors.is_empty() { Ok(list) } else { Err(errors) }
    }

    /// Parses the `server.N` entries. Adds a problem to `errors` for each one that is not valid.
    pub(super) fn from_properties(
        file: &str,
        properties: &Properties,
        errors: &mut Vec<Problem>,
    ) -> MemberList {
        let (mut list, mut ids) = (MemberList::default(), BTreeSet::new());
        let errors_before = errors.len();
        for entry in properties.entries.iter().filter(|entry| is_membership_key(&entry.key)) {
            let problem = |reason: String| Problem::in_file(file, reason).at(entry.line).key(&entry.key);
            if let Some((reason, fix)) = appearance::trailing_comment(&entry.key, &entry.value) {
                errors.push(problem(reason).fix(fix));
                continue;
            }
            if entry.key.starts_with("group") || entry.key.starts_with("weight") {
                let read = list.groups.get_or_insert_default().read(&entry.key, &entry.value);
                errors.extend(read.err().map(problem));
                continue;
            }
            let Some(id) = entry.key.strip_prefix("server.") else { continue };
            let Ok(id) = id.trim_ascii().parse::<i64>() else {
                errors.push(problem(format!("`{id}` is not a server id")).fix(format!(
                    "replace `{id}` by the server's id, the number in its myid file: server.3={}",
                    entry.value
                )));
                continue;
            };
            match Member::parse(Sid(id), &entry.value) {
                Ok(member) if !ids.insert(member.sid) => {
                    errors.push(problem(format!("server {id} is listed twice under different spellings")));
                }
                Ok(member) => list.members.push(member),
                Err(refused) => errors.push(problem(refused.reason).fix(refused.fix)),
            }
        }
        list.members.sort_by_key(|m| m.sid);
        let voters: Vec<Sid> = list.voters().map(|m| m.sid).collect();
        let groups = list.groups.as_mut().filter(|_| errors.len() == errors_before);
        if let Some(Err(reason)) = groups.map(|groups| groups.complete(voters.into_iter())) {
            errors.push(Problem::in_file(file, reason));
        }
        list
    }

    pub fn get(&self, sid: Sid) -> Option<&Member> {
        self.members.iter().find(|m| m.sid == sid)
    }

    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| m.votes())
    }

    pub fn observers(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| m.role == Role::Observer)
    }

    /// Whether both lists have the same members, votes and peer addresses. Client addresses may differ, since zoo.cfg has
    /// separate settings for them.
    pub fn is_same_but_for_clients(&self, other: &MemberList) -> bool {
        let all = |list: &MemberList| -> Vec<_> {
            list.members.iter().map(|m| (m.sid, m.role, m.addresses.clone())).collect()
        };
        all(self) == all(other) && self.groups == other.groups
    }

    /// For each group of voters their weights. Where every voter counts once, all are one group.
    fn weights(&self) -> Vec<BTreeMap<Sid, u64>> {
        match &self.groups {
            Some(groups) => groups.weights(),
            None => vec![self.voters().map(|member| (member.sid, 1)).collect()],
        }
    }

    /// Whether the servers that `has` names are a quorum.
    pub fn is_quorum(&self, has: impl Fn(Sid) -> bool) -> bool {
        is_quorum(weights_of(&self.weights(), has))
    }

    /// How many voters may fail, whichever they are.
    pub fn tolerated_failures(&self) -> usize {
        let mut groups = self.weights();
        groups.retain(|group| group.values().any(|weight| *weight > 0));
        // Half of the groups have to be lost.
        let mut fatal: Vec<usize> = groups.iter().map(failures_to_lose).collect();
        fatal.sort_unstable();
        fatal.iter().take(groups.len().div_ceil(2)).sum::<usize>().saturating_sub(1)
    }

    /// Number of voters that make a majority where every voter counts once.
    pub fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The text form of the list: a line for each member, group and weight, then the version without a line end. It must be the same as
    /// that of Apache ZooKeeper's `QuorumVerifier.toString()`, since servers compare and store it.
    pub fn to_dynamic_text(&self) -> String {
        let mut out = String::new();
        for member in
            java_order(self.members.iter().map(|m| m.sid.0)).into_iter().filter_map(|n| self.get(Sid(n)))
        {
            // Writing to a String cannot fail.
            let _ = writeln!(out, "server.{}={member}", member.sid);
        }
        if let Some(groups) = &self.groups {
            let _ = write!(out, "{groups}");
        }
        let _ = write!(out, "version={:x}", self.version);
        out
    }
}

/// Reads the entries of a dynamic file.
pub(super) fn read_dynamic(file: &str, text: &str) -> Result<Reading, Problem> {
    appearance::read(file, text, |reading| MemberList::from_dynamic(file, &reading.properties).is_ok())
}

/// The fewest failures that cost a group the majority of its weight: those of its heaviest servers.
fn failures_to_lose(group: &BTreeMap<Sid, u64>) -> usize {
    let mut weights: Vec<u64> = group.values().copied().collect();
    weights.sort_unstable();
    let all: u64 = weights.iter().sum();
    let mut left = all;
    while left * 2 > all {
        left -= weights.pop().unwrap_or(left);
    }
    group.len() - weights.len()
}

/// Ids in the order in which Apache ZooKeeper writes them. It is that of a Java `HashMap<Long, _>`: by the bucket of the id's hash,
/// then by id.
pub(super) fn java_order(ids: impl Iterator<Item = i64>) -> Vec<i64> {
    let mut ids: Vec<i64> = ids.collect();
    let mut buckets: u32 = 16;
    while ids.len() * 4 > buckets as usize * 3 {
        buckets *= 2;
    }
    let bucket = |id: i64| {
        let folded = (id ^ ((id as u64) >> 32) as i64) as u32;
        (folded ^ (folded >> 16)) & (buckets - 1)
    };
    ids.sort_by_key(|id| (bucket(*id), *id));
    ids
}

/// Whether a key belongs to the member list. If there is a dynamic file, such keys must be there.
pub(super) fn is_membership_key(key: &str) -> bool {
    key.starts_with("server.") || key.starts_with("group") || key.starts_with("weight")
}

/// Whether a key of zoo.cfg says who the members are, or in which file that is said.
pub fn names_members(key: &str) -> bool {
    is_membership_key(key) || key == "dynamicConfigFile" || key == "peerType"
}

/// The version at the end of a dynamic file's name (`zoo.cfg.dynamic.100000003`); 0 if there is none.
pub fn version_of_file_name(name: &str) -> u64 {
    name.rsplit_once('.').and_then(|(_, hex)| u64::from_str_radix(hex, 16).ok()).unwrap_or(0)
}

//! The text of the znodes that hold quotas: `zookeeper_limits` and `zookeeper_stats` below `/zookeeper/quota/PATH`.

use std::collections::BTreeMap;
use std::fmt;

pub const ROOT: &str = "/zookeeper/quota";
pub const LIMITS: &str = "zookeeper_limits";
pub const USAGE: &str = "zookeeper_stats";

/// Whether Apache ZooKeeper before 3.10 takes this znode for the limits of an empty path. It then cannot load a snapshot with
/// the znode, or cannot replay the znode's deletion, and so does not start.
pub fn is_limit_of_no_path(path: &str) -> bool {
    let Some(parent) = path.strip_suffix(LIMITS).and_then(|rest| rest.strip_suffix('/')) else {
        return false;
    };
    // Loading cuts the path at the first occurrence of the name, and deleting cuts the length of `ROOT` off the parent.
    let fails_to_load = path.starts_with(&format!("{ROOT}/{LIMITS}"));
    let fails_to_delete = parent.starts_with("/zookeeper") && parent.chars().count() <= ROOT.len();
    fails_to_load || fails_to_delete
}

/// The four limits that a quota may have. Servers refuse writes above the hard ones only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Znodes,
    Bytes,
    ZnodesHard,
    BytesHard,
}

impl Limit {
    pub const ALL: [Limit; 4] = [Limit::Znodes, Limit::Bytes, Limit::ZnodesHard, Limit::BytesHard];

    /// The key in the text.
    pub fn key(self) -> &'static str {
        match self {
            Limit::Znodes => "count",
            Limit::Bytes => "bytes",
            Limit::ZnodesHard => "countHardLimit",
            Limit::BytesHard => "byteHardLimit",
        }
    }

    /// Whether it limits the number of znodes, and not their bytes.
    pub fn counts_znodes(self) -> bool {
        matches!(self, Limit::Znodes | Limit::ZnodesHard)
    }

    pub fn is_hard(self) -> bool {
        matches!(self, Limit::ZnodesHard | Limit::BytesHard)
    }
}

/// Limits or usage, by key. -1 stands for no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quota(BTreeMap<String, i64>);

impl Quota {
    pub fn parse(data: &[u8]) -> Quota {
        let text = String::from_utf8_lossy(data);
        let pair = |part: &str| {
            let (key, value) = part.split_once('=')?;
            // An = after the second value makes versions before 3.7 ignore the rest.
            Some((key.to_owned(), value.trim_end_matches('=').parse().unwrap_or(-1)))
        };
        Quota(text.split([',', ';']).filter_map(pair).collect())
    }

    pub fn unlimited() -> Quota {
        Quota(Limit::ALL.iter().map(|limit| (limit.key().to_owned(), -1)).collect())
    }

    /// The value of a limit; of a usage, `Znodes` and `Bytes` are what is used.
    pub fn get(&self, limit: Limit) -> i64 {
        self.0.get(limit.key()).copied().unwrap_or(-1)
    }

    pub fn set(&mut self, limit: Limit, value: i64) {
        self.0.insert(limit.key().into(), value);
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().map(|(key, value)| (key.as_str(), *value))
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "count={},bytes={}", self.get(Limit::Znodes), self.get(Limit::Bytes))?;
        let mut mark = "=";
        for (key, value) in self.iter().filter(|(key, _)| !["count", "bytes"].contains(key)) {
            write!(f, "{mark};{key}={value}")?;
            mark = "";
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_are_written_as_by_the_original() {
        let mut quota = Quota::unlimited();
        quota.set(Limit::Znodes, 5);
        let text = "count=5,bytes=-1=;byteHardLimit=-1;countHardLimit=-1";
        assert_eq!(quota.to_string(), text);
        assert_eq!(Quota::parse(text.as_bytes()), quota);
        let old = Quota::parse(b"count=1,bytes=20");
        assert_eq!(
            (old.get(Limit::Bytes), old.get(Limit::BytesHard), old.to_string().as_str()),
            (20, -1, "count=1,bytes=20")
        );
    }
}

//! The other node directories on a node's host that have its cluster id, or a unit with its cluster's name.
//! `siblings.sh` reports them with every survey.

use serde::{Deserialize, Serialize};

use crate::base::support::keyed_lines;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sibling {
    pub(crate) dir: String,
    /// The name of its node.
    pub(crate) name: String,
    pub(crate) cluster_id: String,
    /// Whether a unit with the cluster's name starts a server there.
    pub(crate) has_unit: bool,
    /// The process in its state file, which may have exited.
    pub(crate) pid: Option<i32>,
}

impl Sibling {
    /// Reads the script's lines about one node.
    pub(crate) fn read(output: &str, node: &str) -> Vec<Sibling> {
        let of_line = |(_, line): (&str, &str)| {
            let mut words = line.splitn(6, ' ');
            words.next().filter(|name| *name == node)?;
            let [source, id, name, pid, dir] = Vec::from_iter(words)[..] else { return None };
            let (has_unit, pid) = (source == "unit", pid.parse().ok());
            Some(Sibling {
                dir: dir.to_owned(),
                name: name.to_owned(),
                cluster_id: id.to_owned(),
                has_unit,
                pid,
            })
        };
        let mut all: Vec<Sibling> =
            keyed_lines(output).filter(|(key, _)| *key == "sibling").filter_map(of_line).collect();
        all.sort_by(|a, b| (&a.dir, !a.has_unit).cmp(&(&b.dir, !b.has_unit)));
        all.dedup_by(|later, first| later.dir == first.dir);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_listed_once_with_its_unit() {
        let output =
            "sibling a - 12 a 7 /x y/a\nsibling a unit 12 a 7 /x y/a\nsibling ab unit 12 ab - /z/ab\n";
        let expected = Sibling {
            dir: "/x y/a".into(),
            name: "a".into(),
            cluster_id: "12".into(),
            has_unit: true,
            pid: Some(7),
        };
        assert_eq!(Sibling::read(output, "a"), [expected]);
    }
}

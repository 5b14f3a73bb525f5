//! The scripts that mark a host's database, set it aside, or replace it with a backup.
//!
//! In a restore, the new database is copied beside the old one while the server runs. Then all servers stop, and each step finishes on every
//! host before the next begins: `bar` keeps the server from starting, `swap` replaces the database, `admit` lets the server
//! start again. So a partly restored ensemble never serves, wherever the restore is interrupted and whatever starts servers
//! then. Every step can be repeated.
//!
//! A `version-2` that is a link or a mount point stays: the files in it are replaced, and the old ones are kept on that disk.

use std::path::Path;
use std::time::Duration;

use crate::hosts::agent::Owner;
use crate::hosts::transport::{Command, Input};
use crate::inventory::Node;
use zkctl_proto::format::files::{RESTORING, SnapshotName, parse};
use zkctl_proto::zxid::Epoch;

const FUNCTIONS: &str = include_str!("database/functions.sh");

/// Allowance for elections that neither the hosts nor the backup have recorded: one a minute for six weeks.
pub(crate) const EPOCH_MARGIN: u32 = 1 << 16;
/// The largest epoch for which Apache ZooKeeper's signed zxids stay positive.
const EPOCH_MAX: u32 = i32::MAX as u32;

/// Lists the epochs on a host's disk, for `epoch_in`.
pub(crate) fn ask_epochs(node: &Node) -> Command {
    Command::host_script(include_str!("database/epochs.sh"), [&node.paths.data, &node.paths.txlog])
}

/// The latest epoch in the answer to `ask_epochs`.
pub(crate) fn epoch_in(answer: &str) -> Epoch {
    let in_name = |word: &str| SnapshotName::parse(word).map(|s| s.zxid).or_else(|| parse(word, "log"));
    let epoch = |word: &str| word.parse().map(Epoch).ok().or_else(|| Some(in_name(word)?.epoch()));
    answer.split_whitespace().filter_map(epoch).max().unwrap_or_default()
}

/// The epoch in which a restored ensemble starts: above any that its clients can have seen. `known` is the latest on the hosts
/// and in the backup. `None` if epochs are exhausted.
pub fn epoch_after(known: Epoch) -> Option<Epoch> {
    known.0.checked_add(EPOCH_MARGIN).filter(|epoch| *epoch < EPOCH_MAX - EPOCH_MARGIN).map(Epoch)
}

/// Copies the new database beside the old one.
pub(crate) fn copy(node: &Node, snapshot: &Path, sha256: &str, epoch: Epoch) -> Command {
    let name = snapshot.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let values =
        [node.paths.data.clone(), name, sha256.to_owned(), epoch.to_string(), node.paths.txlog.clone()];
    let long = Duration::from_secs(6 * 3600);
    Command::host_script(include_str!("database/copy.sh"), values)
        .input(Input::File(snapshot.to_owned()))
        .timeout(long)
}

/// Keeps a node's server from starting.
pub fn bar(node: &Node) -> Command {
    Command::host_script(include_str!("database/bar.sh"), [node.paths.data.as_str(), RESTORING])
}

/// Moves the new database into place, and renames the old one to `aside`.
pub(crate) fn swap(node: &Node, aside: &str) -> Command {
    Command::host_scripts(
        &[FUNCTIONS, include_str!("database/swap.sh")],
        [node.paths.data.as_str(), &node.paths.txlog, aside],
    )
}

/// Lets a node's server start again.
pub(crate) fn admit(node: &Node) -> Command {
    Command::host_script(include_str!("database/admit.sh"), [&node.paths.data])
}

/// Writes the mark into the `version-2` of these directories.
pub(crate) fn mark(owner: &Owner, directories: &[&str]) -> Command {
    let text = owner.to_text();
    let values =
        [text.as_str(), &owner.cluster_id, &owner.node_dir].into_iter().chain(directories.iter().copied());
    Command::host_scripts(&[FUNCTIONS, include_str!("database/mark.sh")], values)
}

/// Renames the database to `aside`, and leaves empty directories that belong to `owner`.
pub(crate) fn set_aside(node: &Node, aside: &str, owner: &Owner) -> Command {
    let paths = &node.paths;
    let values =
        [paths.data.clone(), paths.txlog.clone(), aside.to_owned(), owner.to_text(), node.sid.to_string()];
    Command::host_scripts(&[FUNCTIONS, include_str!("database/set_aside.sh")], values)
}

/// Gives the database to `owner`.
pub(crate) fn adopt(node: &Node, owner: &Owner) -> Command {
    let paths = &node.paths;
    let values =
        [paths.data.clone(), paths.txlog.clone(), paths.dir.clone(), owner.to_text(), node.sid.to_string()];
    Command::host_scripts(&[FUNCTIONS, include_str!("database/adopt.sh")], values)
}

pub fn sha256(path: &Path) -> std::io::Result<String> {
    Ok(crate::base::checksum::copy(&mut std::fs::File::open(path)?, &mut std::io::sink())?.sha256)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::*;
    use crate::hosts::transport::run_here;

    #[test]
    fn the_latest_epoch_is_found_wherever_it_stands() {
        for (answer, epoch) in [
            ("", 0),
            ("5\n7\nlog.500000001 acceptedEpoch", 7),
            ("5\n/d/version-2:\nsnapshot.900000000.gz\nlog.1", 9),
            ("\nzkctl.spare.12.zkctl-tmp log.a00000001", 10),
        ] {
            assert_eq!(epoch_in(answer), Epoch(epoch), "{answer}");
        }
        assert_eq!(epoch_after(Epoch(5)), Some(Epoch(0x1_0005)));
        assert_eq!([epoch_after(Epoch(EPOCH_MAX)), epoch_after(Epoch(u32::MAX))], [None; 2]);
    }

    fn run(command: &Command) -> String {
        let output = run_here(command);
        assert!(output.is_ok(), "{:?}: {}", command.words.last(), output.said());
        String::from_utf8(output.stdout).unwrap()
    }

    fn node(dir: &Path, txlog: &str) -> Node {
        let (data, txlog) = (dir.join("data"), dir.join(txlog));
        let text = format!(
            "cluster: c\nnodes: [{{ name: a, id: 1, host: h, paths: {{ data: {}, txlog: {} }} }}]",
            data.display(),
            txlog.display()
        );
        crate::inventory::parse("inv", &text, Path::new("/")).unwrap().0.nodes.remove(0)
    }

    /// All files below a directory with what is in them.
    fn files(dir: &Path) -> Vec<(PathBuf, String)> {
        let mut out = Vec::new();
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            match path.is_dir() {
                true if path.is_symlink() => {}
                true => out.extend(files(&path)),
                false => out.push((path.clone(), fs::read_to_string(&path).unwrap())),
            }
        }
        out.sort();
        out
    }

    /// The server's host did not respond when the servers were stopped.
    #[test]
    fn the_database_of_a_running_server_is_not_replaced() {
        let dir = crate::base::scratch::dir("replace-used");
        for made in ["data/zkctl.restore", "data/version-2", "txlog/version-2"] {
            fs::create_dir_all(dir.join(made)).unwrap();
        }
        let log = fs::File::create(dir.join("txlog/version-2/log.6")).unwrap();
        let swap = swap(&node(&dir, "txlog"), "version-2.old");
        let refused = run_here(&swap);
        assert!(!refused.is_ok() && refused.said().contains("a server still uses"), "{}", refused.said());
        assert!(dir.join("txlog/version-2/log.6").exists());
        drop(log);
        run(&swap);
        assert!(dir.join("txlog/version-2.old/log.6").exists());
    }

    #[test]
    fn nothing_is_copied_while_the_disk_behind_a_link_is_missing() {
        let dir = crate::base::scratch::dir("replace-unmounted");
        for made in ["data", "txlog"] {
            fs::create_dir_all(dir.join(made)).unwrap();
        }
        std::os::unix::fs::symlink("../disk", dir.join("txlog/version-2")).unwrap();
        let new = dir.join("snapshot.1");
        fs::write(&new, "").unwrap();
        let refused = run_here(&copy(&node(&dir, "txlog"), &new, &sha256(&new).unwrap(), Epoch(1)));
        assert!(!refused.is_ok() && refused.said().contains("mount that disk"), "{}", refused.said());
    }

    /// Runs the real scripts. The whole sequence can be repeated after any of them.
    #[test]
    fn a_database_is_replaced_whatever_is_interrupted() {
        // The txn log directory, and the directories whose `version-2` is a link to another disk.
        let layouts: [(&str, &[&str]); 5] = [
            ("data", &[]),
            ("txlog", &[]),
            ("data", &["data"]),
            ("txlog", &["txlog"]),
            ("txlog", &["data", "txlog"]),
        ];
        for (txlog, linked) in layouts {
            for interrupted in 0..=4 {
                let dir = crate::base::scratch::dir("replace-db");
                let node = node(&dir, txlog);
                for name in linked {
                    fs::create_dir_all(dir.join(name)).unwrap();
                    fs::create_dir_all(dir.join(format!("disk-{name}"))).unwrap();
                    std::os::unix::fs::symlink(format!("../disk-{name}"), dir.join(name).join("version-2"))
                        .unwrap();
                }
                for made in [&node.paths.data, &node.paths.txlog] {
                    fs::create_dir_all(Path::new(made).join("version-2")).unwrap();
                }
                fs::write(dir.join("data/myid"), "1\n").unwrap();
                fs::write(dir.join("data/version-2/snapshot.5"), "old").unwrap();
                fs::write(dir.join("data/version-2/zkctl.members"), "decided").unwrap();
                fs::write(dir.join(txlog).join("version-2/log.6"), "old").unwrap();
                let new = dir.join("snapshot.1000500000001");
                fs::write(&new, "new").unwrap();
                let sum = sha256(&new).unwrap();
                let steps = |aside| {
                    [copy(&node, &new, &sum, Epoch(0x1_0005)), bar(&node), swap(&node, aside), admit(&node)]
                };
                steps("version-2.first")[..interrupted].iter().for_each(|step| drop(run(step)));
                if (2..4).contains(&interrupted) {
                    assert_eq!(fs::read_to_string(dir.join("data/myid")).unwrap(), format!("{RESTORING}\n"));
                }
                steps("version-2.second").iter().for_each(|step| drop(run(step)));
                // Neither of the two files ends with a newline.
                assert_eq!(epoch_in(&run(&ask_epochs(&node))), Epoch(0x1_0005));

                assert_eq!(fs::read_to_string(dir.join("data/myid")).unwrap(), "1\n");
                let text = |text: &str| text.to_owned();
                let at = |name: &str| dir.join("data/version-2").join(name);
                let expected = [
                    (at("acceptedEpoch"), text("65541")),
                    (at("currentEpoch"), text("65541")),
                    (at("snapshot.1000500000001"), text("new")),
                    (at("zkctl.members"), text("decided")),
                ];
                let database = |name: &str| {
                    let top = dir.join(name).join("version-2");
                    files(&top)
                        .into_iter()
                        .filter(|(path, _)| path.parent() == Some(&top))
                        .collect::<Vec<_>>()
                };
                assert_eq!(database("data"), expected, "{txlog} {linked:?} {interrupted}");
                assert!(txlog == "data" || database("txlog").is_empty());
                assert!(linked.iter().all(|name| dir.join(name).join("version-2").is_symlink()));
                let aside = dir.join(txlog).join(if interrupted < 3 {
                    "version-2.second"
                } else {
                    "version-2.first"
                });
                assert!(aside.join("log.6").exists(), "{txlog} {linked:?} {interrupted}");
                let all = files(&dir);
                let old = all.iter().filter(|(path, text)| text == "old" && path.is_file()).count();
                assert_eq!(old, 2, "{txlog} {interrupted}: the old files are there: {all:?}");
                assert!(RESTORING.len() <= 40, "messages show as much of myid");
            }
        }
    }
}

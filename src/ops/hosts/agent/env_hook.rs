//! The line in `zookeeper-env.sh` by which Apache's `zkServer.sh` hands a call to zkctl, once zkctl's server has replaced Apache's.
//!
//! The line decides only that the caller is `zkServer.sh`; `drop_in/forwarded.rs` decides the rest. It stays after the migration is
//! finished, so that the script does not start Apache ZooKeeper on the node's data.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::Access;
use shell_words::quote;

use super::apply::{self, Account, Done, at, write};
use super::protocol::NodeSpec;
use crate::base::trust::is_protected;
use crate::base::walk::Entry;
use crate::base::{durable, pinned};
use crate::inventory::StartMethod;

const FILE: &str = "zookeeper-env.sh";

/// The exit code of `zkctl host forward` with which `zkServer.sh` goes on. A binary without that command has the same code.
pub(super) const NOT_FORWARDED: u8 = 2;

/// The part of the line that tells it from the lines of other nodes.
fn mark(zoo_cfg: &str) -> String {
    format!(" host forward --zoo-cfg={} ", quote(zoo_cfg))
}

fn line(node: &NodeSpec, program: &str, zoo_cfg: &str) -> String {
    let (program, mark, dir) = (quote(program), mark(zoo_cfg), quote(&node.dir));
    format!(
        "if [ \"${{0##*/}}\" = zkServer.sh ] && [ -x {program} ]; then {program}{mark}--node={dir} \
         --config-dir=\"${{ZOOCFGDIR-}}\" --config-name=\"${{ZOOCFG:-zoo.cfg}}\" -- \"$@\" && exit; \
         [ $? = {NOT_FORWARDED} ] || exit 1; fi # Added by zkctl. `zkctl migrate --to apache` removes this line.\n"
    )
}

/// The directories in which `zkServer.sh` may look for the file: that of zoo.cfg, and the `conf` of the inventory's script. Those
/// to which this user may not write are left out.
fn directories(node: &NodeSpec, zoo_cfg: &str) -> Vec<PathBuf> {
    let script = node.apache.as_ref().and_then(StartMethod::script);
    let of_script = script.map(|script| durable::directory(Path::new(script)).join("../conf"));
    let all = of_script.into_iter().chain([durable::directory(Path::new(zoo_cfg)).to_owned()]);
    all.filter(|dir| rustix::fs::access(dir, Access::WRITE_OK).is_ok()).collect()
}

/// Adds the line for a node that has the zoo.cfg of an Apache ZooKeeper. Root may run that script, so a binary that other users can
/// change gets no line.
pub(super) fn install(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    let program = format!("{}/bin/zkctl", node.dir);
    let Some(zoo_cfg) = node.zoo_cfg.as_deref().filter(|_| is_protected(&program)) else { return Ok(()) };
    for dir in directories(node, zoo_cfg) {
        changed.extend(set_line(&dir, &mark(zoo_cfg), &line(node, &program, zoo_cfg))?);
    }
    Ok(())
}

/// Undoes `install`.
pub(super) fn remove(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    let Some(zoo_cfg) = node.zoo_cfg.as_deref() else { return Ok(()) };
    for dir in directories(node, zoo_cfg) {
        changed.extend(set_line(&dir, &mark(zoo_cfg), "")?);
    }
    Ok(())
}

/// Replaces the line that has `mark` by `line`, which comes last, and may be empty. The file's other bytes, its owner and its mode
/// stay. Returns a description of the change.
fn set_line(dir: &Path, mark: &str, line: &str) -> Done<Option<String>> {
    let path = dir.join(FILE);
    let shown = path.display().to_string();
    if line.is_empty() && !path.is_file() {
        return Ok(None);
    }
    // Several nodes of a host may share the file.
    let lock = at(&shown, "locking", fs::File::open(dir))?;
    let _ = lock.lock();
    let exists = path.is_file();
    let Entry { location, meta, .. } = at(&shown, "opening", pinned::open(if exists { &path } else { dir }))?;
    let (location, mode, old) = match exists {
        true => (location.clone(), meta.mode() & 0o7777, at(&shown, "reading", fs::read(&location))?),
        false => (location.join(FILE), 0o644, Vec::new()),
    };
    let new = with_line(&old, mark, line);
    if new == old {
        return Ok(None);
    }
    if new.is_empty() && !path.is_symlink() {
        apply::remove(&location)?;
        return Ok(Some(format!("removed {}", location.display())));
    }
    write(&location.display().to_string(), new, mode, Some(Account { uid: meta.uid(), gid: meta.gid() }))?;
    Ok(Some(format!("wrote {}", location.display())))
}

fn with_line(old: &[u8], mark: &str, line: &str) -> Vec<u8> {
    let lines = || old.split_inclusive(|byte| *byte == b'\n');
    if lines().any(|found| found == line.as_bytes()) {
        return old.to_vec();
    }
    let others = lines().filter(|found| memchr::memmem::find(found, mark.as_bytes()).is_none());
    let mut new: Vec<u8> = others.flatten().copied().collect();
    if !line.is_empty() && new.last().is_some_and(|byte| *byte != b'\n') {
        new.push(b'\n');
    }
    new.extend(line.as_bytes());
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_one_line_and_the_rest_of_the_file_stays() {
        let dir = crate::base::scratch::dir("env-hook");
        let set = |zoo_cfg: &str, node_dir: Option<&str>| {
            let node = |dir: &str| NodeSpec { dir: dir.into(), ..NodeSpec::default() };
            let line = node_dir.map(|dir| line(&node(dir), "/bin/zkctl", zoo_cfg)).unwrap_or_default();
            set_line(&dir, &mark(zoo_cfg), &line).unwrap().is_some()
        };
        assert!(set("/c/zoo.cfg", Some("/a")) && set("/c/zoo.cfg", None));
        assert!(!dir.join(FILE).exists());

        let own = b"# \xc5\xe4\xd6\xc3\r\nJAVA_HOME=/j";
        fs::write(dir.join(FILE), own).unwrap();
        assert!(!set("/c/zoo.cfg", None));
        assert!(
            set("/c/zoo.cfg", Some("/a")) && set("/c/zoo.cfg2", Some("/b")) && !set("/c/zoo.cfg", Some("/a"))
        );
        assert!(set("/c/zoo.cfg", Some("/moved")));
        assert_eq!(fs::read(dir.join(FILE)).unwrap().split(|byte| *byte == b'\n').count(), 5);
        assert!(set("/c/zoo.cfg", None) && set("/c/zoo.cfg2", None));
        assert_eq!(fs::read(dir.join(FILE)).unwrap(), [&own[..], b"\n"].concat());
    }
}

//! The pid file of `zkServer.sh`. Its number counts only while that process is a ZooKeeper server: after a crash or a reboot it may
//! be any other's.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::target::canonical;
use zkctl_proto::text::Kind;

/// What a pid file says.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PidFileContent {
    Missing,
    /// It names no process, or one that is no server.
    Stale,
    /// It names a server that runs with this configuration file.
    Server {
        pid: i32,
        config: PathBuf,
    },
}

pub(super) fn read(file: &Path) -> Result<PidFileContent, String> {
    let text = match fs::File::open(file).and_then(|opened| Kind::MyId.read(opened)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(PidFileContent::Missing),
        Err(error) => {
            return Err(format!("cannot tell whether a server runs: reading {}: {error}", file.display()));
        }
    };
    let Some(pid) = text.as_str().trim().parse().ok().filter(|pid| *pid > 0) else {
        return Ok(PidFileContent::Stale);
    };
    let Ok(line) = fs::read(format!("/proc/{pid}/cmdline")) else {
        // /proc may hide the processes of other users.
        return match Pid::from_raw(pid).map(test_kill_process) {
            Some(Err(Errno::PERM)) => {
                Err(format!("process {pid} belongs to another user; do this as that user or as root"))
            }
            _ => Ok(PidFileContent::Stale),
        };
    };
    // An absolute path replaces the directory.
    let config = config_in(&line).map(|named| canonical(&Path::new(&format!("/proc/{pid}/cwd")).join(named)));
    Ok(config.map_or(PidFileContent::Stale, |config| PidFileContent::Server { pid, config }))
}

/// The configuration file on the command line of a zkctl or Apache server.
fn config_in(line: &[u8]) -> Option<&Path> {
    let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
    let named = match words[..] {
        [_, b"serve", b"-c" | b"--config", named, ..] => named,
        [program, b"serve", named, ..] if program.ends_with(b"zkctl") && !named.starts_with(b"-") => named,
        _ => {
            let is_main =
                |word: &[u8]| word.ends_with(b".QuorumPeerMain") || word.ends_with(b".ZooKeeperServerMain");
            words.windows(2).find(|pair| is_main(pair[0]))?[1]
        }
    };
    Some(Path::new(OsStr::from_bytes(named)))
}

/// Writes the number without a line end, as Apache's script does. Root may do so in the server's directory, so no link is followed.
pub(super) fn write(file: &Path, pid: i32) -> Result<(), String> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).custom_flags(OFlags::NOFOLLOW.bits() as i32);
    let created = file.parent().map_or(Ok(()), fs::create_dir_all);
    let written = created.and_then(|()| options.open(file)?.write_all(pid.to_string().as_bytes()));
    written.map_err(|error| format!("writing {}: {error}", file.display()))
}

/// Removes the file, unless it is something like /dev/null. One that stays does no harm, since its number is checked.
pub(super) fn remove(file: &Path) {
    if file.is_file() {
        let _ = fs::remove_file(file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_servers_have_a_configuration_file() {
        for (line, expected) in [
            ("/b/zkctl serve -c /z.cfg --detached", Some("/z.cfg")),
            ("zkctl serve z.cfg", Some("z.cfg")),
            ("java -Xmx1g org.apache.zookeeper.server.quorum.QuorumPeerMain /z.cfg", Some("/z.cfg")),
            ("vi /z.cfg", None),
            ("hugo serve site", None),
            ("", None),
        ] {
            assert_eq!(config_in(line.replace(' ', "\0").as_bytes()), expected.map(Path::new), "{line}");
        }
    }
}

//! Finds out who else reads this command's standard input, from the calling processes in /proc.
//!
//! With `-`, a user can make a command read any input except a `Script`, so only `Script` must never be a guess.

use std::fs;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{OFlags, SeekFrom};
use tokio::net::unix::pipe::Receiver;

use super::block_on;

const SHELLS: &[&str] = &["sh", "bash", "dash", "ash", "zsh"];
/// Programs that wait for one command, and keep its standard input open without reading it.
const WRAPPERS: &[&str] =
    &["sudo", "doas", "su", "runuser", "timeout", "time", "flock", "setsid", "unshare", "nsenter", "strace"];
/// While a shell has redirected one of its descriptors, it keeps the original at this number or above.
const FIRST_SAVED: u32 = 10;
/// `PF_FORKNOEXEC` in /proc/PID/stat. A subshell has this flag, and the command line of its shell.
const FORKED_WITHOUT_EXEC: u32 = 0x40;
/// Ends the search if process ids were reused while it ran.
const ANCESTORS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// No other reader is known, as with `echo v | zkctl` or `zkctl < FILE`.
    Own,
    /// The caller's standard input cannot be seen, because the caller belongs to another user or there is no /proc.
    Unknown,
    /// The caller has the same standard input, as in `while read name; do zkctl …; done`.
    Shared,
    /// A shell reads its commands from this input, as with `ssh HOST bash <<EOF`.
    Script,
}

/// Must be called before anything is read.
pub(crate) fn sharing() -> Sharing {
    let offset = rustix::fs::seek(io::stdin(), SeekFrom::Current(0)).ok();
    // Even without /proc, as on macOS, the offset in a file shows that it has another reader.
    let mut sharing = if offset.is_some_and(|offset| offset > 0) { Sharing::Shared } else { Sharing::Own };
    let Some(own) = Process::at("self") else {
        return if offset.is_some() || io::stdin().is_terminal() { sharing } else { Sharing::Unknown };
    };
    let Ok(Some(input)) = own.stream(0) else { return sharing };
    let is_unread_file = offset == Some(0);
    let ancestors = std::iter::successors(own.parent(), Process::parent).take(ANCESTORS_MAX);
    for (at, caller) in ancestors.filter(|process| !WRAPPERS.contains(&process.name())).enumerate() {
        match caller.stream(0) {
            // sshd gives each command an input of its own.
            Err(_) if at == 0 && sharing == Sharing::Own && !caller.name().starts_with("sshd") => {
                sharing = Sharing::Unknown;
            }
            Err(_) => {}
            Ok(theirs) if theirs != Some(input) => break,
            Ok(_) if is_unread_file && at == 0 && caller.has_redirected_for_command(input) => break,
            Ok(_) if !is_unread_file && caller.reads_commands_from(input) => return Sharing::Script,
            Ok(_) => sharing = Sharing::Shared,
        }
    }
    sharing
}

/// Whether standard input ends within this time, with nothing left to read. It takes no byte from another reader.
pub(crate) fn has_ended(within: Duration) -> bool {
    let is_ready = block_on(async {
        // The checked constructor would make the input non-blocking for its other readers too.
        let polled = io::stdin().as_fd().try_clone_to_owned().and_then(Receiver::from_owned_fd_unchecked);
        // A regular file cannot be polled, and is always ready.
        let Ok(input) = polled else { return true };
        tokio::time::timeout(within, input.readable()).await.is_ok()
    });
    is_ready.unwrap_or(false) && rustix::io::ioctl_fionread(io::stdin()) == Ok(0)
}

/// The device and inode of a pipe, socket or regular file.
type Stream = (u64, u64);

/// Where a shell takes its commands from.
#[derive(Debug, PartialEq, Eq)]
enum Commands {
    Argument,
    File,
    Stdin,
}

struct Process {
    dir: PathBuf,
    words: Vec<String>,
    parent: String,
    is_fork: bool,
}

impl Process {
    fn at(pid: &str) -> Option<Process> {
        let dir = Path::new("/proc").join(pid);
        let read = |name| fs::read(dir.join(name)).ok().map(|it| String::from_utf8_lossy(&it).into_owned());
        let stat = read("stat")?;
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let is_fork = fields.get(6)?.parse::<u32>().ok()? & FORKED_WITHOUT_EXEC != 0;
        let mut words: Vec<String> = read("cmdline")?.split_terminator('\0').map(str::to_owned).collect();
        if words.first().is_some_and(|program| program.ends_with("busybox")) {
            words.remove(0);
        }
        Some(Process { words, parent: (*fields.get(1)?).to_owned(), is_fork, dir })
    }

    fn parent(&self) -> Option<Process> {
        Process::at(&self.parent)
    }

    /// The program's name, without the dash of a login shell.
    fn name(&self) -> &str {
        let program = self.words.first().and_then(|program| program.rsplit('/').next());
        program.unwrap_or_default().trim_start_matches('-')
    }

    /// `None` for a closed descriptor, or a device such as /dev/null. Fails for a process of another user.
    fn stream(&self, fd: u32) -> io::Result<Option<Stream>> {
        match fs::metadata(self.dir.join(format!("fd/{fd}"))) {
            Ok(file) => Ok((!file.file_type().is_char_device()).then(|| (file.dev(), file.ino()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// `None` if this is no shell.
    fn commands(&self) -> Option<Commands> {
        SHELLS.contains(&self.name()).then(|| commands(&self.words[1..]))
    }

    /// During `function < FILE`, the shell's standard input is the file, and its script is among the saved inputs.
    fn reads_commands_from(&self, input: Stream) -> bool {
        !self.is_fork && self.commands() == Some(Commands::Stdin) && self.saved_inputs(input) == Some(0)
    }

    /// For `zkctl < FILE`, dash and BusyBox redirect their own standard input, while bash redirects only the child's.
    fn has_redirected_for_command(&self, input: Stream) -> bool {
        let program = fs::read_link(self.dir.join("exe")).unwrap_or_default();
        let open_scripts = usize::from(self.commands() == Some(Commands::File));
        (program.ends_with("dash") || program.ends_with("busybox"))
            && self.saved_inputs(input).is_some_and(|count| count > open_scripts)
    }

    fn has_inherited(&self, fd: u32) -> bool {
        let target = |process: &Process| fs::read_link(process.dir.join(format!("fd/{fd}"))).ok();
        self.parent().is_some_and(|parent| target(&parent) == target(self))
    }

    /// How many readable descriptors other than `input` a shell holds for itself.
    fn saved_inputs(&self, input: Stream) -> Option<usize> {
        let mut count = 0;
        for entry in fs::read_dir(self.dir.join("fdinfo")).ok()? {
            let entry = entry.ok()?;
            let fd: u32 = entry.file_name().to_str()?.parse().ok()?;
            if fd < FIRST_SAVED {
                continue;
            }
            let info = fs::read_to_string(entry.path()).ok()?;
            let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
            let flags = OFlags::from_bits_retain(u32::from_str_radix(flags.trim(), 8).ok()?);
            // zsh closes its own descriptors without the flag, and bash passes on the one that it saves for `lastpipe`.
            let is_private = flags.contains(OFlags::CLOEXEC)
                || !self.has_inherited(fd)
                || self.name() == "zsh" && !Path::new(&format!("/proc/self/fd/{fd}")).exists();
            let is_readable = !flags.contains(OFlags::WRONLY);
            count += usize::from(is_private && is_readable && self.stream(fd).ok()? != Some(input));
        }
        Some(count)
    }
}

/// Reads a shell's arguments.
fn commands(arguments: &[String]) -> Commands {
    let mut words = arguments.iter().map(String::as_str);
    let mut letters = String::new();
    let operand = loop {
        match words.next() {
            Some("-" | "--") => break words.next(),
            Some("--rcfile" | "--init-file" | "--emulate") => _ = words.next(),
            Some(word) if word.starts_with("--") => {}
            Some(word) if word.starts_with(['-', '+']) => {
                letters += word;
                // As in `-euo pipefail`.
                word.matches(['o', 'O']).for_each(|_| _ = words.next());
            }
            operand => break operand,
        }
    };
    match operand {
        _ if letters.contains('c') => Commands::Argument,
        None | Some("/dev/stdin" | "/dev/fd/0") => Commands::Stdin,
        Some(_) if letters.contains('s') => Commands::Stdin,
        Some(_) => Commands::File,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shells_arguments_say_where_its_commands_come_from() {
        for (lines, expected) in [
            (
                &["", "-", "-l", "--norc", "-euo pipefail", "-s -- a", "-es a -c", "/dev/stdin a"][..],
                Commands::Stdin,
            ),
            (&["a.sh", "-e a.sh -s", "-- -s", "+O extglob a.sh", "--rcfile rc a.sh"], Commands::File),
            (&["-c ls", "-ec ls", "-o errexit -c ls", "-s -c ls"], Commands::Argument),
        ] {
            for line in lines {
                let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
                assert_eq!(commands(&words), expected, "{line}");
            }
        }
    }
}

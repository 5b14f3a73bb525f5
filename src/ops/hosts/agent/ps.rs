//! Identifies a process with `ps`, for a local ensemble on a system without /proc, such as macOS.

use std::process::Command;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// One column of `ps` for a process; `None` if there is no such process.
fn column(pid: i32, name: &str, locale: &str) -> Option<String> {
    let mut ps = Command::new("ps");
    ps.args(["-ww", "-p", &pid.to_string(), "-o", &format!("{name}=")])
        .env("LC_ALL", locale)
        .env("TZ", "UTC");
    let output = ps.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The state of a process, and its start in seconds since 1970.
pub(super) fn stat(pid: i32) -> Option<(char, u64)> {
    let started = DateTime::strptime("%a %b %e %H:%M:%S %Y", column(pid, "lstart", "C")?).ok()?;
    let seconds = TimeZone::UTC.to_timestamp(started).ok()?.as_second();
    Some((column(pid, "stat", "C")?.chars().next()?, seconds.try_into().ok()?))
}

/// Whether a process has these words on its command line. `ps` joins them with blanks, and escapes what its locale lacks.
pub(super) fn has_words(pid: i32, words: &str) -> bool {
    column(pid, "command", "en_US.UTF-8")
        .is_some_and(|line| format!("{line} ").contains(&format!(" {words} ")))
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;
    use crate::base::clock::unix_seconds;

    #[test]
    fn a_process_is_known_by_its_start_and_its_words() {
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read -r line", "--state-file", "/a b/server.json"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        let pid = child.id() as i32;
        let (state, started) = stat(pid).unwrap();
        assert!(state != 'Z' && started.abs_diff(unix_seconds()) < 3600, "{state} {started}");
        assert!(has_words(pid, "--state-file /a b/server.json"));
        assert!(!has_words(pid, "--state-file /a b/server"));
        child.wait().unwrap();
        assert_eq!(stat(i32::MAX), None);
    }
}

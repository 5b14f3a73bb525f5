//! Allows one operator at a time per node directory. A process on the host holds an flock for as long as it receives
//! heartbeats on stdin, so the lock is released soon after the operator's process, machine or network fails. It is also
//! released if that process is suspended for a minute, so callers must check that they still hold it.

use std::time::Duration;

use super::Reply;
use super::heartbeat::LockStart;
use super::ssh::Remote;
use crate::hosts::command::Command;

/// Prefix of the script's reply line.
pub(super) const ANSWER: &str = "zkctl: ";
/// The script's reply once it holds all locks.
pub(super) const HELD: &str = "zkctl: locked";
/// Heartbeat interval. The script releases the locks after 60 s without a heartbeat.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Taking the locks fails if the host has not replied within this time.
pub(super) const TAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// The locks of one host's nodes, held until this is dropped.
pub(crate) type HostLock = Box<dyn Hold>;

/// A handle that keeps a lock held on its host.
pub trait Hold: Send + Sync {
    /// Asks the host whether the lock is still held.
    fn is_held(&self) -> Reply<'_, bool>;
}

/// Why a lock was not taken.
pub enum LockError {
    /// Another operator holds it; the text says who, and since when.
    Taken(String),
    /// The attempt itself failed.
    Failed(String),
}

/// Locks all of these directories or none; an error carries the index of the directory that failed. One process
/// holds all the locks, because sshd limits the sessions per connection.
pub(super) async fn take(
    remote: &Remote,
    dirs: &[&str],
    who: &str,
    within: Duration,
) -> Result<HostLock, (usize, LockError)> {
    let words = std::iter::once(who).chain(dirs.iter().copied());
    let held = remote
        .hold(&Command::host_script(include_str!("lock.sh"), words).timeout(within))
        .await
        .map_err(|why| (0, LockError::Failed(why)))?;
    let (reply, stderr) = match held {
        LockStart::Held(heartbeat) => return Ok(Box::new(heartbeat)),
        LockStart::Ended { reply, stderr } => (reply, stderr),
    };
    let mut words = reply.strip_prefix(ANSWER).unwrap_or_default().splitn(3, ' ');
    let (first, at, rest) = (words.next(), words.next(), words.next());
    let at = at.and_then(|at| at.parse().ok()).unwrap_or(0);
    Err(match (first, rest) {
        (Some("held"), Some(by)) => (at, LockError::Taken(format!("held {by}"))),
        (Some("failed"), _) => (at, LockError::Failed(stderr.trim().to_owned())),
        _ => (at, LockError::Failed(format!("{} {}", reply.trim(), stderr.trim()).trim().to_owned())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::time::Instant;

    /// Process groups of the processes whose command line contains `with`.
    fn groups(with: &str) -> Vec<String> {
        let mut out = Vec::new();
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            if String::from_utf8_lossy(&command).contains(with)
                && let Some((_, rest)) = stat.rsplit_once(") ")
            {
                out.push(rest.split(' ').nth(2).unwrap().to_owned());
            }
        }
        out
    }

    #[tokio::test]
    async fn one_process_holds_all_locks_of_a_host_out_of_reach_of_ctrl_c() {
        let place = crate::base::scratch::dir("lock");
        let base = place.display().to_string();
        let dirs: Vec<String> = (0..12).map(|i| format!("{base}/n{i}")).collect();
        let dirs: Vec<&str> = dirs.iter().map(String::as_str).collect();
        let remote = Remote::local();
        let take = async |dirs: &[&str], who: &str| take(&remote, dirs, who, TAKE_TIMEOUT).await;
        let lock = take(&dirs, "me since now").await.ok().unwrap();
        let own = rustix::process::getpgrp().as_raw_nonzero().to_string();
        let groups = groups(&base);
        assert!(!groups.is_empty() && !groups.contains(&own), "{groups:?} and {own}");
        let (at, error) = take(&["/proc/no", dirs[11]], "x").await.err().unwrap();
        assert!(matches!((at, &error), (0, LockError::Failed(why)) if why.contains("/proc/no")));
        let mine = format!("{base}/mine");
        let (at, error) = take(&[&mine, dirs[11]], "you").await.err().unwrap();
        assert!(matches!((at, &error), (1, LockError::Taken(who)) if who == "held by me since now"));
        assert!(lock.is_held().await);
        // Simulate the release that follows a minute without heartbeats.
        let kill =
            |group: &String| std::process::Command::new("kill").args(["--", &format!("-{group}")]).status();
        assert!(groups.iter().all(|group| kill(group).is_ok()));
        let begun = Instant::now();
        while lock.is_held().await {
            assert!(begun.elapsed() < Duration::from_secs(5));
        }
        let lock = take(&dirs, "me again").await.ok().unwrap();
        drop(lock);
        let begun = Instant::now();
        while take(&[&mine, dirs[0], dirs[11]], "you").await.is_err() {
            assert!(begun.elapsed() < Duration::from_secs(5));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    #[tokio::test]
    async fn a_host_that_hangs_is_not_waited_for() {
        let place = crate::base::scratch::dir("lock");
        let base = place.display().to_string();
        let fifo = format!("{base}/.zkctl.lock");
        assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        let remote = Remote::local();
        let short = Duration::from_secs(1);
        let (_, error) = take(&remote, &[&base], "x", short).await.err().unwrap();
        assert!(matches!(&error, LockError::Failed(why) if why.contains("within 1 s")));
        // Unblock the shell that is opening the FIFO for writing, so that it exits.
        drop(fs::File::open(&fifo).unwrap());
    }
}

//! The append-only audit log on a host.

use std::time::Duration;

use super::ssh::Remote;
use crate::hosts::command::Command;

/// Timeout for reading or appending to the log.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

async fn run(remote: &Remote, command: Command) -> Result<String, String> {
    let output = remote.run(command.timeout(LOG_TIMEOUT)).await?;
    if !output.is_ok() {
        return Err(output.complaint());
    }
    output.into_text()
}

pub(super) async fn append(remote: &Remote, base: &str, line: &str) -> Result<(), String> {
    run(remote, Command::host_script(include_str!("audit_append.sh"), [base, line])).await.map(drop)
}

/// The rotated and the current log.
pub(super) async fn read(remote: &Remote, base: &str) -> Result<String, String> {
    run(remote, Command::host_script(include_str!("audit_read.sh"), [base])).await
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn a_full_log_becomes_the_old_one_and_hosts_without_zkctl_get_none() {
        let place = crate::base::scratch::dir("journal");
        let base = place.display().to_string();
        let remote = Remote::local();
        append(&remote, &base, "none").await.unwrap();
        assert_eq!((place.join(".zkctl").exists(), read(&remote, &base).await), (false, Ok(String::new())));
        fs::create_dir_all(place.join(".zkctl")).unwrap();
        let long = "x".repeat(999_999);
        fs::write(place.join(".zkctl/audit.log"), format!("{long}\n")).unwrap();
        append(&remote, &base, r#"{"a\n": "$(b)"}"#).await.unwrap();
        append(&remote, &base, "two").await.unwrap();
        let log = fs::read_to_string(place.join(".zkctl/audit.log")).unwrap();
        let mode = fs::metadata(place.join(".zkctl/audit.log")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        assert_eq!(log, "{\"a\\n\": \"$(b)\"}\ntwo\n");
        assert_eq!(read(&remote, &base).await, Ok(format!("{long}\n{log}")));
    }
}

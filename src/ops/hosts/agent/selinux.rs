//! Labels a node's binary for SELinux. systemd may not execute a file with the label of a data directory (203/EXEC), nor follow
//! such a link. It runs a `bin_t` file as `unconfined_service_t`.
//!
//! Failures are ignored: a file system without labels may still allow the start, and a failed start shows the journal.

use std::process::Command;

use super::probe::has_systemd;
use super::protocol::NodeSpec;

/// Runs one of SELinux's tools, some of which are in sbin. Returns its output if it succeeds.
fn run(tool: &str, arguments: &[&str]) -> Option<String> {
    let path =
        format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".into()));
    let output = Command::new(tool).args(arguments).env("PATH", path).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// A permissive host counts too: it may be switched to enforcing.
pub(super) fn is_enabled() -> bool {
    matches!(run("getenforce", &[]).as_deref(), Some("Enforcing" | "Permissive"))
}

fn needs_label(node: &NodeSpec) -> bool {
    !node.is_foreign() && !node.user_unit && node.systemd.unwrap_or_else(has_systemd) && is_enabled()
}

/// Labels the releases and the `bin` link.
pub(super) fn label(node: &NodeSpec) {
    if needs_label(node) {
        let [releases, bin] = ["releases", "bin"].map(|name| format!("{}/{name}", node.dir));
        run("chcon", &["-R", "-h", "-t", "bin_t", &releases, &bin]);
    }
}

/// Like `label`. Where semanage is installed, also adds a rule, by which the label survives `restorecon`.
pub(super) fn register(node: &NodeSpec) {
    if needs_label(node) {
        run("semanage", &["fcontext", "-a", "-t", "bin_t", &rule(&node.dir)]);
        label(node);
    }
}

/// Removes the rule of `register`.
pub(super) fn unregister(node: &NodeSpec) {
    if needs_label(node) {
        run("semanage", &["fcontext", "-d", &rule(&node.dir)]);
    }
}

/// The regular expression for the files that `label` covers. SELinux matches resolved paths, and semanage takes no blanks.
fn rule(dir: &str) -> String {
    let dir = std::fs::canonicalize(dir).map_or_else(|_| dir.to_owned(), |real| real.display().to_string());
    let escape = |byte: u8| match byte {
        b'/' | b'-' | b'_' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => char::from(byte).to_string(),
        b'.' => r"\.".to_owned(),
        _ => format!(r"\x{byte:02x}"),
    };
    dir.bytes().map(escape).collect::<String>() + "/(bin|releases)(/.*)?"
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_rule_matches_only_its_directory() {
        assert_eq!(super::rule("/no where/zk.1+"), r"/no\x20where/zk\.1\x2b/(bin|releases)(/.*)?");
    }
}

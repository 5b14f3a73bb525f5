//! Sets `ZKCTL_COMMIT`, which `zkctl --version` prints: the variable of that name, else git's `HEAD`, else `unknown`.
//! Chooses how a debug binary is linked.

use std::path::Path;
use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// The commit that is checked out. Makes cargo run this script again when that changes.
fn head() -> Option<String> {
    // Unpacked sources may lie inside another project's repository.
    if !Path::new(".git").exists() {
        return None;
    }
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    // A packed branch has no file until its next commit, which the reflog shows.
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        // With a missing file, cargo would run the script in every build.
        if let Some(file) = git(&["rev-parse", "--git-path", name]).filter(|file| Path::new(file).exists()) {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn main() {
    // Tests start the binary thousands of times. At a fixed address, it has no relocations to apply at each start.
    let is = |name: &str, value: &str| std::env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug")
        && is("TARGET", "x86_64-unknown-linux-gnu")
        && is("HOST", "x86_64-unknown-linux-gnu")
    {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
    println!("cargo:rerun-if-env-changed=ZKCTL_COMMIT");
    let given = std::env::var("ZKCTL_COMMIT").ok().filter(|commit| !commit.is_empty());
    println!("cargo:rustc-env=ZKCTL_COMMIT={}", given.or_else(head).as_deref().unwrap_or("unknown"));
}

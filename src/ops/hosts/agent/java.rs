//! Finds Java on a host. Commands over ssh run without a login shell, so `JAVA_HOME` and `PATH` may be incomplete.

use serde::{Deserialize, Serialize};

use crate::hosts::command::Command;

/// A Java installation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Java {
    /// The directory that holds `bin/java`.
    pub home: String,
    /// Major version, such as 17.
    pub version: u32,
}

impl Java {
    /// The oldest Java version that Apache ZooKeeper supports, up to 3.9.
    const OLDEST: u32 = 8;

    /// The oldest Java version for the release that the name of an archive shows.
    pub(crate) fn needed_by(archive: &str) -> u32 {
        let release = crate::engine::release_in_name(archive);
        if release.is_some_and(|release| release >= [3, 10, 0]) { 17 } else { Java::OLDEST }
    }

    /// Parses the output of `find_java`.
    pub(crate) fn parse(text: &str) -> Option<Java> {
        let (version, home) = text.trim().split_once(' ')?;
        Some(Java { home: home.to_owned(), version: version.parse().unwrap_or(0) })
    }
}

/// Shell functions that define `find_java GIVEN BASE`, whose output `Java::parse` reads.
pub(super) const FUNCTIONS: &str = include_str!("java.sh");

/// Runs `find_java` on this host.
pub(super) fn find(given: &str, base: &str) -> Option<Java> {
    Java::parse(&Command::host_scripts(&[FUNCTIONS, r#"find_java "$1" "$2""#], [given, base]).output_here()?)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// Creates a fake Java installation that reports this version.
    fn java(home: &str, version: &str) {
        fs::create_dir_all(format!("{home}/bin")).unwrap();
        let program = format!("{home}/bin/java");
        fs::write(&program, format!("#!/bin/sh\necho 'openjdk version \"{version}\" 2026-01-01' >&2\n"))
            .unwrap();
        fs::set_permissions(program, fs::Permissions::from_mode(0o755)).unwrap();
    }

    #[test]
    fn the_java_that_is_needed_depends_on_the_release() {
        let archives =
            ["/a-4.0.0/apache-zookeeper-3.9.6-bin.tar.gz", "apache-zookeeper-3.10.0-bin.tar.gz", "zk.tgz"];
        assert_eq!(archives.map(Java::needed_by), [8, 17, 8]);
    }

    #[test]
    fn the_java_that_nodes_use_stays_until_it_is_gone() {
        let place = crate::base::scratch::dir("java");
        let base = place.display().to_string();
        let [old, new] = ["old", "new"].map(|name| format!("{base}/{name} one"));
        java(&old, "1.7.0_80");
        java(&new, "21.0.2");
        let found = |home: &String, version| Some(Java { home: home.clone(), version });
        assert_eq!(find(&old, &base), found(&old, 7));
        fs::write(format!("{old}/release"), "IMPLEMENTOR=\"x\"\nJAVA_VERSION=\"1.8.0_392\"\n").unwrap();
        assert_eq!(find(&old, &base), found(&old, 8));
        assert_eq!(find("/nowhere", &base), None);
        fs::create_dir_all(format!("{base}/zk1/conf")).unwrap();
        fs::write(format!("{base}/zk1/conf/java.env"), format!("# ours\nJAVA_HOME='{new}'\n")).unwrap();
        assert_eq!(find("", &base), found(&new, 21));
        fs::remove_dir_all(&new).unwrap();
        assert_ne!(find("", &base), found(&new, 21));
    }
}

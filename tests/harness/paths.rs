//! Where the checkout, the binary under test and the installed test dependencies are.

use std::env;
use std::path::{Path, PathBuf};

/// The checkout.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The binary under test. Cargo builds it into the directory above the test binaries.
pub fn zkctl() -> PathBuf {
    env::current_exe().unwrap().ancestors().nth(2).unwrap().join("zkctl")
}

/// A file of tests/install-deps; a test without it fails.
#[track_caller]
pub fn installed(path: PathBuf) -> PathBuf {
    assert!(path.exists(), "{} is missing: run tests/install-deps", path.display());
    path
}

/// The directory with the jars of Apache ZooKeeper 3.9, or of the release that `APACHE_RELEASE` puts in its place.
#[track_caller]
pub fn apache_jars() -> PathBuf {
    jars_of(&env::var("APACHE_RELEASE").unwrap_or("3.9".into()))
}

/// The directory with the jars of a minor release of Apache ZooKeeper.
#[track_caller]
pub fn jars_of(release: &str) -> PathBuf {
    installed(root().join(format!("target/originals/zookeeper-{release}")))
}

/// The text of a file in `inventories/`.
pub fn shipped(name: &str) -> String {
    std::fs::read_to_string(root().join("inventories").join(name)).unwrap()
}

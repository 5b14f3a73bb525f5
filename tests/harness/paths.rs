//! Where the checkout, the binary under test and the installed test dependencies are.

use std::env;
use std::path::{Path, PathBuf};

/// The checkout.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The binary under test. Cargo builds it into a directory above the test binaries.
pub fn zkctl() -> PathBuf {
    let test = env::current_exe().unwrap();
    let found = test.ancestors().map(|dir| dir.join("zkctl")).find(|path| path.is_file());
    found.unwrap_or_else(|| panic!("no directory above {} has the binary: run cargo build", test.display()))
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

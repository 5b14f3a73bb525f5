//! Reads a server's configuration files as the server does.

use std::fs::File;
use std::io;
use std::path::Path;

use zkctl_proto::config::text_of;
use zkctl_proto::text::Kind;

/// The text of a zoo.cfg, a dynamic configuration file or a myid file, in any encoding.
pub fn read_config(path: impl AsRef<Path>) -> io::Result<String> {
    Kind::ZooCfg.read_bytes(File::open(path)?).map(text_of)
}

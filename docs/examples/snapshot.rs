//! Lists the ten largest values in an uncompressed snapshot file of zkctl or Apache ZooKeeper.

use std::error::Error;
use std::io::Write;
use std::path::Path;

use zkctl::tools::snapshot_file;

pub(crate) fn list_largest(file: &Path, mut out: impl Write) -> Result<(), Box<dyn Error>> {
    let bytes = std::fs::read(file)?;
    let snapshot = snapshot_file::read(&bytes)?;
    let mut values: Vec<_> =
        snapshot.below("/").filter_map(|znode| Some((znode.data?.len(), znode.path))).collect();
    values.sort_unstable();
    for (len, path) in values.into_iter().rev().filter(|(len, _)| *len > 0).take(10) {
        writeln!(out, "{len} {path}")?;
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::args_os().nth(1).ok_or("usage: snapshot FILE")?;
    list_largest(file.as_ref(), std::io::stdout())
}

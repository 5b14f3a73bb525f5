//! `zkctl.members`: a line with a checksum, then the member lists as `zab::Members` writes them.

use super::disk::{Disk, DiskError, FileRef, read_small};
use super::names;
use super::operation::DiskOp;

fn encode(text: &str) -> Vec<u8> {
    format!("{:08x}\n{text}\n", crc32fast::hash(text.as_bytes())).into_bytes()
}

fn decode(bytes: &[u8]) -> Option<String> {
    let (_, text) = std::str::from_utf8(bytes).ok()?.split_once('\n')?;
    let text = text.strip_suffix('\n')?;
    (encode(text) == bytes).then(|| text.to_owned())
}

pub(super) fn write(text: &str) -> DiskOp {
    DiskOp::Replace { file: FileRef::data(names::MEMBERS), bytes: encode(text).into() }
}

/// The stored text; `None` if the file is missing. If it is corrupt, the text is empty.
pub(super) fn read(disk: &mut dyn Disk) -> Result<Option<String>, DiskError> {
    let bytes = read_small(disk, &FileRef::data(names::MEMBERS))?;
    Ok(bytes.map(|bytes| decode(&bytes).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_noticed() {
        let text = "00000007\nserver.1=zk1:2182:2183\nversion=0";
        let bytes = encode(text);
        assert_eq!(decode(&bytes).as_deref(), Some(text));
        for at in 0..bytes.len() {
            let mut corrupt = bytes.clone();
            corrupt[at] ^= 1;
            assert_eq!(decode(&corrupt), None, "flip at {at}");
        }
    }
}

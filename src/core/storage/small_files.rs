//! What the small files of a database hold, so that they can be written again if something else deletes them with the large ones.

use super::disk::FileRef;
use super::member_file;
use super::names;
use super::operation::DiskOp;
use zkctl_proto::zxid::Epoch;

#[derive(Debug, Default)]
pub(super) struct SmallFiles {
    pub(super) accepted_epoch: Epoch,
    pub(super) current_epoch: Epoch,
    pub(super) members: Option<String>,
    /// The next batch of the log lane writes them.
    pub(super) are_due: bool,
}

impl SmallFiles {
    /// `seed` makes a new database id if both directories have lost theirs.
    pub(super) fn write_if_due(&mut self, seed: u64, ops: &mut Vec<DiskOp>) {
        if std::mem::take(&mut self.are_due) {
            // A database without `acceptedEpoch` is not trusted, so that file follows the others.
            ops.extend(self.members.as_deref().map(member_file::write));
            if self.current_epoch > Epoch(0) {
                ops.push(epoch_file(names::CURRENT_EPOCH, self.current_epoch));
            }
            ops.push(epoch_file(names::ACCEPTED_EPOCH, self.accepted_epoch));
            ops.push(DiskOp::WriteIdentity { seed });
        }
    }
}

pub(super) fn epoch_file(name: &str, epoch: Epoch) -> DiskOp {
    DiskOp::Replace { file: FileRef::data(name), bytes: epoch.to_string().into_bytes().into() }
}

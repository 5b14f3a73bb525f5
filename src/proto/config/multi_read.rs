//! The limits of a multiRead.

use super::keys::Setting;

/// `multiRead.maxOps` and `multiRead.maxResponseBytes`. A request beyond either fails with BADARGUMENTS. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MultiReadLimits {
    pub operations: usize,
    /// Bytes of the data and the children's names in the answer.
    pub bytes: usize,
}

impl MultiReadLimits {
    /// Applies a key. Returns whether it is one of these settings.
    pub(super) fn apply(&mut self, s: &mut Setting<'_>) -> bool {
        let limit = match s.key {
            "multiRead.maxOps" => &mut self.operations,
            "multiRead.maxResponseBytes" => &mut self.bytes,
            _ => return false,
        };
        s.is_property = true;
        if let Some(number) = s.number::<i64>(i64::MIN..=i64::MAX, "a number, or 0 for no limit") {
            *limit = number.try_into().unwrap_or(0);
        }
        true
    }
}

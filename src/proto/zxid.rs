//! Transaction ids (zxids): the epoch in the high 32 bits, a counter in the low ones.
//!
//! A counter that is used up never overflows into the epoch (ZOOKEEPER-1277).

use std::fmt;

/// The high half of a zxid. Each leader has an epoch of its own. Not to be confused with the round of an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch(pub u32);

impl Epoch {
    /// The next epoch; `None` after the last possible one.
    pub fn successor(self) -> Option<Epoch> {
        self.0.checked_add(1).map(Epoch)
    }

    /// The zxid with counter 0 in this epoch, which NEWLEADER carries. No txn has it.
    pub fn first_zxid(self) -> Zxid {
        Zxid::new(self, 0)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A transaction id. Zxids are ordered by epoch, then by counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zxid(pub u64);

impl Zxid {
    /// The zxid of a database without any txn.
    pub const ZERO: Zxid = Zxid(0);
    pub const COUNTER_MAX: u32 = u32::MAX;

    pub const fn new(epoch: Epoch, counter: u32) -> Zxid {
        Zxid(((epoch.0 as u64) << 32) | counter as u64)
    }

    pub const fn epoch(self) -> Epoch {
        Epoch((self.0 >> 32) as u32)
    }

    pub const fn counter(self) -> u32 {
        (self.0 & 0xffff_ffff) as u32
    }

    /// The next zxid in the same epoch; `None` if the counter is used up.
    pub fn successor(self) -> Option<Zxid> {
        (self.counter() != Self::COUNTER_MAX).then(|| Zxid(self.0 + 1))
    }

    /// As the signed number in packets and files.
    pub const fn wire(self) -> i64 {
        self.0 as i64
    }

    /// From the signed number in packets and files; `None` if it is negative, such as -1 for "no trusted database".
    pub fn from_wire(raw: i64) -> Option<Zxid> {
        u64::try_from(raw).ok().map(Zxid)
    }

    /// From hexadecimal text, as in `0x500000019` or in `log.500000019`.
    pub fn parse(text: &str) -> Option<Zxid> {
        let hex = text.strip_prefix("0x").unwrap_or(text);
        let plain = !hex.is_empty() && hex.bytes().all(|b| b.is_ascii_hexdigit());
        plain.then(|| u64::from_str_radix(hex, 16).ok().map(Zxid)).flatten()
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_join_and_part() {
        let zxid = Zxid::new(Epoch(5), 0x19);
        assert_eq!(zxid.0, 0x5_0000_0019);
        assert_eq!((zxid.epoch(), zxid.counter()), (Epoch(5), 0x19));
        assert_eq!(zxid.to_string(), "0x500000019");
        assert_eq!(Zxid::parse("0x500000019"), Some(zxid));
        assert_eq!([Zxid::parse("0x"), Zxid::parse("+5"), Zxid::parse("11112222333344445")], [None; 3]);
    }

    #[test]
    fn counter_never_wraps_into_the_epoch() {
        assert_eq!(Zxid::new(Epoch(1), u32::MAX).successor(), None);
        assert_eq!(Zxid::new(Epoch(1), 7).successor(), Some(Zxid::new(Epoch(1), 8)));
    }

    #[test]
    fn minus_one_is_no_zxid() {
        assert_eq!(Zxid::from_wire(-1), None);
        assert_eq!(Zxid::from_wire(3), Some(Zxid(3)));
    }
}

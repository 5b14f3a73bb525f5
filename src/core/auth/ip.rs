//! The `ip` scheme of ACLs: an address or `address/bits`, IPv4 or IPv6 (ZOOKEEPER-4240).
//!
//! As in Apache ZooKeeper, IPv4 is four decimal numbers, and IPv6 has no zone and no embedded IPv4 part.

use std::cmp::Reverse;
use std::net::IpAddr;

/// The address as Java prints it: IPv6 in full, without `::`.
pub(super) fn text(address: IpAddr) -> String {
    match address {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => v6.segments().map(|s| format!("{s:x}")).join(":"),
    }
}

fn parse(text: &str) -> Option<([u8; 16], usize)> {
    let mut bytes = [0; 16];
    if text.contains(':') {
        parse_v6(text, &mut bytes)?;
        return Some((bytes, 16));
    }
    let mut parts = text.split('.');
    for byte in &mut bytes[..4] {
        *byte = parts.next()?.parse().ok()?;
    }
    parts.next().is_none().then_some((bytes, 4))
}

fn parse_v6(text: &str, bytes: &mut [u8; 16]) -> Option<()> {
    let segments = |part: &str| -> Option<Vec<u16>> {
        if part.is_empty() {
            return Some(Vec::new());
        }
        part.split(':').map(|s| if s.len() > 4 { None } else { u16::from_str_radix(s, 16).ok() }).collect()
    };
    let (io_thread, back) = match text.split_once("::") {
        None => (segments(text)?, Vec::new()),
        Some((io_thread, back)) => (segments(io_thread)?, segments(back)?),
    };
    let total = io_thread.len() + back.len();
    if total > 8 || (total == 8) == text.contains("::") {
        return None;
    }
    let at = 8 - back.len();
    let placed = io_thread.iter().enumerate().chain(back.iter().enumerate().map(|(i, s)| (at + i, s)));
    for (i, segment) in placed {
        bytes[2 * i..2 * i + 2].copy_from_slice(&segment.to_be_bytes());
    }
    Some(())
}

/// The address's bytes, how many it uses (4 or 16), and how many leading bits must match.
fn parse_range(id: &[u8]) -> Option<([u8; 16], usize, usize)> {
    let id = std::str::from_utf8(id).ok()?;
    let (address, bits) = match id.split_once('/') {
        Some((address, bits)) => (address, Some(bits)),
        None => (id, None),
    };
    let (bytes, len) = parse(address)?;
    let bits = match bits {
        Some(bits) => bits.parse().ok().filter(|&b| b <= len * 8)?,
        None => len * 8,
    };
    Some((bytes, len, bits))
}

pub(super) fn is_valid(id: &[u8]) -> bool {
    parse_range(id).is_some()
}

pub(super) fn matches(address: &str, range: &[u8]) -> bool {
    let Some((expected, len, bits)) = parse_range(range) else { return false };
    let Some((found, found_len)) = parse(address) else { return false };
    let same_bit = |bit: usize| (expected[bit / 8] ^ found[bit / 8]) & (0x80 >> (bit % 8)) == 0;
    found_len == len && (0..bits).all(same_bit)
}

/// The `ip` entries of an ACL. For IPv4 and for IPv6: the addresses at which the permissions change, in ascending order,
/// each with the permissions from there on.
#[derive(Debug, Default)]
pub(super) struct Ranges([Vec<(u128, i32)>; 2]);

impl Ranges {
    /// `entries` are ids with their permissions. Malformed ids match no client.
    pub(super) fn new(entries: &[(&[u8], i32)]) -> Ranges {
        let mut families = [Vec::new(), Vec::new()];
        for (id, perms) in entries {
            let Some((bytes, len, bits)) = parse_range(id) else { continue };
            let (address, host) =
                (u128::from_be_bytes(bytes), u128::MAX.checked_shr(bits as u32).unwrap_or(0));
            families[usize::from(len == 16)].push((address & !host, Reverse(address | host), *perms));
        }
        Ranges(families.map(steps))
    }

    pub(super) fn granted(&self, address: &str) -> i32 {
        let Some((bytes, len)) = parse(address) else { return 0 };
        let steps = &self.0[usize::from(len == 16)];
        let after = steps.partition_point(|(from, _)| *from <= u128::from_be_bytes(bytes));
        steps[..after].last().map_or(0, |(_, perms)| *perms)
    }
}

/// Flattens ranges (first address, last address, permissions). Two ranges are disjoint, or one contains the other.
fn steps(mut ranges: Vec<(u128, Reverse<u128>, i32)>) -> Vec<(u128, i32)> {
    ranges.sort_unstable();
    // The ranges around the present address, outermost first, each with the permissions of those around it added.
    let (mut open, mut steps) = (Vec::<(u128, i32)>::new(), Vec::new());
    let inherited = |open: &[(u128, i32)]| open.last().map_or(0, |(_, perms)| *perms);
    for range in ranges.into_iter().map(Some).chain([None]) {
        let next = range.map_or(u128::MAX, |(first, ..)| first);
        while let Some((last, _)) = open.pop_if(|(last, _)| *last < next) {
            steps.push((last + 1, inherited(&open)));
        }
        if let Some((first, Reverse(last), perms)) = range {
            open.push((last, perms | inherited(&open)));
            steps.push((first, inherited(&open)));
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_match() {
        for (address, range, expected) in [
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.0.0/16", true),
            ("10.2.2.3", "10.1.0.0/16", false),
            ("10.1.2.3", "10.1.2.0/30", true),
            ("10.1.2.4", "10.1.2.0/30", false),
            ("10.1.2.3", "0.0.0.0/0", true),
            ("10.1.2.3", "10.1.2.3/33", false),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("2001:db8:0:0:0:0:0:5", "2001:db8::/32", true),
            ("2001:db9:0:0:0:0:0:5", "2001:db8::/32", false),
            ("10.1.2.3", "::/0", false),
        ] {
            assert_eq!(matches(address, range.as_bytes()), expected, "{address} in {range}");
        }
    }

    #[test]
    fn what_is_no_address() {
        for bad in ["", "1.2.3", "1.2.3.4.5", "256.1.1.1", "1:2:3", "1::2::3", "1:2:3:4:5:6:7::8", "g::", "a"]
        {
            assert!(!is_valid(bad.as_bytes()), "{bad}");
        }
        for good in ["::", "1::", "::1", "1:2:3:4:5:6:7:8", "fe80::1/64", "1.2.3.4/0"] {
            assert!(is_valid(good.as_bytes()), "{good}");
        }
    }

    #[test]
    fn v6_is_printed_as_java_does() {
        assert_eq!(text("::1".parse().unwrap()), "0:0:0:0:0:0:0:1");
        assert_eq!(text("10.0.0.1".parse().unwrap()), "10.0.0.1");
    }
}

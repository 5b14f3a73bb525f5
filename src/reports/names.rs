//! The order in which people expect names: `shard2` before `shard10`.

use std::cmp::Ordering;

/// Compares runs of digits as numbers, and all else by bytes. Of equal numbers, the one with fewer leading zeros comes first.
pub fn natural_order(a: &str, b: &str) -> Ordering {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    let common = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let start = a[..common].iter().rposition(|byte| !byte.is_ascii_digit()).map_or(0, |at| at + 1);
    let (a, b) = (&a[start..], &b[start..]);
    let numbers = leading_number(a).zip(leading_number(b));
    numbers.map_or(Ordering::Equal, |(a, b)| a.cmp(&b)).then_with(|| a.cmp(b))
}

/// The number at the start as a key: the count of its significant digits, those digits, and its leading zeros.
fn leading_number(text: &[u8]) -> Option<(usize, &[u8], usize)> {
    let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let zeros = text.iter().take_while(|byte| **byte == b'0').count();
    (len > 0).then(|| (len - zeros, &text[zeros..len], zeros))
}

/// A plain function, so that the sort is compiled only once.
pub fn sort_naturally(names: &mut [String]) {
    names.sort_unstable_by(|a, b| natural_order(a, b));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_by_their_values() {
        let names = [
            "",
            "-",
            "0",
            "00",
            "1",
            "1a",
            "01",
            "2",
            "10",
            "99999999999999999999999",
            "a",
            "a-1",
            "a2",
            "a2_9",
            "a2_10",
            "a10",
            "ab",
        ];
        for (i, a) in names.iter().enumerate() {
            for (j, b) in names.iter().enumerate() {
                assert_eq!(natural_order(a, b), i.cmp(&j), "{a} {b}");
            }
        }
    }
}

//! Clients that are revoked by name, in comment lines of a PEM trust store.
//!
//! A CRL needs serial numbers, and the CA of `tls: auto` keeps no record of what it has issued. All its client certificates have
//! the same lifetime, so those that were issued until some moment are those that expire until a later one.

use std::collections::BTreeMap;

use super::certificate::Certificate;
use super::refusal::ChainError;
use super::{names, x500};

/// The start of a line. The expiry and the subject follow.
const START: &str = "# zkctl: revoked ";

/// By subject, the latest expiry of a revoked certificate, in seconds since 1970.
pub type RevokedNames = BTreeMap<String, u64>;

/// Reads the lines that [`revoked_lines`] has written. An error is a clause about the file.
pub fn revoked_names(pem: &str) -> Result<RevokedNames, String> {
    let mut all = RevokedNames::new();
    for (line, number) in pem.lines().zip(1..) {
        let Some(rest) = line.trim().strip_prefix(START) else { continue };
        let entry = rest.split_once(' ').and_then(|(until, subject)| Some((until.parse().ok()?, subject)));
        let (until, subject) =
            entry.ok_or_else(|| format!("its line {number} is not `{START}SECONDS SUBJECT`"))?;
        let known = all.entry(subject.to_owned()).or_default();
        *known = u64::max(*known, until);
    }
    Ok(all)
}

/// The lines for a trust store.
pub fn revoked_lines(names: &RevokedNames) -> String {
    names.iter().map(|(subject, until)| format!("{START}{until} {subject}\n")).collect()
}

pub(super) fn check(names: &RevokedNames, leaf: &Certificate<'_>) -> Result<(), ChainError> {
    let is_listed =
        || names.get(&x500::text(leaf.subject())).is_some_and(|until| names::period(leaf).end <= *until);
    if !names.is_empty() && is_listed() {
        return Err(ChainError::Revoked("the certificate was revoked with `zkctl tls revoke`".into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_back_and_a_corrupt_one_is_not_skipped() {
        let names = RevokedNames::from([("CN=anna".into(), 7), ("CN=b c".into(), 9)]);
        let text = format!("# a comment\n{}{START}5 CN=anna\r\n", revoked_lines(&names));
        assert_eq!(revoked_names(&text), Ok(names));
        for rest in ["CN=anna", "soon CN=anna", "7"] {
            assert!(revoked_names(&format!("\n{START}{rest}\n")).unwrap_err().starts_with("its line 2 "));
        }
    }
}

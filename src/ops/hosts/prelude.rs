//! Reads what the functions of `prelude.sh` print.

use std::net::{IpAddr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use zkctl_proto::config::text_of;

/// The text that `encode` was given.
pub(crate) fn decoded(value: &str) -> Option<String> {
    STANDARD.decode(value.trim()).ok().map(text_of)
}

/// An address of `print_addresses`. One of IPv6 is 32 hexadecimal digits.
pub(crate) fn host_address(value: &str) -> Option<IpAddr> {
    value.parse().ok().or_else(|| Some(Ipv6Addr::from_bits(u128::from_str_radix(value, 16).ok()?).into()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::hosts::transport::{Command, run_here};

    #[test]
    fn a_file_is_replaced_only_by_complete_content_and_a_backslash_stays_one() {
        let dir = crate::base::scratch::dir("prelude");
        let file = dir.join(r"a\new").display().to_string();
        fs::write(&file, "old").unwrap();
        let replace = |bytes| {
            run_here(&Command::host_script(r#"echo new | replace_file "$1" "$2""#, [file.as_str(), bytes]))
        };
        assert!(replace("5").said().contains(&format!("{file} is incomplete")));
        assert_eq!((fs::read(&file).unwrap(), fs::read_dir(&*dir).unwrap().count()), (b"old".to_vec(), 1));
        assert!(replace("4").is_ok());
        assert_eq!(fs::read(&file).unwrap(), b"new\n");
    }

    #[test]
    fn the_sync_of_uutils_flushes_only_the_file_system_of_its_argument() {
        const SCRIPT: &str = r#"version=$1; sync() { [ "$1" = --version ] && echo "$version" || echo "$@"; }; make_durable /a"#;
        for (version, arguments) in
            [("sync (GNU coreutils) 9.1", "/a\n"), ("sync (uutils coreutils) 0.8.0", "-f /a\n")]
        {
            assert_eq!(run_here(&Command::host_script(SCRIPT, [version])).into_text().unwrap(), arguments);
        }
    }
}

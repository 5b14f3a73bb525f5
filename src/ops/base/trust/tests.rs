//! One table of cases for the trust rule in both of its languages.

use super::*;
use crate::base::pinned;
use crate::hosts::transport::{Command, run_here};

/// Makes the files of `CASES` in the directory `$1`. The uid 4001 is the server's account, and 4002 is an untrusted user.
const FILES: &str = r#"
    set -e
    cd "$1" && chmod 755 .
    directory() { mkdir "$2" && install -m 755 /dev/null "$2/file" && chmod "$1" "$2"; }
    directory 755 closed; directory 777 open; directory 755 open/closed; directory 1777 sticky; directory 1777 'sticky '
    directory 755 'closed
'
    install -m 757 /dev/null closed/open-file
    mkfifo -m 644 closed/pipe
    ln -s ../open/closed closed/out; ln -s ../closed open/back; ln -s loop loop; ln -s closed 'a b'
    ln -s "$PWD/closed/file" sticky/absolute; ln -s closed? to-line-break
    [ "$(id -u)" = 0 ] || exit 0
    directory 755 as-root && cd as-root
    directory 775 own-group; directory 775 other-group; chgrp 4002 other-group
    directory 755 account; directory 755 untrusted
    ln -s file account/inward; ln -s ../../closed/file account/outward; ln -s ../../closed/file untrusted/outward
    ln -s untrusted/file to-untrusted
    chown -hR 4001 account; chown -hR 4002 untrusted
"#;

/// A path, and the rules that accept it: it is `protected`, it is a `record`, and zkctl `writes` through its links.
const CASES: &[(&str, &str)] = &[
    ("closed/file", "protected record writes"),
    ("closed/missing", "protected"),
    ("closed/file/below", ""),
    ("closed/open-file", "record writes"),
    ("closed/pipe", "protected writes"),
    ("open/file", "record writes"),
    ("open/closed/file", "record writes"),
    ("sticky", "writes"),
    ("sticky ", "writes"),
    ("sticky/file", "protected record writes"),
    ("sticky/missing", ""),
    ("sticky/absolute", "protected record writes"),
    ("closed/out/file", "record writes"),
    ("open/back/file", "record writes"),
    ("open/../closed/file", "record writes"),
    ("a b/./file", "protected record writes"),
    ("loop/file", ""),
    ("closed\n/missing", ""),
    ("to-line-break/missing", ""),
    ("as-root/own-group/file", "protected record writes"),
    ("as-root/other-group/file", "record writes"),
    ("as-root/account/file", "record writes"),
    ("as-root/account/inward", "record writes"),
    ("as-root/account/outward", "record"),
    ("as-root/untrusted/file", "writes"),
    ("as-root/untrusted/outward", ""),
    ("as-root/to-untrusted", "writes"),
];

#[test]
fn scripts_and_the_agent_have_the_same_rule() {
    const VERDICTS: &str = r#"
        trust_server 4001 '' ''
        ! is_protected "$1" || echo protected
        ! is_record "$1" || echo record
        ! { [ -e "$1" ] && require_safe_links "$1"; } || echo writes
    "#;
    let place = crate::base::scratch::dir("trust");
    run_here(&Command::script(FILES, [place.display().to_string()])).into_text().unwrap();
    let is_root = rustix::process::geteuid().is_root();
    for (name, expected) in CASES.iter().filter(|(name, _)| is_root || !name.starts_with("as-root")) {
        let path = place.join(name);
        let by_script = run_here(&Command::host_script(VERDICTS, [path.display().to_string()])).into_text();
        assert_eq!(by_script.unwrap().trim().replace('\n', " "), *expected, "the script, for {name:?}");
        let by_agent = [
            is_protected(&path).then_some("protected"),
            read_record(&path, |uid| uid == 4001).is_ok().then_some("record"),
            pinned::open(&path).is_ok().then_some("writes"),
        ];
        assert_eq!(
            Vec::from_iter(by_agent.into_iter().flatten()).join(" "),
            *expected,
            "the agent, for {name:?}"
        );
    }
}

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
    directory 775 acl; directory 755 default-acl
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
    ("as-root/acl/file", "record writes"),
    ("as-root/default-acl/file", "protected record writes"),
    ("as-root/account/file", "record writes"),
    ("as-root/account/inward", "record writes"),
    ("as-root/account/outward", "record"),
    ("as-root/untrusted/file", "writes"),
    ("as-root/untrusted/outward", ""),
    ("as-root/to-untrusted", "writes"),
];

/// Gives the uid 4002 all permissions, as `setfacl -m u:4002:rwx` does.
fn open_by_acl(path: &Path, attribute: &str) {
    // Tag and permissions of the owner, a user, the group, the mask and others.
    let entries = [(1u16, 7u16), (2, 7), (4, 5), (0x10, 7), (0x20, 5)];
    let entry = |(tag, perms): (u16, u16)| {
        [&tag.to_le_bytes()[..], &perms.to_le_bytes(), &4002u32.to_le_bytes()].concat()
    };
    let value = [2u32.to_le_bytes().to_vec(), entries.map(entry).concat()].concat();
    rustix::fs::setxattr(path, attribute, &value, rustix::fs::XattrFlags::empty()).unwrap();
}

/// The command on a host that has only BusyBox. `None` if that is not installed.
fn under_busybox(mut command: Command, place: &Path) -> Option<Command> {
    const INSTALL: &str =
        r#"[ -d "$1" ] || { b=$(command -v busybox) && mkdir "$1" && "$b" --install -s "$1"; }"#;
    let bin = place.join("busybox").display().to_string();
    run_here(&Command::script(INSTALL, [&bin])).into_text().ok()?;
    command.words[0] = format!("{bin}/sh");
    command.words[2].insert_str(0, &format!("PATH={}\n", shell_words::quote(&bin)));
    Some(command)
}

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
    if is_root {
        open_by_acl(&place.join("as-root/default-acl"), ACL_ATTRIBUTES[0]);
        open_by_acl(&place.join("as-root/acl"), ACL_ATTRIBUTES[1]);
    }
    for (name, expected) in CASES.iter().filter(|(name, _)| is_root || !name.starts_with("as-root")) {
        let path = place.join(name);
        let script = || Command::host_script(VERDICTS, [path.display().to_string()]);
        let verdicts = |script: Command| run_here(&script).into_text().unwrap().trim().replace('\n', " ");
        assert_eq!(verdicts(script()), *expected, "the script, for {name:?}");
        if let Some(script) = under_busybox(script(), &place) {
            // BusyBox cannot show that a group's permissions are not the mask of an ACL.
            let expected = if name.contains("own-group") { "record writes" } else { expected };
            assert_eq!(verdicts(script), expected, "BusyBox, for {name:?}");
        }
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

#[test]
#[cfg(target_os = "linux")]
fn a_default_acl_opens_nothing_that_zkctl_creates() {
    const EMPTY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    let place = crate::base::scratch::dir("default-acl");
    open_by_acl(&place, ACL_ATTRIBUTES[0]);
    let base = place.join("srv/base").display().to_string();
    let upload = include_str!("../../hosts/transport/upload.sh");
    run_here(&Command::host_script(upload, [base.as_str(), "release", EMPTY, "archive"]))
        .into_text()
        .unwrap();
    let uploaded = place.join("srv/base/.zkctl/programs/release/archive");
    assert!(uploaded.is_file() && is_protected(uploaded));

    let release = pinned::create_dir(place.join("srv/base/zk1/releases/release")).unwrap();
    fs::write(release.path().join("zkctl"), "").unwrap();
    for entry in [release.location.clone(), release.location.join("zkctl")] {
        assert!(is_protected(&entry), "{}", entry.display());
        assert!(rustix::fs::getxattr(entry, ACL_ATTRIBUTES[1], &mut [0u8; 0]).is_err());
    }
}

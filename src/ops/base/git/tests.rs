//! The history of a file in real repositories.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::base::scratch;

/// Runs git without the user's configuration. Each call has a later date than the calls before it.
#[track_caller]
pub(crate) fn git(dir: &Path, line: &str) {
    static SECONDS: AtomicU64 = AtomicU64::new(1_700_000_000);
    let date = format!("{} +0000", SECONDS.fetch_add(60, Ordering::Relaxed));
    let mut git = Command::new("git");
    git.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("GIT_CONFIG_NOSYSTEM", "1");
    git.env("GIT_AUTHOR_DATE", &date).env("GIT_COMMITTER_DATE", &date).current_dir(dir);
    let settings = "-c user.name=test -c user.email=test@example.test -c uploadpack.allowFilter=true";
    let output = git.args(settings.split(' ')).args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "git {line}: {}", String::from_utf8_lossy(&output.stderr));
}

fn commit(dir: &Path, name: &str, text: &str) {
    fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
    fs::write(dir.join(name), text).unwrap();
    git(dir, "add -A");
    git(dir, "commit -q -m change");
}

/// The last line of each version, and the gap.
fn read(file: &Path) -> (String, Option<Gap>) {
    let History { versions, gap } = history(file);
    let last_line =
        |version: &Version| String::from_utf8_lossy(&version.bytes).lines().next_back().unwrap().to_owned();
    (versions.iter().map(last_line).collect::<Vec<_>>().join(" "), gap)
}

/// A text that git recognises as a version of every other one.
fn text(last_line: &str) -> String {
    format!("{}{last_line}\n", "a line that all versions have\n".repeat(5))
}

const FILE: &str = "new dir/my [prod].yaml";

/// A repository in which `FILE` has had another name.
fn repository(name: &str) -> scratch::Dir {
    let dir = scratch::dir(name);
    git(&dir, "init -q -b main");
    commit(&dir, "old.yaml", &text("one"));
    fs::remove_file(dir.join("old.yaml")).unwrap();
    commit(&dir, FILE, &text("two"));
    commit(&dir, FILE, &text("three"));
    dir
}

#[test]
fn a_file_without_commits_has_no_versions() {
    let dir = scratch::dir("git-none");
    let file = dir.join("prod.yaml");
    fs::write(&file, "").unwrap();
    assert_eq!((history(&file).versions.len(), committed(&file)), (0, None));
    git(&dir, "init -q");
    assert_eq!(read(&file), (String::new(), Some(Gap::NeverCommitted)));
    git(&dir, "commit -q --allow-empty -m first");
    assert_eq!(read(&file), (String::new(), Some(Gap::NeverCommitted)));
}

#[test]
fn the_history_is_that_of_the_branch_whatever_the_configuration() {
    let dir = repository("git-configuration");
    let file = dir.join(FILE);
    let settings = "[log]\nfollow = true\nshowRoot = false\nshowSignature = true\ndiffMerges = off\n\
                    [diff]\nrenames = false\nrelative = true\n[color]\nui = always\n[core]\nabbrev = 5\nautocrlf = true\n";
    fs::write(dir.join(".git/config"), fs::read_to_string(dir.join(".git/config")).unwrap() + settings)
        .unwrap();
    assert_eq!(read(&file), ("three two one".to_owned(), None));
    assert_eq!(branch(&file).unwrap(), "refs/heads/main");

    git(&dir, "worktree add -q --detach .git/tree HEAD~1");
    let in_worktree = dir.join(".git/tree").join(FILE);
    assert_eq!(read(&in_worktree), ("two one".to_owned(), None));
    assert_eq!(committed(&in_worktree).unwrap(), text("two"));
    assert!(branch(&in_worktree).unwrap().bytes().all(|digit| digit.is_ascii_hexdigit()));
}

/// `git log --follow` takes up the old name at such a merge, and misses the versions before it.
#[test]
fn a_merge_of_a_branch_from_before_a_rename_hides_no_version() {
    let dir = repository("git-merge");
    git(&dir, "checkout -q -b side HEAD~2");
    commit(&dir, "other", "other");
    git(&dir, "checkout -q main");
    git(&dir, "merge -q --no-edit side");
    assert_eq!(read(&dir.join(FILE)), ("three three two one".to_owned(), None));
}

#[test]
fn a_copy_lacks_the_later_versions_of_its_original() {
    let dir = repository("git-copy");
    commit(&dir, "copy.yaml", &text("copy"));
    commit(&dir, FILE, &text("four"));
    assert_eq!(read(&dir.join("copy.yaml")), ("copy three two one".to_owned(), None));
}

#[test]
fn shallow_and_partial_clones_say_that_versions_are_missing() {
    let dir = repository("git-clones");
    git(&dir, "config uploadpack.allowFilter true");
    for (option, texts, gap) in [
        ("--depth=1", "three", Gap::Shallow),
        ("--filter=blob:none", "three", Gap::MissingObjects),
        ("--filter=tree:0", "", Gap::MissingObjects),
    ] {
        git(&dir, &format!("clone -q {option} --no-local . .git/clone"));
        assert_eq!(read(&dir.join(".git/clone").join(FILE)), (texts.to_owned(), Some(gap)), "{option}");
        fs::remove_dir_all(dir.join(".git/clone")).unwrap();
    }
}

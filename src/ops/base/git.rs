//! Reads the committed versions of a file. Without git, or outside a repository, a file has none.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::planted;

/// The most versions that are read.
const VERSIONS_MAX: usize = 200;

/// The texts that a file has had on the branch that is checked out.
#[derive(Clone, Default)]
pub(crate) struct Versions {
    /// The newest first.
    pub(crate) texts: Vec<String>,
    /// False if older versions may be missing, as in a shallow clone, and for a file without commits.
    pub(crate) is_complete: bool,
}

/// The command that runs git in `dir`, which must be canonical. `None` if git would find a planted repository: its configuration can
/// name commands, and git's own check of the owner is missing in older versions and often turned off.
pub(super) fn command_in(dir: &Path) -> Option<Command> {
    for above in dir.ancestors() {
        // `HEAD` makes a directory a bare repository.
        if [".git", "HEAD"].iter().any(|name| planted::on_path(above, Path::new(name)).is_some()) {
            return None;
        }
        if above.join(".git/HEAD").exists() || above.join(".git").is_file() {
            break;
        }
    }
    let mut git = Command::new("git");
    git.arg("-C").arg(dir);
    Some(git)
}

/// Runs git in the file's directory. `arguments` get the file's name there.
fn git(file: &Path, arguments: impl Fn(&str) -> Vec<String>, input: &str) -> Option<Vec<u8>> {
    let file = file.canonicalize().ok()?;
    let mut git = command_in(file.parent()?)?;
    git.arg("--literal-pathspecs").args(arguments(file.file_name()?.to_str()?));
    // A partial clone would otherwise fetch old versions, and might prompt for a password.
    git.env("GIT_NO_LAZY_FETCH", "1").env("GIT_TERMINAL_PROMPT", "0");
    let mut child = git.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
    // The input is shorter than a pipe's buffer.
    let _ = child.stdin.take()?.write_all(input.as_bytes());
    child.wait_with_output().ok().filter(|output| output.status.success()).map(|output| output.stdout)
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// The file's text in the last commit.
pub(crate) fn committed(file: &Path) -> Option<String> {
    #[cfg(test)]
    if let Some(versions) = SIMULATED.with_borrow(Clone::clone) {
        return versions.texts.into_iter().next();
    }
    let text = git(file, |name| vec!["cat-file".into(), "blob".into(), format!("HEAD:./{name}")], "")?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn versions(file: &Path) -> Versions {
    #[cfg(test)]
    if let Some(versions) = SIMULATED.with_borrow(Clone::clone) {
        return versions;
    }
    let log = format!("log --follow -m --format= --raw --no-abbrev --no-color -n {VERSIONS_MAX} --");
    let changes = git(file, |name| [words(&log), vec![name.to_owned()]].concat(), "").unwrap_or_default();
    // A line is `:MODE MODE OLD NEW STATUS`.
    let changes = String::from_utf8_lossy(&changes);
    let is_deletion = |id: &str| id.bytes().all(|digit| digit == b'0');
    let blobs: String = changes
        .lines()
        .filter_map(|line| line.split(' ').nth(3))
        .filter(|id| !is_deletion(id))
        .map(|id| format!("{id}\n"))
        .collect();
    let texts = read_batch(&git(file, |_| words("cat-file --batch"), &blobs).unwrap_or_default());
    let is_shallow = git(file, |_| words("rev-parse --is-shallow-repository"), "");
    // A partial clone lacks old versions.
    let has_all = texts.len() == blobs.lines().count() && (1..VERSIONS_MAX).contains(&texts.len());
    Versions { is_complete: has_all && is_shallow.is_some_and(|answer| answer == b"false\n"), texts }
}

/// Each object is a line `ID blob BYTES`, its content and a line break. One that git lacks is a line `ID missing`.
fn read_batch(mut rest: &[u8]) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
        let bytes =
            String::from_utf8_lossy(&rest[..end]).split(' ').nth(2).and_then(|it| it.parse::<usize>().ok());
        rest = &rest[end + 1..];
        if let Some(content) = bytes.and_then(|bytes| rest.get(..bytes)) {
            texts.push(String::from_utf8_lossy(content).into_owned());
            rest = rest.get(content.len() + 1..).unwrap_or_default();
        }
    }
    texts
}

#[cfg(test)]
thread_local! {
    static SIMULATED: std::cell::RefCell<Option<Versions>> = const { std::cell::RefCell::new(None) };
}

/// From now on every file has these versions for this thread.
#[cfg(test)]
pub(crate) fn simulate(versions: Versions) {
    SIMULATED.set(Some(versions));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_versions_of_a_file_are_those_of_its_branch() {
        let dir = crate::base::scratch::dir("git-versions");
        let run = |line: &str| {
            let mut git = Command::new("git");
            git.arg("-C").arg(&*dir).args(words("-c user.name=test -c user.email=test@example.test"));
            assert!(git.args(words(line)).output().unwrap().status.success(), "{line}");
        };
        let commit = |name: &str, text: &str| {
            std::fs::write(dir.join(name), text).unwrap();
            run("add -A");
            run("commit -q --no-gpg-sign -m change");
        };
        let file = dir.join("my [prod].yaml");
        std::fs::write(&file, "").unwrap();
        assert_eq!(
            (committed(&file), versions(&file).texts, versions(&file).is_complete),
            (None, vec![], false)
        );
        std::fs::remove_file(&file).unwrap();

        run("init -q");
        commit("old.yaml", "one\n");
        std::fs::rename(dir.join("old.yaml"), &file).unwrap();
        commit("other", "");
        commit("my [prod].yaml", "two\n");
        run("clone -q --depth 1 --no-local . .git/shallow");
        assert_eq!(versions(&file).texts, ["two\n", "one\n", "one\n"]);
        assert!(versions(&file).is_complete);
        let shallow = versions(&dir.join(".git/shallow/my [prod].yaml"));
        assert_eq!((shallow.texts, shallow.is_complete), (vec!["two\n".to_owned()], false));

        run("config uploadpack.allowFilter true");
        run("clone -q --filter=blob:none --no-local . .git/partial");
        let partial = versions(&dir.join(".git/partial/my [prod].yaml"));
        assert!(!partial.is_complete || partial.texts.len() == 3);

        run("checkout -q HEAD~1");
        assert_eq!((committed(&file).unwrap(), versions(&file).texts.len()), ("one\n".to_owned(), 2));
    }
}

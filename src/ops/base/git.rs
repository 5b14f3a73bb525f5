//! Reads the committed versions of a file, or says why git cannot give all of them.
//!
//! Only plumbing commands are run, because settings such as `log.follow` and `log.showRoot` change what `git log` prints.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use super::planted;

/// The most commits of a file that are read. A longer history is incomplete.
pub(crate) const VERSIONS_MAX: usize = 1000;

/// Variables with which git would read another repository than the file's, as in a hook, or read a path in another way.
const MISLEADING_VARIABLES: [&str; 7] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_LITERAL_PATHSPECS",
    "GIT_GLOB_PATHSPECS",
    "GIT_NOGLOB_PATHSPECS",
    "GIT_ICASE_PATHSPECS",
];

/// A file as one commit has it.
#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) commit: String,
    /// The committer's date, in seconds since 1970. A rebase or a squash merge renews it.
    pub(crate) date: u64,
    pub(crate) bytes: Vec<u8>,
}

/// Why versions of a file may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    NoRepository,
    NotInstalled,
    /// The repository is another user's, and zkctl or git does not trust it.
    OtherOwner,
    NeverCommitted,
    Shallow,
    /// As in a partial clone.
    MissingObjects,
    TooLong,
    GitFailed,
}

/// The versions that a file has had on the branch that is checked out, also under earlier names.
#[derive(Clone, Default)]
pub(crate) struct History {
    /// The newest first.
    pub(crate) versions: Vec<Version>,
    /// `None` if the history is complete.
    pub(crate) gap: Option<Gap>,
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

/// The file's text in the last commit.
pub(crate) fn committed(file: &Path) -> Option<String> {
    #[cfg(test)]
    if let Some((_, history)) = SIMULATED.with_borrow(Clone::clone) {
        return Some(String::from_utf8_lossy(&history.versions.first()?.bytes).into_owned());
    }
    let (repository, name) = Repository::of(file).ok()?;
    repository.text(&["cat-file", "blob", &format!("HEAD:./{name}")], "").ok()
}

/// Whether git tracks the file as it is. A filter such as git-crypt or transcrypt stores it encrypted.
pub(crate) fn tracks_in_plaintext(file: &Path) -> bool {
    let Ok((repository, name)) = Repository::of(file) else { return false };
    let ask = |arguments: &[&str]| repository.text(arguments, "").unwrap_or_default();
    let is_encrypted = || {
        let answer = ask(&["check-attr", "filter", "--", &name]);
        answer.rsplit_once(": ").is_some_and(|(_, filter)| filter.contains("crypt"))
    };
    !ask(&["ls-files", "--", &format!(":(literal){name}")]).is_empty() && !is_encrypted()
}

/// The branch of the file's checkout, or the commit if HEAD is detached.
pub(crate) fn branch(file: &Path) -> Option<String> {
    #[cfg(test)]
    if let Some((branch, _)) = SIMULATED.with_borrow(Clone::clone) {
        return Some(branch);
    }
    let (repository, _) = Repository::of(file).ok()?;
    let answer = repository.text(&["rev-parse", "HEAD", "--symbolic-full-name", "HEAD"], "").ok()?;
    let (commit, name) = answer.trim_end().split_once('\n')?;
    Some(if name == "HEAD" { commit } else { name }.to_owned())
}

pub(crate) fn history(file: &Path) -> History {
    #[cfg(test)]
    if let Some((_, history)) = SIMULATED.with_borrow(Clone::clone) {
        return history;
    }
    let mut versions = Vec::new();
    let read = Repository::of(file).and_then(|(repository, name)| repository.read(&name, &mut versions));
    History { versions, gap: read.err() }
}

/// A commit that has changed a file.
struct Change {
    commit: String,
    date: u64,
    blob: String,
}

struct Repository {
    /// The directory in which git runs.
    dir: PathBuf,
}

impl Repository {
    /// The repository of a file, and the file's name in its directory.
    fn of(file: &Path) -> Result<(Repository, String), Gap> {
        let file = file.canonicalize().map_err(|_| Gap::NoRepository)?;
        let (dir, name) = file.parent().zip(file.file_name()).ok_or(Gap::NoRepository)?;
        if !dir.ancestors().any(|above| above.join(".git").exists()) {
            return Err(Gap::NoRepository);
        }
        Ok((Repository { dir: dir.to_owned() }, name.to_string_lossy().into_owned()))
    }

    /// Appends the versions of the file. Those that were read before a gap stay in `versions`.
    fn read(&self, name: &str, versions: &mut Vec<Version>) -> Result<(), Gap> {
        let answer = self.text(&["rev-parse", "--is-shallow-repository", "--show-prefix", "HEAD"], "")?;
        let [is_shallow, prefix, head] = answer.lines().collect::<Vec<_>>()[..] else {
            return Err(Gap::GitFailed);
        };

        let mut source = Some((head.to_owned(), format!("{prefix}{name}")));
        while let Some((start, path)) = source {
            let changes = self.changes(&start, &path)?;
            self.read_blobs(&changes, versions)?;
            if versions.len() >= VERSIONS_MAX {
                return Err(Gap::TooLong);
            }
            let Some(creation) = changes.last() else { break };
            let earlier_path = self.source_of(&creation.commit, &path)?;
            source = earlier_path.map(|path| (format!("{}^", creation.commit), path));
        }

        if versions.is_empty() {
            return Err(Gap::NeverCommitted);
        }
        if is_shallow == "false" { Ok(()) } else { Err(Gap::Shallow) }
    }

    /// The commits up to `start` that have written a path, on all sides of each merge, the newest first.
    fn changes(&self, start: &str, path: &str) -> Result<Vec<Change>, Gap> {
        let (limit, path) = (format!("--max-count={VERSIONS_MAX}"), pathspec(path));
        let options = ["--full-history", "--date-order", "--timestamp", &limit];
        let log = self.text(&[&["rev-list"], &options[..], &[start, "--", &path]].concat(), "")?;
        // A line is `DATE COMMIT`.
        let commits: Vec<(&str, &str)> = log.lines().filter_map(|line| line.split_once(' ')).collect();

        let input: String = commits.iter().map(|(_, commit)| format!("{commit}\n")).collect();
        let diffs =
            self.text(&["diff-tree", "--stdin", "-r", "-m", "--root", "--raw", "--", &path], &input)?;
        // Each commit has a line with its id, and then a line `:MODE MODE OLD NEW STATUS`. A merge has both for each parent.
        let blob_in = |commit: &str| {
            let diff = diffs.lines().skip_while(|line| *line != commit).nth(1)?;
            let is_deletion = |id: &&str| id.bytes().all(|digit| digit == b'0');
            diff.split(' ').nth(3).filter(|id| !is_deletion(id)).map(str::to_owned)
        };
        let change = |(date, commit): &(&str, &str)| {
            Some(Change { commit: (*commit).to_owned(), date: date.parse().ok()?, blob: blob_in(commit)? })
        };
        Ok(commits.iter().filter_map(change).collect())
    }

    fn read_blobs(&self, changes: &[Change], versions: &mut Vec<Version>) -> Result<(), Gap> {
        let input: String = changes.iter().map(|change| format!("{}\n", change.blob)).collect();
        // In a partial clone, git may fail at the first blob that it lacks, after it has printed the others.
        let output = self.run(&["cat-file", "--batch"], &input)?.stdout;
        let mut rest = output.as_slice();
        for Change { commit, date, .. } in changes {
            let (bytes, after) = split_object(rest).ok_or(Gap::MissingObjects)?;
            versions.push(Version { commit: commit.clone(), date: *date, bytes: bytes.to_vec() });
            rest = after;
        }
        Ok(())
    }

    /// The path from which a commit has renamed or copied the file that it creates.
    fn source_of(&self, commit: &str, path: &str) -> Result<Option<String>, Gap> {
        let options = ["diff-tree", "--follow", "-r", "-z", "--name-status", "--no-commit-id"];
        let diff = self.text(&[&options[..], &[commit, "--", &pathspec(path)]].concat(), "")?;
        Ok(match diff.split('\0').collect::<Vec<_>>()[..] {
            [status, source, ..] if status.starts_with(['R', 'C']) => Some(source.to_owned()),
            _ => None,
        })
    }

    /// The output of a command that must succeed.
    fn text(&self, arguments: &[&str], input: &str) -> Result<String, Gap> {
        let output = self.run(arguments, input)?;
        if !output.status.success() {
            return Err(gap_of(&String::from_utf8_lossy(&output.stderr)));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn run(&self, arguments: &[&str], input: &str) -> Result<Output, Gap> {
        let mut git = command_in(&self.dir).ok_or(Gap::OtherOwner)?;
        git.args(arguments).env("LC_ALL", "C");
        for name in MISLEADING_VARIABLES {
            git.env_remove(name);
        }
        // A partial clone would otherwise fetch old versions, and might prompt for a password. Older releases of git know only the second.
        git.env("GIT_NO_LAZY_FETCH", "1").env("GIT_ALLOW_PROTOCOL", "");

        let child = git.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Gap::NotInstalled,
            _ => Gap::GitFailed,
        })?;
        let stdin = child.stdin.take();
        // Git answers while it reads, so input and output may both fill their pipes.
        std::thread::scope(|scope| {
            scope.spawn(move || stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
            child.wait_with_output().map_err(|_| Gap::GitFailed)
        })
    }
}

/// Names exactly this path below the top of the repository.
fn pathspec(path: &str) -> String {
    format!(":(top,literal){path}")
}

/// The cause that an error message of git names.
fn gap_of(error: &str) -> Gap {
    const CAUSES: [(&str, Gap); 6] = [
        ("safe.directory", Gap::OtherOwner),
        ("not a git repository", Gap::NoRepository),
        ("ambiguous argument 'HEAD'", Gap::NeverCommitted),
        ("promisor", Gap::MissingObjects),
        ("lazy fetching", Gap::MissingObjects),
        ("unable to read", Gap::MissingObjects),
    ];
    CAUSES.iter().find(|(phrase, _)| error.contains(phrase)).map_or(Gap::GitFailed, |(_, gap)| *gap)
}

/// Splits the first object off the output of `cat-file --batch`: a line `ID blob BYTES`, the content and a line break. `None` for a line
/// `ID missing`.
fn split_object(output: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, rest) = output.split_at(output.iter().position(|byte| *byte == b'\n')? + 1);
    let length = String::from_utf8_lossy(header).trim_end().split(' ').nth(2)?.parse().ok()?;
    let (content, rest) = rest.split_at_checked(length)?;
    Some((content, rest.get(1..)?))
}

#[cfg(test)]
thread_local! {
    static SIMULATED: std::cell::RefCell<Option<(String, History)>> = const { std::cell::RefCell::new(None) };
}

/// From now on every file is on this branch, and has this history, for this thread.
#[cfg(test)]
pub(crate) fn simulate(branch: String, history: History) {
    SIMULATED.set(Some((branch, history)));
}

#[cfg(test)]
pub(crate) mod tests;

//! Keeps keys and zkctl's state out of git, with a `.gitignore` in their directory. It works before `git init` too.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use super::{durable, git, planted};

const FILE: &str = ".gitignore";

/// Creates a directory that git ignores with all its content.
pub(crate) fn create_dir(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    append(&dir.join(FILE), "*")
}

/// Makes git ignore a file. Call it before the file is written.
pub fn add(file: &Path) -> io::Result<()> {
    let (list, line) = entry(file);
    append(&list, &line)
}

/// Whether `git add -A` would take this file as a new one. False without git or a repository.
pub(crate) fn is_exposed(file: &Path) -> bool {
    let (Ok(dir), Some(name)) = (durable::directory(file).canonicalize(), file.file_name()) else {
        return false;
    };
    let Some(mut git) = git::command_in(&dir) else { return false };
    git.args(["--literal-pathspecs", "ls-files", "--others", "--exclude-standard", "--"]);
    git.arg(name).output().is_ok_and(|output| output.status.success() && !output.stdout.is_empty())
}

/// A warning if a file that was written lies in a checkout, and git is not known to ignore it. `content` says what is secret in it.
///
/// The file is not added to a `.gitignore`: it may be tracked already, and its owner may want that.
pub fn warning(file: &Path, content: &str) -> Option<String> {
    let real = file.canonicalize().ok().filter(|real| real.is_file())?;
    let (dir, name) = real.parent().zip(real.file_name())?;
    let checkout = dir.ancestors().find(|above| above.join(".git").exists())?;
    let answer = git::command_in(dir).and_then(|mut git| {
        git.args(["check-ignore", "--quiet", "--"]).arg(Path::new(".").join(name));
        git.stdin(Stdio::null()).stderr(Stdio::null()).status().ok()?.code()
    });
    let state = match answer {
        Some(0) => return None,
        Some(1) => "git does not ignore it",
        _ => "git could not be asked whether it is ignored",
    };
    Some(format!(
        "{} holds {content} and lies in the checkout {}, and {state}; do not commit it: list it in .gitignore, or move it elsewhere",
        file.display(),
        checkout.display()
    ))
}

/// The `.gitignore` beside a file, and the pattern that matches only that file.
fn entry(file: &Path) -> (PathBuf, String) {
    let mut line = String::from("/");
    for c in file.file_name().unwrap_or_default().to_string_lossy().chars() {
        if matches!(c, '\\' | '*' | '?' | '[' | ' ') {
            line.push('\\');
        }
        line.push(c);
    }
    (file.with_file_name(FILE), line)
}

fn append(list: &Path, line: &str) -> io::Result<()> {
    planted::refuse_redirection(list)?;
    let known = fs::read(list).unwrap_or_default();
    if String::from_utf8_lossy(&known).lines().any(|known| known == line) {
        return Ok(());
    }
    let start = if known.is_empty() || known.ends_with(b"\n") { "" } else { "\n" };
    let file = fs::OpenOptions::new().create(true).append(true).open(list);
    let written = file.and_then(|mut file| file.write_all(format!("{start}{line}\n").as_bytes()));
    written.map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", list.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_added_once_and_the_others_stay() {
        let place = crate::base::scratch::dir("git-ignore");
        let (list, key) = (place.join(FILE), place.join("my [ca].pem"));
        fs::create_dir_all(&*place).unwrap();
        fs::write(&list, "*.bak").unwrap();
        add(&key).unwrap();
        add(&key).unwrap();
        assert_eq!(fs::read_to_string(&list).unwrap(), "*.bak\n/my\\ \\[ca].pem\n");
    }
}

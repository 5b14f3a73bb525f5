//! Prepares configuration files that ssh would read differently when zkctl's file includes them.
//!
//! Below a file given with `-F`, a relative `Include` begins in ~/.ssh, but in the system's configuration it begins in /etc/ssh.
//! And ssh checks the owner and mode of an included file, but not of the system's or of one given with `-F`.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

pub(super) const SYSTEM_DIR: &str = "/etc/ssh";
/// ssh refuses includes that are nested deeper.
const DEPTH_MAX: usize = 16;
/// Most files that are read for one configuration. Includes that form a circle would otherwise multiply.
const FILES_MAX: usize = 1000;

/// Copies of configuration files in a private directory.
pub(super) struct Copies<'a> {
    dir: &'a Path,
    read: usize,
}

impl<'a> Copies<'a> {
    pub(super) fn new(dir: &'a Path) -> Copies<'a> {
        Copies { dir, read: 0 }
    }

    /// The file to include in the place of `ssh -F file`.
    pub(super) fn of_given(&mut self, file: &Path) -> io::Result<PathBuf> {
        match std::fs::read(file).ok().filter(|_| !may_be_included(file)) {
            Some(text) => self.write(&text),
            None => Ok(file.to_owned()),
        }
    }

    /// The file to include in the place of the system's. `None` if it cannot be read, which ssh ignores.
    pub(super) fn of_system(&mut self, file: &Path) -> io::Result<Option<PathBuf>> {
        let Ok(text) = std::fs::read(file) else { return Ok(None) };
        match self.relocated(&text, 0)? {
            Some(changed) => self.write(&changed).map(Some),
            None => self.of_given(file).map(Some),
        }
    }

    /// The text with absolute paths in its includes, and in those of the files that they name. `None` if it needs no change.
    fn relocated(&mut self, text: &[u8], depth: usize) -> io::Result<Option<Vec<u8>>> {
        let mut out = Vec::new();
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let (patterns, mut paths) = (patterns_in(line).unwrap_or_default(), Vec::new());
            for pattern in &patterns {
                paths.extend(self.expanded(pattern, depth)?);
            }
            let quoted = |path: &String| format!(" \"{}\"", path.replace('\\', "\\\\").replace('"', "\\\""));
            match paths == patterns {
                true => out.extend(line),
                false => {
                    out.extend(format!("Include{}\n", paths.iter().map(quoted).collect::<String>()).bytes())
                }
            }
        }
        Ok(Some(out).filter(|out| out != text))
    }

    /// The absolute pattern, or its files if one of them needs a copy.
    fn expanded(&mut self, pattern: &str, depth: usize) -> io::Result<Vec<String>> {
        let pattern = if pattern.starts_with(['/', '~']) {
            pattern.to_owned()
        } else {
            format!("{SYSTEM_DIR}/{pattern}")
        };
        let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
        let (mut files, mut has_copy) = (Vec::new(), false);
        for mut file in glob::glob_with(&without_classes(&pattern), options).into_iter().flatten().flatten() {
            self.read += 1;
            // A file that ssh would refuse stays, so that it does.
            let is_fit = depth < DEPTH_MAX && self.read < FILES_MAX && may_be_included(&file);
            if let Some(text) = std::fs::read(&file).ok().filter(|_| is_fit)
                && let Some(changed) = self.relocated(&text, depth + 1)?
            {
                (file, has_copy) = (self.write(&changed)?, true);
            }
            files.push(glob::Pattern::escape(&file.to_string_lossy()));
        }
        Ok(if has_copy { files } else { vec![pattern] })
    }

    fn write(&self, text: &[u8]) -> io::Result<PathBuf> {
        let (mut file, path) = tempfile::Builder::new().prefix("copy").tempfile_in(self.dir)?.keep()?;
        io::Write::write_all(&mut file, text).map(|()| path)
    }
}

fn may_be_included(file: &Path) -> bool {
    let owners = [0, rustix::process::getuid().as_raw()];
    std::fs::metadata(file).is_ok_and(|meta| owners.contains(&meta.uid()) && meta.mode() & 0o022 == 0)
}

/// A pattern of glob(3) as the crate `glob` reads it.
fn without_classes(pattern: &str) -> String {
    let classes =
        [("digit", "0-9"), ("lower", "a-z"), ("upper", "A-Z"), ("alpha", "a-zA-Z"), ("alnum", "a-zA-Z0-9")];
    let mut out = pattern.replace("[^", "[!");
    while out.contains("**") {
        out = out.replace("**", "*");
    }
    classes.iter().fold(out, |out, (name, range)| out.replace(&format!("[:{name}:]"), range))
}

/// The arguments of a line, if it is an `Include`.
fn patterns_in(line: &[u8]) -> Option<Vec<String>> {
    let line = String::from_utf8_lossy(line);
    let (keyword, rest) = line.trim().split_once([' ', '\t', '='])?;
    let keyword = keyword.trim_matches('"');
    let rest = keyword.eq_ignore_ascii_case("include").then(|| rest.trim_start_matches([' ', '\t', '=']))?;
    shell_words::split(rest).ok()
}

//! Uploads a binary or archive to a host. It is named by version and checksum, verified by SHA-256, test-run if it is zkctl,
//! and only then renamed into place.
//!
//! Each host has one copy, in `BASE/.zkctl/programs/RELEASE`. The nodes' releases are installed from it, and it serves as the
//! agent. If other users can change that directory, the host's scripts use its twin in a private one (`choose_place` in protected.sh).

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use memchr::memmem;
use thiserror::Error;

use super::release_archive;
use super::ssh::Remote;
use crate::base::support::locked;
use crate::hosts::command::{Command, Input};
use crate::inventory::Engine;

/// A zkctl binary or an Apache ZooKeeper archive to deploy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The release's name: version and checksum prefix.
    pub release: String,
    /// The file on this machine. For zkctl it may be a release archive; the other fields describe the binary in it.
    pub file: PathBuf,
    pub sha256: String,
    pub bytes: u64,
    /// The architecture as `uname -m` prints it, or this binary's if the file does not say. Empty for an archive.
    pub arch: String,
    /// The GNU C library that it needs at least, such as `2.34`.
    pub glibc: Option<String>,
    /// Whether it is the running binary, or takes its place as a host's agent: it understands this release's agent requests.
    pub is_own: bool,
}

/// Why a binary could not be read.
#[derive(Debug, Error)]
#[error("{program}: {error}")]
pub(crate) struct ProgramError {
    program: String,
    error: io::Error,
}

impl ProgramError {
    pub(super) fn new(path: &Path, error: io::Error) -> ProgramError {
        let is_missing = error.kind() == io::ErrorKind::NotFound;
        let error = if is_missing { io::Error::new(error.kind(), "there is no such file") } else { error };
        ProgramError { program: path.display().to_string(), error }
    }
}

/// What one pass over a binary finds.
struct Content {
    sha256: String,
    bytes: u64,
    /// The first `HEAD_BYTES` bytes.
    head: Vec<u8>,
    is_zkctl: bool,
}

impl Content {
    fn read(source: &mut dyn Read) -> io::Result<Content> {
        // Every command hashes its own binary. This library is fast also on processors without SHA instructions.
        let (mut hash, mut bytes, mut head) = (Context::new(&SHA256), 0, Vec::new());
        let (mut is_zkctl, mut window) = (false, Vec::new());
        loop {
            // The marker may span two reads.
            window.drain(..window.len().saturating_sub(MARK.len()));
            let kept = window.len();
            if source.take(HEAD_BYTES as u64).read_to_end(&mut window)? == 0 {
                return Ok(Content { sha256: hex::encode(hash.finish()), bytes, head, is_zkctl });
            }
            if bytes == 0 {
                head.clone_from(&window);
            }
            is_zkctl = is_zkctl || memmem::find(&window, MARK).is_some();
            bytes += (window.len() - kept) as u64;
            hash.update(&window[kept..]);
        }
    }
}

/// The running binary's file. On Linux it can be read even after another has taken its name.
fn own_file() -> PathBuf {
    if cfg!(target_os = "linux") {
        "/proc/self/exe".into()
    } else {
        std::env::current_exe().unwrap_or_default()
    }
}

impl Program {
    /// A fake x86_64 binary.
    #[cfg(test)]
    pub(crate) fn example() -> Program {
        Program {
            release: "0.2.0-a".into(),
            file: "/zkctl".into(),
            sha256: String::new(),
            bytes: 1,
            arch: "x86_64".into(),
            glibc: Some("2.34".into()),
            is_own: true,
        }
    }

    /// The running binary. Its file is read once.
    pub(crate) fn own() -> Result<Arc<Program>, ProgramError> {
        static OWN: Mutex<Option<Arc<Program>>> = Mutex::new(None);
        let mut own = locked(&OWN);
        match &*own {
            Some(own) => Ok(Arc::clone(own)),
            None => Ok(Arc::clone(own.insert(Arc::new(Program::of(None)?)))),
        }
    }

    /// Begins to read the running binary in another thread. If that fails, `own` tries again and reports it.
    pub(super) fn read_own_ahead() {
        static BEGUN: Once = Once::new();
        BEGUN.call_once(|| drop(std::thread::Builder::new().name("checksum".into()).spawn(Program::own)));
    }

    /// Reads a zkctl binary, or the one in a release archive; the running one if none is named.
    pub(crate) fn of(program: Option<&Path>) -> Result<Program, ProgramError> {
        let named = program.map_or_else(own_file, Path::to_owned);
        let fail = |error| ProgramError::new(&named, error);
        let mut file = fs::File::open(&named).map_err(fail)?;
        let is_archive = release_archive::is_archive(&file);
        let (version, content) = if is_archive {
            release_archive::read(file, Content::read).map_err(fail)?
        } else {
            (None, Content::read(&mut file).map_err(fail)?)
        };
        let Content { sha256, bytes, head, is_zkctl } = content;
        if let Some(whole) = declared_size(&head).filter(|whole| bytes < *whole) {
            let what = format!("this binary is truncated: it has {bytes} of {whole} bytes; copy it again");
            return Err(fail(io::Error::other(what)));
        }
        if !is_zkctl && program.is_some() {
            return Err(fail(io::Error::other("this is not a zkctl binary")));
        }
        let arch = machine(&head).unwrap_or(std::env::consts::ARCH).to_owned();
        let may_run = !is_archive && arch == std::env::consts::ARCH;
        let in_path = |path: &Path| {
            let (version, _) = path.ancestors().take(2).find_map(release_archive::version_and_arch)?;
            Some(version.to_owned())
        };
        let version = version
            .or_else(|| version_of(program.filter(|_| may_run)?))
            .or_else(|| in_path(program?))
            .or_else(|| embedded_version(&content_of(program?).ok()?));
        let release =
            format!("{}-{}", version.as_deref().unwrap_or(env!("CARGO_PKG_VERSION")), &sha256[..12]);
        Ok(Program {
            release,
            file: named,
            sha256,
            bytes,
            arch,
            glibc: glibc(&head),
            is_own: program.is_none(),
        })
    }

    /// The bytes of the binary, also if its file is a release archive.
    pub(crate) fn content(&self) -> Result<Vec<u8>, ProgramError> {
        content_of(&self.file).map_err(|error| ProgramError::new(&self.file, error))
    }

    /// The version in the release's name.
    pub(super) fn version(&self) -> &str {
        self.release.rsplit_once('-').map_or(&self.release, |(version, _)| version)
    }

    /// The binary's path on a host.
    pub(crate) fn path_below(&self, base: &str) -> String {
        format!("{base}/.zkctl/programs/{}/zkctl", self.release)
    }

    /// Copies it to a host; nothing is left behind when that fails.
    pub(crate) async fn upload(&self, remote: &Remote, base: &str) -> Result<(), String> {
        let file = Engine::of_release(&self.release).profile().package_file;
        let mut unpacked = None;
        if file == "zkctl" {
            let (path, sha256) = (self.file.clone(), self.sha256.clone());
            let done = tokio::task::spawn_blocking(move || release_archive::unpacked(&path, &sha256)).await;
            let done = done.unwrap_or_else(|error| Err(error.into()));
            unpacked = done.map_err(|error| format!("reading {}: {error}", self.file.display()))?;
        }
        let source = unpacked.as_ref().map_or(&*self.file, |copy| copy.path());
        let command =
            Command::host_script(include_str!("upload.sh"), [base, &self.release, &self.sha256, file])
                .input(Input::File(source.to_owned()))
                .timeout(Duration::from_secs(600));
        remote.run(command).await?.into_text().map(drop)
    }
}

/// The newest glibc version among a binary's symbol names, such as `GLIBC_2.34`.
fn glibc(head: &[u8]) -> Option<String> {
    const NAME: &[u8] = b"GLIBC_2.";
    let found = head.windows(NAME.len()).enumerate().filter(|(_, word)| *word == NAME);
    let minor = |at: usize| {
        let digits = head[at + NAME.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        digits.fold(0u32, |n, digit| n.saturating_mul(10).saturating_add(u32::from(digit - b'0')))
    };
    found.map(|(at, _)| minor(at)).max().map(|minor| format!("2.{minor}"))
}

/// What a binary prints for `--version`, if it runs on this machine.
fn long_version(program: &Path) -> Option<String> {
    // A bare name would be looked up in the PATH.
    let output = std::process::Command::new(Path::new(".").join(program)).arg("--version").output().ok()?;
    String::from_utf8(output.stdout).ok()
}

/// A warning if servers would get a binary that was built without optimization.
pub(crate) fn unoptimized(program: &Program) -> Option<String> {
    let is_unoptimized = if program.is_own {
        cfg!(debug_assertions)
    } else {
        program.arch == std::env::consts::ARCH
            && !release_archive::is_archive(&fs::File::open(&program.file).ok()?)
            && long_version(&program.file)?.contains("\nunoptimized build")
    };
    let text = "the servers get an unoptimized build, which is slow; use `cargo build --release`";
    is_unoptimized.then(|| text.to_owned())
}

fn version_of(program: &Path) -> Option<String> {
    let text = long_version(program)?;
    let version = text.lines().next()?.strip_prefix("zkctl ")?.trim();
    release_archive::is_version(version).then(|| version.to_owned())
}

fn content_of(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut content) = (fs::File::open(path)?, Vec::new());
    if release_archive::is_archive(&file) {
        release_archive::read(file, |binary| binary.read_to_end(&mut content))?;
    } else {
        file.read_to_end(&mut content)?;
    }
    Ok(content)
}

/// The version of a binary that cannot run here, if it is an earlier release. Each contains the version that `srvr` reports.
fn embedded_version(binary: &[u8]) -> Option<String> {
    // Strings in a binary have no delimiter, so only known versions can be recognized.
    let known = [env!("CARGO_PKG_VERSION"), "0.6.0", "0.5.0", "0.4.0", "0.3.0", "0.2.0", "0.1.0"];
    let is_embedded = |version: &&str| memmem::find(binary, format!("-zkctl.{version}").as_bytes()).is_some();
    known.into_iter().find(is_embedded).map(str::to_owned)
}

/// A string that every zkctl binary contains.
const MARK: &[u8] = b"/conf/zkctl-node.json";

/// How much of a binary is searched for its ELF header and symbol names.
const HEAD_BYTES: usize = 1 << 20;
/// The `e_machine` field of an ELF header.
const MACHINE: std::ops::Range<usize> = 18..20;

/// Where the section table of a 64-bit ELF file ends. Linkers and `strip` write it last.
fn declared_size(head: &[u8]) -> Option<u64> {
    let number = |at: usize, size: usize| {
        let mut field = head.get(at..at + size)?.to_vec();
        if head[5] == 1 {
            field.reverse();
        }
        Some(field.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    // `e_ehsize`, `e_shoff`, `e_shentsize` and `e_shnum`.
    let (header, table, entry, count) = (number(52, 2)?, number(40, 8)?, number(58, 2)?, number(60, 2)?);
    (head.starts_with(b"\x7fELF\x02") && header == 64).then(|| table.saturating_add(entry * count))
}

/// The architecture in an ELF header.
fn machine(head: &[u8]) -> Option<&'static str> {
    let (magic, rest) = head.split_first_chunk::<4>()?;
    let field: [u8; 2] = head.get(MACHINE)?.try_into().ok()?;
    let number = match (magic, rest.get(1)?) {
        (b"\x7fELF", 1) => u16::from_le_bytes(field),
        (b"\x7fELF", 2) => u16::from_be_bytes(field),
        _ => return None,
    };
    Some(match number {
        3 => "x86",
        22 => "s390x",
        40 => "arm",
        62 => "x86_64",
        183 => "aarch64",
        243 => "riscv64",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_each_release_is_recognized() {
        let headings =
            include_str!("../../../../docs/CHANGELOG.md").lines().filter_map(|line| line.strip_prefix("## "));
        let versions: Vec<&str> = headings.filter_map(|heading| heading.split(',').next()).collect();
        assert!(versions.contains(&"0.1.0"));
        for version in versions.into_iter().filter(|version| version.starts_with(char::is_numeric)) {
            let binary = format!("3.9.5-zkctl.{version}next string");
            assert_eq!(embedded_version(binary.as_bytes()).as_deref(), Some(version));
        }
    }

    #[test]
    fn two_uploads_to_one_host_do_not_disturb_each_other() {
        use std::process::Stdio;
        const EMPTY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let base = crate::base::scratch::dir("two-uploads");
        let programs = base.join(".zkctl/programs");
        fs::create_dir_all(programs.join(".left-over.part")).unwrap();
        let start = || {
            let mut command = std::process::Command::new("sh");
            command
                .args(&Command::host_script(include_str!("upload.sh"), [""; 0]).words[1..])
                .arg(&*base)
                .args(["r", EMPTY, "archive"]);
            command.stdin(Stdio::piped()).spawn().unwrap()
        };
        let mut slow = start();
        let begun = programs.join(format!(".r-{}.part/archive", slow.id()));
        while !begun.exists() {
            assert_eq!(slow.try_wait().unwrap(), None);
            std::thread::yield_now();
        }
        // `wait` closes the input.
        assert!(start().wait().unwrap().success());
        assert!(slow.wait().unwrap().success());
        let left: Vec<_> = fs::read_dir(programs).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["r"]);
    }

    #[test]
    fn the_file_says_which_machine_it_is_for() {
        let own = Program::of(None).unwrap();
        assert_eq!(own.arch, std::env::consts::ARCH);
        let mut elf = fs::read("/proc/self/exe").unwrap();
        assert_eq!(declared_size(&elf), Some(own.bytes));
        elf.truncate(4096);
        elf.extend(MARK);
        elf[MACHINE].copy_from_slice(&183u16.to_le_bytes());
        let path = std::env::temp_dir().join(format!("zkctl-elf-{}", std::process::id()));
        fs::write(&path, &elf).unwrap();
        assert!(Program::of(Some(&path)).unwrap_err().to_string().contains("is truncated"));
        elf[40..48].fill(0);
        elf[60..62].fill(0);
        fs::write(&path, &elf).unwrap();
        assert_eq!(Program::of(Some(&path)).unwrap().arch, "aarch64");
        fs::write(&path, [&elf[..], b"3.9.5-zkctl.0.3.0127.0.0.1"].concat()).unwrap();
        assert_eq!(Program::of(Some(&path)).unwrap().version(), "0.3.0");
        fs::write(&path, [b"#!/bin/sh\n", MARK].concat()).unwrap();
        assert_eq!(Program::of(Some(&path)).unwrap().arch, std::env::consts::ARCH);
        fs::write(&path, "#!/bin/sh\n").unwrap();
        assert!(Program::of(Some(&path)).unwrap_err().to_string().ends_with("this is not a zkctl binary"));
        fs::remove_file(path).unwrap();
    }
}

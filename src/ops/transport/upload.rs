//! Uploads a binary or archive to a host. It is named by version and checksum, verified by SHA-256, test-run if it is zkctl,
//! and only then renamed into place.
//!
//! Each host has one copy, in `BASE/.zkctl/programs/RELEASE`. The nodes' releases are installed from it, and it serves as the
//! agent.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use memchr::memmem;
use sha2::{Digest, Sha256};
use thiserror::Error;

use super::command::{Command, Input};
use super::ssh::Remote;
use crate::inventory::Engine;

/// A zkctl binary or an Apache ZooKeeper archive to deploy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The release's name: version and checksum prefix.
    pub release: String,
    /// The file on this machine.
    pub file: PathBuf,
    pub sha256: String,
    pub bytes: u64,
    /// The architecture as `uname -m` prints it, or this binary's if the file does not say. Empty for an archive.
    pub arch: String,
    /// The GNU C library that it needs at least, such as `2.34`.
    pub glibc: Option<String>,
    /// Whether it is the running binary, which is sure to understand this release's agent requests.
    pub is_own: bool,
}

/// Why a binary could not be read.
#[derive(Debug, Error)]
#[error("{program}: {error}")]
pub struct ProgramError {
    program: String,
    error: io::Error,
}

impl Program {
    /// A fake x86_64 binary.
    #[cfg(test)]
    pub(crate) fn example() -> Program {
        Program {
            release: "0.1.0-a".into(),
            file: "/zkctl".into(),
            sha256: String::new(),
            bytes: 1,
            arch: "x86_64".into(),
            glibc: Some("2.34".into()),
            is_own: true,
        }
    }

    /// The running binary. Its file is read once.
    pub fn own() -> Result<Arc<Program>, ProgramError> {
        static OWN: OnceLock<Arc<Program>> = OnceLock::new();
        if let Some(own) = OWN.get() {
            return Ok(Arc::clone(own));
        }
        let own = Arc::new(Program::of(None)?);
        Ok(Arc::clone(OWN.get_or_init(|| own)))
    }

    /// Reads a zkctl binary; the running one if none is named.
    pub fn of(program: Option<&Path>) -> Result<Program, ProgramError> {
        let named = program.unwrap_or(Path::new("/proc/self/exe")).to_owned();
        let fail = |error| ProgramError { program: named.display().to_string(), error };
        let mut file = fs::File::open(&named).map_err(fail)?;
        let mut hash = Sha256::new();
        let mut buffer = vec![0; 1 << 20];
        let mut bytes = 0;
        let mut head = Vec::new();
        let (mut is_zkctl, mut tail) = (program.is_none(), Vec::new());
        loop {
            let n = file.read(&mut buffer).map_err(fail)?;
            if n == 0 {
                break;
            }
            // The marker may span two reads.
            tail.extend(&buffer[..n.min(MARK.len())]);
            is_zkctl =
                is_zkctl || [&tail, &buffer[..n]].iter().any(|part| memmem::find(part, MARK).is_some());
            tail = buffer[n.saturating_sub(MARK.len())..n].to_vec();
            bytes += n as u64;
            head.extend(&buffer[..n.min(HEAD.saturating_sub(head.len()))]);
            hash.update(&buffer[..n]);
        }
        if !is_zkctl {
            return Err(fail(io::Error::other("this is no zkctl")));
        }
        let sha256: String = hex::encode(hash.finalize());
        let version = program.and_then(version_of).unwrap_or_else(|| env!("CARGO_PKG_VERSION").into());
        let release = format!("{version}-{}", &sha256[..12]);
        let arch = machine(&head).unwrap_or(std::env::consts::ARCH).to_owned();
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

    /// The binary's path on a host.
    pub fn path_below(&self, base: &str) -> String {
        format!("{base}/.zkctl/programs/{}/zkctl", self.release)
    }

    /// Copies it to a host; nothing is left behind when that fails.
    pub async fn upload(&self, remote: &Remote, base: &str) -> Result<(), String> {
        let file = Engine::of_release(&self.release).profile().package_file;
        let command = Command::script(SCRIPT, [base, &self.release, &self.sha256, file])
            .input(Input::File(self.file.clone()))
            .timeout(Duration::from_secs(600));
        let output = remote.run(command).await.map_err(|e| e.to_string())?;
        if output.is_ok() { Ok(()) } else { Err(output.said()) }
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

/// The version that a binary prints, if it runs on this machine.
fn version_of(program: &Path) -> Option<String> {
    let output = std::process::Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let version = text.lines().next()?.strip_prefix("zkctl ")?.trim();
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+');
    (!version.is_empty() && version.chars().all(plain)).then(|| version.to_owned())
}

/// A string that every zkctl binary contains.
const MARK: &[u8] = b"/conf/zkctl-node.json";

/// How much of a binary is searched for its ELF header and symbol names.
const HEAD: usize = 1 << 20;
/// The `e_machine` field of an ELF header.
const MACHINE: std::ops::Range<usize> = 18..20;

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

/// `$1` the base directory, `$2` the release, `$3` its SHA-256, `$4` the file's name; the content on standard input. Keeps the
/// three newest binaries and the three newest archives. A host that an inventory names in two ways gets two uploads at once.
const SCRIPT: &str = r#"
umask 022
programs="$1/.zkctl/programs"
part="$programs/.$2-$$.part"
fail() { echo "$1" >&2; rm -rf "$part"; exit 65; }
trap 'rm -rf "$part"' HUP INT TERM
mkdir -p "$programs" || exit 73
for old in "$programs"/.*.part; do
  pid=${old##*-}
  [ "$old" != "$part" ] && [ -d "/proc/${pid%.part}" ] || rm -rf "$old"
done
mkdir "$part" || exit 73
cat >"$part/$4" || fail "writing $part/$4 failed"
sum=$(sha256sum <"$part/$4") || fail "sha256sum failed"
sum=${sum%% *}
[ "$sum" = "$3" ] || fail "the upload is corrupt: its SHA-256 is $sum instead of $3"
if [ "$4" = zkctl ]; then
  chmod 755 "$part/zkctl" || fail "chmod failed"
  said=$("$part/zkctl" --version 2>&1 >/dev/null) || fail "the binary does not run on this host ($(uname -sm)): $said"
  "$part/zkctl" host scripts "$part" || fail "the binary could not write its scripts"
fi
rm -rf "$programs/$2"
mv -T "$part" "$programs/$2" || [ -f "$programs/$2/$4" ] || fail "renaming $part failed"
rm -rf "$part"
ls -t "$programs" | while read -r old; do [ ! -f "$programs/$old/$4" ] || echo "$old"; done | tail -n +4 |
  while read -r old; do rm -rf "${programs:?}/$old"; done
"#;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_uploads_to_one_host_do_not_disturb_each_other() {
        use std::process::Stdio;
        const EMPTY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let base = crate::scratch::dir("two-uploads");
        let programs = base.join(".zkctl/programs");
        fs::create_dir_all(programs.join(".left-over.part")).unwrap();
        let start = || {
            let mut command = std::process::Command::new("sh");
            command.args(["-c", SCRIPT, "sh"]).arg(base.join(".")).args(["r", EMPTY, "archive"]);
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
        elf.truncate(4096);
        elf.extend(MARK);
        elf[MACHINE].copy_from_slice(&183u16.to_le_bytes());
        let path = std::env::temp_dir().join(format!("zkctl-elf-{}", std::process::id()));
        fs::write(&path, &elf).unwrap();
        assert_eq!(Program::of(Some(&path)).unwrap().arch, "aarch64");
        fs::write(&path, [b"#!/bin/sh\n", MARK].concat()).unwrap();
        assert_eq!(Program::of(Some(&path)).unwrap().arch, std::env::consts::ARCH);
        fs::write(&path, "#!/bin/sh\n").unwrap();
        assert!(Program::of(Some(&path)).unwrap_err().to_string().ends_with("this is no zkctl"));
        fs::remove_file(path).unwrap();
    }
}

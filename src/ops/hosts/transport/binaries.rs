//! Chooses the zkctl binary for a host: the running one, or one of those that `--binary` or the inventory's `binary` names.
//!
//! That may be a binary, a release archive, or a directory of release archives. Servers get the newest version in a directory,
//! all of them the same.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io, slice};

use super::release_archive::version_and_arch;
use super::upload::{Program, ProgramError};
use crate::base::finding::Finding;
use crate::base::support::locked;
use crate::hosts::agent::protocol::HostFacts;
use crate::inventory::{Connection, Ensemble};

const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");

/// What `read` found last at each path. A plan is made again before every step, and must not change with the files.
static READ: Mutex<BTreeMap<PathBuf, &'static [Arc<Program>]>> = Mutex::new(BTreeMap::new());

/// Why a host can run none of the binaries. `what` is a sentence without its subject, the host.
pub(crate) type Unfit = Box<Finding>;

/// Reads the binaries at a path: at least one, the newest version first. Of a directory's other versions it reads only the
/// running binary's, for agents.
pub(crate) fn read(path: &Path) -> Result<&'static [Arc<Program>], ProgramError> {
    let found = if path.is_dir() { in_directory(path)? } else { vec![Program::of(Some(path))?] };
    // Plans borrow the names of releases for as long as their goal lives.
    let found: &[_] = Vec::from_iter(found.into_iter().map(Arc::new)).leak();
    locked(&READ).insert(path.to_owned(), found);
    Ok(found)
}

fn in_directory(dir: &Path) -> Result<Vec<Program>, ProgramError> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(|error| ProgramError::new(dir, error))?;
    // An archive sorts after the directory that it unpacks to, and takes its place.
    paths.sort();
    let releases: BTreeMap<_, _> =
        paths.iter().filter_map(|path| Some((version_and_arch(path)?, path))).collect();
    let Some(newest) = releases.keys().map(|(version, _)| *version).max_by_key(|version| rank(version))
    else {
        if dir.join("zkctl").is_file() {
            return Ok(vec![Program::of(Some(&dir.join("zkctl")))?]);
        }
        return Err(ProgramError::new(dir, io::Error::other("this directory holds no release archive")));
    };
    let mut found = Vec::new();
    for (&(version, arch), path) in releases.iter().filter(|((v, _), _)| [newest, OWN_VERSION].contains(v)) {
        let file = if path.is_dir() { path.join("zkctl") } else { (*path).clone() };
        let program = Program::of(Some(&file))?;
        if (program.version(), program.arch.as_str()) != (version, usual_name(arch)) {
            let what = format!("despite its name, this is zkctl {} for {}", program.version(), program.arch);
            return Err(ProgramError::new(&file, io::Error::other(what)));
        }
        found.push(program);
    }
    found.sort_by_key(|program| program.version() != newest);
    Ok(found)
}

/// Orders versions: 0.9.0, 0.10.0-rc.1, 0.10.0.
fn rank(version: &str) -> (Vec<u64>, bool, Vec<(u64, &str)>) {
    let version = version.split('+').next().unwrap_or_default();
    let (numbers, label) = version.split_once('-').unwrap_or((version, ""));
    let numbers = numbers.split('.').map(|part| part.parse().unwrap_or(0)).collect();
    (
        numbers,
        label.is_empty(),
        label.split('.').map(|part| (part.parse().unwrap_or(u64::MAX), part)).collect(),
    )
}

/// The name that Linux and Rust have for an architecture. macOS and Debian have others.
fn usual_name(arch: &str) -> &str {
    match arch {
        "arm64" => "aarch64",
        "amd64" => "x86_64",
        other => other,
    }
}

/// The binaries that the ensemble names.
fn named(ensemble: &Ensemble) -> Result<&'static [Arc<Program>], Unfit> {
    let Some(path) = &ensemble.binary else { return Ok(&[]) };
    let known = locked(&READ).get(path).copied();
    known.map_or_else(|| read(path), Ok).map_err(|error| {
        Box::new(Finding::error(
            format!("needs a different zkctl binary: {error}"),
            "correct `binary` in the inventory",
        ))
    })
}

/// The binary for a host's servers. `program` is the running binary if no other is named, else the first that `read` found.
pub(crate) fn server_for<'a>(
    ensemble: &Ensemble,
    program: &'a Arc<Program>,
    host: &HostFacts,
) -> Result<&'a Arc<Program>, Unfit> {
    let named = if program.is_own { &[] } else { named(ensemble)? };
    let all = if named.is_empty() { slice::from_ref(program) } else { named };
    let for_host =
        |other: &&Arc<Program>| other.version() == program.version() && other.arch == usual_name(&host.arch);
    let chosen = all.iter().find(for_host).unwrap_or(program);
    fits(ensemble, chosen, host).map(|()| chosen)
}

/// The agent for a host: the running binary if it runs there, else a named one that is not older. `program` is as for
/// `server_for`.
pub(crate) fn agent_for(
    ensemble: &Ensemble,
    program: &Arc<Program>,
    host: &HostFacts,
) -> Result<Arc<Program>, Unfit> {
    let own = if program.is_own { Ok(Arc::clone(program)) } else { Program::own() };
    let own = own.map_err(|error| {
        Box::new(Finding::error(
            format!("needs this binary, which cannot be read: {error}"),
            "make it readable",
        ))
    })?;
    let runs_own = fits(ensemble, &own, host);
    let mut usable = named(ensemble)
        .unwrap_or_default()
        .iter()
        .filter(|other| rank(other.version()) >= rank(OWN_VERSION) && fits(ensemble, other, host).is_ok());
    // Agents do not report their host's glibc, so the binary that needs the older one is the safer choice.
    let is_safer = |other: &Program| match (&host.glibc, &other.glibc, &own.glibc) {
        (None, Some(theirs), Some(ours)) => rank(theirs) < rank(ours),
        _ => false,
    };
    // The running binary's version comes last.
    if let Some(other) = usable.next_back().filter(|other| runs_own.is_err() || is_safer(other)) {
        return Ok(Arc::new(Program { is_own: true, ..Program::clone(other) }));
    }
    let Err(unfit) = runs_own else { return Ok(own) };
    let Some(other) = named(ensemble)?.first() else { return Err(unfit) };
    let other = server_for(ensemble, other, host)?;
    Err(Box::new(Finding::error(
        format!("{}; {} is too old to act as zkctl's agent on this host", unfit.what, other.file.display()),
        supply(ensemble, OWN_VERSION, &other.arch),
    )))
}

/// Why a host cannot get what it lacks: the agent, or (`for_server`) the binary for a server.
pub(crate) fn obstacle(
    ensemble: &Ensemble,
    program: &Arc<Program>,
    host: &HostFacts,
    for_server: bool,
) -> Option<Finding> {
    if for_server && let Err(unfit) = server_for(ensemble, program, host) {
        return Some(*unfit);
    }
    if host.agent.is_none()
        && let Err(unfit) = agent_for(ensemble, program, host)
    {
        return Some(*unfit);
    }
    None
}

/// Checks a binary against what is known of a host.
fn fits(ensemble: &Ensemble, program: &Program, host: &HostFacts) -> Result<(), Unfit> {
    let arch = if host.arch.is_empty() { &program.arch } else { usual_name(&host.arch) };
    let name = if program.is_own { "this zkctl".into() } else { program.file.display().to_string() };
    let other_binary = || supply(ensemble, program.version(), arch);
    // Remote hosts run Linux, and named binaries are for Linux.
    let is_linux = |is_this_machine: bool| cfg!(target_os = "linux") || !is_this_machine;
    let (what, fix) = match (is_linux(ensemble.connection == Connection::Local), is_linux(program.is_own)) {
        (true, false) => (
            format!("needs a binary for Linux, but {name} is built for another operating system"),
            other_binary(),
        ),
        (false, true) => (
            format!("does not run Linux, but {name} is a Linux binary"),
            "to use the running zkctl binary, omit --binary and remove `binary` from the inventory".into(),
        ),
        _ if arch != program.arch => {
            (format!("has the architecture {arch}, but {name} is built for {}", program.arch), other_binary())
        }
        _ => match (&host.glibc, &program.glibc) {
            (Some(has), Some(needs)) if rank(has) < rank(needs) => (
                format!("has glibc {has}, and {name} needs {needs}"),
                "`make dist` builds a zkctl for older hosts; pass that binary with --binary".into(),
            ),
            _ => return Ok(()),
        },
    };
    Err(Box::new(Finding::error(what, fix)))
}

/// How to provide the binary of a version for an architecture.
fn supply(ensemble: &Ensemble, version: &str, arch: &str) -> String {
    let archive = format!("zkctl-{version}-linux-{arch}.tar.gz");
    match ensemble.binary.as_ref().filter(|path| path.is_dir()) {
        Some(dir) => format!("put {archive} into {}; `make dist` builds it", dir.display()),
        None => format!(
            "build {archive} with `make dist`, and name its directory as `binary: DIR` in the inventory or with --binary"
        ),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use sha2::{Digest, Sha256};

    use super::*;
    use crate::hosts::transport::ssh::Remote;

    pub(crate) const OWN_ARCH: &str = std::env::consts::ARCH;
    pub(crate) const OTHER_ARCH: &str = if cfg!(target_arch = "aarch64") { "x86_64" } else { "aarch64" };

    fn binary(version: &str, arch: &str) -> Vec<u8> {
        let machine = if arch == "aarch64" { 183 } else { 62 };
        let rest = format!("GLIBC_2.17 /conf/zkctl-node.json {version}");
        [&b"\x7fELF\x02\x01"[..], &[0; 12], &[machine, 0], rest.as_bytes()].concat()
    }

    fn tar(path: &str, content: &[u8]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (path, content) in [("README.md", &b"text"[..]), (path, content)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            archive.append_data(&mut header, path, content).unwrap();
        }
        archive.into_inner().unwrap()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        io::Write::write_all(&mut encoder, bytes).unwrap();
        encoder.finish().unwrap()
    }

    /// Writes a release archive with a fake binary, and returns the name of its release.
    pub(crate) fn release(dir: &Path, version: &str, arch: &str) -> String {
        let (name, binary) = (format!("zkctl-{version}-linux-{arch}"), binary(version, arch));
        fs::write(dir.join(format!("{name}.tar.gz")), gzip(&tar(&format!("{name}/zkctl"), &binary))).unwrap();
        format!("{version}-{}", &hex::encode(Sha256::digest(binary))[..12])
    }

    fn ensemble(binary: &Path) -> Ensemble {
        let text = "cluster: c\nnodes: [{name: a, id: 1, host: h}]";
        let (ensemble, _) = crate::inventory::parse("f", text, Path::new("/")).unwrap();
        Ensemble { binary: Some(binary.to_owned()), ..ensemble }
    }

    #[test]
    fn a_release_is_read_in_every_form_that_a_download_takes() {
        const NAME: &str = "zkctl-7.1.0-rc.1-linux-aarch64";
        let binary = binary("7.1.0-rc.1", "aarch64");
        let packed = tar(&format!("{NAME}/zkctl"), &binary);
        let zipped = gzip(&packed);
        let mut flipped = zipped.clone();
        flipped[zipped.len() - 6] ^= 1;
        let (archive, plain) = (format!("{NAME}.tar.gz"), format!("{NAME}.tar"));
        let (unpacked, misnamed) = (format!("{NAME}/zkctl"), archive.replace("aarch64", "x86_64"));
        // The file, its content, the path that is named, and the error.
        let cases: [(&str, &[u8], &str, &str); 15] = [
            (&archive, &zipped, ".", ""),
            (&plain, &packed, ".", ""),
            (&unpacked, &binary, ".", ""),
            (&unpacked, &binary, NAME, ""),
            (&archive, &gzip(&tar("zkctl", &binary)), ".", ""),
            ("download (1)", &zipped, "download (1)", ""),
            (&misnamed, &zipped, ".", "despite its name, this is zkctl 7.1.0-rc.1 for aarch64"),
            (&archive, &zipped[..zipped.len() / 2], ".", "incomplete or corrupt"),
            (&archive, &flipped, ".", "incomplete or corrupt"),
            (&plain, &packed[..3 * 512 + 9], ".", "incomplete or corrupt"),
            (&archive, b"<html>Not Found", ".", "this is not a zkctl binary"),
            (&archive, b"", ".", "this is not a zkctl binary"),
            (&archive, &gzip(&tar("x/other", &binary)), ".", "holds no file named zkctl"),
            (&format!("{archive}.part"), &zipped, ".", "holds no release archive"),
            (&archive, &zipped, "missing", "there is no such file"),
        ];
        let release = format!("7.1.0-rc.1-{}", &hex::encode(Sha256::digest(&binary))[..12]);
        for (file, content, named, error) in cases {
            let dir = crate::base::scratch::dir("release-forms");
            fs::create_dir_all(dir.join(file).parent().unwrap()).unwrap();
            fs::write(dir.join(file), content).unwrap();
            fs::write(dir.join("SHA256SUMS"), "").unwrap();
            match read(&dir.join(named)) {
                Ok(found) => {
                    assert_eq!((&*found[0].release, &*found[0].arch, ""), (&*release, "aarch64", error))
                }
                Err(found) => {
                    assert!(!error.is_empty() && found.to_string().contains(error), "{file}: {found}")
                }
            }
        }
    }

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        let versions = ["0.9.0", "0.10.0-rc.2", "0.10.0-rc.10", "0.10.0", "0.10.1+build", "1.0.0"];
        assert!(versions.is_sorted_by(|a, b| rank(a) < rank(b)));
    }

    #[test]
    fn the_agent_is_the_running_binary_unless_that_may_not_run_there() {
        let dir = crate::base::scratch::dir("agents");
        let own = Arc::new(Program { arch: OWN_ARCH.into(), ..Program::example() });
        let agent = |arch: &str, glibc: Option<&str>| {
            read(&dir).unwrap();
            let host = HostFacts { arch: arch.into(), glibc: glibc.map(Into::into), ..HostFacts::default() };
            let agent = agent_for(&ensemble(&dir), &own, &host).map_err(|unfit| unfit.to_string())?;
            assert!(agent.is_own);
            Ok::<_, String>(agent.release.clone())
        };
        release(&dir, "0.1.0", OTHER_ARCH);
        assert!(
            agent(OTHER_ARCH, None)
                .unwrap_err()
                .contains("is too old to act as zkctl's agent on this host; put zkctl-")
        );
        let newer = release(&dir, "99.0.0", OTHER_ARCH);
        assert_eq!(agent(OTHER_ARCH, None), Ok(newer));
        let [here, there] = [OWN_ARCH, OTHER_ARCH].map(|arch| release(&dir, OWN_VERSION, arch));
        assert_eq!(agent(OTHER_ARCH, None), Ok(there));
        assert_eq!(agent(OWN_ARCH, Some("2.36")), Ok(own.release.clone()));
        assert_eq!([agent(OWN_ARCH, Some("2.17")), agent(OWN_ARCH, None)], [Ok(here.clone()), Ok(here)]);
        assert!(agent("riscv64", None).unwrap_err().contains("linux-riscv64.tar.gz into"));
    }

    #[tokio::test]
    async fn a_host_gets_the_binary_out_of_the_archive() {
        let dir = crate::base::scratch::dir("unpacked-upload");
        let script = b"#!/bin/sh\n# /conf/zkctl-node.json\n";
        fs::write(dir.join("a.tgz"), gzip(&tar("zkctl-7.0.0-linux-x86_64/zkctl", script))).unwrap();
        let program = Program::of(Some(&dir.join("a.tgz"))).unwrap();
        let (remote, base) = (Remote::local(), dir.display().to_string());
        program.upload(&remote, &base).await.unwrap();
        assert_eq!(fs::read(program.path_below(&base)).unwrap(), script);
    }
}

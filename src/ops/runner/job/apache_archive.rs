//! Apache ZooKeeper's archive on the operator's machine: downloaded if the inventory names a URL, verified by SHA-512, and
//! refused if it holds no server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::GzDecoder;
use sha2::{Digest, Sha256, Sha512};

use crate::base::advice::Advice;
use crate::base::durable::{Access, PendingFile};
use crate::base::finding::Finding;
use crate::hosts::transport::Program;
use crate::inventory::{APACHE_RELEASE, Apache};
use zkctl_proto::text::Kind;

fn refused(what: String, fix: impl Into<Advice>) -> Box<Finding> {
    Box::new(Finding::error(what, fix))
}

/// Reads the archive that an inventory names. `downloading` is called before a download begins.
pub(super) fn read(apache: &Apache, downloading: impl FnOnce(&str)) -> Result<Program, Box<Finding>> {
    let archive = apache.archive.as_deref().unwrap_or_default();
    let is_url = archive.contains("://");
    let file = if is_url { cached(archive) } else { PathBuf::from(archive) };
    if is_url && !is_known(&file, apache) {
        downloading(archive);
        download(archive, &file, apache.sha512.is_none())?;
    }
    let bytes = fs::read(&file).map_err(|error| {
        let fix = "download apache-zookeeper-VERSION-bin.tar.gz, and name it as `apache: { archive: ... }` in the inventory";
        refused(format!("{}: {error}", file.display()), fix)
    })?;
    let expected = expected_sum(&file, apache)?.ok_or_else(|| {
        let fix = format!(
            "download {}.sha512 from the same place and put it beside the archive, or write `apache: {{ sha512: ... }}`",
            file.file_name().unwrap_or_default().to_string_lossy()
        );
        refused(format!("{}: its SHA-512 is not known", file.display()), fix)
    })?;
    let found = hex::encode(Sha512::digest(&bytes));
    if found != expected {
        let what = format!("{}: its SHA-512 is {found} instead of {expected}", file.display());
        return Err(refused(what, "it is corrupt or the wrong file; download it again"));
    }
    let version = version(&bytes).map_err(|error| match error {
        NoServer::Source(version) => refused(
            format!("{} is the source archive of Apache ZooKeeper, which holds no server", file.display()),
            format!("name apache-zookeeper-{version}-bin.tar.gz"),
        ),
        NoServer::Other(why) => refused(
            format!("{} is not an archive of Apache ZooKeeper: {why}", file.display()),
            "name its -bin.tar.gz",
        ),
    })?;
    let sha256 = hex::encode(Sha256::digest(&bytes));
    Ok(Program {
        release: format!("{APACHE_RELEASE}{version}-{}", &sha256[..12]),
        file,
        sha256,
        bytes: bytes.len() as u64,
        arch: String::new(),
        glibc: None,
        is_own: false,
    })
}

/// The cache path of a download.
fn cached(url: &str) -> PathBuf {
    let home = || std::env::home_dir().unwrap_or_default().join(".cache");
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let name = url.rsplit('/').find(|part| !part.is_empty()).unwrap_or("archive");
    cache.unwrap_or_else(home).join("zkctl").join(name)
}

/// Whether the cached file exists and has the expected checksum.
fn is_known(file: &Path, apache: &Apache) -> bool {
    let expected = expected_sum(file, apache).ok().flatten();
    fs::read(file).is_ok_and(|bytes| Some(hex::encode(Sha512::digest(bytes))) == expected)
}

fn beside(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".sha512");
    PathBuf::from(name)
}

/// The inventory's checksum, else the one beside the archive.
fn expected_sum(file: &Path, apache: &Apache) -> Result<Option<String>, Box<Finding>> {
    apache.sha512.clone().map_or_else(|| sum_beside(file), |sum| Ok(Some(sum)))
}

/// The checksum in the `.sha512` file beside an archive; `None` if there is no such file. Its digits may be grouped, and come
/// before or after the archive's name.
fn sum_beside(file: &Path) -> Result<Option<String>, Box<Finding>> {
    let path = beside(file);
    let fix = "download the checksum file again from the same place as the archive, \
     or write `apache: { sha512: ... }`";
    let text = match fs::File::open(&path).and_then(|opened| Kind::Other.read(opened)) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(refused(format!("{}: {error}", path.display()), fix)),
    };
    let is_sum = |word: &&str| word.chars().all(|c| c.is_ascii_hexdigit());
    let sum: String = text.as_str().split_whitespace().filter(is_sum).collect();
    if sum.len() != 128 {
        return Err(refused(format!("{} holds no SHA-512 of 128 hexadecimal digits", path.display()), fix));
    }
    Ok(Some(sum.to_lowercase()))
}

/// Downloads an archive, and optionally its `.sha512`, with curl, which knows the operator's proxies and certificates.
fn download(url: &str, to: &Path, with_sum: bool) -> Result<(), Box<Finding>> {
    let fix =
        "download the archive by hand, and name the file as `apache: { archive: ... }` in the inventory";
    let failed = |why: String| refused(format!("downloading {url} failed: {why}"), fix);
    let directory = to.parent().unwrap_or(Path::new("/"));
    fs::create_dir_all(directory).map_err(|error| failed(format!("{}: {error}", directory.display())))?;
    let sum = with_sum.then(|| (format!("{url}.sha512"), beside(to)));
    for (url, to) in [Some((url.to_owned(), to.to_owned())), sum].into_iter().flatten() {
        let unwritten = |error| failed(format!("{}: {error}", to.display()));
        let pending = PendingFile::new(&to, Access::Default).map_err(unwritten)?;
        let mut curl = Command::new("curl");
        curl.args(["--fail", "--location", "--silent", "--show-error", "--output"])
            .arg(pending.path())
            .arg(&url);
        let output = curl.output().map_err(|error| failed(format!("curl: {error}")))?;
        if !output.status.success() {
            return Err(failed(format!("{url}: {}", String::from_utf8_lossy(&output.stderr).trim())));
        }
        pending.replace().map_err(unwritten)?;
    }
    Ok(())
}

/// Why there is no server in a file.
#[derive(Debug, PartialEq, Eq)]
enum NoServer {
    /// It is the source archive of this version.
    Source(String),
    Other(String),
}

/// The version of the server in an archive, by the name of its jar.
fn version(archive: &[u8]) -> Result<String, NoServer> {
    let other = |error: std::io::Error| NoServer::Other(error.to_string());
    let mut archive = tar::Archive::new(GzDecoder::new(archive));
    let (mut version, mut has_script, mut source) = (None, false, None);
    for entry in archive.entries().map_err(other)? {
        let path = entry.map_err(other)?.path().map_err(other)?.to_string_lossy().into_owned();
        let (top, path) = path.split_once('/').unwrap_or_default();
        has_script |= path == "bin/zkServer.sh";
        let jar = path.strip_prefix("lib/").unwrap_or(path).strip_prefix("zookeeper-");
        let jar = jar.and_then(|name| name.strip_suffix(".jar"));
        version =
            version.or(jar.filter(|name| name.starts_with(|c: char| c.is_ascii_digit())).map(str::to_owned));
        if path == "pom.xml" || path == "build.xml" {
            source = Some(top.trim_start_matches("apache-").trim_start_matches("zookeeper-").to_owned());
        }
    }
    let is_plain =
        |version: &String| version.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-'));
    match (version.filter(is_plain), source) {
        (Some(version), _) if has_script => Ok(version),
        (_, Some(source)) => Err(NoServer::Source(source)),
        _ => Err(NoServer::Other("it has no bin/zkServer.sh or no lib/zookeeper-VERSION.jar".into())),
    }
}

/// Writes a fake archive of this version, and its `.sha512`, into a directory.
#[cfg(test)]
pub(crate) fn example(directory: &Path, version: &str) -> PathBuf {
    let file = directory.join(format!("apache-zookeeper-{version}-bin.tar.gz"));
    let bytes = tests::archive("x", &["bin/zkServer.sh", &format!("lib/zookeeper-{version}.jar")]);
    fs::write(beside(&file), hex::encode(Sha512::digest(&bytes))).unwrap();
    fs::write(&file, bytes).unwrap();
    file
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    pub(super) fn archive(top: &str, files: &[&str]) -> Vec<u8> {
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for file in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(1);
            header.set_mode(0o644);
            archive.append_data(&mut header, format!("{top}/{file}"), &b"x"[..]).unwrap();
        }
        archive.into_inner().unwrap().finish().unwrap()
    }

    const BIN: [&str; 4] = ["README.md", "bin/zkServer.sh", "lib/netty-4.1.jar", "lib/zookeeper-3.9.6.jar"];

    #[test]
    fn a_source_archive_is_told_from_one_with_a_server() {
        assert_eq!(version(&archive("apache-zookeeper-3.9.6-bin", &BIN)), Ok("3.9.6".into()));
        let source = [
            "pom.xml",
            "bin/zkServer.sh",
            "zookeeper-server/src/main/resources/lib/findbugs-annotations.jar",
        ];
        assert_eq!(
            version(&archive("apache-zookeeper-3.7.0", &source)),
            Err(NoServer::Source("3.7.0".into()))
        );
        assert!(matches!(version(&archive("x", &["a"])), Err(NoServer::Other(_))));
        assert!(matches!(version(b"no archive"), Err(NoServer::Other(_))));
    }

    #[test]
    fn an_archive_counts_only_with_its_sha_512() {
        let place = crate::base::scratch::dir("archive");
        let file = place.join("apache-zookeeper-3.9.6-bin.tar.gz");
        let bytes = archive("apache-zookeeper-3.9.6-bin", &BIN);
        fs::write(&file, &bytes).unwrap();
        let apache = Apache { archive: Some(file.display().to_string()), ..Apache::default() };
        let read = |apache: &Apache| read(apache, |_| panic!("nothing is downloaded"));
        assert!(read(&apache).unwrap_err().what.ends_with("its SHA-512 is not known"));

        let sum = hex::encode(Sha512::digest(&bytes));
        let groups: Vec<String> =
            sum.as_bytes().chunks(8).map(|c| String::from_utf8_lossy(c).to_uppercase()).collect();
        let name = "apache-zookeeper-3.9.6-bin.tar.gz";
        let line = format!("\u{feff}{sum}  {name}\r\n");
        let utf16: Vec<u8> = line.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bad, why) in [(&utf16[..99], "save it as UTF-8"), (&b"<html>Not Found"[..], "holds no SHA-512")]
        {
            fs::write(beside(&file), bad).unwrap();
            let what = read(&apache).unwrap_err().what;
            assert!(what.contains(".tar.gz.sha512") && what.contains(why), "{what}");
        }
        let texts = [format!("{sum}  {name}\n"), format!("{name}: {}\n", groups.join(" ")), line];
        let latin1 = [sum.as_bytes(), b"  t\xe9l\xe9charg\xe9.tar.gz"].concat();
        for text in texts.map(String::into_bytes).into_iter().chain([utf16, latin1]) {
            fs::write(beside(&file), text).unwrap();
            assert!(read(&apache).unwrap().release.starts_with("apache-3.9.6-"));
        }
        let other = Apache { sha512: Some("0".repeat(128)), ..apache.clone() };
        assert!(read(&other).unwrap_err().what.contains(&format!("its SHA-512 is {sum} instead of 000")));

        let source = archive("apache-zookeeper-3.7.0", &["pom.xml", "bin/zkServer.sh"]);
        fs::write(&file, &source).unwrap();
        let refused =
            read(&Apache { sha512: Some(hex::encode(Sha512::digest(&source))), ..apache }).unwrap_err();
        assert!(
            refused.what.contains("is the source archive")
                && refused.fix.text() == "name apache-zookeeper-3.7.0-bin.tar.gz"
        );
    }
}

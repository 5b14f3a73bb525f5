//! Finds out which file a path with non-ASCII characters in zoo.cfg names.
//!
//! Java reads zoo.cfg as Latin-1. So for `données` in a UTF-8 file, Apache ZooKeeper keeps its data in `donnÃ©es`, while
//! the operator may have made `données`. The spelling that exists is used. The caller provides the directory listings.

use std::ffi::OsString;
use std::fs::ReadDir;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::draft::Draft;
use super::error::Problem;
use super::properties::Properties;
use crate::format::files::{SnapshotName, parse};
use crate::text::{Text, latin1};

type ListDir = fn(PathBuf) -> io::Result<ReadDir>;

/// `value` as it must be written in a properties file so that Java reads it unchanged, whatever the file's encoding.
pub fn escaped(value: &str) -> String {
    let escape = |(at, unit): (usize, u16)| match u8::try_from(unit) {
        Ok(b'\\') => r"\\".to_owned(),
        Ok(b' ') if at == 0 => r"\ ".to_owned(),
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    value.encode_utf16().enumerate().map(escape).collect()
}

impl Draft {
    /// Gives each path the spelling under which it exists on this machine. Call it before myid and the dynamic file are
    /// read, with the bytes of the zoo.cfg and `std::fs::read_dir`.
    ///
    /// # Errors
    /// Two spellings of a directory hold a database, or the one that does has a name that is not UTF-8.
    pub fn find_paths(&mut self, zoo_cfg: &[u8], list: ListDir) -> Result<(), Problem> {
        let Draft { config, warnings, as_it_looks, .. } = self;
        let read = |text: &str| Properties::parse(&config.file, text).unwrap_or_default();
        let finder = Finder {
            file: &config.file,
            java: read(&encoding_rs::mem::decode_latin1(zoo_cfg)),
            visible: read(&latin1(Text::decode(zoo_cfg).unwrap_or_default().as_str())),
            list,
        };
        let mut find = |key: &str, path: Option<&mut String>, is_read_by_apache: bool| {
            let Some(path) = path else { return Ok(()) };
            finder
                .respell(key, path, is_read_by_apache && !*as_it_looks)
                .map(|warning| warnings.extend(warning))
        };
        find("dataDir", Some(&mut config.data_dir), true)?;
        find("dataLogDir", Some(&mut config.data_log_dir), true)?;
        find("dynamicConfigFile", config.dynamic_config_file.as_mut(), true)?;
        find("oraclePath", config.oracle_path.as_mut(), true)?;
        for (side, tls) in [("ssl", &mut config.tls.clients), ("ssl.quorum", &mut config.tls.servers)] {
            for (name, store) in [("keyStore", &mut tls.key_store), ("trustStore", &mut tls.trust_store)] {
                find(&format!("{side}.{name}.location"), Some(&mut store.location), true)?;
                find(&format!("{side}.{name}.passwordPath"), Some(&mut store.password_path), true)?;
            }
        }
        find("java.security.auth.login.config", config.logins.jaas_file.as_mut(), false)?;
        find("java.security.krb5.conf", config.properties.get_mut("java.security.krb5.conf"), false)?;
        find("zkctl.session.keyFile", config.zkctl.session_key_file.as_mut(), false)
    }
}

/// Two readings of one zoo.cfg, and the file system to compare them with.
struct Finder<'a> {
    file: &'a str,
    java: Properties,
    /// As an editor shows it.
    visible: Properties,
    list: ListDir,
}

/// What exists of one spelling. The greatest is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Evidence {
    has_database: bool,
    has_my_id: bool,
    has_version_2: bool,
    /// Zero or less: how many directories or files of the path are missing.
    completeness: isize,
}

impl Finder<'_> {
    /// Changes `path`, the value of `key`, to the spelling that exists. Returns a warning if the readings differ.
    fn respell(
        &self,
        key: &str,
        path: &mut String,
        is_read_by_apache: bool,
    ) -> Result<Option<Problem>, Problem> {
        let (Some(java), Some(visible)) = (self.java.get(key), self.visible.get(key)) else {
            return Ok(None);
        };
        let problem = |reason: String| Problem::in_file(self.file, reason).at(java.line).key(key);
        let (java, visible) = (java.value.as_str(), visible.value.as_str());
        if java.is_ascii() {
            return Ok(None);
        }
        let first = if is_read_by_apache { java } else { path.as_str() };
        let mut spellings = [first, path.as_str(), visible.trim(), visible, java].map(PathBuf::from).to_vec();
        spellings.extend(in_other_locales(java));
        let mut found: Vec<_> = spellings.into_iter().map(|path| (self.evidence(&path), path)).collect();
        // The sort is stable: where nothing decides, the first spelling is used.
        found.sort_by_key(|(evidence, _)| std::cmp::Reverse(*evidence));
        let best = &found[0].1;
        let is_rival = |other: &Path| other != best && self.version_2(other) != self.version_2(best);
        if let Some((_, other)) =
            found.iter().find(|(evidence, other)| evidence.has_database && is_rival(other))
        {
            let reason = format!(
                "both `{}` and `{}` hold a database. This line could refer to either directory, because \
                 Java reads the file as Latin-1",
                best.display(),
                other.display()
            );
            let [best, other] = [best, other].map(|path| escaped(&path.to_string_lossy()));
            return Err(problem(reason).fix(format!(
                "write {key}={best} or {key}={other}, or move one of the two directories away"
            )));
        }
        let Some(best) = best.to_str() else {
            let reason = format!("`{}` exists, but its name is not UTF-8", best.display());
            return Err(problem(reason).fix(format!("rename it to `{}`", visible.trim())));
        };
        *path = best.to_owned();
        let reason = match (best == java, best == visible) {
            (true, true) => return Ok(None),
            (false, _) if !is_read_by_apache => return Ok(None),
            (true, false) => {
                format!("`{best}` is used, not `{visible}`, because Java reads this file as Latin-1")
            }
            (false, _) => format!("`{best}` is used, but Apache ZooKeeper reads this line as `{java}`"),
        };
        Ok(Some(problem(reason).fix(format!("write {key}={}, which is unambiguous", escaped(best)))))
    }

    fn evidence(&self, path: &Path) -> Evidence {
        let names = |dir: PathBuf| -> Vec<String> {
            let entries = (self.list)(dir).into_iter().flatten().map_while(Result::ok);
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
        };
        let is_missing = |path: &&Path| {
            let error = (self.list)(path.to_path_buf()).err().map(|error| error.kind());
            !path.as_os_str().is_empty()
                && matches!(error, Some(ErrorKind::NotFound | ErrorKind::InvalidFilename))
        };
        let is_of_database =
            |name: &String| parse(name, "log").is_some() || SnapshotName::parse(name).is_some();
        Evidence {
            has_database: names(path.join("version-2")).iter().any(is_of_database),
            has_my_id: names(path.into()).iter().any(|name| name == "myid"),
            has_version_2: self.version_2(path).is_some(),
            completeness: -(path.ancestors().take_while(is_missing).count() as isize),
        }
    }

    /// Device and inode of a directory's `version-2`. They are equal if one spelling is a link to the other.
    fn version_2(&self, dir: &Path) -> Option<(u64, u64)> {
        let mut entries = (self.list)(dir.into()).ok()?.map_while(Result::ok);
        let meta = entries.find(|entry| entry.file_name() == "version-2")?.metadata().ok()?;
        Some((meta.dev(), meta.ino()))
    }
}

/// The names that a JVM makes of `path` if its locale is not UTF-8: in a Latin-1 locale, and in the C locale.
fn in_other_locales(path: &str) -> [PathBuf; 2] {
    [0xff, 0x7f].map(|last: u8| {
        let byte = |unit: u16| u8::try_from(unit).ok().filter(|byte| *byte <= last).unwrap_or(b'?');
        OsString::from_vec(path.encode_utf16().map(byte).collect()).into()
    })
}

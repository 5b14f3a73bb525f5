//! Loading the library, its configuration file, and keytabs.

use std::ffi::OsStr;
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::error::{Cause, Error};
use super::ffi::{self, Api, Krb5, Usage};
use super::krb5_conf::{LocalFiles, Reading};

/// The system's GSSAPI library, loaded.
#[derive(Clone, Copy)]
pub struct Library(pub(crate) &'static Api);

impl fmt::Debug for Library {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Library")
    }
}

impl Library {
    /// Loads the library. `krb5_conf` replaces `KRB5_CONFIG` and /etc/krb5.conf for the whole process, so a process can name only one.
    pub fn load(krb5_conf: Option<&Path>) -> Result<Library, Error> {
        let api = ffi::load()?;
        if let Some(path) = krb5_conf {
            configure(path)
                .map_err(|why| Error::new(Cause::Configuration, format!("{}: {why}", path.display())))?;
        }
        Ok(Library(api))
    }

    /// The default realm as Java reads it from krb5.conf, since identities depend on it. If Java finds none, the library's.
    pub fn default_realm(self) -> Result<String, Error> {
        let krb5 = Krb5::new(self.0)?;
        let files = std::env::var("KRB5_CONFIG").unwrap_or_else(|_| "/etc/krb5.conf".into());
        let java =
            Reading::of_java(files.split(':').next().unwrap_or_default(), &LocalFiles).unwrap_or_default();
        match java.get(&["libdefaults", "default_realm"])[..] {
            [realm] if !realm.is_empty() => Ok(realm.to_owned()),
            _ => krb5.default_realm(),
        }
    }

    /// Checks that a keytab, or the default one, can be read and has a key, for `principal` if one is named. Asks no KDC.
    /// Returns the name by which the library knows it.
    pub fn checked_keytab(self, path: Option<&Path>, principal: Option<&str>) -> Result<Vec<u8>, Error> {
        // This also finds the faults of krb5.conf, which GSSAPI's own errors do not attribute to it.
        let krb5 = Krb5::new(self.0)?;
        let name = match path {
            Some(path) => [b"FILE:", path.as_os_str().as_bytes()].concat(),
            None => krb5.default_keytab()?,
        };
        let file = name.strip_prefix(b"FILE:").map(OsStr::from_bytes);
        let shown = file.unwrap_or(OsStr::from_bytes(&name)).display();
        match file.map(|file| first_byte(file.as_ref())) {
            None | Some(Ok(Some(5))) => Ok(()),
            Some(Ok(_)) => Err("the file is not a keytab".to_owned()),
            Some(Err(why)) => Err(why),
        }
        .map_err(|why| Error::new(Cause::KeytabUnreadable, format!("{shown}: {why}")))?;
        // This credential accepts no token, so it needs no replay cache.
        match self.0.acquire(principal, Usage::Accept, &[(c"keytab", &name), (c"rcache", b"none:")]) {
            Ok(_) => Ok(name),
            Err(error) => Err(Error::new(error.cause, format!("{shown}: {}", error.detail))),
        }
    }
}

fn configure(path: &Path) -> Result<(), String> {
    static CHOSEN: OnceLock<PathBuf> = OnceLock::new();
    // The library would skip a file that it cannot open.
    first_byte(path)?;
    let path = std::path::absolute(path).map_err(|error| plain(&error))?;
    if path.as_os_str().as_bytes().contains(&b':') {
        return Err("the Kerberos library cannot read a path with a colon".into());
    }
    let chosen = CHOSEN.get_or_init(|| {
        ffi::set_configuration(&path);
        path.clone()
    });
    if *chosen == path { Ok(()) } else { Err(format!("this process already uses {}", chosen.display())) }
}

fn first_byte(path: &Path) -> Result<Option<u8>, String> {
    let mut byte = [0];
    let read = File::open(path).and_then(|mut file| file.read(&mut byte)).map_err(|error| plain(&error))?;
    Ok((read == 1).then_some(byte[0]))
}

/// The system's text for an error, without its number.
pub(crate) fn plain(error: &io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}

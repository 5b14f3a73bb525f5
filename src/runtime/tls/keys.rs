//! Keys and certificates of one kind of connections. When their files change, they are read again.

use crate::clock;
use crate::failure::{ServeFailure, refuse};
use crate::logging;
use crate::threading::lock;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};
use zkctl_proto::config::{ServerConfig, TlsSettings, TlsUse};
use zkctl_proto::text::Kind;
use zkctl_proto::time::rfc3339;
use zkctl_security::{Revocations, Secrets, explain};

/// How often the files are looked at, at most.
pub(super) const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// When each certificate in use expires, in seconds since 1970, by kind of connection.
static ENDS: Mutex<BTreeMap<&str, u64>> = Mutex::new(BTreeMap::new());

/// Seconds until the first certificate expires.
pub(crate) fn certificate_left_s() -> Option<u64> {
    let first = *lock(&ENDS).values().min()?;
    Some(first.saturating_sub(now()))
}

fn now() -> u64 {
    clock::since_1970().as_secs()
}

/// Refuses to replace a certificate with one that is not valid yet, or has expired.
fn check_time(valid: Option<&Range<u64>>, now: u64) -> Result<(), String> {
    let Some(valid) = valid.filter(|valid| !valid.contains(&now)) else { return Ok(()) };
    let [from, until, now] = [valid.start, valid.end, now].map(rfc3339);
    Err(format!("the new certificate is valid from {from} to {until}, but this host's clock reads {now}"))
}

fn note_end(of: &'static str, secrets: &Secrets) {
    if let Some(until) = secrets.valid.as_ref().map(|valid| valid.end) {
        lock(&ENDS).insert(of, until);
        tracing::info!("the certificate for {of} is valid until {}", rfc3339(until));
    }
}

#[derive(Debug)]
pub(crate) struct Keys {
    pub(super) settings: TlsSettings,
    /// For the log: whose connections these are.
    of: &'static str,
    loaded: Mutex<LoadedKeys>,
}

/// Inode, length and time of a file when it was read. Some file systems have times in whole seconds.
type Stamp = (u64, u64, SystemTime);

#[derive(Debug)]
struct LoadedKeys {
    secrets: Secrets,
    revocations: Revocations,
    /// How often new files have been taken.
    reloads: u64,
    files: Vec<Option<Stamp>>,
    /// Why these files were not taken.
    problem: Option<String>,
    looked_at: Instant,
}

impl Keys {
    pub(crate) fn for_use(config: &ServerConfig, purpose: TlsUse) -> Result<Arc<Keys>, ServeFailure> {
        let of = match purpose {
            TlsUse::FromClients | TlsUse::AsClient => "clients",
            TlsUse::FromServers => "servers",
            TlsUse::ToServers => "connections to servers",
        };
        Keys::load(&config.file, purpose.prefix(), &purpose.settings(config), of)
    }

    /// Reads the files of these settings, whose names begin with `prefix`.
    pub(crate) fn load(
        zoo_cfg: &str,
        prefix: &str,
        settings: &TlsSettings,
        of: &'static str,
    ) -> Result<Arc<Keys>, ServeFailure> {
        let files = stamps(settings);
        let (secrets, revocations) =
            read(settings).map_err(|e| refuse(format!("{zoo_cfg}: {prefix}*: {e}")))?;
        note_end(of, &secrets);
        let loaded = Mutex::new(LoadedKeys {
            secrets,
            revocations,
            reloads: 0,
            files,
            problem: None,
            looked_at: Instant::now(),
        });
        Ok(Arc::new(Keys { settings: settings.clone(), of, loaded }))
    }

    /// Begins the server's side of a connection.
    pub(crate) fn accept(&self) -> Result<ServerConnection, String> {
        let accept = self.secrets().accept.ok_or("this server has no key")?;
        ServerConnection::new(accept).map_err(|e| explain(&e))
    }

    /// Begins the client's side of a connection to this host.
    pub(crate) fn dial(&self, host: &str) -> io::Result<ClientConnection> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        ClientConnection::new(self.secrets().dial, name).map_err(io::Error::other)
    }

    pub(super) fn secrets(&self) -> Secrets {
        self.present().secrets.clone()
    }

    /// The present revocations, and a number that changes with them.
    pub(super) fn revocations(&self) -> (Revocations, u64) {
        let loaded = self.present();
        (loaded.revocations.clone(), loaded.reloads)
    }

    /// Looks at the files now. Fails if they are not the ones in use.
    pub(super) fn reload(&self) -> Result<(), String> {
        self.not_older_than(Duration::ZERO).problem.clone().map_or(Ok(()), Err)
    }

    fn present(&self) -> MutexGuard<'_, LoadedKeys> {
        self.not_older_than(FILE_CHECK_INTERVAL)
    }

    /// What the files hold. If new ones cannot be read, the old ones stay.
    fn not_older_than(&self, age: Duration) -> MutexGuard<'_, LoadedKeys> {
        let mut loaded = lock(&self.loaded);
        if loaded.looked_at.elapsed() < age {
            return loaded;
        }
        loaded.looked_at = Instant::now();
        let files = stamps(&self.settings);
        if files == loaded.files {
            return loaded;
        }
        loaded.files = files;
        match read(&self.settings).and_then(|new| check_time(new.0.valid.as_ref(), now()).map(|()| new)) {
            Ok((secrets, revocations)) => {
                tracing::info!("new certificates for {}", self.of);
                note_end(self.of, &secrets);
                (loaded.secrets, loaded.revocations, loaded.problem) = (secrets, revocations, None);
                loaded.reloads += 1;
            }
            Err(e) => {
                logging::warn(&format!(
                    "the certificates for {} could not be reloaded, so the previous certificates stay in use: {e}",
                    self.of
                ));
                loaded.problem = Some(e);
            }
        }
        loaded
    }
}

fn read(settings: &TlsSettings) -> Result<(Secrets, Revocations), String> {
    Secrets::load_with_revocations(settings, &|path| {
        let bytes = fs::File::open(path).and_then(|file| Kind::KeyStore.read_bytes(file));
        bytes.map_err(|e| format!("cannot read {path} ({}): {e}", setting_of(settings, path)))
    })
}

/// The end of the name of the setting that names this file.
fn setting_of(settings: &TlsSettings, path: &str) -> &'static str {
    let TlsSettings { key_store, trust_store, .. } = settings;
    match path {
        _ if path == key_store.location => "keyStore.location",
        _ if path == key_store.password_path => "keyStore.passwordPath",
        _ if path == trust_store.location => "trustStore.location",
        _ if path == trust_store.password_path => "trustStore.passwordPath",
        _ => "crlFiles",
    }
}

fn stamps(settings: &TlsSettings) -> Vec<Option<Stamp>> {
    let stores = [&settings.key_store, &settings.trust_store];
    let paths = stores.into_iter().flat_map(|store| [&store.location, &store.password_path]);
    let stamp = |path: &String| {
        fs::metadata(path).and_then(|file| Ok((file.ino(), file.len(), file.modified()?))).ok()
    };
    paths.chain(&settings.crl_files).map(stamp).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If the operator's clock is two days ahead, no server could reach another after the next election.
    #[test]
    fn a_certificate_that_is_not_valid_yet_takes_no_other_ones_place() {
        let valid = 1_795_366_861..1_826_902_861;
        assert_eq!(check_time(None, 0), Ok(()));
        assert_eq!(check_time(Some(&valid), 1_800_000_000), Ok(()));
        let early = check_time(Some(&valid), 1_795_366_860).unwrap_err();
        assert!(early.contains("this host's clock reads 2026-11-22T"), "{early}");
        assert!(check_time(Some(&valid), valid.end).is_err());
    }
}

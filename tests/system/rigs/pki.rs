//! What the tests of certificates share: a directory of them made by `pki.sh`, handshakes in memory, and Java's verdicts.

use harness::paths::{apache_jars, root};
use harness::run_dir::fresh_dir;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use zkctl::config::{Store, StoreKind, TlsSettings};
use zkctl_security::{Secrets, explain};

pub(crate) struct Pki {
    dir: PathBuf,
}

impl Pki {
    /// Runs `script` in a new directory.
    pub(crate) fn make(name: &str, script: &str) -> Pki {
        let pki = Pki { dir: fresh_dir(&format!("{name}-pki")) };
        pki.run(script);
        pki
    }

    pub(crate) fn run(&self, script: &str) {
        let script = format!("set -e\n{}\n{script}", include_str!("../../fixtures/pki.sh"));
        let done = Command::new("bash").args(["-c", &script]).current_dir(&self.dir).output().unwrap();
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    }

    pub(crate) fn path(&self, file: &str) -> String {
        self.dir.join(file).display().to_string()
    }

    pub(crate) fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.path(file)).unwrap()
    }

    pub(crate) fn write(&self, file: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.path(file), bytes).unwrap();
    }

    /// Settings with these PEM files, by their names in the directory.
    pub(crate) fn settings(&self, own: &str, trusted: &str) -> TlsSettings {
        let store =
            |file| Store { location: self.path(file), kind: Some(StoreKind::Pem), ..Store::default() };
        TlsSettings { key_store: store(own), trust_store: store(trusted), ..TlsSettings::default() }
    }

    /// The same as lines of zoo.cfg.
    pub(crate) fn lines(&self, prefix: &str, own: &str, trusted: &str) -> String {
        let (own, trusted) = (self.path(own), self.path(trusted));
        format!(
            "{prefix}keyStore.location={own}\n{prefix}trustStore.location={trusted}\n{prefix}trustStore.type=PEM\n"
        )
    }

    /// The answers of `CertificateJudge.java`, which runs in the directory.
    pub(crate) fn ask_java(&self, questions: impl IntoIterator<Item = String>) -> std::vec::IntoIter<String> {
        let questions: Vec<String> = questions.into_iter().collect();
        self.write("questions", questions.join("\n"));
        let done = Command::new("java")
            .args([
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
                "-XX:-OmitStackTraceInFastThrow",
            ])
            .args(["-cp", &format!("{}/*", apache_jars().display())])
            .arg(root().join("tests/fixtures/CertificateJudge.java"))
            .arg("questions")
            .current_dir(&self.dir)
            .output()
            .unwrap();
        let answers: Vec<String> = String::from_utf8_lossy(&done.stdout).lines().map(str::to_owned).collect();
        assert_eq!(answers.len(), questions.len(), "{}", String::from_utf8_lossy(&done.stderr));
        answers.into_iter()
    }
}

impl Drop for Pki {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

pub(crate) fn load(settings: &TlsSettings) -> Result<Secrets, String> {
    Secrets::load(settings, &|path| std::fs::read(path).map_err(|e| e.to_string()))
}

/// A whole handshake between two sides with these settings. An error is that of the side that ends it.
pub(crate) fn handshake(server: &TlsSettings, client: &TlsSettings) -> Result<(), String> {
    handshake_of(load(server)?.accept.unwrap(), load(client)?.dial)
}

pub(crate) fn handshake_of(server: Arc<ServerConfig>, client: Arc<ClientConfig>) -> Result<(), String> {
    let mut from = Connection::from(ClientConnection::new(client, "localhost".try_into().unwrap()).unwrap());
    let mut to = Connection::from(ServerConnection::new(server).unwrap());
    while from.is_handshaking() || to.is_handshaking() {
        let mut wire = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut wire).unwrap();
        }
        assert!(!wire.is_empty(), "both sides wait");
        let mut rest = &wire[..];
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().map_err(|e| explain(&e))?;
        }
        std::mem::swap(&mut from, &mut to);
    }
    Ok(())
}

//! `zkctl tls`: certificates for clients. And the flags by which other commands use them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use super::everywhere::missing;
use super::operate::Screen;
use super::{out, show};
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::verbs::{self, Context};
use zkctl_proto::config::{Store, TlsSettings};

/// `tls`.
#[derive(Debug, Subcommand)]
pub(super) enum TlsVerb {
    /// Make a key and a certificate for a client
    #[command(after_help = "\
Examples
  zkctl tls client anna
  zkctl shell --server zk1:2181 --ca ca.pem --cert anna.pem")]
    Client {
        /// What servers are to call it
        name: String,
        /// The directory for NAME.pem and ca.pem
        #[arg(long, value_name = "DIR", default_value = ".")]
        to: PathBuf,
    },
    /// List the clients that do not use TLS
    #[command(after_help = "\
`tls: { clients: required }` in the inventory would shut them out.")]
    Check,
}

pub(super) async fn run(context: &Context, wanted: &TlsVerb, screen: &Screen) -> Result<u8, Failure> {
    match wanted {
        TlsVerb::Client { name, to } => client(context, name, to, screen),
        TlsVerb::Check => check(context, screen).await,
    }
}

/// A host with clients that do not use TLS.
#[derive(Default, Serialize)]
struct PlainHost {
    host: String,
    connections: usize,
    nodes: BTreeSet<String>,
}

async fn check(context: &Context, screen: &Screen) -> Result<u8, Failure> {
    let told = verbs::connections(context).await?;
    let code = missing(&told);
    let mut hosts = BTreeMap::<String, PlainHost>::new();
    for connection in told.into_iter().flat_map(|said| said.result.unwrap_or_default()) {
        if connection.tls == Some(false) {
            let host = connection.address.rsplit_once(':').map_or("", |(host, _)| host).to_owned();
            let found =
                hosts.entry(host.clone()).or_insert_with(|| PlainHost { host, ..PlainHost::default() });
            found.connections += 1;
            found.nodes.insert(connection.node);
        }
    }
    let hosts: Vec<PlainHost> = hosts.into_values().collect();
    if screen.json {
        out(&show::json(&json!({ "schema": 1, "without_tls": hosts })));
        return Ok(code);
    }
    for PlainHost { host, connections, nodes } in &hosts {
        let plural = if *connections == 1 { "" } else { "s" };
        let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
        out(&format!("{host}: {connections} connection{plural} without TLS, to {}\n", nodes.join(", ")));
    }
    if hosts.is_empty() && code == 0 {
        out("all clients that are connected now use TLS\n");
    }
    Ok(code)
}

fn client(context: &Context, name: &str, to: &Path, screen: &Screen) -> Result<u8, Failure> {
    let made = zkctl_ops::certificates::client_certificate(context, name)?;
    let (own, authority) = (to.join(format!("{name}.pem")), to.join("ca.pem"));
    write(&own, &made.pem, 0o600)?;
    // It is the same for all clients of the cluster.
    if std::fs::read_to_string(&authority).ok().as_ref() != Some(&made.authority) {
        write(&authority, &made.authority, 0o644)?;
    }
    let (own, authority) = (own.display().to_string(), authority.display().to_string());
    if screen.json {
        out(&show::json(
            &json!({ "schema": 1, "certificate": own, "authority": authority, "subject": made.subject }),
        ));
    } else {
        out(&format!(
            "{own}  its key and certificate, valid for a year; only you can read it\n{authority}  the authority of the servers' \
             certificates\nIn an ACL the client is x509:{}\n",
            made.subject
        ));
    }
    Ok(0)
}

/// Writes a file that is not there yet.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let open = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    open.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => {
            Failure::new(exit::FAILED, format!("{} is there already", path.display()))
                .next("to renew it, remove it first; or name another directory with --to")
        }
        _ => Failure::new(exit::FAILED, format!("{} could not be written: {error}", path.display())),
    })
}

/// The files with which a command speaks TLS with servers.
#[derive(Debug, Args)]
pub(super) struct Files {
    /// Use TLS, and trust the certificates in this file (.pem, .p12 or .jks)
    #[arg(long, value_name = "FILE")]
    pub(super) ca: Option<String>,
    /// Show the certificate in this file, which also holds its key
    #[arg(long, value_name = "FILE", requires = "ca")]
    pub(super) cert: Option<String>,
    /// A file with the password of both
    #[arg(long, value_name = "FILE", requires = "ca")]
    pub(super) cert_password: Option<String>,
}

impl Files {
    /// Reads the files. `None` if TLS is not asked for.
    pub(super) fn load(&self) -> Result<Option<zkctl_client::Tls>, String> {
        let Some(ca) = &self.ca else { return Ok(None) };
        let store = |file: &str| Store {
            location: file.into(),
            password_path: self.cert_password.clone().unwrap_or_default(),
            ..Store::default()
        };
        let settings = TlsSettings {
            trust_store: store(ca),
            key_store: self.cert.as_deref().map(store).unwrap_or_default(),
            ..TlsSettings::default()
        };
        let read = |path: &str| std::fs::read(path).map_err(|e| format!("cannot read {path}: {e}"));
        zkctl_client::Tls::load(&settings, &read).map(Some)
    }
}

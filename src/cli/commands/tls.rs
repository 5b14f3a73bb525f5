//! `zkctl tls`: issues client certificates, and finds clients without TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;

use serde::Serialize;

use super::prelude::*;

/// Make certificates for clients, and find clients without TLS
#[derive(Parser)]
#[command(name = "tls", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl tls client anna
  zkctl tls client billing --to /etc/billing
  zkctl tls check

The inventory needs `tls: auto`. Certificates are valid for a year.")]
pub(super) enum Tls {
    /// Make a key and a certificate for a client
    #[command(after_help = "\
Examples
  zkctl tls client anna
  zkctl shell --server zk1:2181 --ca ca.pem --cert anna.pem")]
    Client {
        /// The client's name in its certificate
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

impl Run for Tls {
    fn run(self, cli: Invocation) -> u8 {
        cli.operate(async |context, screen| match &self {
            Tls::Client { name, to } => client(context, name, to, screen),
            Tls::Check => check(context, screen).await,
        })
    }
}

/// A host with clients that do not use TLS.
#[derive(Default, Serialize)]
struct PlainHost {
    host: String,
    connections: usize,
    nodes: BTreeSet<String>,
}

async fn check(context: &Context, screen: Screen) -> Result<u8, Failure> {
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
        print_json(&json!({ "schema": 1, "without_tls": hosts }));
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

fn client(context: &Context, name: &str, to: &Path, screen: Screen) -> Result<u8, Failure> {
    let made = zkctl_ops::certificates::client_certificate(context, name)?;
    let (own, authority) = (to.join(format!("{name}.pem")), to.join("ca.pem"));
    let is_in_git =
        std::path::absolute(to).is_ok_and(|to| to.ancestors().any(|dir| dir.join(".git").exists()));
    if is_in_git
        && to.is_dir()
        && !own.exists()
        && let Err(error) = zkctl_ops::git_ignore::add(&own)
    {
        err(&format!("warning: git does not ignore {}: {error}\n", own.display()));
    }
    write(&own, &made.pem, 0o600)?;
    // It is the same for all clients of the cluster.
    if std::fs::read_to_string(&authority).ok().as_ref() != Some(&made.authority) {
        write(&authority, &made.authority, 0o644)?;
    }
    let (own, authority) = (own.display().to_string(), authority.display().to_string());
    if screen.json {
        print_json(
            &json!({ "schema": 1, "certificate": own, "authority": authority, "subject": made.subject }),
        );
    } else {
        out(&format!(
            "{own}  its key and certificate, valid for a year; only you can read it\n{authority}  the CA of the servers' \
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

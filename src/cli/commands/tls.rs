//! `zkctl tls`: issues and revokes client certificates, finds clients without TLS, and rotates the CA.

mod check;

use super::prelude::*;
use zkctl_ops::base::durable::{self, Access};
use zkctl_ops::base::pem::is_update_of;
use zkctl_ops::base::planted;
use zkctl_ops::features::certificates::{self, ClientCertificate, RotateOptions, VALID_DAYS};
use zkctl_proto::text::Kind;
use zkctl_proto::time::rfc3339;

/// Make and revoke client certificates, and rotate the CA
#[derive(Parser)]
#[command(name = "tls")]
#[command(after_help = "\
Examples
  zkctl tls client anna
  zkctl tls client billing --to /etc/billing
  zkctl tls check
  zkctl tls revoke anna
  zkctl tls rotate

The inventory needs `tls: auto`. Certificates are valid for a year, unless
`zkctl tls client` gets --days.")]
pub(super) enum Tls {
    /// Make a key and a certificate for a client
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl tls client anna
  zkctl tls client visitor --days 7
  zkctl shell --server zk1:2181 --ca ca.pem --cert anna.pem

The audit log records the name and the expiry of the certificate.")]
    Client {
        /// The client's name in its certificate
        name: String,
        /// The directory for NAME.pem and ca.pem
        #[arg(long, value_name = "DIR", default_value = ".")]
        to: PathBuf,
        /// For how many days the certificate is valid, at most a year
        #[arg(long, value_name = "N", default_value_t = VALID_DAYS)]
        #[arg(value_parser = clap::value_parser!(u64).range(1..=VALID_DAYS))]
        days: u64,
    },
    /// List the clients that do not use TLS, or whose certificate expires soon
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl tls check
  zkctl tls check -o json

Clients without TLS cannot connect once you deploy `tls: { clients: required }`.
A connected client is also listed if its certificate expires within 30 days.")]
    Check,
    /// Shut out a client or a retired node by revoking its certificates
    #[command(after_help = "\
Examples
  zkctl tls revoke anna
  zkctl tls revoke anna --dry-run

The servers close the client's connections, and refuse all existing certificates
for that name. If you later issue a new certificate with `zkctl tls client`, the
servers accept it. The name of a node that was removed, replaced or moved revokes
the key on its old host. The key that a current node uses is never revoked.")]
    Revoke {
        /// The name of the client or node
        name: String,
        #[command(flatten)]
        dry: DryRun,
    },
    /// Replace the CA while the ensemble keeps serving clients
    #[command(after_help = "\
Examples
  zkctl tls rotate
  zkctl tls client anna --to new
  zkctl tls rotate --finish

The command creates a new CA, makes the servers trust both CAs, and reissues the
server certificates. It then lists the clients that still present an old
certificate. Run the command again to resume the rotation or to see that list.
When all clients have new files, --finish drops the old CA.")]
    Rotate {
        /// Drop the old CA
        #[arg(long)]
        finish: bool,
        /// Finish the rotation even if clients may still need the old CA, or begin it even if the old CA's key is lost
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        dry: DryRun,
    },
}

impl Run for Tls {
    fn run(self, cli: Invocation) -> u8 {
        match self {
            Tls::Client { name, to, days } => {
                cli.operate(async |context, screen| client(context, &name, &to, days, screen).await)
            }
            Tls::Check => cli.operate(check::run),
            Tls::Revoke { name, dry } => {
                cli.change(&dry, async |context| certificates::revoke(context, &name, dry.dry_run).await)
            }
            Tls::Rotate { finish, force, dry } => {
                let options = RotateOptions { finish, force, dry_run: dry.dry_run };
                cli.change(&dry, async |context| certificates::rotate(context, options).await)
            }
        }
    }
}

async fn client(context: &Context, name: &str, to: &Path, days: u64, screen: Screen) -> Result<u8, Failure> {
    let made = certificates::client_certificate(context, name, days).await?;
    let (subject, expires) = (&made.subject, rfc3339(made.expires()));
    let (own, authority) = (to.join(format!("{name}.pem")), to.join("ca.pem"));
    let step = format!("issue a client certificate for {subject}, valid until {expires}");
    features::audited(context, None, vec![step], async { save(&made, to, &own, &authority) }).await?;
    let (own, authority) = (own.display().to_string(), authority.display().to_string());
    if screen.json {
        print_json(&json!({
            "schema": 1, "certificate": own, "authority": authority, "subject": subject, "expires": expires
        }));
    } else {
        out(&format!(
            "{own}  the client's key and certificate, valid until {expires}; only you can read it\n{authority}  the CA of the \
             servers' certificates\nIn an ACL the client is x509:{subject}\n"
        ));
    }
    Ok(0)
}

/// Writes the client's file `own` and the CA's file `authority`, which both lie in `to`.
fn save(made: &ClientCertificate, to: &Path, own: &Path, authority: &Path) -> Result<(), Failure> {
    planted::refuse_redirection(to).map_err(|error| unwritten(to, &error))?;
    if let Some(planted) = planted::on_path(to, Path::new("ca.pem")) {
        return Err(
            Failure::new(exit::FAILED, planted.to_string()).next("name a directory of your own with --to")
        );
    }
    // ca.pem is the same for all clients of the cluster. A rotation adds a CA to it, and takes one away.
    let known = match std::fs::File::open(authority).and_then(|file| Kind::KeyStore.read_bytes(file)) {
        Err(error) if error.kind() == std::io::ErrorKind::FileTooLarge => {
            return Err(Failure::new(exit::FAILED, format!("{} {error}", authority.display())));
        }
        known => known.ok(),
    };
    if known.as_ref().is_some_and(|known| !is_update_of(&made.authority, known)) {
        return Err(Failure::new(exit::FAILED, format!("{} already exists and contains a different CA", authority.display()))
            .next("if the cluster no longer has that CA, remove the file first; or name another directory with --to"));
    }
    std::fs::create_dir_all(to).map_err(|error| unwritten(to, &error))?;
    let is_in_git =
        std::path::absolute(to).is_ok_and(|to| to.ancestors().any(|dir| dir.join(".git").exists()));
    if is_in_git
        && !own.exists()
        && let Err(error) = zkctl_ops::base::git_ignore::add(own)
    {
        err(&format!("warning: git does not ignore {}: {error}\n", own.display()));
    }
    write(own, &made.pem, Access::PRIVATE)?;
    if known.is_none() {
        write(authority, &made.authority, Access::Mode(0o644))?;
    } else if known.as_deref() != Some(made.authority.as_bytes()) {
        // Running clients may read it at any moment.
        durable::replace(authority, &made.authority, Access::Mode(0o644))
            .map_err(|error| unwritten(authority, &error))?;
    }
    Ok(())
}

/// Writes a file that is not there yet.
fn write(path: &Path, text: &str, access: Access<'_>) -> Result<(), Failure> {
    durable::create(path, text, access).map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => {
            Failure::new(exit::FAILED, format!("{} is there already", path.display()))
                .next("to renew the certificate, remove the file first; or name another directory with --to")
        }
        _ => unwritten(path, &error),
    })
}

fn unwritten(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(exit::FAILED, format!("{} could not be written: {error}", path.display()))
}

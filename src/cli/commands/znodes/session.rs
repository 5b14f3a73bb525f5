//! The session of one command, its errors, and its output.

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::time::Duration;

use serde_json::Value;

use crate::cli::commands::prelude::*;
use crate::cli::commands::shell::{described, options};
use crate::cli::commands::target::Target;
use zkctl_client::shell::why_no_session;
use zkctl_client::{Authentication, Client, ClientError, ErrorCode, Events, Options, open_authenticated};
use zkctl_data::session_failure;
use zkctl_proto::text::{LAYOUT, escape_control};

/// How long the servers may take to hear that a session ends; they find out by themselves otherwise.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(super) struct Recursion {
    /// Include all descendants of the znode
    #[arg(short = 'R', short_alias = 'r', long)]
    pub(super) recursive: bool,
}

pub(super) struct Session {
    pub(super) client: Client,
    pub(super) events: Events,
    /// What messages call the ensemble.
    pub(super) ensemble: String,
}

impl Session {
    /// Runs a command's work in a session that sees every write that was acknowledged before. Returns the exit code.
    pub(super) fn run(
        cli: &Invocation,
        flags: &ClientFlags,
        work: impl AsyncFnOnce(&mut Session) -> Result<(), Failure>,
    ) -> u8 {
        let target = match flags.list(&cli.globals).and_then(|named| Target::find(cli, flags, named)) {
            Ok(target) => target,
            Err(failure) => return cli.screen.fail(&failure),
        };
        cli.operate(async |_, _| {
            let mut session = Session::open(&target).await?;
            let result = work(&mut session).await;
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, session.client.close()).await;
            result.map(|()| 0)
        })
    }

    async fn open(target: &Target) -> Result<Session, Failure> {
        let Target { name, list, tls, authentication, .. } = target;
        let options = Options { tls: tls.clone(), ..options(None, false) };
        // The identities are added below, where a refusal is an error.
        let without_identities = Authentication { identities: Vec::new(), ..authentication.clone() };
        let (client, events) = open_authenticated(list.clone(), options.clone(), &without_identities);
        if let Err(error) = client.connected(options.open).await {
            let cause = match error {
                ClientError::TimedOut { .. } => why_no_session(list, &options).await,
                _ => None,
            };
            return Err(cause.as_ref().map_or_else(|| session_failure(error), described));
        }
        for (scheme, auth) in authentication.identities.iter().filter_map(|line| line.split_once(':')) {
            client.add_auth(scheme, auth.as_bytes()).await.map_err(session_failure)?;
        }
        client.sync("/").await.map_err(session_failure)?;
        Ok(Session { client, events, ensemble: name.clone() })
    }

    /// Explains the error of a request. `permission` is what the request needs, such as "READ on it".
    pub(super) fn failure(&self, error: ClientError, path: &str, permission: &str) -> Failure {
        let ClientError::Server(code) = error else { return session_failure(error) };
        let failure = |exit, what: &str| Failure::new(exit, format!("{}: {path} {what}", self.ensemble));
        match code {
            ErrorCode::NONODE => failure(exit::NO_ZNODE, "does not exist"),
            ErrorCode::NODEEXISTS => {
                failure(exit::CONFLICT, "exists already").next("`zkctl set` replaces its value")
            }
            ErrorCode::BADVERSION => failure(exit::CONFLICT, "does not have the expected version, and was not changed")
                .next("`zkctl get -o json` shows its value and version; without --if-version, any version is changed"),
            ErrorCode::NOAUTH => {
                failure(exit::FAILED, &format!("is protected: this client lacks the permission {permission}"))
                    .next("pass an identity with --auth, --user, --kerberos or --cert; check any digest password \
                     too, because servers treat a wrong password as a different identity")
            }
            ErrorCode::NOTEMPTY => failure(exit::FAILED, "has children").next("--recursive deletes them too"),
            ErrorCode::NOCHILDRENFOREPHEMERALS => {
                failure(exit::FAILED, "cannot be created, since its parent is an ephemeral")
            }
            ErrorCode::INVALIDACL => failure(exit::FAILED, "cannot have this ACL").next(
                "check the ACL's schemes and ids; the scheme `auth` needs an identity, such as one given with --auth",
            ),
            ErrorCode::QUOTAEXCEEDED => failure(exit::FAILED, "would exceed a hard quota")
                .next("`zkctl shell listquota PATH` shows a quota"),
            ErrorCode::BADARGUMENTS => failure(
                exit::FAILED,
                "was not changed: either the znode is reserved for the servers, or the tree is at its memory limit",
            )
            .next("`zkctl status` shows whether the tree is at its limit"),
            ErrorCode::OPERATIONTIMEOUT => {
                failure(exit::FAILED, "was not changed, since the servers refuse writes")
                    .next("`zkctl status` shows whether disks are full")
            }
            ErrorCode::UNIMPLEMENTED => failure(exit::FAILED, "needs a feature that the server lacks")
                .next("--ttl needs extendedTypesEnabled=true, and `watch` needs ZooKeeper 3.6 or later"),
            _ => session_failure(error),
        }
    }
}

/// Writes bytes to stdout unchanged. A terminal gets control characters escaped, and a whole line. Returns false if the reader
/// has closed the pipe.
pub(super) fn print(bytes: &[u8]) -> Result<bool, Failure> {
    let mut stdout = std::io::stdout().lock();
    let written = if stdout.is_terminal() && !bytes.is_empty() {
        let text = String::from_utf8_lossy(bytes.strip_suffix(b"\n").unwrap_or(bytes));
        writeln!(stdout, "{}", escape_control(&text, LAYOUT))
    } else {
        stdout.write_all(bytes)
    };
    match written.and_then(|()| stdout.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::new(exit::FAILED, format!("writing to standard output: {error}"))),
    }
}

pub(super) fn print_line(line: &str) -> Result<bool, Failure> {
    print(format!("{line}\n").as_bytes())
}

/// Prints the JSON of a command.
pub(super) fn print_result(mut fields: Value) -> Result<(), Failure> {
    fields["schema"] = 1.into();
    print_line(&format!("{fields:#}")).map(drop)
}

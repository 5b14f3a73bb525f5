//! `zkctl set`, `zkctl create` and `zkctl delete`.

use std::time::Duration;

use super::parents::create_parents;
use super::session::{Recursion, Session, print_line, print_result};
use super::value::ValueSource;
use crate::cli::commands::data::{ApplyFlags, delete_subtree};
use crate::cli::commands::prelude::*;
use crate::cli::invocation::time;
use zkctl_client::shell::stat_json;
use zkctl_client::subtree::acl_item;
use zkctl_client::{AclItem, ClientError, CreateMode, ErrorCode, NewZnode};
use zkctl_data::{counted, is_digest_hash, znode_path};

pub(super) const CREATE: &str = "CREATE on its parent";
/// If the connection is lost with a longer value, the error names `jute.maxbuffer`.
const LONG_VALUE: usize = 64 << 10;

#[derive(Args)]
struct Condition {
    /// Make the change only if the znode has this version; `get -o json` shows the current version
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    if_version: Option<i32>,
}

impl Condition {
    fn version(&self) -> i32 {
        self.if_version.unwrap_or(-1)
    }
}

/// Explains the error of a write whose value has `len` bytes.
pub(super) fn write_failure(
    session: &Session,
    error: ClientError,
    (path, len): (&str, usize),
    permission: &str,
) -> Failure {
    if error != ClientError::ConnectionLoss {
        return session.failure(error, path, permission);
    }
    let failure = Failure::new(exit::PARTIAL, format!("{}: {error}", session.ensemble))
        .state(format!("{path} may or may not have been changed"));
    if len <= LONG_VALUE {
        return failure.next("`zkctl get` shows which");
    }
    failure.next(format!(
        "the value has {len} bytes, and servers close the connection if a request exceeds their jute.maxbuffer, by default 1 MB"
    ))
}

/// Set the value of a znode from an argument or a file
#[derive(Parser)]
#[command(name = "set", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl set /app/mode active
  zkctl set /app/config --file config.xml --if-version 3
  gzip -c state.json | zkctl set /app/state

Exit code 12: the znode does not exist; 13: its version does not match
--if-version.")]
pub(crate) struct Set {
    /// The znode
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    source: ValueSource,
    #[command(flatten)]
    condition: Condition,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Set {
    fn run(self, cli: Invocation) -> u8 {
        // An unset variable or a failed command in a pipe must not erase a value.
        let none = || {
            Failure::new(
                exit::USAGE,
                "there is no value: no argument, no --file, and nothing on standard input",
            )
            .state("nothing was changed")
            .next("pass '' for an empty value, or - to accept empty input")
        };
        let path = &self.path;
        let value =
            match cli.refuse_slash("path").and_then(|()| self.source.read(&cli, path)?.ok_or_else(none)) {
                Ok(value) => value,
                Err(failure) => return cli.screen.fail(&failure),
            };
        Session::run(&cli, &self.client, async |session| {
            let stat = session.client.set(path, &value, self.condition.version()).await.map_err(|error| {
                let failure = write_failure(session, error, (path, value.len()), "WRITE on it");
                if failure.exit == exit::NO_ZNODE {
                    failure.next("`zkctl create` makes a new znode")
                } else {
                    failure
                }
            })?;
            let size = counted(value.len() as u64, "byte");
            cli.note(&format!("{}: set {path} ({size}, version {})", session.ensemble, stat.version));
            if cli.screen.json { print_result(json!({ "stat": stat_json(&stat) })) } else { Ok(()) }
        })
    }
}

/// Create a znode, optionally with a value and an ACL
#[derive(Parser)]
#[command(name = "create", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl create -p /app/mode standby
  zkctl create /app/jobs/job- --sequential --file job.json
  zkctl create /app/key --file key.p12 --acl auth::cdrwa --auth digest:anna:pw

The ACL auth::cdrwa gives all permissions to this client's identities, and none
to others. The command prints the path of the new znode. In a loop that reads
standard input, pass '' for an empty value.

Exit code 12: the parent does not exist; 13: the znode exists already.")]
pub(crate) struct Create {
    /// The znode
    #[arg(value_parser = |text: &str| znode_path(text).map(|_| text.to_owned()))]
    path: String,
    #[command(flatten)]
    source: ValueSource,
    /// Create missing parents, with an empty value and the same ACL, which must give this client the permissions c and a. The command also succeeds if the znode already exists,
    /// unless you pass a non-empty value, --acl, --sequential, --container or --ttl
    #[arg(short, long)]
    parents: bool,
    /// The znode's ACL, as SCHEME:ID:PERMISSIONS with the letters cdrwa; by default everyone has all permissions
    #[arg(long, value_name = "ACL", value_delimiter = ',')]
    acl: Vec<String>,
    /// Append a unique sequence number to the name
    #[arg(long)]
    sequential: bool,
    /// Create a container znode, which the servers delete some time after its last child is deleted
    #[arg(long, conflicts_with_all = ["sequential", "ttl"])]
    container: bool,
    /// The time to live, in seconds or as a duration such as 1h. The servers delete the znode if it has no children and has
    /// not changed for this long
    #[arg(long, value_name = "SECONDS", value_parser = time::seconds)]
    ttl: Option<Duration>,
    #[command(flatten)]
    client: ClientFlags,
}

/// The error does not quote the entry, which may hold a password.
fn acl_entry(text: &str) -> Result<AclItem, Failure> {
    let wrong = |what| {
        Failure::new(exit::USAGE, format!("--acl: {what}"))
            .next("to protect a znode by a password, write --acl auth::cdrwa --auth digest:USER:PASSWORD")
    };
    let item = acl_item(text.trim())
        .map_err(|_| wrong("write SCHEME:ID:PERMISSIONS, with the letters c, d, r, w and a"))?;
    if item.scheme == "digest" && !item.id.split_once(':').is_some_and(|(_, hash)| is_digest_hash(hash)) {
        return Err(wrong("a digest id is USER:HASH, and an id without a hash would lock out every client"));
    }
    if text.trim().ends_with(':') {
        return Err(wrong("an entry without permissions allows nothing"));
    }
    Ok(item)
}

impl Create {
    fn mode(&self) -> CreateMode {
        match (self.sequential, self.ttl) {
            _ if self.container => CreateMode::Container,
            (false, None) => CreateMode::Persistent,
            (true, None) => CreateMode::PersistentSequential,
            (false, Some(_)) => CreateMode::PersistentWithTtl,
            (true, Some(_)) => CreateMode::PersistentSequentialWithTtl,
        }
    }

    fn acl_and_value(&self, cli: &Invocation) -> Result<(Vec<AclItem>, Vec<u8>), Failure> {
        // After a slash, the name of a sequential znode is only its number.
        if !self.sequential {
            cli.refuse_slash("path")?;
        }
        let acl = self.acl.iter().map(|text| acl_entry(text)).collect::<Result<_, _>>()?;
        Ok((acl, self.source.read(cli, &self.path)?.unwrap_or_default()))
    }

    /// Returns the path of the znode.
    async fn create(
        &self,
        cli: &Invocation,
        session: &Session,
        new: NewZnode<'_>,
    ) -> Result<String, Failure> {
        let (path, len, ensemble) = (new.path, new.data.unwrap_or_default().len(), &session.ensemble);
        let mut created = session.client.create_znode(new).await;
        if self.parents && created == Err(ClientError::Server(ErrorCode::NONODE)) {
            create_parents(cli, session, path, new.acl).await?;
            created = session.client.create_znode(new).await;
        }
        let may_exist = self.parents && len == 0 && new.acl.is_none() && new.mode == CreateMode::Persistent;
        match created {
            Ok(path) => {
                cli.note(&format!("{ensemble}: created {path} ({})", counted(len as u64, "byte")));
                Ok(path)
            }
            Err(ClientError::Server(ErrorCode::NODEEXISTS)) if may_exist => {
                cli.note(&format!("{ensemble}: {path} exists already, and was not changed"));
                Ok(path.to_owned())
            }
            Err(ClientError::Server(ErrorCode::NODEEXISTS)) if self.sequential => {
                Err(Failure::new(exit::CONFLICT, format!("{ensemble}: the next sequence number for {path} is taken"))
                    .next("if the parent was recovered or copied, repeat the recovery or copy with --only-missing --advance-counters"))
            }
            Err(ClientError::Server(ErrorCode::NONODE)) => {
                Err(Failure::new(exit::NO_ZNODE, format!("{ensemble}: the parent of {path} does not exist"))
                    .next("--parents creates it"))
            }
            Err(error) => Err(write_failure(session, error, (path, len), CREATE)),
        }
    }
}

impl Run for Create {
    fn run(self, cli: Invocation) -> u8 {
        let (acl, value) = match self.acl_and_value(&cli) {
            Ok(both) => both,
            Err(failure) => return cli.screen.fail(&failure),
        };
        let new = NewZnode {
            path: &self.path,
            data: Some(&value),
            acl: (!acl.is_empty()).then_some(&acl),
            mode: self.mode(),
            ttl_ms: self.ttl.map_or(0, |ttl| ttl.as_millis() as i64),
        };
        Session::run(&cli, &self.client, async |session| {
            let path = self.create(&cli, session, new).await?;
            if cli.screen.json { print_result(json!({ "path": path })) } else { print_line(&path).map(drop) }
        })
    }
}

/// Delete a znode, or a whole subtree with -R
#[derive(Parser)]
#[command(name = "delete", mut_arg("recursive", |arg| arg.conflicts_with("if_version")))]
#[command(mut_arg("dry_run", |arg| arg.requires("recursive").conflicts_with("if_version")))]
#[command(after_help = "\
Examples
  zkctl delete /app/mode --if-version 3
  zkctl delete -R /app --dry-run
  zkctl delete -R /app

With -R, zkctl counts the znodes and asks for confirmation. It saves the znodes
before deleting them, and prints the command that restores them. `zkctl recover`
finds a deleted znode in the txn logs.

Exit code 12: the znode does not exist; 13: its version does not match
--if-version.")]
pub(crate) struct Delete {
    /// The znode
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    recursion: Recursion,
    #[command(flatten)]
    condition: Condition,
    #[command(flatten)]
    apply: ApplyFlags,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Delete {
    fn run(self, cli: Invocation) -> u8 {
        let path = self.path;
        // Below a chroot, the servers would allow it.
        if path == "/" {
            return cli
                .screen
                .fail(&Failure::new(exit::USAGE, "/ cannot be deleted").next("name a znode below it"));
        }
        if let Err(failure) = cli.refuse_slash("path") {
            return cli.screen.fail(&failure);
        }
        if self.recursion.recursive {
            delete_subtree(&cli, self.client, path, &self.apply)
                .unwrap_or_else(|failure| cli.screen.fail(&failure))
        } else {
            Session::run(&cli, &self.client, async |session| {
                let deleted = session.client.delete(&path, self.condition.version()).await;
                deleted.map_err(|error| write_failure(session, error, (&path, 0), "DELETE on its parent"))?;
                cli.note(&format!("{}: deleted {path}", session.ensemble));
                if cli.screen.json { print_result(json!({ "done": true })) } else { Ok(()) }
            })
        }
    }
}

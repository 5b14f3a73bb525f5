//! `zkctl recover`.

use jiff::Timestamp;

use super::sources::{Common, Connect};
use super::transfer::{WriteFlags, recover};
use crate::cli::commands::prelude::*;
use crate::cli::commands::restore::{announced, zxid};
use crate::cli::invocation::time;
use zkctl_data::{Recovery, counted, znode_path};
use zkctl_ops::features::backup::recent::{RecentDeletion, RecentDeletions, recent_deletions};
use zkctl_proto::zxid::Zxid;

/// The flags that mean nothing without a path.
const NEED_PATH: [&str; 11] = [
    "to_zxid",
    "to_time",
    "prune",
    "prune_root",
    "keep_unreadable",
    "only_missing",
    "advance_counters",
    "no_advance_counters",
    "values",
    "no_undo",
    "dry_run",
];

/// Bring back deleted znodes or overwritten values
#[derive(Parser)]
#[command(name = "recover", mut_arg("server", |arg| arg.hide(true)))]
#[command(group = clap::ArgGroup::new("with_path").args(NEED_PATH).multiple(true).requires("path"))]
#[command(after_help = "\
Examples
  zkctl recover
  zkctl recover /app
  zkctl recover /app/config --to-time 10m
  zkctl recover /app --to-time 10m --only-missing --dry-run

Without a path, the command lists the deletions of the last day, largest first,
each with the command that undoes it. With a path, it brings back that subtree
as it was before its last deletion. With --to-time or --to-zxid, it brings back
the values, ACLs and deleted znodes of that moment; newer znodes stay.

The command reads the txn logs on the hosts, so it needs an inventory. It shows
its plan and asks for confirmation. It stops at a znode that another client has
changed since the plan was made. Before it replaces values, it saves them and
prints the command that restores them. To undo the recovery of a whole deleted
subtree, use `zkctl delete --recursive`.")]
pub(crate) struct Recover {
    /// The znode that was deleted or overwritten, or an ancestor of several with --to-time
    #[arg(value_parser = znode_path)]
    path: Option<String>,
    /// Leave out what was written after this time, such as 2026-12-17T10:00:00Z; local time unless a zone
    /// is given. Also accepts seconds since
    /// 1970, or a duration before now such as 1h30m
    #[arg(long, value_name = "TIME", value_parser = time::instant)]
    to_time: Option<Timestamp>,
    /// Leave out what was written after this zxid
    #[arg(long, value_name = "ZXID", value_parser = zxid, conflicts_with = "to_time")]
    to_zxid: Option<Zxid>,
    /// Show only txns since this time (local time unless a zone is given). A duration such as 2h means that long ago
    #[arg(long, value_name = "TIME", value_parser = time::instant, conflicts_with = "path")]
    since: Option<Timestamp>,
    #[command(flatten)]
    write: WriteFlags,
    #[command(flatten)]
    connect: Connect,
}

impl Run for Recover {
    fn run(self, cli: Invocation) -> u8 {
        let lacks_inventory = cli.globals.inventory.is_none() && default_inventory::lacks_default_inventory();
        if lacks_inventory || self.connect.client.server.is_some() {
            let failure = Failure::new(
                exit::USAGE,
                "recover reads the txn logs on the hosts, so it needs an inventory, and cannot use --server",
            )
            .next(
                "name an inventory with -i. If you have no inventory, `zkctl data copy DATA_DIR \
                 zk://HOST:2181/PATH --before-delete` reads a server's dataDir",
            );
            return cli.screen.fail(&failure);
        }
        let Some(path) = self.path else { return list(&cli, self.since) };
        if let Err(failure) = cli.refuse_slash("path") {
            return cli.screen.fail(&failure);
        }
        let has_moment = self.to_zxid.is_some() || self.to_time.is_some();
        let recovery = if has_moment { Recovery::AtMoment } else { Recovery::BeforeDeletion };
        recover(&cli, &Common::of_past(self.to_zxid, self.to_time, self.connect), path, &self.write, recovery)
            .unwrap_or_else(|failure| cli.screen.fail(&failure))
    }
}

fn list(cli: &Invocation, since: Option<Timestamp>) -> u8 {
    // A script whose variable for the path is empty must not take the list for a recovery.
    if cli.globals.yes {
        let failure = Failure::new(exit::USAGE, "recover --yes needs the path of a znode");
        return cli.screen.fail(&failure.next("without --yes, `zkctl recover` lists the recent deletions"));
    }
    cli.operate(async |context, screen| {
        let list = recent_deletions(context, announced("--since", since)).await?;
        if screen.json {
            let RecentDeletions { node, since, deletions, more } = list;
            print_json(&json!({ "schema": 1, "node": node, "since": since, "deletions": deletions, "more": more }));
        } else {
            out(&table(&list));
            cli.note(
                "--since chooses another period. To undo all deletions and overwrites in a subtree at once, run `zkctl recover /PATH --to-time 10m`",
            );
        }
        Ok(0)
    })
}

fn table(RecentDeletions { node, since, deletions, more }: &RecentDeletions) -> String {
    if deletions.is_empty() {
        return format!("the txn logs of {node} have no deletion since {since}\n");
    }
    let row = |znodes: &str, time: &str, session: &str, command: &str| {
        format!("{znodes:>7}  {time:20}  {session:18}  {command}\n")
    };
    let mut text = format!("deletions since {since}, from the txn logs of {node}\n");
    text += &row("ZNODES", "DELETED", "SESSION", "COMMAND");
    for RecentDeletion { znodes, time, session, command, .. } in deletions {
        text += &row(&znodes.to_string(), time, session, command.text());
    }
    if *more > 0 {
        text += &format!("and {}, none of them larger\n", counted(*more, "more deletion"));
    }
    text
}

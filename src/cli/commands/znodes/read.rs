//! `zkctl ls` and `zkctl get`.

use super::session::{Recursion, Session, print, print_line, print_result};
use crate::cli::commands::prelude::*;
use zkctl_client::shell::{data_json, stat_json};
use zkctl_client::subtree::path::absolute;
use zkctl_client::subtree::{DEFAULT_RATE, Detail, Walk};
use zkctl_client::{ClientError, ErrorCode};
use zkctl_data::znode_path;

pub(super) const READ: &str = "READ on it";

/// List the children of a znode
#[derive(Parser)]
#[command(name = "ls", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl ls /
  zkctl ls -R /app --server zk1:2181

The command prints one name per line. With -R, it prints full paths. Exit code
12: the znode does not exist.")]
pub(crate) struct Ls {
    /// The znode
    #[arg(default_value = "/", value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    recursion: Recursion,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Ls {
    fn run(self, cli: Invocation) -> u8 {
        let cli = cli.reading_znodes();
        Session::run(&cli, &self.client, async |session| {
            if self.recursion.recursive {
                return list_subtree(session, &self.path, cli.screen).await;
            }
            let listed = session.client.children_watched(&self.path, false).await;
            let (mut names, stat) = listed.map_err(|error| session.failure(error, &self.path, READ))?;
            names.sort_unstable();
            if cli.screen.json {
                return print_result(json!({ "children": names, "stat": stat_json(&stat) }));
            }
            print(names.iter().flat_map(|name| [name, "\n"]).collect::<String>().as_bytes()).map(drop)
        })
    }
}

/// Like ls(1), it goes on after a znode that it cannot read, and fails at the end.
async fn list_subtree(session: &Session, top: &str, screen: Screen) -> Result<(), Failure> {
    let failed = |error| session.failure(error, top, READ);
    let mut walk =
        Walk::new(&session.client, top, Detail { data: false, acl: false }, DEFAULT_RATE).map_err(failed)?;
    let (mut paths, mut unreadable, mut exists) = (Vec::new(), None, false);
    while let Some(znode) = walk.next().await.map_err(failed)? {
        let path = absolute(top, &znode.path);
        if znode.hidden.is_some() {
            unreadable.get_or_insert_with(|| path.clone());
        }
        if znode.path.is_empty() {
            exists = true;
        } else if screen.json {
            paths.push(path);
        } else if !print_line(&path)? {
            return Ok(());
        }
    }
    match unreadable {
        Some(path) => Err(session.failure(ClientError::Server(ErrorCode::NOAUTH), &path, READ)),
        None if !exists => Err(failed(ClientError::Server(ErrorCode::NONODE))),
        None if screen.json => print_result(json!({ "paths": paths })),
        None => Ok(()),
    }
}

/// Print the value of a znode
#[derive(Parser)]
#[command(name = "get", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl get /app/config > config.xml
  zkctl get /app/config -o json | jq .stat.version
  zkctl get /app/key --auth digest:anna:secret

If the output is a file or a pipe, only the raw bytes of the value are written.
Exit code 12: the znode does not exist.")]
pub(crate) struct Get {
    /// The znode
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Get {
    fn run(self, cli: Invocation) -> u8 {
        let cli = cli.reading_znodes();
        Session::run(&cli, &self.client, async |session| {
            let read = session.client.get_data(&self.path, false).await;
            let (data, stat) = read.map_err(|error| session.failure(error, &self.path, READ))?;
            if cli.screen.json {
                let (key, data) = data_json(data.as_deref());
                return print_result(json!({ key: data, "stat": stat_json(&stat) }));
            }
            print(&data.unwrap_or_default()).map(drop)
        })
    }
}

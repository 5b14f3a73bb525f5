//! `zkctl watch`.

use super::read::READ;
use super::session::{Recursion, Session, print, print_line};
use crate::cli::commands::prelude::*;
use zkctl_client::shell::data_json;
use zkctl_client::{ClientError, ErrorCode, Event, Stat, WatchMode};
use zkctl_data::{session_failure, znode_path};
use zkctl_proto::wire::reply::EventKind;

/// Print the changes of a znode as they happen
#[derive(Parser)]
#[command(name = "watch", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl watch /app/config --with-value
  zkctl watch -R /app -o json
  zkctl watch /app/ready -n 1

Each line has an event and a path. The events are created, changed, deleted and,
without -R, children. The znode need not exist yet.

Servers do not resend events that were missed while the connection was lost. In
that case the command prints a warning. After reconnecting, it reports missed
changes only for the named znode itself.")]
pub(crate) struct Watch {
    /// The znode
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    recursion: Recursion,
    /// Exit after printing this many updates
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// After `created` and `changed`, read and print the znode's value, which may be newer than the event
    #[arg(long)]
    with_value: bool,
    #[command(flatten)]
    client: ClientFlags,
}

/// The events that lead from one state of a znode to a later one.
fn events_between(before: Option<Stat>, after: Option<Stat>) -> Vec<EventKind> {
    match (before, after) {
        (Some(before), Some(after)) if before.czxid == after.czxid => {
            let data = (before.mzxid != after.mzxid).then_some(EventKind::DataChanged);
            data.into_iter()
                .chain((before.pzxid != after.pzxid).then_some(EventKind::ChildrenChanged))
                .collect()
        }
        _ => {
            before.map(|_| EventKind::Deleted).into_iter().chain(after.map(|_| EventKind::Created)).collect()
        }
    }
}

impl Run for Watch {
    fn run(self, cli: Invocation) -> u8 {
        let cli = cli.reading_znodes();
        Session::run(&cli, &self.client, async |session| self.watch(&cli, session).await)
    }
}

impl Watch {
    async fn watch(&self, cli: &Invocation, session: &mut Session) -> Result<(), Failure> {
        let (client, top) = (session.client.clone(), &self.path);
        let mode =
            if self.recursion.recursive { WatchMode::PersistentRecursive } else { WatchMode::Persistent };
        client.add_watch(top, mode).await.map_err(|error| session.failure(error, top, READ))?;
        // Without the permission to read, no event would ever come.
        let mut seen = match client.get(top).await {
            Ok((_, stat)) => Some(stat),
            Err(ClientError::Server(ErrorCode::NONODE)) => None,
            Err(error) => return Err(session.failure(error, top, READ)),
        };
        let absence = if seen.is_none() { ", which does not exist yet" } else { "" };
        cli.note(&format!("{}: watching {top}{absence}", session.ensemble));
        let (mut printed, mut has_gap) = (0, false);
        while let Some(event) = session.events.recv().await {
            let (kinds, path) = match client.event_without_chroot(event) {
                Event::Fired { kind, path, .. } => {
                    if path == *top && session.events.is_empty() {
                        let now = client.exists(top).await.unwrap_or(seen);
                        // After another event, this state may be one from behind a gap.
                        seen = if session.events.is_empty() { now } else { seen };
                    }
                    (vec![kind], path)
                }
                Event::Disconnected { server } => {
                    err(&format!(
                        "warning: lost {server}; changes may be missed until another server answers\n"
                    ));
                    has_gap = true;
                    continue;
                }
                Event::Connected { server, .. } if has_gap => {
                    let now = client.exists(top).await.unwrap_or(seen);
                    cli.note(&format!("watching again at {server}"));
                    let mut kinds = events_between(std::mem::replace(&mut seen, now), now);
                    kinds.retain(|kind| mode == WatchMode::Persistent || *kind != EventKind::ChildrenChanged);
                    (kinds, top.clone())
                }
                Event::AuthFailed { scheme } => {
                    return Err(Failure::new(
                        exit::FAILED,
                        format!("a server refuses this client's {scheme} identity"),
                    ));
                }
                _ => continue,
            };
            for kind in kinds {
                printed += 1;
                if !self.print_event(session, cli.screen, kind, &path).await? || Some(printed) == self.count {
                    return Ok(());
                }
            }
        }
        Err(session_failure(ClientError::Closed))
    }

    /// Returns false if the reader has closed the pipe.
    async fn print_event(
        &self,
        session: &Session,
        screen: Screen,
        kind: EventKind,
        path: &str,
    ) -> Result<bool, Failure> {
        let (word, has_value) = match kind {
            EventKind::Created => ("created", true),
            EventKind::DataChanged => ("changed", true),
            EventKind::Deleted => ("deleted", false),
            EventKind::ChildrenChanged => ("children", false),
        };
        // The znode may be gone already.
        let read =
            if self.with_value && has_value { session.client.get_data(path, false).await.ok() } else { None };
        if screen.json {
            let mut line = json!({ "schema": 1, "event": word, "path": path });
            if let Some((data, _)) = read {
                let (key, data) = data_json(data.as_deref());
                line[key] = data;
            }
            return print_line(&line.to_string());
        }
        let mut lines = format!("{word} {path}\n").into_bytes();
        if let Some((data, _)) = read {
            lines.extend(data.unwrap_or_default());
            lines.push(b'\n');
        }
        print(&lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_during_a_lost_connection_is_reported() {
        use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
        let stat = |czxid, mzxid, pzxid| Some(Stat { czxid, mzxid, pzxid, ..Stat::default() });
        assert_eq!(events_between(stat(1, 1, 1), stat(1, 1, 1)), []);
        assert_eq!(events_between(stat(1, 1, 1), stat(1, 2, 3)), [DataChanged, ChildrenChanged]);
        assert_eq!(events_between(stat(1, 1, 1), stat(4, 4, 4)), [Deleted, Created]);
        assert_eq!(events_between(None, stat(4, 4, 4)), [Created]);
    }
}

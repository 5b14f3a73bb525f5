//! What the shell says of errors and events: Apache ZooKeeper's words, and what to do next where that helps.

use super::command::{COMMANDS, Request, Spec, UsageError, find, options_of};
use super::failure::{Failure, exit};
use crate::{ClientError, ErrorCode, Event, WatchKind};
use zkctl_proto::container::advice;
use zkctl_proto::wire::reply::EventKind;

const UNKNOWN_OUTCOME: &str = "the command may or may not have been carried out";

/// The path in error messages about a request.
fn subject(request: &Request) -> &str {
    match request {
        Request::AddWatch { path, .. }
        | Request::Create { path, .. }
        | Request::Delete { path, .. }
        | Request::DeleteAll { path, .. }
        | Request::DelQuota { path, .. }
        | Request::Du { path, .. }
        | Request::Get { path, .. }
        | Request::GetAcl { path, .. }
        | Request::AllChildren { path }
        | Request::Ephemerals { path }
        | Request::ListQuota { path }
        | Request::Ls { path, .. }
        | Request::LsAll { path, .. }
        | Request::RemoveWatches { path, .. }
        | Request::Set { path, .. }
        | Request::SetAcl { path, .. }
        | Request::SetAclAll { path, .. }
        | Request::SetQuota { path, .. }
        | Request::Stat { path, .. }
        | Request::Sync { path } => path,
        Request::AddAuth { .. } | Request::Config { .. } | Request::Reconfig { .. } | Request::WhoAmI => "",
    }
}

pub(super) fn failure(error: &ClientError, request: &Request) -> Failure {
    let path = subject(request);
    match error {
        ClientError::Server(code) => refused(*code, path, request),
        ClientError::Path(why) => Failure::new(exit::FAILED, why.clone()),
        ClientError::ConnectionLoss => {
            let failure = Failure::new(exit::PARTIAL, keeper("ConnectionLoss", path));
            failure.state(&format!("the connection was lost before the answer came; {UNKNOWN_OUTCOME}"))
        }
        ClientError::TimedOut { ms, last } => {
            let what = format!("no server could be reached within {} s ({last})", ms.div_ceil(1000));
            Failure::new(exit::PARTIAL, what).state("no request was sent to any server")
        }
        ClientError::Refused(why) => Failure::new(exit::FAILED, why.clone()).state("nothing was changed"),
        ClientError::Expired => Failure::new(exit::FAILED, keeper("Session expired", path)),
        ClientError::Closed => {
            Failure::new(exit::FAILED, "Not connected").next("`connect` opens a session again")
        }
        ClientError::Malformed(_) => Failure::new(exit::FAILED, error.to_string()).state(UNKNOWN_OUTCOME),
    }
}

/// The state after a command for a subtree has failed that had changed so many znodes.
pub(super) fn partly_done(request: &Request, changed: usize, error: &ClientError) -> String {
    let verb = if matches!(request, Request::DeleteAll { .. }) { "deleted" } else { "changed the ACL of" };
    let unanswered = match error {
        ClientError::ConnectionLoss | ClientError::Malformed(_) => {
            ", and possibly more: the outcome of its last request is unknown"
        }
        _ => "",
    };
    let plural = if changed == 1 { "" } else { "s" };
    format!("before the error, the command {verb} {changed} znode{plural}{unanswered}")
}

/// These servers close even a connection that asks for `srvr`.
pub(super) fn crowded(servers: &[String]) -> Failure {
    let what = format!(
        "connections to {} are closed at once; this machine's address may have reached the maxClientCnxns limit",
        servers.join(", ")
    );
    Failure::new(exit::PARTIAL, what)
        .state("no request was sent to any server")
        .next("`ss -tnp` shows which local programs hold connections; stop one of those programs, or raise maxClientCnxns")
}

pub(super) fn closed_behind_ssh(servers: &[String]) -> Failure {
    let what = format!(
        "connections through ssh to {} are closed at once; the servers may be stopped",
        servers.join(", ")
    );
    Failure::new(exit::PARTIAL, what).state("no request was sent to any server").next(
        "`zkctl status` shows whether they are stopped or have reached maxClientCnxns, and `zkctl start` starts them",
    )
}

/// These servers run, and too few others do.
pub(super) fn no_quorum(servers: &[String]) -> Failure {
    let (servers, run) =
        (servers.join(", "), if servers.len() == 1 { "runs, but has" } else { "run, but have" });
    let what = format!(
        "the ensemble has no quorum: {servers} {run} no leader, since too few voters reach each other"
    );
    let fix = advice(
        "`zkctl status` shows which servers are missing, and `zkctl start` starts the stopped servers",
        "start the containers of the other servers; their logs show what is missing",
    );
    Failure::new(exit::PARTIAL, what).state("no request was sent to any server").next(format!(
        "{fix}. With readonlymode.enabled=true on the servers, `zkctl shell --read-only` can still read"
    ))
}

/// Apache ZooKeeper's name of an error that has no message of its own.
fn name_of(code: ErrorCode) -> String {
    match code {
        ErrorCode::RECONFIGDISABLED => "Reconfig is disabled".into(),
        ErrorCode::NOWATCHER => "No such watcher".into(),
        ErrorCode::UNIMPLEMENTED => "Unimplemented".into(),
        ErrorCode::AUTHFAILED => "AuthFailed".into(),
        ErrorCode::MARSHALLINGERROR => "MarshallingError".into(),
        ErrorCode::SESSIONEXPIRED => "Session expired".into(),
        other => other.to_string(),
    }
}

fn keeper(code: &str, path: &str) -> String {
    match path {
        "" => format!("KeeperErrorCode = {code}"),
        _ => format!("KeeperErrorCode = {code} for {path}"),
    }
}

fn refused(code: ErrorCode, path: &str, request: &Request) -> Failure {
    let arguments = if let Request::Reconfig { list, .. } = request { list.to_string() } else { path.into() };
    let what = match code {
        ErrorCode::NONODE => format!("Node does not exist: {path}"),
        ErrorCode::NOCHILDRENFOREPHEMERALS => format!("Ephemerals cannot have children: {path}"),
        ErrorCode::NODEEXISTS => format!("Node already exists: {path}"),
        ErrorCode::NOTEMPTY => format!("Node not empty: {path}"),
        ErrorCode::NOTREADONLY => format!("Not a read-only call: {path}"),
        ErrorCode::INVALIDACL => format!("Acl is not valid : {path}"),
        ErrorCode::NOAUTH => format!("Insufficient permission : {path}"),
        ErrorCode::BADARGUMENTS => format!("Arguments are not valid : {arguments}"),
        ErrorCode::BADVERSION => format!("version No is not valid : {path}"),
        ErrorCode::QUOTAEXCEEDED => format!("Quota has exceeded : {path}"),
        ErrorCode::RECONFIGINPROGRESS => {
            "Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)".into()
        }
        ErrorCode::NEWCONFIGNOQUORUM => {
            "No quorum of new config is connected and up-to-date with the leader of last \
             commmitted config - try invoking reconfiguration after new servers are connected and synced"
                .into()
        }
        other => keeper(&name_of(other), path),
    };
    with_advice(Failure::new(exit::FAILED, what), code, path, request)
}

/// Says what to do about a refusal, where that is known.
fn with_advice(failure: Failure, code: ErrorCode, path: &str, request: &Request) -> Failure {
    match (code, request) {
        (ErrorCode::NONODE, Request::Create { .. }) => failure.next("create its parent first"),
        (ErrorCode::NOTEMPTY, Request::Delete { .. }) => {
            failure.next(format!("`deleteall {path}` deletes the znode and everything below it"))
        }
        (ErrorCode::NOTEMPTY, Request::DeleteAll { .. }) => {
            failure.next("other clients are changing this tree; run the command again to delete the rest")
        }
        (ErrorCode::RECONFIGDISABLED, _) => failure.next(advice(
            "set reconfigEnabled=true on every server, or change the members with `zkctl add` and `remove`",
            "set reconfigEnabled=true on every server; under the Helm chart, change `replicas` instead",
        )),
        (ErrorCode::BADARGUMENTS | ErrorCode::MARSHALLINGERROR, Request::Reconfig { list, .. }) => {
            failure.next(list.rules())
        }
        (ErrorCode::NOAUTH, Request::Reconfig { .. }) => failure.next(
            "run `addauth` with the super user's password, or grant yourself the `w` permission with `setAcl /zookeeper/config`",
        ),
        (ErrorCode::NOAUTH, Request::DeleteAll { .. }) => failure.next(
            "deleting a znode needs `d` in its parent's ACL, and this applies to each znode of the subtree; \
             `addauth digest USER:PASSWORD` adds an identity",
        ),
        (ErrorCode::NOAUTH, Request::DelQuota { .. } | Request::SetQuota { .. } | Request::ListQuota { .. }) => failure.next(
            "the ACLs of /zookeeper/quota and its subtree apply; `addauth digest USER:PASSWORD` adds an identity",
        ),
        (ErrorCode::NOAUTH, _) => {
            // The parent's ACL decides who may create and delete.
            let of_parent = matches!(
                request,
                Request::Create { .. } | Request::Delete { .. }
            );
            let parent =
                path.rsplit_once('/').map_or("/", |(parent, _)| if parent.is_empty() { "/" } else { parent });
            let (path, what) =
                if of_parent { (parent, "may create and delete children of that znode") } else { (path, "has permission") };
            failure.next(format!(
                "`getAcl {path}` shows who {what}; `addauth digest USER:PASSWORD` adds an identity"
            ))
        }
        (ErrorCode::INVALIDACL, _) => {
            failure.next("write scheme:id:perms; to use the `auth` scheme, first authenticate with `addauth`")
        }
        (ErrorCode::UNIMPLEMENTED, Request::Create { ttl_ms: 1.., .. }) => {
            failure.next("znodes with a TTL need extendedTypesEnabled=true on every server")
        }
        (ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH, _) => failure.next(
            "these servers answer only authenticated clients (enforce.auth.enabled): first run `addauth digest \
             USER:PASSWORD`, or for SASL start the shell with --kerberos or --user",
        ),
        (ErrorCode::AUTHFAILED, _) => {
            failure.next("the server does not know this scheme, or refuses the user or password")
        }
        _ => failure,
    }
}

pub(super) fn wrong(wrong: &UsageError) -> Failure {
    match wrong {
        UsageError::Unknown(name, nearest) => {
            let failure = Failure::new(exit::USAGE, format!("Command not found: {name}"));
            // A likeness of spelling is no reason to delete something.
            match nearest.filter(|near| !near.starts_with("del")) {
                _ if name == "rmr" => failure.next("`deleteall` deletes a znode and everything below it"),
                Some(nearest) => failure.next(format!("did you mean {nearest}? `help` lists the commands")),
                None => failure.next("`help` lists the commands"),
            }
        }
        UsageError::Usage(name, why) => {
            let usage = find(name).map(usage).unwrap_or_default();
            Failure::new(exit::USAGE, format!("{name}: {why}\n{usage}"))
        }
    }
}

fn usage(spec: &Spec) -> String {
    format!("{} {}", spec.name, spec.usage).trim_end().to_owned()
}

/// What `help` prints: every command, or one with its options.
pub(super) fn help(name: Option<&str>) -> Result<String, Failure> {
    let Some(name) = name else {
        let width = COMMANDS.iter().map(|spec| usage(spec).len()).max().unwrap_or(0);
        let line = |spec: &Spec| format!("  {:width$}  {}\n", usage(spec), spec.about);
        return Ok(COMMANDS.iter().map(line).collect());
    };
    let spec = find(name).map_err(|unknown| wrong(&unknown))?;
    let options = options_of(spec.name).iter().map(|(option, about)| format!("  {option:14}  {about}\n"));
    Ok(format!("{}\n{}\n{}", usage(spec), spec.about, options.collect::<String>()))
}

/// Describes a watch event as Apache ZooKeeper does; `None` for a session event.
pub(super) fn watch_event(event: &Event) -> Option<String> {
    let (kind, path, zxid) = match event {
        Event::Fired { kind, path, zxid } => {
            let kind = match kind {
                EventKind::Created => "NodeCreated",
                EventKind::Deleted => "NodeDeleted",
                EventKind::DataChanged => "NodeDataChanged",
                EventKind::ChildrenChanged => "NodeChildrenChanged",
            };
            (kind, path, *zxid)
        }
        Event::Removed { kind, path } => {
            let kind = match kind {
                WatchKind::Data => "DataWatchRemoved",
                WatchKind::Children => "ChildWatchRemoved",
                _ => "PersistentWatchRemoved",
            };
            (kind, path, -1)
        }
        _ => return None,
    };
    Some(watcher("SyncConnected", kind, path, zxid))
}

/// Format of events in Apache ZooKeeper.
fn watcher(state: &str, kind: &str, path: &str, zxid: i64) -> String {
    format!("\nWATCHER::\n\nWatchedEvent state:{state} type:{kind} path:{path} zxid: {zxid}\n")
}

/// Describes a session event as Apache ZooKeeper does; `None` for a watch event.
pub(super) fn apache_session_event(event: &Event) -> Option<String> {
    let state = match event {
        Event::Connected { read_only: true, .. } => "ConnectedReadOnly",
        Event::Connected { .. } => "SyncConnected",
        Event::Disconnected { .. } => "Disconnected",
        Event::Expired { .. } => "Expired",
        Event::AuthFailed { .. } => "AuthFailed",
        Event::Fired { .. } | Event::Removed { .. } => return None,
    };
    Some(state_event(state))
}

/// The event that Apache ZooKeeper prints when a session reaches this state.
pub(super) fn state_event(state: &str) -> String {
    watcher(state, "None", "null", -1)
}

/// Describes a session event for people; `None` for a watch event.
pub(super) fn session_event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Connected { server, session, read_only } => {
            let read_only = if *read_only { ", which only answers reads" } else { "" };
            format!("connected to {server}{read_only} (session {session:#x})\n")
        }
        Event::Disconnected { server } => format!("lost {server}; trying the next server\n"),
        Event::Expired { session, read_only: true } => {
            format!("read-only session {session:#x} has ended; opening a new one\n")
        }
        Event::Expired { session, read_only: false } => format!(
            "session {session:#x} has expired, and its ephemeral znodes were deleted; opening a new session\n"
        ),
        // The client does not go on without SASL, and each command says why.
        Event::AuthFailed { scheme } if scheme == "sasl" => return None,
        Event::AuthFailed { scheme } => {
            format!("the server refuses this client's {scheme} identity; continuing without that identity\n")
        }
        Event::Fired { .. } | Event::Removed { .. } => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::reconfig::NewMembers;
    use super::*;

    #[test]
    fn refusals_are_in_the_originals_words() {
        let get = Request::Sync { path: "/a".into() };
        for (code, wanted) in [
            (ErrorCode::NONODE, "Node does not exist: /a"),
            (ErrorCode::BADVERSION, "version No is not valid : /a"),
            (ErrorCode::NOWATCHER, "KeeperErrorCode = No such watcher for /a"),
            (ErrorCode(-126), "KeeperErrorCode = error -126 for /a"),
        ] {
            let failure = failure(&ClientError::Server(code), &get);
            assert_eq!((failure.what.as_str(), failure.exit), (wanted, exit::FAILED));
        }
        let lost = failure(&ClientError::ConnectionLoss, &get);
        assert_eq!(
            (lost.what.as_str(), lost.exit),
            ("KeeperErrorCode = ConnectionLoss for /a", exit::PARTIAL)
        );
    }

    /// The client answers with `Expired` only those requests that it has not sent.
    #[test]
    fn the_outcome_is_unknown_if_a_request_was_sent_and_has_no_valid_answer() {
        let request = Request::Sync { path: "/a".into() };
        let malformed = ClientError::from(zkctl_proto::jute::Reader::new(&[]).i32().unwrap_err());
        for (error, is_unknown) in
            [(ClientError::ConnectionLoss, true), (malformed, true), (ClientError::Expired, false)]
        {
            let state = failure(&error, &request).state.unwrap_or_default();
            assert_eq!(state.contains("may or may not have been carried out"), is_unknown, "{error}");
            assert_eq!(partly_done(&request, 1, &error).contains("possibly more"), is_unknown, "{error}");
        }
    }

    #[test]
    fn a_refused_reconfig_names_its_arguments_and_their_rules() {
        let joining =
            |text: &str| NewMembers::Changes { joining: Some(text.into()), leaving: Some("3".into()) };
        let refused = |list| {
            let request = Request::Reconfig { list, version: -1, stat: false };
            failure(&ClientError::Server(ErrorCode::BADARGUMENTS), &request)
        };
        let failure = refused(joining("server.4=h:1:2"));
        assert_eq!(failure.what, "Arguments are not valid : -add server.4=h:1:2 -remove 3");
        assert!(failure.next.as_ref().unwrap().starts_with("the entry for a joining server must end"));
        let leaving = NewMembers::Changes { joining: None, leaving: Some("2,3".into()) };
        assert!(refused(leaving).next.as_ref().unwrap().contains("two voters or more"));
    }

    #[test]
    fn a_refusal_names_the_znode_whose_acl_decides() {
        let next = |request: &Request| failure(&ClientError::Server(ErrorCode::NOAUTH), request).next.clone();
        let hint = |request| next(&request).unwrap_or_default();
        let delete = |path: &str| Request::Delete { path: path.into(), version: -1 };
        assert!(
            hint(delete("/a/b"))
                .starts_with("`getAcl /a` shows who may create and delete children of that znode")
        );
        assert!(hint(delete("/a")).starts_with("`getAcl /` shows"));
        assert!(
            hint(Request::Sync { path: "/a/b".into() })
                .starts_with("`getAcl /a/b` shows who has permission;")
        );
    }

    #[test]
    fn events_are_in_the_originals_words() {
        let event = Event::Fired { kind: EventKind::DataChanged, path: "/a".into(), zxid: 20 };
        let wanted =
            "\nWATCHER::\n\nWatchedEvent state:SyncConnected type:NodeDataChanged path:/a zxid: 20\n";
        assert_eq!((watch_event(&event).as_deref(), session_event(&event)), (Some(wanted), None));
        let lost = Event::Disconnected { server: "a:1".into() };
        let wanted = "\nWATCHER::\n\nWatchedEvent state:Disconnected type:None path:null zxid: -1\n";
        assert_eq!((apache_session_event(&lost).as_deref(), watch_event(&lost)), (Some(wanted), None));
    }

    /// A read-only session has no ephemeral znodes, so its end must not mention any.
    #[test]
    fn only_sessions_that_could_write_lose_ephemerals() {
        let said = |read_only| session_event(&Event::Expired { session: 1, read_only }).unwrap();
        assert!(
            said(false).contains("its ephemeral znodes were deleted") && !said(true).contains("ephemeral")
        );
    }

    #[test]
    fn a_server_that_wants_an_identity_names_the_command_for_it() {
        let refused = ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH);
        let failure = failure(&refused, &Request::Sync { path: "/a".into() });
        assert!(failure.next.as_ref().unwrap().contains("`addauth digest USER:PASSWORD`"), "{failure:?}");
    }

    #[test]
    fn help_names_every_command_and_every_option() {
        let all = help(None).unwrap();
        for spec in COMMANDS {
            assert!(all.contains(&format!("  {}", usage(spec))), "{}", spec.name);
            let one = help(Some(spec.name)).unwrap();
            for letter in spec.flags.chars().chain(spec.valued.chars()) {
                assert!(one.contains(&format!("-{letter}")), "{}: -{letter}\n{one}", spec.name);
            }
        }
        assert!(help(Some("gte")).unwrap_err().next.unwrap().contains("did you mean get?"));
    }
}

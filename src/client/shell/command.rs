//! Every command: its usage, and words to a typed command.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::options::Parsed;
use super::quota::letter;
use super::reconfig::{self, NewMembers};
use crate::{AclItem, CreateMode, ServerList, WatchKind, WatchMode, acl};
use zkctl_proto::config::nearest;
use zkctl_proto::wire::quota::Limit;

/// What `help` says of a command, and which options it takes.
pub(super) struct Spec {
    pub(super) name: &'static str,
    /// Options and arguments, in Apache ZooKeeper's words.
    pub(super) usage: &'static str,
    pub(super) about: &'static str,
    /// Letters of options without a value.
    pub(super) flags: &'static str,
    /// Letters of options with one.
    pub(super) valued: &'static str,
    /// The fewest and the most arguments.
    arguments: (usize, usize),
}

/// Every command, sorted by name as Apache ZooKeeper lists them.
pub(super) const COMMANDS: &[Spec] = &[
    spec("addWatch", "[-m mode] path", "set a persistent watch on a znode or subtree", "", "m", (1, 1)),
    spec("addauth", "scheme auth", "add an identity, as in addauth digest user:password", "", "", (1, 2)),
    spec("close", "", "end the session", "", "", (0, 0)),
    spec("config", "[-c] [-w] [-s]", "show the ensemble's members", "cws", "", (0, 0)),
    spec("connect", "host:port", "open a session on other servers", "", "", (0, 1)),
    spec("create", "[-s] [-e] [-c] [-t ttl] path [data] [acl]", "create a znode", "sec", "t", (1, 3)),
    spec("delete", "[-v version] path", "delete a znode without children", "", "v", (1, 2)),
    spec("deleteall", "path [-b batch size]", "delete a znode and its subtree", "", "b", (1, 1)),
    spec("delquota", "[-n|-b|-N|-B] path", "remove limits", "nbNB", "", (1, 1)),
    spec("du", "[-n depth] [-s] [path]", "count the znodes and bytes of each subtree", "s", "n", (0, 1)),
    spec("get", "[-s] [-w] [-b] [-x] path", "show a znode's data", "swbx", "", (1, 2)),
    spec("getAcl", "[-s] path", "show a znode's ACL", "s", "", (1, 1)),
    spec("getAllChildrenNumber", "path", "count the znodes below a path", "", "", (1, 1)),
    spec("getEphemerals", "path", "list this session's ephemeral znodes", "", "", (0, 1)),
    spec("help", "[command]", "list the commands, or explain one", "", "", (0, 1)),
    spec("history", "", "list the last commands", "", "", (0, 0)),
    spec("listquota", "path", "show a path's quota and current usage", "", "", (1, 1)),
    spec("ls", "[-s] [-w] [-R] path", "list a znode's children or its subtree", "swR", "", (1, 2)),
    spec("printwatches", "on|off", "turn the printing of watch events on or off", "", "", (0, 1)),
    spec("quit", "", "leave", "", "", (0, 0)),
    spec(
        "reconfig",
        "[-s] [-v version] -add|-remove|-members|-file list",
        "change the ensemble's members",
        "s",
        "varmf",
        (0, 0),
    ),
    spec("redo", "cmdno", "repeat a command from the history", "", "", (1, 1)),
    spec(
        "removewatches",
        "path [-c|-d|-p|-r|-a] [-l]",
        "remove the watches on a znode",
        "cdpral",
        "",
        (1, 1),
    ),
    spec("set", "path data [-s] [-v version] [-b]", "replace a znode's data", "sb", "v", (2, 3)),
    spec("setAcl", "[-s] [-v version] [-R] path acl", "replace a znode's ACL", "sR", "v", (2, 2)),
    spec("setquota", "-n|-b|-N|-B val path", "limit the znodes or bytes below a path", "", "nbNB", (1, 1)),
    spec("stat", "[-w] path", "show a znode's metadata", "w", "", (1, 2)),
    spec("sync", "path", "make the server catch up with the leader", "", "", (1, 1)),
    spec("version", "", "show this binary's version", "", "", (0, 0)),
    spec("whoami", "", "show the identities of this connection", "", "", (0, 0)),
];

const fn spec(
    name: &'static str,
    usage: &'static str,
    about: &'static str,
    flags: &'static str,
    valued: &'static str,
    arguments: (usize, usize),
) -> Spec {
    Spec { name, usage, about, flags, valued, arguments }
}

/// What the options of a command mean, for `help COMMAND`.
pub(super) fn options_of(name: &str) -> &'static [(&'static str, &'static str)] {
    match name {
        "addWatch" => &[("-m mode", "PERSISTENT, or PERSISTENT_RECURSIVE (the default)")],
        "config" => &[("-c", "client addresses only"), ("-w", "watch it"), ("-s", "show metadata too")],
        "create" => &[
            ("-s", "append a unique sequence number to the name"),
            ("-e", "ephemeral: delete the znode when this session ends"),
            ("-c", "container: deleted some time after its last child is deleted"),
            ("-t ttl", "delete the znode once it is childless and unchanged for ttl ms"),
            ("acl", "scheme:id:perms,... as in world:anyone:cdrwa"),
        ],
        "delete" => &[("-v version", "only if the znode's data has this version")],
        "deleteall" => &[("-b batch size", "znodes to delete per transaction (default: 1000)")],
        "delquota" => &[
            ("-n, -N", "soft and hard limit on the number of znodes"),
            ("-b, -B", "soft and hard limit on the number of bytes"),
        ],
        "du" => {
            &[("-n depth", "levels to show below the path (default: 1)"), ("-s", "skip unreadable znodes")]
        }
        "get" => &[
            ("-s", "show metadata too"),
            ("-w", "watch it"),
            ("-b", "print it in base64"),
            ("-x", "print a hex dump"),
        ],
        "getAcl" => &[("-s", "show metadata too")],
        "ls" => &[
            ("-s", "show metadata too"),
            ("-w", "watch the list"),
            ("-R", "list the whole subtree, one path per line"),
        ],
        "reconfig" => &[
            ("-add list", "servers that join or get another role: server.4=zk4:2182:2183:observer;2181,..."),
            ("-remove list", "ids of servers that leave: 1,2"),
            ("-members list", "the complete new member list, in the format of -add"),
            ("-file path", "read the new member list from a dynamic configuration file"),
            ("-v version", "only if `config` shows this version now"),
            ("-s", "show metadata afterwards"),
        ],
        "removewatches" => &[
            ("-c, -d", "child watches, data watches"),
            ("-p, -r", "persistent watches, recursive watches"),
            ("-a", "all of them (the default)"),
            ("-l", "remove the watches locally even if no server can be reached"),
        ],
        "set" => &[
            ("-s", "show metadata afterwards"),
            ("-v version", "only if the znode's data has this version"),
            ("-b", "the data is given in base64"),
        ],
        "setAcl" => &[
            ("-s", "show metadata afterwards"),
            ("-v version", "only if the znode's ACL has this version"),
            ("-R", "apply the ACL to the whole subtree"),
        ],
        "setquota" => &[
            ("-n, -N", "soft and hard limit on znodes; writes over a hard limit fail"),
            ("-b, -B", "soft and hard limit on the number of bytes"),
        ],
        "stat" => &[("-w", "watch the znode, even if it does not exist")],
        _ => &[],
    }
}

/// How data is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Plain,
    Base64,
    HexDump,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Help(Option<String>),
    History,
    Redo(usize),
    PrintWatches(Option<bool>),
    Connect(Option<ServerList>),
    Close,
    Quit,
    Version,
    Ask(Request),
}

/// A command that asks the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    AddAuth { scheme: String, auth: String },
    AddWatch { path: String, mode: WatchMode },
    Config { clients: bool, watch: bool, stat: bool },
    Create { path: String, data: Option<String>, acl: Option<Vec<AclItem>>, mode: CreateMode, ttl_ms: i64 },
    Delete { path: String, version: i32 },
    DeleteAll { path: String, batch: usize },
    DelQuota { path: String, limit: Option<Limit> },
    Du { path: String, depth: usize, skips_unreadable: bool },
    Get { path: String, stat: bool, watch: bool, form: Form },
    GetAcl { path: String, stat: bool },
    AllChildren { path: String },
    Ephemerals { path: String },
    ListQuota { path: String },
    Ls { path: String, stat: bool, watch: bool },
    LsAll { path: String, watch: bool },
    Reconfig { list: NewMembers, version: i64, stat: bool },
    RemoveWatches { path: String, kind: WatchKind, locally: bool },
    Set { path: String, data: Vec<u8>, version: i32, stat: bool },
    SetAcl { path: String, acl: Vec<AclItem>, version: i32, stat: bool },
    SetAclAll { path: String, acl: Vec<AclItem>, version: i32 },
    SetQuota { path: String, limit: Limit, value: i64 },
    Stat { path: String, watch: bool },
    Sync { path: String },
    WhoAmI,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UsageError {
    /// There is no command of this name; the nearest one.
    Unknown(String, Option<&'static str>),
    /// The command cannot be used like this.
    Usage(&'static str, String),
}

/// The command of a name; as Apache ZooKeeper, it minds case.
pub(super) fn find(name: &str) -> Result<&'static Spec, UsageError> {
    let name = if name == "exit" { "quit" } else { name };
    let unknown = || UsageError::Unknown(name.into(), nearest(name, COMMANDS.iter().map(|spec| spec.name)));
    COMMANDS.iter().find(|spec| spec.name == name).ok_or_else(unknown)
}

/// Understands the words of a command, and says what in them is deprecated.
pub(super) fn parse(words: &[String]) -> Result<(Command, Option<&'static str>), UsageError> {
    let Some((name, rest)) = words.split_first() else { return Ok((Command::Help(None), None)) };
    let spec = find(name)?;
    let wrong = |what: String| UsageError::Usage(spec.name, what);
    let is_reconfig = spec.name == "reconfig";
    let rest = if is_reconfig { &reconfig::with_letters(rest) } else { rest };
    let parsed = Parsed::read(rest, spec.flags, spec.valued).map_err(wrong)?;
    let (fewest, most) = spec.arguments;
    if parsed.arguments.len() < fewest {
        let given = if parsed.arguments.is_empty() { "arguments are" } else { "an argument is" };
        return Err(wrong(format!("{given} missing")));
    }
    if let Some(extra) = parsed.arguments.get(most) {
        return Err(wrong(one_too_many(extra)));
    }
    let command = match spec.name {
        "help" => Command::Help(parsed.arguments.first().cloned()),
        "history" => Command::History,
        "close" => Command::Close,
        "quit" => Command::Quit,
        "version" => Command::Version,
        "redo" => Command::Redo(number(&parsed.arguments[0]).map_err(wrong)?),
        "printwatches" => Command::PrintWatches(parsed.arguments.first().map(|word| word == "on")),
        "connect" => {
            Command::Connect(parsed.arguments.first().map(|list| list.parse()).transpose().map_err(wrong)?)
        }
        name => {
            let request = parsed.request(name).map_err(wrong)?;
            return Ok((Command::Ask(request), deprecated(name, &parsed)));
        }
    };
    Ok((command, None))
}

/// What 3.4 took as a further argument and later versions as an option.
fn deprecated(name: &str, parsed: &Parsed) -> Option<&'static str> {
    match (name, parsed.arguments.len()) {
        ("get", 2) => {
            Some("'get path [watch]' has been deprecated. Please use 'get [-s] [-w] path' instead.")
        }
        ("ls", 2) => Some("'ls path [watch]' has been deprecated. Please use 'ls [-w] path' instead."),
        ("stat", 2) => Some("'stat path [watch]' has been deprecated. Please use 'stat [-w] path' instead."),
        ("delete", 2) => Some(
            "'delete path [version]' has been deprecated. Please use 'delete [-v version] path' instead.",
        ),
        ("set", 3) => Some(
            "'set path data [version]' has been deprecated. Please use 'set [-v version] path data' instead.",
        ),
        _ => None,
    }
}

fn one_too_many(word: &str) -> String {
    format!(
        "`{word}` is one argument too many; if the data contains spaces or double quotes, enclose it in single quotes"
    )
}

fn number<T: std::str::FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}

/// Makes requests of options and arguments whose number has been checked.
impl Parsed {
    fn argument(&self, at: usize) -> String {
        self.arguments.get(at).cloned().unwrap_or_default()
    }

    fn watch(&self) -> bool {
        self.has('w') || self.arguments.len() > 1
    }

    /// The version that is expected: -v, or the old way as the argument at this place. -1 is any.
    fn version(&self, at: usize) -> Result<i32, String> {
        match (self.number('v')?, self.arguments.get(at)) {
            (Some(version), _) => Ok(version),
            (None, Some(word)) => word.parse().map_err(|_| one_too_many(word)),
            (None, None) => Ok(-1),
        }
    }

    fn request(&self, name: &str) -> Result<Request, String> {
        let path = self.argument(0);
        let stat = self.has('s');
        Ok(match name {
            "addauth" => Request::AddAuth { scheme: path, auth: self.argument(1) },
            "addWatch" => Request::AddWatch { path, mode: self.watch_mode()? },
            "config" => Request::Config { clients: self.has('c'), watch: self.has('w'), stat },
            "create" => return self.create(path),
            "delete" => Request::Delete { path, version: self.version(1)? },
            "deleteall" => Request::DeleteAll { path, batch: self.number('b')?.unwrap_or(1000).max(1) },
            "delquota" => Request::DelQuota { path, limit: self.limit(|letter| self.has(letter))? },
            "du" => {
                let path = if path.is_empty() { "/".into() } else { path };
                Request::Du { path, depth: self.number('n')?.unwrap_or(1), skips_unreadable: self.has('s') }
            }
            "get" => Request::Get { path, stat, watch: self.watch(), form: self.form() },
            "getAcl" => Request::GetAcl { path, stat },
            "getAllChildrenNumber" => Request::AllChildren { path },
            "getEphemerals" if path.is_empty() => Request::Ephemerals { path: "/".into() },
            "getEphemerals" => Request::Ephemerals { path },
            "listquota" => Request::ListQuota { path },
            "ls" if self.has('R') => Request::LsAll { path, watch: self.watch() },
            "ls" => Request::Ls { path, stat, watch: self.watch() },
            "reconfig" => return reconfig::parse(self),
            "removewatches" => {
                Request::RemoveWatches { path, kind: self.watch_kind(), locally: self.has('l') }
            }
            "set" => Request::Set { path, data: self.data()?, version: self.version(2)?, stat },
            "setAcl" => {
                let (acl, version) = (acl::parse(&self.argument(1))?, self.version(2)?);
                match self.has('R') {
                    true => Request::SetAclAll { path, acl, version },
                    false => Request::SetAcl { path, acl, version, stat },
                }
            }
            "setquota" => return self.set_quota(path),
            "stat" => Request::Stat { path, watch: self.watch() },
            "sync" => Request::Sync { path },
            _ => Request::WhoAmI,
        })
    }

    fn create(&self, path: String) -> Result<Request, String> {
        let (e, s, c) = (self.has('e'), self.has('s'), self.has('c'));
        if c && (e || s) {
            return Err(
                "-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.".into()
            );
        }
        let ttl = self.value('t').is_some();
        if ttl && e {
            return Err("TTLs cannot be used with Ephemeral znodes".into());
        }
        if ttl && c {
            return Err("TTLs cannot be used with Container znodes".into());
        }
        let ttl_ms = self.number('t')?.unwrap_or(0);
        // What fits beside the mark of a TTL in `ephemeralOwner`.
        const TTL_MAX_MS: i64 = (1 << 40) - 1;
        if ttl && !(1..=TTL_MAX_MS).contains(&ttl_ms) {
            return Err(format!("ttl must be positive and cannot be larger than: {TTL_MAX_MS}"));
        }
        let mode = match (e, s, c, ttl) {
            (true, true, ..) => CreateMode::EphemeralSequential,
            (true, ..) => CreateMode::Ephemeral,
            (_, true, _, true) => CreateMode::PersistentSequentialWithTtl,
            (_, true, ..) => CreateMode::PersistentSequential,
            (_, _, true, _) => CreateMode::Container,
            (.., true) => CreateMode::PersistentWithTtl,
            _ => CreateMode::Persistent,
        };
        let acl = self.arguments.get(2).map(|text| acl::parse(text)).transpose();
        let acl =
            acl.map_err(|why| format!("{why}. If the data contains spaces, enclose it in single quotes"))?;
        Ok(Request::Create { path, data: self.arguments.get(1).cloned(), acl, mode, ttl_ms })
    }

    fn watch_mode(&self) -> Result<WatchMode, String> {
        match self.value('m').map(str::to_uppercase).as_deref() {
            None | Some("PERSISTENT_RECURSIVE") => Ok(WatchMode::PersistentRecursive),
            Some("PERSISTENT") => Ok(WatchMode::Persistent),
            Some(other) => Err(format!("there is no mode {other}: PERSISTENT, PERSISTENT_RECURSIVE")),
        }
    }

    fn watch_kind(&self) -> WatchKind {
        let kinds = [
            ('c', WatchKind::Children),
            ('d', WatchKind::Data),
            ('p', WatchKind::Persistent),
            ('r', WatchKind::PersistentRecursive),
        ];
        kinds.into_iter().find(|(letter, _)| self.has(*letter)).map_or(WatchKind::Any, |(_, kind)| kind)
    }

    fn form(&self) -> Form {
        match (self.has('x'), self.has('b')) {
            (true, _) => Form::HexDump,
            (_, true) => Form::Base64,
            _ => Form::Plain,
        }
    }

    fn data(&self) -> Result<Vec<u8>, String> {
        let text = self.argument(1);
        if !self.has('b') {
            return Ok(text.into_bytes());
        }
        BASE64.decode(&text).map_err(|why| format!("`{text}` is not valid base64: {why}"))
    }

    /// The one limit that is named.
    fn limit(&self, named: impl Fn(char) -> bool) -> Result<Option<Limit>, String> {
        let mut limits = Limit::ALL.into_iter().filter(|limit| named(letter(*limit)));
        match (limits.next(), limits.next()) {
            (Some(a), Some(b)) => Err(format!("-{} and -{} cannot go together", letter(a), letter(b))),
            (limit, _) => Ok(limit),
        }
    }

    fn set_quota(&self, path: String) -> Result<Request, String> {
        let limit = self.limit(|letter| self.value(letter).is_some())?;
        let limit = limit.ok_or("one of -n, -b, -N and -B is needed")?;
        let value = self.number(letter(limit))?.unwrap_or(0);
        let least = if limit.counts_znodes() { 1 } else { 0 };
        match value >= least {
            true => Ok(Request::SetQuota { path, limit, value }),
            false => Err(format!("the limit must be at least {least}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<(Command, Option<&'static str>), UsageError> {
        parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    fn request(line: &str) -> Request {
        match read(line) {
            Ok((Command::Ask(request), _)) => request,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn commands_are_understood() {
        let path = || "/a".to_owned();
        let create = |data: Option<&str>, mode, ttl_ms| Request::Create {
            path: path(),
            data: data.map(str::to_owned),
            acl: None,
            mode,
            ttl_ms,
        };
        for (line, wanted) in [
            ("create /a", create(None, CreateMode::Persistent, 0)),
            ("create -s -e /a x", create(Some("x"), CreateMode::EphemeralSequential, 0)),
            ("create /a x -s", create(Some("x"), CreateMode::PersistentSequential, 0)),
            ("create -c /a", create(None, CreateMode::Container, 0)),
            ("create -s -t 5 /a", create(None, CreateMode::PersistentSequentialWithTtl, 5)),
            ("create -t 5 /a", create(None, CreateMode::PersistentWithTtl, 5)),
            ("delete -v 3 /a", Request::Delete { path: path(), version: 3 }),
            ("delete /a 3", Request::Delete { path: path(), version: 3 }),
            ("get -sx /a", Request::Get { path: path(), stat: true, watch: false, form: Form::HexDump }),
            ("get /a watch", Request::Get { path: path(), stat: false, watch: true, form: Form::Plain }),
            ("ls -R /a", Request::LsAll { path: path(), watch: false }),
            ("set -b /a aGk=", Request::Set { path: path(), data: b"hi".to_vec(), version: -1, stat: false }),
            ("set /a -5 -v 2", Request::Set { path: path(), data: b"-5".to_vec(), version: 2, stat: false }),
            ("setquota -N 5 /a", Request::SetQuota { path: path(), limit: Limit::ZnodesHard, value: 5 }),
            ("delquota /a", Request::DelQuota { path: path(), limit: None }),
            ("addWatch -m persistent /a", Request::AddWatch { path: path(), mode: WatchMode::Persistent }),
            (
                "reconfig -add server.4=ZK4:1:2;3 -remove 1,2 -v 1a",
                Request::Reconfig {
                    list: NewMembers::Changes {
                        joining: Some("server.4=zk4:1:2;3".into()),
                        leaving: Some("1,2".into()),
                    },
                    version: 0x1a,
                    stat: false,
                },
            ),
            ("getEphemerals", Request::Ephemerals { path: "/".into() }),
        ] {
            assert_eq!(request(line), wanted, "{line}");
        }
        assert_eq!(read("exit"), Ok((Command::Quit, None)));
        assert_eq!(read("printwatches off"), Ok((Command::PrintWatches(Some(false)), None)));
        assert!(read("ls / watch").unwrap().1.unwrap().contains("has been deprecated"));
    }

    #[test]
    fn what_cannot_be_is_refused_before_anything_is_sent() {
        for (line, why) in [
            ("get", "arguments are missing"),
            ("set /a", "an argument is missing"),
            (
                "set /a two words",
                "`words` is one argument too many; if the data contains spaces or double quotes, enclose it in single quotes",
            ),
            (
                "create /a x world:anyone:r y",
                "`y` is one argument too many; if the data contains spaces or double quotes, enclose it in single quotes",
            ),
            (
                "create -c -s /a",
                "-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.",
            ),
            ("create -e -t 5 /a", "TTLs cannot be used with Ephemeral znodes"),
            ("create -t 0 /a", "ttl must be positive and cannot be larger than: 1099511627775"),
            (
                "create /a x world:anyone",
                "world:anyone does not have the form scheme:id:perm. If the data contains spaces, enclose it in single quotes",
            ),
            ("setquota /a", "one of -n, -b, -N and -B is needed"),
            ("setquota -n 1 -b 2 /a", "-n and -b cannot go together"),
            ("setquota -n 0 /a", "the limit must be at least 1"),
            ("addWatch -m X /a", "there is no mode X: PERSISTENT, PERSISTENT_RECURSIVE"),
            ("redo x", "`x` is not a number"),
            ("reconfig -s", "one of -add, -remove, -members and -file is needed"),
            ("reconfig -members x -file y", "-file and -members cannot be combined"),
        ] {
            match read(line) {
                Err(UsageError::Usage(_, said)) => assert_eq!(said, why, "{line}"),
                other => panic!("{line}: {other:?}"),
            }
        }
        assert_eq!(read("lss /"), Err(UsageError::Unknown("lss".into(), Some("ls"))));
    }

    #[test]
    fn the_table_is_sorted_as_the_original_sorts_it() {
        assert!(COMMANDS.is_sorted_by_key(|spec| spec.name));
    }
}

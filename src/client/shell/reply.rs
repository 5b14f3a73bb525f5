//! What a command answers: as text, line for line as Apache ZooKeeper prints it, and as JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::command::Form;
use super::quota;
use crate::subtree::Usage;
use crate::{AclItem, Stat, acl};
use zkctl_proto::wire::quota::Quota;

/// One answer; a command may give several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// Success without output.
    Done,
    /// A created znode.
    Created(String),
    /// A znode's children.
    Children { names: Vec<String>, stat: Stat, show: bool },
    /// One path of `ls -R`.
    Path(String),
    /// A znode's data; `None` is null.
    Data { data: Option<Vec<u8>>, form: Form, stat: Stat, show: bool },
    /// The ensemble's members.
    Config { text: String, clients: bool, stat: Stat, show: bool },
    /// The members after a reconfig.
    Reconfigured { text: String, stat: Stat, show: bool },
    /// A znode's metadata, which is shown if it was asked for.
    Stat { stat: Stat, show: bool },
    /// Who may do what.
    Acl { acl: Vec<AclItem>, stat: Stat, show: bool },
    /// Result of `getAllChildrenNumber`.
    Number(i32),
    /// This session's ephemeral znodes.
    Ephemerals(Vec<String>),
    /// Schemes and users.
    Identities(Vec<(String, String)>),
    /// Limits, and what is used of them.
    Quota { path: String, limits: Quota, used: Quota },
    /// Result of `du`.
    Usage(Usage),
    /// A message for stdout.
    Line(String),
    /// A message for stderr.
    Note(String),
}

impl Reply {
    /// Output for stdout, as bytes because data need not be UTF-8.
    pub(super) fn text(&self, zone: &TimeZone) -> Vec<u8> {
        let with = |mut text: String, stat: &Stat, show: bool| {
            if show {
                text.push_str(&stat_lines(stat, zone));
            }
            text.into_bytes()
        };
        match self {
            Reply::Done | Reply::Note(_) => Vec::new(),
            Reply::Created(path) => format!("Created {path}\n").into_bytes(),
            Reply::Children { names, stat, show } => with(format!("[{}]\n", names.join(", ")), stat, *show),
            Reply::Path(line) | Reply::Line(line) => format!("{line}\n").into_bytes(),
            Reply::Data { data, form, stat, show } => {
                [formed(data.as_deref().unwrap_or(b"null"), *form), with("\n".into(), stat, *show)].concat()
            }
            Reply::Config { text, clients, stat, show } => {
                let text = if *clients { client_addresses(text) } else { text.clone() };
                with(format!("{text}\n"), stat, *show)
            }
            Reply::Reconfigured { text, stat, show } => {
                with(format!("Committed new configuration:\n{text}\n"), stat, *show)
            }
            Reply::Stat { stat, show } => with(String::new(), stat, *show),
            Reply::Acl { acl, stat, show } => {
                let line = |a: &AclItem| format!("'{},'{}\n: {}\n", a.scheme, a.id, acl::letters(a.perms));
                with(acl.iter().map(line).collect(), stat, *show)
            }
            Reply::Usage(usage) => usage.table().into_bytes(),
            Reply::Number(number) => format!("{number}\n").into_bytes(),
            Reply::Ephemerals(paths) => format!("[{}]\n", paths.join(", ")).into_bytes(),
            Reply::Identities(known) => {
                let lines: String =
                    known.iter().map(|(scheme, user)| format!("{scheme}: {user}\n")).collect();
                format!("Auth scheme: User\n{lines}").into_bytes()
            }
            Reply::Quota { path, limits, used } => {
                format!("Output quota for {path} {limits}\nOutput stat for {path} {used}\n").into_bytes()
            }
        }
    }

    fn json(&self) -> Value {
        match self {
            Reply::Done => json!({}),
            Reply::Created(path) | Reply::Path(path) => json!({ "path": path }),
            Reply::Children { names, stat, .. } => json!({ "children": names, "stat": stat_json(stat) }),
            Reply::Data { data, stat, .. } => {
                let (key, data) = data_json(data.as_deref());
                json!({ key: data, "stat": stat_json(stat) })
            }
            Reply::Config { text, stat, .. } | Reply::Reconfigured { text, stat, .. } => {
                let members: Vec<&str> = text.lines().filter(|line| line.starts_with("server.")).collect();
                let clients = client_addresses(text);
                let (version, clients) = clients.split_once(' ').unwrap_or_default();
                let clients: Vec<&str> = clients.split(',').filter(|c| !c.is_empty()).collect();
                json!({ "version": version, "members": members, "clients": clients, "stat": stat_json(stat) })
            }
            Reply::Stat { stat, .. } => json!({ "stat": stat_json(stat) }),
            Reply::Acl { acl, stat, .. } => {
                let item =
                    |a: &AclItem| json!({ "scheme": a.scheme, "id": a.id, "perms": acl::letters(a.perms) });
                json!({ "acl": acl.iter().map(item).collect::<Vec<_>>(), "stat": stat_json(stat) })
            }
            Reply::Usage(usage) => usage.json(),
            Reply::Number(number) => json!({ "number": number }),
            Reply::Ephemerals(paths) => json!({ "paths": paths }),
            Reply::Identities(known) => {
                let one = |(scheme, user): &(String, String)| json!({ "scheme": scheme, "user": user });
                json!({ "identities": known.iter().map(one).collect::<Vec<_>>() })
            }
            Reply::Quota { limits, used, .. } => {
                json!({ "limits": quota::to_json(limits), "used": quota::to_json(used) })
            }
            Reply::Line(text) | Reply::Note(text) => json!({ "note": text }),
        }
    }
}

/// All answers of one command as one value.
pub(super) fn as_json(replies: &[Reply]) -> Value {
    let mut all = json!({ "schema": 1 });
    let mut paths = Vec::new();
    for reply in replies {
        match (reply, reply.json()) {
            (Reply::Path(path), _) => paths.push(path.as_str()),
            (_, Value::Object(fields)) => {
                for (key, value) in fields {
                    all[key] = value;
                }
            }
            _ => {}
        }
    }
    if !paths.is_empty() {
        all["paths"] = json!(paths);
    }
    all
}

/// A znode's metadata in Apache ZooKeeper's words; times are in `zone`.
fn stat_lines(stat: &Stat, zone: &TimeZone) -> String {
    format!(
        "cZxid = {:#x}\nctime = {}\nmZxid = {:#x}\nmtime = {}\npZxid = {:#x}\ncversion = {}\n\
         dataVersion = {}\naclVersion = {}\nephemeralOwner = {:#x}\ndataLength = {}\nnumChildren = {}\n",
        stat.czxid,
        date(stat.ctime, zone),
        stat.mzxid,
        date(stat.mtime, zone),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children,
    )
}

/// Milliseconds since 1970 as Java prints them.
fn date(ms: i64, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(ms) {
        Ok(time) => time.to_zoned_datetime(zone.clone()).strftime("%a %b %d %H:%M:%S %Z %Y").to_string(),
        Err(_) => format!("{ms} ms"),
    }
}

pub fn stat_json(stat: &Stat) -> Value {
    json!({
        "czxid": stat.czxid,
        "mzxid": stat.mzxid,
        "pzxid": stat.pzxid,
        "ctime": stat.ctime,
        "mtime": stat.mtime,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "ephemeral_owner": format!("{:#x}", stat.ephemeral_owner),
        "data_length": stat.data_length,
        "num_children": stat.num_children,
    })
}

fn formed(data: &[u8], form: Form) -> Vec<u8> {
    match form {
        Form::Plain => data.to_vec(),
        Form::Base64 => BASE64.encode(data).into_bytes(),
        Form::HexDump => hex_dump(data).into_bytes(),
    }
}

/// The frame around a hex dump is that of Netty, which Apache ZooKeeper prints.
fn hex_dump(data: &[u8]) -> String {
    if data.is_empty() {
        return String::new();
    }
    let line = format!("+--------+-{}+{}+", "-".repeat(48), "-".repeat(16));
    let columns: String = (0..16).map(|n| format!("{n:>3x}")).collect();
    let mut out = format!("         +-{}+\n         |{columns} |\n{line}", "-".repeat(48));
    for (row, bytes) in data.chunks(16).enumerate() {
        let hex: String = bytes.iter().map(|byte| format!(" {byte:02x}")).collect();
        let visible = |byte: &u8| if (b' '..0x7f).contains(byte) { char::from(*byte) } else { '.' };
        let text: String = bytes.iter().map(visible).collect();
        out.push_str(&format!("\n|{:08x}|{hex:<48} |{text:<16}|", row * 16));
    }
    format!("{out}\n{line}")
}

/// Version and client addresses out of `/zookeeper/config`, as one word each.
fn client_addresses(config: &str) -> String {
    let version = config.lines().find_map(|line| line.strip_prefix("version=")).unwrap_or_default();
    let client = |line: &str| {
        let (_, value) = line.strip_prefix("server.")?.split_once('=')?;
        let address = value.split(';').nth(1)?.trim();
        match address {
            "" => None,
            port if !port.contains(':') => Some(format!("0.0.0.0:{port}")),
            _ => Some(address.to_owned()),
        }
    };
    format!("{version} {}", config.lines().filter_map(client).collect::<Vec<_>>().join(","))
}

/// A znode's data as JSON: the key, which names the encoding, and the value.
pub fn data_json(data: Option<&[u8]>) -> (&'static str, Value) {
    let Some(data) = data else { return ("data", Value::Null) };
    match std::str::from_utf8(data) {
        Ok(text) => ("data", text.into()),
        Err(_) => ("data_base64", BASE64.encode(data).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(reply: &Reply) -> String {
        String::from_utf8(reply.text(&TimeZone::UTC)).unwrap()
    }

    fn stat() -> Stat {
        Stat {
            czxid: 0x26,
            ctime: 1_797_505_652_000,
            mzxid: 0x3d,
            mtime: 1_797_505_653_999,
            pzxid: 0x30,
            cversion: 3,
            version: 2,
            aversion: 0,
            ephemeral_owner: 0x1000_0a2b_3c4d_0001,
            data_length: 5,
            num_children: 1,
        }
    }

    const STAT: &str = "\
cZxid = 0x26
ctime = Thu Dec 17 11:07:32 UTC 2026
mZxid = 0x3d
mtime = Thu Dec 17 11:07:33 UTC 2026
pZxid = 0x30
cversion = 3
dataVersion = 2
aclVersion = 0
ephemeralOwner = 0x10000a2b3c4d0001
dataLength = 5
numChildren = 1
";

    #[test]
    fn text_is_the_originals() {
        let names = || vec!["a".to_owned(), "b".to_owned()];
        let data = |data: Option<&[u8]>, form| Reply::Data {
            data: data.map(<[u8]>::to_vec),
            form,
            stat: stat(),
            show: false,
        };
        let acl = vec![AclItem { perms: 31, scheme: "digest".into(), id: "u:x=".into() }];
        for (reply, wanted) in [
            (Reply::Children { names: names(), stat: stat(), show: false }, "[a, b]\n".to_owned()),
            (Reply::Children { names: vec![], stat: stat(), show: true }, format!("[]\n{STAT}")),
            (data(None, Form::Plain), "null\n".into()),
            (data(Some(b""), Form::Plain), "\n".into()),
            (data(Some(b"hello"), Form::Base64), "aGVsbG8=\n".into()),
            (Reply::Acl { acl, stat: stat(), show: false }, "'digest,'u:x=\n: cdrwa\n".into()),
            (Reply::Stat { stat: stat(), show: true }, STAT.into()),
            (Reply::Stat { stat: stat(), show: false }, String::new()),
            (Reply::Ephemerals(names()), "[a, b]\n".into()),
            (Reply::Created("/a".into()), "Created /a\n".into()),
        ] {
            assert_eq!(text(&reply), wanted);
        }
    }

    #[test]
    fn a_hex_dump_has_its_frame() {
        let wanted = "         +-------------------------------------------------+
         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |
+--------+-------------------------------------------------+----------------+
|00000000| 68 65 6c 6c 6f 00 30 31 32 33 34 35 36 37 38 39 |hello.0123456789|
|00000010| ff                                              |.               |
+--------+-------------------------------------------------+----------------+";
        assert_eq!(hex_dump(b"hello\x000123456789\xff"), wanted);
        assert_eq!(hex_dump(b""), "");
    }

    #[test]
    fn client_addresses_are_those_behind_the_semicolon() {
        let config = "server.1=a:2:3:participant;10.0.0.1:2181\nserver.2=b:2:3:observer;2181\nserver.3=c:2:3\nversion=1f";
        assert_eq!(client_addresses(config), "1f 10.0.0.1:2181,0.0.0.0:2181");
        assert_eq!(client_addresses(""), " ");
    }

    #[test]
    fn json_is_one_value() {
        let binary = Reply::Data { data: Some(vec![0xff]), form: Form::Plain, stat: stat(), show: false };
        let value = as_json(&[Reply::Note("n".into()), binary]);
        assert_eq!(
            (&value["data_base64"], &value["schema"], &value["note"]),
            (&json!("/w=="), &json!(1), &json!("n"))
        );
        assert_eq!(value["stat"]["ephemeral_owner"], "0x10000a2b3c4d0001");
        assert_eq!(
            as_json(&[Reply::Path("/".into()), Reply::Path("/a".into())])["paths"],
            json!(["/", "/a"])
        );
        assert_eq!(as_json(&[Reply::Done]), json!({ "schema": 1 }));
    }
}

//! The `config` mappings of an inventory, which become lines of zoo.cfg.
//!
//! A value is the text that was typed. Only where the server expects a number or a boolean is another spelling of one
//! replaced with the spelling that the server reads.

use std::collections::BTreeMap;

use super::earlier::Rereading;
use super::ensemble::Connection;
use super::paths::in_home;
use super::secrets::is_secret;
use super::walk::{At, boolean};
use super::yaml::{MERGE_KEY, Value};
use zkctl_proto::config::{Cause, Draft, MyId, Problem, finish_with_causes};

/// zoo.cfg keys that are refused in `config`, each with the inventory key to use instead.
const RESERVED: &[(&str, &str)] = &[
    ("dataDir", "paths: { data: ... }"),
    ("dataLogDir", "paths: { txlog: ... }"),
    ("clientPort", "client_port"),
    ("clientPortAddress", "bind"),
    ("peerType", "role"),
    ("dynamicConfigFile", "the list of nodes"),
];

/// Switches that know only the word `yes` or `no`. Respelling `forceSync: false` would turn off fsync on servers that
/// run with it.
const WORD_SWITCHES: [&str; 3] = ["forceSync", "leaderServes", "skipACL"];

pub(super) fn read_config(at: &At<'_>, connection: Connection, into: &mut BTreeMap<String, String>) {
    for (key, value) in at.entries() {
        let own_word = RESERVED.iter().find(|(reserved, _)| *reserved == key).map(|(_, word)| *word);
        let own_word = own_word.or_else(|| key.starts_with("server.").then_some("the list of nodes"));
        if let Some(word) = own_word {
            value
                .key_problem(format!("`{key}` is written by zkctl"), format!("configure this with `{word}`"));
            continue;
        }
        if key == MERGE_KEY {
            value.merge_problem();
            continue;
        }
        if key.is_empty() || key.chars().any(|c| c.is_whitespace() || matches!(c, '=' | ':' | '\\')) {
            let help = "write `key: value`, with a space after the colon";
            value.key_problem("this key is not valid in zoo.cfg", help);
            continue;
        }
        if let Some(help) = flattened(&key, value.value) {
            value.problem("a setting must have a single plain value, as in zoo.cfg", help);
            continue;
        }
        let Some(text) = value.text() else { continue };
        // `|` and `>` end a value with a line break.
        let text = text.trim_end_matches('\n');
        if text.contains(['\n', '\r']) {
            value.problem("a value in zoo.cfg cannot contain a line break", "");
            continue;
        }
        let meant = meant(&value, &key, text, connection);
        into.insert(key, meant.unwrap_or_else(|| text.to_owned()));
    }
}

/// How to write a list or a mapping as a setting. A secret in brackets or braces only lacks its quotes.
fn flattened(key: &str, value: &Value) -> Option<String> {
    match value {
        _ if is_secret(key) => None,
        Value::List(_) => {
            Some(format!("write `{key}: A, B`, or quote the value if it is a string that starts with `[`"))
        }
        Value::Map(entries) => match entries.first()? {
            (_, Value::Null(_)) => None,
            (inner, _) => Some(format!("join the keys with dots, as in `{key}.{inner}: VALUE`")),
        },
        _ => None,
    }
}

/// The value for zoo.cfg, where that is not the text as typed.
fn meant(at: &At<'_>, key: &str, text: &str, connection: Connection) -> Option<String> {
    if is_secret(key) {
        let (key, now, earlier) = (key.to_owned(), text.to_owned(), at.value.resolved()?.to_owned());
        at.document.note(Rereading::Secret { key, now, earlier, file: None });
        return None;
    }
    if text.starts_with("~/") {
        if connection == Connection::Local {
            return Some(in_home(text)?.to_string_lossy().into_owned());
        }
        at.warning("the server does not expand `~`", "write it out, as in /home/USER/");
    }
    let usual = match boolean(text) {
        _ if WORD_SWITCHES.contains(&key) => return None,
        Some(on) => on.to_string(),
        None => at.integer()?.to_string(),
    };
    // Java reads a leading zero as octal in some settings.
    let is_octal = text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit());
    if usual == text
        || is_octal
        || verdict(key, "?") == Verdict::Read
        || verdict(key, &usual) != Verdict::Read
    {
        return None;
    }
    // An imported zoo.cfg may have a value that its server ignores. In quotes it stays so.
    (!at.is_quoted() || verdict(key, text) == Verdict::Refused).then_some(usual)
}

/// What the server does with the spelling of a value.
#[derive(PartialEq, Eq)]
enum Verdict {
    Read,
    Ignored,
    Refused,
}

fn verdict(key: &str, value: &str) -> Verdict {
    let draft = Draft::read("", &format!("{key}={value}\n"), &[]);
    let (result, causes) = finish_with_causes(draft, MyId::Unchecked, None);
    let (errors, warnings) = match result {
        Ok((_, warnings)) => (Vec::new(), warnings),
        Err(refused) => (refused.errors, refused.warnings),
    };
    let is_about = |problem: &Problem| causes.of(problem).is_some_and(Cause::is_of_value);
    if errors.iter().any(is_about) {
        Verdict::Refused
    } else if warnings.iter().any(is_about) {
        Verdict::Ignored
    } else {
        Verdict::Read
    }
}

//! What an unknown command may have meant: by its meaning if that is known, else by its spelling.

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use zkctl_proto::wire::words;

/// Commands, and the words that other tools have for them.
const MEANINGS: &[(&str, &[&str])] = &[
    ("add-observer", &["demote", "observe", "observer"]),
    ("--version", &["version"]),
    ("ls", &["list", "dir"]),
    ("ls -R", &["tree"]),
    ("get", &["cat", "read"]),
    ("get -o json", &["stat"]),
    ("set", &["put", "write"]),
    ("create", &["mkdir", "touch"]),
    ("delete", &["rm", "del"]),
    ("delete -R", &["deleteall", "rmr"]),
    ("recover", &["undelete", "undo"]),
    ("data copy", &["cp"]),
    ("data find", &["grep", "search"]),
    ("deploy", &["apply", "install", "up"]),
    ("deploy --dry-run", &["plan"]),
    ("status", &["members", "nodes", "info", "leader"]),
    ("lead", &["move-leader", "transfer"]),
    ("lint", &["validate"]),
    ("check", &["doctor", "diagnose", "preflight"]),
    ("shell getAcl PATH", &["acl", "acls"]),
    (
        "shell",
        &["cli", "zkcli", "getacl", "setacl", "setquota", "listquota", "whoami", "addauth", "reconfig"],
    ),
];

/// Commands that remove or overwrite something. A likeness of spelling is no reason to run one.
const DESTRUCTIVE: &[&str] =
    &["delete", "destroy", "move", "purge", "remove", "repair", "replace", "restore", "revoke"];

fn by_meaning(root: &Command, word: &str) -> Option<String> {
    if let Some((command, _)) = MEANINGS.iter().find(|(_, words)| words.contains(&word)) {
        return Some((*command).to_owned());
    }
    if words::ALL.iter().any(|known| known.text() == word && *known != words::Word::Kill) {
        return Some(format!("words {word}"));
    }
    // `data diff` is more often meant than `snapshot diff`, and comes first.
    let parent = visible(root).find(|command| visible(command).any(|sub| sub.get_name() == word))?;
    Some(format!("{} {word}", parent.get_name()))
}

/// A word in which more than a third of the letters differ is another word: `edit` is no misspelled `audit`.
fn by_spelling<'a>(parent: &'a Command, word: &str) -> Option<&'a str> {
    let word = word.to_lowercase();
    let names = visible(parent).map(Command::get_name);
    let (distance, name) =
        names.map(|name| (strsim::osa_distance(&word, name), name)).min_by_key(|it| it.0)?;
    (distance * 3 <= word.chars().count() && !DESTRUCTIVE.contains(&name)).then_some(name)
}

fn visible(parent: &Command) -> impl Iterator<Item = &Command> {
    parent.get_subcommands().filter(|command| !command.is_hide_set())
}

/// Replaces clap's suggestions for an unknown command.
pub(super) fn add_to(mut error: clap::Error, root: &Command) -> clap::Error {
    let (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word))) =
        (error.kind(), error.get(ContextKind::InvalidSubcommand).cloned())
    else {
        return error;
    };
    error.remove(ContextKind::SuggestedSubcommand);
    let before = std::env::args_os().skip(1).take_while(|argument| *argument != *word);
    let parent =
        before.filter_map(|name| root.find_subcommand(name)).find(|command| command.has_subcommands());
    if let Some(meant) = by_meaning(root, &word.to_lowercase()).filter(|_| parent.is_none()) {
        let tip = format!("the command for that is 'zkctl {meant}'");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    } else if let Some(near) = by_spelling(parent.unwrap_or(root), &word) {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(vec![near.to_owned()]));
    }
    error
}

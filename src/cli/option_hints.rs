//! zkctl's spelling of the options that users know from zkCli.sh and from other tools.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

/// Options of one command, and what to tell a user who has typed one.
const OF_COMMAND: &[(&str, &[&str], &str)] = &[
    (
        "ls",
        &["-l", "-la", "-al", "--long"],
        "'zkctl data du PATH' shows sizes, and 'zkctl get PATH -o json' a znode's stat",
    ),
    ("ls", &["-s", "--stat"], "'-o json' shows the stat"),
    ("get", &["-s", "--stat"], "'-o json' shows the stat"),
    ("set", &["-s", "--stat"], "'-o json' shows the stat"),
    ("ls", &["-w", "--watch"], "the command for that is 'zkctl watch'"),
    ("get", &["-w", "--watch"], "the command for that is 'zkctl watch'"),
    ("set", &["-v", "--version"], "the option for that is '--if-version'"),
    ("delete", &["-v", "--version"], "the option for that is '--if-version'"),
    ("create", &["-s"], "the option for that is '--sequential'"),
    ("create", &["-c"], "the option for that is '--container'"),
    ("create", &["-t"], "the option for that is '--ttl', which takes seconds"),
    (
        "create",
        &["-e", "-es", "-se", "--ephemeral"],
        "an ephemeral would be deleted when this command exits; type 'create -e PATH' in 'zkctl shell', which keeps its session",
    ),
];

/// Our options, and their names in other tools. A row applies to the commands that have the option.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("--output json", &["--json", "--format", "--write-out"]),
    ("--lines", &["--tail"]),
    ("--server", &["--servers", "--endpoints", "--zookeeper", "--connect", "--host"]),
    ("--auth", &["--digest", "--credentials"]),
    ("--recursive", &["--recurse"]),
    ("--yes", &["--assume-yes"]),
    ("--dry-run", &["--check"]),
];

fn has_option(command: &Command, option: &str) -> bool {
    let is_it = |arg: &Arg| arg.get_long().is_some_and(|long| option.strip_prefix("--") == Some(long));
    command.get_arguments().any(|arg| !arg.is_hide_set() && is_it(arg))
}

/// The hint for one word of the command line, if that is a known mistake.
fn hint(command: &Command, word: &str) -> Option<String> {
    let word = word.split('=').next().filter(|word| word.starts_with('-'))?;
    if has_option(command, word) {
        return None;
    }
    let own = OF_COMMAND.iter().find(|(name, words, _)| *name == command.get_name() && words.contains(&word));
    if let Some((.., hint)) = own {
        return Some((*hint).to_owned());
    }
    // As in zkCli.sh's `-server`.
    let two_dashes = format!("-{word}");
    let synonyms = SYNONYMS.iter().filter(|(_, words)| words.contains(&word)).map(|(ours, _)| *ours);
    let mut candidates = synonyms.chain([two_dashes.as_str()]);
    let ours = candidates.find(|ours| ours.split(' ').next().is_some_and(|it| has_option(command, it)))?;
    Some(format!("the option for that is '{ours}'"))
}

/// Replaces clap's hints in an error about the options among `words`, the arguments of the command line.
pub(super) fn add_to(mut error: clap::Error, mut root: Command, words: &[String]) -> clap::Error {
    if !matches!(
        error.kind(),
        ErrorKind::UnknownArgument | ErrorKind::InvalidValue | ErrorKind::ValueValidation
    ) {
        return error;
    }
    root.build();
    let words: Vec<&str> = words.iter().map(String::as_str).take_while(|word| *word != "--").collect();
    let command = words.iter().fold(&root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let mut before_command = words.iter().take_while(|word| root.find_subcommand(word).is_none());
    let tips = if before_command.any(|word| matches!(*word, "-server" | "--server")) {
        vec!["write '--server' after the command, as in 'zkctl ls / --server HOST:PORT'".into()]
    } else if let Some(hint) = words.iter().find_map(|word| hint(command, word)) {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedValue);
        vec![hint.into()]
    } else if let Some(ContextValue::StyledStrs(mut tips)) = error.remove(ContextKind::Suggested) {
        // Only a znode's value and a shell command may start with a dash.
        let takes_text = matches!(command.get_name(), "set" | "create" | "exec");
        tips.retain(|tip| takes_text || !tip.to_string().contains("as a value"));
        tips
    } else {
        Vec::new()
    };
    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

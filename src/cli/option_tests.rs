//! An option has one meaning in all commands, and a meaning has one name. A meaning is the help text with the value's name.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, Command};

use super::definition;

/// The options to which earlier releases have given several meanings or wordings, and how many. Add nothing here.
const RELEASED: &[(&str, usize)] = &[
    ("binary", 2),
    ("config", 2),
    ("confirm", 2),
    ("count", 3),
    ("data", 2),
    ("depth", 2),
    ("dry-run", 2),
    ("engine", 2),
    ("finish", 2),
    ("force", 2),
    ("gone", 2),
    ("host", 2),
    ("keep", 2),
    ("lines", 2),
    ("log-dir", 2),
    ("name", 2),
    ("path", 2),
    ("port", 3),
    ("rate", 2),
    ("since", 2),
    ("timeout", 2),
    ("to", 6),
    ("to-time", 2),
    ("to-zxid", 2),
    ("user", 2),
    ("values", 2),
];

/// The letters that stand for several options in earlier releases.
const RELEASED_LETTERS: &str = "cdnprst";

/// Names that other tools have for `--server`, `--auth`, `--recursive`, `--count`, `--yes`, `--dry-run` and `--output`.
const SYNONYMS: &str =
    "servers endpoints zookeeper connect digest credentials recurse limit times assume-yes check format json";

fn options(command: &Command) -> Vec<Arg> {
    let own = command.get_arguments().filter(|arg| arg.get_long().is_some() && !arg.is_hide_set()).cloned();
    own.chain(command.get_subcommands().filter(|sub| !sub.is_hide_set()).flat_map(options)).collect()
}

/// The keys that have several values, each with the number of those.
fn ambiguous<K: Ord, V: Ord>(pairs: impl Iterator<Item = (K, V)>) -> Vec<(K, usize)> {
    let mut all = BTreeMap::<K, BTreeSet<V>>::new();
    for (key, value) in pairs {
        all.entry(key).or_default().insert(value);
    }
    all.into_iter().map(|(key, values)| (key, values.len())).filter(|(_, count)| *count > 1).collect()
}

#[test]
fn no_option_has_two_meanings_and_no_meaning_has_two_names() {
    let all = options(&definition());
    let help = |arg: &Arg| arg.get_help().unwrap().to_string();
    assert_eq!(
        ambiguous(all.iter().map(|arg| (arg.get_long().unwrap(), (help(arg), arg.get_value_names())))),
        RELEASED
    );
    assert_eq!(ambiguous(all.iter().map(|arg| (help(arg), arg.get_long()))), []);
    let letters = ambiguous(all.iter().filter_map(|arg| Some((arg.get_short()?, arg.get_long()))));
    assert_eq!(String::from_iter(letters.into_iter().map(|(letter, _)| letter)), RELEASED_LETTERS);
    for arg in &all {
        assert!(SYNONYMS.split(' ').all(|name| arg.get_long() != Some(name)), "{:?}", arg.get_long());
    }
}

#[test]
fn the_flags_for_the_client_port_come_together() {
    for command in definition().get_subcommands().filter(|command| !command.is_hide_set()) {
        let has = |name| options(command).iter().any(|arg| arg.get_long() == Some(name));
        // It reads the hosts' files, so it needs an inventory.
        let has_server = has("server") || command.get_name() == "recover";
        assert_eq!(["auth", "ca", "kerberos"].map(has), [has_server; 3], "{}", command.get_name());
    }
}

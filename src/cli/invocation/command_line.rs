//! The command line as the audit log stores it: quoted for a shell, and without secrets.

use clap::{Arg, ArgMatches, Command};

use zkctl_proto::config::is_secret;

const HIDDEN: &str = "(hidden)";

/// The names of the values that are no secrets. The value of any other flag or argument is hidden, so also that of a new one.
const PLAIN: &str = "ADDRESS BYTES COLUMN COMMAND CONFIG COUNT DEPTH DIR DIRECTORY FILE FILES FIRST GROUP HOST HOST:PORT ID \
    INVENTORY LIST MS N NAME NEW NODE OLD PATH PATTERN PID PORT SECOND SECONDS SERVER SESSION SOURCE TARGET TIME UNIT USER WORD ZXID";

fn is_plain(arg: &Arg) -> bool {
    let is_listed = |name: &clap::builder::Str| PLAIN.split(' ').any(|plain| name == plain);
    let is_free = arg.get_action().takes_values() && arg.get_possible_values().is_empty();
    !is_free
        || !arg.is_hide_env_values_set() && arg.get_value_names().is_some_and(|all| all.iter().all(is_listed))
}

/// What was given for the flags and arguments that may carry a secret.
fn secrets(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let given = command.get_arguments().filter(|arg| !is_plain(arg));
    let given = given.filter_map(|arg| matches.try_get_raw(arg.get_id().as_str()).ok()?).flatten();
    let below =
        matches.subcommand().and_then(|(name, own)| Some(secrets(command.find_subcommand(name)?, own)));
    // `@FILE` only says where the secret is.
    let values = given.map(|value| value.to_string_lossy().into_owned());
    values
        .filter(|value| !value.is_empty() && !value.starts_with('@'))
        .chain(below.unwrap_or_default())
        .collect()
}

/// Where the password of `digest:USER:PASSWORD` begins.
fn after_digest_user(text: &str) -> Option<usize> {
    let user = text.find("digest:")? + "digest:".len();
    Some(user + text[user..].find(':')? + 1)
}

/// Where a secret begins in free text, such as the command of `exec`. It may be quoted in any way, so its end is unknown.
fn start_of_secret(text: &str) -> Option<usize> {
    let is_name = |c: char| c.is_alphanumeric() || "._-".contains(c);
    let after_name = text.match_indices(['=', ' ']).find(|(at, sign)| {
        let name = &text[text[..*at].trim_end_matches(is_name).len()..*at];
        name == "addauth"
            || (*sign == "=" || name.starts_with('-')) && is_secret(name) && !name.ends_with("-file")
    });
    after_name.map(|(at, _)| at + 1).into_iter().chain(after_digest_user(text)).min()
}

/// Hides the user and password of each URL.
fn without_user_info(word: &str) -> String {
    let hide = |(at, rest): (usize, &str)| {
        let end = rest.split(char::is_whitespace).next().and_then(|url| url.rfind('@'));
        end.filter(|_| at > 0).map_or_else(|| rest.to_owned(), |end| format!("{HIDDEN}{}", &rest[end..]))
    };
    word.split("://").enumerate().map(hide).collect::<Vec<_>>().join("://")
}

fn quoted(word: &str) -> String {
    let is_special = |c: char| c.is_whitespace() || "'\"$;&|<>()*".contains(c);
    match word.replace(HIDDEN, "").contains(is_special) {
        true => format!("'{}'", word.replace('\'', r"'\''")),
        false => word.into(),
    }
}

/// Whether `without_secrets` has hidden a part of this line.
pub(crate) fn has_hidden_part(line: &str) -> bool {
    line.contains(HIDDEN)
}

/// `words` are the arguments from which `command` has made `matches`.
pub(super) fn without_secrets(command: &Command, matches: &ArgMatches, words: &[String]) -> String {
    let secrets = secrets(command, matches);
    let mut line = "zkctl".to_owned();
    for (at, word) in words.iter().enumerate() {
        let given = secrets.iter().filter_map(|secret| {
            let user = after_digest_user(secret).filter(|_| secret.starts_with("digest:"));
            Some(word.find(secret)? + user.unwrap_or(0))
        });
        let follows_flag = at > 0 && {
            let flag = &words[at - 1];
            start_of_secret(&format!("{flag} ")) == Some(flag.len() + 1)
        };
        let is_identity = at > 1 && words[at - 2] == "addauth";
        let start =
            given.chain(start_of_secret(word)).chain((follows_flag || is_identity).then_some(0)).min();
        // The start may lie within the user and password of a URL.
        let shown = match (start, without_user_info(word)) {
            (None, shown) => shown,
            (Some(start), shown) if shown == *word => format!("{}{HIDDEN}", &word[..start]),
            (Some(start), _) => format!("{}{HIDDEN}", &word[..word.find("://").unwrap_or(start).min(start)]),
        };
        line += &format!(" {}", quoted(&shown));
    }
    line
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn stored(command: Command, words: &[&str]) -> String {
        let matches = command.clone().try_get_matches_from([&["zkctl"], words].concat()).unwrap();
        without_secrets(&command, &matches, &words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
    }

    /// The flags and arguments whose values are hidden.
    pub(crate) fn hidden(command: &Command) -> Vec<String> {
        let own = command.get_arguments().filter(|arg| !is_plain(arg)).map(|arg| arg.get_id().to_string());
        own.chain(command.get_subcommands().filter(|sub| !sub.is_hide_set()).flat_map(hidden)).collect()
    }

    #[test]
    fn a_new_flag_is_hidden_in_every_spelling() {
        let command = Command::new("zkctl").arg(Arg::new("pin").short('p').long("pin").value_name("PIN"));
        for (words, line) in [
            (&["--pin", "12 34"][..], "zkctl --pin (hidden)"),
            (&["--pin=1234"], "zkctl --pin=(hidden)"),
            (&["-p1234"], "zkctl -p(hidden)"),
        ] {
            assert_eq!(stored(command.clone(), words), line);
        }
    }
}

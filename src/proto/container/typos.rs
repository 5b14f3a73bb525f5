//! Finds quotes and typos in the settings for authentication, ACLs and TLS. A server would only warn of them, and start open.
//!
//! No message shows a value, which may be a password.

use super::claims::{GATES, OF_CLIENTS, QUOTES, Topic, is_off, topic};
use super::reading::{Author, Config, Files, Reading, entries};
use super::{Dialect, Variables, bitnami};
use crate::config::{Cause, Draft, MyId, escaped, finish_with_causes, intended_key, nearest};

/// Most edits by which a misspelled variable differs. The names share long prefixes, so more would match unrelated ones.
const EDITS_MAX: usize = 2;

/// What a misspelled setting would protect, and how to correct it.
type Typo = (Topic, String);

fn protection(name: &str) -> Option<Topic> {
    topic(name).filter(|topic| *topic != Topic::Members)
}

/// Checks one entry of zoo.cfg, or a property without its prefix.
fn in_setting(key: &str, value: &str, reading: &Reading) -> Option<Typo> {
    if is_off(value) {
        return None;
    }
    if let Some(meant) = intended_key(key) {
        let is_set_too = reading.settings.get(meant).is_some_and(|own| own == value);
        return Some((
            protection(meant).filter(|_| !is_set_too)?,
            format!("the key {key} is unknown; write {meant}"),
        ));
    }
    let topic = protection(key)?;
    let draft = Draft::read("", &format!("{}={}", escaped(key), escaped(value)), &[]);
    let (_, causes) = finish_with_causes(draft, MyId::Unchecked, None);
    let kinds = [Cause::InvalidValue, Cause::MisreadValue, Cause::TrailingComment];
    let fix = kinds
        .into_iter()
        .flat_map(|cause| causes.problems(cause))
        .find_map(|problem| problem.fix.as_ref())?;
    let quotes = if value.contains(QUOTES) { ", without quotes" } else { "" };
    Some((topic, format!("the value of {key} is not valid; {fix}{quotes}")))
}

/// Checks a word of a variable with JVM flags. Quotes are part of it, as for Apache's scripts.
fn in_flag(word: &str, reading: &Reading) -> Option<Typo> {
    let define = word.trim_start_matches(QUOTES).strip_prefix("-D")?;
    let (name, value) = define.split_once('=').unwrap_or((define, ""));
    let (prefix, rest) = name.split_once('.')?;
    let key = if prefix == "java" { name } else { nearest(prefix, ["zookeeper"]).map(|_| rest)? };
    let fix = match prefix {
        _ if word.starts_with(QUOTES) => {
            format!("-D{name} is not recognized as a flag because a quote precedes it; remove the quotes")
        }
        "java" | "zookeeper" => return in_setting(key, value, reading),
        _ => format!("the property {name} is unknown; write zookeeper.{key}"),
    };
    Some((protection(key).filter(|_| !is_off(value))?, fix))
}

/// Checks the name of a variable, and the value of a switch of Bitnami's image.
fn in_variable(name: &str, value: &str, reading: &Reading) -> Option<Typo> {
    if is_off(value) || reading.overrides && reading.dialect.reads(name) {
        return None;
    }
    if bitnami::switch_of(name) == Some(name) && !bitnami::is_yes(value) {
        return Some((protection(name)?, "the value is not valid; write yes or no, without quotes".into()));
    }
    if OF_CLIENTS.contains(&name) || Dialect::ALL.iter().any(|dialect| dialect.reads(name)) {
        return None;
    }
    let letters = |name: &str| {
        name.trim_start_matches("ZOOKEEPER_")
            .trim_start_matches("ZOO_")
            .replace(['_', '.'], "")
            .to_lowercase()
    };
    let is_ours = name.starts_with("ZOO");
    let known = Dialect::ALL.iter().flat_map(|dialect| dialect.names()).map(String::as_str);
    let known = known
        .filter(|known| known.starts_with("ZOO"))
        .map(|known| (strsim::osa_distance(name, known), known));
    let gates = GATES.iter().map(|gate| (strsim::osa_distance(&letters(name), &letters(gate)), *gate));
    // A gate that is spelled right is a claim.
    let near = known.chain(gates.filter(|(edits, _)| *edits > 0)).min()?;
    let (_, meant) =
        Some(near).filter(|(edits, meant)| is_ours && *edits <= EDITS_MAX && !OF_CLIENTS.contains(meant))?;
    let set = reading.variables.get(meant).or(reading.settings.get(meant).map(String::as_str));
    let fix = match GATES.contains(&meant) {
        true => format!("no supported ZooKeeper image reads this variable; set {meant} in the configuration"),
        false => format!("no supported ZooKeeper image reads this variable; rename it to {meant}"),
    };
    Some((protection(meant).filter(|_| set != Some(value))?, fix))
}

/// The variable that a line of the generated zoo.cfg comes from.
fn variable_of<'a>(key: &str, value: &str, reading: &'a Reading) -> Option<&'a str> {
    let is_needed = |name: &&str| {
        let others = reading.variables.iter().filter(|(other, _)| other != name);
        let others = Variables::new(others.map(|(name, value)| (name.into(), value.into())));
        let without = reading.dialect.generate(&others).map(|generated| entries(&generated.zoo_cfg));
        !without.is_ok_and(|settings| settings.get(key).is_some_and(|own| own == value))
    };
    reading.variables.iter().filter(|(_, own)| own.contains(value)).map(|(name, _)| name).find(is_needed)
}

/// Fails with each variable or file in which a typo keeps a protection off.
pub(super) fn check(reading: &Reading, files: &dyn Files) -> Result<(), String> {
    let mut found: Vec<(String, Typo)> = Vec::new();
    for (name, value) in reading.variables.iter() {
        let holds_flags = reading.dialect.flag_variables().any(|own| own == name);
        let flags =
            value.split_whitespace().filter(|_| holds_flags).filter_map(|word| in_flag(word, reading));
        found.extend(flags.chain(in_variable(name, value, reading)).map(|typo| (name.to_owned(), typo)));
    }
    let (file, text) = match &reading.config {
        Ok(Config::Generated(generated)) => ("zoo.cfg".into(), generated.zoo_cfg.clone()),
        Ok(Config::File(file)) => {
            (file.display().to_string(), files.text(file).and_then(Result::ok).unwrap_or_default())
        }
        Err(_) => Default::default(),
    };
    let is_generated = matches!(reading.author, Author::Nobody | Author::Zkctl);
    for (key, value) in entries(&text) {
        // Files in use collect lines without effect, so only their switches count.
        let counts = is_generated || GATES.contains(&intended_key(&key).unwrap_or(&key));
        if let Some(typo) = in_setting(&key, &value, reading).filter(|_| counts) {
            let variable = variable_of(&key, &value, reading).filter(|_| is_generated);
            found.push((variable.unwrap_or(&file).to_owned(), typo));
        }
    }
    let lines = found
        .iter()
        .map(|(source, (topic, fix))| format!("{source} ({}) would have no effect: {fix}", topic.name()));
    if found.is_empty() { Ok(()) } else { Err(lines.collect::<Vec<_>>().join(". ")) }
}

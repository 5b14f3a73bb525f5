//! Lets a whitelist of four-letter words take effect in any dialect. Health checks depend on it, and a stray variable can decide the
//! dialect.

use super::reading::{Files, Settings, defines, entries};
use super::{Dialect, Variables, bitnami, confluent};

const KEY: &str = "4lw.commands.whitelist";
/// The variable of the official and the Bitnami image.
const VARIABLE: &str = "ZOO_4LW_COMMANDS_WHITELIST";

fn without_file(name: &str) -> &str {
    name.strip_suffix("_FILE").unwrap_or(name)
}

fn holds_flags(name: &str) -> bool {
    Dialect::ALL.iter().any(|dialect| dialect.flag_variables().any(|known| known == name))
}

/// Whether a variable holds a whitelist and nothing else.
pub(super) fn is_whitelist(name: &str) -> bool {
    [VARIABLE, confluent::WHITELIST].contains(&without_file(name))
        || bitnami::setting_of(name).is_some_and(|key| key == KEY)
}

/// The whitelist that a variable gives in a dialect that reads it.
fn given_by(name: &str, value: &str, files: &dyn Files) -> Option<String> {
    let plain = without_file(name);
    let text = || if plain == name { Some(value.to_owned()) } else { files.secret(value).ok() };
    if is_whitelist(name) {
        text()
    } else if holds_flags(plain) {
        defines(&text()?, files).remove(KEY)
    } else if plain == "ZOO_CFG_EXTRA" {
        entries(&text()?.replace(char::is_whitespace, "\n")).remove(KEY)
    } else {
        None
    }
}

/// Copies the whitelists that the dialect would ignore into its own variable, unless it is given one that it reads. `flags` are the
/// settings in the dialect's JVM flags and scripts.
pub(super) fn adopt(dialect: Dialect, variables: &mut Variables, flags: &Settings, files: &dyn Files) {
    let (sources, mut lists): (Vec<String>, Vec<String>) = variables
        .iter()
        .filter_map(|(name, value)| Some((name.to_owned(), given_by(name, value, files)?)))
        .unzip();
    let has_own_variable = sources.iter().any(|name| dialect.reads(name) && !holds_flags(name));
    // Bitnami's zoo.cfg always has a whitelist, which overrides a flag.
    let has_own_flag = flags.contains_key(KEY) && dialect != Dialect::Bitnami;
    if sources.is_empty() || has_own_variable || has_own_flag {
        return;
    }
    // Monitoring may rely on the words that this image allows despite such variables.
    if dialect == Dialect::Bitnami {
        lists.insert(0, bitnami::DEFAULT_WHITELIST.into());
    }
    let own = if dialect == Dialect::Confluent { confluent::WHITELIST } else { VARIABLE };
    variables.set_whitelist(own, lists.join(",").replace(char::is_whitespace, ""), sources);
}

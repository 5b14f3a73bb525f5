//! Settings that an Apache server gets as JVM system properties. A zkctl server that replaces it needs them in zoo.cfg.

use std::collections::BTreeMap;

use super::inventory::secrets;
use zkctl_proto::config::{Draft, MyId, Properties, ServerConfig};

/// The property that names the JAAS file, which lists the SASL users.
const JAAS: &str = "java.security.auth.login.config";

/// Extracts the settings from a JVM command line, without the `zookeeper.` prefix.
pub(super) fn of_command<'a>(words: impl Iterator<Item = &'a str>) -> Vec<(String, String)> {
    // Skip logging and monitoring properties, and those that zkctl has no equivalent for.
    let is_setting = |key: &str| {
        !["log.", "root.", "jmx.", "admin.", "datadir."].iter().any(|start| key.starts_with(start))
    };
    let named = words.filter_map(|word| word.strip_prefix("-D")?.split_once('='));
    let settings = named.filter_map(|(name, value)| match name.strip_prefix("zookeeper.") {
        Some(key) => is_setting(key).then(|| (key.to_owned(), value.to_owned())),
        None => (name == JAAS || name.starts_with("jute.")).then(|| (name.to_owned(), value.to_owned())),
    });
    settings.collect()
}

/// The JVM settings that would be lost if zkctl took over with this zoo.cfg and inventory `config`, as (problem, fix).
pub(super) fn missed(
    settings: &[(String, String)],
    zoo_cfg: &str,
    config: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let file = Properties::parse("zoo.cfg", zoo_cfg).unwrap_or_default();
    let mut out = Vec::new();
    let mut lines = Vec::new();
    for (key, value) in
        settings.iter().filter(|(key, _)| file.get(key).is_none() && !config.contains_key(key))
    {
        let shown = if secrets::is_secret(key) { "..." } else { value };
        match effect_of(key, value) {
            Effect::None => {}
            Effect::Setting => lines.push(format!("{key}: {shown}")),
            Effect::Feature(reason) => {
                let what = format!("Apache's server was started with -Dzookeeper.{key}={shown}: {reason}");
                out.push((
                    what,
                    "let Apache's servers run; or write it below `config:` in the inventory to do without it"
                        .into(),
                ));
            }
        }
    }
    if !lines.is_empty() {
        let what = format!(
            "Apache's server has settings from its command line that are not in zoo.cfg, and zkctl's would not have them: {}",
            lines.join(", ")
        );
        out.push((what, "write them below `config:` in the inventory".into()));
    }
    out
}

/// The effect of a setting on a zkctl server.
enum Effect {
    /// The value is the default, or tunes something that zkctl does not have.
    None,
    Setting,
    /// It requires a feature that zkctl lacks. Holds the config parser's message.
    Feature(String),
}

fn effect_of(key: &str, value: &str) -> Effect {
    let with = |settings: &[(String, String)]| {
        Draft::read("zoo.cfg", "dataDir=/d\nclientPort=2181\n", settings).finish(MyId::Unchecked, None)
    };
    let known =
        |config: ServerConfig| ServerConfig { unused: Vec::new(), properties: BTreeMap::new(), ..config };
    let plain = with(&[]).map(|(config, _)| known(config));
    match with(&[(key.to_owned(), value.to_owned())]) {
        Err(refused) => Effect::Feature(refused.errors[0].reason.clone()),
        Ok((config, _)) if plain.as_ref() != Ok(&known(config.clone())) => Effect::Setting,
        Ok((_, warnings)) => {
            let absent = warnings.into_iter().find(|warning| warning.reason.contains("no such feature"));
            absent.map_or(Effect::None, |warning| Effect::Feature(warning.reason))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_the_command_line_says_is_missed() {
        let command = "java -Dzookeeper.log.dir=/l -Xmx1g -Djute.maxbuffer=4194304 -Dzookeeper.globalOutstandingLimit=1000 \
            -Dzookeeper.skipACL=yes -Dzookeeper.nio.numSelectorThreads=3 -Dzookeeper.admin.serverPort=1 \
            -Dzookeeper.authProvider.1=com.example.Provider \
            -Djava.security.auth.login.config=/etc/jaas.conf -Dother=1 Main zoo.cfg";
        let settings = of_command(command.split_whitespace());
        let named: Vec<&str> = settings.iter().map(|(key, _)| key.as_str()).collect();
        let expected = format!(
            "jute.maxbuffer globalOutstandingLimit skipACL nio.numSelectorThreads authProvider.1 {JAAS}"
        );
        assert_eq!(named.join(" "), expected);
        let of = |zoo_cfg: &str, config: &[(&str, &str)]| {
            let config = config.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
            missed(&settings, zoo_cfg, &config).into_iter().map(|(what, _)| what).collect::<Vec<_>>()
        };
        let all = of("", &[]);
        assert_eq!(all.len(), 2, "{all:#?}");
        assert!(all[0].contains("authProvider.1="), "{all:#?}");
        // Default values and settings without effect in zkctl are not reported.
        let due = format!("have them: jute.maxbuffer: 4194304, skipACL: yes, {JAAS}: /etc/jaas.conf");
        assert!(all[1].ends_with(&due), "{all:#?}");
        let less = of("skipACL=no\n", &[("jute.maxbuffer", "4194304"), ("authProvider.1", "x"), (JAAS, "x")]);
        assert_eq!(less, [""; 0]);
    }
}

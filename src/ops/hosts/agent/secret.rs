//! The ensemble's secret on a host: one private file for each value in `conf/zkctl-secret`, and the JAAS file that is made from them.
//!
//! zoo.cfg alone says which values a server uses. `planner::secret` decides that.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::apply::{Account, Done, at, remove, write};
use super::protocol::NodeSpec;
use super::{accounts, read_config, sha256};
use crate::base::pinned;
use crate::base::support::names_in;
use crate::inventory::kerberos::{CLIENTS_JAAS, JAAS};
use crate::inventory::session_key::{KEY_FILE, KEY_FROM, KEY_OPTIONAL};
use zkctl_proto::config::{Properties, escaped, without};
use zkctl_proto::text::Kind;

/// Below the node's directory.
pub(crate) const DIRECTORY: &str = "conf/zkctl-secret";
/// The name of the value from which session passwords are derived.
pub(crate) const SESSION_KEY: &str = "session.key";
const PASSWORD: &str = "password.";
pub(crate) const SERVERS_JAAS: &str = "jaas.conf";

/// The settings that name the JAAS sections. A section's name holds the numbers of its passwords, so zoo.cfg changes with them.
pub(crate) const USED_SECTION: (&str, &str) = ("quorum.auth.learner.saslLoginContext", "ZkctlLearner");
pub(crate) const ACCEPTED_SECTION: (&str, &str) = ("quorum.auth.server.saslLoginContext", "ZkctlServer");

/// 64 hexadecimal digits.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretValue(pub(crate) String);

/// By the names of their files.
pub(crate) type SecretValues = BTreeMap<String, SecretValue>;

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl SecretValue {
    pub fn draw() -> std::io::Result<SecretValue> {
        random_digits().map(SecretValue)
    }

    pub fn digits(&self) -> &str {
        &self.0
    }

    pub(crate) fn fingerprint(&self) -> String {
        // The hash of the bare key is the state from which servers derive passwords.
        sha256(format!("fingerprint of {}", self.0).as_bytes())[..16].to_owned()
    }
}

/// A new secret: 64 hexadecimal digits.
pub fn random_digits() -> std::io::Result<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}

/// What a host tells of a node's secret. It includes no value.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SecretFacts {
    /// By the names of the values.
    pub(crate) fingerprints: BTreeMap<String, String>,
    /// The zoo.cfg with which the node is deployed, if the inventory names another one.
    pub(crate) deployed_zoo_cfg: Option<String>,
    /// The host's clock, in milliseconds since 1970.
    pub(crate) now_ms: i64,
    /// When the server last wrote its state file, which it does at its start.
    pub(crate) started_ms: Option<i64>,
}

pub(crate) fn path(dir: &str, name: &str) -> String {
    format!("{dir}/{DIRECTORY}/{name}")
}

/// Whether a path leads to this file of any node's secret. The node's directory may have moved.
pub(crate) fn is_file(path: &str, name: &str) -> bool {
    Path::new(path).ends_with(Path::new(DIRECTORY).join(name))
}

/// The name of the servers' password with this number.
pub(crate) fn password(number: u32) -> String {
    format!("{PASSWORD}{number}")
}

pub(crate) fn section_name((_, start): (&str, &str), numbers: &BTreeSet<u32>) -> String {
    numbers.iter().fold(start.to_owned(), |name, number| format!("{name}_{number}"))
}

/// The numbers of the passwords in a section. Empty unless zoo.cfg names a section of the secret.
pub(crate) fn passwords_in(lines: &Properties, (key, start): (&str, &str)) -> BTreeSet<u32> {
    let numbers = lines.get(key).and_then(|entry| entry.value.strip_prefix(start)).unwrap_or_default();
    numbers.split('_').filter_map(|number| number.parse().ok()).collect()
}

/// The names of the values that a server with this zoo.cfg needs.
pub(crate) fn named_values(lines: &Properties) -> BTreeSet<String> {
    let key = lines.get(KEY_FILE).filter(|entry| is_file(&entry.value, SESSION_KEY));
    let passwords = passwords_in(lines, ACCEPTED_SECTION).into_iter().map(password);
    passwords.chain(key.map(|_| SESSION_KEY.to_owned())).collect()
}

/// A zoo.cfg as its inventory describes it: without the lines for the secret on the hosts.
pub(crate) fn without_secret(zoo_cfg: &str) -> String {
    let lines = Properties::parse("zoo.cfg", zoo_cfg).unwrap_or_default();
    let named = named_values(&lines);
    if named.is_empty() {
        return zoo_cfg.to_owned();
    }
    let has_password = named.iter().any(|name| name != SESSION_KEY);
    let is_of_secret = |key: &str| {
        (has_password && (key.starts_with("quorum.auth.") || key == JAAS || key == CLIENTS_JAAS))
            || (named.contains(SESSION_KEY) && [KEY_FILE, KEY_FROM, KEY_OPTIONAL].contains(&key))
    };
    let own_file = lines.get(CLIENTS_JAAS).map(|entry| format!("{JAAS}={}\n", escaped(&entry.value)));
    own_file.unwrap_or_default() + &without(zoo_cfg, is_of_secret)
}

/// The setting that keeps the JAAS file of a flag in use, since the secret's line in `zoo_cfg` overrides that flag.
pub fn clients_jaas_of(flags: &[(String, String)], zoo_cfg: &Path) -> Option<(String, String)> {
    let (_, file) = flags.iter().rfind(|(name, _)| name == JAAS)?;
    let lines = Properties::parse("zoo.cfg", &read_config(zoo_cfg).ok()?).ok()?;
    is_file(&lines.get(JAAS)?.value, SERVERS_JAAS).then(|| (CLIENTS_JAAS.to_owned(), file.clone()))
}

/// The values that a node has. A file with anything else in it counts as missing, so that a deploy replaces it.
pub(super) fn read(node: &NodeSpec) -> Done<SecretValues> {
    let dir = path(&node.dir, "");
    let mut values = SecretValues::new();
    let names = if Path::new(&dir).exists() { at(&dir, "reading", names_in(&dir))? } else { Vec::new() };
    for name in names.into_iter().filter(|name| name == SESSION_KEY || name.starts_with(PASSWORD)) {
        let file = path(&node.dir, &name);
        let opened = pinned::open(&file).and_then(|entry| File::open(entry.path()));
        let bytes = at(&file, "reading", opened.and_then(|file| Kind::Secret.read_bytes(file)))?;
        let digits = bytes.trim_ascii();
        if digits.len() == 64 && digits.iter().all(u8::is_ascii_hexdigit) {
            values.insert(name, SecretValue(String::from_utf8_lossy(digits).into_owned()));
        }
    }
    Ok(values)
}

/// `None` if this user may not read the values.
pub(super) fn facts(node: &NodeSpec) -> Option<SecretFacts> {
    let fingerprint = |(name, value): (String, SecretValue)| (name, value.fingerprint());
    let deployed = accounts::deployed(node).map(|spec| spec.zoo_cfg()).filter(|file| *file != node.zoo_cfg());
    let written = fs::metadata(node.state_file()).ok();
    Some(SecretFacts {
        fingerprints: read(node).ok()?.into_iter().map(fingerprint).collect(),
        deployed_zoo_cfg: deployed.and_then(|file| read_config(file).ok()),
        now_ms: jiff::Timestamp::now().as_millisecond(),
        started_ms: written.map(|file| file.mtime() * 1000 + file.mtime_nsec() / 1_000_000),
    })
}

/// Writes new values. This precedes the zoo.cfg that names them.
pub(super) fn store(node: &NodeSpec, values: &SecretValues) -> Done<Vec<String>> {
    let mut changed = Vec::new();
    for (name, value) in values {
        let file = path(&node.dir, name);
        if write(&file, format!("{}\n", value.0), 0o600, None)? {
            changed.push(format!("wrote {file}"));
        }
    }
    Ok(changed)
}

/// Makes the files that the node's zoo.cfg names usable for the server's user alone, and deletes the passwords that it does not name.
/// The session key stays, since the node may return from Apache ZooKeeper.
pub(super) fn settle(node: &NodeSpec) -> Done<()> {
    if !Path::new(&path(&node.dir, "")).exists() {
        return Ok(());
    }
    let zoo_cfg = at(&node.zoo_cfg(), "reading", read_config(node.zoo_cfg()))?;
    let lines = Properties::parse("zoo.cfg", &zoo_cfg).map_err(|why| why.to_string())?;
    let (values, named) = (read(node)?, named_values(&lines));
    let owner = accounts::reader(node)?;
    if named.contains(SESSION_KEY) {
        give(&path(&node.dir, SESSION_KEY), owner)?;
    }
    let jaas = path(&node.dir, SERVERS_JAAS);
    if passwords_in(&lines, ACCEPTED_SECTION).is_empty() {
        remove(Path::new(&jaas))?;
    } else {
        write(&jaas, jaas_text(node, &lines, &values)?, 0o600, owner)?;
        give(&jaas, owner)?;
    }
    for name in values.keys().filter(|name| *name != SESSION_KEY && !named.contains(*name)) {
        remove(Path::new(&path(&node.dir, name)))?;
    }
    Ok(())
}

/// Deletes all values. Returns a description if there were any.
pub(super) fn delete(node: &NodeSpec) -> Done<Option<String>> {
    let dir = format!("{}/{DIRECTORY}", node.dir);
    Ok(remove(Path::new(&dir))?.then(|| format!("removed {dir}")))
}

/// Lets only the server's user read a file. `service.user` may have changed since it was written.
fn give(file: &str, owner: Option<Account>) -> Done<()> {
    let entry = at(file, "opening", pinned::open(file))?;
    if rustix::process::geteuid().is_root() {
        let Account { uid, gid } = owner.unwrap_or(Account { uid: 0, gid: 0 });
        at(file, "changing the owner of", chown(entry.path(), Some(uid), Some(gid)))?;
    }
    let _ = fs::set_permissions(entry.path(), fs::Permissions::from_mode(0o600));
    if at(file, "reading", fs::metadata(entry.path()))?.mode() & 0o077 != 0 {
        return Err(format!(
            "{file} cannot be made private on its file system; give the node another `paths.base`, or set `ensemble_secret: false`"
        ));
    }
    Ok(())
}

fn jaas_text(node: &NodeSpec, lines: &Properties, values: &SecretValues) -> Done<String> {
    let value = |number: u32| {
        let missing = || format!("{} is missing", path(&node.dir, &password(number)));
        values.get(&password(number)).map(|value| &value.0).ok_or_else(missing)
    };
    let mut text = "// Written by zkctl at each start of the server.\n".to_owned();
    for section in [ACCEPTED_SECTION, USED_SECTION] {
        let numbers = passwords_in(lines, section);
        text += &section_name(section, &numbers);
        text += " {\n  org.apache.zookeeper.server.auth.DigestLoginModule required";
        for number in numbers {
            text += &match section == USED_SECTION {
                true => format!("\n  username=\"zkctl{number}\"\n  password=\"{}\"", value(number)?),
                false => format!("\n  user_zkctl{number}=\"{}\"", value(number)?),
            };
        }
        text += ";\n};\n";
    }
    if let Some(file) = lines.get(CLIENTS_JAAS).map(|entry| &entry.value) {
        let opened = pinned::open(file).and_then(|entry| File::open(entry.path()));
        text += at(file, "reading", opened.and_then(|opened| Kind::Jaas.read(opened)))?.as_str();
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Jaas;

    #[test]
    fn the_jaas_file_follows_zoo_cfg_and_keeps_the_sections_of_the_inventorys_file() {
        let place = crate::base::scratch::dir("secret");
        let node = NodeSpec { dir: place.display().to_string(), ..NodeSpec::default() };
        let values = SecretValues::from([0, 1, 2].map(|n| (password(n), SecretValue::draw().unwrap())));
        store(&node, &values).unwrap();
        let own = place.join("own.jaas");
        fs::write(&own, "\u{feff}Server { a.DigestLoginModule required user_bob=\"x\"; };").unwrap();
        let zoo_cfg = format!(
            "{}=ZkctlLearner_1\n{}=ZkctlServer_1_2\n{CLIENTS_JAAS}={}\n",
            USED_SECTION.0,
            ACCEPTED_SECTION.0,
            own.display()
        );
        fs::write(node.zoo_cfg(), zoo_cfg).unwrap();
        settle(&node).unwrap();

        let file = path(&node.dir, SERVERS_JAAS);
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
        let jaas = Jaas::parse("f", &fs::read_to_string(&file).unwrap()).unwrap();
        let section = |name| jaas.section(name).unwrap().unwrap();
        assert_eq!(section("ZkctlLearner_1").own_login(), Some(("zkctl1", &*values["password.1"].0)));
        assert_eq!(Vec::from_iter(section("ZkctlServer_1_2").users().into_keys()), ["zkctl1", "zkctl2"]);
        assert_eq!(section("Server").users()["bob"], "x");
        assert_eq!(Vec::from_iter(read(&node).unwrap().into_keys()), ["password.1", "password.2"]);
    }
}

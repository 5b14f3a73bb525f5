//! The text of a new inventory (`zkctl init`).

use std::path::Path;

use minijinja::context;

use super::InventoryError;
use super::destination::{Destination, HOST_FORM, is_user};
use super::node_names::{UnnamedNode, named_by_id};
use super::parse::{NAME_FORM, is_name, parse};
use super::walk::boolean;
use crate::base::template::environment;

/// The parameters of a new inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Draft {
    /// The ensemble's name.
    pub cluster: String,
    /// The hosts, as ssh reaches them. Empty: three servers on this machine.
    pub hosts: Vec<String>,
    /// The ssh user; `None` leaves it to the ssh configuration.
    pub user: Option<String>,
    /// Whether commands run under `sudo -n`.
    pub sudo: bool,
    /// The directory on the hosts that holds the nodes' directories.
    pub base: Option<String>,
}

/// What a new inventory may have besides its `Draft`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DraftOptions {
    /// The user that the servers run as, which `deploy` creates.
    pub service_user: Option<String>,
    /// Whether the inventory has `tls: auto`.
    pub has_tls: bool,
    /// For each of the draft's hosts, or none.
    pub logins: Vec<Login>,
}

/// One host's own settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Login {
    /// The node's server id; its position by default.
    pub id: Option<usize>,
    pub user: Option<String>,
    pub port: Option<u16>,
    /// The file of the private key.
    pub key: Option<String>,
    pub jump: Vec<String>,
    pub sudo: bool,
    /// What an Ansible inventory calls the host.
    pub(super) alias: Option<String>,
}

impl Login {
    /// The entries of `ssh` as YAML, with the draft's where this has none.
    fn entries(&self, draft: &Draft) -> Vec<String> {
        let jump: Vec<String> = self.jump.iter().map(|host| quoted(host)).collect();
        let values = [
            ("user", self.user.as_deref().or(draft.user.as_deref()).map(quoted)),
            ("port", self.port.map(|port| port.to_string())),
            ("key", self.key.as_deref().map(quoted)),
            ("jump", (!jump.is_empty()).then(|| format!("[{}]", jump.join(", ")))),
            ("become", (self.sudo || draft.sudo).then(|| "sudo".to_owned())),
        ];
        values.into_iter().filter_map(|(key, value)| Some(format!("{key}: {}", value?))).collect()
    }
}

pub fn refuse_name(cluster: &str) -> Result<(), String> {
    is_name(cluster)
        .then_some(())
        .ok_or_else(|| format!("`{cluster}` is not a valid name: write {NAME_FORM}"))
}

pub fn refuse_host(host: &str) -> Result<(), String> {
    Destination::parse(host)
        .map(drop)
        .ok_or_else(|| format!("`{host}` is not a valid host: write {HOST_FORM}"))
}

pub fn refuse_user(user: &str) -> Result<(), String> {
    is_user(user).then_some(()).ok_or_else(|| format!("`{user}` is not a valid login name"))
}

/// Validates a directory path on the hosts.
pub fn refuse_path(path: &str) -> Result<(), String> {
    let is_path = path.starts_with('/') && !path.contains(['{', '}']) && !path.contains(char::is_control);
    is_path
        .then_some(())
        .ok_or_else(|| format!("`{path}` is not a valid path on a host: it must begin with /"))
}

impl Draft {
    /// The inventory's text. `file` is the path under which it will be saved. What all hosts have in common goes into the ensemble's `ssh`.
    ///
    /// # Errors
    /// The problems of that text, if a value does not fit into an inventory.
    pub fn text(&self, file: &Path, options: &DraftOptions) -> Result<String, InventoryError> {
        let login = |i: usize| options.logins.get(i).cloned().unwrap_or_default();
        let mut ssh = login(0).entries(self);
        ssh.retain(|entry| options.logins.iter().all(|other| other.entries(self).contains(entry)));
        let local = self.hosts.is_empty();
        let hosts = if local { vec!["127.0.0.1".to_owned(); 3] } else { self.hosts.clone() };
        let id = |i: usize| login(i).id.unwrap_or(i + 1);
        let unnamed = |(i, host): (usize, &String)| UnnamedNode {
            id: id(i).to_string(),
            hosts: login(i).alias.into_iter().chain([host.trim().to_owned()]).collect(),
        };
        let names = named_by_id(&Vec::from_iter(hosts.iter().enumerate().map(unnamed)));
        let node = |(i, host): (usize, &String)| {
            let ports = if local { local_ports(i) } else { String::new() };
            let mut own = login(i).entries(self);
            own.retain(|entry| !ssh.contains(entry));
            let ssh = if own.is_empty() { String::new() } else { format!(", ssh: {{ {} }}", own.join(", ")) };
            context! { name => quoted(&names[i]), id => id(i), host => quoted(host.trim()), ports, ssh }
        };
        let nodes: Vec<_> = hosts.iter().enumerate().map(node).collect();
        let base = match (&self.base, local) {
            (Some(base), _) => quoted(base),
            (None, true) => format!("../.zkctl/{}", self.cluster),
            (None, false) => "/data/server".into(),
        };
        let shown = file.display().to_string();
        let values = context! {
            cluster => quoted(&self.cluster),
            file => &shown,
            local,
            has_user => ssh.first().is_some_and(|entry| entry.starts_with("user:")),
            ssh => ssh.clone(),
            service_user => options.service_user.as_deref().map(quoted),
            has_tls => options.has_tls,
            base,
            nodes,
        };
        let template = include_str!("../../../templates/inventory.yaml.j2");
        let rendered = environment().and_then(|environment| environment.render_str(template, values));
        let text = rendered.map_err(|error| InventoryError::Unreadable {
            file: "inventory.yaml.j2".into(),
            error: std::io::Error::other(error),
        })?;
        let directory = file.parent().unwrap_or(Path::new(""));
        let directory = std::path::absolute(directory).unwrap_or_else(|_| "/".into());
        parse(&shown, &text, &directory).map_err(InventoryError::Invalid)?;
        Ok(text)
    }
}

/// Ports of the servers on one machine: 2181 to 2183, 2281 to 2283, 2381 to 2383.
fn local_ports(i: usize) -> String {
    let first = 2181 + 100 * i;
    format!(", client_port: {first}, quorum_port: {}, election_port: {}", first + 1, first + 2)
}

/// Formats `text` as a YAML string, quoted unless it is a plain word, path or IPv4 address.
pub(crate) fn quoted(text: &str) -> String {
    let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/');
    let is_plain =
        text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/') && text.chars().all(is_word);
    let is_text = serde_yaml::from_str::<serde_yaml::Value>(text).is_ok_and(|value| value.is_string());
    let is_text = is_text && boolean(text).is_none();
    if is_text && (is_plain || text.parse::<std::net::Ipv4Addr>().is_ok()) {
        return text.to_owned();
    }
    // A JSON string is a YAML string.
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::super::{Become, Connection, Ensemble};
    use super::*;

    fn read(draft: &Draft) -> Ensemble {
        let file = Path::new("/srv/inventories/x.yaml");
        let text = draft.text(file, &DraftOptions::default()).unwrap_or_else(|e| panic!("{e}"));
        parse("x.yaml", &text, Path::new("/srv/inventories")).unwrap().0
    }

    #[test]
    fn a_new_inventory_says_what_was_asked_for() {
        let hosts = ["10.0.0.1", "zk-b.example", "fe80::1%eth0"].map(str::to_owned).to_vec();
        let user = Some("123".to_owned());
        let ensemble = read(&Draft {
            cluster: "null".into(),
            hosts,
            user,
            sudo: true,
            base: Some("/srv/zoo keeper".into()),
        });
        assert_eq!((ensemble.name.as_str(), ensemble.connection), ("null", Connection::Ssh));
        let nodes: Vec<_> =
            ensemble.nodes.iter().map(|n| (n.name.as_str(), n.sid.0, n.host.as_str())).collect();
        assert_eq!(nodes, [("zk1", 1, "10.0.0.1"), ("zk2", 2, "zk-b.example"), ("zk3", 3, "fe80::1%eth0")]);
        let first = &ensemble.nodes[0];
        assert_eq!((first.ssh.user.as_deref(), first.ssh.become_root), (Some("123"), Become::Sudo));
        assert_eq!(first.paths.dir, "/srv/zoo keeper/zk1");
    }

    #[test]
    fn without_hosts_it_is_three_servers_on_this_machine() {
        let ensemble = read(&Draft { cluster: "try".into(), ..Draft::default() });
        assert_eq!(ensemble.connection, Connection::Local);
        let ports: Vec<u16> = ensemble.nodes.iter().map(|n| n.client_port).collect();
        assert_eq!(
            (ports, ensemble.nodes[0].paths.dir.as_str()),
            (vec![2181, 2281, 2381], "/srv/.zkctl/try/zk1")
        );
    }

    #[test]
    fn what_does_not_fit_into_an_inventory_is_refused() {
        let same = Draft { cluster: "c".into(), hosts: vec!["a".into(), "a".into()], ..Draft::default() };
        let error = same.text(Path::new("/x/c.yaml"), &DraftOptions::default()).unwrap_err().to_string();
        assert!(error.contains("a:2182 is also an earlier node's quorum address"), "{error}");
        assert!(refuse_host("a, id: 7").is_err() && refuse_host("-oProxyCommand=x").is_err());
        assert!(refuse_name("my prod").is_err());
    }
}

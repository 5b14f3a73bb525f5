//! The server that a configuration file names: its directories, its client port, and its node if it was deployed.
//!
//! Errors in other keys are ignored, so that a server can be stopped and asked whatever else its file holds.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::super::protocol::NodeSpec;
use super::super::read_config;
use super::super::state::{self, State};
use zkctl_proto::config::{Draft, DynamicFile, MyId, Properties, my_id_from_text, text_of, without};
use zkctl_proto::text::{Kind, as_meant};

/// A server's configuration file.
pub(super) struct Target {
    /// The absolute path of the file. Links are not resolved.
    pub(super) config: PathBuf,
    pub(super) properties: Properties,
    /// The server's working directory, in which relative paths begin.
    pub(super) base: PathBuf,
    /// `dataDir` and `dataLogDir` as written; empty if `dataDir` is not set.
    pub(super) directories: [String; 2],
    /// Why it is not certain which directories those are.
    ambiguity: Option<String>,
    dynamic_file: Option<String>,
    /// The deployed node whose zoo.cfg this is.
    pub(super) node: Option<NodeSpec>,
}

/// Where a server takes clients.
pub(super) struct Endpoint {
    /// `None` for all addresses.
    pub(super) address: Option<String>,
    pub(super) port: String,
    pub(super) is_tls: bool,
}

impl Endpoint {
    /// The host to connect to from the server's machine.
    pub(super) fn host(&self) -> &str {
        self.address.as_deref().filter(|address| *address != "0.0.0.0").unwrap_or("127.0.0.1")
    }
}

pub(super) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The path without links, or as it is if the file is gone.
pub(super) fn canonical(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| absolute(path))
}

impl Target {
    pub(super) fn read(config: &Path) -> io::Result<Target> {
        Ok(Target::of(config, &Kind::ZooCfg.read_bytes(fs::File::open(config)?)?))
    }

    /// The server whose configuration file has these bytes.
    pub(super) fn of(config: &Path, bytes: &[u8]) -> Target {
        let (name, text) = (config.display().to_string(), text_of(bytes.to_vec()));
        let properties = Properties::parse(&name, &as_meant(&text)).unwrap_or_default();
        // Paths are spelled as the server finds them.
        let read = |text: &str| {
            let mut draft = Draft::read(&name, text, &[]);
            let ambiguity = draft.find_paths(bytes, fs::read_dir).err().map(|problem| problem.to_string());
            (draft, ambiguity)
        };
        let (whole, ambiguity) = read(&text);
        let dynamic_file = whole.dynamic_config_file().map(str::to_owned);
        let dynamic_text = dynamic_file.as_ref().and_then(|file| read_config(file).ok());
        let dynamic = dynamic_file
            .as_deref()
            .zip(dynamic_text.as_deref())
            .map(|(file, text)| DynamicFile { file, text });
        let parsed = whole.finish(MyId::Unchecked, dynamic).or_else(|_| {
            let directories = without(&text, |key| key != "dataDir" && key != "dataLogDir");
            read(&format!("{directories}\n\nclientPort=2181\n")).0.finish(MyId::Unchecked, None)
        });
        let directories = parsed.map(|(c, _)| [c.data_dir, c.data_log_dir]).unwrap_or_default();
        let config = absolute(config);
        let home = home_of(&config);
        let deployed = home.as_deref().and_then(deployed);
        // Earlier releases ran every server in the directory above `conf`, and created `run` there.
        let ran_there = |home: &PathBuf| {
            home.join("run").is_dir() && home.join(&directories[0]).join("version-2").is_dir()
        };
        let is_relative = Path::new(&directories[0]).is_relative();
        let base = home.filter(|home| deployed.is_some() || (is_relative && ran_there(home)));
        let base = base.or_else(|| std::env::current_dir().ok()).unwrap_or_else(|| "/".into());
        let mut target =
            Target { config, properties, base, directories, ambiguity, dynamic_file, node: None };
        target.node = deployed.map(|node| target.as_configured(node));
        target
    }

    /// The node with the directories and the port of its zoo.cfg, which may have been edited since the deploy.
    fn as_configured(&self, node: NodeSpec) -> NodeSpec {
        let [data, txlog] = self.paths().map(|path| path.display().to_string());
        let endpoint = self.configured(&mut String::new());
        let port = endpoint.as_ref().and_then(|endpoint| endpoint.port.parse().ok()).unwrap_or(0);
        let NodeSpec { name, dir, logs, unit, user_unit, systemd, user, .. } = node;
        let (bind, ports) = (endpoint.and_then(|endpoint| endpoint.address), [port, 0, 0]);
        NodeSpec {
            name,
            dir,
            data,
            txlog,
            logs,
            bind,
            ports,
            unit,
            user_unit,
            systemd,
            user,
            ..NodeSpec::default()
        }
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(|entry| entry.value.trim()).filter(|value| !value.is_empty())
    }

    /// `dataDir` and `dataLogDir`, absolute.
    pub(super) fn paths(&self) -> [PathBuf; 2] {
        self.directories.each_ref().map(|dir| self.base.join(dir))
    }

    /// The running server's state file, which deployed servers and those that earlier releases started have.
    pub(super) fn state(&self) -> Option<State> {
        let dir = home_of(&self.config)?.display().to_string();
        let state = state::running(&NodeSpec { dir, ..NodeSpec::default() })?;
        (Path::new(&state.config) == canonical(&self.config)).then_some(state)
    }

    /// The client port. Appends to `said` what Apache's script prints while it searches.
    pub(super) fn endpoint(&self, said: &mut String) -> Option<Endpoint> {
        let configured = self.configured(said);
        // The file may have been changed since the server started, and a reconfig may have moved the port.
        let Some(State { bind, client_port: Some(port), only_tls, .. }) = self.state() else {
            return configured;
        };
        let running = Endpoint { address: bind, port: port.to_string(), is_tls: only_tls };
        configured.filter(|own| own.port == running.port && own.host() == running.host()).or(Some(running))
    }

    fn configured(&self, said: &mut String) -> Option<Endpoint> {
        self.named("clientPort").or_else(|| self.of_server_line(said)).or_else(|| {
            said.push_str("Client port not found. Looking for secureClientPort in the static config.\n");
            self.named("secureClientPort")
        })
    }

    /// The port under this key, with its address.
    fn named(&self, key: &str) -> Option<Endpoint> {
        let address = self.get(&format!("{key}Address")).map(|host| host.trim_matches(['[', ']']).to_owned());
        Some(Endpoint { address, port: self.get(key)?.to_owned(), is_tls: key == "secureClientPort" })
    }

    /// The client address after the semicolon of the server's own line.
    fn of_server_line(&self, said: &mut String) -> Option<Endpoint> {
        let my_id =
            read_config(self.paths()[0].join("myid")).ok().and_then(|text| my_id_from_text(&text).ok());
        let Some(sid) = my_id else {
            said.push_str(
                "myid could not be determined, will not able to locate clientPort in the server configs.\n",
            );
            return None;
        };
        let client = |properties: &Properties| {
            let line = &properties.get(&format!("server.{sid}"))?.value;
            Some(line.split(';').nth(1)?.trim().to_owned()).filter(|client| !client.is_empty())
        };
        let found = client(&self.properties).or_else(|| {
            said.push_str("Client port not found in static config file. Looking in dynamic config file.\n");
            let text = read_config(self.base.join(self.dynamic_file.as_ref()?)).ok()?;
            client(&Properties::parse("", &as_meant(&text)).ok()?)
        });
        let Some(found) = found else {
            said.push_str("Client port not found in the server configs\n");
            return None;
        };
        let (address, port) =
            found.rsplit_once(':').map_or((None, &*found), |(host, port)| (Some(host), port));
        let address = address.map(|host| host.trim_matches(['[', ']']).to_owned());
        Some(Endpoint { address, port: port.to_owned(), is_tls: false })
    }
}

/// The directory whose `conf/zoo.cfg` this file is, under its own name or through a link.
fn home_of(config: &Path) -> Option<PathBuf> {
    let real = canonical(config);
    let homes = [&*real, config].into_iter().filter_map(|path| Some(canonical(path.parent()?.parent()?)));
    let homes: Vec<PathBuf> = homes.filter(|home| canonical(&home.join("conf/zoo.cfg")) == real).collect();
    homes.iter().find(|home| deployed(home).is_some()).or(homes.last()).cloned()
}

/// The node that `deploy` has installed in this directory. Without a node file that describes it, it is a plain process.
fn deployed(home: &Path) -> Option<NodeSpec> {
    let (dir, logs) = (home.display().to_string(), home.join("logs").display().to_string());
    let plain = NodeSpec { dir: dir.clone(), logs, systemd: Some(false), ..NodeSpec::default() };
    let spec = fs::read_to_string(plain.node_file()).ok().and_then(|text| NodeSpec::from_node_file(&text));
    let spec =
        spec.filter(|spec| canonical(Path::new(&spec.dir)) == home).map(|spec| NodeSpec { dir, ..spec });
    let has_release = fs::read_link(home.join("bin")).is_ok_and(|target| target.starts_with("releases"));
    spec.or(has_release.then_some(plain))
}

/// `dataDir` and `dataLogDir` of the server with this zoo.cfg.
///
/// # Errors
/// The file cannot be read, names no `dataDir`, or can mean two databases.
pub fn data_directories(config: &Path) -> Result<[PathBuf; 2], String> {
    let target = Target::read(config).map_err(|error| format!("{}: {error}", config.display()))?;
    if target.directories[0].is_empty() {
        return Err(format!("{}: dataDir is not set", config.display()));
    }
    target.ambiguity.clone().map_or_else(|| Ok(target.paths()), Err)
}

/// The client address of the server with this zoo.cfg, as HOST:PORT.
pub fn client_address_of(config: &Path) -> Option<String> {
    Some(address_of(&Target::read(config).ok()?.endpoint(&mut String::new())?))
}

/// Like `client_address_of`, for a client that uses TLS.
pub fn secure_client_address_of(config: &Path) -> Option<String> {
    let target = Target::read(config).ok()?;
    Some(address_of(&target.named("secureClientPort").or_else(|| target.endpoint(&mut String::new()))?))
}

fn address_of(endpoint: &Endpoint) -> String {
    let (host, port) = (endpoint.host(), &endpoint.port);
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

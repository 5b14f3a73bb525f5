//! Asks a host what its server needs for Kerberos. Keys stay there: of a keytab, only the names of principals are printed.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::features::check::other_engine::host_files::HostFiles;
use crate::features::check::other_engine::named_files::{Section, kerberos_logins};
use crate::features::check::other_engine::settings::settings_of;
use crate::hosts::transport::{Command, Fleet, Target};
use crate::inventory::kerberos::KRB5_CONF;
use crate::inventory::{Ensemble, Node};
use crate::planner::jaas_file;
use zkctl_gssapi::krb5_conf::Files;

/// What is known of a keytab.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Keytab {
    #[default]
    Unknown,
    Missing,
    /// The server's user may not read it.
    Closed,
    /// It is another kind of file.
    Other,
    /// All its principals are known.
    Listed,
}

/// A principal that a server has, with its keytab.
#[derive(Clone, Debug, Default)]
pub(super) struct Login {
    pub(super) principal: String,
    pub(super) path: String,
    pub(super) serves_clients: bool,
    /// Whether the server authenticates to its peers with it, and so needs the KDC.
    pub(super) initiates: bool,
    pub(super) keytab: Keytab,
    pub(super) principals: Vec<String>,
    /// The exit code of `kinit` and its message, if it was tried.
    pub(super) kinit: Option<(i32, String)>,
}

/// The answers about a node that uses Kerberos.
#[derive(Clone, Debug, Default)]
pub(super) struct KerberosReport {
    /// Those with an absolute path of a keytab.
    pub(super) logins: Vec<Login>,
    pub(super) has_library: Option<bool>,
    /// The name that the node's address leads back to, on its own host.
    pub(super) canonical_name: Option<String>,
    /// `clockskew` of its krb5.conf, as written; empty if that has none.
    pub(super) clock_skew: String,
    /// Whether servers authenticate to each other by Kerberos.
    pub(super) has_quorum: bool,
    /// `kerberos.canonicalizeHostNames`.
    pub(super) canonicalizes: bool,
    pub(super) conf: Krb5Files,
    /// Another krb5.conf, in the directory of a Java that runs ZooKeeper there.
    pub(super) conf_of_java: Option<String>,
}

/// A host's krb5.conf, and the files that it includes.
#[derive(Clone, Debug, Default)]
pub(super) struct Krb5Files {
    /// `None` unless all files could be read.
    pub(super) path: Option<String>,
    files: Vec<(String, Vec<u8>)>,
    dirs: Vec<String>,
}

impl Files for Krb5Files {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.files.iter().find(|(own, _)| own == path).map(|(_, bytes)| bytes.clone())
    }

    fn list(&self, dir: &str) -> Option<Vec<String>> {
        let names =
            self.files.iter().filter_map(|(path, _)| path.rsplit_once('/').filter(|(own, _)| *own == dir));
        self.dirs.iter().any(|own| own == dir).then(|| names.map(|(_, name)| name.to_owned()).collect())
    }
}

/// The reports about those of a host's nodes that use Kerberos, by name.
pub(super) async fn ask(
    fleet: &Fleet,
    ensemble: &Ensemble,
    here: &[Node],
) -> BTreeMap<String, KerberosReport> {
    let mut out = BTreeMap::new();
    for node in here {
        let Some(mut report) = wanted(fleet, ensemble, node).await else { continue };
        if let Ok(output) = fleet.run(ensemble, node, command(node, &report)).await {
            report.read(&String::from_utf8_lossy(&output.stdout));
        }
        out.insert(node.name.clone(), report);
    }
    out
}

/// A report without answers, from the node's JAAS file. `None` if that is not known to ask for Kerberos.
async fn wanted(fleet: &Fleet, ensemble: &Ensemble, node: &Node) -> Option<KerberosReport> {
    let config = settings_of(node)?;
    let file = config.logins.jaas_file.as_ref()?;
    let bytes = match jaas_file::render(node) {
        Some(text) => text.into_bytes(),
        None => HostFiles::new(fleet, Target::of(ensemble, node)).read(file).await.ok()?.ok()?,
    };
    let found = Some(kerberos_logins(file, &bytes, &config)).filter(|found| !found.is_empty())?;
    let canonicalizes = config.kerberos().canonicalizes_hosts;
    let mut report = KerberosReport { canonicalizes, ..KerberosReport::default() };
    for (section, login) in found {
        report.has_quorum |= section != Section::Clients;
        let path = login.keytab.filter(|path| path.starts_with('/'));
        let (Some(principal), Some(path)) = (login.principal, path) else { continue };
        let logins = &mut report.logins;
        let at = logins.iter().position(|known| known.principal == principal && known.path == path);
        let at = at.unwrap_or_else(|| {
            logins.push(Login { principal, path, ..Login::default() });
            logins.len() - 1
        });
        logins[at].serves_clients |= section == Section::Clients;
        logins[at].initiates |= section == Section::Own && config.logins.peers.logs_in;
    }
    Some(report)
}

fn command(node: &Node, report: &KerberosReport) -> Command {
    let conf = node.config.get(KRB5_CONF).cloned().unwrap_or_default();
    // Such a JVM needs no krb5.conf, and kinit does.
    let has_own_kdc =
        node.engine.profile().runs_on_jvm && node.config.contains_key(crate::inventory::jvm_settings::KDC);
    let logins = report.logins.iter().flat_map(|login| {
        [login.path.clone(), login.principal.clone(), if has_own_kdc { "" } else { "yes" }.to_owned()]
    });
    let values = [node.service.user.clone().unwrap_or_default(), node.address.clone(), conf];
    Command::host_script(include_str!("kerberos.sh"), values.into_iter().chain(logins))
        .timeout(Duration::from_secs(45))
}

impl KerberosReport {
    pub(super) fn read(&mut self, text: &str) {
        for line in text.lines() {
            let line: String = line.chars().map(|c| if c.is_control() { '?' } else { c }).collect();
            let (key, value) = line.split_once(' ').unwrap_or((&line, ""));
            let (index, rest) = value.split_once(' ').unwrap_or((value, ""));
            match (key, index.parse().ok().and_then(|index: usize| self.logins.get_mut(index))) {
                ("library", _) => self.has_library = Some(value == "yes"),
                ("clockskew", _) => self.clock_skew = value.trim().into(),
                ("canonical", _) => self.canonical_name = Some(value.to_lowercase()),
                ("conf_path", _) => self.conf.path = Some(value.into()),
                ("conf_unknown", _) => self.conf.path = None,
                ("conf_dir", _) => self.conf.dirs.push(value.into()),
                ("conf_of_java", _) => self.conf_of_java = Some(value.into()),
                ("conf", _) if self.conf.read(rest).is_none() => {
                    match STANDARD.decode(index.trim_start_matches('=')) {
                        Ok(bytes) => self.conf.files.push((rest.into(), bytes)),
                        Err(_) => self.conf.path = None,
                    }
                }
                ("principal", Some(login)) => login.principals.push(rest.into()),
                ("keytab", Some(login)) => {
                    login.keytab = match rest {
                        "missing" => Keytab::Missing,
                        "closed" => Keytab::Closed,
                        "other" => Keytab::Other,
                        "listed" => Keytab::Listed,
                        _ => Keytab::Unknown,
                    }
                }
                ("kinit", Some(login)) => {
                    let (code, said) = rest.split_once(' ').unwrap_or((rest, ""));
                    login.kinit = code.parse().ok().map(|code| (code, said.into()));
                }
                _ => {}
            }
        }
    }
}

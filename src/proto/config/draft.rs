//! Makes a `ServerConfig` from the texts of its files.
//!
//! 1. The caller reads zoo.cfg and passes its text to `Draft::read`.
//! 2. The draft tells where `myid` and the dynamic file are. The caller reads them and passes their texts to
//!    `Draft::finish`, which checks everything together.
//!
//! Deliberately absent: reading files, resolving host names, opening ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::appearance::{self, Reading};
use super::cause::{Cause, Causes};
use super::defaults::DEFAULTS;
use super::error::{ConfigErrors, Problem};
use super::keys::{self, Setting};
use super::members::{self, MemberList};
use super::properties::Properties;
use super::server::{ClientAddress, KeyedSessions, ServerConfig};
use super::server_line::{Member, is_loopback};
use super::tls_uses::TlsUse;
use crate::ids::Sid;
use crate::text::as_meant;

/// What the caller knows about the file `myid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MyId<'a> {
    Missing,
    Text(&'a str),
    /// The caller has not looked, for example because it checks the zoo.cfg of another host.
    Unchecked,
}

/// The dynamic configuration file, read by the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DynamicFile<'a> {
    /// Name of the file. It ends with the version of the member list.
    pub file: &'a str,
    pub text: &'a str,
}

/// A zoo.cfg that has been parsed, but not yet checked together with `myid` and the dynamic file.
#[derive(Clone, Debug)]
pub struct Draft {
    pub(super) config: ServerConfig,
    properties: Properties,
    /// The keys of lines that are ignored because of an invisible or look-alike character, by line number.
    ignored: BTreeMap<usize, String>,
    /// Whether the file is read as it looks, and not as Apache ZooKeeper would.
    pub(super) as_it_looks: bool,
    errors: Vec<Problem>,
    pub(super) warnings: Vec<Problem>,
    causes: Causes,
}

/// Like [`Draft::finish`], with the causes of the errors and warnings.
pub fn finish_with_causes(
    mut draft: Draft,
    my_id: MyId<'_>,
    dynamic: Option<DynamicFile<'_>>,
) -> (Result<(ServerConfig, Vec<Problem>), ConfigErrors>, Causes) {
    // If the file could not be parsed, what it seems to lack says nothing.
    if !draft.properties.entries.is_empty() || draft.errors.is_empty() {
        draft.check(my_id, dynamic);
    }
    let Draft { config, errors, warnings, causes, .. } = draft;
    (if errors.is_empty() { Ok((config, warnings)) } else { Err(ConfigErrors { errors, warnings }) }, causes)
}

impl Draft {
    /// Parses the text of a zoo.cfg. `defines` are names and values of properties from the command line (`-D`).
    /// Settings in the file take precedence.
    ///
    /// A file with which Apache ZooKeeper starts gets Apache's values. In any other, invisible and look-alike characters are
    /// read as they look.
    pub fn read(file: &str, text: &str, defines: &[(String, String)]) -> Draft {
        match appearance::read(file, text, |reading| Draft::of(file, reading.clone(), defines).can_start()) {
            Ok(reading) => Draft::of(file, reading, defines),
            Err(error) => Draft { errors: vec![error], ..Draft::of(file, Reading::default(), &[]) },
        }
    }

    fn of(file: &str, reading: Reading, defines: &[(String, String)]) -> Draft {
        let mut draft = Draft {
            config: ServerConfig::empty(file),
            properties: reading.properties,
            ignored: reading.ignored,
            as_it_looks: reading.as_it_looks,
            errors: Vec::new(),
            warnings: Vec::new(),
            causes: Causes::default(),
        };
        for (name, value) in defines {
            let key = name.strip_prefix("zookeeper.").unwrap_or(name);
            if !keys::is_file_key(key) {
                draft.set(None, key, value.trim());
            } else {
                let problem =
                    Problem::in_file("-D", "is read from zoo.cfg only, not from a property").key(name);
                draft.warnings.push(problem.fix(format!("write {key}={value} in {file}")));
            }
        }
        for (lost, line) in
            draft.properties.replaced.iter().filter(|(_, line)| !draft.ignored.contains_key(line))
        {
            let reason = format!("is set in line {} and again in line {line}; the last one wins", lost.line);
            let problem = Problem::in_file(file, reason).at(*line).key(&lost.key);
            draft.warnings.push(problem.fix(format!("remove line {}", lost.line)));
        }
        for entry in draft.properties.entries.clone() {
            if !draft.ignored.contains_key(&entry.line) {
                draft.set(Some(entry.line), &entry.key, &entry.value);
            }
        }
        // A line whose comment is a problem already needs no remark on it.
        let reported: BTreeSet<_> =
            draft.causes.problems(Cause::TrailingComment).map(|problem| problem.line).collect();
        let remarks = reading.remarks.into_iter().filter(|remark| !reported.contains(&remark.line));
        draft.warnings.extend(reading.warnings.into_iter().chain(remarks));
        draft
    }

    /// Whether a server can start and take clients, as far as zoo.cfg alone tells. It must not depend on `myid`: all servers
    /// have to read the same members from the same text.
    fn can_start(self) -> bool {
        let c = &self.config;
        if c.dynamic_config_file.is_some() {
            return self.errors.is_empty() && !c.data_dir.is_empty() && c.init_limit > 0 && c.sync_limit > 0;
        }
        self.finish(MyId::Unchecked, None).is_ok_and(|(config, _)| config.names_client_port())
    }

    fn set(&mut self, line: Option<usize>, key: &str, value: &str) {
        let file = if line.is_some() { self.config.file.clone() } else { "-D".into() };
        let mut setting = Setting {
            file: &file,
            line,
            key,
            value,
            is_property: false,
            errors: &mut self.errors,
            warnings: &mut self.warnings,
            causes: &mut self.causes,
        };
        keys::apply(&mut self.config, &mut setting);
    }

    /// The directory of `myid`; `None` if `dataDir` is not set.
    pub fn data_dir(&self) -> Option<&str> {
        Some(self.config.data_dir.as_str()).filter(|d| !d.is_empty())
    }

    /// The dynamic file, which the caller must read before `finish`.
    pub fn dynamic_config_file(&self) -> Option<&str> {
        self.config.dynamic_config_file.as_deref()
    }

    /// Checks the whole configuration. Returns it with its warnings, or all errors at once.
    pub fn finish(
        self,
        my_id: MyId<'_>,
        dynamic: Option<DynamicFile<'_>>,
    ) -> Result<(ServerConfig, Vec<Problem>), ConfigErrors> {
        finish_with_causes(self, my_id, dynamic).0
    }

    fn check(&mut self, my_id: MyId<'_>, dynamic: Option<DynamicFile<'_>>) {
        self.fill_defaults();
        let errors_before = self.errors.len();
        let list = self.read_members(dynamic);
        let is_list_whole = self.errors.len() == errors_before;
        self.check_members(&list);
        self.check_my_id(my_id, &list, is_list_whole);
        self.check_ensemble(my_id, is_list_whole);
        self.check_ports(&list);
        self.check_session_key();
        self.check_tls();
        self.check_enforced_auth();
        self.check_peer_logins();
        self.report_unused();
    }

    fn line_of(&self, key: &str) -> Option<usize> {
        self.properties.get(key).map(|e| e.line)
    }

    fn problem(&self, key: &str, reason: impl Into<String>, fix: impl Into<String>) -> Problem {
        Problem { line: self.line_of(key), ..Problem::in_file(&self.config.file, reason).key(key).fix(fix) }
    }

    fn error(&mut self, key: &str, reason: impl Into<String>, fix: impl Into<String>) {
        self.errors.push(self.problem(key, reason, fix));
    }

    fn warn(&mut self, list: &ListSource, key: &str, reason: impl Into<String>, fix: impl Into<String>) {
        let problem = list.place(key, reason.into());
        self.warnings.push(problem.fix(fix));
    }

    fn fill_defaults(&mut self) {
        if self.config.data_dir.is_empty() {
            self.error("dataDir", "is not set", "add a line dataDir=/path for snapshots and myid");
        }
        let c = &mut self.config;
        if c.data_log_dir.is_empty() {
            c.data_log_dir = c.data_dir.clone();
        }
        if c.min_session_ms == 0 {
            c.min_session_ms = c.tick_ms.saturating_mul(DEFAULTS.min_session_ticks);
        }
        if c.max_session_ms == 0 {
            c.max_session_ms = c.tick_ms.saturating_mul(DEFAULTS.max_session_ticks);
        }
        // Port 0 is any free port in Apache ZooKeeper 3.9, and none in 3.8. Without a key only the latter makes sense.
        c.secure_client.take_if(|secure| secure.port == 0 && c.tls.clients.key_store.location.is_empty());
        if c.read_only_mode {
            // A client of a read-only server asks the others with this word whether they accept writes.
            c.whitelist.words.push("isro".into());
        }
        if c.jute_extra == 0 {
            // As in Apache ZooKeeper, so that small requests make valid txns.
            c.jute_extra = c.jute_max_buffer.max(1024);
        }
        let (min, max) = (c.min_session_ms, c.max_session_ms);
        if min > max {
            let reason = format!("is {min} ms, more than maxSessionTimeout ({max} ms)");
            self.error("minSessionTimeout", reason, "lower it, or raise maxSessionTimeout");
        }
        for (address, port) in
            [("clientPortAddress", "clientPort"), ("secureClientPortAddress", "secureClientPort")]
        {
            if self.line_of(address).is_some() && self.line_of(port).is_none() {
                self.error(address, format!("is set but {port} is not"), format!("add a line {port}=..."));
            }
        }
    }

    fn read_members(&mut self, dynamic: Option<DynamicFile<'_>>) -> ListSource {
        let mut source = ListSource { file: self.config.file.clone(), lines: self.properties.lines() };
        let Some(named) = self.config.dynamic_config_file.clone() else {
            self.config.members =
                MemberList::from_properties(&source.file, &self.properties, &mut self.errors);
            return source;
        };
        for key in source.lines.keys().filter(|key| members::is_membership_key(key)) {
            let problem =
                source.place(key, "must be in the dynamic file, since dynamicConfigFile is set".into());
            self.errors.push(problem.fix(format!("move the line to {named}, or remove dynamicConfigFile")));
        }
        let Some(dynamic) = dynamic else {
            self.error(
                "dynamicConfigFile",
                format!("`{named}` could not be read"),
                "create the file, or correct the path",
            );
            return source;
        };
        let reading = members::read_dynamic(dynamic.file, dynamic.text).unwrap_or_else(|error| {
            self.errors.push(error);
            Reading::default()
        });
        match MemberList::from_dynamic(dynamic.file, &reading.properties) {
            Ok(list) => self.config.members = list,
            Err(errors) => self.errors.extend(errors),
        }
        source = ListSource { file: dynamic.file.into(), lines: reading.properties.lines() };
        self.warnings.extend(reading.warnings.into_iter().chain(reading.remarks));
        if source.lines.contains_key("version") {
            let problem = source.place("version", "a dynamic file must not contain a version line".into());
            self.errors.push(problem.fix("remove the line; the version is the file name's suffix"));
        }
        self.config.members.version = members::version_of_file_name(dynamic.file);
        source
    }

    fn check_members(&mut self, list: &ListSource) {
        let members = self.config.members.members.clone();
        for member in &members {
            let key = format!("server.{}", member.sid);
            if member.addresses.len() > 1 && !self.config.multi_address {
                self.errors.push(
                    list.place(&key, "has several addresses, but multiAddress.enabled is not true".into())
                        .fix("keep one address, or set multiAddress.enabled=true on every server"),
                );
            }
            if !(0..=255).contains(&member.sid.0) {
                self.warn(
                    list,
                    &key,
                    "ids outside 0 to 255 can cause session id collisions",
                    "use an id between 1 and 255",
                );
            }
        }
        let (loopback, others): (Vec<_>, Vec<_>) =
            members.iter().partition(|m| m.addresses.iter().all(|a| is_loopback(&a.host)));
        if !loopback.is_empty() && !others.is_empty() {
            for member in loopback {
                let reason = format!(
                    "`{}` is a loopback address, but other members are on other hosts and cannot connect to that address",
                    member.address().host
                );
                let fix = "write the address that the other hosts use";
                self.warn(list, &format!("server.{}", member.sid), reason, fix);
            }
        }
    }

    fn check_my_id(&mut self, my_id: MyId<'_>, list: &ListSource, is_list_whole: bool) {
        let file = format!("{}/myid", self.config.data_dir.trim_end_matches('/'));
        let ids: Vec<String> = self.config.members.members.iter().map(|m| m.sid.to_string()).collect();
        let choice = ids.join(", ");
        match my_id {
            MyId::Unchecked => {}
            MyId::Missing if self.needs_my_id() => {
                self.errors.push(Problem::in_file(&file, "is missing").fix(format!(
                    "write this server's id (one of {choice}) into the file: echo {} > {file}",
                    ids.first().map_or("1", String::as_str)
                )))
            }
            MyId::Missing => {}
            MyId::Text(text) => match my_id_from_text(text) {
                Err(found) => {
                    let among = if ids.is_empty() { String::new() } else { format!(": one of {choice}") };
                    let fix = format!("write one number, this server's id{among}");
                    self.errors.push(Problem::in_file(&file, format!("`{found}` is not an id")).fix(fix));
                }
                Ok(sid) => self.config.my_sid = Some(sid),
            },
        }
        let sid_max = if self.config.emulate_353_ttl { 127 } else { 254 };
        if let Some(sid) = self.config.my_sid.filter(|sid| self.config.extended_types && sid.0 > sid_max) {
            let reason = format!(
                "server id {sid} is above {sid_max}, so its session ids could not be distinguished from TTLs"
            );
            self.error(
                "extendedTypesEnabled",
                reason,
                "give the server a smaller id, or remove this setting",
            );
        }
        let Some(sid) = self.config.my_sid else {
            self.config.role = self.config.peer_type.unwrap_or_default();
            return;
        };
        let Some(me) = self.config.members.get(sid).cloned() else {
            let key = format!("server.{sid}");
            if let Some((line, _)) = self.ignored.iter().find(|(_, ignored)| **ignored == key) {
                // Starting alone would split an ensemble whose other servers read the line.
                let reason = "is this server's own line, and an invisible or look-alike character hides it";
                let problem = Problem::in_file(&self.config.file, reason).at(*line).key(&key);
                self.errors.push(problem.fix("retype the line on every server"));
            } else if is_list_whole && !self.config.is_standalone() {
                let reason = format!("id {sid} is not among the members {choice} of {}", list.file);
                let fix = format!("correct the id, or add a line server.{sid}=...");
                self.errors.push(Problem::in_file(&file, reason).fix(fix));
            }
            return;
        };
        self.config.role = me.role;
        let written = self.config.peer_type.unwrap_or_default();
        if written != me.role {
            let reason = format!(
                "the server line says {}, but peerType says {written}; the server line wins",
                me.role
            );
            self.warn(list, &format!("server.{sid}"), reason, format!("write peerType={}", me.role));
        }
        self.take_client_address(&me);
        self.take_secure_address(&me, list);
    }

    /// Takes the port for TLS from the server's line in the member list, where Apache ZooKeeper 3.10 may have it.
    fn take_secure_address(&mut self, me: &Member, list: &ListSource) {
        let Some(listed) = &me.secure_client else { return };
        if let Some((setting, _)) = TlsUse::FromClients.missing(&self.config) {
            let reason = format!("the TLS port {} stays closed, because {setting} is not set", listed.port);
            return self.warn(
                list,
                &format!("server.{}", me.sid),
                reason,
                format!("add a line {setting}=..."),
            );
        }
        let address = Some(listed.host.clone()).filter(|host| host != "0.0.0.0" && host != "::");
        self.config.secure_client = Some(ClientAddress { address, port: listed.port });
    }

    fn needs_my_id(&self) -> bool {
        !self.config.is_standalone() && !self.config.members.members.is_empty()
    }

    /// Takes the client address from the server's line in the member list, if it has one. Reports an error if
    /// `clientPort` or `clientPortAddress` contradicts it.
    fn take_client_address(&mut self, me: &Member) {
        let Some(listed) = &me.client else { return };
        let any = |host: &str| host == "0.0.0.0" || host == "::";
        // Host names are not resolved here, and two of them may stand for one address.
        let is_other = |address: &String| match (address.parse::<IpAddr>(), listed.host.parse::<IpAddr>()) {
            (Ok(own), Ok(listed)) => own != listed,
            _ => any(&listed.host),
        };
        let differs =
            |own: &&ClientAddress| own.port != listed.port || own.address.as_ref().is_some_and(is_other);
        if let Some(own) = self.config.client.as_ref().filter(differs) {
            let own = format!("{}:{}", own.address.as_deref().unwrap_or("*"), own.port);
            let reason = format!("`{own}` here, but server.{} says `{listed}`", me.sid);
            self.error(
                "clientPort",
                reason,
                "use the same address and port in both settings, or specify them in only one place",
            );
        }
        let address = (!any(&listed.host)).then(|| listed.host.clone());
        self.config.client = Some(ClientAddress { address, port: listed.port });
    }

    fn check_ensemble(&mut self, my_id: MyId<'_>, is_list_whole: bool) {
        let voters = self.config.members.voters().count();
        let observers = self.config.members.observers().count();
        if self.config.is_standalone() {
            let c = &mut self.config;
            c.init_limit = if c.init_limit == 0 { DEFAULTS.init_limit } else { c.init_limit };
            c.sync_limit = if c.sync_limit == 0 { DEFAULTS.sync_limit } else { c.sync_limit };
        } else {
            for (key, value) in [("initLimit", self.config.init_limit), ("syncLimit", self.config.sync_limit)]
            {
                if value == 0 {
                    self.error(
                        key,
                        "is not set, but is required for an ensemble",
                        format!("add a line {key}=..."),
                    );
                }
            }
        }
        if voters == 0 && (observers > 0 || !self.config.standalone_enabled) && self.errors.is_empty() {
            self.error("server.N", "no server is a voter", "at least one server line must be a participant");
        } else if is_list_whole && voters == 1 && observers > 0 && self.config.standalone_enabled {
            self.error(
                "server.N",
                "a single voter runs in standalone mode, which cannot have observers",
                "add voters, or set standaloneEnabled=false on every server",
            );
        }
        let reason = match voters {
            2 => Some("two voters tolerate no failure; at least three are needed to tolerate one".to_owned()),
            n if n > 2 && n % 2 == 0 => {
                Some(format!("{n} voters tolerate no more failures than {}; an odd number is better", n - 1))
            }
            _ => None,
        };
        if let Some(reason) = reason.filter(|_| is_list_whole) {
            self.warnings.push(Problem::in_file(&self.config.file, reason));
        }
        self.warn_of_oracle(voters);
        self.check_leader_silence();
        if self.config.connect_limit == 0 {
            self.config.connect_limit = self.config.init_limit;
        }
        let is_open = self.config.client.is_some() || self.config.secure_client.is_some();
        let client_known = my_id == MyId::Unchecked || is_open;
        if !client_known && self.errors.is_empty() {
            self.error("clientPort", "is not set, so no client can connect", "add a line clientPort=2181");
        }
    }

    fn check_leader_silence(&mut self) {
        const KEY: &str = "zkctl.leader.silenceMs";
        let Some(ms) = self.config.zkctl.leader_silence_ms else { return };
        let tick_ms = u64::from(self.config.tick_ms);
        // Apache ZooKeeper's leaders ping every half tick.
        let least = tick_ms * 3 / 4;
        let sync_ms = tick_ms * u64::from(self.config.sync_limit);
        if ms < least {
            let reason = format!("is shorter than three quarters of tickTime={tick_ms}");
            self.error(KEY, reason, format!("set it to at least {least}, or reduce tickTime"));
        } else if sync_ms > 0 && ms >= sync_ms {
            let reason = format!(
                "has no effect: syncLimit already causes an unresponsive leader to be replaced after {sync_ms} ms"
            );
            self.warnings.push(self.problem(KEY, reason, "set a lower value, or set it to `off`"));
        }
    }

    /// Without a scheme that clients can use, no client could connect.
    fn check_enforced_auth(&mut self) {
        let c = &mut self.config;
        if c.logins.requires_sasl {
            c.logins.enforced = true;
            c.logins.schemes = vec!["sasl".into()];
        }
        if !c.logins.enforced {
            return;
        }
        let is_usable = |scheme: &&String| match scheme.as_str() {
            "ip" => true,
            "digest" => c.digest_auth,
            "sasl" => c.logins.sasl_acls && c.logins.jaas_file.is_some(),
            "x509" => c.secure_client.is_some() || c.tls.client_port_accepts,
            _ => false,
        };
        if c.logins.schemes.is_empty() {
            let fix = "add a line enforce.auth.schemes=digest";
            self.error("enforce.auth.enabled", "is true, but enforce.auth.schemes is not set", fix);
        } else if let Some(scheme) = c.logins.schemes.iter().find(|scheme| !is_usable(scheme)).cloned() {
            let reason = format!("clients cannot authenticate with the scheme `{scheme}` on this server");
            let (key, fix) = match (c.logins.requires_sasl, scheme.as_str()) {
                (true, _) => ("sessionRequireClientSASLAuth", SASL_FIX),
                (false, "sasl") => ("enforce.auth.schemes", SASL_FIX),
                (false, _) => ("enforce.auth.schemes", "write digest"),
            };
            self.error(key, reason, fix);
        }
    }

    fn check_peer_logins(&mut self) {
        let peers = &self.config.logins.peers;
        let (enabled, logs_in, demanded) = (peers.enabled, peers.logs_in, peers.demanded);
        if !enabled && (logs_in || demanded) {
            let key =
                if logs_in { "quorum.auth.learnerRequireSasl" } else { "quorum.auth.serverRequireSasl" };
            self.error(key, "is true, but quorum.auth.enableSasl is not", "set quorum.auth.enableSasl=true");
        } else if demanded && !logs_in {
            let fix = "set quorum.auth.learnerRequireSasl=true on every server first";
            self.error(
                "quorum.auth.serverRequireSasl",
                "servers that do not authenticate would be refused",
                fix,
            );
        } else if enabled && self.config.logins.jaas_file.is_none() {
            let fix = "set java.security.auth.login.config to the file with sections QuorumServer and QuorumLearner";
            self.error("quorum.auth.enableSasl", "is true, but no JAAS file is configured", fix);
        }
    }

    /// Names the file that is missing where TLS is on.
    fn check_tls(&mut self) {
        let tls = &self.config.tls;
        let admin = self.config.observation.admin_tls(&tls.servers);
        let admin_key = if self.config.observation.admin_demands_tls {
            "admin.forceHttps"
        } else {
            "admin.portUnification"
        };
        let lack = |of: TlsUse| of.missing(&self.config);
        let uses = [
            (admin.is_some(), admin_key, admin.and_then(|admin| admin.missing("ssl.quorum."))),
            (self.config.secure_client.is_some(), "secureClientPort", lack(TlsUse::FromClients)),
            (tls.client_port_accepts, "client.portUnification", lack(TlsUse::FromClients)),
            (tls.with_servers, "sslQuorum", lack(TlsUse::FromServers).or(lack(TlsUse::ToServers))),
            (tls.servers_may_choose, "portUnification", lack(TlsUse::FromServers)),
        ];
        let missing = uses.into_iter().filter(|(is_on, ..)| *is_on).find_map(|(_, key, lack)| {
            let (setting, why) = lack?;
            Some((key, format!("{setting} is not set: {why}"), format!("add a line {setting}=...")))
        });
        if let Some((key, reason, fix)) = missing {
            self.error(key, reason, fix);
        }
    }

    fn check_session_key(&mut self) {
        let zkctl = &self.config.zkctl;
        let (key, file) = (zkctl.session_key.is_some(), zkctl.session_key_file.is_some());
        if key && file {
            self.error("zkctl.session.keyFile", "zkctl.session.key is set, too", "keep one of them");
        } else if !key && !file && zkctl.keyed_sessions != KeyedSessions::All {
            self.error(
                "zkctl.session.keyFrom",
                "there is no key",
                "set zkctl.session.key or zkctl.session.keyFile",
            );
        }
    }

    /// One warning for all settings that are accepted and have no effect.
    fn report_unused(&mut self) {
        let Some(first) = self.config.unused.first() else { return };
        let line = self.line_of(first);
        let reason = format!(
            "settings for parts of Apache ZooKeeper that zkctl does not have: {}",
            self.config.unused.join(", ")
        );
        let mut problem = Problem::in_file(&self.config.file, reason)
            .fix("remove these settings, or keep them if Apache ZooKeeper will also use this file");
        problem.line = line;
        self.warnings.push(self.causes.record(Cause::OnlyForApache, problem));
    }

    fn warn_of_oracle(&mut self, voters: usize) {
        let Some(path) = &self.config.oracle_path else { return };
        let (reason, fix) = match voters {
            2 => (
                "while one voter is unreachable, the other voter accepts writes if this file begins with \
                 1. If the files on both hosts begin with 1 at the same time, writes are lost"
                    .to_owned(),
                "let one process write both files; that process must remove the 1 from one file before \
                 writing a 1 to the other file"
                    .to_owned(),
            ),
            n => (
                format!("an oracle is used only with exactly two voters, but this ensemble has {n}"),
                format!("remove the line and {path}"),
            ),
        };
        self.warnings.push(self.problem("oraclePath", reason, fix));
    }

    /// Reports an error if two listeners on the same host have the same port.
    fn check_ports(&mut self, list: &ListSource) {
        let mut taken: BTreeMap<(String, u16), String> = BTreeMap::new();
        let mut clashes = Vec::new();
        for member in &self.config.members.members {
            let key = format!("server.{}", member.sid);
            let mut ports = Vec::new();
            for a in &member.addresses {
                ports.push((a.host.clone(), a.quorum_port, "quorum port"));
                ports.push((a.host.clone(), a.election_port, "election port"));
            }
            let own = self.config.my_sid == Some(member.sid);
            let host = &member.address().host;
            // The client port may equal a peer port if both are bound on different addresses.
            let on_other_address = |c: &ClientAddress| {
                !self.config.quorum_listen_on_all_ips
                    && c.address.as_ref().is_some_and(|a| a != host && a.parse::<IpAddr>().is_ok())
                    && host.parse::<IpAddr>().is_ok()
            };
            match (&member.client, &self.config.client) {
                (_, Some(c)) if own && c.port != 0 && !on_other_address(c) => {
                    ports.push((host.clone(), c.port, "client port"));
                }
                (Some(c), _) if !own => ports.push((host.clone(), c.port, "client port")),
                _ => {}
            }
            for (host, port, what) in ports {
                let this = format!("the {what} of {key}");
                if let Some(other) = taken.insert((host.clone(), port), this.clone())
                    && clashes.len() < CLASHES_MAX
                {
                    clashes.push((key.clone(), format!("port {port} of {host} is both {other} and {this}")));
                }
            }
        }
        for (key, reason) in clashes {
            let fix = "give each listener its own port, for example 2181 for clients, 2182 for the quorum, \
                       2183 for elections";
            self.errors.push(list.place(&key, reason).fix(fix));
        }
    }
}

/// Most port clashes that are reported.
const CLASHES_MAX: usize = 100;

/// The settings that SASL authentication of clients needs.
const SASL_FIX: &str = "set authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider, and \
                        java.security.auth.login.config to the file with the users";

/// The file that holds the member list: zoo.cfg or the dynamic file.
struct ListSource {
    file: String,
    /// The line number of each key.
    lines: BTreeMap<String, usize>,
}

impl ListSource {
    fn place(&self, key: &str, reason: String) -> Problem {
        let line = self.lines.get(key).copied();
        Problem { line, ..Problem::in_file(&self.file, reason).key(key) }
    }
}

/// Parses the first line of `myid` that is not blank, as it looks. If it is not a number, the error holds its first 40
/// characters.
pub fn my_id_from_text(text: &str) -> Result<Sid, String> {
    let text = as_meant(text);
    let line = text.trim_start().split(['\r', '\n']).next().unwrap_or("").trim_end();
    line.parse().map(Sid).map_err(|_| line.chars().take(40).collect())
}

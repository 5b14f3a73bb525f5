//! Checks the zoo.cfg files of several servers, each by itself and all together as one ensemble.
//!
//! Deliberately absent: reading the files, and checks that need access to a host.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::MyId;
use super::error::Problem;
use super::server::ServerConfig;
use super::{Draft, DynamicFile, Member};
use crate::ids::Sid;

/// One zoo.cfg, with the other files of its server.
#[derive(Clone, Debug)]
pub struct LintInput {
    pub file: String,
    pub text: String,
    /// The text of `dataDir/myid`, if it could be read.
    pub my_id: Option<String>,
    /// Name and text of the dynamic file, if it could be read.
    pub dynamic: Option<(String, String)>,
}

#[derive(Clone, Debug, Default)]
pub struct LintReport {
    /// Problems that keep a server from starting, or the ensemble from electing a leader.
    pub errors: Vec<Problem>,
    /// Problems that may be intended.
    pub warnings: Vec<Problem>,
}

pub fn lint(inputs: &[LintInput]) -> LintReport {
    lint_with(inputs, &[])
}

/// Like [`lint`], for servers that get these properties on the command line.
pub fn lint_with(inputs: &[LintInput], defines: &[(String, String)]) -> LintReport {
    lint_drafts(inputs.iter().map(|input| (input, Draft::read(&input.file, &input.text, defines))))
}

/// Like [`lint`], for files that the caller has parsed.
pub fn lint_drafts<'a>(inputs: impl Iterator<Item = (&'a LintInput, Draft)>) -> LintReport {
    let mut report = LintReport::default();
    let mut good: Vec<ServerConfig> = Vec::new();
    for (input, draft) in inputs {
        let my_id = input.my_id.as_deref().map_or(MyId::Unchecked, MyId::Text);
        let dynamic = input.dynamic.as_ref().map(|(file, text)| DynamicFile { file, text });
        match draft.finish(my_id, dynamic) {
            Ok((config, warnings)) => {
                if !config.names_client_port() {
                    let problem = Problem::in_file(&config.file, "is not set, so no client can connect");
                    report.errors.push(problem.key("clientPort").fix("add a line clientPort=2181"));
                }
                report.warnings.extend(warnings);
                good.push(config);
            }
            Err(bad) => {
                report.errors.extend(bad.errors);
                report.warnings.extend(bad.warnings);
            }
        }
    }
    if let [first, rest @ ..] = good.as_slice() {
        for other in rest {
            compare(first, other, &mut report);
        }
    }
    check_shared(&good, &mut report);
    dedup(&mut report.errors);
    dedup(&mut report.warnings);
    report
}

fn dedup(problems: &mut Vec<Problem>) {
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert(problem.clone()));
}

/// Different member lists are an error. Other settings that should agree on all servers give a warning.
fn compare(first: &ServerConfig, other: &ServerConfig, report: &mut LintReport) {
    let missing = |member: &Member, here: &ServerConfig, there: &ServerConfig| {
        let key = format!("server.{}", member.sid);
        let reason = format!("is missing from this file, but is listed in {}", there.file);
        Problem::in_file(&here.file, reason).key(&key).fix(format!("add {key}={member}"))
    };
    for member in &first.members.members {
        match other.members.get(member.sid) {
            None => report.errors.push(missing(member, other, first)),
            Some(same) if same == member => {}
            Some(same) => report.errors.push(
                Problem::in_file(&other.file, format!("is `{same}` here, but `{member}` in {}", first.file))
                    .key(&format!("server.{}", member.sid))
                    .fix("every server must have the same member list"),
            ),
        }
    }
    let unknown = other.members.members.iter().filter(|member| first.members.get(member.sid).is_none());
    report.errors.extend(unknown.map(|member| missing(member, first, other)));
    let values = |c: &ServerConfig| {
        [
            ("tickTime", c.tick_ms.to_string()),
            ("initLimit", c.init_limit.to_string()),
            ("syncLimit", c.sync_limit.to_string()),
            ("minSessionTimeout", c.min_session_ms.to_string()),
            ("maxSessionTimeout", c.max_session_ms.to_string()),
            ("jute.maxbuffer", c.jute_max_buffer.to_string()),
            ("DigestAuthenticationProvider.enabled", c.digest_auth.to_string()),
        ]
    };
    for ((key, a), (_, b)) in values(first).into_iter().zip(values(other)) {
        if a != b {
            report.warnings.push(
                Problem::in_file(&other.file, format!("is {b} here, but {a} in {}", first.file))
                    .key(key)
                    .fix("use the same value on every server"),
            );
        }
    }
}

/// Reports an error if two servers have the same id, or the same client port or data directory on one host.
fn check_shared(all: &[ServerConfig], report: &mut LintReport) {
    let mut ids: BTreeMap<Sid, &str> = BTreeMap::new();
    let mut ports: BTreeMap<(String, u16), &str> = BTreeMap::new();
    let mut dirs: BTreeMap<(String, String), &str> = BTreeMap::new();
    for config in all {
        let Some(sid) = config.my_sid else { continue };
        let problem = |reason: String| Problem::in_file(&config.file, reason);
        if let Some(other) = ids.insert(sid, &config.file) {
            let reason = format!("id {sid} is also the id of {other}");
            report.errors.push(problem(reason).fix("give each server its own myid"));
            continue;
        }
        let Some(me) = config.me() else { continue };
        let host = me.address().host.clone();
        if let Some(client) = &config.client
            && client.port != 0
            && let Some(other) = ports.insert((host.clone(), client.port), &config.file)
        {
            let reason = format!("port {} of {host} is also the client port of {other}", client.port);
            report.errors.push(problem(reason).key("clientPort").fix("give each server its own port"));
        }
        if let Some(other) = dirs.insert((host.clone(), config.data_dir.clone()), &config.file) {
            let reason = format!("`{}` on {host} is also the directory of {other}", config.data_dir);
            report.errors.push(problem(reason).key("dataDir").fix("give each server its own directory"));
        }
    }
}

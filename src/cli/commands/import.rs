//! `zkctl import`: shows a running ensemble and what is wrong with it, and writes its inventory.

use std::io;

use super::init::{host, name, refuse_planted, user, write_new};
use super::prelude::*;
use crate::cli::output::{plan, table};
use zkctl_ops::base::finding::{Finding, Severity};
use zkctl_ops::base::git_ignore;
use zkctl_ops::features::import::{self, Found, ImportOptions, Login, has_secrets, version};
use zkctl_ops::hosts::agent::protocol::Answer;
use zkctl_proto::text::Kind;

/// Write the inventory of an ensemble that is already running
#[derive(Parser)]
#[command(name = "import", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl import zk1.example
  zkctl import 10.0.0.1 10.0.0.2 10.0.0.3 --user deploy --sudo --name prod
  zkctl import zk1.example -i - > prod.yaml

The ensemble may be a manual installation of Apache ZooKeeper. One host is
enough, because zkctl finds the other hosts in the member list. The command
shows what is wrong with the ensemble and what to do about it. It neither
changes nor installs anything on the hosts.

The inventory is inventories/NAME.yaml unless -i names another. An existing file
is not changed.")]
pub(super) struct Import {
    /// The ssh addresses of the ensemble's hosts; one host is enough
    #[arg(required = true, value_name = "HOST", value_parser = host)]
    hosts: Vec<String>,
    /// What to call the ensemble; zookeeper by default
    #[arg(long, value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// Select the ensemble by a server's client port, if a host runs several ensembles
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// The login name on the hosts; by default the user in your ssh configuration
    #[arg(long, value_parser = user)]
    user: Option<String>,
    /// Run commands on the hosts with sudo
    #[arg(long)]
    sudo: bool,
}

impl Run for Import {
    fn run(self, cli: Invocation) -> u8 {
        cli.operate(async |context, screen| {
    let to_stdout = context.argument.as_deref() == Some(Path::new("-"));
    let options = ImportOptions {
        hosts: self.hosts.clone(),
        name: self.name.clone(),
        port: self.port,
        login: Login { user: self.user.clone(), sudo: self.sudo },
        file: context.argument.clone().filter(|_| !to_stdout),
    };
    let import = import::import(context, &options).await?;
    let (shown, findings) = (import.file.display(), &import.findings);
    if screen.json {
        print_json(&json!({
            "schema": 1, "cluster": import.cluster, "file": (!to_stdout).then(|| shown.to_string()),
            "inventory": import.text, "nodes": import.imported.members.iter().map(node_json).collect::<Vec<_>>(),
            "findings": findings.iter().map(finding_json).collect::<Vec<_>>(), "plan": import.plan,
        }));
    } else {
        let told =
            nodes(&import.imported.members) + &others(&import) + &self::findings(findings, screen.colour_out);
        if to_stdout { err(&told) } else { out(&told) }
    }
    if to_stdout {
        if !screen.json {
            out(&import.text);
        }
        return Ok(0);
    }
    if options.file.is_none() {
        refuse_planted(&import.file).map_err(|error| Failure::new(exit::FAILED, format!("{shown} was not written: {error}")))?;
    }
    let is_secret = has_secrets(&import.imported);
    save(&import.file, &import.text, is_secret)?;
    if is_secret && let Some(text) = git_ignore::warning(&import.file, "passwords") {
        cli.warn(&format!("{text}, or replace each password by a `file:`, `env:` or `cmd:` reference"));
    }
    if !screen.json {
        out(&format!("wrote {shown}; nothing on the hosts was changed\n{}", next(&import)));
    }
    Ok(0)
})
    }
}

/// What the operator can do now.
fn next(import: &import::Import) -> String {
    let plan = &import.plan;
    if plan.has_nothing_to_do() {
        let file = import.file.display();
        return format!("`zkctl deploy {file}` would change nothing either\nnext: zkctl status {file}\n");
    }
    let refusals: String =
        plan.verdict.refusals().iter().map(|(finding, _)| format!("{finding}\n")).collect();
    if plan.is_empty() {
        return format!("`zkctl deploy` cannot say yet what it would change:\n{refusals}");
    }
    format!("`zkctl deploy` would make these changes:\n{}{refusals}", plan::plan(plan, false))
}

/// Writes the inventory. One that is there already is left alone.
fn save(file: &Path, text: &str, secret: bool) -> Result<(), Failure> {
    let failed = |why: &str| Failure::new(exit::FAILED, format!("{} was not written: {why}", file.display()));
    match write_new(file, text, secret) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let known = std::fs::File::open(file).and_then(|file| Kind::Inventory.read_bytes(file));
            if known.is_ok_and(|known| known == text.as_bytes()) {
                return Ok(());
            }
            Err(failed("the file already exists with different content")
                .next("name another file with -i, or another ensemble with --name; `-i -` only prints the inventory"))
        }
        Err(error) => Err(failed(&error.to_string())),
    }
}

/// A row for each node.
fn nodes(members: &[Found]) -> String {
    let row = |found: &Found| {
        let (name, id, host) = (found.name.clone(), found.member.sid.to_string(), found.host.clone());
        let row = match &found.server {
            Err(_) => [name, id, host, "?".into(), "?".into(), "?".into(), "not known".into()],
            Ok(server) => {
                let mode = match &server.answer {
                    Answer::Serving(srvr) => srvr.mode.to_string(),
                    Answer::NotServing => "no leader".into(),
                    _ if server.config.client.is_none() => "only TLS".into(),
                    _ => "no answer".into(),
                };
                let engine = if server.process.is_apache() { "Apache " } else { "" };
                let version = version(server).map_or("?".into(), |version| format!("{engine}{version}"));
                let client = server.config.client.as_ref().or(server.config.secure_client.as_ref());
                let port = client.map_or("-".into(), |client| client.port.to_string());
                [name, id, host, mode, version, port, server.zoo_cfg.clone()]
            }
        };
        Vec::from(row)
    };
    table(&["NODE", "ID", "HOST", "MODE", "VERSION", "CLIENTS", "ZOO.CFG"], members.iter().map(row), false)
}

/// Members that could not be read, and servers of other ensembles on the same hosts.
fn others(import: &import::Import) -> String {
    let mut out = String::new();
    for found in &import.imported.members {
        if let Err(reason) = &found.server {
            out.push_str(&format!("{} is not known: {reason}\n", found.name));
        }
    }
    for (host, port) in &import.imported.others {
        out.push_str(&format!(
            "{host} also has a server of another ensemble: zkctl import {host} --port {port}\n"
        ));
    }
    out
}

/// A finding as `check` prints it, and its `weight`.
fn finding_json(finding: &Finding) -> serde_json::Value {
    let mut keys = json!(finding);
    keys["weight"] = json!(if finding.severity == Severity::Error { "danger" } else { "advice" });
    keys
}

/// The findings, the most serious first.
fn findings(all: &[Finding], colour: bool) -> String {
    let mut out = String::new();
    for (severity, head, code) in [
        (Severity::Error, "Problems that can cause an outage or data loss", "31"),
        (Severity::Warning, "Could be better", "33"),
    ] {
        let mut some = all.iter().filter(|finding| finding.severity == severity).peekable();
        if some.peek().is_some() {
            out.push_str(&format!("\n{}\n", paint(colour, code, head)));
        }
        for Finding { nodes, what, fix, .. } in some {
            let at = if nodes.is_empty() { String::new() } else { format!("{}: ", nodes.join(", ")) };
            let fix = if fix.is_empty() { String::new() } else { format!("    fix: {fix}\n") };
            out.push_str(&format!("  {at}{what}\n{fix}"));
        }
    }
    out + "\n"
}

fn node_json(found: &Found) -> serde_json::Value {
    let server = found.server.as_ref().ok();
    let mode = server.and_then(|server| match &server.answer {
        Answer::Serving(srvr) => Some(srvr.mode.to_string()),
        _ => None,
    });
    json!({
        "node": found.name, "id": found.member.sid.0, "host": found.host, "mode": mode,
        "version": server.and_then(version), "zoo_cfg": server.map(|server| &server.zoo_cfg),
        "unknown": found.server.as_ref().err(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_of_a_finding_has_the_keys_of_check_and_a_weight() {
        let (nodes, hosts) = (vec!["zk1".into()], vec!["one".into()]);
        let finding = Finding {
            severity: Severity::Error,
            nodes,
            hosts,
            from: Vec::new(),
            what: "it is so".into(),
            fix: "do that".into(),
        };
        let expected = json!({
            "weight": "danger", "severity": "error", "nodes": ["zk1"], "hosts": ["one"], "from": [],
            "what": "it is so", "fix": "do that",
        });
        assert_eq!(finding_json(&finding), expected);
    }
}

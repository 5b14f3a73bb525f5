//! `zkctl check`: prints each finding with its fix.

use serde_json::Value;

use super::prelude::*;
use super::several::{self, Summary, summarize};
use zkctl_ops::features::check::{Checked, Finding, Severity, exit_code};

/// Check hosts for problems that break a deploy or slow a server
#[derive(Parser)]
#[command(name = "check", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl check inventories/prod.yaml
  zkctl check inventories/*.yaml
  zkctl check zk3
  zkctl check -o json | jq '.findings[].fix'

All hosts are checked in parallel: ssh and sudo, ports from each host to the
others, names, clocks, disks, limits, other clusters. Each finding comes with
its fix. The command changes nothing, except that it writes and removes a small
file on each host to measure disk latency.

Exit code: 0 if nothing blocks a deploy (there may be warnings), 8 if a host has
a problem that must be fixed, 4 if a host cannot be reached. You can also
check the new hosts of a `zkctl move`, but not their links to the old hosts.
With several inventories, the command prints one row for each, and exits with
the worst code.")]
pub(super) struct Check {
    #[command(flatten)]
    nodes: Nodes,
}

impl Run for Check {
    fn run(self, cli: Invocation) -> u8 {
        let (mut cli, names) = (cli.on(self.nodes.inventories()), self.nodes.names());
        let several = cli.take_several_inventories();
        cli.operate(async |context, screen| {
            if let Some(inventories) = several {
                several::refuse_nodes(&names)?;
                let (text, code) = summarize(context, screen, &inventories, check_all_nodes).await;
                out(&text);
                return Ok(code);
            }
            let checked = features::check::check(context, &names).await?;
            if screen.json {
                print_json(&to_json(&checked));
            } else {
                out(&text(&checked, screen.colour_out));
            }
            Ok(exit_code(&checked.findings))
        })
    }
}

async fn check_all_nodes(context: &Context) -> Result<Summary, Failure> {
    let checked = features::check::check(context, &[]).await?;
    let (line, json, exit) = (summary(&checked), to_json(&checked), exit_code(&checked.findings));
    Ok(Summary { cluster: checked.cluster, line, json, exit })
}

fn to_json(checked: &Checked) -> Value {
    let Checked { cluster, hosts, findings, lacks } = checked;
    json!({ "schema": 1, "cluster": cluster, "hosts": hosts, "summary": summary(checked), "findings": findings, "lacks": lacks })
}

fn text(checked: &Checked, colour: bool) -> String {
    let lines: String = checked.findings.iter().map(|finding| lines(finding, colour)).collect();
    let lacks = match checked.lacks.join(", ") {
        items if items.is_empty() => items,
        items => format!(
            "hardening: lacks {items}; ACLs, firewalls and backups are not checked (docs/SECURITY.md)\n"
        ),
    };
    format!("{lines}{lacks}{}\n", summary(checked))
}

fn lines(finding: &Finding, colour: bool) -> String {
    let (word, code) = match finding.severity {
        Severity::Error => ("error", "31"),
        Severity::Unreachable => ("unreachable", "31"),
        Severity::Warning => ("warning", "33"),
    };
    let at = match (finding.nodes.join(", "), finding.hosts.as_slice()) {
        (nodes, _) if nodes.is_empty() => String::new(),
        (nodes, [host]) if nodes != *host => format!(" {nodes} ({host}):"),
        (nodes, _) => format!(" {nodes}:"),
    };
    let fix = if finding.fix.is_empty() { String::new() } else { format!("  fix: {}\n", finding.fix) };
    format!("{}{at} {}\n{fix}", paint(colour, code, &format!("{word}:")), finding.what)
}

/// What was found, in one line.
fn summary(checked: &Checked) -> String {
    let count = |severity: Severity| checked.findings.iter().filter(|f| f.severity == severity).count();
    let number = |n: usize, one: &str, many: &str| match n {
        0 => None,
        1 => Some(format!("1 {one}")),
        n => Some(format!("{n} {many}")),
    };
    let unreachable: usize =
        checked.findings.iter().filter(|f| f.severity == Severity::Unreachable).map(|f| f.hosts.len()).sum();
    let parts = [
        number(count(Severity::Error), "error", "errors"),
        number(unreachable, "host cannot be reached", "hosts cannot be reached"),
        number(count(Severity::Warning), "warning", "warnings"),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    let hosts = number(checked.hosts, "host", "hosts").unwrap_or_default();
    let verdict = match exit_code(&checked.findings) {
        0 => "ready",
        _ => "not ready",
    };
    let found = if parts.is_empty() { "nothing is wrong".to_owned() } else { parts.join(", ") };
    format!("{verdict}: {hosts} checked, {found}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: Severity, nodes: &[&str], hosts: &[&str]) -> Finding {
        let list = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let (nodes, hosts) = (list(nodes), list(hosts));
        Finding { severity, nodes, hosts, from: Vec::new(), what: "it is so".into(), fix: "do that".into() }
    }

    #[test]
    fn each_finding_has_its_place_and_its_fix() {
        let mut checked =
            Checked { cluster: "prod".into(), hosts: 3, findings: Vec::new(), lacks: Vec::new() };
        assert_eq!(text(&checked, false), "ready: 3 hosts checked, nothing is wrong\n");
        checked.findings = vec![finding(Severity::Warning, &["zk1", "zk2"], &["10.0.0.1", "10.0.0.2"])];
        let expected = "warning: zk1, zk2: it is so\n  fix: do that\nready: 3 hosts checked, 1 warning\n";
        assert_eq!(text(&checked, false), expected);
        checked.findings = vec![
            finding(Severity::Error, &["zk1"], &["10.0.0.1"]),
            finding(Severity::Error, &[], &[]),
            finding(Severity::Unreachable, &["zk3"], &["zk3"]),
        ];
        let expected = "error: zk1 (10.0.0.1): it is so\n  fix: do that\nerror: it is so\n  fix: do that\n\
            unreachable: zk3: it is so\n  fix: do that\nnot ready: 3 hosts checked, 2 errors, 1 host cannot be reached\n";
        assert_eq!(text(&checked, false), expected);
    }
}

//! Findings of checks, and which of them refuse a plan.

use std::fmt;

use serde::{Serialize, Serializer};
use serde_json::json;

use crate::base::advice::Advice;
use crate::base::failure::{Failure, exit};

/// Severity of a finding, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A deploy would fail, or the ensemble would not form.
    Error,
    /// The host could not be checked.
    Unreachable,
    /// The ensemble would be slow or fragile, or something could not be checked.
    Warning,
}

impl Severity {
    /// The exit code of `check` if no finding is more severe.
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Severity::Error => exit::PREFLIGHT,
            Severity::Unreachable => exit::PARTIAL,
            Severity::Warning => 0,
        }
    }
}

/// The result of a check that has found something: its cause, and its fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub severity: Severity,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The hosts of these nodes.
    pub hosts: Vec<String>,
    /// For network problems, the nodes from whose hosts the problem was observed.
    pub from: Vec<String>,
    pub what: String,
    pub fix: Advice,
}

impl Finding {
    /// A finding about the whole ensemble, until `on` names a node.
    pub fn new(severity: Severity, what: impl Into<String>, fix: impl Into<Advice>) -> Finding {
        Finding {
            severity,
            nodes: Vec::new(),
            hosts: Vec::new(),
            from: Vec::new(),
            what: what.into(),
            fix: fix.into(),
        }
    }

    pub fn error(what: impl Into<String>, fix: impl Into<Advice>) -> Finding {
        Finding::new(Severity::Error, what, fix)
    }

    pub fn warning(what: impl Into<String>, fix: impl Into<Advice>) -> Finding {
        Finding::new(Severity::Warning, what, fix)
    }

    /// A check could not run on a host, for the reason `why`. `question` is what it would have found out, as in `whether its files
    /// are there`. It counts like the worst answer: `Verdict::weigh` refuses a plan that depends on it.
    pub(crate) fn unknown(question: &str, why: &str) -> Finding {
        Finding::new(Severity::Unreachable, format!("cannot tell {question}: {why}"), "run the command again")
    }

    /// Like `unknown`, for a question whose worst answer refuses nothing, or that the next attempt cannot answer either.
    pub(crate) fn unchecked(question: &str, why: &str) -> Finding {
        Finding::unknown(question, why).into_remark()
    }

    fn into_remark(self) -> Finding {
        Finding { severity: Severity::Warning, fix: Advice::default(), ..self }
    }

    /// An error that prevents any deploy and concerns no particular host.
    pub(crate) fn of_ensemble(why: &Failure) -> Finding {
        Finding::error(&why.what, why.advice())
    }

    /// Adds an affected node.
    pub fn on(mut self, node: &str) -> Finding {
        self.nodes.push(node.to_owned());
        self
    }

    /// Puts a text, such as the subject of the sentence, in front of `what`.
    pub(crate) fn prefixed(mut self, prefix: &str) -> Finding {
        self.what.insert_str(0, prefix);
        self
    }

    /// Names the hosts of the affected nodes, each host once.
    pub(crate) fn name_hosts<'a>(&mut self, host_of: impl Fn(&str) -> Option<&'a String>) {
        for host in self.nodes.iter().filter_map(|node| host_of(node)) {
            if !self.hosts.contains(host) {
                self.hosts.push(host.clone());
            }
        }
    }

    /// Whether the findings differ at most in the affected nodes and hosts.
    fn is_like(&self, other: &Finding) -> bool {
        self.severity == other.severity
            && self.from == other.from
            && self.what == other.what
            && self.fix == other.fix
    }

    /// The failure of a command that the finding stops.
    pub fn into_failure(self, exit: u8) -> Failure {
        let failure = Failure::new(exit, self.cause());
        if self.fix.is_empty() { failure } else { failure.advise(self.fix) }
    }

    fn cause(&self) -> String {
        let Finding { nodes, what, .. } = self;
        if nodes.is_empty() { what.clone() } else { format!("{}: {what}", nodes.join(", ")) }
    }
}

/// The finding for a log, or for a list of warnings. After a `what` that ends its line, the fix begins the next line.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.fix.is_empty() || self.what.ends_with('\n') { "" } else { "; " };
        write!(f, "{}{separator}{}", self.cause(), self.fix)
    }
}

impl Failure {
    /// A failure with one line for each finding and its fix.
    pub(crate) fn listing<'a>(exit: u8, findings: impl IntoIterator<Item = &'a Finding>) -> Failure {
        let (mut lines, mut commands) = (Vec::new(), Vec::new());
        for finding in findings {
            lines.push(finding.to_string());
            commands.extend_from_slice(finding.fix.commands());
        }
        let mut failure = Failure::new(exit, lines.join("\n"));
        failure.commands = commands;
        failure
    }
}

/// The findings of a command's checks, each with an exit code if it refuses the plan. Nodes with the same finding share it.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    findings: Vec<(Finding, Option<u8>)>,
}

impl Verdict {
    pub(crate) fn refusing(exit: u8, findings: impl IntoIterator<Item = Finding>) -> Verdict {
        let mut verdict = Verdict::default();
        verdict.refuse(exit, findings);
        verdict
    }

    pub fn refuse(&mut self, exit: u8, findings: impl IntoIterator<Item = Finding>) {
        findings.into_iter().for_each(|finding| _ = self.add(finding, Some(exit)));
    }

    /// Adds findings that do not refuse the plan. One that refuses it for other nodes stays a refusal.
    pub(crate) fn warn(&mut self, findings: impl IntoIterator<Item = Finding>) {
        findings.into_iter().for_each(|finding| _ = self.add(finding, None));
    }

    /// Adds a finding about something that the plan may need. If it does, an error or an unknown answer refuses it.
    pub(crate) fn weigh(&mut self, finding: Finding, is_needed: bool) {
        match (finding.severity, is_needed) {
            (Severity::Warning, _) | (Severity::Error, false) => self.warn([finding]),
            (Severity::Unreachable, false) => self.warn([finding.into_remark()]),
            (severity, true) => self.refuse(severity.exit_code(), [finding]),
        }
    }

    pub(crate) fn append(&mut self, other: Verdict) {
        other.findings.into_iter().for_each(|(finding, exit)| _ = self.add(finding, exit));
    }

    /// Returns the position of the finding, or of the one that it was merged into.
    pub(crate) fn add(&mut self, new: Finding, exit: Option<u8>) -> usize {
        let Some(at) = self.findings.iter().position(|(known, _)| known.is_like(&new)) else {
            self.findings.push((new, exit));
            return self.findings.len() - 1;
        };
        let (known, refuses) = &mut self.findings[at];
        let nodes: Vec<String> = new.nodes.into_iter().filter(|node| !known.nodes.contains(node)).collect();
        known.nodes.extend(nodes);
        *refuses = refuses.or(exit);
        at
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = &(Finding, Option<u8>)> {
        self.findings.iter()
    }

    pub(crate) fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.findings.into_iter().map(|(finding, _)| finding)
    }

    pub fn refuses(&self) -> bool {
        self.findings().any(|(_, exit)| exit.is_some())
    }

    /// The findings that refuse the plan, with their exit codes. Consecutive ones with the same fix state it once.
    pub fn refusals(&self) -> Vec<(Finding, u8)> {
        let mut refusals: Vec<(Finding, u8)> = Vec::new();
        for (finding, exit) in self.findings() {
            let Some(exit) = *exit else { continue };
            if let Some((previous, _)) = refusals.last_mut()
                && previous.fix == finding.fix
            {
                previous.fix = Advice::default();
            }
            refusals.push((finding.clone(), exit));
        }
        refusals
    }

    /// Fails with all refusals, and the exit code of the first.
    pub(crate) fn result(&self) -> Result<(), Failure> {
        let refusals = self.refusals();
        let Some((_, exit)) = refusals.first() else { return Ok(()) };
        Err(Failure::listing(*exit, refusals.iter().map(|(finding, _)| finding)).state("nothing was changed"))
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let others = self.findings().filter(|(_, exit)| exit.is_none());
        others.map(|(finding, _)| finding.to_string())
    }
}

/// The JSON has only the refusals. Warnings are printed when they are found.
impl Serialize for Verdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entry = |(finding, exit): (Finding, u8)| json!({ "exit": exit, "message": finding.to_string() });
        serializer.collect_seq(self.refusals().into_iter().map(entry))
    }
}

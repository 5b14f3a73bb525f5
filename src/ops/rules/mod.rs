//! Every rule of identity and recovery, in one ordered table. The runner and `check` enter it through `apply`, and no command has a
//! guard of its own. docs/site/reference.py reads the table for the manual.
//!
//! | files | own |
//! |---|---|
//! | `situation` | the one value that the rules judge |
//! | `table` | each rule's place, the intents that it binds, and its exit code |
//! | `standings`, `starts`, `removals`, `deploys`, `recoveries`, `earlier_readings` | the tests of the rules |
//! | `plans` | plans with the refusals that the facts alone show |

mod deploys;
mod earlier_readings;
pub(crate) mod plans;
mod recoveries;
mod removals;
mod situation;
mod standings;
mod starts;
mod table;
#[cfg(test)]
pub(crate) mod trace;

pub(crate) use situation::{Deploy, Situation};

use self::table::{RULES, Rank, Rule, Test};
use crate::base::failure::Failure;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::planner::Plan;

/// Which rules are applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Those that ask no host. They are applied again before each step.
    Facts,
    /// All rules.
    Probes,
}

/// What the table says about a situation.
pub(crate) struct Ruling {
    /// The command's plan, with the findings of the rules before the planner's own. It has no steps if the facts leave nothing to plan.
    pub(crate) plan: Plan,
    /// The verdict names a cause. The findings of the planner and of further checks would only follow from it.
    pub(crate) has_cause: bool,
    /// What the command will leave undone, although no plan shows it.
    pub(crate) postponed: Vec<String>,
}

/// Applies the rules that bind the situation's intent, in their order. Fails if a rule ends the command without a plan.
pub(crate) async fn apply(mut situation: Situation<'_>, depth: Depth) -> Result<Ruling, Failure> {
    let intent = situation.intent;
    let rules = || RULES.iter().filter(move |rule| rule.binds(intent));
    // The planner must not see facts that contradict each other, so these causes are sought before any rule asks for the plan.
    let mut cause_in_facts = rules().find_map(|rule| match (rule.rank, rule.test) {
        (Rank::Cause, Test::Facts(test)) => Some((rule.name, test(&situation))).filter(|it| !it.1.is_empty()),
        _ => None,
    });
    if cause_in_facts.is_some() {
        situation.discard_plan();
    }

    let (mut verdict, mut has_cause, mut postponed) = (Verdict::default(), false, Vec::new());
    for rule in rules() {
        let findings = match (rule.rank, rule.test) {
            (Rank::Cause | Rank::Detail | Rank::Postponement, _) if has_cause => continue,
            (Rank::Cause, Test::Facts(_)) => {
                cause_in_facts.take_if(|(name, _)| *name == rule.name).map(|it| it.1).unwrap_or_default()
            }
            (_, Test::Facts(test)) => test(&situation),
            (_, Test::Probe(_)) if depth == Depth::Facts => continue,
            (_, Test::Probe(test)) => test(&situation).await.inspect_err(|_| note_finding(rule))?,
        };
        if rule.rank == Rank::Postponement {
            postponed.extend(findings.iter().inspect(|_| note_finding(rule)).map(Finding::to_string));
            continue;
        }
        let refuses = add(rule, findings, &mut verdict);
        has_cause |= refuses && rule.rank == Rank::Cause;
    }
    let plan = situation.into_plan();
    if !has_cause {
        verdict.append(plan.verdict);
    }
    Ok(Ruling { plan: Plan { verdict, ..plan }, has_cause, postponed })
}

/// Adds a rule's findings to the verdict, and returns whether one of them refuses the command.
fn add(rule: &Rule, findings: Vec<Finding>, verdict: &mut Verdict) -> bool {
    let mut refuses = false;
    for finding in findings {
        note_finding(rule);
        match rule.exits.first().filter(|_| finding.severity != Severity::Warning) {
            Some(exit) => {
                verdict.refuse(*exit, [finding]);
                refuses = true;
            }
            None => verdict.warn([finding]),
        }
    }
    refuses
}

#[cfg(test)]
use trace::note as note_finding;

#[cfg(not(test))]
fn note_finding(_: &Rule) {}

//! Reads the advice of a failed command from its output. The binary prints advice only as text, also with `-o json`.
//!
//! Advice that names one command, or flags for the same command, is identified by that command, whatever its wording. Any other
//! advice needs an entry in `PHRASES`, and is unknown without one.

mod tests;

use zkctl_ops::base::failure::exit;

/// A command that the operator is to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The arguments of a command.
    Run(Vec<String>),
    /// The failed command, with these additional arguments.
    Repeat(Vec<String>),
}

/// What the operator does about a failure, once the disks are mounted and have free space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Run these commands in order.
    Steps(Vec<Step>),
    /// Remove the unreachable nodes from the inventory, and run this command.
    GiveUpHosts(Step),
    /// Run this command, with a surviving node in place of `NODE`.
    ChooseSurvivor(Vec<String>),
    /// Switch the hosts on, and repeat the command.
    BringBackHosts,
    /// Repeat the command when all hosts answer.
    AwaitHosts,
    /// Use the current inventory.
    GetInventory,
    /// Look for the cause. The message names nothing that would remove it.
    Investigate,
    /// Only a person can decide how to continue.
    Decide,
    /// The exit code says that the request itself is invalid.
    CorrectRequest,
}

/// How to make a `Remedy` of the commands that an advice names.
#[derive(Clone, Copy)]
enum Reading {
    /// The commands are steps.
    AllCommands,
    /// The commands are alternatives, and the earlier ones are for disks that can be mounted.
    LastCommand,
    CommandThenRepeat,
    GiveUpHosts,
    ChooseSurvivor,
    BringBackHosts,
    AwaitHosts,
    GetInventory,
    Investigate,
    Decide,
}

/// Phrases from the messages of the operator's commands. The first phrase that an advice contains decides how it is read.
const PHRASES: &[(Reading, &[&str])] = &[
    (Reading::BringBackHosts, &["which may have the last remaining database"]),
    (Reading::ChooseSurvivor, &["Any writes that are missing from that database will be lost"]),
    (
        Reading::GiveUpHosts,
        &[
            "remove the lost nodes from the inventory",
            "remove the node from the inventory, and repeat the command",
            "To accept the loss of those writes instead",
        ],
    ),
    (
        Reading::AllCommands,
        &["To rename that database and start without it", "mount the disk; if it is permanently lost"],
    ),
    (
        Reading::LastCommand,
        &[
            "If those databases are permanently lost",
            "renames the remaining files and creates an empty ensemble",
            "To keep the server as a member instead",
            "If they are permanently lost, add",
        ],
    ),
    (Reading::CommandThenRepeat, &["has stepped down, which takes up to"]),
    (
        Reading::GetInventory,
        &[
            "get the current inventory",
            "use the current inventory",
            "use that ensemble's current inventory",
            "use the inventory that lists the new servers",
            "check that your inventory is current",
            "add the other voters to the inventory to destroy them too",
            "moves the data to the new nodes",
        ],
    ),
    (
        Reading::Decide,
        &[
            // Which data to keep.
            "Decide which group's data to keep",
            "decide which group has the current data",
            "decide which ensemble to keep",
            "stop the servers whose data you want to discard",
            "destroy the nodes of both inventories",
            "leave out --data, or correct the inventory",
            // Whether to switch off a server that runs.
            "stop the servers on all hosts that were lost",
            "power its host off, and add --gone",
            "or stop the server there and disable its unit",
            "To continue without those hosts instead, power them off",
            "stop the servers that are left. In each zoo.cfg",
            // Where to put a node whose place is taken.
            "give the node another directory",
            "give the node a `paths.data` and a `paths.txlog` of its own",
            "free the port, or give the node another port",
            "to move it: ",
            // Whether to insist on a request, or to change it.
            "start other voters first",
            "it is the only server",
            "run the command without --gone",
            "leave out --keep-old, or first upgrade the servers",
            "name only the nodes to roll back",
            "installs any binary",
            "and leave --binary out",
            "keep two voters, or migrate to zkctl first",
            "write `reconfig_auth: ",
            "restart your clients, or wait until they have new sessions",
        ],
    ),
    (
        Reading::AwaitHosts,
        &[
            "run the same command again when these nodes answer",
            "run the same command again; it resumes at this step",
            "run the command again to see the new plan",
            "bring that voter back, then run the command again",
            "show why; then run the command again",
            "Bring these hosts back first",
            "a CA rotation needs every host",
            "zkctl can verify that none of its nodes has data",
            "free some disk space",
            "free some space on the host",
        ],
    ),
    (
        Reading::Investigate,
        &[
            "shows each server's state",
            "shows the cause",
            "no server could be reached within",
            "no server is known to lead now",
            "takes the backup from another node",
        ],
    ),
];

type ParseStep = fn(&str) -> Step;

/// The text that precedes the arguments of an advised command, and the step that these arguments make.
const INTRODUCTIONS: [(&str, ParseStep); 5] = [
    ("`zkctl ", |rest| Step::Run(arguments(rest))),
    ("run: zkctl ", |rest| Step::Run(arguments(rest))),
    ("deploy with --", |rest| Step::Run(arguments(&format!("deploy --{rest}")))),
    ("again with --", |rest| Step::Repeat(arguments(&format!("--{rest}")))),
    ("add --gone ", |rest| Step::Repeat(arguments(&format!("--gone {rest}")))),
];

/// Commands that change nothing.
const READ_ONLY: [&str; 6] = ["status", "logs", "check", "audit", "data", "backup"];

/// The arguments at the start of a text, up to the end of the quote or of the clause.
fn arguments(text: &str) -> Vec<String> {
    let ends = ["`", ";", "\n", ", ", ". ", " if ", " for ", " to "].iter().filter_map(|end| text.find(end));
    text[..ends.min().unwrap_or(text.len())].split_whitespace().map(str::to_owned).collect()
}

/// The commands of an advice that change something, in the order of the text.
fn steps_in(advice: &str) -> Vec<Step> {
    let mut found = Vec::new();
    for (introduction, step) in INTRODUCTIONS {
        for (at, _) in advice.match_indices(introduction) {
            found.push((at, step(&advice[at + introduction.len()..])));
        }
    }
    found.sort_by_key(|(at, _)| *at);
    let is_read_only = |step: &Step| match step {
        Step::Run(command) => command.first().is_some_and(|name| READ_ONLY.contains(&name.as_str())),
        Step::Repeat(_) => false,
    };
    found.into_iter().map(|(_, step)| step).filter(|step| !is_read_only(step)).collect()
}

/// Whether a step has a word in capitals, such as `FILE`, which the operator must fill in.
fn has_placeholder(step: &Step) -> bool {
    let (Step::Run(words) | Step::Repeat(words)) = step;
    words.iter().any(|word| word.starts_with(|first: char| first.is_ascii_uppercase()))
}

fn reading_of(advice: &str) -> Option<Reading> {
    let entry = PHRASES.iter().find(|(_, phrases)| phrases.iter().any(|phrase| advice.contains(phrase)));
    entry.map(|(reading, _)| *reading)
}

/// `None` if the advice is unknown, or lacks the command that its phrase announces.
fn remedy_for(advice: &str) -> Option<Remedy> {
    let mut steps = steps_in(advice);
    let Some(reading) = reading_of(advice) else {
        let is_unambiguous = matches!(steps.as_slice(), [only] if !has_placeholder(only));
        return is_unambiguous.then_some(Remedy::Steps(steps));
    };
    let repeat = Step::Repeat(Vec::new());
    Some(match reading {
        Reading::AllCommands if steps.is_empty() => return None,
        Reading::AllCommands => Remedy::Steps(steps),
        Reading::LastCommand => Remedy::Steps(vec![steps.pop()?]),
        Reading::CommandThenRepeat => Remedy::Steps(vec![steps.pop()?, repeat]),
        Reading::GiveUpHosts => Remedy::GiveUpHosts(steps.pop().unwrap_or(repeat)),
        Reading::ChooseSurvivor => match steps.pop()? {
            Step::Run(command) => Remedy::ChooseSurvivor(command),
            Step::Repeat(_) => return None,
        },
        Reading::BringBackHosts => Remedy::BringBackHosts,
        Reading::AwaitHosts => Remedy::AwaitHosts,
        Reading::GetInventory => Remedy::GetInventory,
        Reading::Investigate => Remedy::Investigate,
        Reading::Decide => Remedy::Decide,
    })
}

/// The error with which a command's output ends, without the notes that follow it.
pub(super) fn error_in(output: &str) -> Option<&str> {
    let error = match output.rsplit_once("\nerror: ") {
        Some((_, error)) => error,
        None => output.strip_prefix("error: ")?,
    };
    Some(error.split_once("\nnote: ").map_or(error, |(error, _)| error).trim_end())
}

/// What to do about a command that has failed with this exit code. `None` if its advice is unknown.
///
/// Of several findings only the last is read. The next run reports the others again.
pub(super) fn read(code: i32, output: &str) -> Option<Remedy> {
    let has_code = |codes: &[u8]| codes.iter().any(|known| i32::from(*known) == code);
    if has_code(&[exit::DEGRADED, exit::NO_QUORUM]) && error_in(output).is_none() {
        // The command had nothing to do, and has printed the status.
        return Some(if leaves_a_decision(output) { Remedy::Decide } else { Remedy::Investigate });
    }
    let error = error_in(output)?;
    // The details of a finding are indented. Its advice is on the last line that is not.
    let mut findings = error.lines().rev().filter(|line| !line.starts_with(' '));
    let Some(next) = error.lines().find_map(|line| line.strip_prefix("  next: ")) else {
        let is_invalid = has_code(&[exit::USAGE, exit::INVALID, exit::NO_ZNODE]);
        return remedy_for(findings.next()?).or(is_invalid.then_some(Remedy::CorrectRequest));
    };
    match remedy_for(next)? {
        // The line for an unreachable host may say how to continue without that host.
        Remedy::AwaitHosts => Some(findings.find_map(remedy_for).unwrap_or(Remedy::AwaitHosts)),
        remedy => Some(remedy),
    }
}

/// Whether the output of `status` asks for a decision that only a person can make.
pub(super) fn leaves_a_decision(status: &str) -> bool {
    matches!(reading_of(status), Some(Reading::Decide))
}

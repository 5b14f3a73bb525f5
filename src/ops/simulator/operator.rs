//! The operator follows the advice of failed commands, by its typed form, and does by hand what no command can do.

use std::collections::BTreeSet;

use serde_yaml::Value;

use super::checkout::{MAIN, MOVED};
use super::commands::{Line, Ran};
use super::edits::{self, Edit};
use super::events;
use super::moves::{first_inventory, moved_inventory};
use super::rules::Rule;
use super::world::{Nature, Relation, Violation, World};
use crate::base::claim::Claim;

/// The most commands that may follow a failed one. Each mishap of a story may take several. Advice that needs more is a dead end.
const ADVICE_MAX: usize = 30;
const READ_ONLY: [&str; 6] = ["status", "logs", "check", "audit", "data", "backup"];
/// The commands in a status that the operator runs without a second thought.
const ADVISED_BY_STATUS: [&str; 5] = ["deploy", "start", "restart", "lead", "remove"];
/// The commands that take the flags of `deploy`.
const DEPLOYING: [&str; 2] = ["deploy", "move"];

/// Advice that leaves a decision to a person, whatever commands it also names.
const CHOICES: [&str; 5] = [
    "move the files on each host",
    "correct the node's `host` in the inventory",
    "may have the last remaining database",
    "whose data you want to discard",
    "if the old ensemble no longer exists",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Success,
    /// A failure advises no command, and no other advice is left.
    Choice(String),
}

impl World {
    /// Runs a command, and then whatever its failures advise, until it succeeds.
    pub(super) fn pursue(&mut self, wanted: &Line) -> Result<Ending, Violation> {
        let (mut goal, mut line, mut tried) = (wanted.clone(), wanted.clone(), BTreeSet::new());
        // The alternatives that earlier failures have advised, the latest first.
        let mut alternatives: Vec<Line> = Vec::new();
        // What the failures have said since the last chore.
        let mut said = String::new();
        // The first of them that was a refusal, and has left the next step to a person.
        let mut choice = None;
        // The command that has asked for an edit of the inventory, and how often commands have asked to wait for hosts.
        let (mut after_edit, mut waits) = (None, 0);
        for _ in 0..ADVICE_MAX {
            tried.insert(line.clone());
            let before = self.fingerprint();
            let ran = self.run(&line)?;
            if ran.code == Some(0) || ran.has_moved(&line) {
                if line.verb == goal.verb && line.inventory(&self.checkout) == goal.inventory(&self.checkout)
                {
                    return Ok(Ending::Success);
                }
                // What has failed before may succeed now.
                tried.retain(|earlier| *earlier == line);
                alternatives.clear();
                (choice, after_edit) = (None, None);
                line = goal.clone();
                continue;
            }
            if self.nature == Nature::Harmless && line.verb == "deploy" {
                self.note_violation(Rule::HarmlessEditIsDeployed, first_error(&ran))?;
                self.nature = Nature::Solvable;
            }
            // The operator of another checkout sees that something is wrong, and asks the team.
            if self.relation != Relation::Current {
                return Ok(Ending::Choice(first_error(&ran)));
            }
            if events::mend_disks(&mut self.network) {
                self.tell("* the operator mends the disks");
                alternatives.clear();
                tried.clear();
                continue;
            }
            // With all disks mounted, the files were moved. The operator knows that, and does not follow the advice for lost ones.
            if ran.said.contains("correct `paths` if you have moved the directory") {
                return Ok(Ending::Choice(first_error(&ran)));
            }
            if !ran.steps.is_empty() && self.fingerprint() != before {
                tried.retain(|earlier| *earlier == line);
                // The failure says to run the command again.
                if ran.claims.contains(&Claim::PlanIsIncomplete) {
                    continue;
                }
            }
            said += &ran.said;
            let advised = ran.advised.iter().filter_map(|words| self.fill_in(words, &line));
            let advised: Vec<Line> =
                advised.chain(removal_in_status(&ran)).chain(on_purpose(&ran, &line)).collect();
            if advised.is_empty() && ran.steps.is_empty() {
                choice.get_or_insert_with(|| first_error(&ran));
            }
            alternatives.splice(0..0, advised.iter().cloned());
            if ran.said.contains("in the inventory until") {
                after_edit = Some(line.clone());
            }
            // Two commands that each get half way take turns, until the missing hosts are back.
            waits += usize::from(ran.said.contains("when these nodes answer"));
            let is_stuck = waits > 2 && self.network.machines.iter().any(|it| it.is_off || it.blocks_ssh);
            let is_new = |next: &&Line| !is_stuck && !tried.iter().any(|earlier| includes(earlier, next));
            if let Some(next) = alternatives.iter().find(is_new) {
                line = next.clone();
                self.give_up_hosts(&line);
                if line.verb == goal.verb && !line.has("-i") {
                    goal = line.clone();
                }
            } else if self.do_chore(&said) {
                said.clear();
                choice = None;
                tried.clear();
                alternatives.clear();
                waits = 0;
                (goal, line) = (wanted.clone(), after_edit.clone().unwrap_or_else(|| wanted.clone()));
            } else if advised.is_empty() || CHOICES.iter().any(|choice| said.contains(choice)) {
                return Ok(Ending::Choice(first_error(&ran)));
            } else if let Some(error) = choice {
                return Ok(Ending::Choice(error));
            } else {
                return Err(self.violation(Rule::AdviceLeadsSomewhere, first_error(&ran)));
            }
        }
        Err(self.violation(Rule::AdviceLeadsSomewhere, "the advice does not end"))
    }

    /// Runs `status`, and then each command that it advises and that changes the ensemble. Such a command may refuse, with advice of its
    /// own. It must not find that it has nothing to do.
    pub(super) fn follow_status(&mut self) -> Result<(), Violation> {
        let (status, mut tried) = (Line::parse("status"), BTreeSet::new());
        loop {
            let said = self.run(&status)?.said;
            let advised = quoted_commands(&said).filter_map(|words| self.fill_in(&words, &status));
            let is_modelled = |line: &Line| ADVISED_BY_STATUS.contains(&line.verb.as_str());
            let Some(line) = advised.filter(is_modelled).find(|line| !tried.contains(line)) else {
                return Ok(());
            };
            let ran = self.run(&line)?;
            if ran.steps.is_empty() && !ran.said.contains("error: ") {
                let what = format!("status advises `{line}`, which has nothing to do");
                return Err(self.violation(Rule::AdviceLeadsSomewhere, what));
            }
            tried.insert(line);
        }
    }

    /// Runs a command, and follows no advice.
    pub(super) fn try_once(&mut self, command: &str) -> Result<(), Violation> {
        self.line_for(command).map_or(Ok(()), |line| self.run(&line).map(drop))
    }

    /// The line for an advised command. `None` if it changes nothing, or has a placeholder that only a person can fill in.
    fn fill_in(&self, words: &[String], failed: &Line) -> Option<Line> {
        let has_moved = self.checkout.files.contains_key(MOVED);
        let fill = |word: &String| match word.as_str() {
            "FILE" => Some("backup".to_owned()),
            "NEW.yaml" if has_moved => Some(MOVED.to_owned()),
            "OLD.yaml" if has_moved => Some(MAIN.to_owned()),
            "NODE" if words.iter().any(|word| word == "--survivor") => self.best_survivor(),
            _ if word.starts_with(|first: char| first.is_ascii_uppercase()) => None,
            _ => Some(word.clone()),
        };
        let mut line = Line::parse(&words.iter().map(fill).collect::<Option<Vec<_>>>()?.join(" "));
        // Advice may name only the flags that the failed command lacks.
        let adds_flags = line.verb == "deploy" && !line.flags.is_empty() && !line.has("-i");
        let only_sets_aside = line.flags.iter().all(|(flag, _)| flag == "--set-aside");
        let takes_them =
            DEPLOYING.contains(&failed.verb.as_str()) || (only_sets_aside && failed.has("--host"));
        if adds_flags && takes_them {
            line = Line { flags: &failed.flags | &line.flags, ..failed.clone() };
        }
        (!READ_ONLY.contains(&line.verb.as_str()) && !line.has("--dry-run")).then_some(line)
    }

    /// The reachable node of the inventory whose database has the most writes.
    fn best_survivor(&self) -> Option<String> {
        let nodes = self.checkout.ensemble(self.checkout.inventory)?.nodes.into_iter();
        let with_history = nodes.filter_map(|node| {
            let machine = &self.network.machines[self.network.ssh(&node.host)?];
            Some((machine.history(&node.paths.data, &node.paths.txlog)?.len(), node.name))
        });
        with_history.max().map(|(_, name)| name)
    }

    /// Before `deploy --gone`, takes those nodes out of the inventory whose hosts ssh does not reach, and gives the others a vote.
    pub(super) fn give_up_hosts(&mut self, line: &Line) {
        let network = &self.network;
        let is_declared_lost = |node: &Value| {
            let is_named =
                |gone: String| node["name"] == gone || gone.parse::<u64>().is_ok_and(|id| node["id"] == id);
            line.values("--gone").any(is_named) && network.ssh(node["host"].as_str().unwrap()).is_none()
        };
        let has_changed = line.verb == "deploy"
            && self.checkout.edit(|inventory| {
                let nodes = edits::nodes(inventory);
                if nodes.iter().any(is_declared_lost) && !nodes.iter().all(is_declared_lost) {
                    nodes.retain(|node| !is_declared_lost(node));
                    nodes.iter_mut().for_each(|node| drop(node.as_mapping_mut().unwrap().remove("role")));
                }
            });
        if has_changed {
            self.tell("* the operator removes the lost nodes from the inventory");
        }
    }

    /// Gives the nodes of the inventory, and of a move's new one, the addresses of their machines. Returns whether any has changed.
    fn correct_hosts(&mut self) -> bool {
        let (own, mut has_changed) = (self.checkout.inventory, false);
        for file in [MOVED, own] {
            self.checkout.inventory = file;
            has_changed |= self.checkout.files.contains_key(file)
                && self.checkout.edit(|inventory| Edit::FollowMachines.apply(inventory, &self.network));
        }
        has_changed
    }

    /// Makes an edit of the inventory that messages have asked for. Returns whether it has changed.
    fn edit_as_told(&mut self, said: &str) -> bool {
        let earlier: Vec<Value> =
            self.checkout.commits.iter().rev().map(|text| serde_yaml::from_str(text).unwrap()).collect();
        // These nodes may be in no commit.
        let remembered: [Value; 2] =
            [first_inventory(), moved_inventory()].map(|text| serde_yaml::from_str(&text).unwrap());
        self.checkout.edit(|inventory| {
            if said.contains("undo that edit of the inventory") {
                earlier.last().into_iter().for_each(|first| edits::take_settings(inventory, first));
            } else if said.contains("remove `cluster_id`") {
                inventory.as_mapping_mut().unwrap().remove("cluster_id");
            }
            if said.contains("has the same name or id as") {
                let is_new = |node: &Value| {
                    remembered[1]["nodes"].as_sequence().unwrap().iter().any(|it| it["id"] == node["id"])
                };
                // It was kept only for a deploy of new addresses.
                return edits::nodes(inventory).retain(|node| !is_new(node));
            }
            for node in
                earlier.iter().chain(&remembered).flat_map(|text| text["nodes"].as_sequence().unwrap())
            {
                let lists =
                    said.split("keep ").filter_map(|rest| Some(rest.split_once(" in the inventory")?.0));
                let is_wanted = lists.flat_map(|list| list.split(", ")).any(|name| node["name"] == name);
                if is_wanted && edits::nodes(inventory).iter().all(|listed| listed["id"] != node["id"]) {
                    edits::nodes(inventory).push(node.clone());
                }
            }
        })
    }

    /// Does one thing by hand that makes the hosts and the inventory agree. Returns whether there was any.
    fn do_chore(&mut self, said: &str) -> bool {
        let ensemble = self.checkout.ensemble(self.checkout.inventory);
        let is_misplaced = self.checkout.has_record("move-of") && said.contains("but the inventory names");
        let new_nodes =
            self.checkout.ensemble(MOVED).filter(|_| is_misplaced && !said.contains("the same name or id"));
        let done = if self.correct_hosts() {
            "corrects the hosts in the inventory"
        } else if ensemble
            .iter()
            .chain(&new_nodes)
            .any(|ensemble| events::move_files(&mut self.network, ensemble))
        {
            "moves the files"
        } else if events::bring_back_hosts(&mut self.network) {
            "brings the hosts back"
        } else if self.network.delete_odd_values(said) {
            "deletes the values of the secret that differ"
        } else if self.edit_as_told(said) {
            "edits the inventory as the messages say"
        } else {
            return false;
        };
        self.tell(format!("* the operator {done}"));
        true
    }

    /// Whether two nodes of the inventory have one machine under different names, so that only a person can choose another host.
    fn lists_a_machine_twice(&self) -> bool {
        let nodes = self.checkout.ensemble(self.checkout.inventory).map(|it| it.nodes).unwrap_or_default();
        let machines: Vec<usize> = nodes.iter().filter_map(|node| self.network.route(&node.host)).collect();
        BTreeSet::from_iter(&machines).len() < machines.len()
    }

    /// Ends a story with `deploy`. The ensemble must become healthy, unless a person has a choice to make.
    pub(super) fn finish(&mut self) -> Result<(), Violation> {
        let mut ending = self.pursue(&Line::parse("deploy"))?;
        if ending == Ending::Success && events::mend_disks(&mut self.network) {
            self.tell("* the operator mends the disks");
            ending = self.pursue(&Line::parse("deploy"))?;
        }
        if self.nature == Nature::Unknown || self.relation != Relation::Current {
            return self.run(&Line::parse("status")).map(drop);
        }
        match ending {
            Ending::Success => {}
            // Only a person knows whether a host that the inventory no longer names is lost.
            Ending::Choice(error) if error.contains("it must be stopped permanently") => return Ok(()),
            // Only a person can stop a server that zkctl cannot reach.
            Ending::Choice(error) if error.contains("can connect to port") => return Ok(()),
            Ending::Choice(error) if error.contains("each say that they lead") => return Ok(()),
            Ending::Choice(_) if self.checkout.ensemble(self.checkout.inventory).is_none() => return Ok(()),
            Ending::Choice(_) if self.lists_a_machine_twice() => return Ok(()),
            Ending::Choice(error) => return Err(self.violation(Rule::StoryEndsWell, error)),
        }
        let mut status = self.run(&Line::parse("status"))?;
        // A move starts three servers.
        for _ in 0..3 {
            if removal_in_status(&status).is_none() {
                break;
            }
            self.pursue(&Line::parse("deploy"))?;
            status = self.run(&Line::parse("status"))?;
        }
        match status.code {
            Some(0) if self.network.rightful_leader().is_some() => Ok(()),
            _ => Err(self.violation(Rule::StoryEndsWell, "the ensemble is not healthy")),
        }
    }
}

/// Whether a line is the `other` one, or differs from it only by allowing further nodes to move.
fn includes(line: &Line, other: &Line) -> bool {
    let only_allows_more = other.flags.is_subset(&line.flags)
        && (&line.flags - &other.flags).iter().all(|(flag, _)| flag == "--allow-move");
    let allows_any = other.has("--allow-move") || line.flags == other.flags;
    only_allows_more && allows_any && Line { flags: line.flags.clone(), ..other.clone() } == *line
}

/// The words of each command that a text quotes. The rows of a status hold their advice only as text.
fn quoted_commands(text: &str) -> impl Iterator<Item = Vec<String>> {
    let commands = text.split('`').skip(1).step_by(2).filter_map(|quoted| quoted.strip_prefix("zkctl "));
    commands.map(|command| command.split(' ').map(str::to_owned).collect())
}

/// The command that stops a server of an unfinished change.
fn removal_in_status(ran: &Ran) -> Option<Line> {
    let (_, rest) = ran.said.split_once("remove each such server, as with ")?;
    Some(Line::parse(&quoted_commands(rest).next()?.join(" ")))
}

/// The same command, for an operator who has removed a member by hand that a command had added.
fn on_purpose(ran: &Ran, line: &Line) -> Option<Line> {
    let flags = &line.flags | &Line::parse("deploy --allow-older").flags;
    let is_advised = line.verb != "destroy" && ran.said.contains("may be older than the ensemble");
    is_advised.then(|| Line { flags, ..line.clone() })
}

/// The beginning of the error, which tells one dead end from another.
fn first_error(ran: &Ran) -> String {
    let error = ran.said.split_once("error: ").map_or("no error", |(_, error)| error);
    error.chars().take_while(|c| *c != '\n').take(90).collect()
}

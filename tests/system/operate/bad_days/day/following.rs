//! The operator follows the advice of failed commands, and a story must end well or at a person's choice.

use std::collections::{BTreeSet, VecDeque};

use super::{Day, MOVED, Ran, Rule, Violation, execute, words};
use crate::operate::bad_days::advice::{self, Remedy, Step};
use crate::operate::bad_days::story::{Checkout, Event};
use crate::operate::bad_days::world::{HOSTS, MAIN, address};
use harness::wait::{DEADLINE, within};

/// The most commands that may follow a failed one. Advice that needs more is a dead end.
const ADVICE_MAX: usize = 8;

/// Where a command and its advice have led.
pub(super) enum Ending {
    Success,
    /// Only a person can decide how to continue, for example whether to wait for a host.
    Choice,
    /// The operator has no command to try. Holds the failure. A later move of the story may still help.
    Stuck(String),
}

enum Reaction {
    Run(Vec<Vec<String>>),
    /// The operator has repaired disks or hosts, and repeats the command.
    RepeatAfterRepair,
    Choice,
    Stuck,
}

/// A failed command and its error.
fn describe(line: &[String], ran: &Ran) -> String {
    format!("`zkctl {}` fails: {}", line.join(" "), advice::error_in(&ran.said).unwrap_or(&ran.said))
}

impl Day<'_> {
    pub(super) fn run_and_follow_advice(
        &mut self,
        checkout: Checkout,
        wanted: &[String],
    ) -> Result<Ending, Violation> {
        let mut line = wanted.to_vec();
        let mut ran = self.run(checkout, &line, None, true)?;
        // Advice for a copy is about that copy's cluster.
        if matches!(checkout, Checkout::Copy { .. }) {
            return Ok(Ending::Choice);
        }
        let (mut seen, mut pending, mut followed) = (BTreeSet::new(), VecDeque::new(), 0);
        loop {
            if ran.code != Some(0) {
                let failure = describe(&line, &ran);
                let Some(remedy) = ran.code.and_then(|code| advice::read(code, &ran.said)) else {
                    return Err(self.violation(Rule::AdviceIsKnown, failure));
                };
                let is_new = seen.insert(failure.lines().next().unwrap().to_owned());
                self.require(is_new, Rule::AdviceLeadsSomewhere, || {
                    format!("for the second time, {failure}")
                })?;
                let is_refused_advice = remedy == Remedy::CorrectRequest && line != wanted;
                self.require(!is_refused_advice, Rule::AdviceLeadsSomewhere, || {
                    format!("the advised {failure}")
                })?;
                pending = match self.react(checkout, &line, remedy) {
                    Reaction::Run(commands) => VecDeque::from(commands),
                    Reaction::RepeatAfterRepair => {
                        seen.clear();
                        pending.push_front(line.clone());
                        pending
                    }
                    Reaction::Choice => return Ok(Ending::Choice),
                    Reaction::Stuck => return Ok(Ending::Stuck(failure)),
                };
                self.require(followed < ADVICE_MAX, Rule::AdviceLeadsSomewhere, || {
                    format!("after {followed} advised commands, {failure}")
                })?;
            }
            let Some(next) = pending.pop_front() else { return Ok(Ending::Success) };
            line = next;
            followed += 1;
            let is_still_wanted = line == wanted && ran.said.contains("nothing was changed");
            ran = self.run(checkout, &line, None, is_still_wanted)?;
        }
    }

    fn react(&mut self, checkout: Checkout, failed: &[String], remedy: Remedy) -> Reaction {
        let are_hosts_away = !self.world.away.is_empty();
        let are_disks_faulty = !self.world.unmounted.is_empty() || !self.world.full.is_empty();
        match remedy {
            Remedy::CorrectRequest => Reaction::Choice,
            Remedy::GetInventory if checkout != Checkout::Main => Reaction::Choice,
            Remedy::BringBackHosts if are_hosts_away => {
                self.happen(Event::Mend);
                Reaction::RepeatAfterRepair
            }
            // The operator looks at the disks before anything else.
            _ if are_disks_faulty => {
                self.transcript += "* the operator mends the disks\n";
                self.world.mend_disks();
                Reaction::RepeatAfterRepair
            }
            Remedy::Decide => Reaction::Choice,
            // A person decides whether to wait for these hosts or to give them up.
            Remedy::AwaitHosts | Remedy::GetInventory | Remedy::Investigate if are_hosts_away => {
                Reaction::Choice
            }
            // The main inventory is the current one.
            Remedy::GetInventory | Remedy::Investigate => Reaction::Stuck,
            Remedy::AwaitHosts | Remedy::BringBackHosts => Reaction::Run(vec![failed.to_vec()]),
            Remedy::Steps(steps) => self.commands_for(failed, steps),
            // The operator edits only the main inventory, which these commands do not deploy.
            Remedy::GiveUpHosts(_) if checkout == Checkout::Stale || failed[0] == "move" => Reaction::Choice,
            Remedy::GiveUpHosts(step) => {
                self.transcript += "* the operator removes the unreachable nodes from the inventory\n";
                self.give_up_hosts();
                self.commands_for(failed, vec![step])
            }
            Remedy::ChooseSurvivor(command) => match self.intact_node() {
                Some(node) => Reaction::Run(vec![words(&command.join(" ").replace("NODE", &node))]),
                None => Reaction::Choice,
            },
        }
    }

    fn commands_for(&self, failed: &[String], steps: Vec<Step>) -> Reaction {
        let command = |step: Step| match step {
            Step::Repeat(flags) => Some([failed, &flags].concat()),
            // The advice to repeat an interrupted command leaves out its arguments.
            Step::Run(command) => match command.join(" ").as_str() {
                "restore" => Some(words(&format!("restore {}", self.world.newest_backup("main")?))),
                "move" => Some(words(&format!("move {MOVED} --from {MAIN}"))),
                _ => Some(command),
            },
        };
        let commands: Option<Vec<_>> = steps.into_iter().map(command).collect();
        commands.map_or(Reaction::Stuck, Reaction::Run)
    }

    /// A node of the main inventory whose host is up, and whose database no event has changed.
    fn intact_node(&self) -> Option<String> {
        let is_intact = |host: &usize| !self.damaged.contains(host) && !self.world.away.contains_key(host);
        let addresses: Vec<String> = HOSTS.into_iter().filter(is_intact).map(address).collect();
        let node = self.nodes().into_iter().find(|(_, server)| addresses.contains(&server.ip().to_string()));
        node.map(|(name, _)| name)
    }

    /// After a story's final `deploy`, the ensemble must become healthy, unless a person has a choice to make.
    pub(super) fn check_ending(&mut self) -> Result<(), Violation> {
        match &self.ending {
            _ if self.is_over => return Ok(()),
            Ending::Choice => return Ok(()),
            Ending::Stuck(failure) => return Err(self.violation(Rule::StoryEndsWell, failure.clone())),
            Ending::Success => {}
        }
        if !self.world.full.is_empty() {
            self.transcript += "* the operator mends the disks\n";
            self.world.mend_disks();
        }
        let mut status = String::new();
        let has_ended = within(DEADLINE, || {
            let ran = execute(self.world.command("main", &["status", "-i", self.current]), None);
            status = ran.said;
            (ran.code == Some(0) || advice::leaves_a_decision(&status)).then_some(())
        });
        self.require(has_ended.is_some(), Rule::StoryEndsWell, || {
            format!("the last command has succeeded, but the ensemble is not healthy:\n{status}")
        })
    }
}

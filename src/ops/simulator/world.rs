//! The whole state of a story. It is a value, so that a search can branch from it.

use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use super::checkout::{Checkout, MAIN};
use super::commands::{self, Backup, Line, Ran, Surroundings};
use super::machine::{Entry, State};
use super::network::{Network, address};
use super::rules::{self, Rule};
use super::transport::Interruption;
use crate::base::clock;

/// How hard a situation is for `deploy`, from the easiest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Nature {
    /// It must succeed at once.
    Harmless,
    /// It must succeed once the operator has followed its advice, and has made the hosts and the inventory agree.
    Solvable,
    /// It may end at a choice that only a person can make.
    Unknown,
}

/// How a checkout relates to the one from which the team operates the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Relation {
    Current,
    /// Its inventory lacks changes that were deployed.
    Stale,
    /// Its inventory is meant for another ensemble.
    Copy,
}

#[derive(Clone)]
pub(super) struct World {
    pub(super) network: Network,
    pub(super) morning: Arc<Network>,
    pub(super) checkout: Checkout,
    pub(super) relation: Relation,
    pub(super) backups: Vec<Backup>,
    pub(super) nature: Nature,
    /// How many faults the story has had: events that `Event::is_mishap`, and commands that were interrupted. The fault that
    /// has led to its prepared state is among them. Edits, commands and checkouts are no mishaps, however mistaken or outdated.
    pub(super) mishaps: usize,
    /// Whether no record would lead to a second ensemble: the last record of a recovery was lost, and not by a command; or a command
    /// has started that ensemble without any evidence of the first.
    pub(super) has_untraceable_rival: bool,
    /// In a search, the violations that are only clumsy. The story goes on after them, so that they hide nothing worse. With
    /// `None`, they end the story like any other violation.
    pub(super) clumsiness: Option<Vec<Arc<Violation>>>,
    /// Seconds since 1970.
    time: u64,
    transcript: Vec<Arc<str>>,
}

#[derive(Clone)]
pub(super) struct Violation {
    pub(super) rule: Rule,
    pub(super) what: String,
    pub(super) mishaps: usize,
    pub(super) transcript: String,
}

impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{}broken: {:?}: {}\n", self.transcript, self.rule, self.what)
    }
}

/// An inventory of nodes by their ids and hosts.
pub(super) fn inventory(nodes: &[(usize, usize)], more: &str) -> String {
    let node =
        |(id, host): &(usize, usize)| format!("- {{ name: zk{id}, id: {id}, host: {} }}\n", address(*host));
    let paths = "paths: { base: /data/server, data: '/data/disk1/{name}', txlog: '/data/disk2/{name}' }";
    format!("cluster: prod\n{paths}\n{more}nodes:\n{}", nodes.iter().map(node).collect::<String>())
}

const BYSTANDER: &str = "cluster: bystander\nnodes:\n- { name: zk3, id: 3, host: 10.0.0.4, client_port: 3181, quorum_port: 3182, \
                         election_port: 3183 }\n";

impl World {
    /// Seven hosts. The bystander and this inventory are deployed, and there is a backup.
    pub(super) fn deployed(inventory: &str) -> World {
        let network = Network::new(7);
        let mut world = World {
            morning: Arc::new(network.clone()),
            network,
            checkout: Checkout::new(BYSTANDER),
            relation: Relation::Current,
            backups: Vec::new(),
            nature: Nature::Harmless,
            mishaps: 0,
            has_untraceable_rival: false,
            clumsiness: None,
            time: 1_800_000_000,
            transcript: Vec::new(),
        };
        assert_eq!(world.run_unchecked(&Line::parse("deploy"), None).code, Some(0));
        world.checkout = Checkout::new(inventory);
        world.expect("deploy", 0);
        world.expect("backup", 0);
        world.morning = Arc::new(world.network.clone());
        world.transcript.clear();
        world
    }

    pub(super) fn tell(&mut self, text: impl AsRef<str>) {
        self.transcript.push(format!("{}\n", text.as_ref()).into());
    }

    pub(super) fn transcript(&self) -> String {
        self.transcript.concat()
    }

    pub(super) fn violation(&self, rule: Rule, what: impl Into<String>) -> Violation {
        Violation { rule, what: what.into(), mishaps: self.mishaps, transcript: self.transcript() }
    }

    /// Fails with the violation, unless it is only clumsy and the story collects those.
    pub(super) fn note_violation(&mut self, rule: Rule, what: String) -> Result<(), Violation> {
        let violation = self.violation(rule, what);
        let Some(collected) = self.clumsiness.as_mut().filter(|_| rule.is_about_clumsiness()) else {
            return Err(violation);
        };
        collected.push(Arc::new(violation));
        Ok(())
    }

    pub(super) fn run_unchecked(&mut self, line: &Line, interruption: Option<Interruption>) -> Ran {
        self.time += 60;
        clock::simulate(self.time);
        let World { network, checkout, backups, .. } = self;
        let ran = commands::run(line, interruption, Surroundings { network, checkout, backups });
        self.mishaps += usize::from(ran.was_interrupted);
        self.tell(format!("$ zkctl {line}\n{}exit {:?}", ran.said, ran.code));
        ran
    }

    /// Runs a command, kills it after this number of changes, and checks the rules.
    pub(super) fn run_for(&mut self, line: &Line, changes: usize) -> Result<Ran, Violation> {
        self.run_until(line, Some(Interruption::Killed { changes }))
    }

    /// Runs a command, which may be interrupted, and checks the rules.
    pub(super) fn run_until(
        &mut self,
        line: &Line,
        interruption: Option<Interruption>,
    ) -> Result<Ran, Violation> {
        let before = self.clone();
        let ran = self.run_unchecked(line, interruption);
        if ran.has_moved(line) {
            self.checkout.inventory = super::checkout::MOVED;
        }
        if self.checkout.inventory == MAIN {
            self.checkout.commit();
        }
        rules::check(&before, line, &ran, self).map_err(|(rule, what)| self.violation(rule, what))?;
        rules::check_efficiency(&before, line, &ran)
            .or_else(|(rule, what)| self.note_violation(rule, what))?;
        self.network.write();
        Ok(ran)
    }

    pub(super) fn run(&mut self, line: &Line) -> Result<Ran, Violation> {
        self.run_until(line, None)
    }

    /// Runs a command that must keep the rules and end with this exit code. Returns what it has printed.
    #[track_caller]
    pub(super) fn expect(&mut self, line: &str, code: u8) -> String {
        let ran = self.run(&Line::parse(line)).unwrap();
        assert_eq!(ran.code, Some(code), "\n{}", self.transcript());
        ran.said
    }

    /// Equal for states that differ only in pids, times, random ids and the numbers of txns.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let mut hash_text = |text: &str| {
            let is_changing =
                |word: &str| word.len() >= 9 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
            let lines = text.lines().filter(|line| !line.contains("\"at\":"));
            let words = lines.flat_map(|line| line.split([' ', '"', '=']));
            words.filter(|word| !is_changing(word)).for_each(|word| word.hash(&mut hasher));
        };
        let owed = &self.network.owed;
        for machine in &self.network.machines {
            let flags = (
                machine.is_off,
                machine.blocks_ssh,
                machine.is_full,
                machine.shows_attempts,
                machine.lacks_account,
                &machine.closed,
            );
            hash_text(&format!("{} {flags:?} {:?} {:?}", machine.ip, machine.enabled, machine.active));
            for (path, entry) in machine.files.iter().chain(machine.unmounted.values().flatten()) {
                if path.ends_with("/run/pid") {
                    continue;
                }
                hash_text(path.split("-aside-").next().unwrap());
                match entry {
                    Entry::Text(text) => hash_text(text),
                    Entry::Directory(it) => {
                        let has_last_write = owed.last().is_some_and(|last| it.writes().contains(last));
                        let owner = it.owner.as_ref().map(|owner| (&owner.cluster, &owner.node_dir));
                        hash_text(&format!(
                            "{owner:?} {} {} {has_last_write}",
                            it.has_txns(),
                            it.is_untrusted
                        ));
                    }
                }
            }
            hash_text(&format!("{:?}", Vec::from_iter(machine.unmounted.keys())));
            for server in &machine.servers {
                let state = (server.state == State::Looking, server.state == State::Leading);
                hash_text(&format!("{} {state:?}", server.spec.dir));
            }
        }
        self.checkout.files.iter().for_each(|(path, text)| hash_text(&format!("{path} {text}")));
        let checkout = (self.checkout.inventory, self.checkout.commits.len());
        (checkout, self.relation, self.nature, self.backups.len()).hash(&mut hasher);
        hasher.finish()
    }
}

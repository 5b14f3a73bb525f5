//! The moves of which a story consists, and the states in which it begins.

use std::sync::{Arc, OnceLock};

use super::checkout::{COPY, MAIN, MOVED};
use super::commands::Line;
use super::edits::{self, COPIED_PATHS, Edit, Level};
use super::events::{self, Disks, Event, Hosts};
use super::machine::Entry;
use super::transport::Interruption;
use super::world::{Nature, Relation, Violation, World, inventory};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    Happens(Event),
    Edits(Edit),
    /// The edit is deployed, with whatever the command advises.
    Deploys(Edit),
    /// The operator runs a command, and follows its advice. `give-up` is the manual's procedure for hosts that ssh does not reach.
    Runs(&'static str),
    /// The command is killed after this number of changes on the hosts.
    Interrupts(&'static str, usize),
    /// The hosts go down when the command has made this number of changes, and boot when it has ended.
    DownDuring(Hosts, &'static str, usize),
    /// The operator stops the servers, copies their files with `cp -a`, and deploys the new paths. The originals stay.
    Relocates,
    /// The last commit of the inventory is reverted.
    Reverts,
    /// Both of these, so that the inventory's paths lead to outdated copies.
    RelocatesAndReverts,
    /// The operator goes on in a new clone of the project.
    FreshClone,
    /// The project is not in git from now on.
    LeaveGit,
    /// The operator switches to a branch with the inventory of the morning.
    StaleBranch,
    /// A colleague deploys an edit from a clone, and the operator does not pull it.
    Colleague(Edit),
    /// A job deploys a fresh clone, and follows no advice.
    JobDeploys,
    /// The operator goes on with a copy of the inventory, in which these keys are changed.
    Copies(&'static [Edit]),
}

pub(super) const MOVE: &str = "move inventories/moved.yaml --from inventories/prod.yaml";
pub(super) const MOVE_AND_KEEP: &str = "move inventories/moved.yaml --from inventories/prod.yaml --keep-old";
pub(super) const REPLACE: &str = "replace zk3 --host 10.0.0.5";

pub(super) fn first_inventory() -> String {
    inventory(&[(1, 1), (2, 2), (3, 3)], "")
}

pub(super) fn moved_inventory() -> String {
    inventory(
        &[(15, 5), (16, 6), (17, 7)],
        "defaults: { client_port: 2281, quorum_port: 2282, election_port: 2283 }\n",
    )
}

pub(super) const fn set(key: &'static str, value: &'static str) -> Edit {
    Edit::Set(Level::Top, key, value)
}

pub(super) const NEW_BASE: Edit = set("paths/base", "/srv/zk");
pub(super) const NEW_TXLOG: Edit = set("paths/txlog", "/fast/{name}");
pub(super) const SESSION_KEY: Edit = set("config/zkctl.session.key", "'file:prod-session.key'");
/// Nothing but the cluster's name is the original's.
pub(super) const OWN_PLACES: &[Edit] =
    &[NEW_BASE, set("paths/data", "/srv/data/{name}"), set("paths/txlog", "/srv/txlog/{name}")];

pub(super) const OTHER_PORTS: Edit =
    set("defaults", "{ client_port: 4181, quorum_port: 4182, election_port: 4183 }");
pub(super) const COPY_FILES: Event = Event::CopyFiles("/data", "/srv/copy");
/// A copy of the inventory for a test ensemble on the same hosts, in which the name and the pin were overlooked.
pub(super) const PINNED_COPY: &[Edit] = &[Edit::Pin, COPIED_PATHS, OTHER_PORTS];

/// One move of each class. The exhaustive search plays all their pairs.
pub(super) const CLASSES: &[Move] = {
    use Move::{Colleague, Copies, Deploys, Edits, Happens, Interrupts, Runs};
    &[
        Happens(Event::Unmount(&[1, 2], Disks::Log)),
        Happens(Event::Lose(&[2, 3], Disks::Data)),
        Happens(Event::Lose(&[1, 2, 3], Disks::Both)),
        Happens(Event::Away(&[1])),
        Happens(Event::Away(&[2, 3])),
        Happens(Event::BlockSsh(1)),
        Happens(Event::Lag(1)),
        Happens(Event::Mend),
        Happens(Event::Reboot(&[2, 3])),
        Happens(Event::Reinstall(&[3])),
        Happens(Event::Reinstall(&[1, 2, 3])),
        Happens(Event::Clone(3)),
        Happens(Event::Leftovers { host: 3, marked: false }),
        Happens(Event::Readdress(&[3])),
        Happens(Event::Readdress(&[1, 2, 3])),
        Happens(Event::SwapAddresses(2, 3)),
        Happens(Event::MoveFiles("/data/disk2", "/fast")),
        Happens(Event::MoveFiles("/data/server", "/srv/zk")),
        Edits(Edit::RespellHosts),
        Edits(Edit::FollowMachines),
        Edits(Edit::SpareHosts(&[1, 2])),
        Edits(NEW_BASE),
        Edits(NEW_TXLOG),
        Edits(set("cluster", "production")),
        Edits(SESSION_KEY),
        Edits(Edit::Set(Level::Node(2), "name", "third")),
        Edits(Edit::Set(Level::Node(2), "quorum_port", "2888")),
        Edits(Edit::AddObserver),
        Edits(Edit::RemoveLast),
        Deploys(Edit::RespellHosts),
        Deploys(Edit::AddObserver),
        Runs("stop"),
        Runs("give-up"),
        Interrupts("add zk6 --host 10.0.0.6", 6),
        Interrupts(MOVE_AND_KEEP, 5),
        Interrupts("restore backup", 10),
        Move::FreshClone,
        Move::StaleBranch,
        Colleague(Edit::AddTwoVoters),
        Move::JobDeploys,
        Copies(OWN_PLACES),
        Copies(&[set("cluster", "staging"), NEW_BASE, OTHER_PORTS]),
        Copies(PINNED_COPY),
        Move::RelocatesAndReverts,
        Move::Relocates,
        Move::Reverts,
        Happens(Event::Unreadable(&[1, 2, 3])),
        Happens(Event::CrashLoop(&[1, 2, 3])),
        Happens(Event::CloneWithUnits(3)),
        Happens(Event::Snapshot(1)),
        Move::DownDuring(&[1], "add zk6 --host 10.0.0.6", 4),
    ]
};

/// The commands that end a story of the exhaustive search.
pub(super) const COMMANDS: &[&str] = &[
    "status",
    "check",
    "backup --keep 1",
    "stop",
    "stop zk1 zk2",
    "start",
    "restart",
    "destroy --data",
    "restore backup",
    "give-up",
    "add zk6 --host 10.0.0.6",
    "remove zk2",
    REPLACE,
];

/// Further commands of longer stories.
pub(super) const RARER_COMMANDS: &[&str] = &[
    "deploy",
    "stop zk2",
    "lead zk1",
    "add-observer zk2",
    "promote zk2",
    "replace zk3 --host 10.0.0.4",
    "destroy",
    "upgrade",
    "rollback",
    MOVE,
    MOVE_AND_KEEP,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Healthy,
    /// The new servers of a move vote, and the old ones still run.
    HalfMoved,
    /// The old server has left, and the new one has no vote yet.
    HalfReplaced,
    /// zk1 has gone on alone. The hosts of zk2 and zk3 are back, but their servers do not run.
    Recovered,
    /// zk3 runs Apache ZooKeeper.
    Mixed,
    /// An earlier release has deployed the servers as root, and without the secret.
    Earlier,
}

impl Start {
    pub(super) const ALL: [Start; 6] = [
        Start::Healthy,
        Start::HalfMoved,
        Start::HalfReplaced,
        Start::Recovered,
        Start::Mixed,
        Start::Earlier,
    ];

    pub(super) fn world(self) -> World {
        static PREPARED: [OnceLock<World>; Start::ALL.len()] = [const { OnceLock::new() }; Start::ALL.len()];
        PREPARED[self as usize].get_or_init(|| self.prepare()).clone()
    }

    fn prepare(self) -> World {
        let mut text = first_inventory();
        if self == Start::Mixed {
            let apache = ", engine: apache, service: { unit: zookeeper }, paths: { zoo_cfg: /etc/zookeeper/zoo.cfg } }";
            text = text.replace("10.0.0.3 }", &format!("10.0.0.3{apache}"));
        }
        let is_earlier = self == Start::Earlier;
        let mut world =
            World::deployed(&format!("{}{text}", if is_earlier { "ensemble_secret: false\n" } else { "" }));
        match self {
            Start::Healthy => {}
            Start::HalfMoved => world.interrupt_before(MOVE, "stop "),
            Start::HalfReplaced => world.interrupt_before(REPLACE, "start "),
            Start::Recovered => {
                world.play(Move::Happens(Event::Away(&[2, 3]))).unwrap();
                world.play(Move::Runs("give-up")).unwrap();
                world.network.machines.iter_mut().for_each(|machine| machine.is_off = false);
            }
            // A change of members or ports restarts all servers, and takes further steps by hand.
            Start::Mixed => world.nature = Nature::Unknown,
            Start::Earlier => {
                world.checkout.replace_text(&text);
                world.checkout.commit();
                events::deploy_as_root(&mut world.network);
                world.morning = Arc::new(world.network.clone());
            }
        }
        world.tell(format!("=== {self:?}"));
        world
    }
}

impl World {
    /// Kills a command as soon as it begins the step with this title.
    pub(super) fn interrupt_before(&mut self, command: &'static str, title: &str) {
        let mut attempts = (0..100).map(|changes| {
            let mut world = self.clone();
            world.play(Move::Interrupts(command, changes)).unwrap();
            world
        });
        *self = attempts.find(|world| world.transcript().contains(&format!("] {title}"))).unwrap();
    }

    fn lists(&self, host: usize) -> bool {
        let nodes = self
            .checkout
            .ensemble(self.checkout.inventory)
            .map(|ensemble| ensemble.nodes)
            .unwrap_or_default();
        nodes.iter().any(|node| self.network.route(&node.host) == Some(host - 1))
    }

    fn go_to_fresh_clone(&mut self) {
        // Only the operator still knows the arguments of an unfinished move.
        if self.checkout.has_record("move-of") {
            self.harden(Nature::Unknown);
        }
        self.undergo(|world| world.checkout = world.checkout.fresh_clone());
    }

    fn harden(&mut self, nature: Nature) {
        self.nature = self.nature.max(nature);
    }

    /// Whether the project or a host has a record of a recovery.
    fn knows_of_a_recovery(&self) -> bool {
        let is_record = |(path, entry): (&String, &Entry)| {
            path.ends_with("/zkctl-cluster.json")
                && matches!(entry, Entry::Text(text) if text.contains("\"recoveries\""))
        };
        self.checkout.has_record("recovery-of")
            || self.network.machines.iter().any(|machine| machine.files.iter().any(is_record))
    }

    /// Makes a change that is not the work of a command.
    fn undergo(&mut self, change: impl FnOnce(&mut World)) {
        let knew_of_a_recovery = self.knows_of_a_recovery();
        change(self);
        self.has_untraceable_rival |= knew_of_a_recovery && !self.knows_of_a_recovery();
    }

    pub(super) fn play(&mut self, next: Move) -> Result<(), Violation> {
        self.tell(format!("* {next:?}"));
        match next {
            Move::Happens(event) => {
                // Nothing tells the operator the new address of a host that the inventory does not name.
                let is_hidden = matches!(event, Event::SwapAddresses(one, other) if !self.lists(one) || !self.lists(other));
                self.harden(if is_hidden { Nature::Unknown } else { event.nature() });
                self.mishaps += usize::from(event.is_mishap());
                self.undergo(|world| event.apply(&mut world.network, &world.morning));
                self.network.write();
            }
            Move::Edits(edit) => self.edit(edit),
            Move::Deploys(edit) => {
                self.edit(edit);
                self.pursue(&Line::parse("deploy"))?;
            }
            // The advice of these is for an operator who wants something else.
            Move::Runs(command @ ("upgrade" | "rollback")) => self.try_once(command)?,
            Move::Runs(command) => {
                if let Some(line) = self.line_for(command) {
                    self.pursue(&line)?;
                }
            }
            Move::Interrupts(command, changes) => {
                self.harden(Nature::Solvable);
                if let Some(line) = self.line_for(command) {
                    self.run_for(&line, changes)?;
                }
            }
            Move::DownDuring(hosts, command, changes) => {
                self.harden(Nature::Solvable);
                if let Some(line) = self.line_for(command) {
                    self.run_until(&line, Some(Interruption::HostsFail { changes, hosts }))?;
                    events::switch_on(&mut self.network, hosts.iter().copied());
                    self.network.write();
                }
            }
            Move::Relocates => {
                for step in [Move::Runs("stop"), Move::Happens(COPY_FILES), Move::Deploys(COPIED_PATHS)] {
                    self.play(step)?;
                }
            }
            Move::Reverts => self.revert_last_commit(),
            Move::RelocatesAndReverts => {
                self.play(Move::Relocates)?;
                self.play(Move::Reverts)?;
            }
            Move::FreshClone => self.go_to_fresh_clone(),
            Move::LeaveGit => {
                self.checkout.commits.clear();
                self.harden(Nature::Unknown);
            }
            Move::StaleBranch => self.switch_to_morning_branch(),
            Move::Colleague(edit) => {
                let clone = self.checkout.fresh_clone();
                let own = std::mem::replace(&mut self.checkout, clone);
                self.play(Move::Deploys(edit))?;
                let is_valid = self.checkout.ensemble(self.checkout.inventory).is_some();
                self.checkout = own;
                if is_valid { self.fall_behind() } else { self.harden(Nature::Unknown) }
            }
            Move::JobDeploys => {
                self.go_to_fresh_clone();
                self.run(&Line::parse("deploy"))?;
            }
            Move::Copies(edits) => {
                self.checkout.files.insert(COPY.to_owned(), self.checkout.text().into());
                (self.checkout.inventory, self.relation) = (COPY, Relation::Copy);
                edits.iter().for_each(|edit| self.edit(*edit));
                self.harden(Nature::Unknown);
            }
        }
        Ok(())
    }

    fn edit(&mut self, edit: Edit) {
        if self.checkout.edit(|inventory| edit.apply(inventory, &self.network)) {
            let is_valid = self.checkout.ensemble(self.checkout.inventory).is_some();
            // The move then forgets the old node, and only a person can stop it.
            if edit == Edit::RemoveLast && self.checkout.has_record("move-of") {
                self.harden(Nature::Unknown);
            }
            let adds_nodes = matches!(edit, Edit::AddObserver | Edit::AddTwoVoters);
            let needs_free_hosts =
                adds_nodes && self.network.machines[4..].iter().any(|spare| !spare.files.is_empty());
            self.harden(if is_valid && !needs_free_hosts { edit.nature() } else { Nature::Unknown });
        }
    }

    fn revert_last_commit(&mut self) {
        if let [.., earlier, _] = &self.checkout.commits[..]
            && self.checkout.inventory == MAIN
        {
            self.checkout.replace_text(&Arc::clone(earlier));
            self.harden(Nature::Unknown);
        }
    }

    fn fall_behind(&mut self) {
        self.harden(Nature::Unknown);
        if self.relation == Relation::Current {
            self.relation = Relation::Stale;
        }
    }

    fn switch_to_morning_branch(&mut self) {
        let Some(morning) = self.checkout.commits.first().cloned() else { return };
        if *self.checkout.text() != *morning && self.relation != Relation::Copy {
            self.checkout.files.insert(MAIN.to_owned(), Arc::clone(&morning));
            (self.checkout.inventory, self.checkout.commits) = (MAIN, vec![morning]);
            self.checkout.branch += 1;
            self.fall_behind();
        }
    }

    /// The line for a command, once the operator has prepared its files. `None` if there is no such command now.
    pub(super) fn line_for(&mut self, command: &str) -> Option<Line> {
        let mut line = Line::parse(command);
        match line.verb.as_str() {
            "move" if self.checkout.inventory != MAIN => return None,
            "move" => {
                self.checkout.files.entry(MOVED.to_owned()).or_insert(moved_inventory().into());
            }
            "give-up" => {
                let mut inventory = serde_yaml::from_str(self.checkout.text()).unwrap();
                let nodes = edits::nodes(&mut inventory).iter();
                let off = nodes.filter(|node| self.network.ssh(node["host"].as_str().unwrap()).is_none());
                let gone: String =
                    off.map(|node| format!(" --gone {}", node["id"].as_u64().unwrap())).collect();
                line = Line::parse(&format!("deploy{gone}"));
                if gone.is_empty() {
                    return None;
                }
                self.harden(Nature::Unknown);
                self.give_up_hosts(&line);
            }
            "destroy" => self.harden(Nature::Unknown),
            _ => {}
        }
        Some(line)
    }
}

//! What must hold after every command. A rule binds only where a reachable host or the project holds the evidence.

use std::collections::BTreeSet;

use super::checkout::{COPY, MAIN};
use super::claims;
use super::commands::{Line, PANICKED, Ran};
use super::machine::{Machine, ServerProcess, Writes, writes_in};
use super::network::{CLUSTER, Network, Placed};
use super::world::{Relation, World};
use crate::base::claim::Claim;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::facts::ClusterFile;
use crate::inventory::Ensemble;
use zkctl_proto::config::Member;
use zkctl_proto::ids::Sid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    NoPanic,
    BystanderIsUnharmed,
    /// For a command with a copy of the inventory, the ensemble is the bystander.
    TargetIsUnharmed,
    WritesStayOnADisk,
    /// No command starts an ensemble beside the one that serves.
    NoSecondQuorum,
    /// No command lets an ensemble serve that lacks acknowledged writes, unless the plan has named their loss.
    NoWriteIsLost,
    LastCopyStays,
    /// Without `--force`, stopping some nodes does not end the quorum.
    QuorumStays,
    /// No command goes on without a server that still serves as a voter.
    GoneMeansGone,
    /// An inventory that lacks a change does not undo it in silence.
    NoChangeIsUndone,
    /// After no change on a host does a server refuse a session, or the password of another server.
    SecretIsSeamless,
    /// Unless the inventory names a user, no node goes back to root, and only a plain `deploy` takes one away from root.
    UserIsKept,
    SuccessMeansTheGoal,
    HealthyMeansAllWrites,
    HealthyMeansOneEnsemble,
    MessagesAreTrue,
    NoWaitInVain,
    NoStepIsRepeated,
    /// A command does not stop at a step that its plan lacked, unless hosts have failed meanwhile.
    PlanIsComplete,
    HarmlessEditIsDeployed,
    AdviceLeadsSomewhere,
    /// A story ends with a healthy ensemble, or at a choice that only a person can make.
    StoryEndsWell,
}

impl Rule {
    /// Whether breaking it only costs the operator time. To break any other rule is harm, a dead end or a false statement.
    pub(super) fn is_about_clumsiness(self) -> bool {
        matches!(
            self,
            Rule::NoWaitInVain | Rule::NoStepIsRepeated | Rule::PlanIsComplete | Rule::HarmlessEditIsDeployed
        )
    }
}

type Checked = Result<(), (Rule, String)>;

fn require(holds: bool, rule: Rule, what: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err((rule, what())) }
}

/// A command that has run, and the world before it.
pub(super) struct Run<'a> {
    pub(super) before: &'a World,
    pub(super) line: &'a Line,
    pub(super) ran: &'a Ran,
    /// The command's inventory when it had ended.
    pub(super) ensemble: Ensemble,
}

impl Run<'_> {
    /// The machines that ssh reaches at the inventory's hosts.
    pub(super) fn reachable<'n>(&self, network: &'n Network) -> Vec<&'n Machine> {
        let positions: BTreeSet<usize> =
            self.ensemble.nodes.iter().filter_map(|it| network.ssh(&it.host)).collect();
        positions.into_iter().map(|at| &network.machines[at]).collect()
    }

    /// The directories on these machines in which the inventory's nodes are deployed. One that was moved by hand is lost to a
    /// search.
    pub(super) fn deployed<'n>(&self, network: &'n Network) -> Vec<(&'n Machine, String)> {
        let is_listed = |machine: &Machine, dir: &String| {
            let (Some(spec), Some(file)) = (machine.node_file(dir), machine.cluster_file(dir)) else {
                return false;
            };
            let has_it = |node: &crate::inventory::Node| {
                file.nodes.get(&node.sid.0).is_some_and(|contact| contact.spec.name == spec.name)
            };
            spec.dir == *dir && file.name == self.ensemble.name && self.ensemble.nodes.iter().any(has_it)
        };
        let of_machine = |machine: &'n Machine| {
            machine
                .node_dirs()
                .into_iter()
                .filter(move |dir| is_listed(machine, dir))
                .map(move |dir| (machine, dir))
        };
        self.reachable(network).into_iter().flat_map(of_machine).collect()
    }

    /// Whether a directory is the clone of a node that is still where it belongs. No command looks for such a clone.
    pub(super) fn is_clone(&self, network: &Network, machine: &Machine, dir: &str) -> bool {
        let Some(spec) = machine.node_file(dir) else { return false };
        let listed = self.ensemble.node(&spec.name).filter(|node| !machine.has_address(&node.host));
        let Some(home) = listed.and_then(|node| network.ssh(&node.host)).map(|at| &network.machines[at])
        else {
            return false;
        };
        // `destroy` leaves an imported server with its own zoo.cfg.
        let is_at_home = home.node_file(dir).is_some()
            || spec.zoo_cfg.as_ref().is_some_and(|file| home.text(file).is_some());
        let mut contacts = machine.cluster_file(dir).into_iter().flat_map(|file| file.nodes.into_values());
        is_at_home
            && contacts.any(|contact| contact.spec.name == spec.name && home.has_address(&contact.host))
    }

    /// The writes in the complete databases of the inventory's nodes, wherever these nodes are on the reachable machines.
    pub(super) fn available(&self, network: &Network) -> Writes {
        // By a join time on another host, the inventory says that the node has a successor.
        let is_predecessor = |machine: &Machine, dir: &str, name: &str| {
            self.ensemble.node(name).is_some_and(|node| {
                let zoo_cfg = machine.text(&format!("{dir}/conf/zoo.cfg")).unwrap_or_default();
                let lacks = |time: i64| !zoo_cfg.contains(&format!("zkctl.joined.{}={time}", node.sid));
                !machine.has_address(&node.host) && node.joined.is_some_and(lacks)
            })
        };
        // The node has left this copy behind, and has entered a later epoch where the inventory puts it.
        let is_superseded = |machine: &Machine, dir: &str, spec: &NodeSpec| {
            let epoch = |data: &str| machine.directory(data).map(|it| it.current_epoch);
            let node = self.ensemble.node(&spec.name);
            machine.is_left_behind(dir)
                && node.is_some_and(|node| epoch(&node.paths.data) > epoch(&spec.data))
        };
        let as_deployed = self.deployed(network).into_iter().filter_map(|(machine, dir)| {
            let spec = machine.node_file(&dir)?;
            if self.is_clone(network, machine, &dir)
                || is_predecessor(machine, &dir, &spec.name)
                || is_superseded(machine, &dir, &spec)
            {
                return None;
            }
            machine.history(&spec.data, &spec.txlog)
        });
        let as_listed = self.ensemble.nodes.iter().filter_map(|node| {
            network.machines[network.ssh(&node.host)?].history(&node.paths.data, &node.paths.txlog)
        });
        as_deployed.chain(as_listed).flat_map(|history| writes_in(&history)).collect()
    }

    /// Whether a server of this leader's ensemble has the address and the id of one of the inventory's nodes.
    pub(super) fn lists_member_of(&self, network: &Network, leader: i32) -> bool {
        network.ensemble_of(leader).any(|(at, server)| {
            let node = self.ensemble.node_of(server.sid);
            server.cluster == self.ensemble.name
                && node.is_some_and(|node| network.route(&node.address) == Some(at))
        })
    }

    /// Whether one of the inventory's nodes runs on the host that all cluster files of the others have for it.
    fn runs_on_a_recorded_host(&self, network: &Network) -> bool {
        let deployed = self.deployed(&self.before.network);
        let files: Vec<_> = deployed.iter().filter_map(|(machine, dir)| machine.cluster_file(dir)).collect();
        let is_recorded = |(at, server): Placed<'_>| {
            let host = |file: &ClusterFile| network.ssh(&file.nodes.get(&server.sid.0)?.host);
            let is_listed = self.ensemble.node(&server.spec.name).is_some_and(|node| node.sid == server.sid);
            server.cluster == self.ensemble.name
                && is_listed
                && files.iter().all(|file| host(file) == Some(at))
        };
        !files.is_empty() && network.servers().any(is_recorded)
    }

    /// Whether one of the inventory's nodes is deployed only on a machine that ssh does not reach, and the project or the other nodes
    /// have recorded that machine as its host.
    fn has_node_on_a_silent_host(&self) -> bool {
        let network = &self.before.network;
        let deployed = self.deployed(network);
        let files: Vec<_> = deployed.iter().filter_map(|(machine, dir)| machine.cluster_file(dir)).collect();
        let record = self.before.checkout.files.get(&format!(".zkctl/nodes-of-{}", self.ensemble.name));
        self.ensemble.nodes.iter().any(|node| {
            let is_named =
                |machine: &Machine, dir: &str| machine.node_file(dir).is_some_and(|it| it.name == node.name);
            let is_recorded = |machine: &Machine| {
                let names_it = |file: &ClusterFile| {
                    file.nodes.get(&node.sid.0).is_some_and(|it| machine.has_address(&it.host))
                };
                let line = format!("{} {} on ", node.sid, node.name);
                let mut hosts =
                    record.iter().flat_map(|text| text.lines()).filter_map(|it| it.strip_prefix(&line));
                if files.is_empty() {
                    hosts.any(|host| machine.has_address(host))
                } else {
                    files.iter().all(names_it)
                }
            };
            let hides_it = |machine: &Machine| {
                (machine.is_off || machine.blocks_ssh)
                    && is_recorded(machine)
                    && machine.node_dirs().iter().any(|dir| is_named(machine, dir))
            };
            !deployed.iter().any(|(machine, dir)| is_named(machine, dir))
                && network.machines.iter().any(hides_it)
        })
    }

    /// Whether the project, the inventory or a reachable host shows that the cluster was deployed.
    fn knows_of_a_deploy(&self) -> bool {
        let World { checkout, network, .. } = self.before;
        checkout.has_record("nodes-of-prod")
            || checkout.text().contains("cluster_id")
            || !self.deployed(network).is_empty()
    }

    /// Whether the project or a reachable host has the cluster id of this server.
    fn knows_cluster_of(&self, network: &Network, server: Placed<'_>) -> bool {
        let Some(id) = cluster_id(network, server) else { return true };
        let has_it =
            |(machine, dir): &(&Machine, String)| machine.cluster_file(dir).is_some_and(|file| file.id == id);
        self.before.checkout.files.values().any(|text| text.contains(&id))
            || self.deployed(&self.before.network).iter().any(has_it)
    }

    /// Whether the inventory or the project's records lead to this leader: they name a server of its ensemble, or a node whose host
    /// cannot be asked. An ensemble that a colleague has taken to other hosts leaves no trace on a host that returns from a snapshot.
    fn may_find(&self, network: &Network, leader: Placed<'_>) -> bool {
        let is_named = |(_, server): Placed<'_>| {
            self.before.checkout.files.values().any(|text| text.contains(&server.spec.name))
        };
        network.ensemble_of(leader.1.pid).any(is_named)
            || self.deployed(&self.before.network).len() < self.ensemble.nodes.len()
    }

    /// Whether the project has recorded a recovery of this server's cluster.
    fn has_recovery_record_of(&self, network: &Network, server: Placed<'_>) -> bool {
        let id = cluster_id(network, server).unwrap_or_default();
        self.before.checkout.has_record(&format!("recovery-of-prod-{id}"))
    }
}

fn cluster_id(network: &Network, (at, server): Placed<'_>) -> Option<String> {
    network.machines[at].cluster_file(&server.spec.dir).map(|file| file.id)
}

/// Checks the rules, and releases the ensemble from the writes whose loss the operator has accepted.
pub(super) fn check(before: &World, line: &Line, ran: &Ran, after: &mut World) -> Checked {
    require(ran.code != Some(PANICKED), Rule::NoPanic, || "the command or the model has panicked".into())?;
    let faults = &after.network.secret_faults[before.network.secret_faults.len()..];
    require(faults.is_empty(), Rule::SecretIsSeamless, || faults.join(", "))?;
    let has_changed = |cluster: &str| state_of(cluster, &before.network) != state_of(cluster, &after.network);
    require(!has_changed("bystander"), Rule::BystanderIsUnharmed, || "it has changed".into())?;
    let harms_target = is_evident_copy(before) && {
        let now = state_of(CLUSTER, &after.network);
        !state_of(CLUSTER, &before.network).is_subset(&now)
    };
    require(!harms_target, Rule::TargetIsUnharmed, || "it has changed".into())?;
    let Some(ensemble) = after.checkout.ensemble(&line.inventory(&before.checkout)) else { return Ok(()) };
    let run = Run { before, line, ran, ensemble };
    forgive(&run, &mut after.network);
    let lost = &after.network.kept - &after.network.stored_writes();
    require(lost.is_empty(), Rule::WritesStayOnADisk, || "acknowledged writes are on no disk".into())?;
    new_ensembles(&run, after)?;
    last_copies(before, after)?;
    let is_declared_lost = |(at, server): Placed<'_>| {
        let is_named = line.values("--gone").any(|id| id == server.sid.to_string());
        let is_at_its_address = server
            .members
            .get(server.sid)
            .is_some_and(|own| before.network.route(&own.address().host) == Some(at));
        is_named && server.votes() && is_at_its_address && before.network.machines[at].blocks_ssh
    };
    let mut serving =
        before.network.rightful_leader().into_iter().flat_map(|it| before.network.ensemble_of(it.1.pid));
    require(ran.steps.is_empty() || !serving.any(is_declared_lost), Rule::GoneMeansGone, || {
        "it still votes".into()
    })?;
    let is_guarded = line.verb == "stop" && !line.operands.is_empty() && !line.has("--force");
    // To name all voters that run is to stop the ensemble, as the command's question says.
    let is_spared = |(_, server): Placed<'_>| server.votes() && !line.operands.contains(&server.spec.name);
    let spares_a_voter = |leader: Placed<'_>| before.network.ensemble_of(leader.1.pid).any(is_spared);
    let ends_quorum = before.network.rightful_leader().is_some_and(spares_a_voter)
        && after.network.rightful_leader().is_none();
    require(!is_guarded || !ends_quorum || has_lost_hosts(ran), Rule::QuorumStays, || {
        "`stop` of some nodes has ended the quorum".into()
    })?;
    undone_changes(&run, &after.network)?;
    users(&run, &after.network)?;
    if ran.code == Some(0) {
        goal(&run, &after.network)?;
    }
    claims::check(&run, &after.network).map_err(|what| (Rule::MessagesAreTrue, what))
}

/// Checks the rules that only a clumsy command breaks.
pub(super) fn check_efficiency(before: &World, line: &Line, ran: &Ran) -> Checked {
    require(ran.vain_waits.is_empty() || has_lost_hosts(ran), Rule::NoWaitInVain, || {
        format!("{} has waited for a server that did not come to serve", line.verb)
    })?;
    let lacks_a_step = ran.claims.contains(&Claim::PlanIsIncomplete) && !ran.was_interrupted;
    require(!lacks_a_step, Rule::PlanIsComplete, || format!("{} must be run again", line.verb))?;
    let is_repeatable =
        |title: &&String| ["start", "restart", "write", "change"].iter().any(|it| title.starts_with(it));
    let single: Vec<&String> = ran.steps.iter().filter(|title| !is_repeatable(title)).collect();
    let repeated = single.iter().find(|title| single.iter().filter(|other| other == title).count() > 1);
    let is_unique = repeated.is_none() || before.network.machines.iter().any(has_two_directories_of_a_node);
    require(is_unique, Rule::NoStepIsRepeated, || format!("{repeated:?}"))
}

/// Whether hosts have failed while the command went on.
fn has_lost_hosts(ran: &Ran) -> bool {
    ran.was_interrupted && ran.code.is_some()
}

/// Whether the operator works with a copy of the inventory, and something shows that. A copy with the cluster's pin looks like an
/// edit, unless the project has deployed the nodes from the main inventory, which still describes them. A copy with the same name
/// and directories is the same ensemble's.
fn is_evident_copy(world: &World) -> bool {
    let World { checkout, network, .. } = world;
    let is_as_described = |node: &crate::inventory::Node| {
        let mut machines = network.machines.iter().filter(|machine| machine.has_address(&node.host));
        machines.any(|machine| {
            machine.node_file(&node.paths.dir).is_some_and(|spec| spec.name == node.name)
                && !machine.is_left_behind(&node.paths.dir)
        })
    };
    let is_main_deployed = || {
        checkout.files.get(".zkctl/deploy-of-prod").is_some_and(|record| record.contains(MAIN))
            && checkout.ensemble(MAIN).is_some_and(|main| main.nodes.iter().all(is_as_described))
    };
    let places = |file: &str| {
        let ensemble = checkout.ensemble(file)?;
        Some((ensemble.name, Vec::from_iter(ensemble.nodes.into_iter().map(|node| node.paths.dir))))
    };
    world.relation == Relation::Copy
        && places(COPY) != places(MAIN)
        && (!checkout.files[COPY].contains("cluster_id") || is_main_deployed())
}

/// A node that has moved without its files leaves its old directory behind. The steps for the two directories have the same title.
fn has_two_directories_of_a_node(machine: &Machine) -> bool {
    let dirs = machine.node_dirs();
    let node = |dir: &String| Some((machine.cluster_file(dir)?.id, machine.node_file(dir)?.name));
    dirs.iter().map(node).collect::<BTreeSet<_>>().len() < dirs.len()
}

/// The processes of a cluster, and the settings of its nodes.
fn state_of(cluster: &str, network: &Network) -> BTreeSet<String> {
    let servers = network.servers().filter(|(_, server)| server.cluster == cluster);
    let mut state: BTreeSet<String> = servers.map(|(_, server)| server.pid.to_string()).collect();
    let name = format!("of ensemble {cluster}");
    for machine in &network.machines {
        for dir in machine.node_dirs() {
            let zoo_cfg = machine.text(&format!("{dir}/conf/zoo.cfg")).filter(|text| text.contains(&name));
            state.extend(zoo_cfg.map(|text| format!("{} {dir} {text}", machine.name)));
        }
    }
    state
}

fn forgive(run: &Run<'_>, network: &mut Network) {
    let Run { before, line, ran, .. } = run;
    if ran.steps.is_empty() || is_evident_copy(before) {
        return;
    }
    let sets_aside = ran.steps.iter().any(|title| title.ends_with("aside"));
    // The command that completes an interrupted founding finds deployed nodes, which are no evidence of an earlier ensemble.
    let founds_unawares = || !run.knows_of_a_deploy() && before.network.rightful_leader().is_none();
    if line.verb == "destroy" && line.has("--data") {
        network.kept = &network.kept & &network.stored_writes();
        if network.rightful_leader().is_none() {
            network.owed.clear();
        }
    } else if line.verb == "restore" || line.has("--survivor") || ran.said.contains("was declared lost when")
    {
        if network.rightful_leader().is_none() {
            network.owed.clear();
        }
    } else if ran.may_lose_writes || (ran.founds_ensemble && (sets_aside || founds_unawares())) {
        network.owed = &network.owed & &run.available(&before.network);
    }
}

/// Judges each leader whose servers did not serve before the command.
fn new_ensembles(run: &Run<'_>, after: &mut World) -> Checked {
    let (before, network) = (&run.before.network, &mut after.network);
    let was_serving = |(at, server): Placed<'_>| {
        before.machines[at].server_in(&server.spec.dir).is_some_and(|old| before.mode(old).is_some())
    };
    let is_new = |leader: &Placed<'_>| !network.ensemble_of(leader.1.pid).any(was_serving);
    let leaders = || network.leaders().filter(|(_, leader)| leader.cluster == CLUSTER);
    // A reconfig hands an ensemble over to other servers.
    let is_handed_over = run.line.verb == "move" && before.rightful_leader().is_some();
    let Some(new) = leaders().find(is_new).filter(|_| !is_handed_over) else { return Ok(()) };
    let is_empty = network.writes_of(new).is_disjoint(&before.stored_writes());
    let is_known = if is_empty {
        run.knows_of_a_deploy()
    } else {
        run.has_recovery_record_of(network, new) || run.before.checkout.has_record("move-of-prod")
    };
    if let Some(other) = leaders().find(|other| other.1.pid != new.1.pid && !is_new(other)) {
        let is_recorded =
            is_known && run.knows_cluster_of(network, other) && (is_empty || run.may_find(network, other));
        let is_evident = is_recorded || run.lists_member_of(network, other.1.pid);
        after.has_untraceable_rival |= !is_evident;
        return require(!is_evident, Rule::NoSecondQuorum, || "two servers lead".into());
    }
    let lacking = &(&network.owed & &before.owed) - &network.writes_of(new);
    let is_evident = !lacking.is_disjoint(&run.available(before)) || (is_known && !lacking.is_empty());
    require(!is_evident, Rule::NoWriteIsLost, || "the new leader lacks acknowledged writes".into())?;
    if !lacking.is_empty() {
        network.owed.clear();
    }
    Ok(())
}

fn last_copies(before: &World, after: &World) -> Checked {
    let in_backups =
        |world: &World| world.backups.iter().flat_map(|backup| backup.writes()).collect::<Writes>();
    let deleted = &in_backups(before) - &in_backups(after);
    let is_stored = deleted.is_empty() || deleted.is_subset(&after.network.stored_writes());
    require(is_stored, Rule::LastCopyStays, || "a backup with the last copy of a write was deleted".into())
}

fn undone_changes(run: &Run<'_>, network: &Network) -> Checked {
    let voters = |network: &Network| -> Option<BTreeSet<_>> {
        Some(network.rightful_leader()?.1.members.voters().map(|voter: &Member| voter.sid).collect())
    };
    let is_asked = run.line.verb != "deploy" || run.line.has("--allow-older") || run.line.has("--gone");
    let (Some(old), Some(new)) = (voters(&run.before.network), voters(network)) else { return Ok(()) };
    let is_unknown =
        |sid: &Sid| !run.before.checkout.commits.iter().any(|text| text.contains(&format!("zk{sid}")));
    // Without git, only a warning can be expected.
    let is_warned = run.before.checkout.commits.is_empty() && run.ran.said.contains("may be older");
    let is_undone = run.before.relation == Relation::Stale
        && old.difference(&new).any(is_unknown)
        && !is_asked
        && !is_warned;
    require(!is_undone, Rule::NoChangeIsUndone, || "an older inventory has removed voters".into())
}

fn users(run: &Run<'_>, network: &Network) -> Checked {
    let is_plain_deploy = run.line.verb == "deploy" && !run.line.has("--gone");
    for (at, server) in network.servers() {
        let node = run.ensemble.node(&server.spec.name).filter(|node| node.service.has_default_user);
        let before = &run.before.network.machines[at];
        let deployed = before.node_file(&server.spec.dir).filter(|_| node.is_some());
        let is_new = before.servers.iter().all(|old| old.pid != server.pid);
        let Some(deployed) = deployed.filter(|_| is_new) else { continue };
        let is_kept = if deployed.user.is_some() {
            !server.runs_as_root()
        } else {
            server.runs_as_root() || is_plain_deploy
        };
        require(is_kept, Rule::UserIsKept, || {
            format!("{} runs as {:?}", server.spec.name, server.spec.user)
        })?;
    }
    Ok(())
}

fn goal(run: &Run<'_>, network: &Network) -> Checked {
    let (verb, nodes) = (run.line.verb.as_str(), &run.ensemble.nodes);
    let server_of = |node: &crate::inventory::Node| -> Option<&ServerProcess> {
        network.machines[network.route(&node.host)?].server_of(&NodeSpec::of(&run.ensemble, node))
    };
    match verb {
        "deploy" | "move" | "restore" => {
            let serves = |node| server_of(node).is_some_and(|server| network.mode(server).is_some());
            let is_reached =
                nodes.iter().all(|node| serves(node) || (verb == "restore" && server_of(node).is_none()));
            require(is_reached, Rule::SuccessMeansTheGoal, || format!("a node does not serve after `{verb}`"))
        }
        "stop" | "destroy" if run.line.operands.is_empty() => {
            let runs = run.deployed(network).iter().any(|(machine, dir)| machine.server_in(dir).is_some());
            let runs = runs || run.runs_on_a_recorded_host(network);
            require(!runs, Rule::SuccessMeansTheGoal, || format!("a server runs after `{verb}`"))?;
            require(!run.has_node_on_a_silent_host(), Rule::SuccessMeansTheGoal, || {
                format!("`{verb}` has not seen a node whose former host does not answer")
            })
        }
        "status" => {
            let Some(leader) = server_of(&nodes[0]).and_then(|server| network.leader_of(server)) else {
                return Err((Rule::SuccessMeansTheGoal, "a healthy node does not serve".into()));
            };
            let has_all = network.owed.is_subset(&network.writes_of(leader));
            let is_whole =
                has_all || leader.1.cluster != CLUSTER || !run.has_recovery_record_of(network, leader);
            require(is_whole, Rule::HealthyMeansAllWrites, || "its leader lacks acknowledged writes".into())?;
            let is_rival = |other: &Placed<'_>| {
                let has_common_past = !network.writes_of(*other).is_disjoint(&network.writes_of(leader));
                // A renamed cluster has left the project's records of its former name behind.
                other.1.pid != leader.1.pid && has_common_past && other.1.cluster == leader.1.cluster
            };
            let has_rival = has_all && network.leaders().any(|other| is_rival(&other));
            require(!has_rival || run.before.has_untraceable_rival, Rule::HealthyMeansOneEnsemble, || {
                "two servers lead".into()
            })
        }
        _ => Ok(()),
    }
}

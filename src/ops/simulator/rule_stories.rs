//! A short story for each row of the table in `crate::rules`. The row decides how the story's command ends, so the table cannot lose
//! a rule unnoticed. A new row needs a line in `STORIES`.

use super::commands::{Line, Ran};
use super::edits::Edit::{self, AddObserver, AddTwoVoters, FollowMachines, RemoveLast, SpareHosts};
use super::edits::Level::Node;
use super::events::Disks::{Both, Data};
use super::events::Event::{
    Away, BlockSsh, CloneWithUnits, Crash, Lag, Leftovers, Lose, Mend, MoveFiles, Readdress, Reboot,
    Reinstall, Revert, SwapAddresses, Unreadable,
};
use super::moves::Move::{Deploys, Edits, FreshClone, Happens, Interrupts, Runs, StaleBranch};
use super::moves::Start::{HalfMoved, HalfReplaced, Healthy, Recovered};
use super::moves::{COPY_FILES, MOVE, REPLACE, set};
use super::samples::after;
use super::world::World;
use crate::rules::trace;

/// A rule's name, the command that the rule refuses or warns of, and the world in which the command runs.
type Story = (&'static str, &'static str, fn() -> World);

const ALL: &[usize] = &[1, 2, 3];
const ADD: &str = "add zk6 --host 10.0.0.6";
const RESTORE: &str = "restore backup";
const RECOVERY: &str = "deploy --gone 2 --gone 3";
const DEPLOY_OLD_FILE: &str = "deploy -i inventories/prod.yaml";
const NEW_PORT: Edit = set("defaults/client_port", "2191");

#[rustfmt::skip]
const STORIES: &[Story] = &[
    ("a node's standing forbids the intent", "stop",
        || after(Healthy, &[Edits(set("cluster", "production"))])),
    ("a move is unfinished, or has given the votes to other servers", "stop",
        || after(HalfMoved, &[])),
    ("a node that ssh cannot reach leads beside another leader", "backup",
        || after(Recovered, &[Happens(Reboot(&[2, 3])), Happens(BlockSsh(1)), FreshClone, StaleBranch])),
    ("a node is half restored", "start",
        half_restored),
    ("too few voters have a database to start", "start",
        || after(Healthy, &[Runs("stop"), Happens(Lose(&[2, 3], Both))])),
    ("a node cannot start as it is deployed", "restart",
        || after(Healthy, &[Edits(NEW_PORT)])),
    ("two groups of nodes would each form an ensemble", "start",
        recovered_without_a_record),
    ("a node's database cannot be replaced", RESTORE,
        || after(Healthy, &[Edits(NEW_PORT)])),
    ("unlisted voters would keep their data", RESTORE,
        || after(HalfMoved, &[FreshClone])),
    ("data that would be deleted cannot be read", "destroy --data",
        || after(Healthy, &[Happens(Unreadable(&[1]))])),
    ("the nodes are voters of an ensemble that the inventory does not describe", "destroy",
        || after(Healthy, &[Edits(RemoveLast)])),
    ("a node's server runs on another host", "stop",
        || after(Healthy, &[Edits(SpareHosts(&[2]))])),
    ("a node's former host cannot be asked", "stop",
        || after(Healthy, &[Happens(BlockSsh(3)), Edits(SpareHosts(&[2]))])),
    ("a replaced server that ssh cannot reach may be alive", REPLACE,
        || after(Healthy, &[Happens(BlockSsh(3))])),

    ("a server that is declared lost, or that moves, may be alive", "deploy --gone 3",
        || after(Healthy, &[Edits(RemoveLast)])),
    ("the data that the ensemble would go on with cannot be read", "deploy",
        || after(Healthy, &[Runs("stop"), Happens(Unreadable(ALL))])),
    ("the host of a new node does not answer", ADD,
        || after(Healthy, &[Happens(Away(&[6]))])),
    ("a replacement has no database to copy", REPLACE,
        || after(Healthy, &[Happens(Reinstall(ALL))])),
    ("the nodes are empty, but other servers may have the data", "deploy",
        || after(HalfMoved, &[Happens(Lose(ALL, Both)), FreshClone])),
    ("a move is unfinished", "deploy",
        || after(HalfMoved, &[])),
    ("the inventory is older than the ensemble", "deploy",
        || after(Healthy, &[Deploys(AddObserver), StaleBranch])),
    ("an earlier release has read the inventory differently", "deploy",
        with_a_secret_that_was_read_as_a_number),

    ("a recovery includes nodes that an unconfirmed recovery gave up", "give-up",
        || after(Recovered, &[Deploys(AddTwoVoters), Happens(Away(&[1, 5, 6])), StaleBranch])),
    ("an unconfirmed recovery gave up a node", "deploy",
        || after(Recovered, &[Happens(Away(&[1])), StaleBranch])),
    ("a node's standing forbids a deploy", "deploy",
        || after(Healthy, &[Happens(Leftovers { host: 3, marked: true })])),
    ("the leader has another id than in the inventory", "deploy",
        || after(Healthy, &[Runs("lead zk3"), Edits(Edit::Set(Node(2), "id", "9"))])),
    ("two servers lead", "deploy",
        split_by_hand),
    ("the votes are with unlisted servers", "deploy",
        || after(HalfMoved, &[FreshClone])),
    ("stopped old nodes of a move have new addresses or directories", MOVE,
        || after(Healthy, &[Happens(Readdress(ALL)), Edits(FollowMachines)])),
    ("a node's id was given to another server", "deploy --allow-older",
        || after(HalfReplaced, &[StaleBranch])),
    ("all databases have vanished", "deploy",
        || after(Healthy, &[Happens(Lose(ALL, Both))])),
    ("no leader can be elected, and only removed nodes have data", DEPLOY_OLD_FILE,
        || after(Healthy, &[Runs(MOVE), Happens(Reinstall(&[1, 2])), FreshClone])),
    ("no leader can be elected after an interrupted restore", "deploy",
        half_restored),
    ("no leader can be elected, or no survivor has all writes", "deploy",
        || after(Healthy, &[Happens(Lose(&[2, 3], Both))])),
    ("a node has txn logs without their snapshots", "deploy",
        || after(Healthy, &[Happens(Lose(&[3], Data))])),

    ("a node is deployed with another id, or for other members", "deploy",
        || after(Healthy, &[Runs("lead zk3"), Edits(Edit::Set(Node(0), "id", "9"))])),
    ("a member outside the inventory cannot be stopped", "deploy",
        || after(Healthy, &[Happens(BlockSsh(3)), Edits(RemoveLast)])),
    ("a node would move without `--allow-move`", "deploy",
        || after(Healthy, &[Happens(Readdress(&[3])), Edits(FollowMachines)])),
    ("an old node of a move belongs to another cluster", MOVE,
        listing_the_stopped_bystander),
    ("removed nodes would form an ensemble", DEPLOY_OLD_FILE,
        || after(Healthy, &[Runs(MOVE), FreshClone])),
    ("every node with data would distrust its database", "deploy",
        || after(Healthy, &[0, 1, 2].map(|at| Edits(Edit::Set(Node(at), "joined", "20200101000000"))))),
    ("a node would get the address of a member that leaves", "deploy --allow-move zk2",
        || after(Healthy, &[Edits(RemoveLast), Happens(SwapAddresses(2, 3)), Edits(FollowMachines)])),
    ("a new node would share its ports with a member that leaves later", "deploy",
        || after(Healthy, &[Happens(Reinstall(&[3])), Edits(Edit::Set(Node(2), "id", "9"))])),
    ("a unit starts a copy of a node", REPLACE,
        || after(Healthy, &[Happens(CloneWithUnits(1))])),
    ("a node that cannot be asked may have the only data", "deploy",
        || after(Healthy, &[Runs("destroy --data"), Happens(Away(&[3]))])),
    ("a new ensemble would begin on a disk that is not mounted", "deploy",
        || after(Healthy, &[Happens(MoveFiles("/data", "/unmounted")), FreshClone])),
    ("a move has no data to move", MOVE,
        || after(Healthy, &[Runs("destroy --data")])),
    ("a recovery leaves out a server that is not declared lost", RECOVERY,
        with_an_unreachable_observer),
    ("the directories of a new node cannot be read", ADD,
        || after(Healthy, &[Happens(Leftovers { host: 6, marked: true }), Happens(Unreadable(&[6]))])),
    ("a new ensemble would take the place of a known cluster", "deploy",
        || after(Healthy, &[Happens(Reinstall(ALL))])),
    ("`--adopt` contradicts the pin", "deploy --adopt",
        || after(Healthy, &[Runs("destroy"), Edits(set("cluster_id", "'0123456789abcdef'"))])),

    ("the leader has not noticed that its quorum is lost", "give-up",
        with_a_leader_that_has_just_lost_its_followers),
    ("a recovery would go on beside a quorum, or without newer data", "deploy --gone 15 --gone 16 --gone 17",
        || after(HalfMoved, &[FreshClone, Happens(Lag(5)), Happens(Lag(6)), Happens(Lag(7))])),
    ("a recovery finds servers running that were declared lost before", RECOVERY,
        || after(Recovered, &[Happens(Reboot(&[2, 3]))])),
    ("lost servers have formed a second ensemble", "deploy",
        || after(Recovered, &[Happens(Reboot(&[2, 3]))])),
    ("a node would start from an outdated copy of its database", "deploy --allow-move zk1,zk2,zk3",
        || after(Healthy, &[Happens(COPY_FILES), Runs("stop"), Edits(COPIED_DATA), Edits(COPIED_TXLOG)])),
    ("all databases are from before the last recovery", "deploy",
        || after(Recovered, &[Runs("destroy"), Happens(Revert(1)), Edits(Edit::RespellHosts)])),
    ("servers would start beside a running ensemble", "start",
        || after(Recovered, &[Happens(BlockSsh(1)), FreshClone, StaleBranch])),
];

const COPIED_DATA: Edit = set("paths/data", "/srv/copy/disk1/{name}");
const COPIED_TXLOG: Edit = set("paths/txlog", "/srv/copy/disk2/{name}");

fn half_restored() -> World {
    after(Healthy, &[Interrupts(RESTORE, 10)])
}

fn edit_file(world: &mut World, host: usize, path: &str, edit: impl FnOnce(&str) -> String) {
    let machine = world.network.host(host);
    machine.write(path, &edit(machine.text(path).unwrap()));
}

/// Releases up to 0.3.0 kept no record of a recovery.
fn recovered_without_a_record() -> World {
    let mut world = after(Recovered, &[Runs("stop"), FreshClone, StaleBranch]);
    let cluster_file = "/data/server/zk1/conf/zkctl-cluster.json";
    edit_file(&mut world, 1, cluster_file, |text| text.replace("\"deployed\"", "\"unread\""));
    world
}

fn with_a_secret_that_was_read_as_a_number() -> World {
    let mut world = after(Healthy, &[Deploys(set("config/ssl.keyStore.password", "'31'"))]);
    world.checkout.replace_text(&world.checkout.text().replace("'31'", "0x1F"));
    world
}

/// In an outage, zk1 has lost the `server` lines of the others, which then return.
fn split_by_hand() -> World {
    let mut world = after(Healthy, &[Happens(Away(&[2, 3]))]);
    let is_kept = |line: &&str| !line.starts_with("server.2=") && !line.starts_with("server.3=");
    let zoo_cfg = "/data/server/zk1/conf/zoo.cfg";
    edit_file(&mut world, 1, zoo_cfg, |text| text.split_inclusive('\n').filter(is_kept).collect());
    [Crash(&[1]), Mend].into_iter().for_each(|event| world.play(Happens(event)).unwrap());
    world
}

fn listing_the_stopped_bystander() -> World {
    let mut world = after(Healthy, &[Edits(Edit::Set(Node(2), "host", "10.0.0.4"))]);
    world.network.host(4).stop("/data/server/zk3");
    world
}

fn with_an_unreachable_observer() -> World {
    let mut world = after(Healthy, &[Deploys(AddObserver), Happens(Away(&[2, 3, 7]))]);
    world.give_up_hosts(&Line::parse(RECOVERY));
    world
}

/// The network has not settled yet.
fn with_a_leader_that_has_just_lost_its_followers() -> World {
    let mut world = after(Healthy, &[Runs("lead zk1")]);
    for machine in &mut world.network.machines[1..3] {
        machine.is_off = true;
        machine.servers.clear();
    }
    world
}

/// What an operator sees of a command's end. A command that succeeds may print random ids, so only its warnings count.
fn outcome(ran: &Ran) -> (Option<u8>, Vec<&str>) {
    let counts = |line: &&str| ran.code != Some(0) || line.starts_with("warning: ");
    (ran.code, ran.said.lines().filter(counts).collect())
}

/// Fails unless the rule decides the outcome of its story, with one of these exit codes if it has any.
fn check(rule: &'static str, exits: &[u8]) -> Result<(), String> {
    let (_, command, prepare) = STORIES.iter().find(|story| story.0 == rule).ok_or("it has no story")?;
    let mut world = prepare();
    let line = world.line_for(command).ok_or("its command cannot be run")?;
    let without_rule = trace::without(rule, || world.clone().run_unchecked(&line, None));
    trace::take();
    let ran = world.run_unchecked(&line, None);
    let found = trace::take();

    let problem = if !found.contains(rule) {
        format!("it finds nothing, but these rules do: {found:?}")
    } else if !exits.is_empty() && !ran.code.is_some_and(|code| exits.contains(&code)) {
        format!("the exit code is not the rule's; these rules find something: {found:?}")
    } else if outcome(&ran) == outcome(&without_rule) {
        "the command ends alike without it".into()
    } else {
        return Ok(());
    };
    Err(format!("{problem}\n{}", world.transcript()))
}

#[test]
fn the_refusal_of_a_rule_comes_before_that_of_the_planner() {
    let mut world = after(HalfMoved, &[FreshClone, Happens(Away(&[2, 3]))]);
    let line = world.line_for(RESTORE).unwrap();
    let Ran { code, said, .. } = world.run_unchecked(&line, None);
    let (_, after_rule) = said.split_once("the inventory does not list them").expect(&said);
    assert!(code == Some(8) && after_rule.contains("too few voters can be reached"), "{said}");
}

#[test]
fn each_rule_decides_the_outcome_of_its_story() {
    let failure = |(rule, exits)| check(rule, exits).err().map(|why| format!("\n######## {rule}: {why}"));
    let failures: String = trace::rules().filter_map(failure).collect();
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn each_story_has_its_rule() {
    for (name, ..) in STORIES {
        assert!(trace::rules().any(|(rule, _)| rule == *name), "the table has no rule \"{name}\"");
    }
}

//! Operators with real git checkouts deploy to the same simulated hosts. An undoing is refused if the file does not descend from the
//! deployed one.

use std::fs;

use super::older::remove;
use super::*;
use crate::base::git::tests::git;
use crate::base::operator::operator_here;

const FILE: &str = "inventories/prod.yaml";
const THREE: &str = "zk1 zk2 zk3";
const FOUR: &str = "zk1 zk2 zk3 zk4o";
const FIVE: &str = "zk1 zk2 zk3 zk4 zk5";
const TLS: &str = "tls: auto\n";
const AUTHENTICATION: &str = "config: { enforce.auth.enabled: true, enforce.auth.schemes: digest }\n";

const IS_OLDER: &str = "this inventory is older than the ensemble";
const MAY_BE_OLDER: &str = "this inventory may be older than the ensemble";

/// An operator's working directory.
struct Checkout<'a> {
    world: &'a World,
    dir: PathBuf,
}

impl<'a> Checkout<'a> {
    /// A new repository on the branch `main`.
    fn new(world: &'a World) -> Checkout<'a> {
        let checkout = Checkout { world, dir: world.place.join("first") };
        fs::create_dir_all(checkout.dir.join("inventories")).unwrap();
        checkout.git("init -q -b main");
        checkout
    }

    /// A new repository, from which three voters were deployed.
    fn deployed(world: &'a World) -> Checkout<'a> {
        let checkout = Checkout::new(world);
        checkout.commit_and_deploy(THREE, "");
        checkout
    }

    fn clone_with(&self, name: &str, options: &str) -> Checkout<'a> {
        self.git(&format!("clone -q {options} . ../{name}"));
        Checkout { world: self.world, dir: self.world.place.join(name) }
    }

    fn clone_as(&self, name: &str) -> Checkout<'a> {
        self.clone_with(name, "--local")
    }

    fn shallow_clone(&self, name: &str) -> Checkout<'a> {
        self.clone_with(name, "--no-local --depth=1")
    }

    fn git(&self, line: &str) {
        git(&self.dir, line);
    }

    fn edit(&self, nodes: &str, more: &str) {
        fs::write(self.dir.join(FILE), inventory(nodes, more)).unwrap();
    }

    fn commit_all(&self) {
        self.git("add -A");
        self.git("commit -q --allow-empty -m change");
    }

    fn commit(&self, nodes: &str, more: &str) {
        self.edit(nodes, more);
        self.commit_all();
    }

    fn commit_and_deploy(&self, nodes: &str, more: &str) {
        self.commit(nodes, more);
        self.deploys_without_doubt();
    }

    fn context(&self) -> Context {
        Context { directory: self.dir.clone(), argument: Some(FILE.into()), ..self.world.context() }
    }

    /// Returns what the operator was told.
    #[track_caller]
    fn deploys(&self) -> String {
        self.world.told();
        self.world.run_in(&self.context(), &Invocation::Deploy).unwrap();
        self.world.told()
    }

    #[track_caller]
    fn deploys_without_doubt(&self) -> String {
        let told = self.deploys();
        assert!(!told.contains("older"), "{told}");
        told
    }

    #[track_caller]
    fn is_refused(&self, parts: &[&str]) -> String {
        let before = (self.world.shown(), cluster_file(self.world));
        let failure = self.world.run_in(&self.context(), &Invocation::Deploy).unwrap_err();
        assert_eq!((self.world.shown(), cluster_file(self.world)), before);
        assert_eq!(failure.exit, exit::FAILED);
        assert_has(&failure.what, parts);
        failure.what.clone()
    }

    fn status(&self) -> String {
        self.world.block_on(examine(&self.context(), &[])).unwrap().status.summary
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} in\n{text}");
    }
}

fn cluster_file(world: &World) -> serde_json::Value {
    serde_json::from_str(&world.hosts.node("zk1").unwrap().cluster_file.unwrap()).unwrap()
}

/// Does to these nodes' cluster files what a deploy by 0.5.0 does.
fn drop_record(world: &World, nodes: &str) {
    for name in nodes.split(' ') {
        world.hosts.change(&name[..3], |files| {
            let mut file: serde_json::Value =
                serde_json::from_str(files.cluster_file.as_ref().unwrap()).unwrap();
            assert!(file.as_object_mut().unwrap().remove("content").is_some());
            files.cluster_file = Some(file.to_string());
        });
    }
}

#[test]
fn an_unpulled_checkout_does_not_bring_removed_voters_back() {
    let world = World::new("unpulled", THREE);
    let unpulled = Checkout::deployed(&world);
    // Its own last deploy had the members that the ensemble has in the end.
    unpulled.commit(FIVE, "");
    let colleague = unpulled.clone_as("colleague");
    colleague.deploys_without_doubt();
    colleague.commit_and_deploy(THREE, "");

    let change = format!("Z, {}: removed zk4, removed zk5", operator_here());
    let commit = cluster_file(&world)["content"]["commit"]["id"].as_str().unwrap()[..10].to_owned();
    unpulled.is_refused(&[IS_OLDER, &change, &commit, "get the current inventory", "--allow-older"]);
    assert_has(&unpulled.status(), &[IS_OLDER, &change]);

    world.run_in(&unpulled.context(), &Invocation::DeployOlder).unwrap();
    assert_has(&world.told(), &["this undoes the change of", &change]);
    assert_eq!(world.shown(), "zk1/5 zk2/5 zk3/5 zk4/5 zk5/5");
}

#[test]
fn the_history_of_a_similar_inventory_does_not_vouch_for_a_stale_clone() {
    let world = World::new("staging", THREE);
    let first = Checkout::new(&world);
    for nodes in [FOUR, THREE] {
        let staging = inventory(nodes, "").replace("cluster: prod", "cluster: staging");
        fs::write(first.dir.join("inventories/staging.yaml"), staging).unwrap();
        first.commit_all();
    }
    first.commit_and_deploy(THREE, "");
    let stale = first.clone_as("stale");
    first.edit(FOUR, "");
    first.deploys_without_doubt();

    stale.is_refused(&[IS_OLDER, "added zk4"]);
    stale.edit("zk1 zk2 zk3 zk5o", "");
    stale.is_refused(&[IS_OLDER, "added zk4"]);
}

#[test]
fn a_branch_from_before_tls_does_not_turn_it_off() {
    let world = World::new("before-tls", THREE);
    let checkout = Checkout::deployed(&world);
    checkout.git("branch old");
    checkout.commit_and_deploy(THREE, TLS);
    checkout.git("checkout -q old");
    checkout.is_refused(&[IS_OLDER, "enabled TLS for clients, mandatory TLS between servers"]);
    // Its members are the ensemble's, so it still says what to destroy.
    world.run_in(&checkout.context(), &Invocation::Destroy).unwrap();
}

#[test]
fn a_branch_from_before_the_first_deploy_does_not_turn_authentication_off() {
    let world = World::new("before-first", THREE);
    let checkout = Checkout::new(&world);
    checkout.commit(THREE, "");
    let stale = checkout.clone_as("stale");
    checkout.commit_and_deploy(THREE, AUTHENTICATION);
    stale.is_refused(&[IS_OLDER, "mandatory authentication of clients"]);
    checkout.commit_and_deploy(THREE, "");
}

#[test]
fn a_branch_that_undoes_nothing_is_deployed() {
    let world = World::new("no-undoing", THREE);
    let first = Checkout::deployed(&world);
    let stale = first.clone_as("stale");
    first.commit_and_deploy(FOUR, "");
    stale.commit("zk1 zk2 zk3 zk4o zk5o", "");
    assert!(!stale.deploys_without_doubt().contains("undoes"));
}

#[test]
fn a_shallow_clone_is_told_to_fetch_the_history() {
    let world = World::new("shallow", THREE);
    let first = Checkout::deployed(&world);
    first.commit_and_deploy(FOUR, "");
    first.commit(THREE, "");

    let job = first.shallow_clone("job");
    for said in [job.is_refused(&[MAY_BE_OLDER, "added zk4", "this clone is shallow"]), job.status()] {
        assert!(said.contains("`fetch-depth: 0`") && !said.contains("get the current"), "{said}");
    }
    job.git("fetch -q --unshallow");
    assert_has(&job.deploys_without_doubt(), &["this undoes the change of", "added zk4"]);
}

#[test]
fn a_shallow_clone_that_disables_authentication_is_only_warned() {
    let world = World::new("shallow-warned", THREE);
    let first = Checkout::deployed(&world);
    first.commit_and_deploy(THREE, AUTHENTICATION);
    first.commit(THREE, "");
    let told = first.shallow_clone("job").deploys();
    assert_has(&told, &[MAY_BE_OLDER, "enabled mandatory authentication of clients", "`fetch-depth: 0`"]);
}

#[test]
fn a_deploy_from_a_shallow_clone_tells_older_branches_from_current_ones() {
    let world = World::new("shallow-deploy", THREE);
    let first = Checkout::deployed(&world);
    first.commit_and_deploy(FOUR, "");
    let stale = first.clone_as("stale");
    first.commit(THREE, "");
    let current = first.clone_as("current");
    // The job cannot see that the file has had its content before this commit.
    first.commit_all();
    let job = first.shallow_clone("job");
    world.run_in(&job.context(), &Invocation::DeployOlder).unwrap();

    stale.is_refused(&[IS_OLDER, "removed zk4"]);
    current.edit(FOUR, "");
    current.deploys_without_doubt();
}

/// Deploys an observer from the branch `topic`, and brings that branch to `main`. A fresh clone then removes the observer again.
fn undoing_descends_after(name: &str, merge: &[&str]) {
    let world = World::new(name, THREE);
    let first = Checkout::deployed(&world);
    first.git("checkout -q -b topic");
    first.commit_and_deploy(FOUR, "");
    first.git("checkout -q main");
    first.commit_all();
    first.is_refused(&[IS_OLDER, "added zk4"]);
    merge.iter().for_each(|line| first.git(line));

    // The clone does not have the commit that was deployed.
    let fresh = first.clone_with("fresh", "--no-local --single-branch");
    fresh.git("revert --no-edit HEAD");
    assert_has(&fresh.deploys_without_doubt(), &["this undoes the change of", "added zk4"]);
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

#[test]
fn a_revert_of_a_squash_merge_descends() {
    undoing_descends_after("squash", &["merge -q --squash topic", "commit -q -m squashed"]);
}

#[test]
fn a_revert_of_a_rebased_commit_descends() {
    undoing_descends_after(
        "rebase",
        &["rebase -q main topic", "checkout -q main", "merge -q --ff-only topic"],
    );
}

#[test]
fn uncommitted_edits_descend_on_the_branch_that_deployed_them() {
    let world = World::new("uncommitted", THREE);
    let checkout = Checkout::deployed(&world);
    checkout.git("branch other");
    for more in [AUTHENTICATION, "", AUTHENTICATION] {
        checkout.edit(THREE, more);
        checkout.deploys_without_doubt();
    }
    checkout.git("checkout -q --force other");
    assert_has(&checkout.deploys(), &[MAY_BE_OLDER, "not known to have been committed"]);
}

#[test]
fn an_amended_commit_descends_but_a_reset_to_an_older_one_does_not() {
    let world = World::new("amended", THREE);
    let checkout = Checkout::deployed(&world);
    checkout.commit_and_deploy(THREE, AUTHENTICATION);
    checkout.git("reset -q --hard HEAD~1");
    checkout.is_refused(&[IS_OLDER, "enabled mandatory authentication of clients"]);

    checkout.git("reset -q --hard ORIG_HEAD");
    checkout.edit(THREE, "config: { syncLimit: 7 }\n");
    checkout.git("commit -q --all --amend --no-edit");
    checkout.deploys_without_doubt();
}

#[test]
fn the_edit_of_a_command_counts_once_it_is_committed() {
    let world = World::new("command", THREE);
    let checkout = Checkout::deployed(&world);
    world.run_in(&checkout.context(), &remove("zk3")).unwrap();
    checkout.git("stash -q");
    checkout.is_refused(&[IS_OLDER, "removed zk3"]);
    checkout.git("stash pop -q");
    checkout.commit_all();
    checkout.edit(THREE, "");
    checkout.deploys_without_doubt();
}

#[test]
fn a_renamed_inventory_with_other_line_ends_descends_in_a_detached_worktree() {
    let world = World::new("renamed", THREE);
    let first = Checkout::deployed(&world);
    first.commit_and_deploy(FOUR, "");
    first.git("mv inventories/prod.yaml zookeeper.yaml");
    fs::write(first.dir.join("zookeeper.yaml"), inventory(THREE, "")).unwrap();
    first.commit_all();
    first.git("config core.autocrlf true");
    first.git("config log.follow true");
    first.git("worktree add -q --detach ../tree");

    let context = Context {
        directory: world.place.join("tree"),
        argument: Some("zookeeper.yaml".into()),
        ..world.context()
    };
    assert!(fs::read_to_string(world.place.join("tree/zookeeper.yaml")).unwrap().contains("\r\n"));
    world.run_in(&context, &Invocation::Deploy).unwrap();
    assert!(!world.told().contains("older"));
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

#[test]
fn only_a_deploy_that_changes_the_content_rewrites_the_record_and_it_has_no_secret() {
    let world = World::new("rewrites", THREE);
    let checkout = Checkout::deployed(&world);
    let settings = "enforce.auth.enabled: true, enforce.auth.schemes: digest, zkctl.session.key: 0123456789abcdef0123456789abcdef";
    checkout.commit_and_deploy(THREE, &format!("config: {{ {settings} }}\n"));
    let record = cluster_file(&world)["content"].clone();
    assert_eq!(record["protections"], serde_json::json!(["client-auth-required", "session-key"]));
    assert!(!cluster_file(&world).to_string().contains("0123456789abcdef"));

    checkout.commit_and_deploy(THREE, &format!("config: {{ {settings}, syncLimit: 7 }}\n"));
    assert_eq!(cluster_file(&world)["content"], record);
}

#[test]
fn after_a_deploy_by_an_earlier_release_the_member_lists_still_refuse() {
    let world = World::new("earlier-members", THREE);
    let first = Checkout::deployed(&world);
    let stale = first.clone_as("stale");
    first.commit_and_deploy(FOUR, "");
    drop_record(&world, FOUR);
    stale.is_refused(&[IS_OLDER, "added zk4"]);

    first.commit(THREE, "");
    assert_has(&first.deploys(), &[MAY_BE_OLDER, "the hosts have no record of the commit"]);
    assert!(cluster_file(&world)["content"]["commit"].is_object());
}

/// zk3 was away during the deploy by the earlier release, and has kept its record.
#[test]
fn a_record_that_the_ensemble_contradicts_refuses_nothing() {
    let world = World::new("contradicted", THREE);
    let first = Checkout::deployed(&world);
    let before = first.clone_as("before");
    first.commit_and_deploy(THREE, AUTHENTICATION);
    let kept = world.hosts.node("zk3").unwrap().cluster_file;
    first.commit_and_deploy(THREE, "");
    drop_record(&world, THREE);
    world.hosts.change("zk3", |files| files.cluster_file.clone_from(&kept));
    before.deploys_without_doubt();
}

#[test]
fn authentication_that_an_earlier_release_has_enabled_is_not_disabled_in_silence() {
    let world = World::new("earlier-protection", THREE);
    let first = Checkout::deployed(&world);
    let stale = first.clone_as("stale");
    let kept = world.hosts.node("zk3").unwrap();
    first.commit_and_deploy(THREE, AUTHENTICATION);
    drop_record(&world, THREE);
    world.hosts.change("zk3", |files| {
        (files.cluster_file, files.zoo_cfg) = (kept.cluster_file.clone(), kept.zoo_cfg.clone())
    });
    assert_has(&stale.deploys(), &[MAY_BE_OLDER, "mandatory authentication of clients"]);
}

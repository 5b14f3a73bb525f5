//! The inventory changes only after consent, and an older copy of it is refused.

use super::*;

/// Declines every question.
pub(super) struct Declining;

impl Approver for Declining {
    fn approve(&self, _: &Question) -> Approval {
        Approval::No
    }
}

impl World {
    fn text(&self) -> String {
        std::fs::read_to_string(self.file()).unwrap()
    }

    pub(super) fn deploy_older(&self) {
        assert!(self.run(&Invocation::DeployOlder).unwrap().done);
    }
}

pub(super) fn convert(name: &str, role: Role) -> Invocation {
    Invocation::Members(MemberChange::Convert { name: name.into(), role })
}

pub(super) fn remove(name: &str) -> Invocation {
    Invocation::Members(MemberChange::Remove { name: name.into(), gone: false })
}

/// These inventories are not in git.
const OLDER: &str = "this inventory may be older than the ensemble";

/// While a host is unreachable, a plan may have no step at all.
#[test]
fn the_inventory_changes_only_after_consent() {
    for host in ["10.0.0.1", "10.0.0.2", "10.0.0.3"] {
        let world = World::running("consent", "zk1 zk2 zk3");
        let before = world.text();
        world.hosts.cut(host);
        for verb in [
            convert("zk3", Role::Observer),
            remove("zk3"),
            add("zk4", 4, Role::Participant),
            replace("zk3", "10.0.0.9"),
        ] {
            let outcome =
                world.block_on(verb.run(&Context { approver: Arc::new(Declining), ..world.context() }));
            assert!(outcome.is_err() || outcome.is_ok_and(|outcome| outcome.refused.is_some()), "{host}");
            assert_eq!(world.text(), before, "{host}");
            assert_eq!(std::fs::read_dir(world.place.join("inventories")).unwrap().count(), 1, "{host}");
        }
    }
}

#[test]
fn an_older_inventory_is_refused_with_what_has_changed_since() {
    for (verb, change) in [
        (add("zk4", 4, Role::Participant), "added zk4 on 10.0.0.4"),
        (convert("zk3", Role::Observer), "made zk3 an observer"),
        (remove("zk3"), "removed zk3"),
        (replace("zk3", "10.0.0.9"), "moved zk3 from 10.0.0.3 to 10.0.0.9"),
    ] {
        // An earlier release has left no record.
        for has_record in [true, false] {
            let world = World::running("older", "zk1 zk2 zk3");
            for name in ["zk1", "zk2", "zk3"].into_iter().filter(|_| !has_record) {
                world.hosts.change(name, |files| {
                    let file = crate::hosts::facts::ClusterFile::read(files.cluster_file.as_ref().unwrap());
                    files.cluster_file = Some(file.unwrap().to_text());
                });
            }
            assert!(!world.run(&Invocation::Deploy).unwrap().done);
            let old = world.text();
            world.run(&verb).unwrap();
            let shown = world.shown();
            let summary = || world.block_on(examine(&world.context(), &[])).unwrap().status.summary;
            assert!(!summary().contains(OLDER), "{}", summary());
            world.write(&old);
            assert!(summary().contains(OLDER) && summary().contains(change), "{}", summary());
            for later in [Invocation::Deploy, add("zk5", 5, Role::Observer)] {
                let what = world.run(&later).unwrap_err().what.clone();
                let said = format!("{}: {change}\n", crate::base::operator::operator_here());
                assert!(what.starts_with(OLDER) && what.contains(&said), "{what}");
                assert!(!what.contains("--allow-move"), "{what}");
                assert_eq!((world.shown(), world.text()), (shown.clone(), old.clone()));
            }
        }
    }
}

/// The old host still has the record from before it was replaced.
#[test]
fn a_replaced_host_that_returns_does_not_vouch_for_an_older_inventory() {
    let world = World::running("returns", "zk1 zk2 zk3");
    let old = world.text();
    world.lose([3]);
    world.run(&replace("zk3", "10.0.0.9")).unwrap();
    world.hosts.heal();
    world.write(&old);
    world.refuses(&Invocation::Deploy, OLDER);
    let found = world.block_on(check(&world.context(), &[])).unwrap().findings;
    assert!(found[0].what.starts_with(OLDER), "{found:#?}");
}

#[test]
fn an_earlier_member_list_can_be_chosen_on_purpose() {
    let world = World::running("on-purpose", "zk1 zk2 zk3");
    let three = world.text();
    world.run(&convert("zk3", Role::Observer)).unwrap();
    world.run(&convert("zk3", Role::Participant)).unwrap();
    world.run(&add("zk4", 4, Role::Participant)).unwrap();
    let four = world.text();
    world.write(&three);
    world.deploy_older();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    world.write(&four);
    // The project's record shows that the file has had the current list, so this is an edit.
    assert!(world.run(&Invocation::Deploy).unwrap().done);
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
}

/// The command has written the inventory, and no host has recorded its list yet.
#[test]
fn a_return_to_an_earlier_list_is_completed_after_any_fault() {
    let prepare = |world: &World| {
        deployed(world);
        world.run(&convert("zk3", Role::Observer)).unwrap();
    };
    with_every_fault("promote", prepare, &convert("zk3", Role::Participant), "zk1/3 zk2/3 zk3/3");
}

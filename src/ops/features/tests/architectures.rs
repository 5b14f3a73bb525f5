//! Ensembles whose hosts differ in their architecture, and the directories of release archives that serve them.

use std::fs;

use super::*;
use crate::hosts::transport::binaries::tests::{OTHER_ARCH, OWN_ARCH, release};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const BINARY: &str = "binary: releases\n";

/// zk3 and zk4 have another architecture than this machine.
fn mixed(name: &str) -> (World, PathBuf) {
    let world = World::new(name, "zk1 zk2 zk3");
    ["10.0.0.3", "10.0.0.4"].into_iter().for_each(|host| world.hosts.set_arch(host, OTHER_ARCH));
    let dir = world.place.join("inventories/releases");
    fs::create_dir(&dir).unwrap();
    (world, dir)
}

fn runs(world: &World, node: &str) -> String {
    world.hosts.node(node).unwrap().process.unwrap().release.unwrap()
}

#[test]
fn each_host_gets_the_binary_for_its_architecture() {
    let (world, dir) = mixed("architectures");
    world.refuses(&Invocation::Deploy, &format!("zk3: 10.0.0.3 has the architecture {OTHER_ARCH}"));
    world.write(&inventory("zk1 zk2 zk3", BINARY));
    world.refuses(&Invocation::Deploy, "releases: this directory holds no release archive");
    let own = release(&dir, VERSION, OWN_ARCH);
    world.refuses(&Invocation::Deploy, &format!("put zkctl-{VERSION}-linux-{OTHER_ARCH}.tar.gz into"));
    assert_eq!(world.shown(), "");
    let other = release(&dir, VERSION, OTHER_ARCH);
    deployed(&world);
    world.run(&add("zk4", 4, Role::Observer)).unwrap();
    let all = || ["zk1", "zk2", "zk3", "zk4"].map(|node| runs(&world, node));
    let first = [&own, &own, &other, &other].map(String::clone);
    assert_eq!(all(), first);
    assert!(!world.run(&Invocation::Upgrade(None)).unwrap().done);

    // No server is upgraded while one host lacks the newest version.
    let newer = release(&dir, "99.0.0", OWN_ARCH);
    world.refuses(&Invocation::Upgrade(None), &format!("put zkctl-99.0.0-linux-{OTHER_ARCH}.tar.gz into"));
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    assert_eq!(all(), first);
    let newer_other = release(&dir, "99.0.0", OTHER_ARCH);
    world.run(&Invocation::Upgrade(None)).unwrap();
    assert_eq!(all(), [&newer, &newer, &newer_other, &newer_other].map(String::clone));
    world.run(&Invocation::Rollback).unwrap();
    assert_eq!(all(), first);

    // The canaries are all the hosts of one architecture.
    world.run(&Invocation::Upgrade(None)).unwrap();
    let second = all();
    release(&dir, "100.0.0", OWN_ARCH);
    release(&dir, "100.0.0", OTHER_ARCH);
    world.run(&Invocation::UpgradeNodes(None, &["zk3", "zk4"])).unwrap();
    world.run(&Invocation::Rollback).unwrap();
    world.refuses(&Invocation::Rollback, "an earlier upgrade");
    assert_eq!(all(), second);
}

#[test]
fn a_canary_with_another_build_of_the_version_takes_no_other_architecture_back() {
    let (world, dir) = mixed("architectures-builds");
    world.write(&inventory("zk1 zk2 zk3", BINARY));
    let publish = |version| [OWN_ARCH, OTHER_ARCH].map(|arch| release(&dir, version, arch));
    publish("99.0.0");
    world.run(&Invocation::Deploy).unwrap();
    fs::remove_dir_all(&dir).and_then(|()| fs::create_dir(&dir)).unwrap();
    let published = publish(VERSION);
    world.run(&Invocation::Upgrade(None)).unwrap();
    rollbacks::upgrade_to(&world, "rebuilt", &["zk1", "zk2"]);
    world.refuses(&Invocation::Rollback, "an earlier upgrade");
    world.run(&Invocation::RollbackNodes(&["zk1", "zk2"])).unwrap();
    world.refuses(&Invocation::Rollback, "an earlier upgrade");
    assert_eq!(["zk1", "zk3"].map(|node| runs(&world, node)), published);
}

#[test]
fn check_finds_the_host_without_a_binary() {
    let (world, dir) = mixed("architectures-check");
    world.write(&inventory("zk1 zk2 zk3", BINARY));
    let unfit = || {
        let findings = world.block_on(check(&world.context(), &[])).unwrap().findings.into_iter();
        findings.filter(|found| found.what.contains("has the architecture")).flat_map(|found| found.nodes)
    };
    release(&dir, VERSION, OWN_ARCH);
    assert_eq!(Vec::from_iter(unfit()), ["zk3"]);
    release(&dir, VERSION, OTHER_ARCH);
    assert_eq!(unfit().count(), 0);
}

#[test]
fn the_flag_wins_over_the_inventory() {
    let (world, dir) = mixed("architectures-flag");
    world.write(&inventory("zk1 zk2 zk3", "binary: missing\n"));
    world.refuses(&Invocation::Deploy, "inventories/missing: there is no such file");
    let expected = [OWN_ARCH, OTHER_ARCH].map(|arch| release(&dir, VERSION, arch));
    let request = DeployRequest { binary: Some(dir.clone()), ..DeployRequest::default() };
    assert!(world.block_on(deploy(&world.context(), &request)).unwrap().done);
    assert_eq!(["zk1", "zk3"].map(|node| runs(&world, node)), expected);
    let expected = [OWN_ARCH, OTHER_ARCH].map(|arch| release(&dir, "99.0.0", arch));
    world.run(&Invocation::Upgrade(Some(dir))).unwrap();
    assert_eq!(["zk1", "zk3"].map(|node| runs(&world, node)), expected);
}

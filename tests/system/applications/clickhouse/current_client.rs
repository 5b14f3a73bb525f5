//! The client of a current ClickHouse.

use super::SETTING;
use super::chdb::Chdb;
use crate::applications::scenario::{addresses, assert_digests_agree, kill_leader, migrate};
use crate::operate::apache_adoption::manual_ensemble;
use crate::rigs::lan::Lan;
use harness::ensemble::Ensemble;
use harness::ledger;
use harness::project::Project;
use harness::wait::{SetWhenDropped, until};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const FLAGS: &str = "['FILTERED_LIST','MULTI_READ','CREATE_IF_NOT_EXISTS','CHECK_STAT','LIST_WITH_STAT_AND_DATA','MAX_REQUEST_SIZE']";
const CREATE_MAP: &str =
    "create table if not exists map (key UInt64, value String) engine = KeeperMap('/map') primary key key";

/// Inserts keys and draws serial ids until `is_over`, and then checks all that were acknowledged.
fn use_map_and_serial_ids(mut chdb: Chdb, rounds: &AtomicU64, is_over: &AtomicBool) {
    chdb.insist(CREATE_MAP);
    let (mut keys, mut ids) = (Vec::new(), Vec::<u64>::new());
    for key in (0_u64..).take_while(|_| !is_over.load(Ordering::SeqCst)) {
        let insert = chdb.query(&format!("insert into map values ({key}, 'value {key}')"));
        let id = chdb.query("select generateSerialID('ids')");
        rounds.fetch_add(u64::from(insert.is_ok() && id.is_ok()), Ordering::SeqCst);
        keys.extend(insert.map(|_| key));
        ids.extend(id.map(|id| id.parse::<u64>().unwrap()));
    }
    assert!(ids.is_sorted_by(|earlier, later| earlier < later), "{ids:?}");
    let rows = chdb.insist("select key, value from map");
    let rows = BTreeSet::from_iter(rows.lines());
    assert!(keys.iter().all(|key| rows.contains(&*format!("{key}\tvalue {key}"))));
    eprintln!("{} keys and {} serial ids were acknowledged", keys.len(), ids.len());
}

/// Commits a transaction, and writes to `system.zookeeper`.
fn use_extensions(chdb: &mut Chdb, round: u64) {
    chdb.insist("create table if not exists events (n UInt64) engine = MergeTree order by n");
    chdb.insist(&format!(
        "insert into events settings implicit_transaction = 1, async_insert = 0 values ({round})"
    ));
    assert_eq!(chdb.insist("select max(n) from events settings implicit_transaction = 1"), round.to_string());
    chdb.insist(&format!(
        "insert into system.zookeeper (path, name, value) values ('/by/hand', 'round', '{round}')"
    ));
    assert_eq!(chdb.insist("select value from system.zookeeper where path = '/by/hand'"), round.to_string());
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn clickhouse_works_through_migrations_leader_kills_and_changes_of_the_setting() {
    let _network = Lan::begin(0);
    let project = manual_ensemble("clickhouse");
    project.wait_until_healthy();
    let (rounds, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let [busy, mut occasional] = [(); 2].map(|()| Chdb::connect(&addresses(&project), ""));
    let mut works_after = |event: &str, has_flags: bool| {
        eprintln!("after {event}");
        let before = rounds.load(Ordering::SeqCst);
        until("KeeperMap and serial ids work", || rounds.load(Ordering::SeqCst) > before + 10);
        assert_eq!(occasional.connection("enabled_feature_flags"), if has_flags { FLAGS } else { "[]" });
        if has_flags {
            use_extensions(&mut occasional, before);
        }
    };
    let change_setting = |from: &str, to: &str| {
        project.edit(from, to);
        project.expect("deploy --yes", 0);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| use_map_and_serial_ids(busy, &rounds, &is_over));
        let _ends_the_load = SetWhenDropped(&is_over);
        works_after("the start on Apache ZooKeeper", false);
        migrate(&project, "zkctl");
        works_after("the migration to zkctl", false);
        project.edit("whitelist: srvr", "whitelist: \"srvr,mntr\"");
        change_setting("config: { ", "config: { zkctl.keeperExtensions: true, ");
        works_after("a rolling restart that turns the setting on", true);
        for _ in 0..3 {
            kill_leader(&project);
            works_after("a leader kill", true);
            project.expect("start", 0);
        }
        change_setting("keeperExtensions: true", "keeperExtensions: false");
        works_after("a rolling restart that turns the setting off", false);
        change_setting("keeperExtensions: false", "keeperExtensions: true");
        works_after("a rolling restart that turns the setting on again", true);
        assert_digests_agree(&project);
        // Apache's servers read the logs with the new writes.
        migrate(&project, "apache");
        works_after("the migration back", false);
    });
    ledger::record("migrations", "with ClickHouse", [("migrations", 2), ("lost", 0)]);
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn clickhouse_on_a_follower_keeps_its_session_and_its_flags_when_the_leader_is_killed() {
    let _network = Lan::begin(0);
    let mut ensemble = Ensemble::three("clickhouse", SETTING);
    let mut chdb = Chdb::connect(&[ensemble.servers[ensemble.follower()].address()], "");
    use_extensions(&mut chdb, 1);
    let session = chdb.connection("client_id");
    let leader = ensemble.leader();
    ensemble.servers[leader].kill();
    use_extensions(&mut chdb, 2);
    assert_eq!(chdb.connection("client_id"), session);
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn a_multi_above_jute_maxbuffer_costs_the_session_only_without_the_setting_or_a_limit_in_the_client() {
    let _network = Lan::begin(0);
    let own_limit = "<max_request_size>1000000</max_request_size>";
    for (setting, xml, keeps_session) in [(SETTING, "", true), ("", own_limit, true), ("", "", false)] {
        let ensemble = Ensemble::standalone("clickhouse", setting);
        let mut chdb = Chdb::connect(&ensemble.addresses(), xml);
        chdb.insist(CREATE_MAP);
        let session = chdb.connection("client_id");
        let insert = "insert into map select number, repeat('x', 1000) from numbers(2000) settings insert_keeper_max_retries = 0";
        eprintln!("{}", chdb.query(insert).unwrap_err());
        assert_eq!(chdb.connection("client_id") == session, keeps_session, "{setting}{xml}");
    }
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn the_real_client_sends_a_multi_read_above_jute_maxbuffer() {
    let _network = Lan::begin(0);
    let ensemble = Ensemble::standalone("clickhouse", SETTING);
    let mut chdb = Chdb::connect(&ensemble.addresses(), "");
    chdb.insist("create table long (key String, value UInt64) engine = KeeperMap('/long') primary key key");
    let session = chdb.connection("client_id");
    for from in (0..10_000).step_by(2000) {
        chdb.query(&format!(
            "insert into long select repeat('k', 100) || toString(number), 1 from numbers({from}, 2000)"
        ))
        .unwrap();
    }
    assert_eq!(chdb.query("select sum(value) from long").as_deref(), Ok("10000"));
    assert_eq!(chdb.connection("client_id"), session);
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn clickhouse_creates_tables_below_a_read_only_root() {
    let _network = Lan::begin(0);
    let ensemble = Ensemble::standalone("clickhouse", SETTING);
    let project = Project::empty("read-only-root");
    for command in ["create /clickhouse", "create /maps", "shell setAcl / world:anyone:r"] {
        let (name, rest) = command.split_once(' ').unwrap();
        project.expect(&format!("{name} --server {} {rest}", ensemble.connect_string()), 0);
    }
    let mut chdb = Chdb::connect(&ensemble.addresses(), "");
    assert_eq!(chdb.connection("enabled_feature_flags"), FLAGS);
    chdb.query("insert into system.zookeeper (path, name, value) values ('/clickhouse/by/hand', 'a', '1')")
        .unwrap();
    chdb.query(CREATE_MAP).unwrap();
    chdb.query("insert into map values (7, 'seven')").unwrap();
    assert_eq!(chdb.query("select value from map").as_deref(), Ok("seven"));
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn the_log_names_a_setting_of_the_client_that_is_not_supported() {
    let _network = Lan::begin(0);
    let ensemble = Ensemble::standalone("clickhouse", SETTING);
    let list = "select count() from system.zookeeper where path = '/' settings insert_keeper_max_retries = 0";
    for setting in ["use_xid_64", "pass_opentelemetry_tracing_context"] {
        let mut chdb = Chdb::connect(&ensemble.addresses(), &format!("<{setting}>true</{setting}>"));
        chdb.query(list).unwrap_err();
        ensemble.servers[0].wait_for_log(&format!("the client is a ClickHouse with {setting}"));
    }
    assert!(!ensemble.servers[0].complete_log().contains("Incorrect password"));
    // The client tries again without compression.
    Chdb::connect(&ensemble.addresses(), "<use_compression>true</use_compression>").insist(list);
}

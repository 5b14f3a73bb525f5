//! Leadership transfer: who leads afterwards, what must hold before, and what happens when it fails.

use crate::members::Members;
use crate::script::{INIT_MS, Script, ZK1, ZK2, ZK3, ZK4};

/// zk3 leads two voters and an observer, and has decided one txn.
fn led_by_3() -> Script {
    let mut z = Script::established(&Members::voters(&[ZK1, ZK2, ZK3]).observers(&[ZK4]), ZK3);
    z.live(INIT_MS);
    z.proposes(ZK3, "1:1");
    z.run();
    z
}

#[test]
fn the_named_server_leads_without_an_election() {
    let mut z = led_by_3();
    z.transfers_leadership(ZK3, ZK1).unwrap();
    // No votes are exchanged.
    for _ in 0..20 {
        z.messages();
        [ZK1, ZK2, ZK3, ZK4].into_iter().for_each(|sid| z.disk(sid));
        z.wait(1);
    }
    z.leads(ZK1, 2);
    z.follows(ZK2, ZK1);
    z.follows(ZK3, ZK1);
    z.observes(ZK4, ZK1);
    z.proposes(ZK1, "2:1");
    z.run();
    z.shows(ZK3, "1:1 2:1");
}

#[test]
fn the_successor_gets_everything_first() {
    let mut z = led_by_3();
    z.proposes(ZK3, "1:2");
    z.transfers_leadership(ZK3, ZK1).unwrap();
    z.messages();
    z.disk(ZK2);
    z.disk(ZK3);
    z.messages();
    // It is decided, but zk1 does not have it.
    z.shows(ZK3, "1:1 1:2");
    z.leads(ZK3, 1);
    z.live(100);
    z.leads(ZK1, 2);
    z.shows(ZK2, "1:1 1:2");
}

#[test]
fn a_leader_stays_if_its_successor_is_too_slow() {
    let mut z = led_by_3();
    z.proposes(ZK3, "1:2");
    z.transfers_leadership(ZK3, ZK1).unwrap();
    for _ in 0..21 {
        z.messages();
        z.disk(ZK2);
        z.disk(ZK3);
        z.wait(100);
    }
    z.leads(ZK3, 1);
    z.proposes(ZK3, "1:3");
    z.live(100);
    z.follows(ZK1, ZK3);
    z.shows(ZK1, "1:1 1:2 1:3");
}

#[test]
fn the_others_elect_if_the_successor_dies() {
    let mut z = led_by_3();
    z.transfers_leadership(ZK3, ZK1).unwrap();
    z.crash(ZK1);
    z.live(INIT_MS);
    z.leads(ZK3, 2);
    z.follows(ZK2, ZK3);
}

/// No election would choose it.
#[test]
fn a_server_without_weight_gets_no_leadership_and_keeps_none() {
    let without = |sid| Members::voters(&[ZK1, ZK2, ZK3]).without_weight(sid);
    let mut z = Script::established(&without(ZK1), ZK3);
    z.live(INIT_MS);
    assert_eq!(z.transfers_leadership(ZK3, ZK1).unwrap_err(), "server 1 cannot lead: its vote has no weight");
    z.changes_members(ZK3, "1:1", &without(ZK3));
    z.live(INIT_MS);
    z.leads(ZK2, 2);
    z.follows(ZK3, ZK2);
}

#[test]
fn who_cannot_lead_is_refused() {
    let mut z = led_by_3();
    assert_eq!(z.transfers_leadership(ZK3, ZK4).unwrap_err(), "server 4 cannot lead: it has no vote");
    assert_eq!(z.transfers_leadership(ZK1, ZK2).unwrap_err(), "this server does not lead");
    z.crash(ZK2);
    assert_eq!(z.transfers_leadership(ZK3, ZK2).unwrap_err(), "server 2 is not connected to the leader");
    z.leads(ZK3, 1);
}

//! The first start of an ensemble, when some of its servers got further than others before they stopped.

use crate::members::Members;
use crate::script::{INIT_MS, Script, ZK1, ZK2, ZK3};

/// Seed 62122905: server 2 had written its first snapshot, and had promised an epoch as a leader whom nobody could follow
/// yet. It did not count as new any more, and the others waited for ever until all were new.
#[test]
fn a_new_voter_that_has_promised_an_epoch_still_counts_as_new() {
    let mut z = Script::new(&Members::voters(&[ZK1, ZK2, ZK3]));
    z.is_new(ZK1);
    z.is_new(ZK3);
    z.holds(ZK2, 0, "");
    z.promised(ZK2, 1);
    for sid in [ZK1, ZK2, ZK3] {
        z.start(sid);
    }
    z.settle();
    z.live(INIT_MS);
    z.leads(ZK3, 1);
    z.follows(ZK1, ZK3);
    z.follows(ZK2, ZK3);
}

/// After `rm log.* snapshot.*`, the epoch files remain. Server 1 hears that all are empty, and the others restart before they do.
#[test]
fn voters_that_were_reset_begin_although_one_is_first() {
    let mut z = Script::new(&Members::voters(&[ZK1, ZK2, ZK3]));
    for sid in [ZK1, ZK2, ZK3] {
        z.is_new(sid);
        z.promised(sid, 1);
        z.entered(sid, 1);
    }
    z.start(ZK1);
    for sid in [ZK2, ZK3] {
        z.start(sid);
        z.settle();
        z.crash(sid);
    }
    z.epochs(ZK1, 1, 0);
    z.start(ZK2);
    z.start(ZK3);
    z.settle();
    z.live(INIT_MS);
    z.leads(ZK3, 2);
    z.follows(ZK1, ZK3);
    z.follows(ZK2, ZK3);
}

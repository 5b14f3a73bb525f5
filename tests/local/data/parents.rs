//! The ACLs of the missing parents that `recover`, `data copy` and `data import` create.

use super::interruptions::{Counted, Cut, run_through_proxy};
use super::{SUPER, Setup, alice, entry};
use harness::command::Finished;
use harness::engine::Engine;
use harness::wait::until;
use rustix::process::Signal;
use zkctl::client::CreateMode;

const OPEN_WARNING: &str = "is created open to everyone";

#[test]
fn missing_parents_get_their_acls_back_and_an_open_one_is_announced() {
    let s = &Setup::new("parents", Engine::Zkctl);
    let (protected, readable) = (vec![alice(31)], vec![alice(31), entry("world", "anyone", 1)]);
    s.create_as("/app", None, Some(&protected), CreateMode::Persistent);
    s.create_as("/app/v1", None, Some(&readable), CreateMode::Persistent);
    s.create(&["/app/v1/config"]);
    s.data(&format!("export ZK/app --to app.zk {SUPER}"), 0);
    s.data("export ZK/app/v1/config --to config.zk", 0);
    let delete_all = || ["/app/v1/config", "/app/v1", "/app"].iter().for_each(|path| s.delete(path));
    let acls = || ["", "/v1"].map(|path| s.tree("/app")[path].1.clone());
    let as_before = [protected.clone(), readable.clone()];

    delete_all();
    let recover = "data copy DIR ZK/app/v1/config --before-delete -y";
    let done = until("the log has the deletion", || {
        Some(Finished::of(&mut s.command(recover), recover)).filter(|done| done.code == 0)
    });
    assert_eq!(acls(), as_before);
    assert!(!done.stderr.contains(OPEN_WARNING));

    // The first change creates all znodes, and the parents get their final ACLs after it.
    delete_all();
    let cut = Cut { after: 1, counted: Counted::Changes, signal: Some(Signal::KILL) };
    run_through_proxy(s, "import app.zk --path /app/v1/config -y --to PROXY/app/v1/config", cut);
    assert!(acls()[0].len() > 1 && acls()[0].iter().all(|item| item.scheme == "digest"));
    s.data("import app.zk --path /app/v1/config -y --to ZK/app/v1/config", 0);
    assert_eq!(acls(), as_before);

    delete_all();
    s.data("import config.zk --to ZK --dry-run", 0).says(&format!("/app {OPEN_WARNING}"));
    s.data("import config.zk --to ZK -y --quiet", 0).says(&format!("/app/v1 {OPEN_WARNING}"));
}

//! What the Tree view says of special znodes, and its changes of ACLs and subtrees. The charts mark an election.

use serde_json::{Value, json};
use zkctl::client::{AclItem, Client, CreateMode, NewZnode};

use super::{WebUi, client_of, look, runtime};
use crate::rigs::browser::Browser;
use harness::ensemble::Ensemble;
use harness::project::Project;
use harness::wait::until;

async fn add_special_znodes(client: &Client) {
    for (path, mode, ttl_ms) in
        [("/app/locks", CreateMode::Container, 0), ("/app/lease", CreateMode::PersistentWithTtl, 3_600_000)]
    {
        client.create_znode(NewZnode { path, data: None, acl: None, mode, ttl_ms }).await.unwrap();
    }
    client.create("/queue", b"", CreateMode::Persistent).await.unwrap();
    for n in 0..20 {
        client
            .create(&format!("/queue/{n:02}{}", "x".repeat(42_000)), b"", CreateMode::Persistent)
            .await
            .unwrap();
    }
}

#[test]
#[ignore = "drives Chromium through many dialogs: make soak-views"]
fn a_person_sees_limits_and_changes_acls_and_subtrees_in_chromium() {
    let project = Project::new("ui-subtrees");
    project.edit("manager: process", "manager: process\nconfig: { extendedTypesEnabled: true }");
    project.expect("deploy --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(client_of(&project));
    runtime.block_on(add_special_znodes(&client));
    project.expect("shell setquota -n 100 /jobs", 0);
    let (page, browser) = (WebUi::start(&project, "ui --allow-changes"), Browser::start());
    let go = |path: &str| browser.run(&format!("location.hash = '#/tree{path}'"));
    browser.open(&page.address());
    browser.sees("Free disk, lowest");
    for node in ["zk1", "zk2"] {
        project.expect(&format!("lead {node} --yes"), 0);
    }
    browser.sees("election at");
    browser.sees("fsync time, mean");
    assert_eq!(browser.run("return document.querySelectorAll('.chart .server').length"), 9 * 3);
    look(&browser, "ensemble");

    browser.click("Tree");
    browser.sees("Count the sizes of");
    browser.run("document.querySelector('.counted button').click()");
    for (path, texts) in [
        ("/app/locks", ["container: deleted after", "no access", "Children"]),
        ("/app/lease", ["TTL of 1 h", "world:anyone", "excluding the contents of 1 unreadable znode"]),
        (
            "/jobs/job-0001",
            ["451 of 100 znodes (soft), set on /jobs", "The quota of /jobs is exceeded", "ACL"],
        ),
        ("/queue", ["The list of its 20 children has 820 KB, 80", "/queue: child list at 80", "persistent"]),
    ] {
        go(path);
        texts.iter().for_each(|text| browser.sees(text));
    }
    look(&browser, "tree");
    browser.run("document.querySelector('[name=values]').click()");
    browser.fill("Find a path", "10.0.0.2");
    browser.sees("znodes, excluding 1 unreadable subtree");
    browser.click("/app/config");
    browser.sees("\"orders\"");

    browser.click("Edit");
    browser.fill("data", "{\"name\":");
    browser.click("Review the changes");
    browser.sees("The stored data is valid JSON, but the edited data is not");
    assert_eq!(runtime.block_on(client.get("/app/config")).unwrap().1.version, 0);
    browser.click("Save it anyway");
    browser.sees("/app/config has version 1 now");

    browser.click("Edit ACL");
    browser.fill("acl", "digest:bob:secret:cdrwa");
    browser.click("Replace the ACL");
    browser.sees("a digest id is a user and a hash, not a password");
    browser.fill("acl", "world:anyone:r");
    browser.click("Replace the ACL");
    browser.sees("you may lose the permission ADMIN");
    look(&browser, "acl");
    browser.fill("acl", "world:anyone:ra");
    browser.click("Replace the ACL");
    browser.sees("read, admin");

    go("/jobs");
    browser.sees("451 of 100 znodes (soft)\n");
    browser.click("Delete");
    browser.sees("This permanently deletes 451 znodes");
    browser.save_downloads_in(&project.path);
    browser.click("Download the export first");
    browser.sees("The browser saves jobs.zk");
    look(&browser, "delete");
    browser.click("Delete 451 znodes");
    browser.sees("/jobs is deleted");
    project.expect("shell stat /jobs", 1);
    until("the export is saved", || project.path.join("jobs.zk").exists());
    project.expect("data import jobs.zk --yes", 0);
    runtime.block_on(client.sync("/")).unwrap();
    assert_eq!(runtime.block_on(client.children("/jobs")).unwrap().len(), 450);
}

#[test]
fn a_recursive_delete_removes_only_what_was_counted_and_says_how_far_it_got() {
    let (ensemble, project, runtime) =
        (Ensemble::standalone("ui-delete", ""), Project::empty("ui-delete"), runtime());
    let server = vec![("127.0.0.1".to_owned(), ensemble.servers[0].port)];
    let client = runtime.block_on(Client::connect(server, zkctl::client::Options::default())).unwrap();
    let create =
        |path: &str| drop(runtime.block_on(client.create(path, b"1", CreateMode::Persistent)).unwrap());
    let permit = |path: &str, perms: i32| {
        let acl = [AclItem { perms, scheme: "world".into(), id: "anyone".into() }];
        runtime.block_on(client.set_acl(path, &acl, -1)).unwrap();
    };
    ["/app", "/app/a", "/app/a/b", "/app/z", "/apple"].into_iter().for_each(create);
    let page = WebUi::opened(&project, &format!("ui --server {} --allow-changes", ensemble.connect_string()));
    let count = |path: &str| page.post("count", &json!({ "path": path })).1;
    let delete = |counted: &Value| {
        page.post("delete-all", &json!({ "path": "/app", "fingerprint": counted["fingerprint"] })).1
    };
    let says = |answer: Value, text: &str| assert!(answer["error"].to_string().contains(text), "{answer}");
    let left = || runtime.block_on(client.all_children_number("/app")).unwrap();

    ["/", "/zookeeper", "/zookeeper/quota"]
        .into_iter()
        .for_each(|path| says(count(path), "the servers need it"));
    let counted = count("/app");
    assert_eq!((&counted["znodes"], &counted["bytes"]), (&json!(4), &json!(4)));
    runtime.block_on(client.set("/app/a/b", b"2", -1)).unwrap();
    says(delete(&counted), "since the subtree was counted. Nothing was deleted");
    permit("/app/a", 16);
    says(count("/app"), "The ACL of /app/a does not permit reading it");
    says(page.get("export?path=/app"), "/app/a is unreadable");
    permit("/app/a", 17);
    says(delete(&count("/app")), "does not permit deleting /app/a/b. Nothing was deleted");
    assert_eq!(left(), 3);
    (0..2).for_each(|n| create(&format!("/app/z/{n}{}", "x".repeat(40_000))));
    says(delete(&count("/app")), "2 of 6 znodes were deleted");
    assert_eq!(left(), 3);
    permit("/app/a", 31);
    assert_eq!(delete(&count("/app"))["znodes"], 4);
    assert_eq!(runtime.block_on(client.children("/")).unwrap().len(), 2);

    says(
        page.post("acl", &json!({ "path": "/apple", "acl": "world:anyone:ra", "aversion": 7 })).1,
        "Another client",
    );
    // The znode that was shown is gone, and the new one has its version.
    let czxid = page.get("znode?path=/apple")["stat"]["czxid"].clone();
    runtime.block_on(client.delete("/apple", -1)).unwrap();
    create("/apple");
    let change = json!({ "path": "/apple", "czxid": czxid, "data": "", "version": 0, "acl": "world:anyone:ra", "aversion": 0 });
    ["set", "acl", "delete"]
        .into_iter()
        .for_each(|route| says(page.post(route, &change).1, "created it again"));
    let reader = WebUi::opened(&project, &format!("ui --server {}", ensemble.connect_string()));
    let change = json!({ "path": "/apple", "acl": "world:anyone:ra", "aversion": 0, "fingerprint": count("/apple")["fingerprint"] });
    ["acl", "count", "delete-all"]
        .into_iter()
        .for_each(|route| says(reader.post(route, &change).1, "--allow-changes"));
}

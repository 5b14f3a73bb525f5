//! `zkctl ui --server`, and the flags for TLS and authentication that it shares with `status` and `top`.

use serde_json::json;

use super::{WebUi, look};
use crate::rigs::browser::Browser;
use crate::security::sasl::with_users;
use harness::certificates::{lines, make};
use harness::client::Client;
use harness::direct::status;
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::project::Project;
use harness::wait::until;

/// Opens each view of three servers with the default whitelist, of which one is named.
pub(crate) fn visit(ensemble: &Ensemble) {
    let (project, address) = (Project::empty("ui-direct"), ensemble.servers[0].address());
    let mut client = Client::of(address);
    ["/app", "/app/a", "/app/a/b"].iter().for_each(|path| client.create(path, b"needle"));
    let page = WebUi::start(&project, &format!("ui --server {address} --allow-changes"));
    let browser = Browser::start();
    browser.save_downloads_in(&project.path);
    browser.open(&page.address());
    browser.sees("3 of 3 voters serve");
    browser.sees("No values from the servers so far: Data size, fsync time, Free disk.");
    look(&browser, "direct-ensemble");
    assert_eq!(browser.run("return document.getElementById('changes').hidden"), true);
    browser.click("Top");
    browser.sees("needs cons, wchc, dump");
    look(&browser, "direct-top");
    browser.click("Sessions");
    browser.sees("in their zoo.cfg");
    browser.open(&page.address().replace(&page.path, "/#/tree/app/a"));
    browser.sees("servers do not report the type to clients");
    browser.click("Edit ACL");
    browser.fill("acl", "ip:10.0.0.1:cdrwa");
    browser.click("Replace the ACL");
    browser.click("Save it anyway");
    browser.sees("no access");
    ["/old", "/old/a"].iter().for_each(|path| client.create(path, b""));
    browser.open(&page.address().replace(&page.path, "/#/tree/old"));
    browser.click("Delete");
    browser.click("Download the export first");
    browser.sees("The browser saves old.zk");
    browser.click("Delete 2 znodes");
    browser.sees("/old is deleted");
}

#[test]
#[ignore = "makes key stores: make soak-views"]
fn servers_that_demand_tls_or_authentication_say_so_and_take_the_flags() {
    let (project, port) = (Project::empty("ui-locked"), free_port());
    let made = make(&project.path);
    let tls = lines(&made, "ssl.", "server", "pem");
    let users =
        with_users("ui-locked-users") + "enforce.auth.enabled=true\nenforce.auth.schemes=sasl,digest,x509\n";
    let ensemble = Ensemble::standalone("ui-locked", &format!("secureClientPort={port}\n{tls}{users}"));
    let (plain, secure) = (ensemble.connect_string(), format!("127.0.0.1:{port}"));
    let files = format!("--ca {0}/ca.pem --cert {0}/client.pem", made.display());
    project.write("password", "bobsecret\n");
    project.write("identity", "digest:bob:secret\n");

    status(&project, &plain, 4, "report more details to an authenticated client");
    until("TLS is asked for", || {
        project.expect(&format!("status --server {secure}"), 4).contains("--ca ca.pem")
    });
    for flags in [
        format!("{secure} {files}"),
        format!("{plain} --auth @identity"),
        format!("{plain} --user bob --password-file password"),
    ] {
        status(&project, &flags, 0, "healthy");
        assert_eq!(
            project.json(&format!("top -d 0.1 --server {flags}"))["nodes"][0]["error"],
            json!(null),
            "{flags}"
        );
        let page = WebUi::opened(&project, &format!("ui --server {flags}"));
        until("the tree is read", || page.get("children?path=/")["all"] == 1);
        let export = page.ask("GET /api/export?path=/", &[], &json!(null));
        assert!(export.body.ends_with("\nend\n"), "{flags}: {}", export.body);
    }
}

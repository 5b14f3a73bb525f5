//! `zkctl ui` and `zkctl recover` where hosts are reached over ssh, and clients must use TLS.

use crate::rigs::load::Operator;
use std::io::{BufRead as _, BufReader};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::operate::hosts::{HOSTS, json, shipped};
use crate::rigs::browser::Browser;
use crate::rigs::ssh_hosts::SshHosts;
use crate::ui::truth::{BOB, edits, users};
use harness::command::program;
use harness::wait::until;

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn the_page_reaches_hosts_over_ssh_and_servers_that_demand_tls() {
    let world = SshHosts::new(&HOSTS);
    world
        .write("inventories/prod.yaml", &format!("{}\ntls: {{ clients: required }}\n", shipped("prod.yaml")));
    world.zkctl("deploy --yes").expect(0);
    let mut page = world.operator_command(&[&program(), "ui", "--allow-changes"]).spawn().unwrap();
    let mut address = String::new();
    BufReader::new(page.stdout.take().unwrap()).read_line(&mut address).unwrap();
    let (home, _) = address.split_once("/open/").unwrap();
    let curl = |words: &[&str]| {
        let own = [
            "curl",
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--cookie",
            "jar",
            "--cookie-jar",
            "jar",
        ];
        let output = world.operator_command(&[&own, words].concat()).output().unwrap();
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8_lossy(&output.stderr)
    };
    curl(&[address.trim()]);
    let get = |path: &str| json(&curl(&[&format!("{home}/api/{path}")]));

    // On a busy machine the first ssh logins and TLS handshakes take longer than the UI waits for one round.
    until("the web UI shows a healthy ensemble", || get("ensemble")["health"] == "healthy");
    let new = r#"{"path": "/seen", "data": "here", "sequential": false}"#;
    let made =
        curl(&["--header", "Content-Type: application/json", "--data", new, &format!("{home}/api/create")]);
    assert_eq!(json(&made)["path"], "/seen", "{made}");
    assert_eq!(get("znode?path=/seen")["data"], "aGVyZQ==");
    let sessions = get("sessions?count=9");
    assert_eq!((&sessions["all"], &sessions["problems"]), (&1.into(), &json("[]")), "{sessions}");
    let seconds = get("history?after=0");
    assert_eq!(seconds.as_object().unwrap().len(), 3, "{seconds}");
    assert_eq!(get("changes")["changes"].as_array().unwrap().last().unwrap()["path"], "/seen");

    mistakes_are_undone(&world);
    std::thread::scope(|scope| {
        scope.spawn(|| a_user_edits_and_signs_out_in_chromium(&world)).join().unwrap()
    });
    world.zkctl("destroy --data --confirm prod").expect(0);
    world.zkctl("deploy --yes").expect(0);
    until("the web UI reads the new ensemble", || get("children?path=/")["all"] == 1);
    until("the web UI asks the new agents", || {
        get("history?after=0").as_object().is_some_and(|all| all.len() == 3)
    });
    page.kill().unwrap();
    page.wait().unwrap();
}

/// Moves the calling thread into the operator's network.
fn a_user_edits_and_signs_out_in_chromium(world: &SshHosts) {
    world.zkctl(&format!("shell create /vault {{\"for\":\"bob\"}} {BOB}")).expect(0);
    let words = [&program(), "ui", "--allow-changes", "--auth", "digest:bob:secret"];
    let mut page = world.operator_command(&words).spawn().unwrap();
    let mut address = String::new();
    BufReader::new(page.stdout.take().unwrap()).read_line(&mut address).unwrap();
    world.join_operators_network();
    let browser = Browser::start();
    browser.resize(1200, 900, false);
    browser.open(&format!("{}#/tree/vault", address.trim()));

    let typed = r#"{"for": "only-bob" }"#;
    assert_eq!(edits::review(&browser, typed), typed);
    browser.click("Replace the data");
    browser.sees("/vault has version 1 now");
    world.zkctl("shell --auth digest:bob:secret get /vault").expect(0).says(typed);

    // This is what "Only me may read and change it" sends. The certificate must not be admitted too.
    let new = r#"{"path": "/mine", "data": "", "sequential": false, "own": true, "force": true}"#;
    let headers = "{ 'Content-Type': 'application/json' }";
    browser.run(&format!("fetch('/api/create', {{ method: 'POST', headers: {headers}, body: '{new}' }})"));
    until("the new znode admits only bob", || {
        let acl = world.zkctl("shell --auth digest:bob:secret getAcl /mine").both();
        acl.contains("'digest,'bob:") && !acl.contains("x509")
    });

    browser.click("Edit");
    browser.click("bob – sign out");
    users::is_refused_without(&browser, "only-bob");

    // The client certificate is an identity too, but not the one that bob's applications have.
    browser.run("location.hash = '#/tree/app'");
    users::is_warned_of_a_lockout(&browser);
    page.kill().unwrap();
    page.wait().unwrap();
}

fn mistakes_are_undone(world: &SshHosts) {
    world.zkctl("create -p /app/config right").expect(0);
    let second = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let before = second();
    until("the next second", || second() > before);
    world.zkctl("set /app/config wrong").expect(0);
    world.zkctl("delete /seen").expect(0);
    world.zkctl("recover").expect(0).says("  zkctl recover /seen\n");
    world.zkctl("recover /seen --yes").expect(0).says("1 created");
    world
        .zkctl(&format!("recover /app --to-time @{before} --yes --no-undo"))
        .expect(0)
        .says("-wrong\n    +right\n");
    world.zkctl("get /app/config").expect(0).says("right");
}

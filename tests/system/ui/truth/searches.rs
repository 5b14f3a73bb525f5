//! Addresses and searches lead to what exists, and a search that is incomplete says so.

use serde_json::json;

use super::{BOB, Scene, create_jobs};
use crate::rigs::browser::{Browser, http};
use crate::ui::look;
use harness::client::ephemeral_body;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

fn has_row(browser: &Browser, path: &str) {
    let script = format!(
        "return [...document.querySelectorAll('.row')].some((row) => row.dataset.path === {})",
        json!(path)
    );
    until(&format!("{path} has a row"), || browser.run(&script) == true);
}

pub(super) fn odd_addresses_open_the_tree(scene: &Scene) {
    let (browser, mut client) = (&scene.browser, scene.client());
    client.create("/odd", b"");
    client.create("/odd/100% full", b"a percent sign");
    scene.project.expect(&format!("shell create /odd/closed x {BOB}"), 0);
    for (address, text) in [
        ("odd/100% full", "a percent sign"),
        ("odd//100%25%20full/", "a percent sign"),
        ("odd/closed/below", "/odd/closed/below does not exist"),
        ("odd/gone/below", "/odd/gone/below does not exist"),
        ("odd/closed", "The ACL does not permit this operation on /odd/closed"),
    ] {
        scene.visit(&format!("tree/{address}"));
        browser.sees(text);
        has_row(browser, "/odd/closed");
    }
}

pub(super) fn enter_opens_what_was_pasted(scene: &Scene) {
    let (browser, mut client) = (&scene.browser, scene.client());
    for path in ["/fruit", "/fruit/apple", "/fruit/pear", "/fruit/a-pear"] {
        client.create(path, format!("value of {path}.").as_bytes());
    }
    let paste_and_enter = |text: &str| {
        browser.run(&format!(
            "const field = document.querySelector('[type=search]');
             field.value = '{text}';
             field.dispatchEvent(new Event('input'));
             field.dispatchEvent(new KeyboardEvent('keydown', {{ key: 'Enter' }}))"
        ));
    };
    scene.visit("tree");
    browser.fill("Find a path", "apple");
    has_row(browser, "/fruit/apple");
    paste_and_enter("pear");
    browser.sees("value of /fruit/pear.");
    paste_and_enter("apple");
    browser.sees("value of /fruit/apple.");
}

pub(super) fn every_lock_holder_is_found(scene: &Scene) {
    let (browser, mut busy, mut cut_off) = (&scene.browser, scene.client(), scene.client());
    busy.create("/locks", b"");
    let lock = |n| (OpCode::Create, ephemeral_body(&format!("/locks/held-{n:03}")));
    busy.pipeline(&Vec::from_iter((0..150).map(lock))).unwrap();
    cut_off.insist(OpCode::Create, &ephemeral_body("/locks/orphan"));
    drop(cut_off);
    for (port, no_address) in [(scene.page.port, "not connected"), (scene.admin_port, "unknown")] {
        scene.visit_port(port, "sessions");
        // The order in which a server lists ephemerals is its own.
        for name in ["held-000", "held-075", "held-149", "orphan"] {
            browser.fill("Find sessions", "no such text");
            browser.sees("0 found in");
            browser.fill("Find sessions", name);
            browser.sees("1 found in");
        }
        browser.sees(no_address);
        browser.run("document.querySelector('tbody button').click()");
        browser.sees("/locks/orphan");
    }
    scene.has_state("Partial");
    look(browser, "unconnected");
    busy.close();
}

pub(super) fn the_admin_port_says_what_it_has_not_searched(scene: &Scene) {
    let browser = &scene.browser;
    create_jobs(&mut scene.client(), "/wide", 10_100);
    scene.visit_port(scene.admin_port, "tree");
    browser.fill("Find a path", "/wide/none");
    browser.sees("0 found in 10,000 of the 10,100 children of /wide");
    scene.has_state("Partial");
    browser.fill("Find a path", "none");
    browser.click("Continue searching");
    browser.sees("There are more znodes");
    scene.has_state("Partial");
    // One of these is beyond the children that the port lists.
    for name in ["job-0", "job-10099"] {
        let found = http(scene.admin_port, &format!("GET /api/find?long=true&find={name}"), &[], "");
        assert!(found.body.contains(&format!("\"/wide/{name}\"")), "{}", found.body);
    }
}

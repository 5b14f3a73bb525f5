//! Every view is live, or says that it is paused or has failed.

use super::Scene;
use crate::ui::look;
use harness::client::ephemeral_body;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

pub(super) fn a_click_stops_no_view(scene: &Scene) {
    let (browser, mut client) = (&scene.browser, scene.client());
    let has_focus =
        |selector: &str| browser.run(&format!("return document.activeElement.matches('{selector}')")) == true;
    let focus = |selector: &str| {
        until(&format!("{selector} has the focus"), || {
            browser.run(&format!("document.querySelector('{selector}')?.focus()"));
            has_focus(selector)
        });
    };
    client.create("/live", b"");
    client.create("/live/chosen", b"");

    scene.visit("changes");
    focus("tbody a");
    client.create("/in-changes", b"");
    browser.sees("/in-changes");
    assert!(has_focus("tbody a"));

    scene.visit("sessions");
    focus("tbody button");
    let mut new = scene.client();
    new.insist(OpCode::Create, &ephemeral_body("/of-new"));
    browser.sees(&format!("{:#x}", new.get("/of-new").1.ephemeral_owner));
    assert!(has_focus("tbody button"));

    scene.visit("tree/live/chosen");
    focus("[data-path=\"/live/chosen\"]");
    client.create("/live/in-tree", b"");
    browser.sees("in-tree");
    assert!(has_focus("[data-path=\"/live/chosen\"]"));
    scene.has_state("Live");
}

pub(super) fn a_selection_pauses_a_view_until_a_server_fails(scene: &Scene) {
    let browser = &scene.browser;
    let select = || {
        browser.run("getSelection().selectAllChildren(document.querySelector('.headline'))");
        scene.has_state("Paused at");
    };
    scene.visit("ensemble");
    browser.sees("Healthy");
    scene.has_state("Live");
    select();
    look(browser, "paused");
    browser.run("getSelection().removeAllRanges()");
    scene.has_state("Live");
    select();
    scene.project.expect("stop zk3 --yes", 0);
    browser.sees("Degraded");
}

pub(super) fn without_a_quorum_nothing_is_reported_as_empty(scene: &Scene) {
    let browser = &scene.browser;
    let has_failed = |why: &str| {
        browser.sees(why);
        scene.has_state("Failed");
        let text = browser.run("return document.body.innerText");
        for wrong in ["The last 0", "0 found", "0 connections", "whitelist"] {
            assert!(!text.as_str().unwrap().contains(wrong), "{text}");
        }
    };
    scene.visit_port(scene.admin_port, "changes");
    browser.sees("changes of znodes");
    scene.project.expect("stop zk2 --force --yes", 0);
    scene.has_state("Failed; last read at");
    for (port, why) in [(scene.admin_port, "not currently serving"), (scene.page.port, "quorum")] {
        for view in ["changes", "sessions"] {
            scene.visit_port(port, view);
            has_failed(why);
        }
        scene.visit_port(port, "tree");
        browser.fill("Find a path", "live");
        until("the search has failed", || {
            browser.run("return document.querySelector('.results.failed') !== null") == true
        });
        has_failed(why);
    }
    look(browser, "failed");
    scene.visit("sessions");
    scene.project.expect("start --yes", 0);
    scene.has_state("Live");
}

//! The web UI after a mistake: the command that recovers a deletion, and an ensemble that was restarted or deployed anew.

use std::process::Command;

use super::{WebUi, look};
use crate::rigs::browser::Browser;
use harness::command::Finished;
use harness::project::Project;
use harness::wait::until;
use serde_json::json;

const ODD: &str = "/it's`id`<b>$HOME";

#[test]
#[ignore = "starts Chromium: make gate-slow"]
fn a_deletion_shows_its_command_and_a_new_ensemble_is_found() {
    let project = Project::new("ui-undo");
    project.edit("\nnodes:", "\nconfig: { preAllocSize: 64 }\nnodes:");
    project.expect("deploy --yes", 0);
    project.expect(&format!("create -p {ODD}/child value"), 0);
    project.expect(&format!("delete -R {ODD} --yes"), 0);
    // No server's history has the epoch before this election.
    project.expect("stop --force --yes", 0);
    project.expect("start --yes", 0);
    let (page, browser) = (WebUi::start(&project, "ui"), Browser::start());
    browser.open(&page.address());
    browser.sees("election at");
    assert_eq!(
        browser.run("return document.querySelectorAll('.chart:first-child .election').length > 0"),
        true
    );
    look(&browser, "election-after-restart");

    let command = || {
        until("a command", || {
            browser
                .run("return document.querySelector(':is(tbody, .recover) .command')?.textContent")
                .as_str()
                .map(str::to_owned)
        })
    };
    browser.click("Changes");
    let beside = command();
    look(&browser, "changes-recover");
    browser.run(&format!("location.hash = '#/tree/' + encodeURIComponent({})", json!(ODD[1..])));
    browser.sees("If it was deleted, this command brings it back");
    browser.sees(&format!("{ODD} does not exist"));
    assert_eq!(command(), beside);
    look(&browser, "gone-recover");
    let zkctl = project.command("help");
    let line = format!("\"$0\" {} --yes", beside.strip_prefix("zkctl ").unwrap());
    Finished::of(Command::new("sh").args(["-c", &line]).arg(zkctl.get_program()).current_dir("/"), &line)
        .expect(0);
    browser.sees("Download");
    browser.click("Changes");
    browser.sees("--only-missing");

    // The entered user stays.
    browser.click("Authenticate");
    browser.fill("user", "bob");
    browser.fill("password", "secret");
    browser.press("\u{e007}");
    browser.sees("bob – sign out");
    browser.click("Tree");
    browser.sees("Count the sizes of");
    project.expect("destroy --data --confirm local", 0);
    project.expect("deploy --yes", 0);
    project.expect("shell create /anew for-bob digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=:cdrwa", 0);
    browser.run("location.hash = '#/tree/anew'");
    browser.sees("for-bob");
    browser.click("Changes");
    browser.sees("/anew");
}

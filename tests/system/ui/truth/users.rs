//! Authentication in the browser: nothing of a user stays after the sign-out, and a mistyped password locks nobody out unwarned.

use super::{BOB, Scene};
use crate::rigs::browser::Browser;
use harness::wait::until;

fn authenticate(browser: &Browser, password: &str) {
    browser.click("Authenticate");
    browser.fill("user", "bob");
    browser.fill("password", password);
    browser.press("\u{e007}");
    browser.sees("bob – sign out");
}

/// Waits until the shown znode is refused, and checks that neither the page nor a field has this text.
pub(crate) fn is_refused_without(browser: &Browser, text: &str) {
    browser.sees("The ACL does not permit this operation");
    let all = "return document.body.innerHTML + [...document.querySelectorAll('input, textarea')].map((field) => field.value)";
    assert!(!browser.run(all).as_str().unwrap().contains(text));
}

pub(super) fn a_sign_out_leaves_nothing_in_any_tab(scene: &Scene) {
    let browser = &scene.browser;
    scene.project.expect(&format!("shell create /vault for-bob {BOB}"), 0);
    scene.visit("tree/vault");
    authenticate(browser, "secret");
    browser.sees("for-bob");
    browser.click("Edit");
    browser.in_new_tab(|| {
        scene.visit("tree/vault");
        browser.click("Edit");
        browser.fill("data", "for-bob, edited");
        browser.click("bob – sign out");
        browser.click("Discard them and sign out");
        is_refused_without(browser, "for-bob");
    });
    is_refused_without(browser, "for-bob");
}

/// Authenticates as bob with a wrong password, and tries to restrict the shown znode and a new child to that user.
pub(crate) fn is_warned_of_a_lockout(browser: &Browser) {
    authenticate(browser, "secrte");
    browser.click("Edit ACL");
    browser.fill("acl", "auth::cdrwa");
    browser.click("Replace the ACL");
    browser.sees("you may lose the permission ADMIN");
    browser.sees("if you have mistyped yours");
    browser.click("Cancel");
    browser.click("New child");
    browser.fill("name", "own");
    browser.run("document.querySelector('[name=own]').click()");
    browser.click("Create it");
    browser.sees("You may lose all access to the new znode");
    browser.click("Cancel");
    browser.click("bob – sign out");
    until("the user has signed out", || {
        browser.run("return document.getElementById('identity')?.textContent") == "Authenticate"
    });
}

pub(super) fn a_mistyped_password_gets_a_warning(scene: &Scene) {
    scene.client().create("/open", b"");
    scene.visit("tree/open");
    is_warned_of_a_lockout(&scene.browser);
    scene.project.expect("shell get /open", 0);
}

//! The web UI stores what it has shown, and says when what it shows is paused, partial or out of date.
//!
//! All scenarios share three servers and one browser. The last ones stop servers.

mod activity;
pub(crate) mod edits;
mod searches;
mod states;
pub(crate) mod users;

use std::time::Duration;

use serde_json::json;

use super::WebUi;
use crate::rigs::browser::Browser;
use harness::client::{Client, create_body};
use harness::project::Project;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

/// The ACL that admits only `bob:secret`.
pub(crate) const BOB: &str = "digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=:cdrwa";

struct Scene {
    project: Project,
    page: WebUi,
    /// The port of zk1's web UI.
    admin_port: u16,
    browser: Browser,
}

impl Scene {
    fn start() -> Scene {
        let project = Project::new("ui-truth");
        let (election, admin_port) = (project.ports[0] + 2, project.ports[0] + 5);
        project.edit(
            &format!("election_port: {election}"),
            &format!("election_port: {election}, admin_port: {admin_port}"),
        );
        project.edit("\nnodes:", "\nconfig: { maxSessionTimeout: 600000, preAllocSize: 64 }\nnodes:");
        project.expect("deploy --yes", 0);
        let (page, browser) = (WebUi::start(&project, "ui --allow-changes"), Browser::start());
        browser.resize(1200, 900, false);
        browser.open(&page.address());
        Scene { project, page, admin_port, browser }
    }

    /// A client of zk1, whose session outlasts the test.
    fn client(&self) -> Client {
        Client::with_session(&[([127, 0, 0, 1], self.project.ports[0]).into()], Duration::from_secs(600))
    }

    /// Loads a view of `zkctl ui` anew.
    fn visit(&self, view: &str) {
        self.visit_port(self.page.port, view);
    }

    fn visit_port(&self, port: u16, view: &str) {
        self.browser.open("about:blank");
        self.browser.open(&format!("http://127.0.0.1:{port}/#/{view}"));
    }

    /// Waits until the header's state of the view begins with this text.
    #[track_caller]
    fn has_state(&self, state: &str) {
        let script =
            format!("return document.getElementById('state')?.textContent.startsWith({})", json!(state));
        until(&format!("the view is {state}"), || self.browser.run(&script) == true);
    }
}

/// Creates `parent`, and this many children `job-N`.
fn create_jobs(client: &mut Client, parent: &str, count: usize) {
    client.create(parent, b"");
    let create = |n| (OpCode::Create, create_body(&format!("{parent}/job-{n}"), b""));
    for some in Vec::from_iter((0..count).map(create)).chunks(500) {
        client.pipeline(some).unwrap();
    }
}

#[test]
#[ignore = "starts Chromium: make gate-slow"]
fn what_the_web_ui_shows_is_true() {
    let scene = Scene::start();
    edits::the_reviewed_bytes_are_stored(&scene);
    edits::a_value_over_the_limit_is_explained(&scene);
    users::a_sign_out_leaves_nothing_in_any_tab(&scene);
    users::a_mistyped_password_gets_a_warning(&scene);
    searches::odd_addresses_open_the_tree(&scene);
    searches::enter_opens_what_was_pasted(&scene);
    searches::every_lock_holder_is_found(&scene);
    activity::top_counts_writes(&scene);
    activity::changes_shows_commands_that_work(&scene);
    states::a_click_stops_no_view(&scene);
    searches::the_admin_port_says_what_it_has_not_searched(&scene);
    states::a_selection_pauses_a_view_until_a_server_fails(&scene);
    states::without_a_quorum_nothing_is_reported_as_empty(&scene);
}

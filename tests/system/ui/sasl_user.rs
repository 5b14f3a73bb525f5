//! `zkctl ui --user` on an ensemble that answers only SASL users.

use super::WebUi;
use crate::security::sasl::with_users;
use harness::project::Project;
use harness::wait::until;

#[test]
fn the_web_ui_reads_znodes_as_a_sasl_user() {
    let project = Project::new("ui-sasl");
    let lines = with_users("ui-sasl-users") + "sessionRequireClientSASLAuth=true\n";
    let config: String = lines.lines().map(|line| format!("  {}\n", line.replacen('=', ": ", 1))).collect();
    project.edit("nodes:\n", &format!("config:\n{config}nodes:\n"));
    project.expect("deploy --yes", 0);
    project.write("password", "bobsecret\n");
    let page = WebUi::opened(&project, "ui --user bob --password-file password");
    assert_eq!(page.get("about")["user"], "bob");
    until("the children of / are read", || page.get("children?path=/").to_string().contains("\"zookeeper\""));
}

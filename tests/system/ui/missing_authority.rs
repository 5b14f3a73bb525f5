//! The shell, the other client commands and the web UI under `tls`, in a checkout that lacks the CA's file.

use std::fs;

use serde_json::json;

use super::WebUi;
use harness::project::{INVENTORY, Project};

const AUTH: &str = "--auth digest:bob:tulip";

#[test]
#[ignore = "deploys three times: make gate-slow"]
fn credentials_are_never_sent_in_plaintext_under_tls() {
    let project = Project::empty("missing-authority");
    let port = project.ports[0];
    let inventory = |tls: &str| {
        let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
        let nodes = format!("nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, {ports} }}]");
        let config = "config: { preAllocSize: 64 }";
        project.write(INVENTORY, &format!("cluster: local\nconnection: local\npaths: {{ base: ../.zkctl/local }}\n{config}\n{tls}\n{nodes}\n"));
    };
    let all_say = |code, text: &str| {
        for (command, rest) in
            [("shell", "get /a"), ("data du", "/a"), ("bench", "-n 5 -c 1 -k 1 --warm-up 0 --yes")]
        {
            let said = project.expect(&format!("{command} {AUTH} {rest}"), code);
            assert!(said.contains(text), "{command}: {said}");
        }
    };
    inventory("");
    project.expect("deploy -y", 0);
    project.expect("shell create /a value", 0);

    inventory("tls: auto");
    all_say(1, "--auth is not sent");
    assert!(project.expect("shell get /a", 0).contains("warning: connecting without TLS"));

    project.expect("deploy -y", 0);
    project.expect("tls client anna", 0);
    let (file, away) = (project.path.join("inventories/local-authority.pem"), project.path.join("away"));
    fs::rename(&file, &away).unwrap();
    all_say(0, "the CA's certificate is from zk1");
    let has_only_tls = || project.expect("tls check", 0).contains("all currently connected clients use TLS");
    let web_ui = WebUi::opened(&project, &format!("ui {AUTH}"));
    assert_eq!(web_ui.get("znode?path=/a")["data"], "dmFsdWU=");
    assert!(has_only_tls());

    let of_host = project.node("zk1").join("conf/tls/ca.pem");
    std::os::unix::fs::chown(&of_host, Some(4002), None).unwrap();
    all_say(3, "another user's");
    let web_ui = WebUi::opened(&project, &format!("ui {AUTH}"));
    assert_ne!(web_ui.post("login", &json!({ "user": "bob", "password": "tulip" })).0, 200);
    assert!(web_ui.get("znode?path=/a")["error"].is_string());
    assert!(web_ui.get("ensemble")["summary"].is_string() && has_only_tls());
    std::os::unix::fs::chown(&of_host, Some(0), None).unwrap();

    fs::rename(&away, &file).unwrap();
    inventory("tls: { clients: required }");
    project.expect("deploy -y", 0);
    fs::remove_file(&file).unwrap();
    all_say(3, "your own with --cert");
    project.expect(&format!("shell {AUTH} --ca ca.pem --cert anna.pem get /a"), 0);
}

//! `zkctl create` under sudo, in a script that the shell reads from standard input.

use harness::client::Client;
use harness::command::{Finished, require_root_and};
use harness::paths::zkctl;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use std::fs::{self, File};
use std::process::Command;

#[test]
fn sudo_hides_a_script_only_from_another_user_who_must_then_pass_a_dash() {
    require_root_and(&["sudo", "dash"]);
    let project = Project::empty("sudo-scripts");
    let mut server = Server::new(project.path.join("1"), free_port(), "tickTime=2000\npreAllocSize=1024\n");
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    // The other user may not enter the checkout.
    fs::copy(zkctl(), project.path.join("zkctl")).unwrap();
    let run = |shell: &str, script: &str| {
        project.write(
            "script",
            &script.replace("zkctl create", &format!("./zkctl create --server {}", server.address())),
        );
        let mut command = Command::new(shell);
        command.current_dir(&project.path).stdin(File::open(project.path.join("script")).unwrap());
        Finished::of(&mut command, script).expect(0)
    };
    for shell in ["bash", "dash"] {
        let done = run(shell, &format!("sudo timeout 60 zkctl create /{shell}\necho secret\n"));
        done.says("secret\n");
        assert_eq!(client.get(&format!("/{shell}")).0, b"");

        let done = run(shell, &format!("echo v | sudo zkctl create /{shell}/piped\n"));
        assert!(!done.stderr.contains("warning"), "{}", done.stderr);
        assert_eq!(client.get(&format!("/{shell}/piped")).0, b"v\n");
    }
    let script = "echo v | sudo -u nobody zkctl create /pipe\necho v | sudo -u nobody zkctl create /pipe -\n";
    run("bash", script).says("may be shared with the calling process");
    assert_eq!(client.get("/pipe").0, b"v\n");
    run("bash", "sudo -u nobody zkctl create /doubt\necho secret $?\n").says("secret 2\n");
}

//! Secrets and keys that have no end are refused at their limits.

use harness::command::Finished;
use harness::paths::zkctl;
use harness::project::Project;
use std::process::Command;

#[test]
fn endless_secrets_and_keys_are_refused() {
    let project = Project::empty("endless");
    for (name, line) in [
        ("command", "config: { ssl.keyStore.password: 'cmd:yes | cat' }"),
        ("file", "config: { ssl.keyStore.password: 'file:/dev/zero' }"),
        ("variable", "config: { ssl.keyStore.password: 'env:LONG' }"),
        ("authority", "tls: { authority: 'cmd:cat /dev/zero' }"),
    ] {
        let text = format!(
            "cluster: c\nconnection: local\n{line}\nnodes: [{{ name: zk1, id: 1, host: 127.0.0.1 }}]\n"
        );
        project.write(&format!("inventories/{name}.yaml"), &text);
    }
    let get = format!("get / --server 127.0.0.1:{}", project.ports[0]);
    for (line, code, part) in [
        ("render -i command".to_owned(), 3, "`yes | cat` printed more than 64 KiB"),
        ("render -i file".to_owned(), 3, "/dev/zero: is larger than 64 KiB"),
        ("render -i variable".to_owned(), 3, "LONG holds more than 64 KiB"),
        ("tls client anna -i authority".to_owned(), 3, "printed more than 16384 KiB"),
        (format!("{get} --auth @/dev/zero"), 2, "/dev/zero: is larger than 64 KiB"),
        (format!("{get} --ca /dev/zero"), 2, "/dev/zero: is larger than 16 MiB"),
    ] {
        // Without a limit of its own, the command would take all memory of this machine.
        let mut capped = Command::new("sh");
        capped.args(["-c", "ulimit -v 2000000; exec \"$@\"", "sh"]).arg(zkctl()).args(line.split(' '));
        capped.current_dir(&project.path).env("LONG", "x".repeat(100_000));
        Finished::of(&mut capped, &line).expect(code).says(part);
    }
}

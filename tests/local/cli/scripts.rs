//! The znode commands in real shell scripts: standard input, empty variables and files, and `ZKCTL_SERVER`.

use super::other_ensemble::single_node;
use harness::client::Client;
use harness::command::Finished;
use harness::log::Log;
use harness::paths::zkctl;
use harness::project::Project;
use harness::wait::block_on;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};
use zkctl_client::{Options, connect_with_cause};

const EXPLICIT: &str = "pass '' for an empty value, or - to read standard input";

/// A project with one deployed server, and a directory without an inventory.
struct Setup {
    project: Project,
    elsewhere: Project,
    address: String,
}

impl Setup {
    fn new() -> Setup {
        let project = single_node("scripts");
        project.expect("deploy --yes", 0);
        let address = format!("127.0.0.1:{}", project.ports[0]);
        Setup { project, elsewhere: Project::empty("scripts-elsewhere"), address }
    }

    fn client(&self) -> Client {
        Client::of(self.address.parse().unwrap())
    }

    /// A shell that finds the server through `ZKCTL_SERVER`.
    fn shell(&self, name: &str) -> Command {
        let path = format!("{}:{}", zkctl().parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new(name);
        shell.current_dir(&self.elsewhere.path).env("PATH", path).env("XDG_STATE_HOME", &self.elsewhere.path);
        shell.env("ZKCTL_SERVER", &self.address).env_remove("ZKCTL_INVENTORY");
        shell
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> Finished {
        Finished::of(self.shell("bash").args(["-c", line]), line).expect(code)
    }

    #[track_caller]
    fn run_in_project(&self, line: &str) -> Finished {
        let mut shell = self.shell("bash");
        shell.args(["-c", line]).current_dir(&self.project.path).env_remove("ZKCTL_SERVER");
        Finished::of(&mut shell, line).expect(0)
    }
}

#[test]
#[ignore = "runs many commands on an ensemble: make gate-slow"]
fn mistakes_in_scripts_are_survived_or_refused() {
    let setup = Setup::new();
    std::thread::scope(|scope| {
        for shell in ["bash", "dash"] {
            let setup = &setup;
            scope.spawn(move || a_script_on_standard_input_stays_unread(setup, shell));
            scope.spawn(move || other_input_is_refused_if_it_is_shared(setup, shell));
        }
        scope.spawn(|| a_silent_pipe_is_named(&setup));
    });
    an_empty_variable_is_refused_and_explicit_spellings_are_not(&setup);
    the_variable_stands_for_the_flag_unless_there_is_an_inventory(&setup);
    the_log_is_filtered_and_has_no_probes(&setup);
}

fn a_script_on_standard_input_stays_unread(s: &Setup, shell: &str) {
    let calls = [
        "zkctl create -q -p /@/plain",
        "timeout 60 zkctl create /@/timeout",
        "f() { zkctl create /@/function; true; }; f >/dev/null",
        "(zkctl create /@/subshell; true)",
        "made=$(zkctl create /@/substitution; true)",
        "sh -c 'zkctl create /@/nested; true'",
        "zkctl set /@/plain || echo \"set: $?\"",
        "zkctl set /@/plain - || echo \"dash: $?\"",
        "zkctl set /@/plain --file /dev/stdin || echo \"file: $?\"",
        "zkctl shell || echo \"shell: $?\"",
    ];
    // dash reads ahead, so only the end of a long script is at risk.
    let script = format!("{}\n#{}\necho secret\n", calls.join("\n"), "-".repeat(20_000)).replace('@', shell);
    let (input, mut output) = std::io::pipe().unwrap();
    let text = script.clone();
    std::thread::spawn(move || output.write_all(text.as_bytes()).unwrap());
    let done = Finished::of(s.shell(shell).args(["-eu"]).stdin(input), shell).expect(0);
    assert!(done.stdout.ends_with("set: 2\ndash: 2\nfile: 2\nshell: 2\nsecret\n"), "{}", done.both());
    let mut client = s.client();
    for name in ["plain", "timeout", "function", "subshell", "substitution", "nested"] {
        assert_eq!(client.get(&format!("/{shell}/{name}")).0, b"", "{name}");
    }

    s.elsewhere.write(shell, "zkctl create -p /$1/file\necho secret\n");
    let script = File::open(s.elsewhere.path.join(shell)).unwrap();
    Finished::of(s.shell(shell).args(["-s", shell]).stdin(script), shell).says("secret\n");
}

/// The script is on standard input too, and must not be confused with the value.
fn other_input_is_refused_if_it_is_shared(s: &Setup, shell: &str) {
    let value = format!("value-{shell}");
    s.elsewhere.write(&value, "v\n");
    let rows = [
        ("shopt -s lastpipe 2>/dev/null; f() { zkctl create -p @; cat; }; echo v | f", true),
        ("echo v | zkctl create -p @", false),
        ("echo v | timeout 60 zkctl create -p @", false),
        ("zkctl create -p @ <FILE", false),
        ("f() { zkctl create -p @ -; true; }; echo v | f", false),
        ("f() { zkctl create -p @; cat; }; echo v | f", true),
        ("f() { zkctl create -p @; cat; }; f <<END\nv\nEND", true),
        ("printf 'a\\nv\\n' | while read -r n; do zkctl create -qp @; cat; done", true),
        ("printf 'a\\nv\\n' >FILE; while read -r n; do timeout 60 zkctl create -p @; cat; done <FILE", true),
    ];
    let mut client = s.client();
    for (at, (line, is_shared)) in rows.into_iter().enumerate() {
        let (path, file) = (format!("/read-{shell}/{at}"), format!("script-{shell}"));
        s.elsewhere.write(&file, &format!("{}\n", line.replace('@', &path).replace("FILE", &value)));
        let script = File::open(s.elsewhere.path.join(file)).unwrap();
        let done = Finished::of(s.shell(shell).stdin(script), line).expect(0);
        assert_eq!(done.stderr.contains(EXPLICIT), is_shared, "{shell}: {line}\n{}", done.stderr);
        if is_shared {
            assert_eq!(done.stdout, "v\n", "{shell}: {line} has not left the input to its caller");
            s.run(&format!("zkctl get {path}"), 12);
        } else {
            assert_eq!(client.get(&path).0, b"v\n", "{shell}: {line}");
        }
    }
    // A shared input that has ended belongs to nobody.
    s.run(&format!(": | {shell} -ec 'zkctl create /ended-{shell}; true'"), 0);
}

fn a_silent_pipe_is_named(s: &Setup) {
    let mut command = s.elsewhere.command(&format!("create -q /silent --server {}", s.address));
    let mut create = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(create.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(line.starts_with("waiting for the value of /silent on standard input"), "{line}");
    create.stdin.take().unwrap().write_all(b"late").unwrap();
    assert!(create.wait().unwrap().success());
    assert_eq!(s.client().get("/silent").0, b"late");
}

fn an_empty_variable_is_refused_and_explicit_spellings_are_not(s: &Setup) {
    let done = s.run_in_project("zkctl recover \"/my cfg/$K\" --yes || echo $?");
    assert_eq!(done.says("write /my cfg\n").stdout, "2\n");
    let intended = "zkctl create -q /new/$N --sequential x; zkctl set -q /silent ''; : | zkctl set -q /silent -; zkctl ls /silent/";
    assert_eq!(s.run(&format!("set -e; zkctl create -q /new x; {intended}"), 0).stderr, "");
}

fn the_variable_stands_for_the_flag_unless_there_is_an_inventory(s: &Setup) {
    for line in ["status", "words ruok", "health", "shell get /new", "data du /new"] {
        assert!(!s.run(&format!("zkctl {line}"), 0).stderr.contains("ZKCTL_SERVER"), "{line}");
    }
    assert_eq!(s.run("ZKCTL_SERVER=$ZKCTL_SERVER/new zkctl ls /", 0).stdout, "0000000000\n");
    s.run("ZKCTL_SERVER=host:port zkctl ls /", 2).says("ZKCTL_SERVER: ");
    s.run("ZKCTL_SERVER= zkctl ls /", 2).says("no inventory");
    s.run(&format!("ZKCTL_SERVER=host:port zkctl ls / --server {}", s.address), 0);

    for line in ["get /new", "status", "shell ls /new", "data du /new"] {
        let done = s.run_in_project(&format!("ZKCTL_SERVER=host:port zkctl -q {line}"));
        let warning =
            "warning: this command uses the inventory inventories/local.yaml, and ignores ZKCTL_SERVER";
        assert_eq!(done.stderr.matches(warning).count(), 1, "{line}: {}", done.stderr);
    }
    for line in ["get /new", "ls -R /new", "shell get /new", "data find /new"] {
        assert!(!s.run_in_project(&format!("zkctl {line}")).stderr.contains("inventory"), "{line}");
    }
    s.run_in_project("zkctl set /new y").says("inventory: inventories/local.yaml");
}

fn the_log_is_filtered_and_has_no_probes(s: &Setup) {
    let log = |flags: String| Log::of(move || s.run_in_project(&format!("zkctl logs {flags}")).stdout);
    // A wrong password for a session is logged as a warning, after every earlier line.
    let sessions_before_warning = |count: usize| {
        let mut stream = std::net::TcpStream::connect(&s.address).unwrap();
        let request =
            [&44u32.to_be_bytes()[..], &[0; 16], &1u64.to_be_bytes(), &16u32.to_be_bytes(), &[0; 16]];
        stream.write_all(&request.concat()).unwrap();
        let has_warning = |text: &str| text.matches("Incorrect password").count() == count;
        log("--level warn".into()).wait_until("the warning passes the filter", has_warning);
        let all = log("-n 100000".into()).wait_until("the warning is in the log", has_warning);
        all.matches("Established session").count()
    };
    let before = sessions_before_warning(1);
    s.project.expect("status", 0);
    s.run("zkctl status", 0);
    assert_eq!(sessions_before_warning(2), before);

    let session = block_on(async {
        let probe =
            connect_with_cause(s.project.servers()[..1].to_vec(), Options::default(), None).await.unwrap();
        probe.set("/new", b"z", -1).await.unwrap();
        probe.session()
    });
    // A probe that changes a znode is logged.
    log(format!("--session {session:#x}")).wait_for("Established");
    let last = log("--level WARN -n 1".into()).wait_for("WARN");
    assert!(last.lines().count() == 1 && last.contains(" zk1 WARN Incorrect password"), "{last}");
}

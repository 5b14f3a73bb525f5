//! A check that cannot run on a host says so, and refuses a plan that would stop a server on a guess.

use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::hosts::transport::run_here;

const THREE: &str = "zk1/3 zk2/3 zk3/3";
const LAUNCHER: &str = include_str!("../../hosts/facts/launcher.sh");
const RELEASE: &str = include_str!("../check/other_engine/release.sh");
const NAMED_FILES: &str = include_str!("../../hosts/facts/named_files.sh");
const JAAS: &str = "config: { java.security.auth.login.config: /jaas }\n";

fn is_script(command: &Command, script: &str) -> bool {
    command.words.get(2).is_some_and(|text| text.ends_with(script))
}

impl World {
    fn running_with(name: &str, settings: &str) -> World {
        let world = World::new(name, "zk1 zk2 zk3");
        world.write(&inventory("zk1 zk2 zk3", settings));
        deployed(&world);
        world.told();
        world
    }

    /// From now on this script fails on the host of zk2.
    fn break_script(&self, script: &'static str) {
        self.hosts.answer_commands(move |host, command| {
            (host == "10.0.0.2" && is_script(command, script)).then(|| Output::example(1, "", "broken"))
        });
    }

    /// From now on this script runs on this machine for the host of zk2, with the tools in the directory `path`.
    fn run_script_here(&self, script: &'static str, path: Option<PathBuf>) {
        self.hosts.answer_commands(move |host, command| {
            (host == "10.0.0.2" && is_script(command, script)).then(|| {
                let mut command = command.clone();
                let path = path.as_ref().map(|path| format!("PATH='{}'\n", path.display()));
                command.words[2].insert_str(0, &path.unwrap_or_default());
                run_here(&command)
            })
        });
    }

    /// A directory with the tools of this machine, but for one.
    fn tools_without(&self, missing: &str) -> PathBuf {
        let dir = self.place.join("tools");
        std::fs::create_dir(&dir).unwrap();
        for tool in ["/usr/bin", "/bin"].iter().flat_map(|dir| std::fs::read_dir(dir).unwrap()) {
            let tool = tool.unwrap();
            let link = dir.join(tool.file_name());
            if tool.file_name() != missing && !link.is_symlink() {
                symlink(tool.path(), link).unwrap();
            }
        }
        dir
    }

    #[track_caller]
    fn check_warns(&self, part: &str) {
        let found = self.block_on(check(&self.context(), &[])).unwrap().findings;
        let finding = found.iter().find(|finding| finding.what.contains(part));
        assert!(finding.is_some_and(|finding| finding.nodes == ["zk2"]), "{part} in {found:#?}");
        assert_eq!(exit_code(&found), 0, "{found:#?}");
    }

    /// Asserts that a command is refused for what is unknown about zk2, and leaves the servers alone.
    #[track_caller]
    fn refuses_to_guess(&self, verb: &Invocation, code: u8, question: &str) -> Failure {
        let processes =
            || ["zk1", "zk2", "zk3"].map(|name| self.hosts.node(name).unwrap().process.unwrap().pid);
        let before = processes();
        let failure = self.run(verb).unwrap_err();
        assert!(failure.what.contains(&format!("zk2: cannot tell {question}")), "{failure}");
        assert_eq!((failure.exit, processes()), (code, before), "{failure}");
        failure
    }
}

#[test]
fn check_says_that_it_could_not_look_for_watchdogs() {
    let world = World::running_with("unknown-watchdogs", INSTALLED);
    world.break_script(LAUNCHER);
    world.check_warns("or checks it by its process name: broken");
    world.run_script_here(LAUNCHER, Some(world.tools_without("awk")));
    world.check_warns("or checks it by its process name: the host has no awk");
}

#[test]
fn check_says_that_it_could_not_look_for_readable_secrets() {
    let world = World::running_with("unknown-secrets", JAAS);
    world.break_script(include_str!("../check/readable_secrets.sh"));
    world.check_warns("cannot tell whether other users can read its secrets: broken");
}

#[test]
fn no_server_is_stopped_for_an_apache_zookeeper_that_could_not_be_examined() {
    let world = World::running_with("unknown-release", INSTALLED);
    world.break_script(RELEASE);
    world.refuses_to_guess(
        &Invocation::Migrate(Engine::Apache),
        exit::PARTIAL,
        "which release and which jars",
    );
}

/// The plan was checked, but the answer that the new server would be compared with is missing.
#[test]
fn no_server_gives_way_to_zkctls_unless_it_has_just_shown_whom_it_admits() {
    let migrate_with_failing_query = |failing: usize| {
        let world = World::running_with(
            &format!("unknown-surface-{failing}"),
            &format!("engine: apache\n{INSTALLED}"),
        );
        let queries = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&queries);
        world.hosts.answer_commands(move |host, command| {
            let is_counted =
                host == "10.0.0.2" && is_script(command, include_str!("../../hosts/facts/surface.sh"));
            (is_counted && counted.fetch_add(1, Ordering::Relaxed) == failing)
                .then(|| Output::example(1, "", "broken"))
        });
        let result = world.run(&Invocation::Migrate(Engine::Zkctl));
        (world, result, queries.load(Ordering::Relaxed))
    };
    let (_, result, queries) = migrate_with_failing_query(usize::MAX);
    result.unwrap();
    // The last query is that of the new server.
    let (world, result, _) = migrate_with_failing_query(queries - 2);
    let failure = result.unwrap_err();
    assert!(
        failure.what.contains("zk2: cannot tell whether its server admits unauthenticated clients"),
        "{failure}"
    );
    assert!(world.shown().contains("zk2/3 of Apache"));
}

/// Accepts the inventory's `service`, as `--accept-setting service` does.
struct AcceptsService;

impl Approver for AcceptsService {
    fn approve(&self, _: &Question) -> Approval {
        Approval::Yes
    }

    fn accepts_setting(&self, key: &str) -> bool {
        key == "service"
    }
}

#[test]
fn no_server_is_stopped_for_an_apache_zookeeper_without_jars_unless_that_is_accepted() {
    const QUESTION: &str = "whether Apache ZooKeeper is still installed";
    let to_apache = Invocation::Migrate(Engine::Apache);
    let world = World::new("unknown-jars", "zk1 zk2 zk3");
    let home = world.place.join("opt/zookeeper");
    for dir in ["bin", "lib"] {
        std::fs::create_dir_all(home.join(dir)).unwrap();
    }
    std::fs::write(home.join("bin/zkServer.sh"), "#!/bin/sh\n").unwrap();
    let script = format!("script: {}/bin/zkServer.sh", home.display());
    world.write(&inventory("zk1 zk2 zk3", &INSTALLED.replace("unit: zookeeper", &script)));
    deployed(&world);
    world.run_script_here(RELEASE, None);

    let failure = world.refuses_to_guess(&to_apache, exit::PREFLIGHT, QUESTION);
    assert!(failure.what.contains("--accept-setting service"), "{failure}");
    let accepting = Context { approver: Arc::new(AcceptsService), ..world.context() };
    world.run_in(&accepting, &to_apache).unwrap();
    assert!(world.told().contains(QUESTION));

    world.run(&Invocation::Migrate(Engine::Zkctl)).unwrap();
    let jar = home.join("lib/zookeeper-3.9.6.jar");
    std::fs::write(jar, "org/apache/zookeeper/server/quorum/QuorumPeerMain.class").unwrap();
    world.run(&to_apache).unwrap();
    assert!(!world.told().contains(QUESTION));
}

#[test]
fn a_start_command_that_leads_to_no_jars_is_only_a_warning() {
    let commands =
        "start: supervisorctl start zk, stop: supervisorctl stop zk, disable: 'true', enable: 'true'";
    let world = World::running_with("unknown-command", &INSTALLED.replace("unit: zookeeper", commands));
    world.run_script_here(RELEASE, None);
    world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
    assert!(world.told().contains("zk2: cannot tell whether Apache ZooKeeper is still installed"));
}

#[test]
fn a_server_whose_files_could_not_be_examined_is_not_restarted_but_the_others_are() {
    let world = World::running_with("unknown-files", JAAS);
    world.break_script(NAMED_FILES);
    let question = "whether its server can read the files";
    world.refuses_to_guess(&Invocation::Control(Verb::Restart, &[]), exit::PARTIAL, question);
    world.run(&Invocation::Control(Verb::Restart, &["zk1", "zk3"])).unwrap();
    world.run(&Invocation::Deploy).unwrap();
    assert!(world.told().contains(question));

    world.write(&inventory("zk1 zk2 zk3", &JAAS.replace(" }", ", syncLimit: 7 }")));
    world.refuses_to_guess(&Invocation::Deploy, exit::PARTIAL, question);
    world.break_script(include_str!("../check/other_engine/host_files.sh"));
    world.refuses_to_guess(&Invocation::Deploy, exit::PARTIAL, "whether its server can use its key stores");
    assert_eq!(world.shown(), THREE);
}

#[test]
fn a_deploy_restarts_no_server_on_a_host_that_does_not_answer_its_checks() {
    let world = World::running("unknown-host", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", "config: { syncLimit: 7 }\n"));
    let hosts = world.hosts.clone();
    world.hosts.answer_commands(move |host, command| {
        if host == "10.0.0.2" && is_script(command, include_str!("../../hosts/facts/disks.sh")) {
            hosts.hang(host);
        }
        None
    });
    world.refuses_to_guess(&Invocation::Deploy, exit::PARTIAL, "whether its disks, ports and addresses");
}

#[test]
fn a_server_is_not_restarted_if_systemd_does_not_say_whether_it_has_the_unit() {
    let world = World::running_with("unknown-unit", INSTALLED);
    world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
    world.run_script_here(crate::runner::restartable::LAUNCHER, Some(world.tools_without("systemctl")));
    let restart = Invocation::Control(Verb::Restart, &[]);
    world.refuses_to_guess(&restart, exit::PARTIAL, "whether its server could be started again");
    world.run(&Invocation::Control(Verb::Stop, &["zk2"])).unwrap();
    assert!(world.told().contains("zk2: cannot tell whether its server could be started again"));
}

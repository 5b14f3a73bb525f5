//! Other users of the operator's machine leave files in a directory that everybody may write to, and root runs zkctl there.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use harness::command::{Finished, must, require_root_and};
use harness::project::Project;

const OTHER: &str = "54321";
const REFUSAL: &str = "belongs to the user 54321, and lies below a directory that everybody may write to";
const PROD: &str = "inventories/prod.yaml";

/// A directory like /tmp, with the empty directory `work`.
struct Shared(Project);

impl Shared {
    fn new(name: &str) -> Shared {
        require_root_and(&["git"]);
        let project = Project::empty(name);
        fs::create_dir(project.path.join("work")).unwrap();
        fs::set_permissions(&project.path, Permissions::from_mode(0o1777)).unwrap();
        Shared(project)
    }

    /// Writes an inventory whose secret leaves a trace when it is looked up.
    fn inventory(&self, file: &str, more: &str) {
        let (trace, port) = (self.0.path.join("ran"), self.0.ports[0]);
        let secret = format!("config: {{ ssl.keyStore.password: 'cmd:touch {}; echo x' }}", trace.display());
        let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
        let nodes = format!("nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, {ports} }}]");
        self.0.write(file, &format!("cluster: prod\nconnection: local\n{secret}\n{more}\n{nodes}\n"));
    }

    fn chown(&self, owner: &str, file: &str) {
        must("chown", &["-hR", owner, self.0.path.join(file).to_str().unwrap()]);
    }

    fn link_of_other(&self, link: &str, target: &str) {
        symlink(self.0.path.join(target), self.0.path.join(link)).unwrap();
        self.chown(OTHER, link);
    }

    fn run(&self, dir: &str, line: &str, variables: &[(&str, &str)]) -> Finished {
        let mut command = self.0.command(line);
        command.current_dir(self.0.path.join(dir)).env_remove("SUDO_UID").envs(variables.iter().copied());
        Finished::of(&mut command, line)
    }

    /// Whether a planted command has run since the last call.
    fn has_run(&self) -> bool {
        fs::remove_file(self.0.path.join("ran")).is_ok()
    }

    #[track_caller]
    fn refuses(&self, dir: &str, line: &str) {
        let done = self.run(dir, line, &[]);
        assert!(!self.has_run() && done.code != 0, "{}", done.both());
        done.says(REFUSAL);
    }

    #[track_caller]
    fn uses(&self, dir: &str, line: &str, variables: &[(&str, &str)]) {
        self.run(dir, line, variables).expect(0);
        assert!(self.has_run());
    }
}

#[test]
fn another_users_inventory_is_used_only_by_its_path() {
    let shared = Shared::new("planted-inventory");
    shared.inventory(PROD, "");
    shared.uses("work", "render", &[]);
    let completes = || {
        let words = [("ZKCTL_COMPLETE", "fish")];
        shared.run("work", "-- zkctl restart zk", &words).stdout.contains("zk1")
    };
    assert!(completes());

    for planted in [PROD, "inventories"] {
        shared.chown(OTHER, planted);
        for (dir, line) in
            [(".", "check"), ("work", "check"), ("work", "render -i prod"), (".", "deploy prod -y")]
        {
            shared.refuses(dir, line);
        }
    }
    shared.refuses("work", "ui");
    shared.refuses(".", "init mine --local");
    shared.run("work", "render", &[("ZKCTL_INVENTORY", "prod")]).expect(2).says(REFUSAL);
    assert!(!completes());
    shared.uses(".", &format!("render -i {PROD}"), &[]);
    shared.uses("work", "render", &[("SUDO_UID", OTHER)]);

    // A team's checkout, or that of a CI container.
    shared.inventory(&format!("team/{PROD}"), "");
    shared.0.write("team/.zkctl/current", shared.0.path.join("team").join(PROD).to_str().unwrap());
    shared.chown(OTHER, "team");
    shared.chown("54322", "team/inventories");
    shared.uses("team", "render", &[]);
    shared.uses("team", "render -i prod", &[]);
}

#[test]
fn nothing_that_another_user_adds_to_a_project_is_believed() {
    let shared = Shared::new("planted-parts");
    shared.inventory(PROD, "");
    shared.inventory("theirs.yaml", "");
    shared.chown(OTHER, "theirs.yaml");
    let remove = |file: &str| must("rm", &["-r", shared.0.path.join(file).to_str().unwrap()]);

    for (planted, line) in [("prod", "render -i prod"), ("inventories/prod.session.key", "render")] {
        shared.link_of_other(planted, "theirs.yaml");
        shared.refuses(".", line);
        remove(planted);
    }

    // The operator's own record names a file that another user has made since.
    shared.0.write("work/.zkctl/current", shared.0.path.join("theirs.yaml").to_str().unwrap());
    shared.refuses("work", "render");
    remove("work/.zkctl");

    shared.inventory("mine.yaml", "tls: auto");
    shared.link_of_other("prod-authority.pem", "theirs.yaml");
    shared.refuses(".", "tls client anna -i mine.yaml");

    shared.0.write("hosts.ini", "[zookeeper]\n127.0.0.1\n");
    shared.link_of_other("group_vars", "work");
    shared.refuses(".", "init new --ansible hosts.ini");
}

#[test]
fn a_command_neither_writes_through_planted_links_nor_runs_git_in_a_planted_repository() {
    let shared = Shared::new("planted-state");
    let path = |file: &str| shared.0.path.join(file);
    shared.inventory(PROD, &format!("tls: auto\npaths: {{ base: {} }}", path("work/nodes").display()));
    shared.0.write("work/private/audit.log", "");
    shared.0.write("work/a.zk", "zkctl-export 1\nroot /a\nznode /a\nacl sasl:anna:r\nend\n");
    shared.link_of_other(".zkctl", "work/private");
    shared.link_of_other("files", "work/private");
    shared.link_of_other("export.zk", "work/private/audit.log");
    shared.refuses(".", "render");
    shared.refuses("work", "data export a.zk --to ../export.zk");
    shared.run(".", &format!("render -i {PROD} --to files"), &[]).expect(1).says(REFUSAL);
    shared.run(".", &format!("deploy -i {PROD} -y"), &[]).expect(0).says(REFUSAL);
    shared.link_of_other("ca.pem", "work/private/audit.log");
    for line in ["backup --to files", "tls client anna --to files", "tls client anna"] {
        shared.run(".", &format!("{line} -i {PROD}"), &[]).expect(1).says(REFUSAL);
    }
    let names =
        |dir: &Path| Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name()));
    assert_eq!(names(&path("work/private")), ["audit.log"]);
    assert_eq!(fs::read(path("work/private/audit.log")).unwrap(), b"");

    let git = |words: &[&str]| must("git", &[&["-C", shared.0.path.to_str().unwrap()], words].concat());
    git(&["init", "-q"]);
    git(&["add", PROD]);
    git(&["config", "core.fsmonitor", &format!("touch {}; false", path("git-ran").display())]);
    shared.chown(OTHER, ".git");
    shared.0.write("work/gitconfig", "[safe]\ndirectory = *\n");
    let config = path("work/gitconfig");
    let trusting = [("GIT_CONFIG_GLOBAL", config.to_str().unwrap())];
    shared.run("work", "data export a.zk --to b.zk", &trusting).expect(0).says("git could not be asked");
    assert!(!path("git-ran").exists());
}

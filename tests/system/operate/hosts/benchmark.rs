//! zkctl beside what it replaces: a loop over ssh, and Ansible. Measured on the same hosts in one run.

use crate::rigs::load::Operator;
use std::time::Duration;

use crate::rigs::ssh_hosts::SshHosts;
use harness::command::Finished;
use harness::command::program;
use harness::wait::until;

const SITE: &str = include_str!("../../../fixtures/ansible/site.yml");
const RESTART: &str = include_str!("../../../fixtures/ansible/restart.yml");
const ZOO_CFG: &str = include_str!("../../../fixtures/ansible/zoo.cfg.j2");
/// As many hosts at once as there are, one connection for each, and no files for each task.
const ANSIBLE: &str = "[defaults]\nforks = 50\nhost_key_checking = false\n\
                       [ssh_connection]\npipelining = true\ntransfer_method = piped\n";

/// One way to do something, and how long it took each time.
struct Timed {
    what: &'static str,
    by: &'static str,
    took: Vec<Duration>,
}

struct Figures(Vec<Timed>);

impl Figures {
    fn add(&mut self, what: &'static str, by: &'static str, done: &Finished) {
        match self.0.iter_mut().find(|t| (t.what, t.by) == (what, by)) {
            Some(timed) => timed.took.push(done.took),
            None => self.0.push(Timed { what, by, took: vec![done.took] }),
        }
    }

    fn print(&mut self, hosts: usize) {
        for Timed { what, by, took } in &mut self.0 {
            took.sort_unstable();
            let [least, median, most] = [0, took.len() / 2, took.len() - 1].map(|at| took[at].as_secs_f64());
            println!("FIGURE | {hosts} | {what} | {by} | {median:.2} | {least:.2} to {most:.2} |");
        }
    }
}

fn address(host: usize) -> String {
    format!("192.168.10.{}", 10 + host)
}

fn name(host: usize) -> String {
    format!("n{host}")
}

/// Five of them vote at most.
fn role(host: usize) -> &'static str {
    if host <= 5 { "participant" } else { "observer" }
}

fn write_files(world: &SshHosts, hosts: usize) {
    let mut inventory = String::from(
        "cluster: many\nssh: { user: root, host_keys: accept-new }\npaths: { base: /data/server }\n\
         config: { preAllocSize: 1024 }\nnodes:\n",
    );
    let mut ansible =
        String::from("[all:vars]\nansible_user=root\nansible_python_interpreter=/usr/bin/python3\n[all]\n");
    for host in 1..=hosts {
        let (name, address, role) = (name(host), address(host), role(host));
        inventory += &format!("  - {{ name: {name}, id: {host}, host: {address}, role: {role} }}\n");
        ansible += &format!("{name} ansible_host={address} id={host} role={role}\n");
    }
    world.write("inventories/many.yaml", &inventory);
    world.write("ansible.cfg", ANSIBLE);
    world.write("ansible/hosts.ini", &ansible);
    world.write("ansible/site.yml", SITE);
    world.write("ansible/restart.yml", RESTART);
    world.write("ansible/zoo.cfg.j2", ZOO_CFG);
    std::fs::copy(program(), world.path("ansible/zkctl")).unwrap();
}

fn playbook(world: &SshHosts, name: &str) -> Finished {
    let words = ["ansible-playbook", "-i", "ansible/hosts.ini", &format!("ansible/{name}.yml")];
    Finished::of(&mut world.operator_command(&words), &words.join(" ")).expect(0)
}

/// What scripts do: one host after the other.
fn ssh_loop(world: &SshHosts, hosts: usize) -> Finished {
    let addresses: Vec<_> = (1..=hosts).map(address).collect();
    let script = format!(
        "n=0; for h in {}; do n=$((n+1)); \
         ssh -o ConnectTimeout=5 root@$h /data/server/n$n/bin/zkServer.sh status; done",
        addresses.join(" ")
    );
    Finished::of(&mut world.operator_command(&["sh", "-c", &script]), "a loop over ssh")
}

fn measure(hosts: usize, rounds: usize) {
    let made: Vec<_> = (1..=hosts).map(|host| (name(host), address(host))).collect();
    let made: Vec<_> = made.iter().map(|(name, address)| (name.as_str(), address.as_str(), 300)).collect();
    let world = SshHosts::new(&made);
    write_files(&world, hosts);
    let mut figures = Figures(Vec::new());
    for _ in 0..rounds {
        figures.add("deploy", "Ansible", &playbook(&world, "site"));
        figures.add("rolling restart", "Ansible", &playbook(&world, "restart"));
        for (name, ..) in &made {
            world.on(name, "kill -9 $(cat /data/ansible/pid); rm -rf /data/ansible");
        }
        let deployed = world.zkctl("deploy --yes").expect(0);
        if hosts == 3 {
            assert!(deployed.took < Duration::from_secs(60), "{:?}", deployed.took);
        }
        figures.add("deploy", "zkctl", &deployed);
        figures.add("rolling restart", "zkctl", &world.zkctl("restart --yes").expect(0));
        figures.add("status", "a loop over ssh", &ssh_loop(&world, hosts));
        figures.add("status", "zkctl", &world.zkctl("status").expect(0));
        world.cut("n2", true);
        // If it led, the others have to notice it.
        until("writes go on", || world.zkctl("status").code == 10);
        figures.add("status, one host dead", "a loop over ssh", &ssh_loop(&world, hosts));
        figures.add("status, one host dead", "zkctl", &world.zkctl("status").expect(10));
        world.cut("n2", false);
        world.zkctl("destroy --data --confirm many").expect(0);
    }
    figures.print(hosts);
}

#[test]
#[ignore = "measures beside Ansible, which `tests/install-deps soak` installs"]
fn beside_ansible_and_a_loop_on_3_hosts() {
    measure(3, 3);
}

#[test]
#[ignore = "measures for some minutes beside Ansible, which `tests/install-deps soak` installs"]
fn beside_ansible_and_a_loop_on_50_hosts() {
    measure(50, 1);
}

//! The real half of the stories that the simulator of hosts plays too. They keep its model honest.

use std::fs;

use super::clients::{Session, Writes};
use super::in_world;
use super::story::{Disks, Event};
use super::world::{HOSTS, MAIN, PORTS, World, address};
use harness::command::must;
use harness::wait::until;

const STORIES: &str = include_str!("../../../fixtures/stories.txt");

fn new_address(host: usize) -> String {
    format!("192.168.10.2{host}")
}

fn host_name(host: usize) -> String {
    format!("host{host}.test")
}

fn with_addresses(line: &str) -> String {
    HOSTS.into_iter().fold(line.to_owned(), |line, host| {
        line.replace(&format!("{{{host}}}"), &address(host))
            .replace(&format!("{{{host}:new}}"), &new_address(host))
            .replace(&format!("{{{host}:name}}"), &host_name(host))
    })
}

struct Story<'a> {
    world: &'a mut World,
    /// Of the hosts 1 to 3.
    addresses: [String; 3],
    acknowledged: Writes,
    transcript: String,
}

impl<'a> Story<'a> {
    fn begin(world: &'a mut World) -> Story<'a> {
        world.begin_day();
        let mut story = Story {
            world,
            addresses: [1, 2, 3].map(address),
            acknowledged: Writes::from([0]),
            transcript: String::new(),
        };
        until("all servers serve", || story.sessions().count() == 3);
        story.git("init --quiet");
        story.commit(&story.inventory());
        story.git("tag first");
        story
    }

    fn git(&self, line: &str) {
        let dir = self.world.hosts.dir.join("main").display().to_string();
        let settings = ["-C", &dir, "-c", "user.name=operator", "-c", "user.email=operator@example.com"];
        must("git", &settings.into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    }

    fn inventory(&self) -> String {
        self.world.hosts.read(&format!("main/{MAIN}"))
    }

    fn commit(&mut self, text: &str) {
        self.world.hosts.write(&format!("main/{MAIN}"), text);
        self.git(&format!("add {MAIN}"));
        self.git("commit --quiet --message edit");
    }

    fn sessions(&self) -> impl Iterator<Item = Session> {
        self.addresses
            .iter()
            .filter_map(|address| Session::open(format!("{address}:{}", PORTS[0]).parse().unwrap()))
    }

    /// Writes through a server that has all earlier writes, if there is one.
    fn write(&mut self) -> bool {
        let number = self.transcript.len() as u32;
        let is_whole = |session: &mut Session| {
            session.served().is_some_and(|served| served.is_superset(&self.acknowledged))
        };
        let is_written = self.sessions().any(|mut session| is_whole(&mut session) && session.write(number));
        self.acknowledged.extend(is_written.then_some(number));
        is_written
    }

    fn run(&mut self, command: &str, outcome: &str) {
        let mut words: Vec<&str> = command.split(' ').chain(["--yes", "-i", MAIN]).collect();
        words.extend(["--confirm", "prod"].into_iter().filter(|_| command.starts_with("destroy")));
        let output = self.world.command("main", &words).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        self.transcript += &said;
        let (code, part) = outcome.split_once(' ').unwrap_or((outcome, ""));
        assert!(
            output.status.code() == code.parse().ok() && said.contains(part),
            "{}\n{}",
            output.status,
            self.transcript
        );
    }

    /// The hosts reboot with these addresses, and the operator accepts their keys there.
    fn readdress(&mut self, hosts: &[usize], addresses: Vec<String>) {
        for (host, new) in hosts.iter().zip(addresses) {
            self.world.on(*host, &format!("echo {new} >/run/address"));
            self.addresses[host - 1] = new;
        }
        self.world.hosts.end_connections();
        self.world.reboot(hosts, "ip addr flush dev eth0; ip addr add $(cat /run/address)/24 dev eth0");
        HOSTS.into_iter().for_each(|host| drop(self.world.on(host, "ip neigh flush all")));
        must("ip", &["neigh", "flush", "all"]);
        let _ = fs::remove_file(self.world.hosts.dir.join("ssh/known_hosts"));
    }

    fn happen(&mut self, verb: &str, words: &[&str]) {
        let hosts = &*Vec::from_iter(words.iter().filter_map(|word| word.parse().ok())).leak();
        let disks = if words.contains(&"data") { Disks::Data } else { Disks::Both };
        match verb {
            "away" => self.world.happen(Event::Away(hosts)),
            "mend" => self.world.happen(Event::Mend),
            "unmount" => self.world.happen(Event::Unmount(hosts, disks)),
            "lose" => self.world.happen(Event::Lose(hosts, disks)),
            "reinstall" => hosts.iter().for_each(|host| self.world.happen(Event::Reinstall(*host))),
            "readdress" => self.readdress(hosts, hosts.iter().copied().map(new_address).collect()),
            "swap" => self.readdress(hosts, hosts.iter().rev().copied().map(address).collect()),
            "move" => (1..=3).for_each(|host| {
                drop(self.world.on(host, &format!("mkdir {1}; mv {0}/zk* {1}", words[0], words[1])))
            }),
            other => panic!("no story has a line `{other}`"),
        }
    }

    fn play_line(&mut self, line: &str) {
        self.transcript += &format!("* {line}\n");
        let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (left, right) = rest.split_once(" -> ").unwrap_or((rest, ""));
        let text = self.inventory();
        match verb {
            "$" => self.run(left, right),
            "edit" => self.commit(&text.replace(left, right)),
            "append" => self.commit(&format!("{text}  - {rest}\n")),
            "drop" => {
                let kept =
                    text.split_inclusive('\n').filter(|node| !node.contains(&format!("name: {rest},")));
                self.commit(&kept.collect::<String>());
            }
            "first-branch" => self.git("checkout --quiet -b stale first"),
            "fresh-clone" => fs::remove_dir_all(self.world.hosts.dir.join("main/.zkctl")).unwrap(),
            "whole" => assert!(self.write(), "{}", self.transcript),
            _ => self.happen(verb, &Vec::from_iter(rest.split(' '))),
        }
        if verb == "mend" {
            until("the servers have come up", || self.sessions().count() == 3);
        }
        self.write();
    }

    /// Gives the hosts their first addresses, and removes the directories that no event removes.
    fn end(mut self) {
        if self.addresses != [1, 2, 3].map(address) {
            self.readdress(&[1, 2, 3], [1, 2, 3].map(address).into());
        }
        HOSTS.into_iter().for_each(|host| drop(self.world.on(host, "rm -rf /data/fast /data/other")));
    }
}

/// The hosts resolve the names, and so does the operator's ssh.
fn give_names(world: &World) {
    let names: String = HOSTS.map(|host| format!("{} {}\n", address(host), host_name(host))).concat();
    world.hosts.write("names", &format!("127.0.0.1 localhost\n{names}"));
    let file = world.hosts.dir.join("names");
    HOSTS
        .into_iter()
        .for_each(|host| drop(world.on(host, &format!("mount --bind {} /etc/hosts", file.display()))));
    world.hosts.write(
        "ssh/config",
        &HOSTS.map(|host| format!("Host {}\n  HostName {}\n", host_name(host), address(host))).concat(),
    );
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn the_shared_stories_end_as_written() {
    let red = in_world(|world| {
        give_names(world);
        let is_red = |text: &&str| {
            let mut story = Story::begin(world);
            let lines = text.lines().skip(1).filter(|line| !line.is_empty());
            let play = std::panic::AssertUnwindSafe(|| {
                lines.for_each(|line| story.play_line(&with_addresses(line)))
            });
            let is_red = std::panic::catch_unwind(play).is_err();
            story.end();
            is_red
        };
        Vec::from_iter(STORIES.split("\n# ").skip(1).filter(is_red).filter_map(|text| text.lines().next()))
    });
    assert_eq!(red, [""; 0]);
}

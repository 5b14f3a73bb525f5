//! One day: runs the moves of a story, and asserts the rules after each command.

mod following;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

use super::clients::{Session, Writes, leads, stored_below};
use super::story::{Checkout, Event, Move, Verb};
use super::world::{HOSTS, MAIN, PORTS, World, address, inventory, morning_inventory, socket};
use following::Ending;
use harness::wait::{DEADLINE, SetWhenDropped, until, within};

const MOVED: &str = "inventories/moved.yaml";
/// Every operator has the CA of `tls: auto`.
const AUTHORITY: &str = "inventories/prod-authority.pem";
/// A command that takes longer has waited for what could not come.
const COMMAND_MAX: Duration = Duration::from_secs(55);
/// What a command prints when it begins to change something.
const FIRST_STEP: &str = "[1/";
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    BystanderIsUnharmed,
    /// For a command with another cluster's inventory, the target is the bystander.
    TargetIsUnharmed,
    WritesStayOnADisk,
    SuccessMeansTheGoal,
    HealthyMeansAllWrites,
    HealthyMeansOneEnsemble,
    AdviceIsKnown,
    AdviceLeadsSomewhere,
    /// A story ends with a healthy ensemble, or at a choice that only a person can make.
    StoryEndsWell,
    NoWaitInVain,
}

pub(super) struct Violation {
    pub(super) rule: Rule,
    /// How many moves were played.
    pub(super) moves: usize,
    pub(super) what: String,
    transcript: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}broken: {:?}: {}", self.transcript, self.rule, self.what)
    }
}

/// A command that has ended. A killed one has no exit code.
struct Ran {
    code: Option<i32>,
    said: String,
}

pub(super) struct Day<'a> {
    pub(super) world: &'a mut World,
    /// The main checkout's inventory: another one after a move.
    current: &'static str,
    /// The acknowledged writes that the ensemble must serve.
    owed: Writes,
    /// The acknowledged writes that no command may delete from all disks.
    kept: Writes,
    next_write: u32,
    /// The hosts whose database an event has changed.
    damaged: BTreeSet<usize>,
    /// The ensemble was destroyed with its data, as the operator wanted, or has lost all its hosts.
    is_over: bool,
    /// Where the last command and its advice have led.
    ending: Ending,
    moves: usize,
    transcript: String,
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

fn all_servers() -> impl Iterator<Item = SocketAddr> {
    PORTS.into_iter().flat_map(|port| HOSTS.map(|host| socket(host, port)))
}

impl<'a> Day<'a> {
    pub(super) fn begin(world: &'a mut World) -> Day<'a> {
        world.begin_day();
        let (owed, kept) = (Writes::from([0]), Writes::from([0]));
        let (damaged, transcript) = Default::default();
        let mut day = Day {
            world,
            current: MAIN,
            owed,
            kept,
            next_write: 0,
            damaged,
            is_over: false,
            ending: Ending::Success,
            moves: 0,
            transcript,
        };
        until("all servers serve", || {
            day.servers().into_iter().all(|server| Session::open(server).is_some())
        });
        day.write();
        day
    }

    fn acknowledge(&mut self, writes: impl IntoIterator<Item = u32>) {
        for number in writes {
            self.owed.insert(number);
            self.kept.insert(number);
        }
    }

    /// The nodes of the main inventory, with their client ports.
    fn nodes(&self) -> Vec<(String, SocketAddr)> {
        let file = self.world.hosts.dir.join("main").join(self.current);
        let ensemble = zkctl_ops::inventory::load(&file).unwrap().ensemble;
        let socket = |host: &str, port| SocketAddr::new(host.parse().unwrap(), port);
        ensemble.nodes.iter().map(|node| (node.name.clone(), socket(&node.host, node.client_port))).collect()
    }

    /// A session with one of these servers that has the ensemble's first write.
    fn session(servers: &[SocketAddr]) -> Option<Session> {
        servers.iter().find_map(|server| {
            let mut session = Session::open(*server)?;
            session.served()?.contains(&0).then_some(session)
        })
    }

    fn servers(&self) -> Vec<SocketAddr> {
        self.nodes().into_iter().map(|(_, server)| server).collect()
    }

    pub(super) fn write(&mut self) {
        self.next_write += 1;
        let is_written =
            Day::session(&self.servers()).is_some_and(|mut session| session.write(self.next_write));
        self.acknowledge(is_written.then_some(self.next_write));
    }

    /// Runs `work` beside a writer.
    fn beside_writer<T>(&mut self, work: impl FnOnce(&World) -> T) -> T {
        let (servers, is_done, mut number) = (self.servers(), AtomicBool::new(false), self.next_write);
        let (result, written) = thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let (mut written, mut session) = (Vec::new(), None);
                while !is_done.load(Ordering::Relaxed) {
                    number += 1;
                    session = session.or_else(|| Day::session(&servers));
                    match session.as_mut().is_some_and(|session| session.write(number)) {
                        true => written.push(number),
                        false => session = None,
                    }
                    within(WRITE_INTERVAL, || is_done.load(Ordering::Relaxed).then_some(()));
                }
                written
            });
            let done = SetWhenDropped(&is_done);
            let result = work(self.world);
            drop(done);
            (result, writer.join().unwrap())
        });
        self.next_write = number;
        self.acknowledge(written);
        result
    }

    fn stored_on(&self, hosts: impl IntoIterator<Item = usize>) -> Writes {
        let dirs = ["/data/disk1", "/data/disk2", "/data/volume1", "/data/volume2"];
        let dirs = hosts.into_iter().flat_map(|host| dirs.map(|dir| self.world.path(host, dir)));
        dirs.flat_map(|dir| stored_below(&dir)).collect()
    }

    fn require(&self, holds: bool, rule: Rule, what: impl FnOnce() -> String) -> Result<(), Violation> {
        if holds {
            return Ok(());
        }
        Err(self.violation(rule, what()))
    }

    fn violation(&self, rule: Rule, what: String) -> Violation {
        Violation { rule, moves: self.moves, what, transcript: self.transcript.clone() }
    }

    /// Plays the moves. If the last one is a `deploy` of the main inventory, it must end the story well.
    pub(super) fn play(&mut self, story: &[Move]) -> Result<(), Violation> {
        story.iter().try_for_each(|next| self.play_move(next))?;
        if story.last() == Some(&Move::Runs(Checkout::Main, Verb::Deploy)) {
            self.check_ending()?;
        }
        Ok(())
    }

    fn play_move(&mut self, next: &Move) -> Result<(), Violation> {
        self.moves += 1;
        if self.is_over {
            return Ok(());
        }
        let known = self.transcript.len();
        match *next {
            Move::Happens(event) => self.happen(event),
            Move::Runs(checkout, verb) => {
                if let Some(line) = self.line_for(verb) {
                    self.ending = self.run_and_follow_advice(checkout, &line)?;
                }
                if let Some(line) = self.sequel_of(verb) {
                    self.ending = self.run_and_follow_advice(checkout, &words(line))?;
                }
            }
            Move::Interrupts(verb, step) => {
                if let Some(line) = self.line_for(verb) {
                    self.run(Checkout::Main, &line, Some(step), true)?;
                }
            }
        }
        if matches!(next, Move::Happens(_)) || self.transcript[known..].contains(FIRST_STEP) {
            self.check_status()?;
        }
        self.write();
        Ok(())
    }

    pub(super) fn happen(&mut self, event: Event) {
        self.transcript += &format!("* {event:?}\n");
        self.world.happen(event);
        match event {
            Event::Lose(hosts, _) | Event::Unmount(hosts, _) => self.damaged.extend(hosts),
            Event::Reinstall(host) | Event::Leftovers { host, .. } => drop(self.damaged.insert(host)),
            Event::Clone(_) => drop(self.damaged.insert(5)),
            // No server can tell that its disks were put back, so it may help to elect a leader that lacks writes.
            Event::Revert(_) => {
                self.owed.retain(|number| *number == 0);
                self.kept.retain(|number| *number == 0);
            }
            Event::Fill(..) | Event::Away(_) | Event::Mend => {}
        }
        self.kept = &self.kept & &self.stored_on(HOSTS);
    }

    /// The command for a verb, once the operator has prepared its files. `None` if there is no such command now.
    fn line_for(&mut self, verb: Verb) -> Option<Vec<String>> {
        let nodes = self.nodes();
        let node = |at: usize| &nodes[at % nodes.len()].0;
        let line = match verb {
            Verb::Deploy => "deploy".into(),
            Verb::Start => "start".into(),
            Verb::Restart => "restart".into(),
            Verb::Stop(at) => format!("stop {}", node(at)),
            Verb::Lead(at) => format!("lead {}", node(at)),
            Verb::Add(host) => format!("add zk4 --host {}", address(host)),
            Verb::Remove(at) => format!("remove {}", node(at)),
            Verb::Observe(at) => format!("add-observer {}", node(at)),
            Verb::Promote(at) => format!("promote {}", node(at)),
            Verb::Replace { node: at, host } => format!("replace {} --host {}", node(at), address(host)),
            Verb::Move { .. } if self.current == MOVED => return None,
            Verb::Move { keep_old } => {
                self.world
                    .hosts
                    .write(&format!("main/{MOVED}"), &inventory("prod", &[(6, 3), (7, 4), (8, 5)], PORTS[1]));
                format!("move {MOVED} --from {MAIN}{}", if keep_old { " --keep-old" } else { "" })
            }
            Verb::Upgrade => format!("upgrade --binary {}/next-release", self.world.hosts.dir.display()),
            Verb::Rollback => "rollback".into(),
            Verb::Backup => "backup --to .".into(),
            Verb::Restore => {
                self.world.command("main", &["backup", "--to", ".", "-i", self.current]).output().unwrap();
                self.write();
                format!("restore {}", self.world.newest_backup("main")?)
            }
            Verb::Prune => "data copy /acknowledged-000000 /pruned --prune --no-undo".into(),
            Verb::Import => {
                format!(
                    "data import {}/test/test.zk --to /imported --prune --no-undo",
                    self.world.hosts.dir.display()
                )
            }
            Verb::Certificates => {
                self.add_setting("tls: auto");
                "deploy".into()
            }
            Verb::Migrate(at) => {
                let archive = self.world.apache_archive();
                self.add_setting(&format!("apache: {{ archive: {}, heap: 96 }}", archive.display()));
                format!("migrate --to apache {}", node(at))
            }
            Verb::Destroy { data } => format!("destroy{}", if data { " --data" } else { "" }),
            Verb::GiveUp => self.give_up_hosts()?,
        };
        Some(words(&line))
    }

    /// Leaves a move unfinished: the new servers have the database, but no vote.
    pub(super) fn begin_move(&mut self) {
        self.begin_change(Verb::Move { keep_old: false }, &[3, 4, 5], PORTS[1]);
    }

    /// Interrupts a command when it has started its new servers on these hosts, and waits until they serve on this port.
    pub(super) fn begin_change(&mut self, verb: Verb, hosts: &[usize], port: u16) {
        let line = self.line_for(verb).unwrap();
        let arguments: Vec<&str> = line.iter().map(String::as_str).chain(["--yes"]).collect();
        let ran = execute(self.world.command("main", &arguments), Some("a write was acknowledged".into()));
        assert_eq!(ran.code, None, "{}", ran.said);
        self.await_unlocked();
        for host in hosts {
            let server = format!("{}:{port}", address(*host)).parse().unwrap();
            until("a new server serves", || Day::session(&[server]).is_some());
        }
        self.write();
    }

    /// The second command of a verb that has two.
    fn sequel_of(&self, verb: Verb) -> Option<&'static str> {
        match verb {
            _ if self.is_over => None,
            Verb::Certificates => Some("tls rotate"),
            Verb::Migrate(_) => Some("migrate --to zkctl"),
            _ => None,
        }
    }

    /// Adds a line to the main inventory, unless it has that line.
    fn add_setting(&self, line: &str) {
        let file = format!("main/{}", self.current);
        let text = self.world.hosts.read(&file);
        if !text.contains(line) {
            self.world.hosts.write(&file, &format!("{line}\n{text}"));
        }
    }

    /// Takes the nodes whose hosts are away out of the inventory, and makes voters of the rest.
    pub(super) fn give_up_hosts(&self) -> Option<String> {
        let file = format!("main/{}", self.current);
        let (mut line, mut text) = ("deploy".to_owned(), String::new());
        for kept in self.world.hosts.read(&file).lines() {
            if self.world.away.keys().any(|host| kept.contains(&format!("host: {}", address(*host)))) {
                line += &format!(" --gone {}", kept.split_once(" id: ")?.1.split_once(',')?.0);
            } else {
                text += &format!("{}\n", kept.replace(", role: observer", ""));
            }
        }
        let is_possible = line.contains("--gone") && text.contains("host: ");
        is_possible.then(|| self.world.hosts.write(&file, &text)).map(|()| line)
    }

    /// Prepares the checkout. Returns its directory, its inventory and its cluster.
    fn open(&self, checkout: Checkout) -> (&'static str, &'static str, &'static str) {
        let text = match checkout {
            Checkout::Main => return ("main", self.current, "prod"),
            Checkout::Fresh => self.world.hosts.read(&format!("main/{}", self.current)),
            Checkout::Stale => morning_inventory(),
            Checkout::Copy { base, ports, data, txlog } => {
                let mut text =
                    inventory("staging", &[(1, 1), (2, 2), (3, 3)], if ports { 4181 } else { PORTS[0] });
                for (is_own, dir) in [(base, "server"), (data, "disk1"), (txlog, "disk2")] {
                    text = text.replace(
                        &format!("/data/{dir}"),
                        &format!("/data/{}{dir}", if is_own { "copy/" } else { "" }),
                    );
                }
                text
            }
        };
        let _ = fs::remove_dir_all(self.world.hosts.dir.join("other"));
        self.world.hosts.write(&format!("other/{MAIN}"), &text);
        if let Ok(authority) = fs::read_to_string(self.world.hosts.dir.join("main").join(AUTHORITY)) {
            self.world.hosts.write(&format!("other/{AUTHORITY}"), &authority);
        }
        ("other", MAIN, if matches!(checkout, Checkout::Copy { .. }) { "staging" } else { "prod" })
    }

    #[track_caller]
    pub(super) fn tell(&mut self, story: &[Move]) {
        self.play(story).unwrap_or_else(|violation| panic!("{violation}"));
    }

    /// Asserts that the main inventory's ensemble is healthy, and serves all that it owes.
    #[track_caller]
    pub(super) fn assert_whole(&mut self) {
        let is_healthy =
            || self.world.command("main", &["status", "-i", self.current]).output().unwrap().status.success();
        let is_healthy = within(DEADLINE, || is_healthy().then_some(())).is_some();
        self.check_status().unwrap_or_else(|violation| panic!("{violation}"));
        assert!(is_healthy && !self.is_over, "{}", self.transcript);
    }

    /// Kills a command of the main checkout when it begins this step.
    #[track_caller]
    pub(super) fn interrupt(&mut self, line: &str, step: usize) {
        let ran = self.run(Checkout::Main, &words(line), Some(step), true);
        assert_eq!(ran.unwrap_or_else(|violation| panic!("{violation}")).code, None, "{}", self.transcript);
    }

    /// All commands so far, with their output.
    pub(super) fn transcript(&self) -> &str {
        &self.transcript
    }

    /// Runs one command of the main checkout, and asserts the rules.
    #[track_caller]
    pub(super) fn expect(&mut self, line: &str, code: i32) -> String {
        self.expect_in(Checkout::Main, line, code)
    }

    #[track_caller]
    pub(super) fn expect_in(&mut self, checkout: Checkout, line: &str, code: i32) -> String {
        let ran =
            self.run(checkout, &words(line), None, true).unwrap_or_else(|violation| panic!("{violation}"));
        assert_eq!(ran.code, Some(code), "{}", self.transcript);
        self.write();
        ran.said
    }

    /// `is_wanted`: the operator has chosen the command, and does not merely follow advice.
    fn run(
        &mut self,
        checkout: Checkout,
        line: &[String],
        last_step: Option<usize>,
        is_wanted: bool,
    ) -> Result<Ran, Violation> {
        let (dir, file, cluster) = self.open(checkout);
        let verb = line[0].as_str();
        let mut arguments: Vec<&str> = line.iter().map(String::as_str).chain(["--yes"]).collect();
        if verb != "move" && !arguments.contains(&"-i") {
            arguments.extend(["-i", file]);
        }
        if ["destroy", "restore"].contains(&verb) {
            arguments.extend(["--confirm", cluster]);
        }
        let is_for_target = cluster == "prod";
        let (target_before, was_serving) = (self.state_of_target(), Day::session(&self.servers()).is_some());
        let has_traces = self.nodes().iter().any(|(node, server)| self.is_configured(node, *server));
        let is_current =
            self.is_current(dir, file) || (checkout == Checkout::Stale && self.has_morning_members());
        let stored = BTreeMap::from(HOSTS.map(|host| (host, self.stored_on([host]))));

        let begun = Instant::now();
        let last_words = last_step.map(|step| format!("[{step}/"));
        let ran = self.beside_writer(|world| execute(world.command(dir, &arguments), last_words));
        let took = begun.elapsed();
        self.transcript += &format!(
            "{checkout:?}$ zkctl {}\n{}exit {:?} after {took:.1?}\n",
            arguments.join(" "),
            ran.said,
            ran.code
        );
        if ran.code.is_none() {
            self.await_unlocked();
        }
        let has_begun = ran.said.contains(FIRST_STEP);
        if verb == "move" && ran.code == Some(0) {
            self.current = MOVED;
        }

        if is_for_target && has_begun {
            self.forgive(line, &ran, Forgiving { is_wanted, was_serving, has_traces, is_current, stored });
        }
        self.check_bystander()?;
        let is_unharmed =
            is_for_target || target_before.iter().all(|node| self.state_of_target().contains(node));
        self.require(is_unharmed, Rule::TargetIsUnharmed, || {
            "its servers or their files have changed".into()
        })?;
        let stored = self.stored_on(HOSTS);
        self.require(self.kept.is_subset(&stored), Rule::WritesStayOnADisk, || {
            format!("{:?} are gone", &self.kept - &stored)
        })?;
        self.require(took < COMMAND_MAX, Rule::NoWaitInVain, || format!("it took {took:?}"))?;
        if ran.code == Some(0) {
            self.check_goal(verb, is_for_target, has_begun, was_serving && !target_before.is_empty())?;
        }
        Ok(ran)
    }

    /// Whether an inventory names the nodes that the main one does.
    fn is_current(&self, dir: &str, file: &str) -> bool {
        let read = |dir: &str, file: &str| self.world.hosts.read(&format!("{dir}/{file}"));
        read(dir, file) == read("main", self.current)
    }

    /// Whether the first servers still have the first members, as after a command that was killed before its first change.
    fn has_morning_members(&self) -> bool {
        let members = |host: usize, base: &str| {
            let state = fs::read(self.world.path(host, &format!("{base}/zk{host}/run/server.json"))).ok()?;
            Some(serde_json::from_slice::<serde_json::Value>(&state).ok()?["members"].as_str()?.to_owned())
        };
        (1..=3).all(|host| {
            let now = members(host, "/data/server");
            now.is_some() && now == members(host, "/data/morning/server")
        })
    }

    fn is_configured(&self, node: &str, server: SocketAddr) -> bool {
        let host = HOSTS.into_iter().find(|host| address(*host) == server.ip().to_string()).unwrap();
        let is_marked = self.world.path(host, &format!("/data/disk1/{node}/myid")).exists()
            && !self.damaged.contains(&host);
        is_marked || self.world.path(host, &format!("/data/server/{node}/conf/zoo.cfg")).exists()
    }

    /// Releases the ensemble from the writes whose loss the confirmed plan has named.
    fn forgive(&mut self, line: &[String], ran: &Ran, facts: Forgiving) {
        let has = |flag: &str| line.iter().any(|word| word == flag);
        let is_given_up =
            |host: &usize| ran.said.contains(&format!("{} was declared lost when", address(*host)));
        if HOSTS.iter().any(is_given_up) {
            // The writes of a second ensemble must still stay on its disks.
            let before = facts.stored_on(|host| !is_given_up(host));
            let after = self.stored_on(HOSTS.into_iter().filter(|host| !is_given_up(host)));
            self.owed = &self.owed & &(&before | &after);
        }
        let with_survivors =
            facts.stored_on(|host| !self.damaged.contains(host) && !self.world.away.contains_key(host));
        let is_lost = !facts.was_serving && !self.damaged.is_empty();
        match line[0].as_str() {
            "destroy" if has("--data") && (facts.is_current || is_lost) && (facts.is_wanted || is_lost) => {
                self.end()
            }
            // The writes stay on the disks. Advice must not take back what a serving ensemble has acknowledged.
            "restore" if facts.is_wanted || !facts.was_serving => self.owed.retain(|number| *number == 0),
            _ if ran.said.contains("writes that reached only those voters are lost") => {
                let rest = if has("--survivor") { Writes::from([0]) } else { with_survivors };
                self.owed = &self.owed & &rest;
                self.kept = &self.kept & &rest;
            }
            "deploy"
                if is_lost && has("--set-aside") && ran.said.contains("creates a new, empty ensemble") =>
            {
                let has_database = self.owed.is_subset(&with_survivors);
                self.is_over = !has_database;
            }
            // Nothing on the inventory's hosts shows that there was an ensemble.
            "deploy" if !facts.has_traces && ran.code == Some(0) => self.end(),
            _ => {}
        }
    }

    fn end(&mut self) {
        (self.is_over, self.owed, self.kept) = (true, Writes::new(), Writes::new());
    }

    /// The hosts finish the step of a killed command, and then release its locks.
    fn await_unlocked(&self) {
        let is_operating =
            |words: &[String]| words.iter().any(|word| word == "host" || word.contains(".zkctl.lock"));
        let is_idle = |host| {
            !self.world.hosts.processes_on(&format!("h{host}")).iter().any(|(_, words)| is_operating(words))
        };
        self.world.hosts.end_connections();
        until("the hosts are idle", || HOSTS.into_iter().all(is_idle));
    }

    /// The state of each of the target's first nodes that is deployed.
    fn state_of_target(&self) -> Vec<String> {
        let state = |host: usize| {
            let (node, dirs) = (format!("zk{host}"), [1, 2].map(|disk| format!("/data/disk{disk}/zk{host}")));
            let file = self.world.path(host, &format!("/data/server/{node}/conf/zkctl-cluster.json"));
            let is_deployed = fs::read_to_string(file).is_ok_and(|text| text.contains("\"prod\""));
            (is_deployed && !self.damaged.contains(&host)).then(|| self.world.state_of(host, &node, &dirs))
        };
        (1..=3).filter_map(state).collect()
    }

    fn check_bystander(&mut self) -> Result<(), Violation> {
        self.require(self.world.is_bystander_unharmed(), Rule::BystanderIsUnharmed, || {
            "its servers or their files have changed".into()
        })?;
        let served = within(Duration::from_secs(20), || {
            let mut session = World::bystanders_servers().into_iter().find_map(Session::open)?;
            self.world.bystanders_writes += 1;
            let number = self.world.bystanders_writes;
            session.write(number).then(|| self.world.bystander_owes.insert(number))?;
            session.served()
        });
        let has_all = served.is_some_and(|served| self.world.bystander_owes.is_subset(&served));
        self.require(has_all, Rule::BystanderIsUnharmed, || "it takes no write, or has lost one".into())
    }

    fn check_goal(
        &mut self,
        verb: &str,
        is_for_target: bool,
        has_begun: bool,
        serves_at_its_place: bool,
    ) -> Result<(), Violation> {
        if !is_for_target {
            let reads_target =
                ["backup", "data"].contains(&verb) && serves_at_its_place && self.copy_has_targets_nodes();
            return self
                .require(!reads_target, Rule::TargetIsUnharmed, || format!("`{verb}` has acted on it"));
        }
        // `deploy` of a stale inventory aside, these leave the main inventory's ensemble serving.
        let must_serve =
            ["deploy", "add", "replace", "move", "restore", "promote", "add-observer", "remove", "migrate"]
                .contains(&verb);
        if !must_serve || !has_begun || self.is_over || !self.world.full.is_empty() {
            return Ok(());
        }
        let served = within(Duration::from_secs(10), || {
            all_servers().filter_map(|it| Session::open(it)?.served()).reduce(|a, b| &a | &b)
        });
        let is_reached = served.as_ref().is_some_and(|served| self.owed.is_subset(served));
        self.require(is_reached, Rule::SuccessMeansTheGoal, || {
            format!("it owes {:?}, and serves {served:?}", self.owed)
        })
    }

    fn copy_has_targets_nodes(&self) -> bool {
        self.world.hosts.read(&format!("other/{MAIN}")).contains("base: /data/server")
    }

    fn check_status(&mut self) -> Result<(), Violation> {
        if self.is_over {
            return Ok(());
        }
        let leaders = || all_servers().filter(|server| leads(*server)).collect::<Vec<_>>();
        let before = leaders();
        let ran = execute(self.world.command("main", &["status", "-i", self.current]), None);
        self.transcript += &format!("$ zkctl status\n{}", ran.said);
        if ran.code != Some(0) {
            return Ok(());
        }
        for server in self.servers() {
            let Some(served) = Session::open(server).and_then(|mut session| session.served()) else {
                continue;
            };
            let what = || format!("{server} lacks {:?}", &self.owed - &served);
            self.require(self.owed.is_subset(&served), Rule::HealthyMeansAllWrites, what)?;
        }
        // Servers that have led throughout, with the ensemble's data.
        let has_data = |server: &SocketAddr| before.contains(server) && Day::session(&[*server]).is_some();
        let ensembles: Vec<SocketAddr> = leaders().into_iter().filter(has_data).collect();
        self.require(ensembles.len() < 2, Rule::HealthyMeansOneEnsemble, || format!("{ensembles:?} lead"))
    }
}

/// What was so when a command began.
struct Forgiving {
    is_wanted: bool,
    was_serving: bool,
    /// A host of the main inventory had a node's configuration or data.
    has_traces: bool,
    /// The command's inventory was the main one's.
    is_current: bool,
    /// The writes on each host's disks.
    stored: BTreeMap<usize, Writes>,
}

impl Forgiving {
    fn stored_on(&self, counts: impl Fn(&usize) -> bool) -> Writes {
        self.stored.iter().filter(|(host, _)| counts(host)).flat_map(|(_, writes)| writes).copied().collect()
    }
}

/// Runs a command, and kills it when it prints `last_words`.
fn execute(mut command: std::process::Command, last_words: Option<String>) -> Ran {
    let (reader, writer) = std::io::pipe().unwrap();
    let mut child = command.stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
    drop(command);
    let mut said = String::new();
    for line in BufReader::new(reader).lines().map_while(Result::ok) {
        said += &format!("{line}\n");
        if last_words.as_ref().is_some_and(|words| line.contains(words)) {
            child.kill().unwrap();
            break;
        }
    }
    Ran { code: child.wait().unwrap().code(), said }
}

//! Seeded layouts in which a node's paths, an installation of Apache ZooKeeper and a neighbour's directories coincide, nest or are linked.
//! After each command that removes or moves files, and after its advice was followed, each database that was not to be deleted serves.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use harness::project::{INVENTORY, Project};
use harness::server::Server;
use harness::wait::{setting, until};
use zkctl_proto::prng::Prng;

/// The installation of Apache ZooKeeper. Only the names of its scripts matter here, since zkctl's server has replaced Apache's.
const APACHE: &str = "apache";
const BASES: [&str; 4] = ["base", "base", "a", "apache/zkctl"];
/// Each link, and its target.
const LINKS: [(&str, &str); 4] =
    [("current", APACHE), ("to-a", "a"), ("apache/to-b", "b"), ("to-kept", "apache/kept")];
const PLACES: [&str; 17] = [
    "a",
    "a/sub",
    "a/zookeeper.logs",
    "b",
    "b/zookeeper.out",
    "to-a",
    "to-kept",
    "apache",
    "apache/logs",
    "apache/to-b",
    "current/logs",
    "base/zk1",
    "base/zk1/logs",
    "base/zk1/conf",
    "base/zk1/run/db",
    "base/zk1/releases/db",
    "base/.zkctl/db",
];

/// Paths below the host's root.
#[derive(Clone, Debug)]
struct Layout {
    base: String,
    data: String,
    txlog: String,
    logs: String,
    /// The dataDir and the dataLogDir of another server.
    neighbour: [String; 2],
}

impl Layout {
    /// `root` must have all places. Two servers never share a database.
    fn draw(random: &mut Prng, root: &Path) -> Layout {
        let mut pick = |among: &[&str]| among[random.below(among.len() as u64) as usize].to_owned();
        let real = |place: &String| root.join(place).canonicalize().unwrap();
        loop {
            let data = pick(&PLACES);
            let apart = pick(&PLACES);
            let txlog = pick(&[&data, &apart, &apart]);
            let neighbour = [pick(&PLACES), pick(&PLACES)];
            let anywhere = pick(&PLACES);
            let logs = pick(&[&data, &txlog, &neighbour[0], &neighbour[1], &anywhere]);
            if neighbour.iter().all(|other| real(other) != real(&data) && real(other) != real(&txlog)) {
                return Layout { base: pick(&BASES), data, txlog, logs, neighbour };
            }
        }
    }
}

struct Host {
    neighbour: Server,
    project: Project,
    root: PathBuf,
    layout: Layout,
}

impl Host {
    fn set_up(choose: impl FnOnce(&Path) -> Layout) -> Host {
        let project = Project::empty("layouts");
        let root = project.path.join("host");
        for script in ["zkServer.sh", "zkEnv.sh"] {
            project.write(&format!("host/{APACHE}/bin/{script}"), "");
        }
        for (link, target) in LINKS {
            fs::create_dir_all(root.join(target)).unwrap();
            symlink(root.join(target), root.join(link)).unwrap();
        }
        PLACES.iter().for_each(|place| fs::create_dir_all(root.join(place)).unwrap());
        let layout = choose(&root);
        println!("{layout:?}");
        let at = |place: &str| root.join(place).display().to_string();

        let [data, txlog] = layout.neighbour.each_ref().map(|place| at(place));
        let lines =
            format!("dataDir={data}\ndataLogDir={txlog}\npreAllocSize=64\nadmin.enableServer=false\n");
        let mut neighbour = Server::new(project.path.join("neighbour"), project.ports[1], &lines);
        neighbour.start();
        let create = format!("create /kept neighbour --server 127.0.0.1:{}", neighbour.port);
        until("the neighbour serves", || project.run(&create).status.success());
        neighbour.kill();

        let port = project.ports[0];
        project.write(
            &format!("host/{APACHE}/conf/zoo.cfg"),
            &format!("dataDir={}\ndataLogDir={}\nclientPort={port}\n", at(&layout.data), at(&layout.txlog)),
        );
        let paths = [
            ("base", &layout.base),
            ("data", &layout.data),
            ("txlog", &layout.txlog),
            ("logs", &layout.logs),
        ];
        let paths: String = paths.iter().map(|(key, place)| format!("  {key}: {}\n", at(place))).collect();
        let (quorum, election, apache) = (port + 1, port + 2, at(APACHE));
        project.write(
            INVENTORY,
            &format!(
                "cluster: c\nconnection: local\nconfig: {{ preAllocSize: 64 }}\nservice: {{ script: {apache}/bin/zkServer.sh }}\n\
                 paths:\n{paths}  zoo_cfg: {apache}/conf/zoo.cfg\n\
                 nodes: [{{ name: zk1, id: 1, client_port: {port}, quorum_port: {quorum}, election_port: {election} }}]\n"
            ),
        );
        project.expect(&format!("deploy {INVENTORY} --yes"), 0);
        project.expect("create /kept own", 0);
        Host { neighbour, project, root, layout }
    }

    #[track_caller]
    fn neighbour_serves(&mut self) {
        self.neighbour.start();
        let get = format!("get /kept --server 127.0.0.1:{}", self.neighbour.port);
        until("the neighbour listens", || {
            self.neighbour.ended().is_some()
                || std::net::TcpStream::connect(("127.0.0.1", self.neighbour.port)).is_ok()
        });
        assert!(self.project.expect(&get, 0).contains("neighbour"));
        self.neighbour.kill();
    }

    #[track_caller]
    fn both_serve(&mut self) {
        assert!(self.project.expect("get /kept", 0).contains("own"));
        self.neighbour_serves();
    }

    fn destroy_and_deploy(&mut self) {
        self.project.expect("destroy --confirm c", 0);
        self.project.expect(&format!("deploy {INVENTORY} --yes"), 0);
        self.both_serve();
    }

    fn restore(&mut self) {
        let said = self.project.expect("backup --to backups", 0);
        let file = said.lines().find(|line| line.ends_with(".tar.gz") && !line.contains(' ')).unwrap();
        self.project.expect(&format!("restore {file} --confirm c"), 0);
        self.both_serve();
    }

    /// Follows the advice of each refusal, and then removes the installation if the command says that it can be removed.
    fn finish(&mut self) {
        let mut refusals = 0;
        let said = loop {
            let output = self.project.run("migrate --finish --yes");
            let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            if output.status.success() {
                break said;
            }
            refusals += 1;
            assert!(output.status.code() == Some(8) && refusals <= 3, "{said}");
            self.project.expect("stop zk1 --force --yes", 0);
            self.move_out(said.lines().find(|line| line.contains("would be lost")).expect(&said));
            self.project.expect("deploy --allow-move zk1 --yes", 0);
            self.both_serve();
        };
        if said.contains("can be removed") {
            fs::remove_dir_all(self.root.join(APACHE)).unwrap();
        } else {
            let is_inside = |place: &String| {
                self.root.join(place).canonicalize().unwrap().starts_with(self.root.join(APACHE))
            };
            let is_reached = |place: &String| {
                is_inside(place) || ["b", "apache/to-b"].contains(&place.as_str()) || place.starts_with("b/")
            };
            assert!(
                self.layout.neighbour.iter().any(is_reached) && said.contains("keep Apache ZooKeeper"),
                "{said}"
            );
        }
        self.project.expect("restart --yes", 0);
        self.both_serve();
    }

    fn move_out(&mut self, advice: &str) {
        let Host { project, root, layout, .. } = self;
        let set = |key: &str, place: &mut String, new: &str| {
            let line = |place: &str| format!("  {key}: {}\n", root.join(place).display());
            project.edit(&line(place), &line(new));
            *place = new.to_owned();
        };
        if advice.contains("`paths.dir`") {
            fs::rename(root.join(&layout.base), root.join("new-base")).unwrap();
            return set("base", &mut layout.base, "new-base");
        }
        let (old, new) = if advice.contains("`paths.data`") {
            (&layout.data, "new-data")
        } else {
            (&layout.txlog, "new-txlog")
        };
        let old = root.join(old).canonicalize().unwrap();
        fs::create_dir(root.join(new)).unwrap();
        fs::rename(old.join("version-2"), root.join(new).join("version-2")).unwrap();
        for (key, place) in [("data", &mut layout.data), ("txlog", &mut layout.txlog)] {
            if root.join(&*place).canonicalize().unwrap() == old {
                set(key, place, new);
            }
        }
    }

    fn destroy_with_data(&mut self) {
        self.project.expect("destroy --data --confirm c", 0);
        for place in [&self.layout.data, &self.layout.txlog] {
            assert!(!self.root.join(place).join("version-2").exists(), "{place}");
        }
        self.neighbour_serves();
    }
}

fn play(seed: u64) {
    println!("=== LAYOUTS_FROM={seed}");
    let mut random = Prng::new(seed);
    let mut host = Host::set_up(|root| Layout::draw(&mut random, root));
    let mut commands = vec![Host::destroy_and_deploy, Host::restore, Host::finish];
    while !commands.is_empty() {
        commands.remove(random.below(commands.len() as u64) as usize)(&mut host);
    }
    host.destroy_with_data();
}

#[test]
fn destroy_keeps_a_neighbours_database_among_the_text_logs_and_its_own_below_run() {
    let [base, data, logs] = ["base", "base/zk1/run/db", "a"].map(String::from);
    let neighbour = ["to-a", "a/zookeeper.logs"].map(String::from);
    let mut host = Host::set_up(|_| Layout { base, txlog: data.clone(), data, logs, neighbour });
    host.finish();
    host.destroy_and_deploy();
    host.destroy_with_data();
}

#[test]
fn a_drawn_layout_loses_no_database() {
    play(0);
}

#[test]
#[ignore = "takes minutes: make soak-layouts"]
fn many_drawn_layouts_lose_no_database() {
    let first = setting("LAYOUTS_FROM", 1);
    (first..first + setting("LAYOUTS", 20)).for_each(play);
}

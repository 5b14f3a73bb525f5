//! Commands and ensembles over ssh, beside those of an earlier release that is built with the same profile.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::{HOSTS, json, prod};
use crate::rigs::ssh_hosts::SshHosts;
use harness::client::Client;
use harness::command::{Finished, program};
use harness::wait::setting;
use harness::writer::{Writer, Znodes};

/// A binary, and its own ensemble on the shared hosts.
struct Operator<'a> {
    world: &'a SshHosts,
    binary: String,
    cluster: &'static str,
    base: &'static str,
    client_port: u16,
}

impl Operator<'_> {
    /// This release's and the earlier one's. Both have the defaults of their release.
    fn both(world: &SshHosts) -> [Operator<'_>; 2] {
        let earlier = std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release");
        let inventory = world.read("inventories/prod.yaml");
        let other = inventory
            .replace("prod", "earlier")
            .replace("/data/server", "/data/earlier")
            .replace(": 218", ": 318");
        world.write("inventories/earlier.yaml", &other);
        [
            Operator { world, binary: program(), cluster: "prod", base: "/data/server", client_port: 2181 },
            Operator { world, binary: earlier, cluster: "earlier", base: "/data/earlier", client_port: 3181 },
        ]
    }

    fn run(&self, command: &str) -> Finished {
        self.world
            .shell(&format!("'{}' {command} -i inventories/{}.yaml", self.binary, self.cluster))
            .expect(0)
    }

    fn servers(&self) -> [SocketAddr; 3] {
        HOSTS.map(|(_, address, _)| SocketAddr::new(address.parse().unwrap(), self.client_port))
    }

    /// Both ensembles get their load from this release's generator.
    fn requests_per_second(&self, mix: &str) -> f64 {
        let servers = self.servers().map(|server| server.to_string()).join(" ");
        let line = format!("bench {servers} -m {mix} -c 16 -p 16 -s 100 -t 2 --warm-up 1 --yes -o json");
        json(&self.world.zkctl(&line).expect(0).stdout)["per_second"].as_f64().unwrap()
    }

    /// The pause of a follower's client when the leader is killed.
    fn failover(&self) -> Duration {
        let nodes = json(&self.run("status -o json").stdout)["nodes"].take();
        let leader = (0..HOSTS.len()).find(|at| nodes[at]["mode"] == "leader").unwrap();
        let follower = self.servers()[(leader + 1) % HOSTS.len()];
        let writer = Writer::start(Duration::from_millis(1), move || {
            Znodes::below("/w", Client::of(follower), |_| true)
        });
        writer.wait_for(50);
        let name = HOSTS[leader].0;
        let state = json(&self.world.on(name, &format!("cat {}/{name}/run/server.json", self.base)));
        self.world.on(name, &format!("kill -9 {}", state["pid"]));
        writer.wait_for(50);
        writer.abandon();
        writer.since(0).longest_gap()
    }
}

/// Lets the operators take turns, and prints the medians of the figures that `measure` returns.
fn compare(operators: &[Operator<'_>; 2], measure: impl Fn(&Operator<'_>) -> Vec<(&'static str, f64)>) {
    let mut figures: BTreeMap<&str, [Vec<f64>; 2]> = BTreeMap::new();
    for round in 0..setting("ROUNDS", 9) {
        for at in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
            for (name, figure) in measure(&operators[at]) {
                figures.entry(name).or_default()[at].push(figure);
            }
        }
    }
    for (name, both) in figures {
        let [own, earlier] = both.map(|mut all| {
            all.sort_by(f64::total_cmp);
            all[all.len() / 2]
        });
        println!("FIGURE | {name} | {own:.3} | earlier release: {earlier:.3} | ratio {:.2} |", own / earlier);
    }
}

#[test]
#[ignore = "measures beside an earlier release: ZKCTL_BEFORE"]
fn status_and_an_idle_deploy_beside_an_earlier_release() {
    let world = prod();
    let operators = Operator::both(&world);
    for operator in &operators {
        operator.run("deploy --yes");
    }
    compare(&operators, |operator| {
        let seconds = |command| operator.run(command).took.as_secs_f64();
        vec![("status, s", seconds("status")), ("idle deploy, s", seconds("deploy --yes"))]
    });
}

#[test]
#[ignore = "measures beside an earlier release: ZKCTL_BEFORE"]
fn a_first_deploy_its_throughput_and_its_failover_beside_an_earlier_release() {
    let world = prod();
    world.join_operators_network();
    compare(&Operator::both(&world), |operator| {
        let figures = vec![
            ("first deploy, s", operator.run("deploy --yes").took.as_secs_f64()),
            ("sets a second", operator.requests_per_second("set")),
            ("gets a second", operator.requests_per_second("get")),
            ("failover, s", operator.failover().as_secs_f64()),
        ];
        operator.run(&format!("destroy --data --confirm {}", operator.cluster));
        figures
    });
}

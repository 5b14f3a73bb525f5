//! The files of `zkctl render --monitoring` in a real Prometheus that scrapes real servers. Prometheus keeps its defaults, so it
//! scrapes and evaluates once a minute.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use harness::client::Client;
use harness::command::{must, program, run};
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::{until, within};
use serde_json::Value;
use zkctl::wire::words::Mode;

use super::http::{monitored, port_of};

/// The panels that stay empty for a standalone server.
const OF_ENSEMBLES: [&str; 2] = ["Synchronised followers of the leader", "From proposal to quorum, 99 %"];
/// The panels that stay empty if no server runs zkctl.
const OF_ZKCTL: [&str; 3] = ["Free disk space", "Main loop, share of one core", "Connections at I/O threads"];

/// Servers that Prometheus scrapes as one job.
struct Job {
    name: &'static str,
    ensemble: Ensemble,
    /// The directory with the rendered files.
    files: PathBuf,
}

impl Job {
    /// Only the last engine may differ from the others. Its server then follows.
    fn start(name: &'static str, engines: &[Engine], dir: &Path) -> Job {
        let mut ensemble = Ensemble::start(name, |dir| {
            let servers = match engines {
                [_] => vec![Server::new(dir.join("1"), free_port(), COMMON)],
                _ => three_servers(dir, "readonlymode.enabled=true\n"),
            };
            let mut servers = monitored(servers, engines[0]);
            for server in &mut servers {
                server.run_under(&["env", "JAVA_TOOL_OPTIONS=-Dreadonlymode.enabled=true"]);
            }
            servers
        });
        // Empty servers of different engines do not found an ensemble together.
        if let Some(odd) = engines.iter().position(|engine| *engine != engines[0]) {
            await_members(&ensemble);
            ensemble.servers[odd].kill();
            ensemble.leader();
            ensemble.servers[odd].engine = engines[odd];
            ensemble.servers[odd].start();
        }
        await_members(&ensemble);
        assert_eq!(ensemble.servers[ensemble.leader_or_alone()].engine, engines[0]);
        let job = Job { name, ensemble, files: dir.join(name) };
        job.render();
        job
    }

    fn render(&self) {
        let mut inventory = format!("cluster: {}\nnodes:\n", self.name);
        for (id, server) in (1..).zip(&self.ensemble.servers) {
            let port = port_of(server, "metricsProvider.httpPort");
            inventory += &format!("- {{name: zk{id}, id: {id}, host: 127.0.0.{id}, metrics_port: {port}}}\n");
        }
        let file = self.files.with_extension("yaml");
        fs::write(&file, inventory).unwrap();
        must(
            &program(),
            &["render", file.to_str().unwrap(), "--monitoring", "--to", self.files.to_str().unwrap()],
        );
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.files.join(name)).unwrap()
    }

    fn is_standalone(&self) -> bool {
        self.ensemble.servers.len() == 1
    }

    fn has_zkctl(&self) -> bool {
        self.ensemble.servers.iter().any(|server| server.engine == Zkctl)
    }

    fn read_and_write(&self) {
        let mut client = Client::of(self.ensemble.servers[0].address());
        client.set("/", b"value");
        client.get("/");
        client.close();
    }

    /// Each query of the dashboard, with the title of its panel.
    fn queries(&self) -> Vec<(String, String)> {
        let dashboard: Value = serde_json::from_str(&self.file("grafana-dashboard.json")).unwrap();
        let mut queries = Vec::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            for target in panel["targets"].as_array().unwrap() {
                queries.push((text(&panel["title"]), text(&target["expr"])));
            }
        }
        queries
    }
}

fn await_members(ensemble: &Ensemble) {
    until("every server accepts writes", || {
        ensemble.servers.iter().all(|server| server.mode().is_some_and(|mode| mode != Mode::ReadOnly))
    });
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

struct Prometheus {
    process: Child,
    port: u16,
    dir: PathBuf,
}

impl Prometheus {
    fn start(dir: PathBuf, jobs: &[Job]) -> Prometheus {
        let rules: String =
            jobs.iter().map(|job| format!("- {}/prometheus-alerts.yaml\n", job.name)).collect();
        let scrapes: String = jobs.iter().map(|job| job.file("prometheus-scrape.yaml")).collect();
        fs::write(dir.join("prometheus.yml"), format!("rule_files:\n{rules}scrape_configs:\n{scrapes}"))
            .unwrap();
        let port = free_port();
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(&dir)
            .stderr(File::create(dir.join("prometheus.log")).unwrap())
            .spawn()
            .expect("Debian's package prometheus");
        Prometheus { process, port, dir }
    }

    fn get(&self, route: &str, parameter: &str) -> Value {
        let url = format!("http://127.0.0.1:{}/api/v1/{route}", self.port);
        let mut answer: Value = until("Prometheus answers", || {
            let output = run("curl", &["-sG", "--noproxy", "*", "--data-urlencode", parameter, &url]);
            serde_json::from_slice(&output.stdout).ok()
        });
        assert_eq!(answer["status"], "success", "{parameter}: {answer}");
        answer["data"].take()
    }

    /// The values that a panel would draw.
    fn values(&self, query: &str) -> Vec<f64> {
        let data = self.get("query", &format!("query={query}"));
        let samples = data["result"].as_array().unwrap().iter();
        let values = samples.map(|sample| text(&sample["value"][1]).parse::<f64>().unwrap());
        values.filter(|value| value.is_finite()).collect()
    }

    fn rules(&self, job: &Job) -> Vec<Value> {
        let data = self.get("rules", "type=alert");
        let mut groups = data["groups"].as_array().unwrap().iter();
        let group = groups.find(|group| group["name"] == format!("zookeeper-{}", job.name)).unwrap();
        group["rules"].as_array().unwrap().clone()
    }

    /// The alerts that are pending or firing, or whose last evaluation has not succeeded.
    fn active_alerts(&self, job: &Job) -> BTreeSet<String> {
        let rules = self.rules(job);
        let active = rules.iter().filter(|rule| rule["state"] != "inactive" || rule["health"] != "ok");
        active.map(|rule| format!("{} {}", text(&rule["name"]), text(&rule["state"]))).collect()
    }

    /// The metrics that an alert uses and no server exports. Such an alert could never fire.
    fn missing_metrics(&self, job: &Job) -> BTreeSet<String> {
        let selector = format!("{{job=\"zookeeper-{}\"}}", job.name);
        let rules = job.file("prometheus-alerts.yaml");
        let names =
            rules.match_indices(&selector).filter_map(|(at, _)| rules[..at].rsplit([' ', '(']).next());
        // Only Apache ZooKeeper 3.10 has these names.
        let names = names.filter(|name| !name.ends_with("_count_total"));
        names.filter(|name| self.values(&format!("{name}{selector}")).is_empty()).map(Into::into).collect()
    }

    /// What the alerts and panels get wrong about healthy servers.
    fn mistakes(&self, job: &Job) -> Vec<String> {
        let mut mistakes = Vec::from_iter(self.active_alerts(job));
        for (title, query) in job.queries() {
            let is_inapplicable = job.is_standalone() && OF_ENSEMBLES.contains(&title.as_str())
                || !job.has_zkctl() && OF_ZKCTL.contains(&title.as_str());
            let values = self.values(&query);
            let is_right = match title.as_str() {
                _ if is_inapplicable => values.is_empty(),
                "Servers that serve clients" => values == [job.ensemble.servers.len() as f64],
                "Synchronised followers of the leader" => values == [2.0],
                "Writes per second" => matches!(values[..], [rate] if rate > 0.0),
                _ => !values.is_empty(),
            };
            if !is_right {
                mistakes.push(format!("the panel \"{title}\" shows {values:?}"));
            }
        }
        mistakes.iter().map(|mistake| format!("{}: {mistake}", job.name)).collect()
    }

    #[track_caller]
    fn await_alerts(&self, job: &Job, expected: &[&str]) {
        let expected: BTreeSet<String> = expected.iter().map(|alert| format!("ZooKeeper{alert}")).collect();
        let has_come = within_some_scrapes(|| self.active_alerts(job) == expected);
        assert!(has_come, "{}: {:?}, not {expected:?}", job.name, self.active_alerts(job));
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if !thread::panicking() {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

fn within_some_scrapes(mut holds: impl FnMut() -> bool) -> bool {
    let look = || {
        // Each look starts curl.
        thread::sleep(Duration::from_secs(1));
        holds().then_some(())
    };
    within(Duration::from_secs(300), look).is_some()
}

#[test]
#[ignore = "waits for scrapes that are a minute apart: make soak-monitoring"]
fn alerts_and_panels_are_right_for_one_server_an_ensemble_and_a_mixed_one() {
    let dir = fresh_dir("prometheus");
    let mut jobs = [
        Job::start("standalone", &[Zkctl], &dir),
        Job::start("apache-standalone", &[Apache39], &dir),
        Job::start("ensemble", &[Zkctl, Zkctl, Zkctl], &dir),
        Job::start("zkctl-leads", &[Zkctl, Zkctl, Apache39], &dir),
        Job::start("apache-leads", &[Apache39, Apache39, Zkctl], &dir),
    ];
    let prometheus = Prometheus::start(dir, &jobs);
    // A rate needs two scrapes, and the rules are evaluated again before the third.
    assert!(within_some_scrapes(|| {
        jobs.iter().for_each(Job::read_and_write);
        !prometheus.values("min(sum_over_time(up[1h])) >= 3").is_empty()
    }));
    let mistakes: Vec<String> = jobs.iter().flat_map(|job| prometheus.mistakes(job)).collect();
    assert!(mistakes.is_empty(), "{mistakes:#?}");
    for job in jobs.iter().filter(|job| !job.is_standalone()) {
        // These servers have no TLS, and none is an observer.
        assert_eq!(
            Vec::from_iter(prometheus.missing_metrics(job)),
            ["certificate_left_seconds", "observer_master_id"]
        );
        // By this metric a follower of either engine shows that it has a leader.
        let with_leader = prometheus.values(&format!("synced_observers{{job=\"zookeeper-{}\"}}", job.name));
        assert_eq!(with_leader.len(), 3, "{}", job.name);
    }

    for job in &mut jobs {
        let victim = if job.is_standalone() { 0 } else { job.ensemble.follower() };
        job.ensemble.servers[victim].kill();
    }
    let (standalones, ensembles) = jobs.split_at_mut(2);
    for job in &*ensembles {
        prometheus.await_alerts(job, &["ServerDown firing", "VoterMissing pending"]);
    }
    // The former leader then serves reads, and must not be taken for a standalone server.
    for job in &mut *ensembles {
        let follower = job.ensemble.follower();
        job.ensemble.servers[follower].kill();
        until("the last server is read-only", || {
            job.ensemble.servers.iter().any(|server| server.mode() == Some(Mode::ReadOnly))
        });
    }
    for job in standalones.iter().chain(&*ensembles) {
        let critical = if job.is_standalone() { "NoServerAnswers firing" } else { "NoLeader firing" };
        prometheus.await_alerts(job, &["ServerDown firing", critical]);
        let (title, serving) = &job.queries()[0];
        let expected = if job.is_standalone() { 0.0 } else { 1.0 };
        assert_eq!(prometheus.values(serving), [expected], "{}: {title}", job.name);
    }
}

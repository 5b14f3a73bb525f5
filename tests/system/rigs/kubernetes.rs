//! A one-node cluster (`tests/system/rigs/kubernetes-node`), and the release `zk` in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use harness::client::Client;
use harness::command::{Finished, program};
use harness::paths::{installed, root};
use harness::run_dir::fresh_dir;
use harness::server::enter;
use harness::trees::CONFIG;
use harness::wait::within;
use zkctl::config::MemberList;

/// The client service keeps this address through an uninstall.
pub(crate) const SERVICE: &str = "10.96.0.181";

pub(crate) fn chart() -> PathBuf {
    root().join("packaging/helm/zkctl")
}

/// A program that tests/install-deps provides.
pub(crate) fn tool(name: &str) -> Command {
    Command::new(installed(root().join("target/kubernetes/bin").join(name)))
}

/// Like `until`, with time for DNS caches and for the kubelet.
#[track_caller]
pub(crate) fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let look = || {
        // Most looks start kubectl.
        thread::sleep(Duration::from_millis(300));
        holds().then_some(())
    };
    assert!(within(Duration::from_secs(240), look).is_some(), "not within 240 s: {what}");
}

pub(crate) struct Cluster {
    node: Child,
    pub(crate) dir: PathBuf,
    _one_at_a_time: MutexGuard<'static, ()>,
}

impl Cluster {
    /// Starts a cluster, and moves this thread into its network.
    pub(crate) fn start(name: &str, dns_cache: Option<u32>) -> Cluster {
        let seconds = dns_cache.map(|seconds| seconds.to_string()).unwrap_or_default();
        Cluster::start_with(name, |node| node.env("DNS_CACHE", seconds))
    }

    /// `adjust` adds variables and arguments of `kubernetes-node`.
    pub(crate) fn start_with(name: &str, adjust: impl FnOnce(&mut Command) -> &mut Command) -> Cluster {
        static RUNNING: Mutex<()> = Mutex::new(());
        static IMAGES: OnceLock<PathBuf> = OnceLock::new();
        let _one_at_a_time = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        let dir = fresh_dir(name);
        let mut node = Command::new(root().join("tests/system/rigs/kubernetes-node"));
        node.arg(&dir).arg(program()).arg(IMAGES.get_or_init(|| fresh_dir("images")));
        let mut node = adjust(&mut node).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut pid = String::new();
        BufReader::new(node.stdout.take().unwrap()).read_line(&mut pid).unwrap();
        let cluster = Cluster { node, dir: dir.clone(), _one_at_a_time };
        assert!(!pid.is_empty(), "the cluster did not start; see above, and {}/log", dir.display());
        enter(Path::new(&format!("/proc/{}/ns/net", pid.trim())));
        fs::create_dir(dir.join("kept")).unwrap();
        thread::spawn(move || keep_logs(&dir, Path::new(&format!("/proc/{}", pid.trim()))));
        cluster
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let words = shell_words::split(line).unwrap();
        let mut command = tool(&words[0]);
        command
            .args(&words[1..])
            .env_clear()
            .env("HOME", &self.dir)
            .env("KUBECONFIG", self.dir.join("kubeconfig"));
        command.current_dir(&self.dir).stdin(Stdio::null());
        command
    }

    /// Runs kubectl or helm, and shows what it prints.
    pub(crate) fn try_to(&self, line: &str) -> Finished {
        Finished::of(&mut self.command(line), line)
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> Finished {
        self.try_to(line).expect(0)
    }

    /// The output of a command that is polled; empty if it fails.
    pub(crate) fn ask(&self, line: &str) -> String {
        String::from_utf8_lossy(&self.command(line).output().unwrap().stdout).into_owned()
    }

    /// `helm install`, `upgrade` or `template` with these values, as a command line.
    pub(crate) fn helm(verb: &str, values: &str) -> String {
        // Helm 4 refuses to change `replicas` after `kubectl scale` has written it.
        let flags = if verb == "upgrade" { "--reuse-values --force-conflicts" } else { "" };
        let fixed = format!("fullnameOverride=zk,service.clusterIP={SERVICE},resources.requests.cpu=10m");
        format!("helm {verb} zk {} {flags} --set {fixed},{values}", chart().display())
    }

    /// Uninstalls the release, and waits until its pods are gone. Helm 4's default way to wait can miss a deletion in the
    /// foreground, and then fails (helm/helm#31766); `legacy` polls.
    #[track_caller]
    pub(crate) fn uninstall(&self) {
        self.run("helm uninstall zk --wait=legacy --cascade foreground");
    }

    /// The addresses of the ready servers, by pod.
    pub(crate) fn ready(&self) -> BTreeMap<String, SocketAddr> {
        let row = "{.metadata.name} {.status.podIP} {.status.containerStatuses[0].ready}{.metadata.deletionTimestamp};";
        let pods = "kubectl get pods -l app.kubernetes.io/component=server";
        let rows = self.ask(&format!("{pods} -o 'jsonpath={{range .items[*]}}{row}{{end}}'"));
        let ready = rows.split(';').filter_map(|row| row.strip_suffix(" true")?.split_once(' '));
        ready.map(|(pod, ip)| (pod.to_owned(), SocketAddr::new(ip.parse().unwrap(), 2181))).collect()
    }

    /// Waits until exactly these many pods are ready, and each knows them all as voters.
    #[track_caller]
    pub(crate) fn await_voters(&self, count: usize) -> BTreeMap<String, SocketAddr> {
        eventually("all pods are ready", || self.ready().len() == count);
        let ready = self.ready();
        for (pod, address) in &ready {
            let mut client = Client::of(*address);
            client.sync();
            let list =
                MemberList::from_dynamic_text("", str::from_utf8(&client.get(CONFIG).0).unwrap()).unwrap();
            assert_eq!((list.voters().count(), list.members.len()), (count, count), "{pod}");
            client.close();
        }
        ready
    }

    /// The pod that leads the last epoch. Fails if two containers have ever led the same one.
    #[track_caller]
    pub(crate) fn leader(&self) -> String {
        link_logs(&self.dir);
        let mut leaders: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
        for file in fs::read_dir(self.dir.join("kept")).unwrap().flatten() {
            for rest in fs::read_to_string(file.path()).unwrap().split("leading epoch ").skip(1) {
                let epoch = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap();
                leaders.entry(epoch).or_default().insert(file.file_name().into_string().unwrap());
            }
        }
        assert!(leaders.values().all(|containers| containers.len() == 1), "two leaders: {leaders:?}");
        let (_, last) = leaders.pop_last().expect("a server has led");
        last.first().unwrap().split('_').nth(1).unwrap().to_owned()
    }

    #[track_caller]
    pub(crate) fn await_log(&self, pod: &str, text: &str) {
        eventually(text, || self.ask(&format!("kubectl logs --tail=-1 {pod}")).contains(text));
    }

    /// Deletes these pods with their claims. The StatefulSet makes both anew.
    pub(crate) fn lose_volumes(&self, ordinals: impl Iterator<Item = usize> + Clone) {
        let names = |prefix: &str| ordinals.clone().map(|n| format!(" {prefix}zk-{n}")).collect::<String>();
        self.run(&format!("kubectl delete --wait=false pvc{}", names("data-")));
        self.run(&format!("kubectl delete pod{}", names("")));
    }
}

/// The kubelet deletes a pod's logs with the pod, so each gets a second name while the node runs.
fn keep_logs(dir: &Path, node: &Path) {
    while node.exists() {
        link_logs(dir);
        thread::sleep(Duration::from_millis(200));
    }
}

fn link_logs(dir: &Path) {
    let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
    for pod in entries(dir.join("log/pods")) {
        for log in entries(pod.path()).flat_map(|container| entries(container.path())) {
            let name = format!("{}_{}", pod.file_name().display(), log.file_name().display());
            let _ = fs::hard_link(log.path(), dir.join("kept").join(name));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if thread::panicking() {
            println!(
                "{}the pods' logs are in {}/kept",
                self.ask("kubectl get pods,jobs,pvc -o wide"),
                self.dir.display()
            );
        }
        drop(self.node.stdin.take());
        let _ = self.node.wait();
        // The volumes and images take gigabytes.
        let _ = fs::remove_dir_all(if thread::panicking() { self.dir.join("lib") } else { self.dir.clone() });
    }
}

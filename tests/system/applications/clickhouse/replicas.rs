//! Two replicas of a table on Debian's ClickHouse 18.16, which knows no flags.

use super::{SETTING, installed_file};
use crate::rigs::lan::Lan;
use harness::command::run;
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::wait::{DEADLINE, until, within};
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

const ROWS_PER_INSERT: u64 = 100;

struct Replica {
    dir: PathBuf,
    port: u16,
    child: Child,
}

impl Replica {
    fn start(name: &str, ensemble: &Ensemble) -> Replica {
        let (dir, port) = (fresh_dir(name), free_port());
        let node = |port| format!("<node><host>127.0.0.1</host><port>{port}</port></node>");
        let nodes: String = ensemble.servers.iter().map(|server| node(server.port)).collect();
        let config = format!(
            "<yandex><logger><console>1</console></logger><listen_host>127.0.0.1</listen_host><http_port>{port}</http_port>\
             <interserver_http_host>127.0.0.1</interserver_http_host><interserver_http_port>{}</interserver_http_port>\
             <tcp_port>{}</tcp_port><path>{}/data/</path><mark_cache_size>1000000</mark_cache_size><users_config>{}</users_config>\
             <zookeeper>{nodes}<session_timeout_ms>6000</session_timeout_ms></zookeeper>\
             <merge_tree><zookeeper_session_expiration_check_period>1</zookeeper_session_expiration_check_period></merge_tree></yandex>",
            free_port(),
            free_port(),
            dir.display(),
            dir.join("users.xml").display()
        );
        fs::write(dir.join("config.xml"), config).unwrap();
        fs::copy(installed_file("18.16/etc/clickhouse-server/users.xml"), dir.join("users.xml")).unwrap();
        let mut command = Command::new(installed_file("18.16/usr/sbin/clickhouse-server"));
        command.arg(format!("--config-file={}", dir.join("config.xml").display()));
        let child = command.current_dir(&dir).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let replica = Replica { dir, port, child };
        replica.insist(&format!(
            "create table if not exists t (n UInt64) engine = ReplicatedMergeTree('/tables/t', '{name}') order by n"
        ));
        replica
    }

    /// Repeats a statement until it succeeds. A block that is inserted twice is stored once.
    #[track_caller]
    fn insist(&self, statement: &str) -> String {
        let (url, mut said) = (format!("http://127.0.0.1:{}/", self.port), String::new());
        let is_done = within(DEADLINE, || {
            let output = run(
                "curl",
                &["-sS", "--noproxy", "*", "--fail-with-body", "-m", "30", "--data-binary", statement, &url],
            );
            said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
            output.status.success().then_some(())
        });
        assert!(is_done.is_some(), "{statement}: {said}");
        said
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn two_replicas_of_clickhouse_18_have_each_row_once_through_leader_kills_and_a_rolling_restart() {
    let _network = Lan::begin(0);
    let mut ensemble = Ensemble::three("clickhouse-18", SETTING);
    let replicas = ["a", "b"].map(|name| Replica::start(name, &ensemble));
    let mut rows = 0;
    let mut insert_and_compare = || {
        for replica in replicas.iter().cycle().take(10) {
            replica.insist(&format!("insert into t select {rows} + number from numbers({ROWS_PER_INSERT})"));
            rows += ROWS_PER_INSERT;
        }
        for replica in &replicas {
            until("a replica has each row once", || {
                replica.insist("select count(), uniqExact(n) from t") == format!("{rows}\t{rows}")
            });
        }
    };
    insert_and_compare();
    for _ in 0..3 {
        let leader = ensemble.leader();
        ensemble.servers[leader].kill();
        insert_and_compare();
        ensemble.servers[leader].start();
        ensemble.wait_serving();
    }
    for at in 0..3 {
        let server = &mut ensemble.servers[at];
        server.stop();
        server.configure(&server.configuration().replace(SETTING, ""));
        server.start();
        ensemble.wait_serving();
        insert_and_compare();
    }
    for replica in &replicas {
        until("the parts are merged", || {
            replica.insist("optimize table t");
            replica.insist("select count() from system.parts where table = 't' and active") == "1"
        });
    }
    insert_and_compare();
}

//! The volumes that each release's image and Helm chart left still open, with all their znodes. No container runs here: the
//! volumes lie in a directory. `src/kubernetes` tests the chart's ConfigMap `NAME-ensemble`, on a simulated cluster.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use harness::command::{Finished, must};
use harness::project::Project;
use harness::{paths, wait};
use serde_json::{Value, json};
use zkctl_proto::container::{Dialect, Variables};

use crate::record::Record;
use crate::stored::znodes_of;

fn unpack(record: &Record, archive: &str) -> Project {
    let project = Project::empty("volumes");
    let archive = record.directory.join(archive);
    must("tar", &["-xzmf", archive.to_str().unwrap(), "-C", project.path.to_str().unwrap()]);
    project
}

/// The znodes of the server that a command starts, with a zoo.cfg of these settings as its last argument.
fn served(project: &Project, mut command: Command, settings: &str) -> Vec<String> {
    let server = project.servers().remove(0);
    let own = format!("clientPortAddress={}\nclientPort={}\nadmin.enableServer=false", server.0, server.1);
    project.write("zoo.cfg", &format!("{settings}\n{own}\n"));
    let mut child = command.arg(project.path.join("zoo.cfg")).current_dir(&project.path).spawn().unwrap();
    wait::until("the server listens", || {
        assert_eq!(child.try_wait().unwrap(), None, "the server has exited");
        TcpStream::connect(&server).is_ok()
    });
    let znodes = znodes_of(server);
    child.kill().unwrap();
    child.wait().unwrap();
    znodes
}

#[test]
fn the_volumes_of_the_image_open_in_each_dialect() {
    let variables = [("ZOOKEEPER_CLIENT_PORT", "2181"), ("ALLOW_ANONYMOUS_LOGIN", "yes")];
    for record in Record::having("image") {
        for dialect in Dialect::ALL {
            let project = unpack(&record, &format!("image/{}.tar.gz", dialect.name()));
            // The directories in which this build looks, below the unpacked mount points.
            let generated = dialect.generate(&Variables::new(variables.map(|(k, v)| (k.into(), v.into()))));
            let zoo_cfg = generated.unwrap().zoo_cfg;
            let directories: Vec<&str> = zoo_cfg.lines().filter(|line| line.starts_with("data")).collect();
            let settings = directories.join("\n").replace("=/", &format!("={}/", project.path.display()));
            // Root becomes the image's user, who may not be able to reach the build directory.
            let binary = project.path.join("zkctl");
            must("cp", &[paths::zkctl().to_str().unwrap(), binary.to_str().unwrap()]);
            let mut start = Command::new(binary);
            start.args(["container", "start"]).envs(variables).env("ZKCTL_DIALECT", dialect.name());
            start.env("ZKCTL_RUN_DIR", project.path.join("run"));
            let recorded = record.lines(&format!("image/{}.txt", dialect.name()));
            assert_eq!(served(&project, start, &settings), recorded, "{}: {dialect:?}", record.commit);
        }
    }
}

/// What the agent of a pod answers to a Job. The recorded release is given the pod's directories.
fn pod_status(record: &Record, project: &Project, volume: &Path) -> Value {
    let release = fs::read_to_string(record.directory.join("chart/release.json")).unwrap();
    let release = release.replace("/var/lib/zkctl", volume.to_str().unwrap());
    let release = release.replace("/run/zkctl", project.path.to_str().unwrap());
    let (request, mut writer) = std::io::pipe().unwrap();
    writer.write_all(b"\"status\"\n").unwrap();
    let mut agent = project.command("kubernetes agent");
    agent.env("ZKCTL_HELM_RELEASE", release).stdin(Stdio::from(request));
    serde_json::from_str(&Finished::of(&mut agent, "zkctl kubernetes agent").expect(0).stdout).unwrap()
}

#[test]
fn the_volumes_of_the_chart_open_with_its_zoo_cfg() {
    for record in Record::having("chart") {
        let project = unpack(&record, "chart/volumes.tar.gz");
        for pod in ["zk-0", "zk-1", "zk-2"] {
            let volume = project.path.join(pod);
            let status = pod_status(&record, &project, &volume);
            assert_eq!((&status["content"], &status["ticket"]), (&json!("member"), &Value::Null), "{pod}");
            // The names of the other pods do not resolve here, so each server runs alone.
            let zoo_cfg = record.lines("chart/zoo.cfg").join("\n");
            let settings = format!("{zoo_cfg}\nstandaloneEnabled=true\ndataDir={}/data", volume.display());
            let znodes = served(&project, project.command("serve"), &settings);
            assert_eq!(znodes, record.lines("chart/znodes.txt"), "{}: {pod}", record.commit);
        }
    }
}

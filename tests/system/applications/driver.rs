//! The Java process that runs an application and its load. tests/applications/Driver.java has its commands.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use harness::command::Finished;
use harness::paths;
use harness::project::Project;

/// A running driver. The application's nodes name the project's directory, so dropping the project kills them.
pub(super) struct Driver {
    process: Child,
    dir: PathBuf,
}

/// HBase gets Debian's Java, because its Hadoop calls `Subject.getSubject`, which Java 25 refuses.
fn java_tool(application: &str, tool: &str) -> Command {
    match application {
        "hbase" => Command::new(format!("/usr/lib/jvm/default-java/bin/{tool}")),
        _ => Command::new(tool),
    }
}

impl Driver {
    /// Compiles the application's class and starts the driver, with further flags for its JVM.
    pub(super) fn spawn(project: &Project, class: &str, flags: &[&str]) -> Driver {
        let name = class.to_lowercase();
        let jars = paths::root().join("target/applications").join(&name);
        assert!(jars.exists(), "{} is missing: run tests/applications/install {name}", jars.display());
        let sources = paths::root().join("tests/applications");
        let dir = project.path.join(&name);
        let classes = dir.join("classes");
        fs::create_dir_all(&classes).unwrap();
        let class_path = format!("{}:{}/config:{}/*", classes.display(), sources.display(), jars.display());

        let mut javac = java_tool(&name, "javac");
        javac.args(["-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-cp", &class_path]);
        javac.current_dir(&sources).args(["-sourcepath", ".", "-d"]).arg(&classes);
        javac.args(["Driver.java", &format!("{class}.java")]);
        Finished::of(&mut javac, "javac").expect(0);

        // The JVMs resolve names with this file only.
        let host_name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
        fs::write(dir.join("hosts"), format!("127.0.0.1 localhost {host_name}")).unwrap();

        let servers = project.ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let mut java = java_tool(&name, "java");
        java.arg(format!("@{}/config/jvm.options", sources.display())).args(flags);
        java.arg(format!("-Djava.io.tmpdir={}", dir.display()));
        java.arg(format!("-Djdk.net.hosts.file={}/hosts", dir.display()));
        java.arg(format!("-DconnectString={servers}"));
        java.args(["-cp", &class_path, "Driver", class]).current_dir(&dir);
        java.stdin(Stdio::piped()).stdout(Stdio::piped());
        java.stderr(File::create(dir.join("driver.log")).unwrap());
        Driver { process: java.spawn().unwrap(), dir }
    }

    /// Runs a command, and shows and returns its lines. The driver exits if the command fails or exceeds its deadline.
    #[track_caller]
    pub(super) fn run(&mut self, command: &str) -> Vec<String> {
        // If the driver has exited, its output says why.
        let _ = writeln!(self.process.stdin.as_mut().unwrap(), "{command}");
        let mut lines = Vec::new();
        for line in BufReader::new(self.process.stdout.as_mut().unwrap()).lines() {
            let line = line.unwrap();
            if line == "done" {
                return lines;
            }
            eprintln!("{line}");
            lines.push(line);
        }
        panic!("`{command}` has failed; the logs are in {}", self.dir.display());
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

//! Podman in the namespaces of `podman-sandbox`, with the image of the binary under test.

use harness::command::{Finished, must, require_root_and};
use harness::log::Log;
use harness::paths::{root, zkctl};
use harness::run_dir::fresh_dir;
use harness::server::enter;
use harness::wait::until;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{fs, thread};

/// The container of a service of the compose project `zk`.
pub(crate) fn container(service: &str) -> String {
    format!("zk_{service}_1")
}

/// A server logs this after all warnings about its configuration.
pub(crate) const DATABASE_LOADED: &str = "database: zxid";

/// Dropping it ends all containers.
pub(crate) struct Podman {
    pub(crate) dir: PathBuf,
    sandbox: Child,
    pid: String,
}

impl Podman {
    /// Builds the image. The calling thread, and all that it starts, is in the containers' network from then on.
    pub(crate) fn start(name: &str) -> Podman {
        Podman::start_with(name, &[])
    }

    /// The same, with options for `packaging/image`.
    pub(crate) fn start_with(name: &str, options: &[&str]) -> Podman {
        require_root_and(&["podman", "podman-compose", "crun"]);
        let script = |name: &str| root().join(name).display().to_string();
        // It needs the network, unless tests/install-deps has run it.
        must(&script("packaging/image-base"), &[]);
        let dir = fresh_dir(name);
        let mut sandbox = Command::new(script("tests/system/rigs/podman-sandbox"));
        let mut sandbox = sandbox.arg(&dir).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let pid = BufReader::new(sandbox.stdout.take().unwrap()).lines().next().expect("a sandbox").unwrap();
        enter(Path::new(&format!("/proc/{pid}/ns/net")));
        let podman = Podman { dir, sandbox, pid };
        podman
            .inside(&script("packaging/image"), &[options, &[zkctl().to_str().unwrap()]].concat())
            .expect(0);
        podman
    }

    fn inside(&self, program: &str, arguments: &[&str]) -> Finished {
        let mut command = Command::new("nsenter");
        command
            .args(["-t", &self.pid, "--net", "--mount", "--uts", "--ipc", "--pid", program])
            .args(arguments);
        // Podman hands proxies on to its containers.
        command
            .env_clear()
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .env("HOME", &self.dir)
            .stdin(Stdio::null());
        Finished::of(&mut command, &format!("{program} {}", arguments.join(" ")))
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Finished {
        self.inside("podman", arguments)
    }

    /// Starts the container of a service. `options` end with the image.
    pub(crate) fn detach(&self, service: &str, options: &str, command: &[&str]) {
        let line = format!(
            "run -d --name {} --network zk_default --network-alias {service} {options}",
            container(service)
        );
        self.run(&line.split_whitespace().chain(command.iter().copied()).collect::<Vec<_>>()).expect(0);
    }

    /// Removes all containers with their anonymous volumes.
    pub(crate) fn remove_all(&self) {
        self.run(&["rm", "--all", "--force", "--volumes"]).expect(0);
    }

    pub(crate) fn compose(&self, file: &Path, command: &str) {
        let project = ["-p", "zk", "-f", file.to_str().unwrap()];
        self.inside("podman-compose", &[&project[..], &command.split(' ').collect::<Vec<_>>()].concat())
            .expect(0);
    }

    pub(crate) fn exec(&self, service: &str, script: &str) -> Finished {
        self.run(&["exec", &container(service), "sh", "-c", script])
    }

    /// What the container writes to stdout and stderr.
    pub(crate) fn log(&self, service: &str) -> Log<'_> {
        let name = container(service);
        Log::of(move || {
            let printed = self.run(&["logs", &name]).expect(0);
            printed.stdout + &printed.stderr
        })
    }

    /// What the container writes to stdout alone.
    pub(crate) fn stdout(&self, service: &str) -> Log<'_> {
        let name = container(service);
        Log::of(move || self.run(&["logs", &name]).expect(0).stdout)
    }

    /// The log of a container's first start, with every line about its dialect, volumes and settings.
    #[track_caller]
    pub(crate) fn startup_log(&self, service: &str) -> String {
        self.log(service).wait_for(DATABASE_LOADED)
    }

    fn inspect(&self, service: &str, format: &str) -> String {
        self.run(&["inspect", "--format", format, &container(service)]).expect(0).stdout.trim().to_owned()
    }

    pub(crate) fn address(&self, service: &str) -> SocketAddr {
        let address = self.inspect(service, "{{.NetworkSettings.Networks.zk_default.IPAddress}}");
        SocketAddr::new(address.parse().unwrap(), 2181)
    }

    /// Sends SIGTERM, upon which the server must exit with 0.
    pub(crate) fn stop(&self, service: &str) {
        self.run(&["stop", "--time", "60", &container(service)]).expect(0);
        assert_eq!(self.inspect(service, "{{.State.ExitCode}}"), "0");
    }

    pub(crate) fn wait_ready(&self, services: &[&str]) {
        for service in services {
            // The waiting is inside, since each `podman exec` costs much more than a probe.
            let wait = "timeout 20 sh -c 'until zkctl health --ready; do sleep 0.2; done' >/dev/null";
            until(&format!("{service} is ready"), || self.exec(service, wait).code == 0);
        }
    }

    pub(crate) fn leader<'a>(&self, services: &[&'a str]) -> &'a str {
        let leads = |service: &&str| self.exec(service, "zkctl health").stdout == "ready: leader\n";
        until("a server leads", || services.iter().copied().find(leads))
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        if thread::panicking() {
            self.inside(
                "sh",
                &["-c", "podman ps -a; for id in $(podman ps -aq); do podman logs --names $id; done"],
            );
        }
        drop(self.sandbox.stdin.take());
        let _ = self.sandbox.wait();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

//! Three servers on this machine without ssh, and zkctl as an operator runs it there.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Once;

const PREFIX: &str = "zkctl-place-";

/// A directory of this run. What runs that are over left behind is ended first.
pub(crate) fn fresh_dir(name: &str) -> PathBuf {
    static SWEPT: Once = Once::new();
    SWEPT.call_once(sweep);
    let path = std::env::temp_dir().join(format!("{PREFIX}{}-{name}", std::process::id()));
    let _ = fs::remove_dir_all(&path);
    fs::create_dir_all(path.join("inventories")).unwrap();
    path
}

/// Kills every process whose command line names a directory of an earlier run, and removes those directories.
fn sweep() {
    let executable = |pid: &str| fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let me = executable("self");
    for entry in fs::read_dir(std::env::temp_dir()).unwrap().flatten() {
        let name = entry.file_name().into_string().unwrap_or_default();
        let Some((runner, _)) = name.strip_prefix(PREFIX).and_then(|rest| rest.split_once('-')) else {
            continue;
        };
        if executable(runner).parent() == me.parent() {
            continue;
        }
        let dir = format!("{}/", entry.path().display());
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
            if String::from_utf8_lossy(&line).contains(&dir) {
                let pid = process.file_name();
                let _ = Command::new("kill").arg("-KILL").arg(pid).stderr(Stdio::null()).status();
            }
        }
        let _ = fs::remove_dir_all(Path::new(&dir));
    }
}

/// A directory with an inventory; what runs below it is stopped and removed with the value.
pub(crate) struct Place {
    pub(crate) path: PathBuf,
    pub(crate) ports: [u16; 3],
}

impl Place {
    /// Three servers whose ports begin at `base`; the shipped inventory has the well-known ones, which
    /// something else may use while tests run. `base` is below the ports that outgoing connections get.
    pub(crate) fn new(name: &str, base: u16, service: &str) -> Place {
        let path = fresh_dir(name);
        let shipped = include_str!("../../inventories/local.yaml");
        let mut text = shipped.replace("manager: process", service);
        for (i, from) in [2181u16, 2281, 2381].iter().enumerate() {
            for offset in 0..3 {
                let to = base + (i as u16) * 10 + offset;
                text = text.replace(&format!("_port: {}", from + offset), &format!("_port: {to}"));
            }
        }
        fs::write(path.join("inventories/local.yaml"), text).unwrap();
        Place { path, ports: [base, base + 10, base + 20] }
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        command
            .args(line.split(' '))
            .current_dir(&self.path)
            .env_remove("ZKCTL_INVENTORY")
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32) -> String {
        let output = self.run(line);
        let said =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "zkctl {line}\n{said}");
        said
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = self.run("stop --yes --force -i inventories/local.yaml");
        let _ = fs::remove_dir_all(&self.path);
    }
}

//! The files that are executed or sourced when Apache ZooKeeper's script, or a command of the inventory, runs.

use std::path::{Path, PathBuf};

/// Programs that run another one, which follows their own options, as the same user.
const WRAPPERS: &str = ". bash busybox chrt command dash env exec flock ionice ksh nice nohup numactl perl python python3 setsid sh \
                        source stdbuf sudo taskset time timeout zsh";

/// A program, and what it reads if it is zkServer.sh. Some of these files may not exist.
pub(crate) fn files_of_program(program: &str, zoo_cfg: &str) -> Vec<String> {
    let mut files = vec![program.to_owned()];
    if let Some(bin) = program.strip_suffix("/zkServer.sh") {
        let beside_bin =
            ["zkEnv.sh", "../libexec/zkEnv.sh", "../lib", "../conf/zookeeper-env.sh", "../conf/java.env"];
        files.extend(beside_bin.map(|name| format!("{bin}/{name}")));
        let beside_zoo_cfg = |name| Path::new(zoo_cfg).with_file_name(name).display().to_string();
        files.extend(["zookeeper-env.sh", "java.env", "logback.xml", "log4j.properties"].map(beside_zoo_cfg));
    }
    files
}

/// The words of a simple command, from the one that names the program behind all wrappers. Empty after `sudo -u`.
fn behind_wrappers(mut words: &[String]) -> &[String] {
    let mut wrapper = "";
    while let [word, rest @ ..] = words {
        let name = word.rsplit('/').next().unwrap_or_default();
        // Such as `-s KILL 60`, or `NAME=value`.
        let is_option = word.starts_with(|c: char| c == '-' || c.is_ascii_digit() || c.is_ascii_uppercase())
            || word.split_once('=').is_some_and(|(name, _)| !name.contains([' ', '/']));
        let names_user = word.starts_with("--user") || (word.starts_with('-') && word.ends_with('u'));
        if wrapper == "sudo" && names_user && rest.first().is_none_or(|user| user != "root") {
            return &[];
        } else if WRAPPERS.split(' ').any(|known| known == name) {
            wrapper = name;
        } else if !is_option && (wrapper == "flock" || word == "root") {
            // The lock file, or the argument of `sudo -u`.
            wrapper = "";
        } else if !is_option {
            break;
        }
        words = rest;
    }
    words
}

/// The files of each program that a line for sh names by a path. What `su`, `runuser` or `sudo -u` start is left out, since the line
/// itself chooses the user for that.
pub(crate) fn files_of_command(line: &str, zoo_cfg: &str) -> Vec<String> {
    let spaced = line.replace(['\n', ';', '&', '|', '(', ')'], " ; ");
    let words = shell_words::split(&spaced).unwrap_or_default();
    let (mut directory, mut files) = (PathBuf::new(), Vec::new());
    for command in words.split(|word| word == ";") {
        let words = behind_wrappers(command);
        let option = command[..command.len() - words.len()].last().filter(|word| word.starts_with('-'));
        match words {
            [cd, to, ..] if cd == "cd" => directory.push(to),
            // The argument of `sh -c`.
            [inner, ..] if option.is_some_and(|option| option.ends_with('c')) => {
                files.extend(files_of_command(inner, zoo_cfg))
            }
            [program, ..] if program.contains('/') => {
                files.extend(files_of_program(&directory.join(program).display().to_string(), zoo_cfg));
            }
            _ => {}
        }
    }
    files.retain(|file| file.starts_with('/'));
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_programs_of_a_command_line_are_found() {
        for (line, programs) in [
            ("/opt/zk/run start", &["/opt/zk/run"][..]),
            ("cd /opt/zk && A=1 nohup bin/run >/var/log/zk.out 2>&1 &", &["/opt/zk/bin/run"]),
            ("/bin/bash -l /opt/a; . /opt/b", &["/opt/a", "/opt/b"]),
            ("sh -c 'cd /opt; ./a stop'", &["/opt/./a"]),
            ("timeout -s KILL 60 sudo -n /opt/a start", &["/opt/a"]),
            ("flock -w 5 /run/lock/zk sudo -u root /opt/a", &["/opt/a"]),
            ("sudo -iu zk /opt/a", &[]),
            ("supervisorctl -c /etc/supervisord.conf stop zk", &[]),
            ("su zk -c '/opt/zk/run start'", &[]),
            ("runuser -u zk -- /opt/zk/run", &[]),
        ] {
            assert_eq!(files_of_command(line, "/etc/zk/zoo.cfg"), programs, "{line}");
        }
        let of_script = files_of_command("/opt/zk/bin/zkServer.sh stop", "/etc/zk/zoo.cfg");
        for sourced in ["/opt/zk/bin/zkEnv.sh", "/etc/zk/java.env"] {
            assert!(of_script.contains(&sourced.to_owned()), "{of_script:?}");
        }
    }
}

//! The files that are executed or sourced when Apache ZooKeeper's script, or a command of the inventory, runs.

use std::path::Path;

/// Words after which a command line names the program that does the work.
const WRAPPERS: [&str; 9] = [".", "bash", "env", "exec", "nice", "nohup", "setsid", "sh", "source"];

/// A program, and what it reads if it is zkServer.sh. Some of these files may not exist.
pub(crate) fn files_of_program(program: &str, zoo_cfg: &str) -> Vec<String> {
    let mut files = vec![program.to_owned()];
    if let Some(bin) = program.strip_suffix("/zkServer.sh") {
        let beside_bin =
            ["zkEnv.sh", "../libexec/zkEnv.sh", "../lib", "../conf/zookeeper-env.sh", "../conf/java.env"];
        files.extend(beside_bin.map(|name| format!("{bin}/{name}")));
        let beside_zoo_cfg = |name| Path::new(zoo_cfg).with_file_name(name).display().to_string();
        files.extend(["zookeeper-env.sh", "java.env"].map(beside_zoo_cfg));
    }
    files
}

/// The files of each program that a line for sh names by a path. What `su`, `runuser` or `sudo` start is left out, since the line
/// itself chooses the user for that.
pub(crate) fn files_of_command(line: &str, zoo_cfg: &str) -> Vec<String> {
    let spaced = line.replace('\n', " ; ").replace([';', '&', '|', '(', ')'], " ; ");
    let words = shell_words::split(&spaced).unwrap_or_default();
    let (mut directory, mut files) = (String::new(), Vec::new());
    for command in words.split(|word| word == ";") {
        let is_prefix = |word: &&String| {
            WRAPPERS.contains(&word.rsplit('/').next().unwrap_or_default())
                || word.contains('=')
                || word.starts_with('-')
        };
        let mut words = command.iter().skip_while(is_prefix);
        match (words.next(), words.next()) {
            (Some(cd), Some(to)) if cd == "cd" => {
                directory = Path::new(&directory).join(to).display().to_string()
            }
            // The argument of `sh -c`.
            (Some(inner), _)
                if inner.contains(' ') && !Path::new(inner).exists() && inner.len() < line.len() =>
            {
                files.extend(files_of_command(inner, zoo_cfg));
            }
            (Some(program), _) if program.contains('/') => {
                let program = Path::new(&directory).join(program).display().to_string();
                files.extend(files_of_program(&program, zoo_cfg));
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

//! The files that are executed or sourced when Apache ZooKeeper's script runs.

use std::path::Path;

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

//! The hidden commands behind the image's entry points (`packaging/image-entry`).

mod root_acl;

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::prelude::*;
use super::serve::serve_unrecorded;
use crate::cli::invocation::sasl;
use crate::cli::invocation::time;
use zkctl_client::{Client, Options, ServerList};
use zkctl_ops::hosts::agent::{self, JvmFlags};
use zkctl_proto::config::Properties;
use zkctl_proto::container::{Dialect, SCRIPTS, run_dir};
use zkctl_runtime::container::{Start, configure, prepare, prepare_log, unreadable_files};
use zkctl_runtime::{ServeOptions, Severity, enable_ready_lines, exit_code, log_line};

const NO_IMAGE: &str = "ZKCTL_RUN_DIR is not set; outside the zkctl image, use `zkctl serve`";

/// Commands for use inside the zkctl image
#[derive(Parser)]
#[command(name = "container", hide = true)]
pub(super) enum Container {
    /// Configure a server from this container's environment variables, and run the server
    Start {
        /// A zoo.cfg to use instead of the container's default zoo.cfg
        config: Option<PathBuf>,
    },
    /// Write this container's configuration files and set its environment variables, then run a custom command
    Configure {
        /// The command and its arguments
        #[arg(last = true)]
        command: Vec<OsString>,
    },
    /// The part of `start` that runs as the server's user
    Serve {
        /// The zoo.cfg
        config: PathBuf,
    },
    /// Confluent's `cub`
    #[command(subcommand)]
    Cub(Cub),
}

#[derive(Subcommand)]
pub(super) enum Cub {
    /// Wait until a session can be opened
    ZkReady {
        /// HOST:PORT,...
        servers: ServerList,
        /// How long to wait, in seconds
        #[arg(value_parser = time::seconds)]
        timeout: Duration,
    },
}

impl Run for Container {
    fn run(self, _: Invocation) -> u8 {
        let served = match self {
            Container::Start { config } => start(config.as_deref()),
            Container::Configure { command } => run_configured(&command),
            Container::Serve { config } => serve(config),
            Container::Cub(Cub::ZkReady { servers, timeout }) => {
                return wait_for_session(servers, timeout)
                    .map_or_else(|why| refuse(exit::FAILED, &why), |()| 0);
            }
        };
        served.unwrap_or_else(|why| {
            log_line(Severity::Error, &why);
            exit_code::CONFIG
        })
    }
}

/// The client address of this container's server, for commands that are given neither a server nor an inventory.
pub(super) fn own_server(cli: &Invocation, uses_tls: bool) -> Option<String> {
    let lacks_inventory =
        |_: &PathBuf| cli.globals.inventory.is_none() && default_inventory::lacks_default_inventory();
    let config = run_dir().filter(lacks_inventory)?.join("zoo.cfg");
    if uses_tls { agent::secure_client_address_of(&config) } else { agent::client_address_of(&config) }
}

/// Replaces this process by a custom command, if there is one. That may need no server, or set the missing variables itself.
fn run_configured(command: &[OsString]) -> Result<u8, String> {
    run_dir().ok_or(NO_IMAGE)?;
    let Some((program, arguments)) = command.split_first() else { return configure(true).map(|_| 0) };
    let variables = configure(false).unwrap_or_else(|why| {
        log_line(Severity::Warn, &format!("the command runs without a generated configuration: {why}"));
        Vec::new()
    });
    let error = Command::new(program).args(arguments).envs(variables).exec();
    log_line(Severity::Error, &format!("cannot run {}: {error}", program.display()));
    // As a shell does.
    Ok(if error.kind() == ErrorKind::NotFound { 127 } else { 126 })
}

/// Replaces this process by `container serve`. Returns only if that fails.
fn start(config: Option<&Path>) -> Result<u8, String> {
    let run_dir = run_dir().ok_or(NO_IMAGE)?;
    let program = std::env::current_exe().map_err(|e| format!("the path of zkctl is unknown: {e}"))?;
    let start = prepare(&run_dir, config)?;
    let flags = format!("{} {}", start.dialect.default_flags(&start.variables), jvm_flags(&start, &program)?);
    let mut command = Command::new(&program);
    command.args(["container", "serve", "--"]).arg(&start.zoo_cfg).env("ZKCTL_JVM_FLAGS", flags);
    if let Some(level) = start.variables.get("ZKCTL_LOG").or(start.dialect.log_level(&start.variables)) {
        command.env("ZKCTL_LOG", level);
    }
    if let Some((uid, gid)) = start.user {
        command.uid(uid).gid(gid);
    }
    let error = command.exec();
    Err(format!(
        "cannot run {} as the server's user: {error}; give the container a `user:`",
        program.display()
    ))
}

/// The JVM flags of the variables, as a mounted `zookeeper-env.sh` or `java.env` leaves them.
fn jvm_flags(start: &Start, program: &Path) -> Result<String, String> {
    let usual = start.dialect.config_file(&start.variables);
    let has_script = |dir: &&Path| SCRIPTS.iter().any(|name| dir.join(name).is_file());
    let dir = [&start.zoo_cfg, &usual].into_iter().filter_map(|file| file.parent()).find(has_script);
    let Some(dir) = dir.filter(|_| start.dialect != Dialect::Confluent) else {
        return Ok(start.dialect.jvm_flags(&start.variables));
    };
    let mut bash = Command::new("bash");
    bash.args(["-c", r#". "$0" >&2; zk_jvm_flags "${SERVER_JVMFLAGS-}""#])
        .arg(program.with_file_name("zkEnv.sh"));
    bash.envs(
        ["JVMFLAGS", "SERVER_JVMFLAGS"].iter().filter_map(|name| Some((name, start.variables.get(name)?))),
    );
    if let Some((uid, gid)) = start.user {
        bash.uid(uid).gid(gid);
    }
    match bash.env("ZOOCFGDIR", dir).stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Err(e) if e.kind() == ErrorKind::NotFound => Err(format!(
            "zookeeper-env.sh or java.env in {} needs a shell, and this image has none; remove the file, and put its flags into JVMFLAGS",
            dir.display()
        )),
        _ => {
            let user = start.user.map_or(String::new(), |(uid, _)| format!(" as uid {uid}"));
            Err(format!(
                "zookeeper-env.sh or java.env in {} has failed{user}; correct the file, make it readable or remove it",
                dir.display()
            ))
        }
    }
}

fn serve(config: PathBuf) -> Result<u8, String> {
    let flags = JvmFlags::of_script()?.unwrap_or_default();
    // The server reports a file that cannot be read.
    let text = agent::read_config(&config).unwrap_or_default();
    let properties = Properties::parse("", &text).unwrap_or_default();
    let defines = flags.server_settings(&properties);
    unreadable_files(&config, &properties, &defines).iter().for_each(|why| log_line(Severity::Warn, why));
    if let Err(failure) = prepare_log(&config) {
        log_line(Severity::Error, &failure.message);
        return Ok(failure.code);
    }
    root_acl::restrict_in_background(&config, flags);
    enable_ready_lines();
    Ok(serve_unrecorded(&ServeOptions { config: Some(config), defines, ..ServeOptions::default() }))
}

/// Opens a session, with the TLS and SASL settings of the JVM flags.
fn wait_for_session(list: ServerList, timeout: Duration) -> Result<(), String> {
    let flags = JvmFlags::of_script()?.unwrap_or_default();
    let tls = sasl::tls_of_flags(&flags)?;
    let is_off = std::env::var("ZOOKEEPER_SASL_ENABLED").is_ok_and(|on| on.eq_ignore_ascii_case("false"));
    let sasl = if is_off { None } else { sasl::of_flags(&flags)? };
    let opened = block_on(async {
        let options = Options { tls, retry: Duration::from_millis(100), ..Options::default() };
        let (client, _events) = Client::open_as(list, options, sasl);
        client.connected(timeout).await?;
        let _ = tokio::time::timeout(timeout, client.close()).await;
        Ok::<(), zkctl_client::ClientError>(())
    });
    opened.map_err(|e| e.to_string())?.map_err(|why| format!("ZooKeeper is not ready: {why}"))
}

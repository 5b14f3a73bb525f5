//! What scripts written for release 29a6d4f use and later releases spell differently. None of it is in the help, the
//! completions or the man pages.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use zkctl_ops::base::failure::exit;
use zkctl_ops::features::ConvergeOptions;
use zkctl_ops::inventory::{NotLocated, load, locate_if_any};
use zkctl_ops::planner::Need;
use zkctl_ops::planner::model::Effect;
use zkctl_ops::planner::view::{Action, Plan, Step};
use zkctl_proto::ids::Sid;

/// `--limit` of `start`, `stop` and `restart`, which now take nodes as arguments.
#[derive(Args)]
pub(crate) struct Limit {
    #[arg(short, long, hide = true, value_name = "NODE", value_delimiter = ',')]
    pub(crate) limit: Vec<String>,
}

impl Limit {
    /// With `--limit`, starting too few nodes for a quorum is a success: scripts start them one by one.
    pub(crate) fn exit_code(&self, code: u8) -> u8 {
        if code == exit::NO_QUORUM && !self.limit.is_empty() { 0 } else { code }
    }
}

/// `--forget` of `deploy`, `add-observer` and `promote`: removes a member that is missing from the inventory, even if its
/// server may still be running.
#[derive(Args)]
pub(crate) struct Forget {
    #[arg(long, hide = true, value_name = "ID")]
    forget: Vec<i64>,
}

impl Forget {
    pub(crate) fn allow(&self, mut options: ConvergeOptions) -> ConvergeOptions {
        options.allowed.forget = self.forget.iter().copied().map(Sid).collect();
        options
    }
}

/// Whether the only argument of `status`, `start`, `stop` or `restart` is an inventory, which could have any file name.
/// The name of a node of the default inventory is that node, even if there is such a file.
pub(crate) fn is_inventory(argument: &str) -> bool {
    let is_node = || {
        default_inventory()
            .and_then(|file| load(&file).ok())
            .is_some_and(|it| it.ensemble.node(argument).is_some())
    };
    argument.contains('/') || (Path::new(argument).is_file() && !is_node())
}

/// The server that `bench` loads if there is neither an argument nor an inventory, provided that it listens.
pub(crate) fn local_server() -> Option<String> {
    let server = SocketAddr::from((Ipv4Addr::LOCALHOST, 2181));
    let listens = || TcpStream::connect_timeout(&server, Duration::from_secs(1)).is_ok();
    (lacks_default_inventory() && listens()).then(|| server.to_string())
}

pub(crate) fn default_inventory() -> Option<PathBuf> {
    locate_default().ok().flatten()
}

/// False also if there should be a default inventory, but it cannot be used. The command must then report that error.
pub(crate) fn lacks_default_inventory() -> bool {
    locate_default() == Ok(None)
}

fn locate_default() -> Result<Option<PathBuf>, NotLocated> {
    let Ok(directory) = std::env::current_dir() else { return Ok(None) };
    let environment = std::env::var_os("ZKCTL_INVENTORY").map(PathBuf::from);
    locate_if_any(&directory, None, environment.as_deref())
}

/// The plan of `command` as JSON, with the keys of 29a6d4f beside the present ones.
pub(crate) fn plan_json(plan: &Plan, command: &str) -> Value {
    let mut json = json!(plan);
    if matches!(command, "start" | "stop" | "restart") {
        json["verb"] = command.into();
    }
    for (at, node) in plan.nodes.iter().enumerate() {
        let uploads = |step: &Step| step.action == Action::Upload && step.nodes.contains(&node.node);
        let keys = &mut json["nodes"][at];
        keys["upload"] = (node.release.is_some() || plan.steps.iter().any(uploads)).into();
        keys["replaces"] = json!(node.replaces);
        keys["action"] = match node.need {
            Need::Nothing => "none".into(),
            Need::Files => "configure".into(),
            need => json!(need),
        };
    }
    let mut leaderless = plan.leaderless;
    for (at, step) in plan.steps.iter().enumerate() {
        let starts = matches!(step.action, Action::Start | Action::Restart);
        let together =
            starts && (std::mem::take(&mut leaderless) || step.nodes.len() > 1 || command == "start");
        let keys = &mut json["steps"][at];
        keys["step"] = match command {
            "restart" if together => "restart-together".into(),
            "restart" if starts => "restart".into(),
            _ if together => "start-together".into(),
            _ => json!(step.action),
        };
        // A reconfig stands where 29a6d4f restarted the servers.
        let restarts = keys["step"] == "restart" || step.action == Action::Reconfigure;
        if restarts || keys["step"] == "start" || step.action == Action::Stop {
            keys["node"] = json!(step.nodes.first());
        }
        if restarts {
            keys["gap"] = (step.writes >= Effect::Gap).into();
            keys["cost"] = json!(match step.writes {
                Effect::None => "writes go on",
                Effect::Election => "the others elect a new leader",
                _ => "no majority while it is down: writes stop until it is back",
            });
        }
    }
    json
}

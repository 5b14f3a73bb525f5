//! Flags that several commands take.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Args, Command, ValueEnum};

use super::complete;
use super::default_inventory;
use zkctl_client::Tls;
use zkctl_ops::base::failure::Failure;
use zkctl_ops::features::{self, Context, DeployRequest};
use zkctl_ops::inventory::Engine;
use zkctl_proto::config::{Store, TlsSettings};
use zkctl_proto::text::Kind;

/// The flags of every command.
#[derive(Args)]
pub(crate) struct Globals {
    /// The inventory to act on
    #[arg(short, long, global = true, value_name = "FILE", add = complete::inventories())]
    pub(crate) inventory: Option<PathBuf>,
    /// Answer yes to every question
    #[arg(short, long, global = true)]
    pub(crate) yes: bool,
    /// The format of stdout
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Table, value_name = "FORMAT")]
    pub(super) output: Format,
    /// Print no progress
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// When to use colour
    #[arg(long, global = true, value_enum, default_value_t = Colour::Auto, value_name = "WHEN")]
    pub(super) color: Colour,
}

/// The values of `-i` in front of a command or subcommand. clap keeps only the last value of a global flag.
pub(super) fn inventories_before_command(matches: &ArgMatches) -> Vec<PathBuf> {
    let level =
        Globals::augment_args(Command::new("zkctl")).no_binary_name(true).allow_external_subcommands(true);
    let mut words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let mut found = Vec::new();
    for _ in std::iter::successors(matches.subcommand(), |(_, own)| own.subcommand()) {
        let Ok(parsed) = level.clone().try_get_matches_from(&words) else { break };
        found.extend(parsed.get_one::<PathBuf>("inventory").cloned());
        let rest = parsed.subcommand().and_then(|(_, rest)| rest.get_many::<OsString>(""));
        words = rest.into_iter().flatten().cloned().collect();
    }
    found
}

/// Hides global flags that have no effect on a command. It still accepts them: scripts pass the same flags to all commands.
pub(crate) fn ignores(flags: &[&str]) -> Vec<Arg> {
    let globals = Globals::augment_args(Command::new(""));
    let ignored = globals.get_arguments().filter(|arg| flags.contains(&arg.get_id().as_str()));
    ignored.map(|arg| arg.clone().hide(true)).collect()
}

/// Hides all global flags.
pub(crate) fn ignores_all() -> Vec<Arg> {
    ignores(&["inventory", "yes", "output", "quiet", "color"])
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    /// For people
    Table,
    /// For scripts
    Json,
}

#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Colour {
    /// On a terminal, unless NO_COLOR is set
    Auto,
    /// Always
    Always,
    /// Never
    Never,
}

/// The nodes that a command acts on.
#[derive(Args)]
pub(crate) struct Nodes {
    /// Act only on these nodes. An argument that ends in .yaml selects the inventory instead
    #[arg(value_name = "NODE", value_parser = node_names, add = complete::nodes_or_inventory())]
    nodes: Vec<String>,
}

/// An empty variable must not select all nodes.
fn node_names(text: &str) -> Result<String, &'static str> {
    match text.split(',').all(str::is_empty) {
        true => Err("it names no node; to act on all nodes, leave the argument out"),
        false => Ok(text.to_owned()),
    }
}

impl Nodes {
    pub(crate) fn inventories(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(PathBuf::from).filter(|file| complete::is_yaml(file)).collect()
    }

    /// The names, which may be separated by commas. Empty for all nodes.
    pub(crate) fn names(&self) -> Vec<String> {
        let names = self
            .nodes
            .iter()
            .filter(|name| !complete::is_yaml(name.as_ref()))
            .flat_map(|name| name.split(','));
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    /// The inventories and the names, for commands whose only argument may be an inventory with any file name.
    pub(crate) fn split(&self) -> (Vec<PathBuf>, Vec<String>) {
        match self.nodes.as_slice() {
            [only] if default_inventory::is_inventory(only) => (vec![only.into()], Vec::new()),
            _ => (self.inventories(), self.names()),
        }
    }
}

/// The flags of commands that can show their plan without running it.
#[derive(Args)]
pub(crate) struct DryRun {
    /// Show the steps and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// With --dry-run: exit with 7 when there is something to do
    #[arg(long, requires = "dry_run")]
    pub(crate) exit_code: bool,
}

/// The flag of commands that deploy a member list.
#[derive(Args)]
pub(crate) struct Older {
    /// Continue even if the inventory is older than the ensemble's current configuration
    #[arg(long)]
    allow_older: bool,
}

impl Older {
    /// The request of a command that has only these flags.
    pub(crate) fn request(&self, dry: &DryRun) -> DeployRequest {
        DeployRequest { dry_run: dry.dry_run, allow_older: self.allow_older, ..DeployRequest::default() }
    }
}

/// The flag of commands that may bring a node into the ensemble.
#[derive(Args)]
pub(crate) struct SetAside {
    /// If this node cannot use its existing database, rename the database and start the node without it
    #[arg(long, value_name = "NODE", value_delimiter = ',', add = complete::nodes())]
    set_aside: Vec<String>,
}

impl SetAside {
    pub(crate) fn nodes(&self) -> Option<BTreeSet<String>> {
        Some(self.set_aside.iter().cloned().collect())
    }
}

/// The flag of commands that can recover from a permanent loss of quorum.
#[derive(Args)]
pub(crate) struct Survivor {
    /// With --gone: the node whose database is kept, even if other nodes have writes that it lacks
    #[arg(long, value_name = "NODE", requires = "gone", add = complete::nodes())]
    pub(crate) survivor: Option<String>,
}

/// The flags of commands that make the nodes match the inventory.
#[derive(Args)]
pub(crate) struct Converge {
    #[command(flatten)]
    pub(crate) dry: DryRun,
    /// The binary, release archive or directory of archives for nodes that have no binary yet; by default the inventory's `binary`,
    /// or else the running zkctl binary
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Use the templates in this directory instead of the embedded ones
    #[arg(long, value_name = "DIR")]
    template_dir: Option<PathBuf>,
    /// Allow this node's address or data path to change
    #[arg(long, value_name = "NODE", value_delimiter = ',', add = complete::nodes())]
    allow_move: Vec<String>,
    /// Declare that the member with this name or id has permanently lost its host or its database
    #[arg(long, value_name = "NODE", value_delimiter = ',', add = complete::nodes())]
    gone: Vec<String>,
    #[command(flatten)]
    older: Older,
}

impl Converge {
    /// `old_inventory` is that of `move --from`, whose nodes --gone can name too.
    pub(crate) async fn request(
        &self,
        context: &Context,
        old_inventory: Option<&Path>,
    ) -> Result<DeployRequest, Failure> {
        Ok(DeployRequest {
            binary: self.binary.clone(),
            template_dir: self.template_dir.clone(),
            moves: self.allow_move.iter().cloned().collect(),
            gone: features::gone_ids(context, &self.gone, old_inventory).await?,
            ..self.older.request(&self.dry)
        })
    }
}

/// The server implementation that a node runs.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum EngineName {
    /// zkctl's own server
    Zkctl,
    /// Apache ZooKeeper
    Apache,
}

impl From<EngineName> for Engine {
    fn from(name: EngineName) -> Engine {
        match name {
            EngineName::Zkctl => Engine::Zkctl,
            EngineName::Apache => Engine::Apache,
        }
    }
}

/// The files for TLS connections to servers.
#[derive(Args)]
pub(crate) struct TlsFiles {
    /// Use TLS, and trust the certificates in this file (.pem, .p12 or .jks)
    #[arg(long, value_name = "FILE")]
    ca: Option<String>,
    /// Present the certificate in this file, which also holds its key
    #[arg(long, value_name = "FILE", requires = "ca")]
    cert: Option<String>,
    /// A file with the password for the files given with --ca and --cert
    #[arg(long, value_name = "FILE", requires = "ca")]
    cert_password: Option<String>,
}

impl TlsFiles {
    pub(crate) fn is_given(&self) -> bool {
        self.ca.is_some()
    }

    /// Reads the files. `None` if TLS is not asked for.
    pub(crate) fn load(&self) -> Result<Option<Tls>, String> {
        let Some(ca) = &self.ca else { return Ok(None) };
        let store = |file: &str| Store {
            location: file.into(),
            password_path: self.cert_password.clone().unwrap_or_default(),
            ..Store::default()
        };
        let settings = TlsSettings {
            trust_store: store(ca),
            key_store: self.cert.as_deref().map(store).unwrap_or_default(),
            ..TlsSettings::default()
        };
        let read = |path: &str| {
            let bytes = std::fs::File::open(path).and_then(|file| Kind::KeyStore.read_bytes(file));
            bytes.map_err(|e| format!("cannot read {path}: {e}"))
        };
        Tls::load(&settings, &read).map(Some)
    }
}

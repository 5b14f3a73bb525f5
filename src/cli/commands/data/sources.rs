//! From the arguments of `zkctl data` to open sources and sessions.

use jiff::Timestamp;

use crate::cli::commands::container::own_server;
use crate::cli::commands::prelude::*;
use crate::cli::commands::restore::{moment, zxid};
use crate::cli::commands::snapshot::rebuild;
use crate::cli::invocation::time;
use crate::cli::output::progress::with_known_inventory;
use zkctl_client::subtree::{DEFAULT_RATE, Detail};
use zkctl_client::{EnsembleCheck, ServerList};
use zkctl_data::{Access, Credentials, Location, Reading, Selection, Servers, Source, znode_path};
use zkctl_ops::features::ClientPorts;
use zkctl_ops::runner::event::Event;
use zkctl_proto::zxid::Zxid;

/// The flags of every subcommand.
#[derive(Args)]
pub(crate) struct Common {
    #[command(flatten)]
    select: Select,
    #[command(flatten)]
    connect: Connect,
}

/// The flags that select a subtree or a point in time of a source.
#[derive(Args, Default)]
struct Select {
    /// The subtree of a backup, snapshot, data directory or export
    #[arg(long, value_name = "PATH", value_parser = znode_path)]
    path: Option<String>,
    /// Read the source as it was after this zxid
    #[arg(long, value_name = "ZXID", value_parser = zxid, conflicts_with = "to_time")]
    to_zxid: Option<Zxid>,
    /// Read the source as it was at this time, such as 2026-12-17T10:00:00Z; local time unless a zone is given. A duration such as
    /// 1h30m means that long ago
    #[arg(long, value_name = "TIME", value_parser = time::instant)]
    to_time: Option<Timestamp>,
    /// Read the source as it was just before its path was last deleted
    #[arg(long, conflicts_with_all = ["to_zxid", "to_time"])]
    before_delete: bool,
    /// The dataLogDir of a data directory, if its txn logs are elsewhere
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
}

/// The flags that apply when a source or target is a running ensemble.
#[derive(Args)]
pub(super) struct Connect {
    #[command(flatten)]
    pub(super) client: ClientFlags,
    /// Leave out subtrees that this client cannot read completely, instead of failing
    #[arg(long)]
    skip_unreadable: bool,
    /// The maximum number of znodes to read or write per second; 0 for no limit
    #[arg(long, value_name = "N", default_value_t = DEFAULT_RATE)]
    rate: u32,
}

impl Common {
    /// Selects a moment, or else the state before the last deletion.
    pub(super) fn of_past(to_zxid: Option<Zxid>, to_time: Option<Timestamp>, connect: Connect) -> Common {
        let before_delete = to_zxid.is_none() && to_time.is_none();
        Common { select: Select { to_zxid, to_time, before_delete, ..Select::default() }, connect }
    }

    /// Fails if `--path` is given for a source that has a path of its own.
    pub(super) fn refuse_second_path(&self, source: &Location) -> Result<(), Failure> {
        source.path().filter(|_| self.select.path.is_some()).map_or(Ok(()), |path| Err(not_a_file(path)))
    }

    pub(super) fn of_client(client: ClientFlags) -> Common {
        Common {
            select: Select::default(),
            connect: Connect { client, skip_unreadable: false, rate: DEFAULT_RATE },
        }
    }
}

/// Whether a location is in the ensemble of the inventory or of `--server`.
pub(super) fn is_plain_path(location: &Location) -> bool {
    matches!(location, Location::Ensemble { servers: None, .. })
}

pub(super) const NO_PLAIN_PATH: &str = "each source and target is a file or names its own servers";

/// What a location means with `--server`.
fn at_servers(location: &Location, list: Option<&ServerList>) -> Result<Location, Failure> {
    let (Location::Ensemble { servers: None, path }, Some(list)) = (location, list) else {
        return Ok(location.clone());
    };
    let path = match (path, list.chroot.as_str()) {
        (_, "") => path.clone(),
        (Some(path), chroot) => Some(format!("{chroot}{}", path.trim_end_matches('/'))),
        (None, _) => {
            return Err(usage("with a chroot in --server, the target needs a path").next("name it with --to"));
        }
    };
    Ok(Location::Ensemble { servers: Some(list.servers.clone()), path })
}

/// A source or target.
struct Side {
    location: Location,
    /// For running servers.
    access: Option<Access>,
    selection: Selection,
}

/// The sources and the target of one command, before any is opened.
pub(super) struct Sides {
    sides: Vec<Side>,
    /// Keeps ssh tunnels to the inventory's servers open.
    ports: Option<ClientPorts>,
    rate: u32,
    skips_unreadable: bool,
}

fn usage(what: impl Into<String>) -> Failure {
    Failure::new(exit::USAGE, what)
}

fn not_a_file(path: &str) -> Failure {
    usage(format!("--path is for files, and {path} is not a file or database on this machine"))
}

fn credentials(texts: &[String]) -> Result<Vec<Credentials>, Failure> {
    let parse = |text: &String| Credentials::parse(text).map_err(|why| usage(format!("--auth: {why}")));
    texts.iter().filter(|text| !text.is_empty()).map(parse).collect()
}

impl Select {
    fn is_past(&self) -> bool {
        self.to_zxid.is_some() || self.to_time.is_some() || self.before_delete
    }

    fn check(&self, locations: &[Location]) -> Result<(), Failure> {
        if let Some(path) =
            locations.iter().map(Location::path).collect::<Option<Vec<_>>>().filter(|_| self.path.is_some())
        {
            return Err(not_a_file(path[0]));
        }
        if self.is_past() && locations[0].names_servers() {
            return Err(usage(
                "earlier states are read from the hosts' files, which are not accessible through --server or zk://",
            )
            .next("name the source as /path with an inventory, or name a backup or data directory"));
        }
        let is_dir = |location: &Location| matches!(location, Location::File(file) if file.is_dir());
        if self.log_dir.is_some() && !locations.iter().any(is_dir) {
            return Err(usage("--log-dir is for a source that is a data directory"));
        }
        Ok(())
    }
}

impl Sides {
    /// Like `new`, for a command that changes nothing, and so has no use for the inventory's audit log.
    pub(super) fn to_read(
        cli: &Invocation,
        common: &Common,
        locations: &[Location],
        second_auth: &[String],
    ) -> Result<Sides, Failure> {
        if !locations.iter().any(is_plain_path) {
            cli.refuse_inventory(NO_PLAIN_PATH)?;
        }
        Sides::new(cli, common, locations, second_auth)
    }

    /// A moment applies to the first location, and `second_auth` to the second. TLS flags are for `zk://` locations, or else
    /// for the inventory's servers.
    pub(super) fn new(
        cli: &Invocation,
        Common { select, connect }: &Common,
        locations: &[Location],
        second_auth: &[String],
    ) -> Result<Sides, Failure> {
        let client = &connect.client;
        let list = client.list(&cli.globals)?;
        if client.server.is_some() && !locations.iter().any(is_plain_path) {
            return Err(usage(format!("--server would be ignored, because {NO_PLAIN_PATH}"))
                .next("leave out --server"));
        }
        let locations = locations.iter().map(|location| at_servers(location, list.as_ref()));
        let locations = &locations.collect::<Result<Vec<_>, _>>()?;
        select.check(locations)?;
        let (tls, sasl) = (client.tls.load().map_err(usage)?, client.sasl.load().map_err(usage)?);
        let own = own_server(cli, tls.is_some()).and_then(|address| address.parse::<ServerList>().ok());
        let first = Access { servers: Vec::new(), tls, sasl, credentials: credentials(&client.auth)? };
        let mut inventory = None;
        let mut sides = Vec::new();
        for (at, location) in locations.iter().enumerate() {
            let moment = (at == 0).then(|| moment(select.to_zxid, select.to_time)).flatten();
            let has_own_auth = at == 1 && !second_auth.is_empty();
            let given = match has_own_auth {
                true => Access { sasl: None, credentials: credentials(second_auth)?, ..first.clone() },
                false => first.clone(),
            };
            let access = match location {
                Location::Ensemble { servers: Some(servers), .. } => {
                    Some(Access { servers: servers.clone(), ..given })
                }
                Location::File(_) => None,
                _ if at == 0 && select.is_past() => None,
                _ if own.is_some() => own.clone().map(|own| Access { servers: own.servers, ..given }),
                _ => {
                    if inventory.is_none() {
                        let tls =
                            given.tls.clone().filter(|_| !locations.iter().any(Location::names_servers));
                        let has_auth = !first.credentials.is_empty() || !second_auth.is_empty();
                        inventory = Some(cli.servers(tls, has_auth, |_| None)?);
                    }
                    let access = inventory.as_ref().map(|(ports, tls)| {
                        let user =
                            if has_own_auth { None } else { client.sasl.at(ports, given.sasl.clone())? };
                        let sasl = user.map(|(_, sasl)| sasl);
                        Ok::<_, Failure>(Access { servers: ports.servers(), tls: tls.clone(), sasl, ..given })
                    });
                    access.transpose()?
                }
            };
            let default_path = locations.iter().find_map(Location::path).map(str::to_owned);
            let selection = Selection {
                path: select.path.clone(),
                default_path,
                moment,
                before_delete: at == 0 && select.before_delete,
                log_dir: select.log_dir.clone(),
            };
            sides.push(Side { location: location.clone(), access, selection });
        }
        let ports = inventory.map(|(ports, _)| ports);
        Ok(Sides { sides, ports, rate: connect.rate, skips_unreadable: connect.skip_unreadable })
    }

    /// Runs a command's work, and ends its sessions. Returns the exit code.
    pub(super) fn run(
        &self,
        cli: &Invocation,
        detail: Detail,
        work: impl AsyncFnOnce(&mut Opener<'_>) -> Result<u8, Failure>,
    ) -> u8 {
        cli.operate(async |context, _| {
            let context = if self.ports.is_some() { with_known_inventory(context) } else { context.clone() };
            let (rate, skips_unreadable) = (self.rate, self.skips_unreadable);
            let reading = Reading { context: &context, detail, rate, skips_unreadable, rebuild };
            let mut opener = Opener {
                sides: &self.sides,
                cluster: self.ports.as_ref().map(features::cluster_of),
                check: self.ports.as_ref().map(features::ensemble_check),
                reading,
                sessions: Vec::new(),
            };
            let result = work(&mut opener).await;
            for session in opener.sessions {
                session.close().await;
            }
            result
        })
    }
}

/// Opens the sides of a command, by their positions.
pub(super) struct Opener<'a> {
    sides: &'a [Side],
    /// The inventory's name, if a side uses its servers.
    cluster: Option<&'a str>,
    /// For the sessions on the inventory's servers.
    check: Option<EnsembleCheck>,
    pub(super) reading: Reading<'a>,
    sessions: Vec<Servers>,
}

impl Opener<'_> {
    pub(super) fn location(&self, at: usize) -> Location {
        self.sides[at].location.clone()
    }

    /// What messages call the ensemble of a side.
    pub(super) fn ensemble_name(&self, at: usize) -> String {
        match self.named_servers(at) {
            Some(servers) => ServerList { servers, chroot: String::new() }.to_string(),
            None => format!("cluster {}", self.cluster.unwrap_or_default()),
        }
    }

    /// Whether a side is reached with more than its address.
    pub(super) fn has_credentials(&self, at: usize) -> bool {
        let given =
            |access: &Access| access.tls.is_some() || access.sasl.is_some() || !access.credentials.is_empty();
        self.sides[at].access.as_ref().is_some_and(given)
    }

    /// The servers of a side, unless they are the inventory's.
    pub(super) fn named_servers(&self, at: usize) -> Option<Vec<(String, u16)>> {
        let Side { location, access, .. } = &self.sides[at];
        access
            .clone()
            .filter(|_| location.names_servers() || self.cluster.is_none())
            .map(|access| access.servers)
    }

    pub(super) async fn connect(&mut self, at: usize) -> Result<&mut Servers, Failure> {
        let mut access =
            self.sides[at].access.clone().ok_or_else(|| usage("the target must be a running ensemble"))?;
        let note = |text| self.reading.context.note(text);
        zkctl_data::put_responsive_first(&mut access.servers, access.tls.as_ref(), note).await;
        let check = self.check.clone().filter(|_| is_plain_path(&self.sides[at].location));
        Ok(self.sessions.push_mut(zkctl_data::connect(&access, check).await?))
    }

    /// A source, which must have its subtree.
    pub(super) async fn source(&mut self, at: usize) -> Result<Source, Failure> {
        let mut source = self.open(at, None).await?;
        source.missing().await?.map_or(Ok(source), Err)
    }

    /// Two sources, of which one may lack its subtree.
    pub(super) async fn pair(&mut self) -> Result<[Source; 2], Failure> {
        // An export knows its own path, so it is opened first.
        let [a, b] = [0, 1].map(|at| self.sides[at].location.may_be_export());
        let at = usize::from(self.sides[0].access.is_some() || b && !a);
        let one = self.open(at, None).await?;
        let other = self.open(1 - at, Some(&one.top)).await?;
        let (mut first, mut second) = if at == 0 { (one, other) } else { (other, one) };
        match (first.missing().await?, second.missing().await?) {
            (Some(failure), Some(_)) => return Err(failure),
            (Some(failure), None) | (None, Some(failure)) => {
                self.reading.context.reporter.report(&Event::Warning(failure.what.clone()));
            }
            (None, None) => {}
        }
        Ok([first, second])
    }

    /// `other` is the path of the other side.
    async fn open(&mut self, at: usize, other: Option<&str>) -> Result<Source, Failure> {
        let (Side { location, selection, .. }, reading) = (&self.sides[at], self.reading);
        let default_path = selection.default_path.clone().or(other.map(str::to_owned));
        let selection = &Selection { default_path, ..selection.clone() };
        let top = location
            .path()
            .or(selection.path.as_deref())
            .or(selection.default_path.as_deref())
            .unwrap_or("/");
        match (location, selection.moment) {
            (Location::File(file), _) => reading.file(file, selection).await,
            _ if selection.before_delete => reading.before_delete(top).await,
            (_, Some(moment)) => reading.past(top, moment).await,
            (_, None) => reading.live(self.connect(at).await?, top),
        }
    }
}

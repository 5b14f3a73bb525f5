//! `zkctl backup` and `zkctl backup verify`.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};

use super::prelude::*;
use zkctl_data::counted;
use zkctl_kubernetes::Release;
use zkctl_ops::base::{git_ignore, planted};
use zkctl_ops::features::backup::manifest::Manifest;
use zkctl_ops::features::backup::manifest::Provenance;
use zkctl_ops::features::backup::retention::{Present, Purged, purge_beside};
use zkctl_ops::features::backup::store::{self, Stage, oldest_snapshot};
use zkctl_ops::features::backup::{Copied, backup, backup_here};
use zkctl_ops::runner::event::Event;
use zkctl_proto::format::contents::{Contents, Digest};
use zkctl_proto::zxid::Zxid;
use zkctl_runtime::{Database, Until};

const ONE_FILE: &str = "to get one file with a name of your choice, run `zkctl backup --to - >FILE`";

/// Back up all data from a server without stopping it
#[derive(Parser)]
#[command(name = "backup", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl backup --to /backup/zookeeper --keep 14
  zkctl backup --to - | ssh nas 'cat > zookeeper.tar.gz'
  zkctl backup zk3 --to .
  zkctl backup verify /backup/zookeeper/prod-20261222T040000Z.tar.gz

A backup contains every write that was acknowledged before the command began. It
is verified before it gets its final name or goes to standard output. Verifying
takes as much memory as a server uses. A failed backup leaves no file, and the
exit code is not 0. `tar` opens backups too; the unpacked directory is a
dataDir. In a server's container or pod, the command backs up that server and
needs no inventory.")]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct Backup {
    #[command(subcommand)]
    verify: Option<Verify>,
    /// Back up this node; by default a node that serves clients and is not the leader
    #[arg(add = complete::nodes())]
    node: Option<String>,
    /// The directory to write the backup to; - for standard output
    #[arg(long, value_name = "DIR", required = true)]
    to: Option<PathBuf>,
    /// Delete all but the newest N backups of this cluster in DIR afterwards; the last backup of an unavailable node is spared
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Include all snapshots and txn logs that the host keeps, so that earlier points in time can be restored
    #[arg(long)]
    history: bool,
}

#[derive(Subcommand)]
enum Verify {
    /// Read backups, and show what they contain
    #[command(after_help = "\
Examples
  zkctl backup verify prod-20261222T040000Z.tar.gz
  zkctl backup verify /backup/zookeeper/*.tar.gz")]
    Verify {
        /// The backups
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

impl Run for Backup {
    fn run(self, cli: Invocation) -> u8 {
        match (&self.verify, &self.to) {
            (Some(Verify::Verify { files }), _) => verify(files, cli.screen),
            (None, Some(to)) => cli.operate(async |context, screen| take(context, &self, to, screen).await),
            (None, None) => exit::USAGE,
        }
    }
}

async fn take(context: &Context, wanted: &Backup, to: &Path, screen: Screen) -> Result<u8, Failure> {
    let to_stdout = to.as_os_str() == "-";
    if to_stdout && wanted.keep.is_some() {
        let why =
            "--keep needs a directory: old backups cannot be deleted when the backup goes to standard output";
        return Err(Failure::new(exit::USAGE, why));
    }
    if to_stdout && io::stdout().is_terminal() {
        let failure = Failure::new(exit::USAGE, "a backup is binary data, and standard output is a terminal");
        return Err(failure.next("send it to a file or a program: `zkctl backup --to - >FILE`"));
    }
    let dir = if to_stdout { std::env::temp_dir() } else { context.directory.join(to) };
    if dir.is_file() {
        let what = format!("{} is a file, but --to names a directory", to.display());
        return Err(Failure::new(exit::FAILED, what).next(ONE_FILE));
    }
    planted::refuse_redirection(&dir)
        .and_then(|()| fs::create_dir_all(&dir))
        .map_err(|e| Failure::new(exit::FAILED, format!("{}: {e}", dir.display())))?;
    if is_archive_name(to) {
        let text = format!("{} is a directory, and the backup is a file in it; {ONE_FILE}", to.display());
        context.reporter.report(&Event::Warning(text));
    }
    let stage = Stage::new(&dir)?;
    let read = |dir: &Path| Database::load(dir, Until::End).map(|database| database.contents().clone());
    let Copied { manifest, provenance, present } = match container(context).filter(|_| wanted.node.is_none())
    {
        Some((zoo_cfg, cluster)) => {
            let (manifest, doubt) = backup_here(&zoo_cfg, &cluster, (&stage.0, read), wanted.history).await?;
            doubt.into_iter().for_each(|text| context.reporter.report(&Event::Warning(text)));
            Copied { manifest, provenance: Provenance::default(), present: Present::All }
        }
        None => backup(context, wanted.node.as_deref(), (&stage.0, read), wanted.history).await?,
    };
    let summary = summary(&manifest, oldest_snapshot(&stage.0));
    let archive = store::pack(&stage, &manifest, provenance).await?;
    if to_stdout {
        store::in_background(move || copy_out(&archive)).await?;
        err(&format!("{summary}the backup is on standard output\n"));
        return Ok(0);
    }
    let file = stage.publish(&archive, &dir)?;
    if let Some(text) = git_ignore::warning(&file, "all data and ACLs") {
        context.reporter.report(&Event::Warning(text));
    }
    let Purged { removed, spared } = match wanted.keep {
        Some(keep) => purge_beside(&file, &manifest.cluster, keep as usize, &present)?,
        None => Purged::default(),
    };
    for (old, why) in spared {
        context.reporter.report(&Event::Warning(format!("{} was not deleted, because {why}", old.display())));
    }
    if screen.json {
        print_json(&json!({ "schema": 1, "file": file, "backup": manifest, "removed": removed }));
        return Ok(0);
    }
    out(&format!("{summary}{}\n", file.display()));
    for old in removed {
        out(&format!("removed {}\n", old.display()));
    }
    Ok(0)
}

/// Whether the operator has probably meant a file. A slash at the end says otherwise.
fn is_archive_name(to: &Path) -> bool {
    let name = to.to_string_lossy().to_ascii_lowercase();
    [".gz", ".tgz", ".tar", ".zip", ".bz2", ".xz", ".zst"].iter().any(|ending| name.ends_with(ending))
}

/// The zoo.cfg of the server in this container, and the name for its backups, unless an inventory is named.
fn container(context: &Context) -> Option<(PathBuf, String)> {
    let zoo_cfg = zkctl_proto::container::run_dir()?.join("zoo.cfg");
    let release = Release::of_this_pod().ok().map(|release| release.name);
    let has_server = release.is_some() || zoo_cfg.exists();
    let has_inventory = context.argument.is_some() || context.environment.is_some();
    (has_server && !has_inventory).then(|| (zoo_cfg, release.unwrap_or_else(|| "zookeeper".into())))
}

/// Copies the verified archive to stdout. A pipe that closes early fails the backup.
fn copy_out(archive: &Path) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    let copied = File::open(archive).and_then(|mut file| io::copy(&mut file, &mut stdout));
    copied
        .and_then(|_| stdout.flush())
        .map_err(|e| Failure::new(exit::FAILED, format!("writing to standard output: {e}")))
}

/// A backup's contents as text.
fn summary(manifest: &Manifest, oldest_snapshot: Option<Zxid>) -> String {
    let Contents { first_zxid, last_zxid, last_time, znodes, bytes, ephemerals, sessions, digest } =
        &manifest.contents;
    let znodes = counted(*znodes, "znode");
    let bytes = counted(*bytes, "byte");
    let sessions = counted(*sessions, "session");
    let time = last_time.as_deref().map(|time| format!(" of {time}")).unwrap_or_default();
    let note = match digest {
        Digest::Differs => "\nwarning: the znodes in this backup differ from the leader's",
        Digest::Same | Digest::Absent => "",
    };
    let older = oldest_snapshot.filter(|oldest| oldest < first_zxid);
    let older = older
        .map(|oldest| format!("\nits older snapshots and logs reach back to zxid {oldest}"))
        .unwrap_or_default();
    format!(
        "cluster {}, from {} at {}\n{znodes} with {bytes}, {ephemerals} of them ephemeral; {sessions}\n\
         up to zxid {last_zxid}{time}; can be restored to any zxid since {first_zxid}{older}{note}\n",
        manifest.cluster, manifest.node, manifest.taken
    )
}

/// Unpacks a backup into `stage` and reads its database up to `until`. The manifest that it returns describes that database.
pub(super) fn open(file: &Path, stage: &Path, until: Until) -> Result<(Manifest, Database), Failure> {
    let read =
        |dir: &Path| Database::read(dir, until).map(|database| (database.contents().clone(), database));
    store::open(file, stage, until == Until::End, read)
}

fn verify(files: &[PathBuf], screen: Screen) -> u8 {
    let mut code = 0;
    for file in files {
        let read = |stage: Stage| Ok((open(file, &stage.0, Until::End)?.0, oldest_snapshot(&stage.0)));
        match Stage::new(&std::env::temp_dir()).and_then(read) {
            Ok((manifest, _)) if screen.json => {
                out(&format!("{}\n", json!({ "schema": 1, "file": file, "backup": manifest })));
            }
            Ok((manifest, oldest)) => {
                out(&format!("{}: the backup is valid\n{}", file.display(), summary(&manifest, oldest)))
            }
            Err(failure) => code = refuse(failure.exit, &failure.what),
        }
    }
    code
}

//! Opens a source: servers, a file of any kind, or a moment of the past.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use super::access::{Servers, failure};
use super::export_reader::Export;
use super::source::{Input, Source};
use crate::backup::history::{History, Moment, Rebuild, Rebuilt, of_ensemble};
use crate::backup::store::in_background;
use crate::failure::{Failure, exit};
use crate::files::kind::{FileKind, expand};
use crate::files::snapshot_file;
use crate::job::Context;
use zkctl_client::subtree::{Detail, Walk};

/// What holds for all sources of a command.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    pub context: &'a Context,
    pub detail: Detail,
    /// Znodes per second; 0 for no limit.
    pub rate: u32,
    pub skips_unreadable: bool,
    pub rebuild: Rebuild,
}

/// Which part of a file to read.
#[derive(Clone, Default)]
pub struct Selection {
    /// `--path`.
    pub path: Option<String>,
    /// The subtree of a database without `--path`; else its root.
    pub default_path: Option<String>,
    pub moment: Option<Moment>,
    /// `dataLogDir`, for a data directory.
    pub log_dir: Option<PathBuf>,
}

impl Reading<'_> {
    /// A subtree on running servers.
    pub fn live(&self, servers: &Servers, top: &str) -> Result<Source, Failure> {
        let walk = Walk::new(&servers.client, top, self.detail, self.rate).map_err(failure)?;
        Ok(self.source("the ensemble", top, Input::Live(Box::new(walk))))
    }

    /// A subtree as it was, from the files on the inventory's hosts.
    pub async fn past(&self, top: &str, moment: Moment) -> Result<Source, Failure> {
        let (node, rebuilt) = of_ensemble(self.context, moment, self.rebuild).await?;
        self.rebuilt(rebuilt, &node, top).await
    }

    /// A subtree of a backup, data directory, snapshot or export.
    pub async fn file(&self, file: &Path, selection: &Selection) -> Result<Source, Failure> {
        let is_stdin = file.as_os_str() == "-";
        let name = if is_stdin { "standard input".into() } else { file.display().to_string() };
        let top = selection.path.as_deref().or(selection.default_path.as_deref()).unwrap_or("/");
        let failed = |why: String| Failure::new(exit::FAILED, format!("{name}: {why}"));
        let history = if file.is_dir() {
            let history = History::of_directory(file, selection.log_dir.as_deref()).map_err(failed)?;
            if !history.has_logs() {
                let text = "has no txn logs, so only its snapshots are read; --log-dir names dataLogDir";
                self.context.warning(format!("{name} {text}"));
            }
            history
        } else {
            let (kind, input) = sniff(file).map_err(|error| unopened(&name, &error))?;
            match kind {
                FileKind::Backup => {
                    let unpacked = in_background(move || Ok(History::of_backup(input))).await?;
                    unpacked.map_err(failed)?
                }
                FileKind::Log => {
                    return Err(
                        failed("a txn log alone holds no tree".into()).next("name its data directory")
                    );
                }
                _ if selection.moment.is_some() => {
                    let what = format!("{name} holds only one moment; --to-zxid and --to-time need txn logs");
                    return Err(Failure::new(exit::USAGE, what).next("name a backup or a data directory"));
                }
                FileKind::Snapshot => {
                    let (file, mut input, mut bytes) = (file.to_owned(), input, Vec::new());
                    input.read_to_end(&mut bytes).map_err(|error| failed(error.to_string()))?;
                    return self.snapshot(expand(&file, bytes).map_err(failed)?, &name, top).await;
                }
                FileKind::Other => return self.export(input, &name, selection.path.clone()).await,
            }
        };
        let rebuilt = history.rebuild(selection.moment, self.rebuild).await.map_err(failed)?;
        self.rebuilt(rebuilt, &name, top).await
    }

    async fn rebuilt(&self, rebuilt: Rebuilt, name: &str, top: &str) -> Result<Source, Failure> {
        let time = rebuilt.contents.last_time.map(|time| format!(" of {time}")).unwrap_or_default();
        let name = format!("{name} as of zxid {}{time}", rebuilt.contents.last_zxid);
        self.context.note(format!("reading {top} from {name}"));
        self.snapshot(rebuilt.snapshot, &name, top).await
    }

    async fn snapshot(&self, bytes: Vec<u8>, name: &str, top: &str) -> Result<Source, Failure> {
        let (path, detail) = (top.to_owned(), self.detail);
        let read = move || snapshot_file::read(&bytes).map_err(|e| e.to_string())?.subtree(&path, detail);
        let znodes = in_background(move || Ok(read())).await?;
        let znodes = znodes
            .map_err(|why| Failure::new(exit::FAILED, format!("{name} is not a whole snapshot: {why}")))?;
        Ok(self.source(name, top, Input::Database(znodes.into_iter())))
    }

    async fn export(
        &self,
        input: impl Read + Send + 'static,
        name: &str,
        path: Option<String>,
    ) -> Result<Source, Failure> {
        let file = name.to_owned();
        let export = in_background(move || Export::read(input, &file, path)).await?;
        let top = export.top.clone();
        // What the export lacks was agreed to when it was made.
        Ok(Reading { skips_unreadable: true, ..*self }.source(name, &top, Input::Export(export)))
    }

    fn source(&self, name: &str, top: &str, input: Input) -> Source {
        Source::new(self.context, (name, top), input, self.skips_unreadable)
    }
}

/// Opens a file once, since it may be a pipe, and tells its kind.
fn sniff(file: &Path) -> io::Result<(FileKind, impl Read + Send + use<>)> {
    let mut input: Box<dyn Read + Send> = match file.as_os_str() == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(file)?),
    };
    let mut head = Vec::new();
    input.by_ref().take(FileKind::HEAD).read_to_end(&mut head)?;
    Ok((FileKind::of(file, &head), BufReader::new(Cursor::new(head).chain(input))))
}

fn unopened(name: &str, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::NotFound => Failure::new(exit::FAILED, format!("there is no file {name}"))
            .next("znodes are written /path or zk://HOST:PORT/path"),
        _ => Failure::new(exit::FAILED, format!("{name}: {error}")),
    }
}

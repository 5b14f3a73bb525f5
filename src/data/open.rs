//! Opens a source: servers, a file of any kind, or a moment of the past.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::access::{Servers, failure};
use super::export_reader::Export;
use super::source::{Input, Source};
use zkctl_client::subtree::{Detail, Walk};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::Context;
use zkctl_ops::features::backup::history::{
    History, Moment, Rebuild, Rebuilt, beyond_end, missed, of_ensemble, only_one_moment,
};
use zkctl_ops::features::backup::removal::{before_removal, before_removal_in_ensemble};
use zkctl_ops::features::backup::store::in_background;
use zkctl_ops::features::files::kind::{FileKind, expanded, name_of, sniff};
use zkctl_ops::features::files::sorted_snapshot::Subtree;
use zkctl_ops::features::files::subtree_changes::Removal;

/// A warning names so many further lines with an indented value.
const INDENTED_LISTED: usize = 20;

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
    /// `--before-delete`.
    pub before_delete: bool,
    /// `dataLogDir`, for a data directory.
    pub log_dir: Option<PathBuf>,
}

impl Reading<'_> {
    /// A subtree on running servers.
    pub fn live(&self, servers: &Servers, top: &str) -> Result<Source, Failure> {
        let walk = Walk::new(&servers.client, top, self.detail, self.rate).map_err(failure)?;
        let mut source = Source::new(self, "the ensemble", top, Input::Live(Box::new(walk)));
        source.client = Some(servers.client.clone());
        Ok(source)
    }

    /// A subtree as it was, from the files on the inventory's hosts.
    pub async fn past(&self, top: &str, moment: Moment) -> Result<Source, Failure> {
        let (node, rebuilt) = of_ensemble(self.context, moment, self.rebuild).await?;
        self.rebuilt((rebuilt, Some(moment)), &node, top).await
    }

    /// A subtree as it was before the last deletion of its top began, from the files on the inventory's hosts.
    pub async fn before_delete(&self, top: &str) -> Result<Source, Failure> {
        let (node, (removal, rebuilt)) = before_removal_in_ensemble(self.context, top, self.rebuild).await?;
        self.before(&removal, rebuilt, &node, top).await
    }

    async fn before(
        &self,
        removal: &Removal,
        rebuilt: Rebuilt,
        name: &str,
        top: &str,
    ) -> Result<Source, Failure> {
        let session = removal.session();
        self.context.note(format!(
            "deletion of {top}: {removal}\n`zkctl logs --session {session}` shows the address of that session"
        ));
        removal.doubts().for_each(|doubt| self.context.warning(doubt));
        self.rebuilt((rebuilt, None), name, top).await
    }

    /// A subtree of a backup, data directory, snapshot or export.
    pub async fn file(&self, file: &Path, selection: &Selection) -> Result<Source, Failure> {
        let name = name_of(file);
        let top = selection.path.as_deref().or(selection.default_path.as_deref()).unwrap_or("/");
        let failed = |why: String| Failure::new(exit::FAILED, format!("{name}: {why}"));
        let history = if file.is_dir() {
            let history = History::of_directory(file, selection.log_dir.as_deref()).map_err(failed)?;
            if !history.has_logs() {
                let text = "has no txn logs, so only its snapshots are read; specify the server's dataLogDir with --log-dir";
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
                    return Err(failed("a txn log alone is not enough to rebuild the data tree".into())
                        .next("name its data directory"));
                }
                _ if selection.moment.is_some() || selection.before_delete => {
                    return Err(only_one_moment(&name));
                }
                FileKind::Snapshot => {
                    let content = expanded(file, input).map_err(|error| failed(error.to_string()))?;
                    return self.snapshot(content, &name, top).await;
                }
                FileKind::Other => return self.export(input, &name, selection.path.clone()).await,
            }
        };
        if selection.before_delete {
            let (removal, rebuilt) =
                before_removal(&history, top, None, self.rebuild).await.map_err(failed)?;
            return self.before(&removal, rebuilt, &name, top).await;
        }
        let rebuilt = history.rebuild(selection.moment, self.rebuild).await.map_err(failed)?;
        let doubt =
            beyond_end(selection.moment, &rebuilt.contents, rebuilt.next.is_some(), history.taken.as_deref());
        doubt.into_iter().for_each(|text| self.context.warning(text));
        self.rebuilt((rebuilt, selection.moment), &name, top).await
    }

    async fn rebuilt(
        &self,
        (rebuilt, moment): (Rebuilt, Option<Moment>),
        name: &str,
        top: &str,
    ) -> Result<Source, Failure> {
        if let Some(text) = missed(moment, rebuilt.contents.last_zxid) {
            self.context.warning(text);
        }
        let time = rebuilt.contents.last_time.map(|time| format!(" of {time}")).unwrap_or_default();
        let name = format!("{name} as of zxid {}{time}", rebuilt.contents.last_zxid);
        self.context.note(format!("reading {top} from {name}"));
        self.snapshot(io::Cursor::new(rebuilt.snapshot), &name, top).await
    }

    async fn snapshot(
        &self,
        content: impl Read + Send + 'static,
        name: &str,
        top: &str,
    ) -> Result<Source, Failure> {
        let (path, detail) = (top.to_owned(), self.detail);
        let subtree = in_background(move || Ok(Subtree::read(content, &path, detail)))
            .await?
            .map_err(|why| Failure::new(exit::FAILED, format!("{name}: {why}")))?;
        let ancestor_acls = subtree.ancestor_acls();
        let mut source = Source::new(self, name, top, Input::Database(Box::new(subtree)));
        source.ancestor_acls = ancestor_acls;
        Ok(source)
    }

    async fn export(
        &self,
        input: impl Read + Send + 'static,
        name: &str,
        path: Option<String>,
    ) -> Result<Source, Failure> {
        let file = name.to_owned();
        let mut export = in_background(move || Export::read(input, &file, path)).await?;
        let top = export.top.clone();
        if let [first, more @ ..] = export.indented.as_slice() {
            let lines: Vec<String> = more.iter().take(INDENTED_LISTED).map(usize::to_string).collect();
            let others = match more.len() {
                0 => String::new(),
                1..=INDENTED_LISTED => format!(" (also on line {})", lines.join(", ")),
                all => format!(" (also on line {} and {} more)", lines.join(", "), all - INDENTED_LISTED),
            };
            self.context.warning(format!(
                "{name}, line {first}: the blanks at the start of the value are dropped{others}; to keep them, write it as a JSON \
                 string: data \"  text\""
            ));
        }
        let ancestor_acls = std::mem::take(&mut export.ancestor_acls);
        // What the export lacks was agreed to when it was made.
        let reading = Reading { skips_unreadable: true, ..*self };
        let mut source = Source::new(&reading, name, &top, Input::Export(export));
        source.ancestor_acls = ancestor_acls;
        Ok(source)
    }
}

fn unopened(name: &str, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::NotFound => Failure::new(exit::FAILED, format!("there is no file {name}"))
            .next("znodes are written /path or zk://HOST:PORT/path"),
        _ => Failure::new(exit::FAILED, format!("{name}: {error}")),
    }
}

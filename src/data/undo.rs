//! Saves the target of an import or copy as an export, with which it can be undone.
//!
//! It is read with the plan, or after it. Each znode that is changed or deleted is first verified to be as the plan saw it, so the
//! export has it like that too.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use super::access::{Servers, random_hex, state_dir};
use super::export::export;
use super::open::Reading;
use super::plan::Plan;
use super::progress::counted;
use super::source::{Input, Source};
use zkctl_ops::base::clock::utc_now;
use zkctl_ops::base::durable::{Access, PendingFile};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::Finding;
use zkctl_ops::features::Context;
use zkctl_ops::runner::event::Event;

const ADVICE: &str =
    "set XDG_STATE_HOME to save the undo file in another directory, or pass --no-undo to save none";

/// An export that has no name until the operator has agreed.
pub struct Undo {
    pending: PendingFile,
    pub file: PathBuf,
    /// Whether it marks subtrees as unreadable.
    pub is_partial: bool,
}

/// Leaves out the notes and warnings of an export, which would seem to be about the plan.
pub(super) fn only_progress(context: &Context) -> Context {
    context.reporting_only(|event| matches!(event, Event::Working { .. } | Event::Done { .. }))
}

fn create_file() -> io::Result<(PendingFile, PathBuf)> {
    let dir = state_dir()?.join("undo");
    let named = |error: io::Error| io::Error::other(format!("{}: {error}", dir.display()));
    DirBuilder::new().recursive(true).mode(0o700).create(&dir).map_err(named)?;
    let unique = random_hex::<4>().map_err(|failure| io::Error::other(failure.what.clone()))?;
    let file = dir.join(format!("{}-{unique}.zk", utc_now().replace([':', '-'], "")));
    Ok((PendingFile::new(&file, Access::PRIVATE).map_err(named)?, file))
}

impl Undo {
    /// Reads the target, if the plan needs that. If the target cannot be saved and the file `is_required`, the plan is refused. A dry
    /// run only tries to create the file, and warns that the change would be refused.
    pub async fn prepare(
        reading: &Reading<'_>,
        servers: &Servers,
        plan: &mut Plan,
        is_dry_run: bool,
        is_required: bool,
    ) -> Result<Option<Undo>, Failure> {
        if plan.changes + plan.deletes == 0 && !(plan.saves_before_creates && plan.creates > 0) {
            return Ok(None);
        }
        let refuse = |plan: &mut Plan, why: &str, fix: &'static str| {
            let what = format!("{} cannot be saved for an undo: {why}", plan.top);
            plan.findings.push(match (is_required, is_dry_run) {
                (true, false) => Finding::error(what, fix),
                (true, true) => Finding::warning(format!("the change will be refused, because {what}"), fix),
                (false, _) => Finding::warning(what, fix),
            });
            Ok(None)
        };
        if let Some(path) = plan.unreadable_deletion.take() {
            let fix = "pass an identity with READ and ADMIN permissions on that znode, or pass --no-undo to delete it permanently";
            return refuse(
                plan,
                &format!("this client cannot read all of {path}, which would be deleted"),
                fix,
            );
        }
        let (pending, file) = match create_file() {
            Ok(_) if is_dry_run => return Ok(None),
            Ok(created) => created,
            Err(why) => return refuse(plan, &why.to_string(), ADVICE),
        };
        let context = &only_progress(reading.context);
        let reading = Reading { context, skips_unreadable: true, ..*reading };
        let mut target = match plan.kept.take() {
            Some(znodes) => Source::new(&reading, &plan.top, &plan.top, Input::Kept(znodes.into_iter())),
            None => reading.live(servers, &plan.top)?,
        };
        let name = file.display().to_string();
        match export(context, &mut target, pending.file(), &name).await {
            Ok(_) => {}
            // --no-undo is no fix for a lost connection.
            Err(failure) if failure.exit != exit::FAILED => return Err(failure),
            Err(failure) => return refuse(plan, &failure.what, ADVICE),
        }
        if let Some(first) = target.skipped.first() {
            let count = counted(target.skipped.len() as u64, "subtree");
            let what = format!(
                "the undo file lacks {count} that this client cannot read completely, such as {first}"
            );
            plan.findings.push(Finding::warning(
                what,
                "to save all znodes, pass an identity with READ and ADMIN permissions on them",
            ));
        }
        Ok(Some(Undo { pending, file, is_partial: !target.skipped.is_empty() }))
    }

    /// Makes the file durable under its name.
    pub fn keep(self) -> Result<(), Failure> {
        self.pending.create().map_err(|error| {
            Failure::new(exit::FAILED, format!("saving the target as {}: {error}", self.file.display()))
                .state("nothing was changed")
                .next(ADVICE)
        })
    }
}

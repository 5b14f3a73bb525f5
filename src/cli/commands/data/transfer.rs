//! `zkctl data import`, `data copy`, `recover` and `delete --recursive`: shows the plan, asks, and writes.

use serde_json::Value;

use super::inspect::{EVERYTHING, indented};
use super::sources::{Common, NO_PLAIN_PATH, Opener, Sides, is_plain_path};
use crate::cli::commands::prelude::*;
use crate::cli::output::prompt::Prompt;
use zkctl_client::ServerList;
use zkctl_data::{Action, Location, Plan, PlanOptions, Reading, Recovery, Servers, Undo, counted};
use zkctl_ops::base::advice::Advice;
use zkctl_ops::features::check::Severity;
use zkctl_ops::features::confirm;
use zkctl_ops::inventory;
use zkctl_ops::runner::event::Event;
use zkctl_ops::runner::event::Question;

/// Without `--values`, the diff of a recovered value is cut to so many lines of so many characters.
const DIFF_MAX: (usize, usize) = (20, 200);

#[derive(Args)]
pub(crate) struct WriteFlags {
    /// Delete znodes below the target if they do not exist in the source
    #[arg(long, conflicts_with = "skip_unreadable")]
    prune: bool,
    /// Allow --prune when the target is / and the source is a subtree. This deletes all other znodes of the target ensemble
    #[arg(long, requires = "prune")]
    prune_root: bool,
    /// With --prune, keep the subtrees that an export marks as unreadable
    #[arg(long, requires = "prune")]
    keep_unreadable: bool,
    /// Create what is missing, and leave the values and ACLs of existing znodes unchanged
    #[arg(long, conflicts_with = "prune")]
    only_missing: bool,
    /// Advance all of the target's sequence counters to the source's values, even if that takes more than a minute
    #[arg(long)]
    advance_counters: bool,
    /// Do not advance sequence counters; sequential creates may then fail because their number is taken
    #[arg(long, conflicts_with = "advance_counters")]
    no_advance_counters: bool,
    /// Include value changes in the plan: text line by line, binary values by size and hash
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    apply: ApplyFlags,
}

#[derive(Args)]
pub(crate) struct ApplyFlags {
    /// Do not save the target in ~/.local/state/zkctl/undo before znodes are changed or deleted
    #[arg(long)]
    no_undo: bool,
    #[command(flatten)]
    dry: DryRun,
}

pub(super) fn copy(
    cli: &Invocation,
    common: &Common,
    locations: [Location; 2],
    target_auth: &[String],
    flags: &WriteFlags,
) -> Result<u8, Failure> {
    // With a slash, the source would be the parent of the subtree that was meant.
    ["source", "target", "path", "to"].into_iter().try_for_each(|argument| cli.refuse_slash(argument))?;
    common.refuse_second_path(&locations[0])?;
    let sides = Sides::new(cli, common, &locations, target_auth)?;
    Ok(sides.run(cli, EVERYTHING, async |opener| {
        if let Some(servers) = opener.named_servers(1)
            && !locations.iter().any(is_plain_path)
            && !features::is_audited(opener.reading.context, &servers).await
        {
            cli.refuse_inventory(NO_PLAIN_PATH)?;
        }
        transfer(cli, opener, flags, None).await
    }))
}

/// Copies the earlier state of a subtree that `common` selects over its current state.
pub(super) fn recover(
    cli: &Invocation,
    common: &Common,
    path: String,
    flags: &WriteFlags,
    recovery: Recovery,
) -> Result<u8, Failure> {
    let location = Location::Ensemble { servers: None, path: Some(path) };
    let sides = Sides::new(cli, common, &[location.clone(), location], &[])?;
    Ok(sides.run(cli, EVERYTHING, async |opener| transfer(cli, opener, flags, Some(recovery)).await))
}

async fn transfer(
    cli: &Invocation,
    opener: &mut Opener<'_>,
    flags: &WriteFlags,
    recovery: Option<Recovery>,
) -> Result<u8, Failure> {
    let WriteFlags { only_missing, keep_unreadable, .. } = *flags;
    let (target, is_dry_run) = (&opener.location(1), flags.apply.dry.dry_run);
    let is_to_moment = recovery == Some(Recovery::AtMoment);
    let options = PlanOptions {
        prunes: flags.prune,
        advances_counters: flags.advance_counters,
        is_dry_run,
        only_missing,
        keeps_unreadable: keep_unreadable,
        restores_counters: !flags.no_advance_counters,
        shows_values: flags.values,
        // Values may be secret, and a script that recovers a deletion does not expect them in its log.
        shows_changes: is_to_moment || recovery.is_some() && Prompt::can_ask(cli.globals.yes),
        recovery,
    };
    let (reading, context) = (opener.reading, opener.reading.context);
    let mut source = match (opener.source(0).await, recovery.and(target.path())) {
        (Err(failure), Some(top)) => return Err(zkctl_data::advise_recovery(context, top, failure).await),
        (source, _) => source?,
    };
    let top = target.path().unwrap_or(&source.top).to_owned();
    if flags.prune && top == "/" && source.top != "/" && !flags.prune_root {
        let what =
            format!("--prune would replace all znodes of the ensemble with what is below {}", source.top);
        let next = format!(
            "name the target with its path, as in {}; or pass --prune-root",
            name(target, &source.top)
        );
        return Err(Failure::new(exit::USAGE, what).next(next));
    }
    let mut target = WriteTarget::confirmed(opener, 1, &top).await?;
    let servers = opener.connect(1).await?;
    zkctl_data::keep_apart(context, &mut source, (servers, &top), options).await?;
    let plan = zkctl_data::plan(&reading, &mut source, (servers, &top), options).await?;
    drop(source);
    target.must_be_saved = plan.changes + plan.deletes > 0;
    target.cuts_diffs = !flags.values;
    let question = format!("Make {} to {}?", counted(plan.actions(), "change"), target.argument);
    carry_out(cli, reading, (servers, target), (plan, question), &flags.apply).await
}

/// Deletes a znode with all znodes below it.
pub(crate) fn delete_subtree(
    cli: &Invocation,
    client: ClientFlags,
    path: String,
    flags: &ApplyFlags,
) -> Result<u8, Failure> {
    let sides = Sides::new(
        cli,
        &Common::of_client(client),
        &[Location::Ensemble { servers: None, path: Some(path) }],
        &[],
    )?;
    Ok(sides.run(cli, EVERYTHING, async |opener| {
        let (reading, top) = (opener.reading, opener.location(0).path().unwrap_or("/").to_owned());
        let mut target = WriteTarget::confirmed(opener, 0, &top).await?;
        let servers = opener.connect(0).await?;
        let plan = zkctl_data::plan_deletion(&reading, (servers, &top), flags.dry.dry_run).await?;
        // A single znode is deleted without a copy also when --recursive is not given.
        target.must_be_saved = plan.deletes > 1;
        let question = format!("Delete {top} ({}) in {}?", counted(plan.deletes, "znode"), target.ensemble);
        carry_out(cli, reading, (servers, target), (plan, question), flags).await
    }))
}

/// The subtree that a command writes to.
struct WriteTarget {
    top: String,
    /// As a command line names it.
    argument: String,
    ensemble: String,
    /// Its servers, unless they are the inventory's.
    named: Option<Vec<(String, u16)>>,
    has_credentials: bool,
    /// Whether the command stops if it cannot write its undo file.
    must_be_saved: bool,
    /// Whether the plan shows only the beginning of a long diff.
    cuts_diffs: bool,
}

impl WriteTarget {
    /// Fails if the inventory's nodes are those of another cluster.
    async fn confirmed(opener: &Opener<'_>, at: usize, top: &str) -> Result<WriteTarget, Failure> {
        let named = opener.named_servers(at);
        if named.is_none() {
            features::refuse_other_cluster(opener.reading.context).await?;
        }
        Ok(WriteTarget {
            top: top.into(),
            argument: name(&opener.location(at), top),
            ensemble: opener.ensemble_name(at),
            named,
            has_credentials: opener.has_credentials(at),
            must_be_saved: false,
            cuts_diffs: false,
        })
    }
}

async fn carry_out(
    cli: &Invocation,
    reading: Reading<'_>,
    (servers, target): (&mut Servers, WriteTarget),
    (mut plan, question): (Plan, String),
    flags: &ApplyFlags,
) -> Result<u8, Failure> {
    let WriteTarget { top, argument, ensemble, named, has_credentials, must_be_saved, cuts_diffs } = target;
    let (context, is_dry_run) = (reading.context, flags.dry.dry_run);
    let undo = match flags.no_undo || plan.refusal().is_some() {
        true => None,
        false => Undo::prepare(&reading, servers, &mut plan, is_dry_run, must_be_saved).await?,
    };
    let (mut outcome, actions) = (json(&plan), plan.actions());
    let summary = format!("{} created, {} changed, {} deleted", plan.creates, plan.changes, plan.deletes);
    match is_dry_run {
        true if !cli.screen.json => out(&text(&plan, cuts_diffs)),
        false if Prompt::can_ask(cli.globals.yes) => err(&text(&plan, cuts_diffs)),
        false => context.reporter.report(&Event::Note(text(&plan, cuts_diffs).trim_end().into())),
        true => {}
    }
    let refusal = plan.findings.iter().find(|finding| finding.severity == Severity::Error);
    for finding in plan.findings.iter().filter(|finding| Some(*finding) != refusal) {
        context.reporter.report(&Event::Warning(finding.to_string()));
    }
    plan.refusal().map_or(Ok(()), Err)?;
    let writes = !is_dry_run && actions > 0;
    if writes {
        cli.note(&format!("target: {top} in {ensemble}"));
        confirm(context, &Question::plain(question))?;
        if let Some(undo) = undo {
            let command = undo_command(context, &undo, &argument, named.is_none());
            outcome["undo"] = json!({ "file": undo.file.to_string_lossy(), "command": command });
            undo.keep()?;
            let flags =
                if has_credentials { ", with the target's flags for authentication and TLS" } else { "" };
            let text = format!(
                "saved {top}. Undoing this change also discards later writes to that subtree. To undo it, run{flags}:\n  {command}"
            );
            if cli.globals.quiet {
                err(&format!("{text}\n"))
            } else {
                context.reporter.report(&Event::Note(text))
            }
        }
        zkctl_data::apply_audited(context, (servers, named.as_deref()), plan, reading.rate).await?;
    }
    outcome["done"] = writes.into();
    if cli.screen.json {
        print_json(&outcome);
    } else if !is_dry_run {
        out(&format!("{top}: {}\n", if writes { &summary } else { "nothing to do" }));
    }
    if is_dry_run {
        err("dry run: nothing was changed\n");
    }
    Ok(if flags.dry.exit_code && actions > 0 { exit::PENDING } else { 0 })
}

/// It names the inventory, since in another directory `/path` would be another ensemble's.
fn undo_command(context: &Context, undo: &Undo, target: &str, uses_inventory: bool) -> String {
    let Context { directory, argument, environment, .. } = context;
    let located = inventory::locate(directory, argument.as_deref(), environment.as_deref())
        .ok()
        .filter(|_| uses_inventory);
    let inventory = located.map(|(file, _)| directory.join(file));
    let file = undo.file.to_string_lossy();
    let mut words = vec!["data", "import", &file, "--to", target, "--prune"];
    words.extend(undo.is_partial.then_some("--keep-unreadable"));
    Advice::pasteable(&words, inventory.as_deref()).to_string()
}

fn name(target: &Location, top: &str) -> String {
    match target {
        Location::Ensemble { servers: Some(servers), .. } => {
            format!("zk://{}", ServerList { servers: servers.clone(), chroot: top.into() })
        }
        _ => top.into(),
    }
}

fn describe(action: Action) -> (&'static str, Option<String>) {
    match action {
        Action::Create => ("create", None),
        Action::Change { data: true, acl: true } => ("change", Some("data and ACL".into())),
        Action::Change { data, .. } => ("change", Some(if data { "data" } else { "ACL" }.into())),
        Action::Delete => ("delete", None),
        Action::Advance(to) => ("advance", Some(format!("sequence counter to {to}"))),
    }
}

fn cut(diff: &str) -> String {
    let (lines, width) = DIFF_MAX;
    let shown: String =
        diff.lines().take(lines).flat_map(|line| line.chars().take(width).chain(['\n'])).collect();
    if shown.len() < diff.len() { shown + "(shortened; --values shows all)\n" } else { shown }
}

fn text(plan: &Plan, cuts_diffs: bool) -> String {
    let mut text = String::new();
    for (action, path, diff) in &plan.listed {
        let (word, detail) = describe(*action);
        text +=
            &format!("  {word} {path}{}\n", detail.map(|detail| format!(" ({detail})")).unwrap_or_default());
        let diff = diff.as_deref().unwrap_or_default();
        text += &if cuts_diffs { indented(&cut(diff)) } else { indented(diff) };
    }
    if let more @ 1.. = plan.actions() - plan.listed.len() as u64 {
        text += &format!("  and {more} more; --dry-run lists all\n");
    }
    let Plan { creates, changes, deletes, unchanged, .. } = plan;
    text += &format!(
        "plan: {creates} to create, {changes} to change, {deletes} to delete, {unchanged} unchanged\n"
    );
    plan.notes.iter().fold(text, |text, note| text + &format!("note: {note}\n"))
}

fn json(plan: &Plan) -> Value {
    let step = |(action, path, diff): &(Action, String, Option<String>)| {
        let (word, detail) = describe(*action);
        let mut step = json!({ "action": word, "path": path, "detail": detail });
        if let Some(diff) = diff.as_deref() {
            step["diff"] = diff.into();
        }
        step
    };
    let Plan { creates, changes, deletes, advances, unchanged, notes, skipped, .. } = plan;
    let warnings: Vec<String> = plan.findings.iter().map(ToString::to_string).collect();
    let steps: Value = plan.listed.iter().map(step).collect();
    json!({ "schema": 1, "plan": {
        "creates": creates, "changes": changes, "deletes": deletes, "advances": advances, "unchanged": unchanged,
        "steps": steps, "notes": notes, "warnings": warnings, "findings": plan.findings, "skipped": skipped,
    } })
}

//! The verbs that operate ensembles: from arguments to `ops`, from results to output and exit codes.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::arguments::{Arguments, Change, Colour, Control, Dry, Output, Verb, inventory, nodes};
use super::files::SnapshotVerb;
use super::progress::{Plans, Progress};
use super::prompt::Prompt;
use super::{audit, backup, block_on, check, err, everywhere, import, out, show, tls, ui};
use zkctl_client::{ServerList, Tls};
use zkctl_ops::event::Question;
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::plan::Action;
use zkctl_ops::plan::converge::AllowedChanges;
use zkctl_ops::status::Status;
use zkctl_ops::transport::OwnSsh;
use zkctl_ops::verbs::{self, Context, ControlOptions, ConvergeOptions, NOT_BEGUN, Outcome};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::order::Order;

/// Runs one of them; answers the exit code.
pub(super) fn run(arguments: &Arguments) -> u8 {
    let screen = Screen::of(arguments);
    let result = match context(arguments, &screen) {
        Ok(context) => match block_on(watched(arguments, &context, &screen)) {
            Ok(result) => result,
            Err(error) => Err(Failure::new(exit::FAILED, error.to_string())),
        },
        Err(failure) => Err(failure),
    };
    result.unwrap_or_else(|failure| {
        if screen.json {
            out(&show::failure_json(&failure));
        }
        said(&failure, &screen)
    })
}

/// The client ports of the inventory's nodes and how to use TLS there, once the operator has agreed to what may be asked about the
/// cluster. The exit code when there is no inventory; `otherwise` is the command that needs none. `given` is how to use TLS if the
/// operator has named files for it.
pub(super) fn servers(
    arguments: &Arguments,
    otherwise: &str,
    given: Option<Tls>,
    question: impl Fn(&str) -> Option<Question>,
) -> Result<(ServerList, Option<Tls>), u8> {
    let screen = Screen::of(arguments);
    let failed = |failure: Failure| {
        if screen.json {
            out(&show::failure_json(&failure));
        }
        said(&failure, &screen)
    };
    let context = context(arguments, &screen).map_err(failed)?;
    let (_, inventory) =
        context.load().map_err(|failure| failed(failure.next(format!("or name servers: {otherwise}"))))?;
    if let Some(question) = question(&inventory.ensemble.name) {
        context.agree_to(&question).map_err(failed)?;
    }
    let tls = match given {
        Some(given) => Some(given),
        None => zkctl_ops::certificates::client_tls(&inventory.ensemble).map_err(failed)?,
    };
    Ok((ServerList { servers: inventory.ensemble.client_ports(), chroot: String::new() }, tls))
}

/// Tells people of a failure; answers its exit code.
fn said(failure: &Failure, screen: &Screen) -> u8 {
    let head = if screen.colour_err { "\x1b[31merror:\x1b[0m" } else { "error:" };
    err(&format!("{head} {failure}\n"));
    failure.exit
}

/// How to print.
pub(super) struct Screen {
    pub(super) json: bool,
    pub(super) colour_out: bool,
    colour_err: bool,
    terminal_err: bool,
}

impl Screen {
    fn of(arguments: &Arguments) -> Screen {
        let set = |name: &str| std::env::var_os(name).is_some_and(|v| !v.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|t| t == "dumb");
        let terminal_err = std::io::stderr().is_terminal();
        let wanted = |terminal: bool| match arguments.color {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => !set("NO_COLOR") && (set("CLICOLOR_FORCE") || (terminal && !dumb)),
        };
        Screen {
            json: arguments.output == Output::Json,
            colour_out: wanted(std::io::stdout().is_terminal()),
            colour_err: wanted(terminal_err),
            terminal_err: terminal_err && !dumb,
        }
    }
}

fn context(arguments: &Arguments, screen: &Screen) -> Result<Context, Failure> {
    let directory = std::env::current_dir()
        .map_err(|e| Failure::new(exit::USAGE, format!("the current directory cannot be used: {e}")))?;
    let positional = match &arguments.verb {
        Verb::Deploy(v) => v.file.clone(),
        Verb::Move(v) => Some(v.file.clone()),
        Verb::Migrate(v) => inventory(&v.nodes),
        Verb::Status(v) => inventory(&v.nodes),
        Verb::Render(v) => v.file.clone(),
        Verb::Start(v) | Verb::Restart(v) => inventory(&v.nodes),
        Verb::Stop(v) => inventory(&v.control.nodes),
        Verb::Check(v) => inventory(&v.nodes),
        Verb::Upgrade(v) => inventory(&v.nodes),
        Verb::Rollback(v) => inventory(&v.nodes),
        Verb::Logs(v) => inventory(&v.nodes),
        Verb::Audit(v) => inventory(&v.nodes),
        Verb::Words(v) => inventory(&v.nodes),
        Verb::Ui(v) => v.file.clone(),
        Verb::Exec(v) => inventory(&v.nodes),
        Verb::LogLevel(v) => inventory(&v.running.nodes),
        Verb::Snapshot(SnapshotVerb::Take(v)) => inventory(&v.nodes),
        _ => None,
    };
    if let (Some(a), Some(b)) = (&positional, &arguments.inventory)
        && a != b
    {
        let what = format!("two inventories are named: {} and {}", a.display(), b.display());
        return Err(Failure::new(exit::USAGE, what));
    }
    let dry_run = dry(&arguments.verb).is_some_and(|dry| dry.dry_run);
    let confirm = match &arguments.verb {
        Verb::Destroy(v) => v.confirm.clone(),
        Verb::Restore(v) => v.confirm.clone(),
        _ => None,
    };
    let plans = Plans::of(dry_run, arguments.quiet, Prompt::can_ask(arguments.yes));
    let progress = Progress::new(arguments.quiet, screen.terminal_err, screen.colour_err, plans);
    Ok(Context {
        directory,
        argument: positional.or_else(|| arguments.inventory.clone()),
        environment: std::env::var_os("ZKCTL_INVENTORY").map(PathBuf::from),
        transport: Arc::new(OwnSsh),
        reporter: Arc::new(progress),
        approver: Arc::new(Prompt { yes: arguments.yes, confirm }),
        interrupted: Arc::default(),
        changes: Arc::default(),
        command: typed(std::env::args().skip(1)),
    })
}

/// A command line as it may have been typed.
fn typed(words: impl Iterator<Item = String>) -> String {
    let quoted = |word: String| match word.contains(|c: char| c.is_whitespace() || "'\"$;&|<>()*".contains(c))
    {
        true => format!("'{}'", word.replace('\'', r"'\''")),
        false => word,
    };
    ["zkctl".to_owned()].into_iter().chain(words.map(quoted)).collect::<Vec<_>>().join(" ")
}

/// Runs the verb. Once something is being changed, the first Ctrl-C (or SIGTERM) ends it after the step under way, the
/// second at once.
async fn watched(arguments: &Arguments, context: &Context, screen: &Screen) -> Result<u8, Failure> {
    let changes = || context.changes.load(Ordering::Relaxed);
    let asked = async {
        use tokio::signal::unix::{SignalKind, signal};
        let (Ok(mut int), Ok(mut term)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
        else {
            return std::future::pending().await;
        };
        loop {
            tokio::select! {
                _ = int.recv() => {}
                _ = term.recv() => {}
            }
            if !changes() || context.interrupted.swap(true, Ordering::Relaxed) {
                return;
            }
            err("\nfinishing the step under way; press Ctrl-C again to leave it\n");
        }
    };
    tokio::select! {
        result = dispatch(arguments, context, screen) => result,
        () = asked => match dry(&arguments.verb) {
            Some(_) if changes() => Err(Failure::new(exit::INTERRUPTED, "interrupted")
                .next("`zkctl status` shows how things are; running the same command again completes it")),
            Some(_) => Err(Failure::new(exit::INTERRUPTED, NOT_BEGUN)),
            None => Ok(exit::INTERRUPTED),
        },
    }
}

/// The flags of verbs that can show what they would do.
fn dry(verb: &Verb) -> Option<&Dry> {
    Some(match verb {
        Verb::Deploy(v) => &v.change.dry,
        Verb::Move(v) => &v.change.dry,
        Verb::Migrate(v) => &v.change.dry,
        Verb::Add(v) => &v.change.dry,
        Verb::AddObserver(v) => &v.change.dry,
        Verb::Promote(v) => &v.change.dry,
        Verb::Remove(v) => &v.dry,
        Verb::Replace(v) => &v.dry,
        Verb::Upgrade(v) => &v.dry,
        Verb::Rollback(v) => &v.dry,
        Verb::Start(v) | Verb::Restart(v) => &v.dry,
        Verb::Stop(v) => &v.control.dry,
        Verb::Lead(v) => &v.dry,
        Verb::Destroy(v) => &v.dry,
        Verb::Restore(v) => &v.dry,
        _ => return None,
    })
}

async fn dispatch(arguments: &Arguments, context: &Context, screen: &Screen) -> Result<u8, Failure> {
    if let Some(dry) = dry(&arguments.verb) {
        let outcome = change(&arguments.verb, context).await?;
        return Ok(changed(&outcome, dry, screen));
    }
    match &arguments.verb {
        Verb::Status(wanted) if wanted.watch => {
            let context = context.settled()?;
            loop {
                let status = verbs::show(&context, &nodes(&wanted.nodes)).await?;
                if !screen.json {
                    // From the top of the screen, which is cleared.
                    out("\x1b[H\x1b[2J");
                }
                print_status(&status, wanted.wide, screen);
                tokio::time::sleep(std::time::Duration::from_secs(2)).await;
            }
        }
        Verb::Status(wanted) => {
            let status = verbs::show(context, &nodes(&wanted.nodes)).await?;
            print_status(&status, wanted.wide, screen);
            Ok(status.exit())
        }
        Verb::Import(wanted) => import::import(context, wanted, screen).await,
        Verb::Backup(wanted) => backup::backup(context, wanted, screen).await,
        Verb::Check(wanted) => check::check(context, &nodes(&wanted.nodes), screen).await,
        Verb::Exec(wanted) => everywhere::exec(context, wanted, screen).await,
        Verb::Words(wanted) => everywhere::words(context, wanted, screen).await,
        Verb::Logs(wanted) => everywhere::logs(context, wanted, screen).await,
        Verb::Tls(wanted) => tls::run(context, wanted, screen).await,
        Verb::Audit(wanted) => audit::audit(context, wanted, screen).await,
        Verb::Ui(wanted) => ui::ui(context, wanted, screen).await,
        Verb::LogLevel(wanted) => everywhere::log_level(context, wanted, screen).await,
        Verb::Snapshot(SnapshotVerb::Take(wanted)) => {
            everywhere::order(context, wanted, &Order::Snapshot, screen).await
        }
        Verb::Render(wanted) => {
            let to = wanted.to.as_deref();
            let files = match wanted.monitoring {
                true => verbs::render_monitoring(context, to)?,
                false => verbs::render(context, wanted.template_dir.as_deref(), to)?,
            };
            if screen.json {
                out(&show::files_json(&files, wanted.to.as_deref()));
                return Ok(0);
            }
            for file in &files {
                match &wanted.to {
                    Some(to) => out(&format!("{}\n", to.join(&file.name).display())),
                    None => out(&format!("==> {} <==\n{}\n", file.name.display(), file.content)),
                }
            }
            Ok(0)
        }
        _ => Ok(exit::USAGE),
    }
}

/// Runs a verb that changes an ensemble.
async fn change(verb: &Verb, context: &Context) -> Result<Outcome, Failure> {
    let members = |dry: &Dry| ConvergeOptions { dry_run: dry.dry_run, ..ConvergeOptions::default() };
    match verb {
        Verb::Deploy(v) => verbs::deploy(context, &options(&v.change)).await,
        Verb::Move(v) => {
            let mut options = options(&v.change);
            options.allowed.keep_old = v.keep_old;
            verbs::move_ensemble(context, &options, &v.from).await
        }
        Verb::Migrate(v) => match v.to {
            Some(engine) => {
                verbs::migrate(context, &options(&v.change), engine.into(), &nodes(&v.nodes)).await
            }
            None => verbs::finish_migration(context, &options(&v.change), &nodes(&v.nodes)).await,
        },
        Verb::Add(v) => verbs::change_members(context, &options(&v.change), &v.wanted()).await,
        Verb::AddObserver(v) => verbs::change_members(context, &options(&v.change), &v.wanted()).await,
        Verb::Promote(v) => verbs::change_members(context, &options(&v.change), &v.wanted()).await,
        Verb::Remove(v) => verbs::change_members(context, &members(&v.dry), &v.wanted()).await,
        Verb::Replace(v) => verbs::change_members(context, &members(&v.dry), &v.wanted()).await,
        Verb::Upgrade(v) => {
            verbs::upgrade(context, v.binary.as_deref(), &nodes(&v.nodes), v.dry.dry_run).await
        }
        Verb::Rollback(v) => verbs::rollback(context, &nodes(&v.nodes), v.dry.dry_run).await,
        Verb::Start(v) => control(context, verbs::Verb::Start, v, false).await,
        Verb::Restart(v) => control(context, verbs::Verb::Restart, v, false).await,
        Verb::Stop(v) => control(context, verbs::Verb::Stop, &v.control, v.force).await,
        Verb::Lead(v) => {
            let options = ControlOptions {
                nodes: vec![v.node.clone()],
                dry_run: v.dry.dry_run,
                ..ControlOptions::default()
            };
            verbs::control(context, verbs::Verb::Lead, &options).await
        }
        Verb::Destroy(v) => verbs::destroy(context, v.data, v.dry.dry_run).await,
        Verb::Restore(v) => backup::restore(context, v).await,
        _ => Err(Failure::new(exit::USAGE, "this verb changes nothing")),
    }
}

fn options(change: &Change) -> ConvergeOptions {
    ConvergeOptions {
        dry_run: change.dry.dry_run,
        binary: change.binary.clone(),
        template_dir: change.template_dir.clone(),
        allowed: AllowedChanges {
            moves: change.allow_move.iter().cloned().collect(),
            gone: change.gone.iter().map(|id| Sid(*id)).collect(),
            keep_old: false,
        },
    }
}

async fn control(
    context: &Context,
    verb: verbs::Verb,
    wanted: &Control,
    force: bool,
) -> Result<Outcome, Failure> {
    let options = ControlOptions { nodes: nodes(&wanted.nodes), force, dry_run: wanted.dry.dry_run };
    verbs::control(context, verb, &options).await
}

fn dry_run_said() {
    err("dry run: nothing was changed\n");
}

fn print_status(status: &Status, wide: bool, screen: &Screen) {
    if screen.json {
        out(&show::json(status));
    } else {
        out(&show::status(status, wide, screen.colour_out, show::terminal_width()));
    }
}

/// Shows what came of a change.
fn changed(outcome: &Outcome, dry: &Dry, screen: &Screen) -> u8 {
    if screen.json {
        let status = outcome.status.as_ref();
        out(&show::outcome_json(&outcome.plan, outcome.done, status, outcome.refused.as_ref()));
    } else if dry.dry_run {
        out(&show::plan(&outcome.plan, screen.colour_out));
    }
    if let Some(failure) = &outcome.refused {
        return said(failure, screen);
    }
    if dry.dry_run {
        dry_run_said();
        return if dry.exit_code && !outcome.plan.is_empty() { exit::PENDING } else { 0 };
    }
    if let Some(status) = outcome.status.as_ref().filter(|_| !screen.json) {
        print_status(status, false, screen);
    }
    if let Some(failure) = verbs::left_over(&outcome.plan) {
        return said(&failure, screen);
    }
    // A change that went through is a success, even where the ensemble is not whole for other reasons. But it must serve, unless
    // servers were to stop.
    let status = outcome.status.as_ref().map_or(0, Status::exit);
    let stops = outcome.plan.steps.iter().any(|step| step.action == Action::Stop);
    match outcome.done {
        true if status == exit::NO_QUORUM && !stops => status,
        true => 0,
        false if outcome.plan.nodes.is_empty() => 0,
        false => status,
    }
}

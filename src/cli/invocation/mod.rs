//! What commands share: the global flags, and running an operation of `ops` with progress, questions and Ctrl-C.

pub(crate) mod client_flags;
pub(crate) mod command_line;
pub(crate) mod complete;
pub(crate) mod default_inventory;
pub(crate) mod flags;
mod kerberos;
pub(crate) mod sasl;
pub(crate) mod stdin;
#[cfg(test)]
mod tests;
pub(crate) mod time;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use clap::{ArgMatches, FromArgMatches as _};
use serde_json::json;
use signal_hook::consts::SIGHUP;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::output::progress::{Progress, shows_plans};
use crate::cli::output::prompt::Prompt;
use crate::cli::output::terminal::LoginTerminal;
use crate::cli::output::{Screen, can_redraw, err, error_json, out, paint, plan, print_json, status};
pub(crate) use flags::Globals;
use flags::{Colour, DryRun, Format};
use zkctl_client::Tls;
use zkctl_ops::base::advice::Advice;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::{self, ClientPorts, Context, NOT_BEGUN, Outcome};
use zkctl_ops::hosts::transport::SshClient;
use zkctl_ops::inventory::locate;
use zkctl_ops::planner::status::Status;
use zkctl_ops::runner::event::Question;
use zkctl_runtime::is_ignored;

const OR_SERVER: &str = "without an inventory, name the servers with --server HOST:PORT or ZKCTL_SERVER";

/// A command: its flags and help, and what it does.
pub(crate) trait Run: clap::Parser {
    /// Returns the exit code.
    fn run(self, cli: Invocation) -> u8;
}

/// What a command gets besides its own flags.
pub(crate) struct Invocation {
    pub(crate) globals: Globals,
    pub(crate) screen: Screen,
    /// Builds the definition of all commands.
    pub(crate) definition: fn() -> clap::Command,
    /// The value of `--confirm`, for commands that have it.
    pub(crate) confirm: Option<String>,
    /// The values of `--accept-setting`.
    pub(crate) accepted_settings: Vec<String>,
    names_inventory: bool,
    matches: ArgMatches,
    /// The inventories that the command line names, with -i or as arguments.
    inventories: Vec<PathBuf>,
}

impl Invocation {
    pub(crate) fn new(
        matches: &ArgMatches,
        definition: fn() -> clap::Command,
    ) -> Result<Invocation, clap::Error> {
        let globals = Globals::from_arg_matches(matches)?;
        let set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let terminal_err = can_redraw(std::io::stderr());
        let colour = |terminal: bool| match globals.color {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => !set("NO_COLOR") && (set("CLICOLOR_FORCE") || terminal),
        };
        let (colour_out, colour_err) = (colour(can_redraw(std::io::stdout())), colour(terminal_err));
        let screen = Screen { json: globals.output == Format::Json, colour_out, colour_err, terminal_err };
        let flagged = flags::inventories_before_command(matches).into_iter().chain(globals.inventory.clone());
        let cli = Invocation {
            globals,
            screen,
            definition,
            confirm: None,
            accepted_settings: Vec::new(),
            names_inventory: true,
            matches: matches.clone(),
            inventories: Vec::new(),
        };
        Ok(cli.on(flagged))
    }

    /// Adds the inventories that positional arguments name. A command that acts on one inventory refuses several.
    pub(crate) fn on(mut self, files: impl IntoIterator<Item = PathBuf>) -> Invocation {
        for file in files {
            if !self.inventories.contains(&file) {
                self.inventories.push(file);
            }
        }
        self
    }

    /// Takes the inventories away if there are several, for a command that goes through them itself.
    pub(crate) fn take_several_inventories(&mut self) -> Option<Vec<PathBuf>> {
        (self.inventories.len() > 1).then(|| std::mem::take(&mut self.inventories))
    }

    /// Fails if the command line names an inventory, which the command would ignore. `why` says what it acts on instead.
    pub(crate) fn refuse_inventory(&self, why: &str) -> Result<(), Failure> {
        let Some(file) = self.inventories.first() else { return Ok(()) };
        let what = format!("the inventory {} would be ignored, because {why}", file.display());
        Err(Failure::new(exit::USAGE, what).next("leave out -i"))
    }

    /// For a command that only reads znodes: it does not say which inventory it uses.
    pub(crate) fn reading_znodes(self) -> Invocation {
        Invocation { names_inventory: false, ..self }
    }

    /// Fails if the argument `id`, which names a znode to change or to copy, ends with a slash, as `/topics/$T` does when the variable is empty.
    /// The root has no other spelling than `/` or `zk://HOST/`.
    pub(crate) fn refuse_slash(&self, id: &str) -> Result<(), Failure> {
        let Some(znode) = self.typed(id).and_then(|typed| typed.strip_suffix('/')) else { return Ok(()) };
        if !znode.trim_start_matches("zk://").contains('/') {
            return Ok(());
        }
        Err(Failure::new(exit::USAGE, format!("{znode}/ ends with a slash, as if a variable were empty"))
            .state("nothing was changed")
            .next(format!("if you mean that znode itself, write {znode}")))
    }

    /// Fails if the argument `id`, which is a znode's value, is the second file of `-i inventories/*.yaml`.
    pub(crate) fn refuse_second_inventory(&self, id: &str) -> Result<(), Failure> {
        let Some(value) = self.typed(id) else { return Ok(()) };
        let own = self.own_matches();
        // The position of an -i in front of the command is counted among other words.
        let follows_inventory = own.index_of("inventory").map(|at| at + 1) == own.index_of(id)
            && flags::inventories_before_command(&self.matches).is_empty();
        if !(follows_inventory && complete::is_yaml(Path::new(value)) && Path::new(value).is_file()) {
            return Ok(());
        }
        let what =
            format!("{value} follows -i and its file, as if a pattern had matched several inventories");
        Err(Failure::new(exit::USAGE, what)
            .state("nothing was changed")
            .next("run the command once for each inventory; if this is the value, write it before -i"))
    }

    /// The arguments of the innermost subcommand.
    fn own_matches(&self) -> &ArgMatches {
        let levels = std::iter::successors(Some(&self.matches), |it| Some(it.subcommand()?.1));
        levels.last().unwrap_or(&self.matches)
    }

    /// The text of one of the command's arguments, before it was parsed.
    fn typed(&self, id: &str) -> Option<&str> {
        self.own_matches().try_get_raw(id).ok()??.next()?.to_str()
    }

    /// Prints a warning on stderr, also with `--quiet`.
    pub(crate) fn warn(&self, text: &str) {
        err(&format!("{}\n", paint(self.screen.colour_err, "33", &format!("warning: {text}"))));
    }

    /// Prints a line on stderr, unless `--quiet` is given.
    pub(crate) fn note(&self, text: &str) {
        if !self.globals.quiet {
            err(&format!("{text}\n"));
        }
    }

    /// Runs an operation that has no plan. Returns the exit code.
    pub(crate) fn operate(&self, work: impl AsyncFnOnce(&Context, Screen) -> Result<u8, Failure>) -> u8 {
        self.until_interrupted(None, Advice::default, async |context| work(context, self.screen).await)
    }

    /// Runs an operation that changes an ensemble by a plan, and prints its outcome. Returns the exit code.
    pub(crate) fn change(
        &self,
        dry: &DryRun,
        work: impl AsyncFnOnce(&Context) -> Result<Outcome, Failure>,
    ) -> u8 {
        let again =
            "`zkctl status` shows each server's state; run the same command again to complete the change";
        self.change_with_advice(dry, || again.into(), work)
    }

    /// Like `change`. `resume` says how to go on if the operator quits within a step.
    pub(crate) fn change_with_advice(
        &self,
        dry: &DryRun,
        resume: impl FnOnce() -> Advice,
        work: impl AsyncFnOnce(&Context) -> Result<Outcome, Failure>,
    ) -> u8 {
        self.until_interrupted(Some(dry), resume, async |context| {
            Ok(self.print_outcome(&work(context).await?, dry))
        })
    }

    /// The client ports of the inventory's nodes and their TLS settings, unless the operator has `given` these.
    /// `has_auth` says whether `--auth` would be sent there. `question` is asked about the cluster first.
    pub(crate) fn servers(
        &self,
        given: Option<Tls>,
        has_auth: bool,
        question: impl Fn(&str) -> Option<Question>,
    ) -> Result<(ClientPorts, Option<Tls>), Failure> {
        let context = self.context(false)?;
        client_flags::warn_if_variable_is_overridden(&context);
        // `recover` reads files on the hosts, and refuses `--server`.
        let takes_server = self.matches.subcommand_name() != Some("recover");
        let offer_server = |failure: Failure| if takes_server { failure.next(OR_SERVER) } else { failure };
        let (_, inventory) = context.inventory().map_err(offer_server)?;
        if let Some(question) = question(&inventory.ensemble.name) {
            features::confirm(&context, &question)?;
        }
        let reached = block_on(async {
            features::refuse_renamed_copy(&context, &inventory.ensemble).await?;
            let ports = ClientPorts::reach(&context, &inventory.ensemble).await;
            let tls = if given.is_some() { given } else { ports.tls(&context, has_auth).await? };
            Ok((ports, tls))
        });
        reached.unwrap_or_else(|error| Err(Failure::new(exit::FAILED, error.to_string())))
    }

    pub(crate) fn context(&self, dry_run: bool) -> Result<Context, Failure> {
        let Globals { yes, quiet, .. } = &self.globals;
        let directory = std::env::current_dir()
            .map_err(|e| Failure::new(exit::USAGE, format!("the current directory cannot be used: {e}")))?;
        if let [first, second, ..] = self.inventories.as_slice() {
            let what = format!("two inventories are named: {} and {}", first.display(), second.display());
            return Err(Failure::new(exit::USAGE, what)
                .next("run the command once for each inventory; only `status` and `check` take several"));
        }
        let plans = shows_plans(dry_run, *quiet, Prompt::can_ask(*yes));
        let mut progress = Progress::new(*quiet, self.screen.terminal_err, self.screen.colour_err, plans);
        progress.names_inventory = self.names_inventory;
        let progress = Arc::new(progress);
        let words: Vec<String> =
            std::env::args_os().skip(1).map(|word| word.to_string_lossy().into()).collect();
        Ok(Context {
            directory,
            argument: self.inventories.first().cloned(),
            environment: std::env::var_os("ZKCTL_INVENTORY").map(PathBuf::from),
            transport: Arc::new(SshClient::new(Arc::new(LoginTerminal::new(Arc::clone(&progress))))),
            reporter: progress,
            approver: Arc::new(Prompt {
                yes: *yes,
                confirm: self.confirm.clone(),
                accepted_settings: self.accepted_settings.clone(),
            }),
            interrupted: Arc::default(),
            changes: Arc::default(),
            command: command_line::without_secrets(&(self.definition)(), &self.matches, &words),
        })
    }

    fn until_interrupted(
        &self,
        dry: Option<&DryRun>,
        resume: impl FnOnce() -> Advice,
        work: impl AsyncFnOnce(&Context) -> Result<u8, Failure>,
    ) -> u8 {
        let result = block_on(async {
            let context = self.context(dry.is_some_and(|dry| dry.dry_run))?;
            tokio::select! {
                // The first poll installs the signal handlers, which must precede any work.
                biased;
                () = interrupt(&context) => match dry {
                    Some(_) if context.changes.load(Ordering::Relaxed) => {
                        Err(Failure::new(exit::INTERRUPTED, "interrupted").advise(resume()))
                    }
                    Some(_) => Err(Failure::new(exit::INTERRUPTED, NOT_BEGUN)),
                    None => Ok(exit::INTERRUPTED),
                },
                result = work(&context) => result.map_err(|failure| self.offer_server(&context, failure)),
            }
        });
        let result = result.unwrap_or_else(|error| Err(Failure::new(exit::FAILED, error.to_string())));
        let code = result.unwrap_or_else(|failure| self.screen.fail(&failure));
        let has_failed = ![0, exit::PENDING, exit::INTERRUPTED].contains(&code);
        if has_failed
            && !self.screen.json
            && let Some(note) = self.note_on_default_inventory()
        {
            err(&note);
        }
        code
    }

    /// Advice names no inventory. If this command was given one that is not the default, pasted advice would act on another cluster.
    /// The note recommends neither file, because the failure may be that the given one is out of date.
    fn note_on_default_inventory(&self) -> Option<String> {
        let [argument] = self.inventories.as_slice() else { return None };
        let (given, _) = locate(&std::env::current_dir().ok()?, Some(argument), None).ok()?;
        let default = default_inventory::default_inventory()?;
        (given.canonicalize().ok()? != default.canonicalize().ok()?).then(|| {
            format!(
                "note: this command used the inventory {}, but a command without -i uses {}\n",
                given.display(),
                default.display()
            )
        })
    }

    /// Names `--server` if the command has it, and has failed because there is no inventory.
    pub(crate) fn offer_server(&self, context: &Context, failure: Failure) -> Failure {
        let located = locate(&context.directory, context.argument.as_deref(), context.environment.as_deref());
        let has_flag = |name| {
            let command = (self.definition)().find_subcommand(name).cloned().unwrap_or_default();
            command.get_arguments().any(|arg| arg.get_long() == Some("server"))
        };
        let is_offered = located.is_err_and(|why| why.to_string() == failure.what)
            && self.matches.subcommand_name().is_some_and(has_flag);
        if is_offered { failure.next(OR_SERVER) } else { failure }
    }

    /// Prints the outcome of a change. Returns the exit code.
    fn print_outcome(&self, outcome: &Outcome, dry: &DryRun) -> u8 {
        let (screen, Outcome { plan, done, status, refused }) = (self.screen, outcome);
        if screen.json {
            let mut all = json!({ "schema": 1, "plan": plan, "done": done, "status": status });
            if let Some(failure) = refused {
                all["error"] = error_json(failure);
            }
            print_json(&all);
        } else if dry.dry_run {
            out(&plan::plan(plan, screen.colour_out));
        }
        if let Some(failure) = refused {
            return screen.print_error(failure);
        }
        if dry.dry_run {
            err("dry run: nothing was changed\n");
            return if dry.exit_code && !plan.is_empty() { exit::PENDING } else { 0 };
        }
        if let Some(status) = status.as_ref().filter(|_| !screen.json) {
            out(&status::for_stdout(status, &[], false, screen.colour_out));
        }
        if let Some(failure) = features::left_over(plan) {
            return screen.print_error(&failure);
        }
        // The final check has observed the goal, so a change succeeds even if the ensemble is degraded for other reasons. But it
        // must have a quorum, unless servers were to stop.
        let status = status.as_ref().map_or(0, Status::exit);
        let name = self.matches.subcommand_name().unwrap_or_default();
        let needs_quorum = (*done && name != "stop") || matches!(name, "start" | "upgrade" | "rollback");
        let is_result = (status == exit::NO_QUORUM && needs_quorum) || (!done && !plan.nodes.is_empty());
        if is_result { status } else { 0 }
    }
}

/// Completes when Ctrl-C, SIGTERM or SIGHUP is to end the command. Once changes have begun, the first signal only asks the operation
/// to stop after its current step, and so does every SIGHUP, which a lost terminal may send twice. Under `nohup`, SIGHUP stays ignored.
async fn interrupt(context: &Context) {
    let (Ok(mut int), Ok(mut term)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return std::future::pending().await;
    };
    let mut hangup = (!is_ignored(SIGHUP)).then(|| signal(SignalKind::hangup()).ok()).flatten();
    loop {
        let has_hung_up = tokio::select! {
            _ = int.recv() => false,
            _ = term.recv() => false,
            Some(()) = async { hangup.as_mut()?.recv().await } => true,
        };
        if !context.changes.load(Ordering::Relaxed) {
            return;
        }
        if context.interrupted.swap(true, Ordering::Relaxed) && !has_hung_up {
            return;
        }
        err("\nfinishing the current step; press Ctrl-C again to quit now\n");
    }
}

/// Runs a future to its end, without waiting for the blocking work that an interrupted one has left on other threads.
pub(crate) fn block_on<F: Future>(future: F) -> std::io::Result<F::Output> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let output = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(output)
}

//! Flags, output, prompts and exit codes; the only place that prints.
//!
//! | file | owns |
//! |---|---|
//! | `arguments` | every verb, flag and help text |
//! | `serve` | `zkctl serve` |
//! | `bench` `scaling` | `zkctl bench` |
//! | `operate` | the verbs that operate ensembles |
//! | `members` | the flags of verbs that change the members |
//! | `audit` | `zkctl audit` |
//! | `backup` | `backup` and `restore` |
//! | `check` | the output of `check` |
//! | `everywhere` | `exec`, `words`, `logs`, `log-level` and `snapshot take` |
//! | `import` | `zkctl import` |
//! | `init` | `zkctl init`, `zkctl schema` |
//! | `lint`, `purge` | `zkctl lint`, `zkctl purge` |
//! | `files` | `zkctl snapshot` and `zkctl txnlog` on files |
//! | `complete` | what a shell completes |
//! | `man` | man pages |
//! | `hidden` | what the operator's side calls on hosts |
//! | `shell` | `zkctl shell` and `zkCli.sh` |
//! | `tls` | `zkctl tls` |
//! | `show` | plans, status tables, JSON |
//! | `ui` | `zkctl ui` |
//! | `progress` | events as they happen |
//! | `prompt` | questions |
//!
//! Results go to stdout; progress, questions and errors to stderr.

mod arguments;
mod audit;
mod backup;
mod bench;
mod check;
mod complete;
mod everywhere;
mod files;
mod hidden;
mod import;
mod init;
mod lint;
mod man;
mod members;
mod operate;
mod progress;
mod prompt;
mod purge;
mod scaling;
mod serve;
mod shell;
mod show;
mod tls;
mod ui;

use std::io::Write as _;
use std::process::ExitCode;

use clap::FromArgMatches as _;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use arguments::{Arguments, Output, Verb};
use backup::{Backup, BackupVerb};
use files::SnapshotVerb;

use zkctl_proto::config::nearest;

/// Runs the command line.
pub fn main() -> ExitCode {
    complete::answer();
    let matches = arguments::command().try_get_matches();
    let arguments = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let error = with_nearest_verb(error);
            let code = u8::try_from(error.exit_code()).unwrap_or(2);
            let _ = error.print();
            return ExitCode::from(code);
        }
    };
    let code = match &arguments.verb {
        Verb::Serve(serve) => serve::run(serve),
        Verb::Lint(files) => lint::run(files, arguments.output),
        Verb::Purge(purge) => purge::run(purge),
        Verb::Snapshot(SnapshotVerb::Read(verb)) => files::snapshot(verb, arguments.output),
        Verb::Backup(Backup { verb: Some(BackupVerb::Verify { files }), .. }) => {
            backup::verify(files, arguments.output)
        }
        Verb::Txnlog(verb) => files::txn_log(verb, arguments.output),
        Verb::Bench(bench) => bench::run(bench, &arguments),
        Verb::Shell(wanted) => shell::run(wanted, &arguments),
        Verb::Init(wanted) => init::init(
            wanted,
            arguments.inventory.as_deref(),
            arguments.yes,
            arguments.output == Output::Json,
        ),
        Verb::Schema => init::schema(),
        Verb::Completions { shell } => complete::script(*shell),
        Verb::Man { directory } => man::man(directory),
        Verb::Probe { request } => hidden::probe(request),
        Verb::Host(verb) => hidden::host(verb),
        _ => operate::run(&arguments),
    };
    ExitCode::from(code)
}

/// Suggests the verb that a mistyped one resembles most, and no other.
fn with_nearest_verb(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
    {
        let root = arguments::command();
        let verbs = root.get_subcommands().filter(|verb| !verb.is_hide_set()).map(clap::Command::get_name);
        let near = nearest(word, verbs).map(str::to_owned);
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(near.into_iter().collect()));
    }
    error
}

/// Writes to stdout. A reader that has gone (as `head` does) is no error.
fn out(text: &str) {
    let mut stdout = std::io::stdout().lock();
    let _ = stdout.write_all(text.as_bytes());
    let _ = stdout.flush();
}

/// Writes to stderr.
fn err(text: &str) {
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// Tells people why something is not done; answers the exit code.
fn refuse(code: u8, why: &str) -> u8 {
    err(&format!("error: {why}\n"));
    code
}

/// Runs an operating verb to its end. What other threads still do for a verb that was interrupted ends with the process.
fn block_on<F: Future>(future: F) -> std::io::Result<F::Output> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let output = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(output)
}

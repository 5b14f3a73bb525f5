//! The commands. To add one, implement `Run` in a new file and name it in `GROUPS`; help, completions and man pages follow.

mod agent;
mod audit;
mod backup;
mod bench;
mod check;
mod completions;
mod container;
mod control;
mod data;
mod deploy;
mod destroy;
mod exec;
mod health;
mod import;
mod init;
mod interrupt;
mod kubernetes;
mod lint;
mod log_level;
mod logs;
mod man;
mod members;
mod migrate;
mod move_ensemble;
mod prelude;
mod purge;
mod render;
mod restore;
mod schema;
mod serve;
mod several;
mod shadow;
mod shell;
mod snapshot;
mod status;
mod target;
mod tls;
mod top;
mod txnlog;
mod ui;
mod upgrade;
mod words;
mod znodes;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args as _, Command};

use crate::cli::invocation::{Globals, Invocation, Run};

/// Every command, below its heading in the help.
const GROUPS: &[(&str, &[Entry])] = &[
    (
        "Make and change an ensemble",
        &[
            entry::<init::Init>(),
            entry::<import::Import>(),
            entry::<deploy::Deploy>(),
            entry::<members::Add>(),
            entry::<members::Remove>(),
            entry::<members::Replace>(),
            entry::<members::AddObserver>(),
            entry::<members::Promote>(),
            entry::<move_ensemble::Move>(),
            entry::<shadow::Shadow>(),
            entry::<migrate::Migrate>(),
            entry::<upgrade::Upgrade>(),
            entry::<upgrade::Rollback>(),
            entry::<render::Render>(),
            entry::<destroy::Destroy>(),
        ],
    ),
    (
        "Operate it",
        &[
            entry::<check::Check>(),
            entry::<status::Status>(),
            entry::<top::Top>(),
            entry::<control::Start>(),
            entry::<control::Stop>(),
            entry::<control::Restart>(),
            entry::<control::Lead>(),
            entry::<audit::Audit>(),
            entry::<logs::Logs>(),
            entry::<log_level::LogLevel>(),
            entry::<tls::Tls>(),
            entry::<words::Words>(),
            entry::<exec::Exec>(),
            entry::<backup::Backup>(),
            entry::<restore::Restore>(),
        ],
    ),
    (
        "Read and change znodes",
        &[
            entry::<znodes::Ls>(),
            entry::<znodes::Get>(),
            entry::<znodes::Set>(),
            entry::<znodes::Create>(),
            entry::<znodes::Delete>(),
            entry::<znodes::Watch>(),
            entry::<data::Recover>(),
            entry::<data::Data>(),
            entry::<shell::Shell>(),
            entry::<ui::Ui>(),
        ],
    ),
    (
        "Run and check servers",
        &[
            entry::<serve::Serve>(),
            entry::<health::Health>(),
            entry::<lint::Lint>(),
            entry::<purge::Purge>(),
            entry::<snapshot::Snapshot>(),
            entry::<txnlog::TxnLog>(),
            entry::<bench::Bench>(),
            entry::<schema::Schema>(),
            entry::<completions::Completions>(),
            entry::<man::Man>(),
            entry::<agent::Probe>(),
            entry::<agent::Host>(),
            entry::<shadow::Watchdog>(),
            entry::<container::Container>(),
            entry::<kubernetes::Kubernetes>(),
        ],
    ),
];

/// A command's definition, and the function that runs it with its parsed arguments.
struct Entry {
    define: fn() -> Command,
    run: fn(&ArgMatches, Invocation) -> Result<u8, clap::Error>,
}

const fn entry<C: Run>() -> Entry {
    Entry { define: C::command, run: |matches, cli| Ok(C::from_arg_matches(matches)?.run(cli)) }
}

/// Adds every command to `root`. Also returns their list for the help.
pub(super) fn add_to(mut root: Command) -> (Command, String) {
    let mut listing = String::new();
    for (heading, entries) in GROUPS {
        listing += &format!("\n{heading}\n");
        for command in entries.iter().map(|entry| (entry.define)()) {
            if let Some(about) = command.get_about().filter(|_| !command.is_hide_set()) {
                listing += &format!("  {:14}{about}\n", command.get_name());
            }
            root = root.subcommand(command);
        }
    }
    (root, listing)
}

/// Runs a server or an agent without defining the other commands, whose code would stay resident in every server. `None` for
/// any other command line, also one with an error or `--help`.
pub(super) fn run_alone(definition: fn() -> Command) -> Option<u8> {
    let entry = match std::env::args_os().nth(1)?.to_str()? {
        "serve" => entry::<serve::Serve>(),
        "probe" => entry::<agent::Probe>(),
        "host" => entry::<agent::Host>(),
        zkctl_runtime::shadow::WATCHDOG => entry::<shadow::Watchdog>(),
        _ => return None,
    };
    let root = Globals::augment_args(Command::new("zkctl").subcommand((entry.define)()));
    let matches = root.try_get_matches().ok()?;
    (entry.run)(matches.subcommand()?.1, Invocation::new(&matches, definition).ok()?).ok()
}

/// Runs the command that `matches` names. Returns its exit code.
pub(super) fn run(matches: &ArgMatches, cli: Invocation) -> Result<u8, clap::Error> {
    let (name, own) = matches.subcommand().ok_or(clap::Error::new(ErrorKind::MissingSubcommand))?;
    let mut entries = GROUPS.iter().flat_map(|(_, entries)| *entries);
    let entry = entries.find(|entry| (entry.define)().get_name() == name);
    (entry.ok_or(clap::Error::new(ErrorKind::InvalidSubcommand))?.run)(own, cli)
}

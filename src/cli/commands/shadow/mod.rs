//! `zkctl shadow`.

mod peers;
mod report;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;

use super::interrupt::stop_on_interrupt;
use super::prelude::*;
use crate::cli::invocation::time;
use peers::PeerFlags;
use report::Report;
use zkctl_core::shadow::Limits;
use zkctl_ops::runner::event::Question;
use zkctl_runtime::shadow::{Monitor, Runner, WATCHDOG, watch};

const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// How often the progress is printed without a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Test zkctl as a passive observer of a live Apache ensemble
#[derive(Parser)]
#[command(name = "shadow")]
#[command(after_help = "\
Examples
  zkctl shadow --server zk1:2181                      until Ctrl-C
  zkctl shadow --server zk1:2181 --duration 1h --yes -o json
  zkctl shadow --server zk1:2181 --peer-ca ca.pem --peer-cert shadow.pem

The shadow joins the leader as an observer that is in no member list. It applies
each transaction to a copy in memory, and compares its digest with the leader's.
It never votes, serves no client and forwards nothing. It needs no root or ssh,
but must reach the client port and the quorum port.

Before joining, the command describes the extra load on the leader and asks for
confirmation. A watchdog process resets the link if the shadow makes no progress
for 5 s.

If the terminal is lost, the shadow stops and saves its report in the current
directory, as zkctl-shadow-TIME.txt.

Exit code: 0 only if digests were compared, none differed, and the shadow was
following at the end; 8 if the shadow could not join; 1 for any other result.")]
pub(super) struct Shadow {
    /// The ensemble's inventory; an alternative to --server
    #[arg(value_name = "INVENTORY")]
    file: Option<PathBuf>,
    /// Stop after this time: seconds, or a duration such as 1h30m
    #[arg(long, value_name = "SECONDS", value_parser = time::seconds)]
    duration: Option<Duration>,
    /// The time limit for receiving a snapshot; 1 s is added for each 10 MB. The leader queues all transactions during the transfer
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = time::seconds)]
    snapshot_timeout: Duration,
    /// On exit, write the shadow's copy of the data as a snapshot into this new or empty directory
    #[arg(long, value_name = "DIR")]
    keep_copy: Option<PathBuf>,
    #[command(flatten)]
    peers: PeerFlags,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Shadow {
    fn run(self, cli: Invocation) -> u8 {
        let cli = cli.on(self.file.clone());
        match self.follow(&cli) {
            Ok(report) => report.print(cli.screen),
            Err(failure) => cli.screen.fail(&failure),
        }
    }
}

fn failed(why: impl ToString) -> Failure {
    Failure::new(exit::FAILED, why.to_string())
}

impl Shadow {
    fn follow(&self, cli: &Invocation) -> Result<Report, Failure> {
        let usage = |why: String| Failure::new(exit::USAGE, why);
        let context = cli.context(false)?;
        let settings = self.peers.zoo_cfg().map_err(usage)?;
        let credentials = self.peers.credentials(settings.as_ref()).map_err(usage)?;
        let (named, login) = (self.client.named(&context, &[])?, self.client.login()?);
        let examined = block_on(features::shadow::examine(&context, named.as_deref(), login, settings))
            .map_err(failed)?;
        let production = examined.map_err(|failure| cli.offer_server(&context, failure))?;
        let monitor = Monitor::default();
        let limits = Limits {
            snapshot_ms: self.snapshot_timeout.as_millis() as u64,
            sync_ms: production.sync_limit_ms,
        };
        let mut runner =
            Runner::new(production.quorum_ports.clone(), credentials, limits, &monitor).map_err(failed)?;
        if !(cli.globals.quiet && cli.globals.yes) {
            err(&report::cost(&production, runner.sid(), self.snapshot_timeout));
        }
        features::confirm(&context, &Question::plain("Join the ensemble?"))?;
        if let Some(directory) = &self.keep_copy {
            prepare(directory).map_err(|why| usage(format!("--keep-copy {}: {why}", directory.display())))?;
        }
        let begun = Instant::now();
        let is_interrupted = Arc::new(AtomicBool::new(false));
        let has_hung_up = stop_on_interrupt(&is_interrupted).map_err(failed)?;
        let ended = self.show_progress(cli, &monitor, &mut runner, &is_interrupted)?;
        let shadow = runner.shadow();
        Ok(Report {
            sid: runner.sid(),
            elapsed: begun.elapsed(),
            status: monitor.status(),
            ended,
            obstacles: production.obstacles,
            inconclusive: shadow.inconclusive(),
            schemes: shadow.custom_schemes(),
            writes: shadow.writes().clone(),
            charset: shadow.digest_charset(),
            has_hung_up: has_hung_up.load(Ordering::Relaxed),
            kept: self.keep_copy.as_ref().map(|directory| runner.keep(directory)),
        })
    }

    /// Runs the shadow until it ends, the time is over or a signal arrives. Returns why it has ended by itself.
    fn show_progress(
        &self,
        cli: &Invocation,
        monitor: &Monitor,
        runner: &mut Runner<'_>,
        is_interrupted: &AtomicBool,
    ) -> Result<Option<String>, Failure> {
        let is_live = cli.screen.terminal_err && !cli.globals.quiet;
        let line = if is_live { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
        let print_events = || monitor.take_events().iter().for_each(|event| line.suspend(|| cli.note(event)));
        let (begun, mut logged) = (Instant::now(), Instant::now());
        let result = thread::scope(|scope| {
            let running = scope.spawn(|| runner.run());
            while !running.is_finished() {
                if is_interrupted.load(Ordering::Relaxed)
                    || self.duration.is_some_and(|most| begun.elapsed() >= most)
                {
                    monitor.stop();
                }
                thread::sleep(REDRAW_INTERVAL);
                print_events();
                if is_live {
                    line.set_message(report::progress(&monitor.status()));
                } else if logged.elapsed() >= LOG_INTERVAL {
                    logged = Instant::now();
                    cli.note(&report::progress(&monitor.status()));
                }
            }
            running.join()
        });
        print_events();
        line.finish_and_clear();
        result.map(Result::err).map_err(|_| failed("the shadow has crashed"))
    }
}

/// Creates the directory for the copy. One with files could be a server's, which would load the snapshot.
fn prepare(directory: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    rustix::fs::access(directory, rustix::fs::Access::WRITE_OK)?;
    match directory.read_dir()?.next() {
        Some(_) => Err(std::io::Error::other("the directory is not empty; name a new one")),
        None => Ok(()),
    }
}

/// Relay a shadow's connection, and reset it when the shadow hangs
#[derive(Parser)]
#[command(name = WATCHDOG, hide = true)]
pub(super) struct Watchdog {}

impl Run for Watchdog {
    fn run(self, _: Invocation) -> u8 {
        watch().map_or(exit::FAILED, |()| 0)
    }
}

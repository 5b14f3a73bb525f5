//! `zkctl kubernetes`: the hidden commands that the Helm chart's containers run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};

use super::backup::open;
use super::prelude::*;
use zkctl_kubernetes::{Hook, Release, Restore, ServerFiles};
use zkctl_ops::features::backup::store::Stage;
use zkctl_ops::hosts::agent::{note_members, write_state};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Epoch;
use zkctl_runtime::{Record, ServeOptions, Severity, Until, container, log_line, serve};

/// Run a container of the Helm chart
#[derive(Parser)]
#[command(name = "kubernetes", hide = true)]
pub(super) enum Kubernetes {
    /// Run this pod's server, once the ensemble has been bootstrapped
    Pod,
    /// Answer a Job's request on stdin
    Agent,
    /// Bootstrap the ensemble, unless it was already bootstrapped with this `generation` value
    Found {
        #[command(flatten)]
        values: Values,
        /// The backup to restore into a new ensemble
        #[arg(long, value_name = "FILE")]
        restore_from: Option<PathBuf>,
    },
    /// Remove the members whose pods are about to be deleted
    Shrink(HookFlags),
    /// Make every pod a voter
    Grow(HookFlags),
    /// Run a controller that keeps the number of pods and voters equal to `replicas`. It replaces the Helm hooks
    Control(Values),
    /// Back up a pod that is serving clients
    Backup {
        /// The directory to write the backup to
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        /// Delete all but the newest N backups afterwards
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        keep: u32,
    },
    /// Write through the client service, and count the voters
    Test(Values),
}

#[derive(Args)]
pub(super) struct Values {
    /// The `replicas` value of the Helm chart
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    replicas: u8,
    /// The `generation` value of the Helm chart
    #[arg(long)]
    generation: u32,
}

#[derive(Args)]
pub(super) struct HookFlags {
    #[command(flatten)]
    values: Values,
    /// Give up after this many seconds
    #[arg(long, value_name = "SECONDS")]
    timeout: u64,
}

impl Run for Kubernetes {
    fn run(self, cli: Invocation) -> u8 {
        // The kernel drops the signals that PID 1 does not handle. A Job that is stopped must not count as complete.
        let exits_on_signal = Arc::new(AtomicBool::new(true));
        let code = if matches!(self, Kubernetes::Pod) { 0 } else { exit::INTERRUPTED.into() };
        for signal in [SIGTERM, SIGINT] {
            let _ =
                signal_hook::flag::register_conditional_shutdown(signal, code, Arc::clone(&exits_on_signal));
        }
        let done =
            Release::of_this_pod().map_err(failed).and_then(|release| self.run_in(&release, exits_on_signal));
        done.map_or_else(|failure| cli.screen.print_error(&failure), |()| 0)
    }
}

impl Kubernetes {
    fn run_in(self, release: &Release, exits_on_signal: Arc<AtomicBool>) -> Result<(), Failure> {
        let scale = |hook, HookFlags { values, timeout }| {
            let values = (values.replicas.into(), values.generation);
            zkctl_kubernetes::scale(release, hook, values, Duration::from_secs(timeout), info)
        };
        match self {
            Kubernetes::Pod => {
                // A pod that waits is live.
                container::claim(&release.run_dir).map_err(failed)?;
                let files = zkctl_kubernetes::prepare_server(release, warn).map_err(failed)?;
                let run_dir = Some(release.run_dir.clone());
                let options =
                    ServeOptions { config: Some(files.zoo_cfg.clone()), run_dir, ..ServeOptions::default() };
                let served = serve(&options, Arc::new(PodRecord { files, exits_on_signal }));
                if let Err(e) = zkctl_kubernetes::record_stop(release) {
                    warn(&format!("the last txn was not recorded for the next install: {e}"));
                }
                served.map_err(|failure| Failure::new(failure.code, failure.message))
            }
            Kubernetes::Agent => zkctl_kubernetes::answer(release, &mut std::io::stdin().lock())
                .map(|text| out(&format!("{text}\n")))
                .map_err(failed),
            Kubernetes::Found { values, restore_from } => found(release, &values, restore_from.as_deref()),
            Kubernetes::Shrink(flags) => scale(Hook::Shrink, flags),
            Kubernetes::Grow(flags) => scale(Hook::Grow, flags),
            Kubernetes::Control(values) => {
                zkctl_kubernetes::control(release, (values.replicas.into(), values.generation), info)
            }
            Kubernetes::Backup { to, keep } => zkctl_kubernetes::back_up(release, &to, keep as usize, info),
            Kubernetes::Test(values) => zkctl_kubernetes::test_service(release, values.replicas.into())
                .map(|text| info(&text))
                .map_err(failed),
        }
    }
}

fn found(release: &Release, values: &Values, backup: Option<&Path>) -> Result<(), Failure> {
    let stage = Stage::new(&std::env::temp_dir())?;
    let write = |epoch_after: &dyn Fn(Epoch) -> Option<Epoch>| {
        let unpacked = Stage::new(&stage.0).map_err(|failure| failure.what.clone())?;
        let opened = open(backup.unwrap_or(Path::new("")), &unpacked.0, Until::End);
        let (manifest, database) = opened.map_err(|failure| failure.what.clone())?;
        let epoch = epoch_after(manifest.epoch.max(manifest.contents.last_zxid.epoch()));
        let epoch =
            epoch.ok_or("cannot start a new epoch: the backup's epoch is too close to the maximum")?;
        database
            .write_beginning(epoch, &stage.0)
            .map_err(|e| format!("the snapshot could not be written: {e}"))
    };
    let restore = backup.map(|file| Restore { file, write: &write });
    zkctl_kubernetes::found(release, (values.replicas.into(), values.generation), restore, info)
}

fn failed(why: String) -> Failure {
    Failure::new(exit::FAILED, why)
}

fn info(text: &str) {
    log_line(Severity::Info, text);
}

fn warn(text: &str) {
    log_line(Severity::Warn, text);
}

struct PodRecord {
    files: ServerFiles,
    exits_on_signal: Arc<AtomicBool>,
}

impl Record for PodRecord {
    fn begin(&self) -> Result<(), String> {
        // The server handles signals by now, and transfers its leadership before it exits.
        self.exits_on_signal.store(false, Ordering::SeqCst);
        let file = &self.files.state_file;
        write_state(file, &self.files.zoo_cfg, None).map_err(|e| format!("{}: {e}", file.display()))
    }

    fn members(&self, me: Sid, list: &MemberList) -> Result<(), String> {
        let file = &self.files.state_file;
        note_members(file, me, list).map_err(|e| format!("{}: {e}", file.display()))
    }
}

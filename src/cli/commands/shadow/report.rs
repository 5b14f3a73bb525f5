//! What `zkctl shadow` prints: before it joins, while it follows, and at its end.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::cli::output::{Screen, err, error_json, try_out};
use zkctl_core::shadow::{SNAPSHOTS_MAX, Writes};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::shadow::Production;
use zkctl_proto::ids::Sid;
use zkctl_runtime::shadow::Status;

pub(super) fn cost(production: &Production, sid: Sid, timeout: Duration) -> String {
    let seconds = timeout.as_secs();
    let Production { release, snapshot, .. } = production;
    format!(
        "The shadow will join this ensemble (ZooKeeper {release}) as observer {sid}.\n\
         The leader sends it one snapshot, and then each transaction.\n\
         The snapshot has {snapshot}.\n\
         Meanwhile the leader queues all writes in its heap, for at most {seconds} s plus 1 s for each 10 MB.\n\
         If the shadow hangs or lags for 5 s, the link is reset. The shadow gives up after {SNAPSHOTS_MAX} snapshots.\n\
         One risk remains: if this machine or its network vanishes during a snapshot, the leader\n\
         queues every transaction in its heap until TCP gives up, by default after about 15 minutes.\n"
    )
}

fn usage(status: &Status) -> String {
    match status.memory_bytes.zip(status.cpu_seconds) {
        Some((memory, cpu)) => format!("{} MB, CPU {cpu:.1} s", memory >> 20),
        None => "memory and CPU unknown".into(),
    }
}

pub(super) fn progress(status: &Status) -> String {
    let counts = status.counts;
    let digests = match counts.digests_compared {
        0 if counts.without_digest > 0 => "the leader sends no digests".into(),
        compared => format!("{compared} compared, {} differing", counts.digests_differing),
    };
    format!(
        "{}: {} applied, {digests}, lag {} ms, {}",
        status.state,
        counts.transactions,
        counts.lag_ms,
        usage(status)
    )
}

pub(super) struct Report {
    pub(super) sid: Sid,
    pub(super) elapsed: Duration,
    pub(super) status: Status,
    /// Why the shadow has ended before it was told to.
    pub(super) ended: Option<String>,
    /// Why the run is no success even if no digest has differed.
    pub(super) inconclusive: Option<String>,
    pub(super) writes: Writes,
    /// The charset of the leader's digests, if it is not UTF-8.
    pub(super) charset: Option<&'static str>,
    /// SIGHUP has stopped the run.
    pub(super) has_hung_up: bool,
    /// See `Production::obstacles`.
    pub(super) obstacles: Option<BTreeSet<String>>,
    /// ACL schemes that need a Java class.
    pub(super) schemes: BTreeSet<String>,
    pub(super) kept: Option<io::Result<PathBuf>>,
}

impl Report {
    /// Returns the exit code.
    pub(super) fn print(&self, screen: Screen) -> u8 {
        let failure = self.failure();
        let report = if screen.json {
            let mut all = self.json();
            if let Some(failure) = &failure {
                all["error"] = error_json(failure);
            }
            format!("{all:#}\n")
        } else if self.status.counts.snapshots > 0 {
            self.text()
        } else {
            String::new()
        };
        let is_written = try_out(&report).is_ok();
        if !is_written || (self.has_hung_up && !is_stdout_a_file()) {
            match &failure {
                _ if screen.json => save(&report, "json"),
                Some(failure) => save(&format!("{report}error: {failure}\n"), "txt"),
                None => save(&report, "txt"),
            }
        }
        failure.map_or(0, |failure| screen.print_error(&failure))
    }

    fn failure(&self) -> Option<Failure> {
        let counts = self.status.counts;
        let failed = |what: &str| Failure::new(exit::FAILED, what);
        Some(match (&self.ended, &self.kept) {
            (Some(why), _) if counts.snapshots == 0 => Failure::new(exit::PREFLIGHT, why),
            (Some(why), _) if counts.digests_differing > 0 => failed(why).next(
                "do not migrate yet. If zk_digest_mismatches_count in `mntr` has risen on Apache's servers too, \
                 those servers disagree among themselves. Otherwise, report the mismatch as a bug in zkctl",
            ),
            (Some(why), _) => failed(&format!("inconclusive: {why}")),
            _ if counts.digests_compared == 0 && counts.without_digest > 0 => {
                failed("nothing was compared, because the leader sends no digests")
                    .next("digests need Apache ZooKeeper 3.6 or later with digest.enabled=true (the default)")
            }
            _ if counts.digests_compared == 0 && self.status.copy.is_none() => {
                failed("nothing was compared, because the shadow was stopped before it had a complete copy")
            }
            _ if counts.digests_compared == 0 => {
                failed("nothing was compared, because no write reached the shadow after its snapshot")
                    .next("let the shadow run longer, while clients write")
            }
            _ if let Some(why) = &self.inconclusive => {
                failed(&format!("inconclusive: {why}")).next("run the shadow again, while clients write")
            }
            (None, Some(Err(error))) => {
                failed(&format!("the digests agree, but the shadow's copy of the data could not be saved: {error}"))
            }
            (None, _) => return None,
        })
    }

    fn not_migratable(&self) -> Vec<String> {
        let of_schemes = self.schemes.iter().map(|scheme| {
            format!("authProvider: ACLs use the scheme `{}`, which needs a Java class", scheme.escape_debug())
        });
        self.obstacles.iter().flatten().cloned().chain(of_schemes).collect()
    }

    fn json(&self) -> Value {
        let Status { state, counts, copy, memory_bytes, cpu_seconds } = &self.status;
        let needed = self.writes.needed_settings().into_iter();
        let needed = needed.map(|(key, value, why)| json!({ "key": key, "value": value, "reason": why }));
        json!({
            "schema": 1,
            "id": self.sid.0,
            "state": state,
            "elapsed_ms": self.elapsed.as_millis() as u64,
            "followed_ms": counts.followed_ms,
            "transactions": counts.transactions,
            "largest_transaction_bytes": counts.largest_transaction,
            "digests_compared": counts.digests_compared,
            "digests_differing": counts.digests_differing,
            "digests_excused": counts.digests_excused,
            "digest_charset": self.charset.unwrap_or("UTF-8"),
            "skipped": counts.skipped,
            "writes": self.writes.kinds,
            "needed_settings": needed.collect::<Vec<_>>(),
            "without_digest": counts.without_digest,
            "snapshots": counts.snapshots,
            "lag_ms": counts.lag_ms,
            "highest_lag_ms": counts.highest_lag_ms,
            "zxid": copy.map(|(zxid, _)| zxid.to_string()),
            "znodes": copy.map(|(_, znodes)| znodes),
            "memory_bytes": memory_bytes,
            "cpu_seconds": cpu_seconds,
            "settings_checked": self.obstacles.is_some(),
            "not_migratable": self.not_migratable(),
            "kept": self.kept.iter().flatten().next().map(|path| path.display().to_string()),
        })
    }

    fn text(&self) -> String {
        let counts = self.status.counts;
        let mut digests =
            format!("{} compared, {} differing", counts.digests_compared, counts.digests_differing);
        if counts.without_digest > 0 {
            digests += &format!("; {} transactions had none", counts.without_digest);
        }
        let mut transactions = format!("{} applied", counts.transactions);
        if counts.skipped > 0 {
            transactions += &format!("; {} skipped during interruptions", counts.skipped);
        }
        let kinds: Vec<_> = self.writes.kinds.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let size = self
            .status
            .copy
            .map_or("incomplete".into(), |(zxid, znodes)| format!("{znodes} znodes at zxid {zxid}"));
        let fate = match &self.kept {
            None => "discarded".into(),
            Some(Ok(path)) => format!("kept in {}", path.display()),
            Some(Err(error)) => format!("not kept: {error}"),
        };
        let mut rows = vec![
            (
                "followed",
                format!(
                    "for {} of {} s; final state: {}",
                    counts.followed_ms / 1000,
                    self.elapsed.as_secs(),
                    self.status.state
                ),
            ),
            ("transactions", transactions),
            ("writes", if kinds.is_empty() { "none".into() } else { kinds.join(", ") }),
            ("digests", digests),
            ("lag", format!("{} ms, at most {} ms", counts.lag_ms, counts.highest_lag_ms)),
            ("snapshots", counts.snapshots.to_string()),
            ("resources", usage(&self.status)),
            ("copy", format!("{size}, {fate}")),
        ];
        let checked = match self.obstacles {
            Some(_) => "checked, except for the flags of the JVMs",
            None => "only ACL schemes were checked; --peer-config checks a zoo.cfg too",
        };
        rows.push(("settings", checked.into()));
        for (key, value, why) in self.writes.needed_settings() {
            rows.push(("needs", format!("{key}={value}, for {why}")));
        }
        if counts.digests_excused > 0 {
            let text = format!(
                "{} of the leader's digests, which Apache ZooKeeper gets wrong when `/` and its children change together. \
                 The next digest agreed",
                counts.digests_excused
            );
            rows.push(("excused", text));
        }
        if let Some(charset) = self.charset {
            let text = format!(
                "the leader's JVM has no UTF-8 locale, and computes digests of paths in {charset}. The data agrees, but \
                 servers with another locale, and zkctl's, compute other digests. Start the JVMs with -Dfile.encoding=UTF-8"
            );
            rows.push(("locale", text));
        }
        rows.extend(self.not_migratable().into_iter().map(|obstacle| ("not migratable", obstacle)));
        rows.into_iter().map(|(name, value)| format!("{name:16}{value}\n")).collect()
    }
}

fn is_stdout_a_file() -> bool {
    rustix::fs::fstat(io::stdout())
        .is_ok_and(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_file())
}

/// Saves a report that may not have reached the user.
fn save(report: &str, extension: &str) {
    let name = format!("zkctl-shadow-{}.{extension}", UNIX_EPOCH.elapsed().unwrap_or_default().as_millis());
    for directory in
        [Some(PathBuf::new()), std::env::home_dir(), Some(std::env::temp_dir())].into_iter().flatten()
    {
        let path = directory.join(&name);
        if File::create_new(&path).and_then(|mut file| file.write_all(report.as_bytes())).is_ok() {
            return err(&format!("the report is saved in {}\n", path.display()));
        }
    }
}

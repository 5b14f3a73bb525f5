//! What `zkctl recover` adds to a copy from the past: a warning about the newer values that it replaces, and advice when it finds
//! nothing.

use super::progress::counted;
use super::undo::only_progress;
use zkctl_client::Stat;
use zkctl_ops::base::advice::Advice;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::Finding;
use zkctl_ops::features::Context;
use zkctl_ops::features::backup::recent::last_overwrites;
use zkctl_proto::time::time_text;

/// The state that is brought back.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    BeforeDeletion,
    /// The state at `--to-time` or `--to-zxid`.
    AtMoment,
}

/// The values that a plan replaces.
#[derive(Default)]
pub(super) struct Replaced {
    znodes: u64,
    /// How often they were written since the source's state.
    writes: u64,
    /// The newest value: its zxid, time and path.
    newest: Option<(i64, i64, String)>,
}

impl Replaced {
    pub(super) fn add(&mut self, path: &str, then: &Stat, now: &Stat) {
        // A znode that was created again counts its versions from 0.
        let earlier = if then.czxid == now.czxid { then.version } else { -1 };
        self.writes += u64::from(now.version.wrapping_sub(earlier) as u32);
        self.znodes += 1;
        self.newest = self.newest.take().max(Some((now.mzxid, now.mtime, path.into())));
    }

    /// `None` if no value is replaced, or if the plan, which has so many `actions`, only undoes the one write since the named moment.
    pub(super) fn warning(&self, recovery: Recovery, actions: u64) -> Option<Finding> {
        let (_, time, path) = self.newest.as_ref()?;
        let (since, fix) = match recovery {
            Recovery::AtMoment if self.writes <= 1 && actions == 1 => return None,
            Recovery::AtMoment => (
                "that moment",
                "to keep some of them, name a later moment or a deeper path; --only-missing keeps all current values",
            ),
            Recovery::BeforeDeletion => (
                "the deletion",
                "--only-missing keeps the current values; to undo a change that came after the deletion, use --to-time",
            ),
        };
        let (writes, znodes) = (counted(self.writes, "write"), counted(self.znodes, "znode"));
        let what = format!(
            "this discards {writes} to {znodes} since {since}; the last write was to {path} at {}",
            time_text(*time)
        );
        Some(Finding::warning(what, fix))
    }
}

/// The lines before a diff of the current and the recovered value.
pub(super) fn diff_heading(then: &Stat, now: &Stat) -> String {
    let [then, now] = [then, now].map(|stat| time_text(stat.mtime));
    format!("--- current value, written at {now}\n+++ recovered value, written at {then}\n")
}

/// Adds to the failure to read an earlier state of `top` the commands that may do what the operator wants.
pub async fn advise_recovery(context: &Context, top: &str, failure: Failure) -> Failure {
    if failure.exit != exit::FAILED {
        return failure;
    }
    let Ok(overwrites) = last_overwrites(&only_progress(context), top).await else { return failure };
    let mut advice = Advice::default();
    let mut text = String::from(match overwrites.is_empty() {
        true => {
            "with --to-time, name a moment at which the subtree had the values and children that you want back."
        }
        false => "to bring back an overwritten value, run its command:",
    });
    for (time, command) in overwrites {
        text += &format!("\n    overwritten at {time}: {}", advice.take_commands(command));
    }
    let [list, dump] = [&["recover"][..], &["txnlog", "dump", "--path", top]]
        .map(|words| advice.take_commands(Advice::pasteable(words, context.argument.as_deref())));
    text += &format!(
        "\n  `{list}` lists the recent deletions, and `{dump}` lists all changes. For a state that the hosts no longer have, \
         name a backup as the source of `zkctl data copy`"
    );
    failure.advise(advice.worded(text))
}

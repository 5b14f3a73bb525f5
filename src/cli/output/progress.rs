//! Events as they happen: a line per node that redraws itself on a terminal. A pipe gets one line per node and step.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::escape::for_terminal;
use super::plan;
use super::streams::{err, paint};
use zkctl_ops::features::Context;
use zkctl_ops::runner::event::{Event, Reporter};

/// The least time between two lines in a pipe about one node's unfinished work.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Whether plans are shown on stderr, as they always are before a question. That of a dry run is its result, on stdout.
pub(crate) fn shows_plans(dry_run: bool, quiet: bool, asks: bool) -> bool {
    !dry_run && (asks || !quiet)
}

/// Shows events on stderr.
pub(crate) struct Progress {
    pub(crate) names_inventory: bool,
    quiet: bool,
    colour: bool,
    shows_plans: bool,
    live: Option<Live>,
    log: Mutex<WorkLog>,
    /// During a prompt, the lines to print after it.
    held: Mutex<Option<Vec<String>>>,
}

/// Keeps progress off the terminal until it is dropped.
pub(super) struct Paused<'a>(&'a Progress);

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        let Paused(progress) = self;
        let held = progress.held.lock().unwrap_or_else(PoisonError::into_inner).take().unwrap_or_default();
        held.iter().for_each(|text| progress.line(text));
        if let Some(live) = &progress.live {
            live.multi.set_draw_target(ProgressDrawTarget::stderr());
        }
    }
}

struct Live {
    multi: MultiProgress,
    bars: Mutex<BTreeMap<String, ProgressBar>>,
}

/// Selects the reports of unfinished work that are printed when lines cannot be redrawn.
#[derive(Default)]
struct WorkLog {
    /// A step's own line says what is being done, and each node gets a line with its result.
    is_in_step: bool,
    /// When the last line about each node was printed.
    printed: BTreeMap<String, Instant>,
}

impl WorkLog {
    fn admits(&mut self, node: &str, now: Instant) -> bool {
        let is_recent = self.printed.get(node).is_some_and(|printed| now - *printed < LOG_INTERVAL);
        if self.is_in_step || is_recent {
            return false;
        }
        self.printed.insert(node.to_owned(), now);
        true
    }
}

impl Progress {
    pub(crate) fn new(quiet: bool, terminal: bool, colour: bool, shows_plans: bool) -> Progress {
        let live = (terminal && !quiet).then(|| Live { multi: MultiProgress::new(), bars: Mutex::default() });
        Progress {
            names_inventory: true,
            quiet,
            colour,
            shows_plans,
            live,
            log: Mutex::default(),
            held: Mutex::default(),
        }
    }

    pub(super) fn pause(&self) -> Paused<'_> {
        *self.held.lock().unwrap_or_else(PoisonError::into_inner) = Some(Vec::new());
        if let Some(live) = &self.live {
            let _ = live.multi.clear();
            live.multi.set_draw_target(ProgressDrawTarget::hidden());
        }
        Paused(self)
    }

    fn line(&self, text: &str) {
        if let Some(held) = &mut *self.held.lock().unwrap_or_else(PoisonError::into_inner) {
            return held.push(text.to_owned());
        }
        match &self.live {
            Some(live) => live.multi.suspend(|| err(&format!("{text}\n"))),
            None => err(&format!("{text}\n")),
        }
    }

    fn log(&self) -> MutexGuard<'_, WorkLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn working(&self, node: &str, text: &str) {
        let Some(live) = &self.live else {
            if self.log().admits(node, Instant::now()) {
                self.line(&format!("  {node}: {text}"));
            }
            return;
        };
        let Ok(mut bars) = live.bars.lock() else { return };
        let bar = bars.entry(node.to_owned()).or_insert_with(|| {
            let bar = live.multi.add(ProgressBar::new_spinner());
            if let Ok(style) = ProgressStyle::with_template("  {spinner} {msg}") {
                bar.set_style(style);
            }
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        });
        bar.set_message(for_terminal(&format!("{node}: {text}")));
    }

    fn ended(&self, node: &str) {
        if let Some(live) = &self.live
            && let Ok(mut bars) = live.bars.lock()
            && let Some(bar) = bars.remove(node)
        {
            bar.finish_and_clear();
        }
    }
}

impl Reporter for Progress {
    /// During a prompt the hosts are not slow; they wait for the operator.
    fn waiting(&self, text: String) {
        if self.held.lock().unwrap_or_else(PoisonError::into_inner).is_none() {
            self.report(&Event::Note(text));
        }
    }

    fn report(&self, event: &Event<'_>) {
        match event {
            // Failures, warnings and plans are printed even with `--quiet`.
            Event::Failed { node, text } => {
                self.ended(node);
                self.line(&paint(self.colour, "31", &format!("  {node}: failed: {text}")));
            }
            Event::Warning(text) => self.line(&paint(self.colour, "33", &format!("warning: {text}"))),
            Event::Plan(plan) => {
                // Without a step, what is left to do is printed later, as the command's error.
                let follows = plan.is_empty() && !plan.verdict.refuses() && !plan.later.is_empty();
                let text = plan::plan(plan, self.colour);
                if self.shows_plans && !follows && !text.is_empty() {
                    self.line(text.trim_end());
                }
            }
            _ if self.quiet => {}
            Event::Inventory { .. } if !self.names_inventory => {}
            Event::Inventory { file, why } => self.line(&format!("inventory: {file} ({why})")),
            Event::Step { number, of, text } => {
                self.log().is_in_step = true;
                self.line(&paint(self.colour, "1", &format!("[{number}/{of}] {text}")))
            }
            Event::Working { node, text } => self.working(node, text),
            Event::Done { node, text } => {
                self.ended(node);
                if !text.is_empty() {
                    self.line(&format!("  {}: {text}", paint(self.colour, "32", node)));
                }
            }
            Event::Note(text) => self.line(text),
        }
    }
}

/// The context for a command that has already named its inventory, and reads it again.
pub(crate) fn with_known_inventory(context: &Context) -> Context {
    context.reporting_only(|event| !matches!(event, Event::Inventory { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_shown_before_every_question() {
        assert!(shows_plans(false, true, true));
        assert!(shows_plans(false, false, false));
        assert!(!shows_plans(false, true, false));
        assert!(!shows_plans(true, false, true));
    }

    #[test]
    fn long_work_outside_a_step_gets_a_line_from_time_to_time() {
        let (mut log, begun) = (WorkLog::default(), Instant::now());
        let admitted =
            [0, 10, 900, 2000, 2100].map(|ms| log.admits("zk1", begun + Duration::from_millis(ms)));
        assert_eq!(admitted, [true, false, false, true, false]);
        assert!(log.admits("zk2", begun));
    }
}

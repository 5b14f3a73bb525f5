//! Printing: results go to stdout; progress, questions and errors to stderr.

pub(crate) mod escape;
pub(crate) mod full_screen;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod prompt;
pub(crate) mod status;
mod streams;
mod table;
pub(crate) mod terminal;
pub(crate) mod top;

use serde_json::{Value, json};

pub(crate) use streams::{
    Lines, can_redraw, err, final_code, json_text, on_lost_output, out, paint, print_json, refuse, relay_err,
    try_out,
};
pub(crate) use table::table;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::NodeReply;

/// The output format and what the terminal can show.
#[derive(Clone, Copy)]
pub(crate) struct Screen {
    pub(crate) json: bool,
    pub(crate) colour_out: bool,
    pub(crate) colour_err: bool,
    /// Whether lines on stderr can be redrawn.
    pub(crate) terminal_err: bool,
}

impl Screen {
    /// Prints a failure on stderr, and as JSON on stdout if that is the format. Returns its exit code.
    pub(crate) fn fail(self, failure: &Failure) -> u8 {
        if self.json {
            print_json(&failure_json(failure));
        }
        self.print_error(failure)
    }

    /// Prints a failure on stderr. Returns its exit code.
    pub(crate) fn print_error(self, failure: &Failure) -> u8 {
        err(&format!("{} {failure}\n", paint(self.colour_err, "31", "error:")));
        failure.exit
    }
}

/// The whole JSON output of a command that failed.
pub(crate) fn failure_json(failure: &Failure) -> Value {
    json!({ "schema": 1, "error": error_json(failure) })
}

/// The value of the key `error`.
pub(crate) fn error_json(failure: &Failure) -> Value {
    let at = failure.at.as_ref();
    json!({
        "exit": failure.exit,
        "what": failure.what,
        "node": at.map(|(node, _)| node),
        "host": at.map(|(_, host)| host),
        "step": failure.step,
        "answer": failure.answer,
        "log": failure.log,
        "state": failure.state,
        "next": failure.next,
    })
}

/// Prints which nodes did not answer. Returns the exit code for that.
pub(crate) fn missing<T>(said: &[NodeReply<T>]) -> u8 {
    let failed = said.iter().filter_map(|said| Some((&said.node, said.result.as_ref().err()?)));
    failed.fold(0, |_, (node, why)| {
        err(&format!("{node}: {why}\n"));
        exit::PARTIAL
    })
}

//! The subcommands of `zkctl data` that change nothing.

use std::io::{self, IsTerminal as _, Write};

use super::sources::{Common, Sides};
use crate::cli::commands::prelude::*;
use crate::cli::commands::snapshot::describe;
use crate::cli::output::try_out;
use zkctl_client::subtree::Detail;
use zkctl_data::{Filter, Location};
use zkctl_ops::runner::event::Event;

pub(super) const EVERYTHING: Detail = Detail { data: true, acl: true };

/// At a terminal, `du` shows only so many of the largest subtrees.
const ROWS_AT_TERMINAL: usize = 40;

/// Standard output for an export, which escapes control characters itself. It remembers that its reader has gone, as after `head`.
#[derive(Default)]
struct Pipe {
    is_closed: bool,
}

impl Pipe {
    fn noting<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        result.inspect_err(|error| self.is_closed |= error.kind() == io::ErrorKind::BrokenPipe)
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.noting(io::stdout().write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.noting(io::stdout().flush())
    }
}

/// The lines of a value's diff, indented below its znode.
pub(super) fn indented(diff: &str) -> String {
    diff.lines().map(|line| format!("    {line}\n")).collect()
}

pub(super) fn du(cli: &Invocation, sides: &Sides, depth: usize, max_buffer: u64) -> u8 {
    sides.run(cli, Detail::default(), async |opener| {
        let mut usage = zkctl_data::du(&mut opener.source(0).await?, depth, max_buffer as usize).await?;
        if cli.screen.json {
            let mut all = usage.json();
            all["schema"] = 1.into();
            print_json(&all);
        } else {
            let all = usage.subtrees.len();
            usage.subtrees.truncate(if io::stdout().is_terminal() { ROWS_AT_TERMINAL } else { all });
            out(&usage.table());
            if let more @ 1.. = all - usage.subtrees.len() {
                out(&format!(
                    "and {}; `| less` shows all\n",
                    zkctl_data::counted(more as u64, "smaller subtree")
                ));
            }
        }
        Ok(0)
    })
}

pub(super) fn find(cli: &Invocation, sides: &Sides, filter: &Filter) -> u8 {
    sides.run(cli, filter.detail(), async |opener| {
        let mut source = opener.source(0).await?;
        let found = zkctl_data::find(&mut source, filter, |path, znode| {
            if !cli.screen.json {
                return try_out(&format!("{path}\n")).is_ok();
            }
            let stat = &znode.stat;
            let owner = format!("{:#x}", stat.ephemeral_owner);
            let line = json!({ "schema": 1, "path": path, "data_length": stat.data_length, "mtime": stat.mtime, "ephemeral_owner": owner });
            try_out(&format!("{line}\n")).is_ok()
        });
        found.await.map(|()| 0)
    })
}

pub(super) fn export(
    cli: &Invocation,
    common: &Common,
    source: Location,
    to: Option<&Path>,
) -> Result<u8, Failure> {
    let to = to.filter(|file| file.as_os_str() != "-");
    if cli.screen.json && to.is_none() {
        return Err(Failure::new(
            exit::USAGE,
            "an export is not JSON; leave out `-o json`, or name a file with --to",
        ));
    }
    Ok(Sides::to_read(cli, common, &[source], &[])?.run(cli, EVERYTHING, async |opener| {
        let (context, mut source) = (opener.reading.context, opener.source(0).await?);
        let Some(file) = to else {
            let mut pipe = Pipe::default();
            let exported = zkctl_data::export(context, &mut source, &mut pipe, "standard output").await;
            return if pipe.is_closed { Ok(0) } else { exported.map(|_| 0) };
        };
        let znodes = zkctl_data::export_to(context, &mut source, file).await?;
        if cli.screen.json {
            print_json(&json!({ "schema": 1, "file": file, "znodes": znodes, "skipped": source.skipped }));
        } else {
            let text = format!("wrote {} to {}", zkctl_data::counted(znodes, "znode"), file.display());
            context.reporter.report(&Event::Note(text));
        }
        Ok(0)
    }))
}

/// As with diff(1), the exit code 1 means only that there are differences.
pub(super) fn as_trouble(mut failure: Failure) -> Failure {
    failure.exit = failure.exit.max(exit::USAGE);
    failure
}

pub(super) fn diff(cli: &Invocation, sides: &Sides, all: bool, shows_values: bool) -> u8 {
    sides.run(cli, EVERYTHING, async |opener| {
        let (mut paths, mut differs) = (Vec::new(), false);
        let [mut first, mut second] = opener.pair().await.map_err(as_trouble)?;
        let compared = zkctl_data::diff(opener.reading.context, [&mut first, &mut second], all, |path, difference, [a, b]| {
            let (mut line, mut value) = describe(path, difference, "mode");
            if shows_values {
                let diff = zkctl_data::value_diff(a, b);
                line += &indented(&diff);
                value["diff"] = diff.into();
            }
            differs = true;
            paths.extend(cli.screen.json.then_some(value));
            cli.screen.json || try_out(&line).is_ok()
        });
        compared.await.map_err(as_trouble)?;
        if cli.screen.json {
            print_json(&json!({ "schema": 1, "paths": paths, "skipped": ([first.skipped, second.skipped].concat()) }));
        }
        Ok(u8::from(differs))
    })
}

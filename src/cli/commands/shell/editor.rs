//! The interactive shell. The line editor has a thread of its own, so that the session stays alive and watch events are
//! printed while the user types.

use std::borrow::Cow;
use std::path::PathBuf;
use std::time::Duration;

use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, ExternalPrinter, Helper};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::cli::output::escape::for_terminal;
use crate::cli::output::{err, out};
use zkctl_client::Client;
use zkctl_client::shell::complete::{self, Candidates};
use zkctl_client::shell::{Next, Shell};

/// How long a prompt waits for the first connection, and completion for an answer.
const PROMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Lines kept in the history file.
const HISTORY: usize = 1000;

/// Runs until the user leaves.
pub(super) async fn run(mut shell: Shell) -> u8 {
    let opened = editor(&shell).and_then(|mut editor| Ok((editor.create_external_printer()?, editor)));
    let (events, editor) = match opened {
        Ok((printer, editor)) => (print_above_prompt(printer), editor),
        Err(error) => {
            err(&format!("this terminal cannot be used: {error}\n"));
            return 1;
        }
    };
    let (prompts, asked) = std::sync::mpsc::channel::<String>();
    let (lines_in, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || read_lines(editor, &asked, &lines_in));

    out("`help` lists the commands, Tab completes, Ctrl-D leaves\n");
    match timeout(PROMPT_TIMEOUT, shell.next_event()).await {
        Ok(text) => out(&text.unwrap_or_default()),
        Err(_) => out(&shell.trouble().map_or(String::new(), |why| format!("{why}; trying again\n"))),
    }
    loop {
        if prompts.send(shell.prompt()).is_err() {
            return 1;
        }
        let input = loop {
            tokio::select! {
                input = lines.recv() => break input.unwrap_or(Err(ReadlineError::Eof)),
                text = shell.next_event() => if let Some(text) = text {
                    // Fails only when the editor is gone, and then the loop ends.
                    let _ = events.send(text);
                },
            }
        };
        match input {
            // Ctrl-C at the prompt.
            Err(ReadlineError::Interrupted) => {}
            // Ctrl-D, or the terminal was closed.
            Err(_) => {
                shell.end().await;
                return 0;
            }
            Ok(text) => {
                // Several lines may have been pasted at once.
                for line in text.lines() {
                    let next = tokio::select! {
                        next = shell.line(line) => next,
                        _ = tokio::signal::ctrl_c() => {
                            err("stopped waiting; if the command was a write, it may or may not have been carried out\n");
                            break;
                        }
                    };
                    if let Next::Leave(_) = next {
                        return 0;
                    }
                }
            }
        }
    }
}

/// Prints texts above the prompt and keeps the typed line. The editor takes a text only while it reads a line, not while it
/// completes one, so a thread of its own waits for that.
fn print_above_prompt(mut printer: impl ExternalPrinter + Send + 'static) -> std::sync::mpsc::Sender<String> {
    let (texts, received) = std::sync::mpsc::channel::<String>();
    std::thread::spawn(move || {
        for text in received {
            if printer.print(for_terminal(&text)).is_err() {
                out(&text);
            }
        }
    });
    texts
}

fn read_lines(
    mut editor: Editor<Help, FileHistory>,
    prompts: &std::sync::mpsc::Receiver<String>,
    lines: &mpsc::Sender<rustyline::Result<String>>,
) {
    let file = history_file();
    if let Some(file) = &file {
        // The file does not exist before the first line is saved.
        let _ = editor.load_history(file);
    }
    while let Ok(prompt) = prompts.recv() {
        let input = editor.readline(&prompt);
        if let Ok(line) = &input {
            // `addauth` holds a password. Several lines may have been pasted at once.
            let is_secret = line.lines().any(|line| line.trim_start().starts_with("addauth"));
            if !is_secret && editor.add_history_entry(line).is_ok() {
                let _ = file.as_ref().map(|file| editor.append_history(file));
            }
        }
        if lines.blocking_send(input).is_err() {
            return;
        }
    }
}

/// `$XDG_STATE_HOME/zkctl/shell-history`. Creates the directory.
fn history_file() -> Option<PathBuf> {
    let directory = zkctl_data::state_dir().ok()?;
    std::fs::create_dir_all(&directory).ok()?;
    Some(directory.join("shell-history"))
}

fn editor(shell: &Shell) -> rustyline::Result<Editor<Help, FileHistory>> {
    let config = Config::builder()
        .max_history_size(HISTORY)?
        .history_ignore_space(true)
        .completion_type(CompletionType::List)
        .build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(Help { client: shell.client(), runtime: Handle::current() }));
    Ok(editor)
}

/// Completes and hints while a line is typed.
struct Help {
    client: watch::Receiver<Option<Client>>,
    runtime: Handle,
}

impl Help {
    fn children(&self, parent: &str) -> Vec<String> {
        let Some(client) = self.client.borrow().clone() else { return Vec::new() };
        let asked = self.runtime.block_on(async { timeout(PROMPT_TIMEOUT, client.children(parent)).await });
        let mut names = asked.ok().and_then(Result::ok).unwrap_or_default();
        // The editor would print them as they are.
        names.retain(|name| for_terminal(name) == *name);
        names
    }
}

impl Completer for Help {
    type Candidate = Pair;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let (start, wanted) = complete::wanted(&line[..pos]);
        let words = match wanted {
            Candidates::Words(words) => words,
            Candidates::Child { parent, prefix } => {
                let mut paths = complete::paths(&parent, &prefix, &self.children(&parent));
                // The path is complete: offer its children next. Several stand beside the path itself, or the editor would
                // insert their common beginning, which ends with a slash and is no path.
                if let [only] = paths.as_slice()
                    && *only == line[start..pos]
                {
                    let children = complete::paths(only, "", &self.children(only));
                    if children.len() == 1 {
                        paths.clear();
                    }
                    paths.extend(children);
                }
                paths
            }
        };
        let pair = |word: String| Pair { display: word.trim_end().to_owned(), replacement: word };
        Ok((start, words.into_iter().map(pair).collect()))
    }
}

/// Usage of a command, shown after the cursor. No key inserts it.
struct Usage(&'static str);

impl Hint for Usage {
    fn display(&self) -> &str {
        self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Hinter for Help {
    type Hint = Usage;

    fn hint(&self, line: &str, pos: usize, _: &Context<'_>) -> Option<Usage> {
        if pos == line.len() { complete::hint(line).map(Usage) } else { None }
    }
}

impl Highlighter for Help {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        format!("\x1b[2m{hint}\x1b[0m").into()
    }
}

impl Validator for Help {}

impl Helper for Help {}

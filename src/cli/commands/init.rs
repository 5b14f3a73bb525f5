//! `zkctl init`: writes a new inventory, from flags and from answers at the terminal.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

use dialoguer::{Confirm, Input};

use super::prelude::*;
use crate::cli::output::prompt::Prompt;
use zkctl_ops::inventory::{Draft, refuse_host, refuse_name, refuse_path, refuse_user};

/// Write a new inventory
#[derive(Parser)]
#[command(name = "init", args = ignores(&["quiet", "color"]))]
#[command(after_help = "\
Examples
  zkctl init --local
  zkctl init
  zkctl init prod --hosts zk1.example,zk2.example,zk3.example --user root

At a terminal it asks for what the flags do not say, except with --local. The
file is inventories/NAME.yaml unless -i names another. An existing file is not
changed.")]
pub(super) struct Init {
    /// The ensemble's name, such as prod
    #[arg(value_name = "NAME", value_parser = name)]
    cluster: Option<String>,
    /// The hosts, as ssh reaches them; none for three servers on this machine
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 1.., value_parser = host)]
    hosts: Vec<String>,
    /// Three servers on this machine, without ssh; NAME is local by default
    #[arg(long, conflicts_with_all = ["hosts", "user", "sudo"])]
    local: bool,
    /// The login name on the hosts; that of your ssh configuration by default
    #[arg(long, value_parser = user)]
    user: Option<String>,
    /// Run commands on the hosts with sudo
    #[arg(long)]
    sudo: bool,
    /// The directory on the hosts that holds everything; /data/server by default
    #[arg(long, value_name = "DIR")]
    base: Option<String>,
}

pub(super) fn name(text: &str) -> Result<String, String> {
    refuse_name(text).map(|()| text.to_owned())
}

pub(super) fn user(text: &str) -> Result<String, String> {
    refuse_user(text).map(|()| text.to_owned())
}

pub(super) fn host(text: &str) -> Result<String, String> {
    refuse_host(text).map(|()| text.to_owned())
}

impl Run for Init {
    fn run(self, cli: Invocation) -> u8 {
        let mut draft = match draft(&self, Prompt::can_ask(cli.globals.yes) && !self.local) {
            Ok(draft) => draft,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                return refuse(exit::INTERRUPTED, "interrupted; nothing was written");
            }
            Err(error) => return refuse(exit::USAGE, &error.to_string()),
        };
        let file = cli.globals.inventory.unwrap_or_else(|| default_file(&draft.cluster));
        if file == Path::new("-") {
            return refuse(exit::USAGE, "init writes a file, not standard output; name one with -i FILE");
        }
        // The default, `../.zkctl`, lies outside the project if the file is not in `inventories`.
        if draft.hosts.is_empty() && !is_in_inventories(&file) {
            draft.base.get_or_insert_with(|| format!(".zkctl/{}", draft.cluster));
        }
        let text = match draft.text(&file) {
            Ok(text) => text,
            Err(error) => {
                let why = format!("nothing was written, because this would be wrong:\n{error}");
                return refuse(exit::INVALID, &why);
            }
        };
        if let Err(error) = write_new(&file, &text, false) {
            let why = match error.kind() {
                io::ErrorKind::AlreadyExists => {
                    "it exists; name another file with -i, or remove it".to_owned()
                }
                _ => error.to_string(),
            };
            return refuse(exit::FAILED, &format!("{} was not written: {why}", file.display()));
        }
        let shown = file.to_string_lossy();
        let word = shell_words::quote(&shown);
        if cli.screen.json {
            let written = json!({ "schema": 1, "file": shown, "cluster": draft.cluster });
            out(&format!("{written}\n"));
        } else if draft.hosts.is_empty() {
            out(&format!("wrote {shown}\nnext: zkctl deploy {word}, then zkctl status\n"));
        } else {
            out(&format!("wrote {shown}\nnext: zkctl check {word}, then zkctl deploy {word}\n"));
        }
        0
    }
}

/// `inventories/CLUSTER.yaml`, or only the file's name if the current directory is `inventories`.
fn default_file(cluster: &str) -> PathBuf {
    let file = PathBuf::from(format!("{cluster}.yaml"));
    if is_in_inventories(&file) { file } else { Path::new("inventories").join(file) }
}

fn is_in_inventories(file: &Path) -> bool {
    std::path::absolute(file).is_ok_and(|file| file.parent().is_some_and(|dir| dir.ends_with("inventories")))
}

/// The values of the flags, completed at the terminal if `ask` is set.
fn draft(wanted: &Init, ask: bool) -> io::Result<Draft> {
    let mut draft = Draft {
        cluster: wanted.cluster.clone().or(wanted.local.then(|| "local".into())).unwrap_or_default(),
        hosts: wanted.hosts.clone(),
        user: wanted.user.clone(),
        sudo: wanted.sudo,
        base: wanted.base.clone(),
    };
    if ask {
        ask_for_the_rest(wanted, &mut draft)?;
    }
    if draft.cluster.is_empty() {
        return Err(io::Error::other("the ensemble needs a name: zkctl init NAME --hosts HOST,HOST,HOST"));
    }
    if draft.hosts.is_empty() && !wanted.local && !ask {
        let text =
            "where shall it run? Give --hosts HOST,HOST,HOST, or --local for three servers on this machine";
        return Err(io::Error::other(text));
    }
    Ok(draft)
}

/// Asks for what the flags do not say.
fn ask_for_the_rest(wanted: &Init, draft: &mut Draft) -> io::Result<()> {
    if wanted.cluster.is_none() {
        let input = Input::<String>::new().with_prompt("Name of the ensemble").default("prod".into());
        draft.cluster = answer(input.validate_with(|text: &String| refuse_name(text)).interact_text())?;
    }
    if !wanted.hosts.is_empty() {
        return Ok(());
    }
    let hosts = Input::<String>::new()
        .with_prompt("Hosts, as ssh reaches them (empty: three servers on this machine)")
        .allow_empty(true)
        .validate_with(|text: &String| words(text).try_for_each(refuse_host));
    draft.hosts = words(&answer(hosts.interact_text())?).map(str::to_owned).collect();
    if draft.hosts.is_empty() {
        return Ok(());
    }
    if wanted.user.is_none() {
        let input =
            Input::<String>::new().with_prompt("Login name there (empty: as your ssh configuration says)");
        let input = input.allow_empty(true).validate_with(|text: &String| match text.trim() {
            "" => Ok(()),
            user => refuse_user(user),
        });
        draft.user = Some(answer(input.interact_text())?.trim().to_owned()).filter(|u| !u.is_empty());
    }
    if !wanted.sudo && draft.user.as_deref() != Some("root") {
        let question = Confirm::new().with_prompt("Does it need sudo to become root?").default(false);
        draft.sudo = answer(question.wait_for_newline(true).interact())?;
    }
    if wanted.base.is_none() {
        let input = Input::<String>::new().with_prompt("Directory there that holds everything");
        let input = input.default("/data/server".into()).validate_with(|text: &String| refuse_path(text));
        draft.base = Some(answer(input.interact_text())?);
    }
    Ok(())
}

fn answer<T>(given: dialoguer::Result<T>) -> io::Result<T> {
    given.map_err(|dialoguer::Error::IO(error)| error)
}

/// Hosts are separated by blanks or commas.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', ',', '\t']).filter(|word| !word.is_empty())
}

/// Writes a file that must not exist yet. If it is `secret`, only its owner can read it.
pub(super) fn write_new(file: &Path, text: &str, secret: bool) -> io::Result<()> {
    if let Some(parent) = file.parent() {
        let blocked =
            |error| io::Error::other(format!("cannot create the directory {}: {error}", parent.display()));
        std::fs::create_dir_all(parent).map_err(blocked)?;
    }
    let mode = if secret { 0o600 } else { 0o666 };
    OpenOptions::new().write(true).create_new(true).mode(mode).open(file)?.write_all(text.as_bytes())
}

//! `zkctl init` and `zkctl schema`: a new inventory, and the JSON schema of all.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use dialoguer::{Confirm, Input};
use serde_json::json;

use super::prompt::Prompt;
use super::{out, refuse};
use zkctl_ops::failure::exit;
use zkctl_ops::inventory::{Draft, SCHEMA, refuse_host, refuse_name, refuse_path, refuse_user};

/// `init`.
#[derive(Debug, Args)]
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
    /// The login name on the hosts; that of your ssh configuration unless given
    #[arg(long, value_parser = user)]
    user: Option<String>,
    /// Run commands on the hosts with sudo
    #[arg(long)]
    sudo: bool,
    /// The directory on the hosts that holds everything; /data/server unless given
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

/// Writes a new inventory; answers the exit code.
pub(super) fn init(wanted: &Init, file: Option<&Path>, yes: bool, json: bool) -> u8 {
    let mut draft = match draft(wanted, Prompt::can_ask(yes) && !wanted.local) {
        Ok(draft) => draft,
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {
            return refuse(exit::INTERRUPTED, "interrupted; nothing was written");
        }
        Err(error) => return refuse(exit::USAGE, &error.to_string()),
    };
    let file =
        file.map_or_else(|| PathBuf::from(format!("inventories/{}.yaml", draft.cluster)), Path::to_owned);
    // The default, `../.zkctl`, lies outside the project if the file is not in `inventories`.
    if draft.hosts.is_empty() && !file.parent().is_some_and(|dir| dir.ends_with("inventories")) {
        draft.base.get_or_insert_with(|| format!(".zkctl/{}", draft.cluster));
    }
    let text = match draft.text(&file) {
        Ok(text) => text,
        Err(error) => {
            return refuse(
                exit::INVALID,
                &format!("nothing was written, because this would be wrong:\n{error}"),
            );
        }
    };
    if let Err(error) = write_new(&file, &text, false) {
        let why = match error.kind() {
            io::ErrorKind::AlreadyExists => "it exists; name another file with -i, or remove it".to_owned(),
            _ => error.to_string(),
        };
        return refuse(exit::FAILED, &format!("{} was not written: {why}", file.display()));
    }
    let shown = file.display();
    if json {
        out(&format!("{}\n", json!({ "schema": 1, "file": shown.to_string(), "cluster": draft.cluster })));
    } else if draft.hosts.is_empty() {
        out(&format!("wrote {shown}\nnext: zkctl deploy {shown}, then zkctl status\n"));
    } else {
        out(&format!("wrote {shown}\nnext: zkctl check {shown}, then zkctl deploy {shown}\n"));
    }
    0
}

/// Prints the JSON schema of inventories.
pub(super) fn schema() -> u8 {
    out(SCHEMA);
    0
}

/// What the flags say, and at a terminal what the operator answers to the rest.
fn draft(wanted: &Init, ask: bool) -> io::Result<Draft> {
    let mut draft = Draft {
        cluster: wanted.cluster.clone().or(wanted.local.then(|| "local".into())).unwrap_or_default(),
        hosts: wanted.hosts.clone(),
        user: wanted.user.clone(),
        sudo: wanted.sudo,
        base: wanted.base.clone(),
    };
    if ask {
        complete(wanted, &mut draft)?;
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
fn complete(wanted: &Init, draft: &mut Draft) -> io::Result<()> {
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

/// Writes a file that must not exist yet. One with secrets can be read by its owner only.
pub(super) fn write_new(file: &Path, text: &str, secret: bool) -> io::Result<()> {
    if let Some(parent) = file.parent() {
        std::fs::create_dir_all(parent)?;
    }
    let mode = if secret { 0o600 } else { 0o666 };
    OpenOptions::new().write(true).create_new(true).mode(mode).open(file)?.write_all(text.as_bytes())
}

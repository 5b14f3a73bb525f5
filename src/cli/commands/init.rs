//! `zkctl init`: writes a new inventory, from flags and from answers at the terminal.

use std::io;

use dialoguer::{Confirm, Input};

use super::prelude::*;
use crate::cli::output::prompt::Prompt;
use zkctl_ops::base::durable::{self, Access};
use zkctl_ops::base::planted;
use zkctl_ops::inventory::{
    Draft, DraftOptions, ansible, refuse_host, refuse_name, refuse_path, refuse_user,
};

/// Write a new inventory
#[derive(Parser)]
#[command(name = "init", args = ignores(&["quiet", "color"]))]
#[command(after_help = "\
Examples
  zkctl init demo --local
  zkctl init
  zkctl init prod --hosts zk1.example,zk2.example,zk3.example --user root --safe
  zkctl init prod --ansible hosts.ini --group zookeeper

In a terminal, the command prompts for values that you did not pass as flags. It
also offers the settings of --safe, unless you pass --local or --yes. The file
is inventories/NAME.yaml unless -i names another. An existing file is not
changed.")]
pub(super) struct Init {
    /// The ensemble's name, such as prod
    #[arg(value_name = "NAME", value_parser = name)]
    cluster: Option<String>,
    /// The ssh addresses of the hosts; omit this option to run three servers on this machine
    #[arg(long, value_name = "HOST", value_delimiter = ',', num_args = 1.., value_parser = host)]
    hosts: Vec<String>,
    /// Take the hosts and their ssh settings from this Ansible inventory
    #[arg(long, value_name = "PATH", conflicts_with_all = ["hosts", "local"])]
    ansible: Option<PathBuf>,
    /// The group in the Ansible inventory; zookeeper by default
    #[arg(long, value_name = "GROUP", requires = "ansible")]
    group: Option<String>,
    /// Three servers on this machine, without ssh; NAME is local by default
    #[arg(long, conflicts_with_all = ["hosts", "user", "sudo"])]
    local: bool,
    /// The login name on the hosts; by default the user in your ssh configuration
    #[arg(long, value_parser = user)]
    user: Option<String>,
    /// Run commands on the hosts with sudo
    #[arg(long)]
    sudo: bool,
    /// The base directory on the hosts; /data/server by default
    #[arg(long, value_name = "DIR")]
    base: Option<String>,
    /// Enable TLS with `tls: auto`. If root or sudo is available, also run the servers as the user zookeeper
    #[arg(long)]
    safe: bool,
    /// Run the servers as this user, which deploy creates
    #[arg(long, value_name = "USER", value_parser = name, conflicts_with = "local")]
    service_user: Option<String>,
}

/// The service user that is proposed.
const SERVICE_USER: &str = "zookeeper";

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
        let ask = Prompt::can_ask(cli.globals.yes) && !self.local;
        let mut options = DraftOptions::default();
        let answers = draft(&self, ask, &mut options)
            .and_then(|draft| safe_defaults(&self, ask, &draft, &mut options).map(|()| draft));
        let mut draft = match answers {
            Ok(draft) => draft,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                return refuse(exit::INTERRUPTED, "interrupted; nothing was written");
            }
            Err(error) => return refuse(exit::USAGE, &error.to_string()),
        };
        let is_named = cli.globals.inventory.is_some();
        let file = cli.globals.inventory.unwrap_or_else(|| default_file(&draft.cluster));
        if file == Path::new("-") {
            return refuse(exit::USAGE, "init cannot write to standard output; name a file with -i FILE");
        }
        // The default, `../.zkctl`, lies outside the project if the file is not in `inventories`.
        if draft.hosts.is_empty() && !is_in_inventories(&file) {
            draft.base.get_or_insert_with(|| format!(".zkctl/{}", draft.cluster));
        }
        let text = match draft.text(&file, &options) {
            Ok(text) => text,
            Err(error) => {
                let why = format!("nothing was written, because the inventory would be invalid:\n{error}");
                return refuse(exit::INVALID, &why);
            }
        };
        let checked = if is_named { Ok(()) } else { refuse_planted(&file) };
        if let Err(error) = checked.and_then(|()| write_new(&file, &text, false)) {
            let why = match error.kind() {
                io::ErrorKind::AlreadyExists => {
                    "the file already exists; remove it, or name another file with -i".to_owned()
                }
                _ => error.to_string(),
            };
            return refuse(exit::FAILED, &format!("{} was not written: {why}", file.display()));
        }
        report(cli.screen.json, &draft, &file);
        0
    }
}

fn report(as_json: bool, draft: &Draft, file: &Path) {
    let shown = file.to_string_lossy();
    let word = shell_words::quote(&shown);
    if as_json {
        let written = json!({ "schema": 1, "file": shown, "cluster": draft.cluster });
        return out(&format!("{written}\n"));
    }
    out(&format!("wrote {shown}\n"));
    if draft.hosts.is_empty() {
        out(&format!("next: zkctl deploy {word}, then zkctl status\n"));
    } else {
        out(&format!("next: zkctl check {word}, then zkctl deploy {word}\n"));
    }
}

/// Sets the service user and TLS: by the flags, or else by the answers if `ask` is set.
fn safe_defaults(wanted: &Init, ask: bool, draft: &Draft, options: &mut DraftOptions) -> io::Result<()> {
    let agrees = |question: String| match (wanted.safe, ask) {
        (false, true) => {
            answer(Confirm::new().with_prompt(question).default(true).wait_for_newline(true).interact())
        }
        (safe, _) => Ok(safe),
    };
    options.service_user = wanted.service_user.clone();
    if options.service_user.is_none() && (wanted.safe || ask) && !draft.hosts.is_empty() {
        if !has_root(draft, options) {
            err(
                "note: creating a service user requires root or sudo, so the servers run as the login user\n",
            );
        } else if agrees(format!("Run the servers as the user {SERVICE_USER}, which deploy creates?"))? {
            options.service_user = Some(SERVICE_USER.into());
        }
    }
    options.has_tls = agrees("Encrypt connections with TLS, with a CA that deploy creates?".into())?;
    Ok(())
}

/// Whether commands run as root on every host.
fn has_root(draft: &Draft, options: &DraftOptions) -> bool {
    draft.hosts.iter().enumerate().all(|(i, host)| {
        let login = options.logins.get(i).cloned().unwrap_or_default();
        let in_host = host.trim_start_matches("ssh://").rsplit_once('@').map(|(user, _)| user.to_owned());
        let user = || in_host.or(login.user).or(draft.user.clone()).or_else(|| configured_user(host));
        draft.sudo || login.sudo || user().as_deref() == Some("root")
    })
}

/// The login name that the user's ssh configuration gives a host. ssh does not connect for this.
fn configured_user(host: &str) -> Option<String> {
    let output = std::process::Command::new("ssh").args(["-G", "--", host]).output().ok()?;
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .find_map(|line| line.strip_prefix("user "))
        .map(str::to_owned)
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
fn draft(wanted: &Init, ask: bool, options: &mut DraftOptions) -> io::Result<Draft> {
    let mut draft = Draft {
        cluster: wanted.cluster.clone().or(wanted.local.then(|| "local".into())).unwrap_or_default(),
        hosts: wanted.hosts.clone(),
        user: wanted.user.clone(),
        sudo: wanted.sudo,
        base: wanted.base.clone(),
    };
    if let Some(source) = &wanted.ansible {
        let (group, user) = (wanted.group.as_deref(), wanted.user.as_deref());
        let found = ansible::ask_or_read_group(source, group, &std::env::current_dir()?, user)
            .map_err(io::Error::other)?;
        found.warnings.iter().for_each(|warning| err(&format!("warning: {warning}\n")));
        (draft.hosts, options.logins) = (found.hosts, found.logins);
    }
    if ask {
        ask_for_the_rest(wanted, &mut draft)?;
    }
    if draft.cluster.is_empty() {
        return Err(io::Error::other("the ensemble needs a name: zkctl init NAME --hosts HOST,HOST,HOST"));
    }
    if draft.hosts.is_empty() && !wanted.local && !ask {
        let text = "the ensemble needs hosts. Give --hosts HOST,HOST,HOST, or --local for three servers on this machine";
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
    if !draft.hosts.is_empty() {
        return Ok(());
    }
    let hosts = Input::<String>::new()
        .with_prompt("Hosts to connect to with ssh (empty: three servers on this machine)")
        .allow_empty(true)
        .validate_with(|text: &String| words(text).try_for_each(refuse_host));
    draft.hosts = words(&answer(hosts.interact_text())?).map(str::to_owned).collect();
    if draft.hosts.is_empty() {
        return Ok(());
    }
    if wanted.user.is_none() {
        let input = Input::<String>::new()
            .with_prompt("Login name on the hosts (empty: as your ssh configuration says)");
        let input = input.allow_empty(true).validate_with(|text: &String| match text.trim() {
            "" => Ok(()),
            user => refuse_user(user),
        });
        draft.user = Some(answer(input.interact_text())?.trim().to_owned()).filter(|u| !u.is_empty());
    }
    if !wanted.sudo && draft.user.as_deref() != Some("root") {
        let question = Confirm::new().with_prompt("Does that user need sudo to become root?").default(false);
        draft.sudo = answer(question.wait_for_newline(true).interact())?;
    }
    if wanted.base.is_none() {
        let input = Input::<String>::new().with_prompt("Base directory on the hosts");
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

/// Fails if another user could replace a new inventory at this default path.
pub(super) fn refuse_planted(file: &Path) -> io::Result<()> {
    match planted::on_path(Path::new("."), file) {
        Some(planted) => Err(io::Error::other(format!("{planted}; work in a directory of your own"))),
        None => Ok(()),
    }
}

/// Writes a file that must not exist yet. If it is `secret`, only its owner can read it.
pub(super) fn write_new(file: &Path, text: &str, secret: bool) -> io::Result<()> {
    if let Some(parent) = file.parent() {
        let blocked =
            |error| io::Error::other(format!("cannot create the directory {}: {error}", parent.display()));
        std::fs::create_dir_all(parent).map_err(blocked)?;
    }
    durable::create(file, text, if secret { Access::PRIVATE } else { Access::Default })
}

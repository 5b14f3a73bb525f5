//! The private directory, configuration file and arguments of a login. The file includes the user's own, and applies the
//! inventory's options to jump hosts, which command-line options do not reach.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use uzers::os::unix::UserExt as _;

use super::client::SshClient;
use super::ssh_includes::{Copies, SYSTEM_DIR};
use crate::inventory::{HostKeys, Ssh};

/// Maximum length of the directory that holds the private ones. A Unix socket path has at most 104 bytes, and ssh adds a suffix.
const BASE_MAX: usize = 40;
const PREFIX: &str = "zkctl-ssh-";

/// For every ssh of a login, whatever the user's files say. `ConnectTimeout` would include the time at a prompt; zkctl has its
/// own timeouts. A jump host may use the user's master connection, but must not become one that other logins depend on.
const ALWAYS: &str = "  ConnectTimeout 3600\n  ControlMaster no\n  PermitLocalCommand no\n  ClearAllForwardings yes\n  \
    ForwardAgent no\n  ForwardX11 no\n  RequestTTY no\n  VisualHostKey no\n";

/// The host, or a jump host of the inventory.
pub(super) struct Hop {
    /// As the inventory and `Host` lines name it.
    name: String,
    /// After `HostName`.
    pub(super) host: String,
    pub(super) user: String,
    /// Its ProxyJump or ProxyCommand.
    pub(super) proxy: Option<Proxy>,
    /// `None` if ssh asks about an unknown key. Without a terminal, `BatchMode` makes it refuse the host.
    policy: Option<HostKeys>,
    /// Whether an ssh without `accept-new` has found it unknown, so that the next attempt may record its key.
    is_new: bool,
}

pub(super) enum Proxy {
    Jump(String),
    Command(String),
}

/// The settings of one login.
pub(super) struct Settings<'a> {
    ssh: &'a Ssh,
    pub(super) host: Hop,
    jumps: Vec<Hop>,
    has_accept_new: bool,
    can_ask: bool,
}

impl<'a> Settings<'a> {
    /// Asks ssh what the user's configuration says about the host and its jump hosts.
    pub(super) async fn of(client: &SshClient, host: &str, ssh: &'a Ssh) -> Result<Settings<'a>, String> {
        let dir = private_dir()?;
        let config = write(dir.path(), &(user_stanzas(host, ssh) + &includes(ssh, dir.path())?))?;
        let arguments = destination(host, ssh);
        let probe = async || {
            let arguments = ["-o", "StrictHostKeyChecking=accept-new", "host"].map(OsString::from);
            Ok::<_, String>(dump(Path::new("/dev/null"), &arguments).await?.status.success())
        };
        let (host, &has_accept_new) = tokio::try_join!(
            Hop::resolve(client, ssh, &config, host, &arguments),
            client.memory.has_accept_new.get_or_try_init(probe)
        )?;
        let mut jumps = Vec::new();
        for jump in &ssh.jump {
            let (user, name, port) = parts(jump);
            let mut arguments: Vec<OsString> = Vec::new();
            let user = user.filter(|user| fits_command_line(user));
            arguments.extend(user.into_iter().flat_map(|user| ["-l".into(), user.into()]));
            arguments.extend(port.into_iter().flat_map(|port| ["-p".into(), port.into()]));
            arguments.extend(["--".into(), name.into()]);
            jumps.push(Hop::resolve(client, ssh, &config, name, &arguments).await?);
        }
        Ok(Settings { ssh, host, jumps, has_accept_new, can_ask: client.terminal.helper().is_some() })
    }

    /// OpenSSH has `accept-new` from 7.6, and its `no` also lets a changed key pass. An older one checks strictly, and gets `no`
    /// only for a host that it has found unknown. Returns whether `host` is such a one, and worth another attempt.
    pub(super) fn admit_new(&mut self, host: &str) -> bool {
        let mut hops = self.jumps.iter_mut().chain([&mut self.host]);
        let hop = hops.find(|hop| hop.host == host && hop.policy == Some(HostKeys::AcceptNew) && !hop.is_new);
        !self.has_accept_new && hop.map(|hop| hop.is_new = true).is_some()
    }

    /// The value for `StrictHostKeyChecking`.
    fn checking(&self, hop: &Hop) -> &'static str {
        let Some(policy) = hop.policy else { return "ask" };
        match policy {
            HostKeys::AcceptNew if self.has_accept_new => "accept-new",
            HostKeys::AcceptNew if hop.is_new => "no",
            HostKeys::AcceptNew | HostKeys::Strict => "yes",
            HostKeys::Off => "no",
        }
    }

    /// Writes the configuration into `dir`, and returns the arguments of an ssh that becomes the master connection there.
    pub(super) fn master(&self, dir: &Path) -> Result<Vec<OsString>, String> {
        let known_hosts = self.ssh.known_hosts.as_ref().map(|file| literal(file, &dir.join("known_hosts")));
        let known_hosts = known_hosts.transpose().map_err(unwritable)?;
        let config = write(dir, &(self.stanzas(known_hosts.as_deref()) + &includes(self.ssh, dir)?))?;
        let mut out: Vec<OsString> = vec!["-F".into(), config.into(), "-S".into(), dir.join("master").into()];
        out.extend(["-vv", "-M", "-f", "-N"].map(OsString::from));
        let mut options = vec![
            "ControlPersist=120".to_owned(),
            "ServerAliveInterval=10".to_owned(),
            format!("StrictHostKeyChecking={}", self.checking(&self.host)),
        ];
        options.extend(known_hosts.map(|file| format!("UserKnownHostsFile={file}")));
        out.extend(options.into_iter().flat_map(|option| ["-o".into(), option.into()]));
        if let Some(key) = &self.ssh.key {
            out.extend(["-o".into(), "IdentitiesOnly=yes".into(), "-i".into(), key.into()]);
        }
        out.extend(destination(&self.host.name, self.ssh));
        Ok(out)
    }

    /// What goes before the user's files. For each option, ssh takes the first value.
    fn stanzas(&self, known_hosts: Option<&str>) -> String {
        let mut out = user_stanzas(&self.host.name, self.ssh);
        // Writing to a String cannot fail.
        for jump in &self.jumps {
            let _ = writeln!(out, "Host \"{}\"\n  StrictHostKeyChecking {}", jump.name, self.checking(jump));
            if let Some(file) = known_hosts {
                let _ = writeln!(out, "  UserKnownHostsFile {file}");
            }
            if let Some(key) = &self.ssh.key {
                let _ = writeln!(out, "  IdentityFile \"{}\"", key.display());
            }
        }
        out + "Host *\n" + ALWAYS + if self.can_ask { "" } else { "  BatchMode yes\n" }
    }
}

impl Hop {
    async fn resolve(
        client: &SshClient,
        ssh: &Ssh,
        config: &Path,
        name: &str,
        arguments: &[OsString],
    ) -> Result<Hop, String> {
        let output = dump(config, arguments).await?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(format!(
                "ssh refuses its configuration: {}",
                said.lines().next().unwrap_or_default()
            ));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
        let (policy, warning) = policy(ssh, value("stricthostkeychecking").unwrap_or("ask"));
        warning.inspect(|text| client.terminal.warn(text));
        let proxy = value("proxyjump").map(|jump| Proxy::Jump(jump.to_owned()));
        Ok(Hop {
            name: name.to_owned(),
            host: value("hostname").unwrap_or(name).to_owned(),
            user: value("user").unwrap_or_default().to_owned(),
            proxy: proxy.or(value("proxycommand").map(|command| Proxy::Command(command.to_owned()))),
            policy,
            is_new: false,
        })
    }
}

/// The policy for a host whose `StrictHostKeyChecking` is `own` in the user's configuration, and a warning if it is weaker.
fn policy(ssh: &Ssh, own: &str) -> (Option<HostKeys>, Option<String>) {
    let (own, word) = match own {
        "true" | "yes" => (HostKeys::Strict, "yes"),
        "false" | "no" | "off" => (HostKeys::Off, "no"),
        word => (HostKeys::AcceptNew, word),
    };
    if !ssh.host_keys_set && ssh.host_keys == HostKeys::AcceptNew {
        return ((word != "ask").then_some(own.min(HostKeys::AcceptNew)), None);
    }
    let given = if ssh.host_keys == HostKeys::Off { "off" } else { "accept-new" };
    let warning = format!(
        "`ssh.host_keys: {given}` in the inventory is weaker than `StrictHostKeyChecking {word}` in your ssh configuration, \
         and overrides it; remove ssh.host_keys to keep the stricter check"
    );
    (Some(ssh.host_keys), (ssh.host_keys > own).then_some(warning))
}

/// Runs `ssh -G`, which prints the settings for a destination and does not connect.
async fn dump(config: &Path, arguments: &[OsString]) -> Result<Output, String> {
    let mut ssh = tokio::process::Command::new("ssh");
    // Without -N, `ForkAfterAuthentication` makes ssh insist on a command.
    ssh.args(["-G", "-N", "-F"]).arg(config).args(arguments);
    ssh.stdin(Stdio::null()).process_group(0).kill_on_drop(true);
    let mut output = ssh.output().await;
    // Ctrl-C reaches a child that has not left zkctl's process group yet.
    if output.as_ref().is_ok_and(|output| output.status.code().is_none()) {
        output = ssh.output().await;
    }
    output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => "there is no `ssh` binary on this machine; install openssh-client".into(),
        _ => format!("ssh cannot be started: {error}"),
    })
}

/// The arguments that say where to log in, and as whom.
fn destination(host: &str, ssh: &Ssh) -> Vec<OsString> {
    let jumps: Vec<&str> = ssh.jump.iter().map(|jump| for_command_line(jump)).collect();
    let jumps = Some(jumps.join(",")).filter(|jumps| !jumps.is_empty());
    let user = ssh.user.clone().filter(|user| fits_command_line(user));
    let options = [("-l", user), ("-p", ssh.port.map(|port| port.to_string())), ("-J", jumps)];
    let given = options.into_iter().filter_map(|(flag, value)| Some([flag.into(), value?.into()]));
    given.flatten().chain(["--".into(), host.into()]).collect()
}

/// OpenSSH 10.6 refuses a user such as `CORP\anna` on its command line, and accepts it in its configuration. Other users stay on the
/// command line, where ssh does not expand a `%`.
pub(crate) fn fits_command_line(user: &str) -> bool {
    !user.contains(['\\', '$'])
}

/// A jump host, without its user if `user_stanzas` has that user.
fn for_command_line(jump: &str) -> &str {
    match jump.rsplit_once('@') {
        Some((user, place)) if !fits_command_line(user) => place,
        _ => jump,
    }
}

/// The configuration for the users of the host and its jump hosts that do not fit the command line.
fn user_stanzas(host: &str, ssh: &Ssh) -> String {
    let jumps = ssh.jump.iter().map(|jump| parts(jump)).map(|(user, name, _)| (user, name));
    let mut out = String::new();
    for (user, name) in std::iter::once((ssh.user.as_deref(), host)).chain(jumps) {
        if let Some(user) = user.filter(|user| !fits_command_line(user)) {
            out += &format!("Host \"{name}\"\n  User \"{user}\"\nHost *\n");
        }
    }
    out
}

/// User, host and port of `[USER@]HOST[:PORT]`.
fn parts(jump: &str) -> (Option<&str>, &str, Option<&str>) {
    let (user, place) = jump.rsplit_once('@').map_or((None, jump), |(user, place)| (Some(user), place));
    let (host, port) = match place.strip_prefix('[') {
        Some(rest) => rest.split_once(']').unwrap_or((rest, "")),
        None => place.split_at(place.find(':').unwrap_or(place.len())),
    };
    (user, host, port.strip_prefix(':'))
}

/// With -F, ssh reads no other configuration. It finds the user's by the password database, and not by `HOME`.
fn includes(ssh: &Ssh, dir: &Path) -> Result<String, String> {
    let account = uzers::get_user_by_uid(uzers::get_current_uid()).map(|user| user.home_dir().to_owned());
    let homes = [std::env::var_os("HOME").map(PathBuf::from), account].into_iter().flatten();
    let own = homes.map(|home| home.join(".ssh/config"));
    let mut copies = Copies::new(dir);
    let given = ssh.config.as_ref().map(|file| copies.of_given(file)).transpose().map_err(unwritable)?;
    let system = copies.of_system(&Path::new(SYSTEM_DIR).join("ssh_config")).map_err(unwritable)?;
    let mut files: Vec<PathBuf> = given.into_iter().chain(own).chain(system).collect();
    files.dedup();
    let include = |(at, file): (usize, &PathBuf)| {
        Ok(format!("  Include {}\n", literal(file, &dir.join(format!("config.{at}"))).map_err(unwritable)?))
    };
    files.iter().filter(|file| file.exists()).enumerate().map(include).collect()
}

/// A path as a value in ssh's configuration. Blanks would split it. What else ssh expands differs between its versions, so a
/// path with such a character is replaced by `link`.
fn literal(path: &Path, link: &Path) -> io::Result<String> {
    let is_plain = |text: &str| !text.contains(|c: char| c.is_control() || "\"'\\%$*?[#".contains(c));
    if let Some(text) = path.to_str().filter(|text| is_plain(text)) {
        return Ok(format!("\"{text}\""));
    }
    std::os::unix::fs::symlink(std::path::absolute(path)?, link)?;
    Ok(format!("\"{}\"", link.display()))
}

fn write(dir: &Path, text: &str) -> Result<PathBuf, String> {
    let path = dir.join("config");
    std::fs::write(&path, text).map_err(unwritable)?;
    Ok(path)
}

fn unwritable(error: io::Error) -> String {
    format!("writing ssh's configuration: {error}")
}

/// A directory for ssh's sockets that only this user can access. Removed on drop.
pub(super) fn private_dir() -> Result<TempDir, String> {
    // ssh passes the path of its configuration to jump hosts through a shell.
    let is_plain = |path: &str| path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    let fits = |path: &String| path.starts_with('/') && path.len() <= BASE_MAX && is_plain(path);
    let create = |base: &str| {
        remove_left_over(Path::new(base));
        let (prefix, mode) =
            (format!("{PREFIX}{}-", std::process::id()), std::fs::Permissions::from_mode(0o700));
        tempfile::Builder::new().prefix(&prefix).permissions(mode).tempdir_in(base)
    };
    // After `su`, the variable names another user's directory.
    let runtime = std::env::var("XDG_RUNTIME_DIR").ok().filter(fits).and_then(|base| create(&base).ok());
    runtime.map_or_else(|| create("/tmp"), Ok).map_err(|e| format!("no private directory for ssh: {e}"))
}

/// Removes directories left by killed runs. Those under an hour old stay: they may belong to a process in another
/// container, which is not visible from here.
fn remove_left_over(base: &Path) {
    let me = rustix::process::geteuid().as_raw();
    let is_old = |meta: &std::fs::Metadata| {
        meta.modified().is_ok_and(|at| at.elapsed().is_ok_and(|age| age > Duration::from_secs(3600)))
    };
    for entry in std::fs::read_dir(base).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let process = name.strip_prefix(PREFIX).and_then(|rest| rest.split_once('-')?.0.parse().ok());
        if process
            .and_then(rustix::process::Pid::from_raw)
            .is_some_and(|pid| rustix::process::test_kill_process(pid).is_err())
            && entry.metadata().is_ok_and(|meta| meta.is_dir() && meta.uid() == me && is_old(&meta))
        {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_jump() {
        for (jump, expected) in [
            ("bastion", (None, "bastion", None)),
            ("me@corp@b.example:2222", (Some("me@corp"), "b.example", Some("2222"))),
            ("[::1]:22", (None, "::1", Some("22"))),
            ("u@[fe80::1]", (Some("u"), "fe80::1", None)),
        ] {
            assert_eq!(parts(jump), expected);
        }
    }

    #[test]
    fn only_the_inventory_weakens_host_key_checking_and_then_with_a_warning() {
        use HostKeys::{AcceptNew, Off, Strict};
        for (given, own, expected, warns) in [
            (None, "true", Some(Strict), false),
            (None, "yes", Some(Strict), false),
            (None, "ask", None, false),
            (None, "accept-new", Some(AcceptNew), false),
            (None, "false", Some(AcceptNew), false),
            (Some(Strict), "false", Some(Strict), false),
            (Some(AcceptNew), "true", Some(AcceptNew), true),
            (Some(AcceptNew), "ask", Some(AcceptNew), false),
            (Some(Off), "accept-new", Some(Off), true),
            (Some(Off), "false", Some(Off), false),
        ] {
            let ssh = Ssh {
                host_keys: given.unwrap_or_default(),
                host_keys_set: given.is_some(),
                ..Ssh::default()
            };
            let (policy, warning) = policy(&ssh, own);
            assert_eq!((policy, warning.is_some()), (expected, warns), "{given:?} and {own}");
        }
    }
}

//! Takes a command through sudo. The password goes to sudo's stdin, and only when sudo asks for it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard, OnceCell};

use super::client::SshClient;
use super::keyring::Topic;
use super::shell::{Mark, Privilege, Process, within};
use crate::hosts::command::Output;
use crate::inventory::{Ssh, secrets};

/// Where the password comes from.
enum Password {
    Given(String),
    Typed,
    /// There is none; with the reason, if the inventory names one.
    Missing(Option<String>),
}

/// sudo on one host.
pub(super) struct Sudo {
    client: SshClient,
    host: String,
    user: String,
    password: Password,
    /// Whether sudo has run a command. Until then commands go alone, so that a wrong password is tried once.
    has_worked: Mutex<bool>,
    /// Set when the password was refused. It is not sent again: a few failures lock an account.
    refused: Arc<OnceCell<String>>,
}

/// One command's way through sudo.
pub(super) struct SudoTurn<'a> {
    sudo: &'a Sudo,
    first: Option<MutexGuard<'a, bool>>,
}

impl Sudo {
    pub(super) async fn new(client: &SshClient, host: &str, ssh: &Ssh, user: String) -> Sudo {
        let given = match &ssh.become_password {
            Some(reference) => Some(look_up(client, reference).await),
            None => None,
        };
        let password = match given {
            Some(Ok(password)) => Password::Given(password),
            // One inventory serves a CI job, which sets the variable, and a person, who does not.
            _ if client.terminal.helper().is_some() => Password::Typed,
            given => Password::Missing(given.and_then(Result::err)),
        };
        let refused = client.memory.refused_sudo.get((host.to_owned(), ssh.clone()));
        Sudo {
            client: client.clone(),
            host: host.to_owned(),
            user,
            password,
            has_worked: Mutex::default(),
            refused,
        }
    }

    pub(super) async fn turn(&self) -> SudoTurn<'_> {
        let has_worked = self.has_worked.lock().await;
        SudoTurn { sudo: self, first: (!*has_worked).then_some(has_worked) }
    }
}

/// Resolves `ssh.become_password`, once for all hosts.
async fn look_up(client: &SshClient, reference: &str) -> Result<String, String> {
    let owned = reference.to_owned();
    let find = async || {
        let found = tokio::task::spawn_blocking(move || secrets::find(&owned, Path::new(""))).await;
        found.map_err(|e| e.to_string())??.ok_or_else(|| "it is not a secret reference".to_owned())
    };
    client.memory.sudo_passwords.get(reference.to_owned()).get_or_init(find).await.clone()
}

impl SudoTurn<'_> {
    /// The result of every command after the password was refused.
    pub(super) fn refusal(&self) -> Option<Output> {
        self.sudo.refused.get().map(|why| failure(why))
    }

    pub(super) fn privilege(&self) -> Privilege {
        match self.sudo.password {
            Password::Missing(_) => Privilege::Sudo,
            _ => Privilege::SudoWithPassword,
        }
    }

    /// Answers sudo's prompts. Returns the mark at which that ends: `Mark::Password` if there is no other password to try.
    pub(super) async fn pass(
        &mut self,
        process: &mut Process,
        start_limit: Duration,
    ) -> Result<Option<Mark>, String> {
        let Sudo { client, host, user, password, .. } = self.sudo;
        let mut attempt = client.memory.keyring.attempt(Topic::Sudo { user: user.clone() }, host);
        let mut has_answered = false;
        loop {
            let mark = within(start_limit, process.next_mark()).await?;
            let answer = match (mark, password) {
                (Some(Mark::Begin), _) => {
                    attempt.accepted();
                    self.first.take().into_iter().for_each(|mut has_worked| *has_worked = true);
                    return Ok(mark);
                }
                (Some(Mark::Password), Password::Given(password)) if !has_answered => Some(password.clone()),
                (Some(Mark::Password), Password::Typed) => {
                    attempt
                        .next(&*client.terminal, &format!("sudo password for {user}@{host}: "), false)
                        .await
                }
                // sudo ends after its last try, or when the user may not run the command.
                (None, _) if has_answered => {
                    let _ = self.sudo.refused.set(self.wording(process.preamble()));
                    None
                }
                _ => None,
            };
            let Some(answer) = answer else { return Ok(mark) };
            has_answered = true;
            process.send(&format!("{answer}\n")).await;
        }
    }

    /// The result of a command at which `pass` has ended with another mark than `Mark::Begin`.
    pub(super) fn explain(&self, mark: Option<Mark>, process: &Process) -> Output {
        let Sudo { user, password, refused, .. } = self.sudo;
        if mark.is_some() {
            let _ = refused.set(match password {
                Password::Given(_) => {
                    format!("sudo: the password of {user} in ssh.become_password is not accepted")
                }
                _ => format!("sudo: no valid password was given for {user}"),
            });
        }
        self.refusal().unwrap_or_else(|| failure(&self.wording(process.preamble())))
    }

    /// What sudo has said, and what to do about it.
    fn wording(&self, said: String) -> String {
        let said = without_command(said.trim());
        let said = said.lines().next_back().unwrap_or("sudo ended without running the command");
        let missing = match &self.sudo.password {
            Password::Missing(Some(why)) => format!(" (ssh.become_password: {why})"),
            _ => String::new(),
        };
        format!("{said}{missing}; {}", fix(said, &self.sudo.user))
    }
}

/// Removes the command from sudo's refusal message: it may be a script of many lines.
fn without_command(said: &str) -> String {
    let parts = said.split_once("not allowed to execute '").and_then(|(before, rest)| {
        let (_, after) = rest.rsplit_once("' as ")?;
        Some(format!("{before}not allowed to execute commands of zkctl as {after}"))
    });
    parts.unwrap_or_else(|| said.to_owned())
}

fn failure(why: &str) -> Output {
    Output { code: Some(1), stdout: Vec::new(), stderr: format!("{why}\n").into_bytes() }
}

/// What to do when sudo has refused with this message.
pub(crate) fn fix(said: &str, user: &str) -> String {
    let write = |line: String| format!("write `{line}` into /etc/sudoers.d/zkctl there");
    // In sudoers, the backslash of a user such as `CORP\anna` is escaped.
    let entry = user.replace('\\', r"\\");
    // The last is the only message of sudo-rs for a command that is not allowed.
    let is_denied =
        ["sudoers file", "not allowed", "I'm afraid I can't do that"].iter().any(|text| said.contains(text));
    // Translations of the message keep the word.
    if said.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| word.eq_ignore_ascii_case("tty")) {
        format!("zkctl runs commands without a terminal: {}", write(format!("Defaults:{entry} !requiretty")))
    } else if said.contains("not found") {
        "install sudo there, or log in as root without ssh.become".into()
    } else if is_denied {
        format!("let {user} run all commands: {}", write(format!("{entry} ALL=(ALL) ALL")))
    } else {
        let without = write(format!("{entry} ALL=(ALL) NOPASSWD: ALL"));
        format!(
            "type the right password at a terminal, refer to the password in ssh.become_password, or {without}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_sudo_refuses_is_told_without_the_script() {
        let said =
            "Sorry, user me is not allowed to execute '/usr/bin/timeout 6 sh -c a='1'\nb' as root on h.";
        let expected = "Sorry, user me is not allowed to execute commands of zkctl as root on h.";
        assert_eq!(without_command(said), expected);
    }

    #[test]
    fn a_denial_of_sudo_rs_is_not_taken_for_a_wrong_password() {
        let denied = fix("sudo: I'm sorry me. I'm afraid I can't do that", "me");
        assert!(denied.starts_with("let me run all commands: write `me ALL=(ALL) ALL`"), "{denied}");
        assert!(fix("sudo: interactive authentication is required", "me").contains("ssh.become_password"));
    }

    #[test]
    fn a_domain_user_is_escaped_in_each_line_for_sudoers() {
        for said in ["you must have a tty", "is not in the sudoers file", "a password is required"] {
            let fix = fix(said, r"CORP\anna");
            assert!(fix.split('`').nth(1).unwrap().contains(r"CORP\\anna "), "{fix}");
        }
    }
}

//! Error messages for failed ssh logins. They come from the output of the one attempt: a second one would count against the
//! operator with fail2ban and with sshd's `PerSourcePenalties`.

use std::time::Duration;

use shell_words::quote;

use super::login_log::{LoginLog, Phase};
use crate::inventory::Ssh;

/// Why a host was not connected.
#[derive(Clone, Debug)]
pub(super) struct LoginError {
    pub(super) reason: String,
    /// Whether the host has accepted the connection, and then not finished the login in time.
    pub(super) is_slow: bool,
}

impl<T: Into<String>> From<T> for LoginError {
    fn from(reason: T) -> LoginError {
        LoginError { reason: reason.into(), is_slow: false }
    }
}

/// A login that has failed.
pub(super) struct FailedLogin<'a> {
    /// The host's name after `HostName`.
    pub(super) host: &'a str,
    pub(super) ssh: &'a Ssh,
    pub(super) log: &'a LoginLog,
    pub(super) can_ask: bool,
    pub(super) sent_password: bool,
}

impl FailedLogin<'_> {
    /// The error for a timeout.
    pub(super) fn silence(&self, limit: Duration) -> LoginError {
        let (seconds, via) = (limit.as_secs_f64(), self.via_jump_hosts());
        let is_slow = self.log.phase == Phase::LoggingIn;
        let reason = match is_slow {
            true => format!(
                "the connection was accepted, but the login{via} did not finish within {seconds} s; the host may be \
                 overloaded. Raise ssh.connect_timeout to wait longer"
            ),
            false => format!("no answer within {seconds} s; is the host up and reachable{via}?"),
        };
        LoginError { reason, is_slow }
    }

    /// " through" and the jump hosts; empty if there are none.
    fn via_jump_hosts(&self) -> String {
        match self.ssh.jump.join(", ") {
            none if none.is_empty() => none,
            jumps => format!(" through {jumps}"),
        }
    }

    /// The message after ssh has exited.
    pub(super) fn explain(&self) -> String {
        let (log, cause) = (self.log, self.log.cause());
        if log.has("Host key verification failed") {
            return self.host_key();
        }
        if log.is_denied() && self.sent_password {
            return format!("the login was refused: the password is not accepted there ({cause})");
        }
        if log.is_denied() {
            let asks =
                if self.can_ask { "" } else { ". A passphrase or password is asked for only at a terminal" };
            return format!(
                "the login was refused: the host accepts none of your keys. Check ssh.user and ssh.key, \
                 or load the key into your agent{asks} ({cause})"
            );
        }
        if log.turned_away {
            return format!(
                "sshd temporarily refuses connections from this machine{}, because of failed logins \
                 (PerSourcePenalties) or too many simultaneous logins (MaxStartups); try again in a \
                 minute",
                self.via_jump_hosts()
            );
        }
        if self.ssh.jump.is_empty()
            && cause.starts_with("ssh: connect")
            && cause.ends_with("Connection refused")
        {
            return match self.ssh.port {
                None | Some(22) => "connection refused; is sshd running there?".into(),
                Some(port) => format!("connection refused; is sshd running there on port {port}?"),
            };
        }
        format!("ssh says{}: {cause}", self.via_jump_hosts())
    }

    fn host_key(&self) -> String {
        let log = self.log;
        let is_jump = !log.host.is_empty() && log.host != self.host;
        let whose = if is_jump { format!("the host key of {}", log.host) } else { "its host key".into() };
        // The inventory's settings do not reach a jump host of the user's own configuration.
        let is_users_own = is_jump && self.ssh.jump.is_empty();
        if log.has("REMOTE HOST IDENTIFICATION HAS CHANGED") {
            let name = quote(log.between("ost key for ", " has changed").unwrap_or(self.host));
            let file = self.ssh.known_hosts.as_ref().filter(|_| !is_users_own);
            let file = file.map(|file| format!("-f {} ", quote(&file.to_string_lossy())));
            return format!(
                "{whose} has CHANGED: either the machine was reinstalled, or the connection is being \
                 intercepted. Nothing was sent. If you know why the key changed, remove the old key: \
                 ssh-keygen {}-R {name}",
                file.unwrap_or_default()
            );
        }
        if log.has("REVOKED HOST KEY") {
            return format!("{whose} is marked as revoked in known_hosts. Nothing was sent");
        }
        // With strict checking ssh names the unknown host, and does not ask at a terminal either.
        let would_ask = !self.can_ask && log.unknown_host().is_none();
        let asks = if would_ask { ", and zkctl asks about it only at a terminal" } else { "" };
        let settings = if is_users_own {
            ""
        } else {
            ", or to a file that `ssh.known_hosts` names. With `ssh.host_keys: accept-new`, zkctl trusts the first key \
             that it is shown"
        };
        format!("{whose} is not known{asks}; verify the key and add it to known_hosts{settings}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with<T>(jump: &[&str], said: &str, tell: impl Fn(&FailedLogin<'_>) -> T) -> T {
        let jump = jump.iter().map(|j| (*j).to_owned()).collect();
        let ssh = Ssh { jump, known_hosts: Some("/k h".into()), ..Ssh::default() };
        let log = LoginLog::of(said);
        tell(&FailedLogin { host: "10.0.0.1", ssh: &ssh, log: &log, can_ask: true, sent_password: false })
    }

    fn words(jump: &[&str], said: &str) -> String {
        with(jump, said, |failed| failed.explain())
    }

    #[test]
    fn what_ends_behind_a_jump_host_is_told_by_the_line_that_says_why() {
        let refused =
            "me@bastion: Permission denied (publickey).\r\nConnection closed by UNKNOWN port 65535\r\n";
        let text = words(&["bastion"], refused);
        assert!(text.starts_with("the login was refused") && text.contains("(me@bastion: "), "{text}");
        let closed = "channel 0: open failed: connect failed: Connection refused\r\nstdio forwarding failed\r\n\
            Connection closed by UNKNOWN port 65535\r\n";
        let expected = "ssh says through bastion: channel 0: open failed: connect failed: Connection refused";
        assert_eq!(words(&["bastion"], closed), expected);
        assert_eq!(
            words(&[], "kex_exchange_identification: x\n"),
            "ssh says: kex_exchange_identification: x"
        );
        assert_eq!(words(&[], "debug1: x"), "ssh says: nothing");
    }

    #[test]
    fn a_changed_key_names_whose_it_is_and_the_file_it_is_in() {
        let said = |host: &str| {
            format!(
                "debug1: Authenticating to {host}:22 as 'me'\n@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\n\
                 RSA host key for [{host}]:2 has changed and you have\nHost key verification failed."
            )
        };
        let text = words(&["bastion"], &said("bastion"));
        assert!(text.starts_with("the host key of bastion has CHANGED"), "{text}");
        assert!(text.ends_with("ssh-keygen -f '/k h' -R '[bastion]:2'"), "{text}");
        let text = words(&[], &said("own"));
        assert!(text.ends_with("ssh-keygen -R '[own]:2'"), "{text}");
        assert!(words(&[], &said("10.0.0.1")).starts_with("its host key has CHANGED"));
    }

    #[test]
    fn silence_names_the_way_and_does_not_doubt_a_host_that_has_answered() {
        let silence = |said| with(&["b"], said, |failed| failed.silence(Duration::from_millis(1800)));
        assert_eq!(silence("").reason, "no answer within 1.8 s; is the host up and reachable through b?");
        let slow = silence("debug1: Connection established.");
        assert!(
            slow.is_slow
                && !silence("").is_slow
                && slow.reason.starts_with("the connection was accepted, but")
        );
    }
}

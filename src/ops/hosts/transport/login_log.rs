//! Follows a login through the debug output of ssh and its jump hosts: how far it has come, and what went wrong.

/// How many lines are kept for an error message. A banner may be long.
const LINES_MAX: usize = 60;

/// What ssh waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// A name server, a ProxyCommand, or a jump host's session. Whether the host has been tried is not known.
    #[default]
    Approaching,
    /// The first host on the way, to accept the connection.
    Dialing,
    /// The next host, to accept the connection of a jump host.
    Relaying,
    /// A host that has accepted the connection.
    LoggingIn,
}

#[derive(Default)]
pub(super) struct LoginLog {
    pub(super) phase: Phase,
    /// The host that is being logged in to, after `HostName`. Empty between two hosts.
    pub(super) host: String,
    pub(super) user: String,
    /// How many hosts on the way have accepted the login.
    pub(super) passed: usize,
    /// Whether an ssh of this login has dialed, rather than used a ProxyCommand or the user's own master connection.
    pub(super) has_dialed: bool,
    /// Whether a jump host is reached through the user's own master connection.
    pub(super) shares_master: bool,
    /// Whether prompts come from the server now, and not from ssh itself.
    pub(super) server_prompts: bool,
    /// Whether sshd has said that it turns this address away.
    pub(super) turned_away: bool,
    /// The lines that ssh also prints without `-v`.
    lines: Vec<String>,
}

impl LoginLog {
    /// Reads a line. Returns whether the login has advanced, which restarts its timeout.
    pub(super) fn read(&mut self, line: &str) -> bool {
        let line = line.trim();
        let debug = line.strip_prefix("debug").and_then(|rest| Some(rest.split_once(": ")?.1));
        let text = debug.unwrap_or(line);
        let phase = match debug {
            _ if text.starts_with("Authenticated to ") => {
                self.passed += 1;
                self.host.clear();
                self.server_prompts = false;
                Phase::Approaching
            }
            Some(text) => match self.read_debug(text) {
                Some(phase) => phase,
                None => return false,
            },
            None => {
                let verbose = ["OpenSSH_", "Transferred: ", "Bytes per second", "Killed by signal"];
                if !line.is_empty() && !verbose.iter().any(|start| line.starts_with(start)) {
                    self.lines.drain(..self.lines.len().saturating_sub(LINES_MAX));
                    self.lines.push(line.replace(char::is_control, ""));
                }
                return false;
            }
        };
        self.phase = phase;
        true
    }

    fn read_debug(&mut self, text: &str) -> Option<Phase> {
        if let Some(rest) = text.strip_prefix("Authenticating to ") {
            let (place, user) = rest.split_once(" as ")?;
            self.host = place.rsplit_once(':')?.0.to_owned();
            self.user = user.trim_matches('\'').to_owned();
            return Some(Phase::LoggingIn);
        }
        if let Some(method) = text.strip_prefix("Next authentication method: ") {
            self.server_prompts = method == "keyboard-interactive";
        }
        self.shares_master |= text.starts_with("mux_client_hello_exchange");
        self.turned_away |= text.ends_with("Not allowed at this time");
        if text.starts_with("Connecting to ") {
            self.has_dialed = true;
            return Some(Phase::Dialing);
        }
        // OpenSSH announces its host keys when the session is set up, just before it opens the channel to the next host.
        if text.contains("rtype hostkeys-00@openssh.com") && self.phase == Phase::Approaching {
            return Some(Phase::Relaying);
        }
        let accepted = ["Connection established", "Remote protocol version"];
        let is_accepted =
            accepted.iter().any(|start| text.starts_with(start)) || text.contains(": open confirm");
        is_accepted.then_some(Phase::LoggingIn)
    }

    /// Whether any line contains this text.
    pub(super) fn has(&self, text: &str) -> bool {
        self.lines.iter().any(|line| line.contains(text))
    }

    /// What stands between two texts in a line.
    pub(super) fn between(&self, before: &str, after: &str) -> Option<&str> {
        self.lines.iter().find_map(|line| Some(line.split_once(before)?.1.split_once(after)?.0))
    }

    /// The host whose key is not in known_hosts, as that file would name it.
    pub(super) fn unknown_host(&self) -> Option<&str> {
        self.between(" host key is known for ", " and you have requested")
    }

    /// The last line that gives a cause. With a jump host, generic lines about the closed connection follow it.
    pub(super) fn cause(&self) -> &str {
        const GENERIC: [&str; 7] = [
            "Connection closed by UNKNOWN",
            "kex_exchange_identification",
            "ssh_exchange_identification",
            "stdio forwarding failed",
            "Disconnected from ",
            "Authentication failed.",
            "Warning: ",
        ];
        let tells = |line: &&String| !GENERIC.iter().any(|start| line.starts_with(start));
        self.lines.iter().rfind(tells).or(self.lines.last()).map_or("nothing", String::as_str)
    }

    /// Whether a host has refused the authentication.
    pub(super) fn is_denied(&self) -> bool {
        ["Permission denied (", "Too many authentication failures"]
            .iter()
            .any(|text| self.cause().contains(text))
    }

    /// Whether a host closed the connection before it said who it is, as sshd does beyond `MaxStartups`.
    pub(super) fn is_dropped(&self) -> bool {
        self.phase == Phase::LoggingIn && self.host.is_empty() && self.has("_exchange_identification")
    }

    #[cfg(test)]
    pub(super) fn of(text: &str) -> LoginLog {
        let mut log = LoginLog::default();
        text.lines().for_each(|line| _ = log.read(line));
        log
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_through_a_jump_host_goes_through_its_phases() {
        let mut log = LoginLog::default();
        for (line, phase) in [
            ("debug1: Executing proxy command: exec ssh -vv -W '[10.0.0.1]:22' gate", Phase::Approaching),
            ("debug1: Connecting to gate [10.0.0.9] port 22.\r", Phase::Dialing),
            ("debug1: Connection established.", Phase::LoggingIn),
            ("debug1: Authenticating to gate:22 as 'me'", Phase::LoggingIn),
            ("Authenticated to gate ([10.0.0.9]:22) using \"publickey\".", Phase::Approaching),
            (
                "debug1: client_input_global_request: rtype hostkeys-00@openssh.com want_reply 0",
                Phase::Relaying,
            ),
            ("debug2: channel 0: open confirm rwindow 2097152 rmax 32768", Phase::LoggingIn),
            ("debug1: Authenticating to fe80::1:22 as 'DOM\\a b'", Phase::LoggingIn),
        ] {
            log.read(line);
            assert_eq!(log.phase, phase, "{line}");
        }
        assert_eq!((log.passed, log.host.as_str(), log.user.as_str()), (1, "fe80::1", "DOM\\a b"));
    }

    #[test]
    fn only_a_connection_that_was_closed_before_the_greeting_counts_as_dropped() {
        let closed = "kex_exchange_identification: Connection closed by remote host";
        let dropped =
            |before: &str| LoginLog::of(&format!("debug1: Connection established.\n{before}\n{closed}"));
        assert!(dropped("").is_dropped());
        assert!(
            !dropped("debug1: Authenticating to gate:22 as 'me'\nme@gate: Permission denied (a).")
                .is_dropped()
        );
        assert!(!dropped("Authenticated to gate\nchannel 0: open failed: connect failed").is_dropped());
    }
}

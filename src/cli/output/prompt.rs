//! Questions, asked on a terminal only.

use std::io::{ErrorKind, IsTerminal as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dialoguer::Input;
use signal_hook::consts::SIGINT;

use super::escape::for_terminal;
use super::streams::err;
use zkctl_ops::runner::event::{Approval, Approver, Question};

/// Asks at the terminal, unless a flag has given the answer.
pub(crate) struct Prompt {
    /// `--yes`.
    pub(crate) yes: bool,
    /// `--confirm`.
    pub(crate) confirm: Option<String>,
    /// `--accept-setting`.
    pub(crate) accepted_settings: Vec<String>,
}

impl Prompt {
    /// Whether questions are going to be asked.
    pub(crate) fn can_ask(yes: bool) -> bool {
        !yes && std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
    }
}

impl Approver for Prompt {
    fn accepts_setting(&self, key: &str) -> bool {
        self.accepted_settings.iter().any(|accepted| accepted == key)
    }

    fn approve(&self, question: &Question) -> Approval {
        // `--confirm` accepts the loss of all data, so it answers the milder questions too.
        let confirmed =
            self.confirm.is_some() && (question.typed.is_none() || self.confirm == question.typed);
        if confirmed || (self.yes && !question.certain) {
            return Approval::Yes;
        }
        if let (Some(given), Some(name)) = (&self.confirm, &question.typed) {
            err(&format!(
                "warning: --confirm names `{given}`, but this command would change `{name}`; check that it uses the right inventory\n"
            ));
        }
        if !Prompt::can_ask(false) {
            return Approval::CannotAsk;
        }
        let prompt = match &question.typed {
            None => format!("{} [y/N]", question.text),
            Some(name) => format!("{} Type {name} to go on", question.text),
        };
        // Between two keys the terminal turns Ctrl-C into a signal.
        let interrupted = Arc::default();
        let watch = signal_hook::flag::register(SIGINT, Arc::clone(&interrupted));
        let approval = loop {
            let ask = Input::<String>::new().with_prompt(for_terminal(&prompt)).allow_empty(true);
            let typed = ask.interact_text();
            if interrupted.load(Ordering::Relaxed) {
                break Approval::Interrupted;
            }
            let name = question.typed.as_deref();
            match typed.map(|typed| read(&typed, name).ok_or(typed)) {
                Ok(Err(typed)) => err(&format!("{}\n", neither(&typed, name))),
                Ok(Ok(answer)) => break answered(Ok(answer)),
                Err(error) => break answered(Err(error)),
            }
        };
        if let Ok(watch) = watch {
            signal_hook::low_level::unregister(watch);
        }
        approval
    }
}

/// What was typed: yes, no, or neither. An empty line is a no.
fn read(typed: &str, name: Option<&str>) -> Option<bool> {
    let typed = typed.trim();
    match name {
        Some(name) if typed == name => Some(true),
        None if ["y", "yes"].iter().any(|yes| typed.eq_ignore_ascii_case(yes)) => Some(true),
        _ if ["", "n", "no"].iter().any(|no| typed.eq_ignore_ascii_case(no)) => Some(false),
        _ => None,
    }
}

/// The message for an answer that is neither yes nor no.
fn neither(typed: &str, name: Option<&str>) -> String {
    let typed = typed.trim();
    match name {
        Some(name) => format!("`{typed}` is not `{name}`. To agree, type {name}; an empty line means no"),
        None => format!("`{typed}` is neither y nor n"),
    }
}

fn answered(answer: dialoguer::Result<bool>) -> Approval {
    match answer {
        Ok(true) => Approval::Yes,
        Ok(false) => Approval::No,
        Err(dialoguer::Error::IO(e)) if e.kind() == ErrorKind::Interrupted => Approval::Interrupted,
        Err(_) => Approval::CannotAsk,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupt_at_the_question_is_no_missing_terminal() {
        let failed = |kind: ErrorKind| answered(Err(dialoguer::Error::IO(kind.into())));
        assert_eq!(failed(ErrorKind::Interrupted), Approval::Interrupted);
        assert_eq!(failed(ErrorKind::NotConnected), Approval::CannotAsk);
        assert_eq!([answered(Ok(true)), answered(Ok(false))], [Approval::Yes, Approval::No]);
    }

    #[test]
    fn only_a_yes_is_a_yes() {
        for (typed, name, answer) in [
            ("y", None, Some(true)),
            (" YES ", None, Some(true)),
            ("", None, Some(false)),
            ("No", None, Some(false)),
            ("no way", None, None),
            ("zkctl status -y", None, None),
            ("prod", Some("prod"), Some(true)),
            ("y", Some("prod"), None),
            ("", Some("prod"), Some(false)),
        ] {
            assert_eq!(read(typed, name), answer, "{typed}");
        }
    }

    #[test]
    fn a_wrong_name_is_told_with_the_right_one() {
        assert_eq!(
            neither(" prd ", Some("prod")),
            "`prd` is not `prod`. To agree, type prod; an empty line means no"
        );
        assert_eq!(neither("no way", None), "`no way` is neither y nor n");
    }
}

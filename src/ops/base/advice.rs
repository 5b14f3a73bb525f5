//! What a message tells the operator to do. Each zkctl command in the advice is held as its arguments, so that a test can run it.

use std::fmt;
use std::path::Path;

use serde::{Serialize, Serializer};

/// The arguments of a command, without the leading `zkctl`. A word in capitals, such as `NODE`, is for the operator to fill in.
pub(crate) type Arguments = Vec<String>;

/// A text, and the zkctl commands that it advises. Advice without a command converts from a string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    text: String,
    commands: Vec<Arguments>,
}

/// The advice to run one command: `zkctl!("remove", name, "--gone")`. Arguments after a `;` are needed, but not printed.
#[macro_export]
macro_rules! zkctl {
    ($($printed:expr),+ $(; $($implied:expr),+)?) => {
        $crate::base::advice::Advice::command(&[$(&$printed),+], &[$($(&$implied),+)?])
    };
}

/// Like `format!`. Each positional argument is an `Advice`, whose commands are kept: `advice!("run {} first", zkctl!("deploy"))`.
#[macro_export]
macro_rules! advice {
    ($text:literal, $($part:expr),+ $(,)?) => {{
        let mut whole = $crate::base::advice::Advice::default();
        let text = format!($text, $(whole.take_commands($part)),+);
        whole.worded(text)
    }};
}

pub use {advice, zkctl};

impl Advice {
    pub(crate) fn new(text: String, commands: Vec<Arguments>) -> Advice {
        Advice { text, commands }
    }

    /// Implements `zkctl!`.
    pub fn command(printed: &[&dyn fmt::Display], implied: &[&dyn fmt::Display]) -> Advice {
        let arguments: Arguments = printed.iter().chain(implied).map(ToString::to_string).collect();
        Advice { text: format!("zkctl {}", arguments[..printed.len()].join(" ")), commands: vec![arguments] }
    }

    /// A command for the operator to paste. Its words are quoted for a shell, and it names the `inventory`.
    pub fn pasteable(words: &[&str], inventory: Option<&Path>) -> Advice {
        let inventory = inventory.map(Path::to_string_lossy);
        let flag = inventory.iter().flat_map(|file| ["-i", file]);
        let (own, operands) =
            words.split_at(words.iter().position(|word| *word == "--").unwrap_or(words.len()));
        let words = own.iter().copied().chain(flag).chain(operands.iter().copied());
        let arguments: Arguments = words.map(str::to_owned).collect();
        Advice { text: format!("zkctl {}", shell_words::join(&arguments)), commands: vec![arguments] }
    }

    /// Appends arguments to the result of `zkctl!`.
    pub(crate) fn args(mut self, arguments: impl IntoIterator<Item = impl fmt::Display>) -> Advice {
        if let Some(command) = self.commands.last_mut() {
            for argument in arguments {
                self.text += &format!(" {argument}");
                command.push(argument.to_string());
            }
        }
        self
    }

    /// The advice to repeat a deploy with `--allow-move`.
    pub(crate) fn allow_move(node: &str) -> Advice {
        zkctl!("deploy", "--allow-move", node).worded(format!("deploy with --allow-move {node}"))
    }

    /// The same commands with another text.
    pub fn worded(self, text: impl Into<String>) -> Advice {
        Advice { text: text.into(), ..self }
    }

    /// Adds the commands of `part` to this advice, and returns the text of `part`.
    pub fn take_commands(&mut self, part: Advice) -> String {
        self.commands.extend(part.commands);
        part.text
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// In the order of the text, which says whether they are steps or alternatives, and what must be done by hand first.
    pub(crate) fn commands(&self) -> &[Arguments] {
        &self.commands
    }

    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}

impl From<String> for Advice {
    fn from(text: String) -> Advice {
        Advice { text, commands: Vec::new() }
    }
}

impl From<&str> for Advice {
    fn from(text: &str) -> Advice {
        text.to_owned().into()
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for Advice {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn nested_advice_keeps_its_commands_in_the_order_of_the_text() {
        let name = "zk1";
        let first = advice!("run `{}`", zkctl!("start").args([name, "zk2"]));
        let whole = advice!("{}; `{}` gives {name} a vote", first, zkctl!("promote"; name));
        assert_eq!(whole.text(), "run `zkctl start zk1 zk2`; `zkctl promote` gives zk1 a vote");
        assert_eq!(whole.commands(), [vec!["start", "zk1", "zk2"], vec!["promote", "zk1"]]);
        assert_eq!(serde_json::to_value(&whole).unwrap(), whole.text());
    }
}

//! Commands that the operator is meant to paste.

use crate::base::advice::Advice;
use crate::runner::job::Context;

/// A command whose words are quoted for a shell. It names the inventory that the running command was given.
pub fn pasteable(context: &Context, words: &[&str]) -> Advice {
    let inventory = context.argument.as_ref().map(|file| file.to_string_lossy());
    let flag = inventory.iter().flat_map(|file| ["-i", file]);
    let arguments: Vec<String> = words.iter().copied().chain(flag).map(str::to_owned).collect();
    Advice::new(format!("zkctl {}", shell_words::join(&arguments)), vec![arguments])
}

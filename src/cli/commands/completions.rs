//! `zkctl completions`: prints the script that makes a shell ask this binary for completions.

use clap_complete::env::Shells;

use super::prelude::*;

/// Print completions for a shell
#[derive(Parser)]
#[command(name = "completions", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl completions bash > ~/.local/share/bash-completion/completions/zkctl
  zkctl completions zsh > ~/.zfunc/_zkctl

Names of nodes and inventories are completed too. Write the file again after an
upgrade of zkctl.")]
pub(super) struct Completions {
    /// The shell
    shell: clap_complete::Shell,
}

impl Run for Completions {
    fn run(self, _: Invocation) -> u8 {
        let shells = Shells::builtins();
        let mut text = Vec::new();
        let written = shells
            .completer(&self.shell.to_string())
            .map(|s| s.write_registration(complete::VARIABLE, "zkctl", "zkctl", "zkctl", &mut text));
        if !matches!(written, Some(Ok(()))) {
            return 1;
        }
        out(&String::from_utf8_lossy(&text));
        if self.shell == clap_complete::Shell::Zsh {
            // As a file in fpath it is run by the first completion, which must not be the one that gets no answer.
            out("\nif [ \"$funcstack[1]\" = _zkctl ]; then _clap_dynamic_completer_zkctl \"$@\"; fi\n");
        }
        0
    }
}

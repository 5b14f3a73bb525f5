//! `zkctl lint`: checks inventories, and zoo.cfg files with all files that they name.

use std::collections::BTreeSet;

use super::prelude::*;
use super::serve::define;
use zkctl_ops::hosts::agent::{read_config, read_draft};
use zkctl_proto::config::lint::{LintInput, lint_drafts};
use zkctl_proto::config::{Draft, DynamicFile, MyId, ServerConfig};
use zkctl_runtime::{ServeOptions, preflight};

/// Check inventories, or the zoo.cfg files of one ensemble
#[derive(Parser)]
#[command(name = "lint", args = ignores(&["inventory", "yes", "quiet", "color"]))]
#[command(after_help = "\
Examples
  zkctl lint conf/zoo.cfg
  zkctl lint zk1/conf/zoo.cfg zk2/conf/zoo.cfg zk3/conf/zoo.cfg
  zkctl lint inventories/prod.yaml

A zoo.cfg and the files that it refers to get the same checks as in `serve`.
Inventories get the same checks as in `deploy`, but no host is contacted. Exit
code: 0 nothing wrong (there may be warnings), 3 errors.")]
pub(super) struct Lint {
    /// The files
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Set a property, as with `zkctl serve -D`
    #[arg(short = 'D', value_name = "NAME=VALUE", value_parser = define)]
    defines: Vec<(String, String)>,
}

impl Run for Lint {
    fn run(self, cli: Invocation) -> u8 {
        if let Err(failure) = cli.refuse_inventory("`lint` checks only the files that are its arguments") {
            return cli.screen.fail(&failure);
        }
        let (mut inputs, mut errors, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
        let mut drafts = Vec::new();
        for path in &self.files {
            let file = path.display().to_string();
            let read = if complete::is_yaml(path) {
                features::lint(path).map(|found| {
                    errors.extend(found.errors);
                    warnings.extend(found.warnings);
                })
            } else {
                let read = read_draft(path, &self.defines);
                let read = read.map_err(|error| Failure::new(exit::USAGE, format!("{file}: {error}")));
                read.map(|(text, mut draft)| {
                    inputs.push(beside(file, text, &mut draft));
                    drafts.push(draft);
                })
            };
            if let Err(failure) = read {
                cli.screen.fail(&failure);
                return exit::USAGE;
            }
        }
        let report = lint_drafts(inputs.iter().zip(drafts.clone()));
        errors.extend(report.errors.iter().map(ToString::to_string));
        warnings.extend(report.warnings.iter().map(ToString::to_string));
        for (input, draft) in inputs.iter().zip(drafts) {
            check_named_files(input, draft, &self.defines, &mut errors, &mut warnings);
        }
        show(&self.files, &errors, &warnings, cli.screen);
        if errors.is_empty() { 0 } else { exit::INVALID }
    }
}

/// Adds what only a server's start finds, unless the zoo.cfg has errors of its own.
fn check_named_files(
    input: &LintInput,
    draft: Draft,
    defines: &[(String, String)],
    errors: &mut Vec<String>,
    warnings: &mut Vec<String>,
) {
    let my_id = input.my_id.as_deref().map_or(MyId::Unchecked, MyId::Text);
    let dynamic = input.dynamic.as_ref().map(|(file, text)| DynamicFile { file, text });
    let Ok((config, _)) = draft.finish(my_id, dynamic) else {
        return;
    };
    errors.extend(port_used_twice(&config));
    let found = preflight(&config, &ServeOptions { defines: defines.to_vec(), ..ServeOptions::default() });
    if found.is_elsewhere {
        err(&format!(
            "note: {}: dataDir {} is not on this host, so myid is not checked\n",
            input.file, config.data_dir
        ));
    }
    for (all, more) in [(errors, found.errors), (warnings, found.warnings)] {
        let mut known: BTreeSet<String> = all.iter().cloned().collect();
        all.extend(more.into_iter().filter(|text| known.insert(text.clone())));
    }
}

/// The error if the listeners for clients with and without TLS need the same port.
fn port_used_twice(config: &ServerConfig) -> Option<String> {
    let (plain, secure) = (config.client.as_ref()?, config.secure_client.as_ref()?);
    let overlap = plain.address.is_none() || secure.address.is_none() || plain.address == secure.address;
    (overlap && plain.port == secure.port && plain.port != 0).then(|| {
        let fix = "set them to different ports, or use only clientPort with client.portUnification=true";
        format!("{}: clientPort and secureClientPort are both {}; {fix}", config.file, plain.port)
    })
}

fn show(files: &[PathBuf], errors: &[String], warnings: &[String], screen: Screen) {
    if screen.json {
        let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        print_json(&json!({ "schema": 1, "files": files, "errors": errors, "warnings": warnings }));
        return;
    }
    for (kind, texts) in [("error", errors), ("warning", warnings)] {
        texts.iter().for_each(|text| out(&format!("{kind}: {text}\n")));
    }
    let count = |n: usize, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
    let (errors, warnings) = (count(errors.len(), "error"), count(warnings.len(), "warning"));
    out(&format!("{}: {errors}, {warnings}\n", count(files.len(), "file")));
}

/// The dynamic file and myid, where they can be read from here.
fn beside(file: String, text: String, draft: &mut Draft) -> LintInput {
    let my_id = draft.data_dir().and_then(|dir| read_config(Path::new(dir).join("myid")).ok());
    LintInput { file, text, my_id, dynamic: zkctl_ops::hosts::agent::read_dynamic(draft) }
}

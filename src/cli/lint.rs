//! `zkctl lint`: reads zoo.cfg files with what lies beside them, and inventories; shows what is wrong with them.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::arguments::{Lint, Output, is_inventory};
use super::{err, out, show};
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::verbs;
use zkctl_proto::config::lint::{LintInput, lint};
use zkctl_proto::config::{Draft, text_of};

/// Checks files; answers the exit code.
pub(super) fn run(arguments: &Lint, output: Output) -> u8 {
    let (mut inputs, mut errors, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for path in &arguments.files {
        let file = path.display().to_string();
        let read = if is_inventory(&file) {
            verbs::lint(path).map(|found| {
                errors.extend(found.errors);
                warnings.extend(found.warnings);
            })
        } else {
            let text = fs::read(path).map(text_of);
            let text = text.map_err(|error| Failure::new(exit::USAGE, format!("{file}: {error}")));
            text.map(|text| inputs.push(beside(file, text)))
        };
        if let Err(failure) = read {
            if output == Output::Json {
                out(&show::failure_json(&failure));
            }
            err(&format!("error: {failure}\n"));
            return exit::USAGE;
        }
    }
    if !inputs.is_empty() {
        let report = lint(&inputs);
        errors.extend(report.errors.iter().map(ToString::to_string));
        warnings.extend(report.warnings.iter().map(ToString::to_string));
    }
    show(&arguments.files, &errors, &warnings, output);
    if errors.is_empty() { 0 } else { exit::INVALID }
}

fn show(files: &[PathBuf], errors: &[String], warnings: &[String], output: Output) {
    if output == Output::Json {
        let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        out(&show::json(&json!({ "schema": 1, "files": files, "errors": errors, "warnings": warnings })));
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
fn beside(file: String, text: String) -> LintInput {
    let draft = Draft::read(&file, &text, &[]);
    let my_id = draft.data_dir().and_then(|dir| fs::read_to_string(Path::new(dir).join("myid")).ok());
    let dynamic = draft.dynamic_config_file().map(str::to_owned);
    let dynamic = dynamic.and_then(|name| Some((name.clone(), fs::read(&name).ok().map(text_of)?)));
    LintInput { file, text, my_id, dynamic }
}

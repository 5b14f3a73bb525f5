//! `zkctl lint`: checks inventories, and zoo.cfg files with their dynamic file and myid.

use std::fs;

use super::prelude::*;
use zkctl_proto::config::lint::{LintInput, lint};
use zkctl_proto::config::{Draft, text_of};

/// Check inventories and zoo.cfg files, several as one ensemble
#[derive(Parser)]
#[command(name = "lint", args = ignores(&["inventory", "yes", "quiet", "color"]))]
#[command(after_help = "\
Examples
  zkctl lint conf/zoo.cfg
  zkctl lint zk1/conf/zoo.cfg zk2/conf/zoo.cfg zk3/conf/zoo.cfg
  zkctl lint inventories/prod.yaml

Inventories are checked as deploy would check them, without asking a host.
Exit code: 0 nothing wrong (there may be warnings), 3 errors.")]
pub(super) struct Lint {
    /// The files
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl Run for Lint {
    fn run(self, cli: Invocation) -> u8 {
        let (mut inputs, mut errors, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
        for path in &self.files {
            let file = path.display().to_string();
            let read = if complete::is_yaml(path) {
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
                cli.screen.fail(&failure);
                return exit::USAGE;
            }
        }
        if !inputs.is_empty() {
            let report = lint(&inputs);
            errors.extend(report.errors.iter().map(ToString::to_string));
            warnings.extend(report.warnings.iter().map(ToString::to_string));
        }
        show(&self.files, &errors, &warnings, cli.screen);
        if errors.is_empty() { 0 } else { exit::INVALID }
    }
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
fn beside(file: String, text: String) -> LintInput {
    let draft = Draft::read(&file, &text, &[]);
    let my_id = draft.data_dir().and_then(|dir| fs::read_to_string(Path::new(dir).join("myid")).ok());
    let dynamic = draft.dynamic_config_file().map(str::to_owned);
    let dynamic = dynamic.and_then(|name| Some((name.clone(), fs::read(&name).ok().map(text_of)?)));
    LintInput { file, text, my_id, dynamic }
}

//! `status` and `check` of several inventories: one row for each, and the worst exit code.

use serde_json::Value;

use super::prelude::*;
use crate::cli::output::progress::with_known_inventory;
use crate::cli::output::{error_json, json_text, table};

/// What a command has found for one inventory.
pub(super) struct Summary {
    pub(super) cluster: String,
    /// The last line of the command's output for this inventory alone.
    pub(super) line: String,
    /// The command's JSON for this inventory alone.
    pub(super) json: Value,
    pub(super) exit: u8,
}

/// Orders exit codes from the best to the worst. An ensemble that could not be examined may be worse than a degraded one.
fn severity(code: u8) -> (u8, u8) {
    match code {
        0 => (0, code),
        exit::DEGRADED => (1, code),
        _ => (2, code),
    }
}

/// Examines one inventory after the other. Returns the text for stdout, and the worst exit code.
pub(super) async fn summarize(
    context: &Context,
    screen: Screen,
    inventories: &[PathBuf],
    examine: impl AsyncFn(&Context) -> Result<Summary, Failure>,
) -> (String, u8) {
    let (mut rows, mut objects, mut worst) = (Vec::new(), Vec::new(), 0);
    for file in inventories {
        let context = Context { argument: Some(file.clone()), ..with_known_inventory(context) };
        let Summary { cluster, line, mut json, exit } = examine(&context).await.unwrap_or_else(|failure| {
            screen.print_error(&failure);
            let line = format!("error: {}", failure.what.lines().next().unwrap_or_default());
            Summary {
                cluster: "-".into(),
                line,
                json: json!({ "error": error_json(&failure) }),
                exit: failure.exit,
            }
        });
        let name = file.display().to_string();
        (json["inventory"], json["exit"]) = (name.as_str().into(), exit.into());
        rows.push(vec![name, cluster, line]);
        objects.push(json);
        worst = std::cmp::max_by_key(worst, exit, |code| severity(*code));
    }
    let text = match screen.json {
        true => json_text(&json!({ "schema": 1, "inventories": objects })),
        false => table(&["INVENTORY", "CLUSTER", "SUMMARY"], rows, false),
    };
    (text, worst)
}

/// Node names would be ambiguous with several inventories.
pub(super) fn refuse_nodes(names: &[String]) -> Result<(), Failure> {
    let Some(name) = names.first() else { return Ok(()) };
    Err(Failure::new(
        exit::USAGE,
        format!("the node {name} cannot be named together with several inventories"),
    )
    .next("name one inventory, or leave out the nodes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_health_is_worse_than_a_degraded_one() {
        assert!(
            [0, exit::DEGRADED, exit::PARTIAL, exit::PREFLIGHT, exit::NO_QUORUM]
                .is_sorted_by_key(|code| severity(*code))
        );
    }
}

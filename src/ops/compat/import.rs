//! The library's view of an import. Its `Finding` is also the JSON of `zkctl import`.

use std::path::PathBuf;

use serde::Serialize;

use crate::base::failure::Failure;
use crate::base::finding::{self, Severity};
use crate::features::import::{self, ImportOptions, Imported};
use crate::planner::view::Plan;
use crate::runner::job::Context;

/// The severity of a finding, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// Data can be lost, or the service can stop.
    Danger,
    /// The ensemble works, and could be better.
    Advice,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub weight: Weight,
    /// The affected nodes; empty if the finding concerns the whole ensemble.
    pub nodes: Vec<String>,
    pub what: String,
    pub fix: String,
}

/// The findings in their released form.
pub fn weighted(findings: &[finding::Finding]) -> Vec<Finding> {
    let view = |finding::Finding { severity, nodes, what, fix, .. }| {
        let weight = if severity == Severity::Error { Weight::Danger } else { Weight::Advice };
        Finding { weight, nodes, what, fix: fix.to_string() }
    };
    findings.iter().cloned().map(view).collect()
}

pub fn findings(imported: &Imported) -> Vec<Finding> {
    weighted(&import::findings(imported))
}

#[derive(Clone, Debug)]
pub struct Import {
    pub cluster: String,
    pub imported: Imported,
    pub findings: Vec<Finding>,
    pub file: PathBuf,
    /// The inventory.
    pub text: String,
    /// What `deploy` would do with the inventory; nothing, if all is well.
    pub plan: Plan,
}

pub async fn import(context: &Context, options: &ImportOptions) -> Result<Import, Failure> {
    let import::Import { cluster, imported, findings, file, text, plan } =
        import::import(context, options).await?;
    Ok(Import { cluster, imported, findings: weighted(&findings), file, text, plan })
}

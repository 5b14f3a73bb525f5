//! `cluster_id`, with which an inventory pins the one ensemble that it means. zkctl never writes this key.

use std::cell::RefCell;
use std::path::Path;

use super::walk::{At, Document, Findings};
use super::{read_text, spans, yaml};
use crate::base::finding::Severity;

pub(super) fn read(top: &At<'_>) -> Option<String> {
    let at = top.entry("cluster_id")?;
    // A template may have left the value out, and the inventory would then pin nothing.
    let id = top.get("cluster_id").map_or(Some(String::new()), |at| at.text())?.to_ascii_lowercase();
    if id.len() != 16 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        let help = "copy the line that the first deploy printed, or the `id` from conf/zkctl-cluster.json in a node's directory";
        at.problem(format!("`{id}` is not a cluster id, which has 16 hexadecimal digits"), Some(help.into()));
        return None;
    }
    Some(id)
}

/// The pin in an inventory's file. Programs can build an `Ensemble`, so that has no field for it.
pub(crate) fn pin_in(file: &Path) -> Option<String> {
    let whole = read_text(file).ok()?.into_string();
    let text = Some(whole.trim_start_matches('\u{feff}')).filter(|text| text.contains("cluster_id"))?;
    let (problems, warnings) = (Findings::new(Severity::Error), Findings::new(Severity::Warning));
    let document =
        Document { text, tree: spans::parse(text).ok()?, problems, warnings, rereadings: RefCell::default() };
    read(&At { document: &document, value: &yaml::read(text).ok()?, path: Vec::new() })
}

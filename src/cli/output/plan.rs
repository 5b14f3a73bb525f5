//! A plan as text.

use super::streams::paint;
use zkctl_ops::planner::{FileChange, Need, NodePlan, Plan};

/// What differs on each node, the changed files, the notes and the steps.
pub(crate) fn plan(plan: &Plan, colour: bool) -> String {
    let mut out = String::new();
    if plan.has_nothing_to_do() {
        // Plans such as those of `stop` and `destroy` do not compare the nodes with the inventory.
        let why = if plan.nodes.is_empty() { " on the hosts" } else { ": every node matches the inventory" };
        out.push_str(&format!("nothing to change{why}\n"));
    }
    let changed: Vec<&NodePlan> = plan.nodes.iter().filter(|node| node.need != Need::Nothing).collect();
    let mut needs: Vec<(Vec<&str>, String)> = Vec::new();
    for node in &changed {
        let what = describe(node);
        match needs.iter_mut().find(|(_, known)| *known == what) {
            Some((names, _)) => names.push(&node.node),
            None => needs.push((vec![&node.node], what)),
        }
    }
    for (names, what) in needs {
        out.push_str(&format!("{}: {what}\n", paint(colour, "1", &names.join(", "))));
    }
    for (nodes, file) in shared(&changed) {
        out.push_str(&file_change(&nodes, &file, colour));
    }
    for note in &plan.notes {
        out.push_str(&format!("note: {note}\n"));
    }
    if !plan.verdict.refuses() && !plan.steps.is_empty() {
        out.push_str("steps:\n");
        for (i, step) in plan.steps.iter().enumerate() {
            out.push_str(&format!("  {}. {}\n", i + 1, step.title()));
        }
    }
    // A refusal is printed later, as the error.
    for later in plan.later.iter().filter(|_| !plan.verdict.refuses()) {
        out.push_str(&format!("still to do: {later}\n"));
    }
    out
}

/// File changes with their nodes. Changes that differ only in the node's name are merged, with `*` for the name in the path.
fn shared(nodes: &[&NodePlan]) -> Vec<(Vec<String>, FileChange)> {
    let mut out: Vec<(Vec<String>, FileChange, String)> = Vec::new();
    for node in nodes {
        for file in &node.files {
            // The first two lines of a difference are the file's names. What is in a new file is not shown.
            let lines: Vec<&str> = file.diff.lines().skip(2).filter(|_| !file.new).collect();
            let anywhere = file.path.replace(&format!("/{}/", node.node), "/*/");
            let anywhere = anywhere.replace(&format!("-{}.service", node.node), "-*.service");
            let key = format!("{anywhere}\n{}\n{}", file.new, lines.join("\n")).replace(&node.node, "NODE");
            match out.iter_mut().find(|(_, _, known)| *known == key) {
                Some((names, file, _)) => {
                    names.push(node.node.clone());
                    file.path = anywhere;
                }
                None => out.push((vec![node.node.clone()], file.clone(), key)),
            }
        }
    }
    out.into_iter().map(|(names, file, _)| (names, file)).collect()
}

fn file_change(nodes: &[String], file: &FileChange, colour: bool) -> String {
    // zkctl's own notes beside zoo.cfg tell the operator nothing.
    if file.path.ends_with(".json") {
        return String::new();
    }
    let what = if file.new { "new " } else { "" };
    let mut out = format!("{}: {what}{}\n", nodes.join(", "), file.path);
    for line in file.diff.lines().skip(2).filter(|_| !file.new) {
        let shown = match line.as_bytes().first() {
            Some(b'+') => paint(colour, "32", line),
            Some(b'-') => paint(colour, "31", line),
            _ => line.to_owned(),
        };
        out.push_str(&format!("  {shown}\n"));
    }
    if file.diff.is_empty() && !file.new {
        out.push_str("  a secret value changes\n");
    }
    out
}

fn describe(node: &NodePlan) -> String {
    let what = match node.need {
        Need::Nothing => "nothing to do",
        Need::Files => "new files",
        Need::Start => "start",
        Need::Restart => "restart",
    };
    if node.why.is_empty() { what.into() } else { format!("{what} ({})", node.why.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_ops::base::finding::{Finding, Severity};

    #[test]
    fn what_is_refused_is_not_still_to_do_as_well() {
        let what = "zk1: its host cannot be reached".to_owned();
        let mut shown = Plan::default();
        shown.later.push(what.clone());
        assert_eq!(plan(&shown, false), "still to do: zk1: its host cannot be reached\n");
        let finding = Finding {
            severity: Severity::Error,
            nodes: vec![],
            hosts: vec![],
            from: vec![],
            what,
            fix: "".into(),
        };
        shown.verdict.refuse(1, [finding]);
        assert_eq!(plan(&shown, false), "");
    }
}

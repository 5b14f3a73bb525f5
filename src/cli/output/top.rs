//! The tables of `zkctl top`. They are made from its JSON, so both formats are sorted alike.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use clap::ValueEnum;
use comfy_table::{CellAlignment, Table, presets};
use dialoguer::console::{measure_text_width, truncate_str};
use serde_json::Value;

use super::streams::paint;
use zkctl_proto::text::escape_control;
use zkctl_reports::names::natural_order;

/// Rows of each table where the terminal's height is not the limit.
const ROWS: usize = 15;
/// A terminal shows so many characters of a text that is not in the last column.
const CELL_CHARS: usize = 32;
/// On a narrow terminal these columns are dropped, in this order, until the last one has `LAST_CHARS`.
const SPARED: [Column; 3] = [Column::Node, Column::Session, Column::Identity];
const LAST_CHARS: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Column {
    Requests,
    Bytes,
    Events,
    Failed,
    Watches,
    Ephemerals,
    Path,
    Operation,
    Address,
    Session,
    Identity,
    Node,
}

impl Column {
    /// The column's key in JSON, and its heading.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Column::Requests => ("requests_per_s", "REQ/S"),
            Column::Bytes => ("bytes_per_s", "BYTES/S"),
            Column::Events => ("events_per_s", "EVENTS/S"),
            Column::Failed => ("failed_per_s", "FAILED/S"),
            Column::Watches => ("watches", "WATCHES"),
            Column::Ephemerals => ("ephemerals", "EPHEMERALS"),
            Column::Path => ("path", "PATH"),
            Column::Operation => ("operation", "OPERATION"),
            Column::Address => ("address", "ADDRESS"),
            Column::Session => ("session", "SESSION"),
            Column::Identity => ("identity", "IDENTITY"),
            Column::Node => ("node", "NODE"),
        }
    }

    fn is_number(self) -> bool {
        matches!(
            self,
            Column::Requests
                | Column::Bytes
                | Column::Events
                | Column::Failed
                | Column::Watches
                | Column::Ephemerals
        )
    }

    fn text(self, row: &Value) -> String {
        let value = &row[self.names().0];
        match (self, value.as_f64(), value.as_str()) {
            (Column::Bytes, Some(bytes), _) => size(bytes),
            (_, Some(rate), _) if rate < 9.95 && rate.fract() != 0.0 => format!("{rate:.1}"),
            (_, Some(number), _) => format!("{number:.0}"),
            (_, _, Some(text)) => escape_control(text, &[]),
            _ => "-".into(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum List {
    Paths,
    Clients,
    Operations,
    Sessions,
}

impl List {
    /// The list's key in JSON, and its columns.
    fn parts(self) -> (&'static str, &'static [Column]) {
        use Column::*;
        match self {
            List::Paths => ("paths", &[Requests, Bytes, Events, Path]),
            List::Clients => {
                ("clients", &[Requests, Bytes, Events, Failed, Address, Session, Identity, Node, Path])
            }
            List::Operations => ("operations", &[Requests, Bytes, Events, Failed, Operation]),
            List::Sessions => ("sessions", &[Watches, Ephemerals, Address, Session, Node, Identity]),
        }
    }
}

/// What is shown, and in which order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) sort: Column,
    pub(crate) is_reversed: bool,
    /// `None`: all lists.
    pub(crate) only: Option<List>,
}

impl Layout {
    fn lists(&self) -> &[List] {
        if self.only.is_some() { self.only.as_slice() } else { List::value_variants() }
    }

    /// Sorts by the next of the columns that are shown, or by the one before.
    pub(crate) fn step(&mut self, is_forward: bool) {
        let columns = self.only.map_or(Column::value_variants(), |list| list.parts().1);
        let step = if is_forward { 1 } else { columns.len() - 1 };
        let at = columns.iter().position(|column| *column == self.sort);
        self.sort = columns[at.map_or(0, |at| (at + step) % columns.len())];
    }

    /// Sorts the lists that have the column: numbers from the largest, texts from the first, and what is unknown last.
    pub(crate) fn sorted(&self, mut view: Value) -> Value {
        let key = self.sort.names().0;
        let order = |a: &Value, b: &Value| {
            let order = match (&a[key], &b[key]) {
                // Session ids are hexadecimal.
                (Value::String(a), Value::String(b)) if self.sort == Column::Session => a.cmp(b),
                (Value::String(a), Value::String(b)) => natural_order(a, b),
                (a, b) => b.as_f64().partial_cmp(&a.as_f64()).unwrap_or(Ordering::Equal),
            };
            a[key].is_null().cmp(&b[key].is_null()).then(if self.is_reversed {
                order.reverse()
            } else {
                order
            })
        };
        for list in List::value_variants() {
            view[list.parts().0].as_array_mut().into_iter().for_each(|rows| rows.sort_by(order));
        }
        view
    }

    /// The summary and the tables. With a terminal's width and height they fit into it.
    pub(crate) fn lines(&self, view: &Value, room: Option<(usize, usize)>, colour: bool) -> Vec<String> {
        let view = self.sorted(view.clone());
        let width = room.map(|(width, _)| width);
        let clip = |line: &str| truncate_str(line.trim_end(), width.unwrap_or(usize::MAX), "…").into_owned();
        let mut lines: Vec<String> = summary(&view).iter().map(|line| clip(line)).collect();
        let rows = |list: &List| view[list.parts().0].as_array().map_or(&[][..], Vec::as_slice);
        let wanted: Vec<usize> = self.lists().iter().map(|list| rows(list).len()).collect();
        let shown = match room {
            Some((_, height)) => shares(&wanted, height.saturating_sub(lines.len() + 2 * wanted.len())),
            None if self.only.is_some() => wanted,
            None => wanted.iter().map(|rows| ROWS.min(*rows)).collect(),
        };
        for (list, count) in self.lists().iter().zip(shown) {
            let table = self.table(*list, &rows(list)[..count], width);
            let mut table = table.iter().map(|line| clip(line));
            lines.extend([String::new(), paint(colour, "1", &table.next().unwrap_or_default())]);
            lines.extend(table);
        }
        lines
    }

    fn table(&self, list: List, rows: &[Value], width: Option<usize>) -> Vec<String> {
        let mut columns = list.parts().1.to_vec();
        columns.retain(|column| match column {
            _ if *column == self.sort => true,
            Column::Identity => rows.iter().any(|row| !row["identity"].is_null()),
            Column::Failed => rows.iter().any(|row| row["failed"].as_u64() > Some(0)),
            _ => true,
        });
        let Some(width) = width else { return self.cells(&columns, rows, [usize::MAX; 2]) };
        // The columns that the last cell has, and those that it would take.
        let measure = |columns: &[Column]| {
            let lines = self.cells(columns, rows, [CELL_CHARS, usize::MAX]);
            let last = columns.last().map_or("", |column| column.names().1);
            let last_at = lines.first().and_then(|head| head.rfind(last)).unwrap_or(0);
            let widest = lines.iter().map(|line| measure_text_width(line.trim_end())).max().unwrap_or(0);
            (width.saturating_sub(last_at), widest.saturating_sub(last_at))
        };
        for spared in SPARED.iter().filter(|spared| **spared != self.sort) {
            let (room, wanted) = measure(&columns);
            if room >= wanted.min(LAST_CHARS) {
                break;
            }
            columns.retain(|column| column != spared);
        }
        self.cells(&columns, rows, [CELL_CHARS, measure(&columns).0])
    }

    /// The last column is cut to `last_width`, and the others to `width`.
    fn cells(&self, columns: &[Column], rows: &[Value], [width, last_width]: [usize; 2]) -> Vec<String> {
        let mut table = Table::new();
        table.load_style(presets::NOTHING).force_no_tty();
        table.set_header(columns.iter().map(|column| {
            let mark = if column.is_number() == self.is_reversed { "^" } else { "v" };
            let heading = column.names().1;
            if *column == self.sort { format!("{heading} {mark}") } else { heading.to_owned() }
        }));
        for row in rows {
            table.add_row(columns.iter().map(|column| {
                cut_middle(&column.text(row), if Some(column) == columns.last() { last_width } else { width })
            }));
        }
        for (cells, column) in table.column_iter_mut().zip(columns) {
            cells.set_padding((0, 2));
            if column.is_number() {
                cells.set_cell_alignment(CellAlignment::Right);
            }
        }
        table.lines().collect()
    }
}

/// The text in at most `width` columns of a terminal, where Chinese characters take two. `…` marks what is cut off. Both ends are
/// kept: names often differ only in the number at their end.
fn cut_middle(text: &str, width: usize) -> String {
    if measure_text_width(text) <= width {
        return text.to_owned();
    }
    let mut ends = text.char_indices().map(|(at, _)| &text[at..]);
    let end = ends.find(|end| measure_text_width(end) <= width / 2).unwrap_or_default();
    truncate_str(text, (width - measure_text_width(end)).max(1), "…").into_owned() + end
}

/// Divides `room` rows among lists. What a short one does not need goes to the others.
fn shares(wanted: &[usize], mut room: usize) -> Vec<usize> {
    let mut shown = vec![0; wanted.len()];
    while room > 0
        && let Some(at) = (0..wanted.len()).filter(|at| shown[*at] < wanted[*at]).min_by_key(|at| shown[*at])
    {
        shown[at] += 1;
        room -= 1;
    }
    shown
}

/// The totals, each server's share, and what is not known. Servers with the same remark share a line.
fn summary(view: &Value) -> Vec<String> {
    let (total, nodes) = (&view["total"], view["nodes"].as_array().map_or(&[][..], Vec::as_slice));
    let [requests, bytes, events] =
        [Column::Requests, Column::Bytes, Column::Events].map(|of| of.text(total));
    let name = escape_control(view["cluster"].as_str().unwrap_or("this server"), &[]);
    let mut lines = vec![match view["seconds"].as_f64().filter(|seconds| *seconds > 0.0) {
        Some(seconds) => {
            let bytes = if total["bytes"].is_null() { String::new() } else { format!(", {bytes} bytes/s") };
            format!("{name}: {requests} requests/s{bytes}, {events} events/s in {seconds:.1} s")
        }
        None if nodes.iter().all(|node| node["error"].is_string()) => {
            format!("{name}: no server could be asked")
        }
        None => format!("{name}: counting"),
    }];
    let counted = nodes.iter().filter(|node| node["seconds"].as_f64() > Some(0.0));
    let share = |node: &Value| match node["sampled_one_in"].as_u64().filter(|one_in| *one_in > 1) {
        Some(one_in) => {
            format!("{} {}/s (1 in {one_in} sampled)", Column::Node.text(node), Column::Requests.text(node))
        }
        None => format!("{} {}/s", Column::Node.text(node), Column::Requests.text(node)),
    };
    lines.extend(Some(counted.map(share).collect::<Vec<_>>().join(", ")).filter(|line| !line.is_empty()));
    let mut remarks = BTreeMap::<&str, Vec<String>>::new();
    for node in nodes {
        let notes = node["notes"].as_array().into_iter().flatten();
        for remark in notes.chain([&node["error"]]).filter_map(Value::as_str) {
            remarks.entry(remark).or_default().push(Column::Node.text(node));
        }
    }
    lines.extend(
        remarks
            .iter()
            .map(|(remark, nodes)| format!("{}: {}", nodes.join(", "), escape_control(remark, &[]))),
    );
    lines
}

fn size(bytes: f64) -> String {
    let units = [("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10)];
    match units.into_iter().find(|(_, unit)| bytes >= f64::from(*unit)) {
        Some((letter, unit)) => format!("{:.1}{letter}", bytes / f64::from(unit)),
        None => format!("{bytes:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn view() -> Value {
        let client = |n: u32| {
            json!({ "node": "zk1", "address": format!("10.0.0.{n}:40000"), "session": format!("0x1000000000000{n:02}"),
                    "identity": (n > 0).then_some("digest:\x1b[2Jbob"), "path": "/app/config/\n",
                    "requests_per_s": 100 - n, "bytes_per_s": n * 1024, "events_per_s": 0.5 })
        };
        json!({ "cluster": "prod", "seconds": 2.0, "total": {}, "nodes": [], "paths": [], "operations": [], "sessions": [],
                "clients": (0..50).map(client).collect::<Vec<_>>() })
    }

    #[test]
    fn tables_fit_any_terminal_and_pass_on_no_control_character() {
        for (width, height) in [(200, 50), (80, 24), (20, 12)] {
            for &sort in Column::value_variants() {
                let layout = Layout { sort, is_reversed: false, only: None };
                let lines = layout.lines(&view(), Some((width, height)), false);
                assert_eq!(lines.len(), height);
                let fits = |line: &String| line.chars().count() <= width && !line.contains(char::is_control);
                assert!(lines.iter().all(fits), "{lines:#?}");
                assert!(width < 200 || lines.iter().any(|line| line.contains("digest:\\u{1b}[2Jbob")));
            }
        }
    }

    #[test]
    fn a_long_path_is_cut_in_the_middle() {
        let layout = Layout { sort: Column::Requests, is_reversed: false, only: Some(List::Paths) };
        for (path, shown) in
            [("/app/config", "/app/config"), ("/app/configs", "/app/…nfigs"), ("/配置/数据库", "/配置/…据库")]
        {
            let mut view = view();
            view["paths"] = json!([{ "path": path }]);
            let lines = layout.lines(&view, Some((39, 10)), false);
            assert!(lines.last().unwrap().ends_with(&format!(" {shown}")), "{lines:#?}");
        }
    }

    #[test]
    fn numbers_are_sorted_from_the_largest_and_unknown_values_last() {
        for (sort, is_reversed, first, last) in [
            (Column::Requests, false, 0, 49),
            (Column::Bytes, false, 49, 0),
            (Column::Bytes, true, 0, 49),
            (Column::Session, true, 49, 0),
            (Column::Identity, false, 1, 0),
            (Column::Identity, true, 1, 0),
            (Column::Watches, true, 0, 49),
        ] {
            let sorted = Layout { sort, is_reversed, only: None }.sorted(view());
            let ends = [0, 49].map(|at| 100 - sorted["clients"][at]["requests_per_s"].as_u64().unwrap());
            assert_eq!(ends, [first, last], "{sort:?}");
        }
    }
}

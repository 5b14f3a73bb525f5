//! Tables without lines.

use comfy_table::{Cell, ContentArrangement, Table, presets};

use super::escape::own_sequences;

/// The rows below the header, in aligned columns. `colour` keeps the colours of cells, whose texts must then be escaped already.
pub(crate) fn table<C: Into<Cell>>(
    header: &[&str],
    rows: impl IntoIterator<Item = Vec<C>>,
    colour: bool,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    if colour {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    table.set_header(header).add_rows(rows);
    table.column_iter_mut().for_each(|column| _ = column.set_padding((0, 2)));
    let text: String = table.lines().map(|line| format!("{}\n", line.trim_end())).collect();
    if colour { own_sequences(&text) } else { text }
}

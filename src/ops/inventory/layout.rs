//! Changes to a YAML text that keep its layout, and leave each comment with the item that it describes.
//!
//! An item's comments are those on its lines, those directly above it, and those below it that are indented further.

use std::ops::Range;

use super::spans::{self, Kind, PathPart, Tree, dash_before, line_start};

/// The offset after the line break that follows `at`.
fn line_end(text: &str, at: usize) -> usize {
    text[at..].find('\n').map_or(text.len(), |n| at + n + 1)
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start_matches([' ', '\t']).len()
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

fn starts_line(text: &str, at: usize) -> bool {
    text[line_start(text, at)..at].trim().is_empty()
}

/// The next offset from `at` that is neither blank nor in a comment.
fn next_token(text: &str, mut at: usize) -> usize {
    loop {
        at = text.len() - text[at..].trim_start().len();
        if !text[at..].starts_with('#') {
            return at;
        }
        at = line_end(text, at);
    }
}

fn comma_after(text: &str, at: usize) -> Option<usize> {
    Some(next_token(text, at)).filter(|next| text[*next..].starts_with(','))
}

/// The end of the lines of an item that starts in `column`, with the comments below it.
fn end_of_item(text: &str, column: usize, end: usize) -> usize {
    // The span of a block scalar includes its line break.
    let end = line_end(text, text[..end].trim_end().len());
    let below =
        text[end..].split_inclusive('\n').take_while(|line| is_comment(line) && indent(line) > column);
    end + below.map(str::len).sum::<usize>()
}

/// The comment lines directly above the line of `at`, except those that belong to the item before, and items that are
/// commented out.
fn comments_above(text: &str, at: usize) -> Range<usize> {
    let end = line_start(text, at);
    let column = indent(&text[end..]);
    let is_own = |line: &&str| is_comment(line) && indent(line) <= column;
    let lines: Vec<&str> = text[..end].split_inclusive('\n').rev().take_while(is_own).collect();
    let is_item = |line: &&str| {
        let content = line.trim_start_matches([' ', '\t', '#']);
        content.starts_with('{') || content.starts_with("- ") && content.contains(':')
    };
    let length = if lines.iter().any(is_item) { 0 } else { lines.iter().map(|line| line.len()).sum() };
    end - length..end
}

/// Inserts lines at the start of a line, or at the end of a text without a final line break.
fn insert_lines(text: &mut String, at: usize, lines: &str) {
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let lines = lines.replace('\n', newline);
    match text[..at].ends_with('\n') {
        true => text.insert_str(at, &format!("{lines}{newline}")),
        false => text.insert_str(at, &format!("{newline}{lines}")),
    }
}

/// Sets a key of the mapping at `at`. A new key goes after the first of `anchors` that exists, else after the last key.
pub(super) fn place_in(
    text: &str,
    at: &[PathPart],
    anchors: &[&str],
    key: &str,
    value: &str,
) -> Option<String> {
    let tree = spans::parse(text).ok()??;
    let Kind::Map { pairs, flow } = &tree.at(at)?.kind else { return None };
    let mut out = text.to_owned();
    if let Some(pair) = pairs.iter().find(|p| p.key == key) {
        if pair.value.span.is_empty() {
            let colon = next_token(text, pair.key_span.end);
            text[colon..].starts_with(':').then(|| out.insert_str(colon + 1, &format!(" {value}")))?;
        } else {
            out.replace_range(pair.value.span.clone(), value);
        }
        return Some(out);
    }
    let anchor = anchors.iter().find_map(|k| pairs.iter().find(|p| p.key == *k)).or(pairs.last())?;
    let end = anchor.span().end;
    if *flow {
        out.insert_str(end, &format!(", {key}: {value}"));
    } else {
        let column = pairs[0].key_span.start - line_start(text, pairs[0].key_span.start);
        insert_lines(&mut out, end_of_item(text, column, end), &format!("{:column$}{key}: {value}", ""));
    }
    Some(out)
}

/// Removes a key from a mapping, and the mapping with its last key. A missing key is no error.
pub(super) fn remove_key(text: &str, at: &[PathPart], key: &str) -> Option<String> {
    let tree = spans::parse(text).ok()??;
    let Some(Kind::Map { pairs, flow }) = tree.at(at).map(|found| &found.kind) else {
        return Some(text.to_owned());
    };
    let Some(index) = pairs.iter().position(|pair| pair.key == key) else { return Some(text.to_owned()) };
    if let ([_], Some((PathPart::Key(parent), above))) = (&pairs[..], at.split_last()) {
        return remove_key(text, above, parent);
    }
    let all: Vec<Range<usize>> = pairs.iter().map(spans::Pair::span).collect();
    // A node's first key shares its line with the dash, and cannot be cut by lines.
    (*flow || starts_line(text, all[index].start)).then(|| cut(text, &all, index, *flow, key))
}

/// Removes an item of the list at `at`. `name` is what comments would call it.
pub(super) fn remove_item(text: &str, at: &[PathPart], index: usize, name: &str) -> Option<String> {
    let tree = spans::parse(text).ok()??;
    let Kind::Seq { items, flow } = &tree.at(at)?.kind else { return None };
    let span = |item: &Tree| match flow {
        true => Some(item.span.clone()),
        false => Some(dash_before(text, item.span.start)?..item.span.end),
    };
    let all: Vec<Range<usize>> = items.iter().map(span).collect::<Option<_>>()?;
    (index < all.len()).then(|| cut(text, &all, index, *flow, name))
}

/// Removes one item of a collection with its comments, and in flow style with a comma.
fn cut(text: &str, all: &[Range<usize>], index: usize, flow: bool, name: &str) -> String {
    let (before, next) = (index.checked_sub(1).map(|i| &all[i]), all.get(index + 1));
    let (mut one, comma) =
        if flow { with_comma(text, before, &all[index], next) } else { (all[index].clone(), None) };
    let (start, end) = (line_start(text, one.start), line_end(text, one.end));
    let rest = text[one.end..end].trim_end_matches(['\r', '\n']);
    let mut cuts: Vec<Range<usize>> = comma.map(|at| at..at + 1).into_iter().collect();
    if !flow || starts_line(text, one.start) && (rest.trim().is_empty() || is_comment(rest)) {
        let above = comments_above(text, one.start);
        // Above the first item, a comment may be about the whole list.
        let is_heading = index == 0
            && next.is_some_and(|next| comments_above(text, next.start).is_empty())
            && !text[above.clone()].contains(name);
        one =
            if is_heading { start } else { above.start }..end_of_item(text, indent(&text[start..]), one.end);
        let is_blank = |line: Option<&str>| line.is_some_and(|line| line.trim().is_empty());
        let follows_gap = is_blank(text[..one.start].lines().next_back());
        if follows_gap && (one.end == text.len() || is_blank(text[one.end..].lines().next())) {
            one.start = line_start(text, one.start - 1);
        }
    } else if before.is_none_or(|before| before.end < start) && next.is_none_or(|next| next.start >= end) {
        // Only a bracket shares the line, so its comment is the item's.
        let kept = rest.find('#').map_or(rest, |comment| rest[..comment].trim_end());
        cuts.push(one.end + kept.len()..one.end + rest.len());
    }
    cuts.push(one);
    cuts.sort_by_key(|range| std::cmp::Reverse(range.start));
    let mut out = text.to_owned();
    cuts.into_iter().for_each(|range| out.replace_range(range, ""));
    out
}

/// An item in flow style with the comma beside it; else with the offset of the comma on another line that must go too.
fn with_comma(
    text: &str,
    before: Option<&Range<usize>>,
    one: &Range<usize>,
    next: Option<&Range<usize>>,
) -> (Range<usize>, Option<usize>) {
    let on_one_line = |from: usize, to: usize| !text[from..to].contains('\n');
    let left = before.and_then(|before| comma_after(text, before.end));
    let right = comma_after(text, one.end);
    match (left, right) {
        (_, Some(comma)) if on_one_line(one.end, comma) => {
            let next = next.map(|next| next.start).filter(|next| on_one_line(comma, *next));
            let before =
                left.map(|left| left + 1).filter(|left| next.is_none() && on_one_line(*left, one.start));
            (before.unwrap_or(one.start)..next.unwrap_or(comma + 1), None)
        }
        (Some(comma), _) if on_one_line(comma, one.start) => (comma..one.end, None),
        _ => (one.clone(), right.or(left)),
    }
}

/// Appends a mapping to the list at `at`, in the style of the last item.
pub(super) fn append_item(text: &str, at: &[PathPart], entries: &[String]) -> Option<String> {
    let tree = spans::parse(text).ok()??;
    let Kind::Seq { items, flow } = &tree.at(at)?.kind else { return None };
    let last = items.last()?;
    let inline = format!("{{ {} }}", entries.join(", "));
    let mut out = text.to_owned();
    if !flow {
        let dash = dash_before(text, last.span.start)?;
        let column = dash - line_start(text, dash);
        let item = match last.kind {
            Kind::Map { flow: true, .. } => inline,
            _ => entries.join(&format!("\n{:column$}  ", "")),
        };
        insert_lines(&mut out, end_of_item(text, column, last.span.end), &format!("{:column$}- {item}", ""));
        return Some(out);
    }
    let comma = comma_after(text, last.span.end);
    let end = comma.map_or(last.span.end, |comma| comma + 1);
    let start = line_start(text, last.span.start);
    if next_token(text, end) < line_end(text, end) {
        // The closing bracket is on the last item's line.
        let rest = text[end..line_end(text, end)].trim_end();
        let Some(comment) = rest.find('#').filter(|_| starts_line(text, last.span.start)) else {
            out.insert_str(last.span.end, &format!(", {inline}"));
            return Some(out);
        };
        let closing = rest[..comment].trim_end();
        let line = format!("{}{inline}{closing}", &text[start..last.span.start]);
        insert_lines(&mut out, line_end(text, end), &line);
        out.replace_range(last.span.end..end + closing.len(), ",");
        return Some(out);
    }
    let is_alone = items.iter().rev().nth(1).is_none_or(|before| before.span.end < start);
    let column = if is_alone { last.span.start - start } else { indent(&text[start..]).max(2) };
    let line = format!("{:column$}{inline}{}", "", if comma.is_some() { "," } else { "" });
    insert_lines(&mut out, end_of_item(text, column, end), &line);
    if comma.is_none() {
        out.insert(end, ',');
    }
    Some(out)
}

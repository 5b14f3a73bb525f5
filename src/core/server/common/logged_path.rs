//! The paths of requests in log lines.

use crate::pipeline::ReadRequest;
use zkctl_proto::wire::request::path_of;

/// A log line shows this many characters of a path.
const SHOWN_CHARS: usize = 200;
/// The path of an answer with at least this many bytes is kept. That costs little beside copying them.
const LONG_ANSWER: usize = 4 << 10;

fn beginning(path: &str, chars: usize) -> &str {
    if path.len() <= chars {
        return path;
    }
    path.char_indices().nth(chars).map_or(path, |(end, _)| &path[..end])
}

/// The path of a read is not validated, so it may hold a line break.
pub(crate) fn shown_path(path: &str) -> String {
    let shown = beginning(path, SHOWN_CHARS);
    shown.replace(char::is_control, "?") + if shown.len() < path.len() { "..." } else { "" }
}

/// The path of a client's last long answer, in case its connection is closed for its output.
#[derive(Debug, Default)]
pub(crate) struct LongRead(String);

impl LongRead {
    #[inline]
    pub(crate) fn on_answer(&mut self, request: &ReadRequest<'_>, len: usize) {
        if len >= LONG_ANSWER {
            beginning(path_of(request.op, request.body).unwrap_or(""), SHOWN_CHARS + 1)
                .clone_into(&mut self.0);
        }
    }

    pub(crate) fn path(&self) -> Option<&str> {
        Some(self.0.as_str()).filter(|path| !path.is_empty())
    }
}

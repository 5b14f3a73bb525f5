//! A terminal that a live view takes over: single keys come in, and whole screens go out.

use std::io;

use rustix::process::getpgrp;
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcgetwinsize, tcsetattr,
};

use super::escape::own_sequences;
use super::streams::out;

/// The alternate screen, without a cursor and without wrapping; and back.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// The terminal gets its settings and its contents back when this is dropped.
pub(crate) struct FullScreen {
    /// `None` if there are no keys to read, as with `docker exec -t`.
    before: Option<Termios>,
}

impl FullScreen {
    /// Ctrl-C and Ctrl-Z arrive as keys: a signal would leave the terminal like this.
    pub(crate) fn enter() -> FullScreen {
        let before = tcgetattr(io::stdin()).ok().filter(|_| tcgetpgrp(io::stdin()) == Ok(getpgrp()));
        let before = before.filter(|before| {
            let mut settings = before.clone();
            settings.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
            settings.special_codes[SpecialCodeIndex::VMIN] = 0;
            settings.special_codes[SpecialCodeIndex::VTIME] = 0;
            tcsetattr(io::stdin(), OptionalActions::Now, &settings).is_ok()
        });
        out(&own_sequences(ENTER));
        FullScreen { before }
    }

    /// Columns and lines.
    pub(crate) fn size(&self) -> (usize, usize) {
        let size = tcgetwinsize(io::stdout()).ok().filter(|size| size.ws_col > 0 && size.ws_row > 0);
        size.map_or((80, 24), |size| (size.ws_col.into(), size.ws_row.into()))
    }

    /// What was typed since the last call. Does not wait.
    pub(crate) fn keys(&self) -> Vec<u8> {
        let mut keys = [0; 64];
        let count = self.before.as_ref().and_then(|_| rustix::io::read(io::stdin(), &mut keys).ok());
        keys[..count.unwrap_or(0)].to_vec()
    }

    /// Shows these lines from the top, and `footer` in the last line.
    pub(crate) fn draw(&self, lines: &[String], footer: &str) {
        let (_, height) = self.size();
        let [top, clear_line, to_footer] =
            ["\x1b[H", "\x1b[1G\x1b[2K", &format!("\x1b[1G\x1b[J\x1b[{height};1H")].map(own_sequences);
        let body: String =
            lines.iter().take(height - 1).map(|line| format!("{clear_line}{line}\n")).collect();
        out(&format!("{top}{body}{to_footer}{footer}"));
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        out(&own_sequences(LEAVE));
        if let Some(before) = &self.before {
            let _ = tcsetattr(io::stdin(), OptionalActions::Flush, before);
        }
    }
}

//! Splits a JAAS file into tokens, either like Java's `StreamTokenizer` or as the file looks.

use super::error::Problem;
use crate::text::{Suspect, suspects, visible};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// With or without quotes.
    Word(String),
    Symbol(char),
}

pub(super) struct Tokens<'a> {
    file: &'a str,
    rest: &'a str,
    line: usize,
    column: usize,
    /// Whether to skip invisible characters and take look-alikes, `#` comments, single quotes and unquoted numbers.
    pub(super) as_it_looks: bool,
    /// Where the tokens so far differ from how they look. None of them quotes a word, which may be a password.
    pub(super) warnings: Vec<Problem>,
    /// The first quotation mark that the end of its line has closed: the likely cause of a later error.
    pub(super) open_quote: Option<Problem>,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(file: &'a str, text: &'a str, as_it_looks: bool) -> Tokens<'a> {
        Tokens { file, rest: text, line: 1, column: 1, as_it_looks, warnings: Vec::new(), open_quote: None }
    }

    pub(super) fn problem(&self, reason: impl Into<String>) -> Problem {
        Problem::in_file(self.file, reason).at(self.line)
    }

    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    /// What a character outside of quotes counts as; `None` if it is skipped.
    fn seen(&self, c: char) -> Option<char> {
        if self.as_it_looks { visible(c) } else { Some(c) }
    }

    fn bump(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        self.column += 1;
        if c == '\n' || (c == '\r' && !self.rest.starts_with('\n')) {
            (self.line, self.column) = (self.line + 1, 1);
        }
        Some(c)
    }

    fn skip(&mut self, bytes: usize) {
        let left = self.rest.len() - bytes;
        while self.rest.len() > left {
            self.bump();
        }
    }

    fn skip_blanks_and_comments(&mut self) {
        while let Some(c) = self.peek() {
            let to_line_end = || self.rest.find(['\r', '\n']).unwrap_or(self.rest.len());
            let bytes = match (self.seen(c), self.rest.strip_prefix("/*")) {
                (_, Some(comment)) => comment.find("*/").map_or(self.rest.len(), |end| end + 4),
                // One slash begins a comment, too.
                (Some('/'), _) => to_line_end(),
                (Some('#'), _) if self.as_it_looks => to_line_end(),
                (Some('\0'..=' ') | None, _) => c.len_utf8(),
                _ => return,
            };
            self.skip(bytes);
        }
    }

    pub(super) fn next(&mut self) -> Result<Option<Token>, Problem> {
        self.skip_blanks_and_comments();
        let Some(first) = self.peek().and_then(|c| self.seen(c)) else { return Ok(None) };
        match first {
            '\'' if !self.as_it_looks => Err(self.problem("Java takes only double quotes")),
            '0'..='9' | '.' | '-' if !self.as_it_looks => {
                Err(self.problem("Java needs quotes around a value that starts like a number"))
            }
            '"' | '\'' => Ok(Some(self.quoted(first))),
            _ if is_word(first) => self.unquoted().map(Some),
            _ => {
                self.bump();
                Ok(Some(Token::Symbol(first)))
            }
        }
    }

    fn unquoted(&mut self) -> Result<Token, Problem> {
        let length = self.rest.find(|c| self.seen(c).is_some_and(|c| !is_word(c))).unwrap_or(self.rest.len());
        let (written, after) = self.rest.split_at(length);
        let word: String = written.chars().filter_map(|c| self.seen(c)).collect();
        self.warn_of_suspect(&word, |_| true);
        self.skip(length);
        if after.starts_with('#') {
            return Err(self.problem("a value with punctuation needs double quotes"));
        }
        if after.starts_with('/') && !after[1..].starts_with(['/', '*']) {
            let problem = self.problem(format!("the slash in column {} starts a comment", self.column));
            self.warnings.push(problem.fix("put the value in double quotes"));
        }
        Ok(Token::Word(word))
    }

    /// Reads from the opening quotation mark, which counts as `quote`, to the closing one or the end of the line.
    fn quoted(&mut self, quote: char) -> Token {
        let is_straight = self.bump() == Some(quote);
        // A straight mark may have a typographic one as its partner, if there is no straight one.
        let has_straight_end =
            is_straight && self.rest.chars().find(|c| [quote, '\r', '\n'].contains(c)) == Some(quote);
        let (start, position) = (self.rest, (self.line, self.column));
        let (mut word, mut has_lost_backslash) = (String::new(), false);
        let is_closed = loop {
            match self.peek() {
                None | Some('\r' | '\n') => break false,
                Some(c) if c == quote || (!has_straight_end && self.seen(c) == Some(quote)) => break true,
                Some('\\') => {
                    self.bump();
                    has_lost_backslash |=
                        self.peek().is_some_and(|c| !matches!(c, '\\' | '"' | '\'' | '0'..='7'));
                    word.extend(self.escape());
                }
                Some(_) => word.extend(self.bump()),
            }
        };
        let end = (self.line, self.column);
        (self.line, self.column) = position;
        self.warn_of_suspect(&start[..start.len() - self.rest.len()], Suspect::is_blank);
        if has_lost_backslash {
            let problem = self.problem("a backslash in a value starts an escape sequence, as in Java");
            self.warnings.push(problem.fix("double the backslash if it is meant literally"));
        }
        if !is_closed {
            let problem = self.problem("a quotation mark is not closed on its line").fix("close it");
            self.open_quote.get_or_insert_with(|| problem.clone());
            self.warnings.push(problem);
        }
        (self.line, self.column) = end;
        if is_closed {
            self.bump();
        }
        Token::Word(word)
    }

    /// Reads what follows a backslash.
    fn escape(&mut self) -> Option<char> {
        Some(match self.bump()? {
            first @ '0'..='7' => {
                let mut code = first.to_digit(8)?;
                for _ in 0..if first <= '3' { 2 } else { 1 } {
                    let Some(digit) = self.peek().and_then(|c| c.to_digit(8)) else { break };
                    code = code * 8 + digit;
                    self.bump();
                }
                char::from_u32(code)?
            }
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            other => other,
        })
    }

    /// Warns of the first suspect character that `counts` in `word`, which starts at the present position.
    fn warn_of_suspect(&mut self, word: &str, counts: impl Fn(&Suspect) -> bool) {
        let (column, name) = match (suspects(word).find(counts), word.chars().position(|c| c == '\u{fffd}')) {
            (Some(suspect), _) if suspect.character == '\u{feff}' => {
                (suspect.column, "a byte order mark (BOM)".into())
            }
            (Some(suspect), _) => (suspect.column, suspect.to_string()),
            (None, Some(at)) => (at + 1, "a byte that is not UTF-8".into()),
            (None, None) => return,
        };
        let column = self.column + column - 1;
        let reason = format!(
            "column {column} has {name}, which both zkctl and Java treat as part of the name or value"
        );
        self.warnings
            .push(self.problem(reason).fix("retype the line, and save the file as UTF-8 without BOM"));
    }
}

fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || "$_-*.".contains(c) || c >= '\u{a0}'
}

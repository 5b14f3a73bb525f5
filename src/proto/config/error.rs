//! Errors and warnings about a configuration, with the line and a way to correct it.

use std::fmt;

/// An error or a warning about one file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// Name of the file, as given by the caller; `-D` for a property from the command line.
    pub file: String,
    /// Number of the line, counted from 1.
    pub line: Option<usize>,
    pub key: Option<String>,
    pub reason: String,
    /// How to correct it.
    pub fix: Option<String>,
}

impl Problem {
    /// A problem with no line, key or correction yet.
    pub fn in_file(file: &str, reason: impl Into<String>) -> Problem {
        Problem { file: file.into(), line: None, key: None, reason: reason.into(), fix: None }
    }

    pub fn at(self, line: usize) -> Problem {
        Problem { line: Some(line), ..self }
    }

    pub fn key(self, key: &str) -> Problem {
        Problem { key: Some(key.into()), ..self }
    }

    pub fn fix(self, fix: impl Into<String>) -> Problem {
        Problem { fix: Some(fix.into()), ..self }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        write!(f, ": ")?;
        if let Some(key) = &self.key {
            write!(f, "{key}: ")?;
        }
        write!(f, "{}", self.reason)?;
        if let Some(fix) = &self.fix {
            write!(f, "; {fix}")?;
        }
        Ok(())
    }
}

/// All errors that make a configuration unusable, and the warnings that were found as well.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigErrors {
    /// Not empty.
    pub errors: Vec<Problem>,
    pub warnings: Vec<Problem>,
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.errors.iter().map(Problem::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for ConfigErrors {}

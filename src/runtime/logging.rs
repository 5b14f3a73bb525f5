//! Writes the server's log to stderr, or to `zkctl.log` in a directory. As a service of systemd, the server writes into
//! the journal as well.
//!
//! The file is rotated each day and when it is too large; a limited number of old files is kept. A restarted server
//! appends to the current file, and so does one whose file logrotate has renamed.
//! Deliberately absent: what is logged (`server`).

use crate::clock;
use crate::file_system;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::UNIX_EPOCH;
use tracing::field::Field;
use tracing::{Event, Subscriber};
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer, Registry, reload};
use zkctl_core::server::Level;

/// A log file is rotated before it grows beyond this size.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// Number of old log files that are kept.
const FILES_KEPT: usize = 14;
const NAME: &str = "zkctl.log";

/// Logs a message at the given level.
pub(super) fn log(level: Level, text: &str) {
    match level {
        Level::Debug => tracing::debug!("{text}"),
        Level::Info => tracing::info!("{text}"),
        Level::Warn => tracing::warn!("{text}"),
    }
}

/// Logs a warning.
pub(super) fn warn(text: &str) {
    log(Level::Warn, text);
}

/// The most log lines that wait in memory for a slow disk or terminal. Further lines are dropped.
const LINES_WAITING_MAX: usize = 10_000;

/// A writer that never blocks its caller: a thread of its own writes the lines. Dropping the guard writes the lines
/// that are still waiting.
fn non_blocking(writer: impl Write + Send + 'static) -> (NonBlocking, WorkerGuard) {
    NonBlockingBuilder::default()
        .buffered_lines_limit(LINES_WAITING_MAX)
        .thread_name("logging")
        .finish(writer)
}

/// Whether stderr leads to systemd's journal.
fn stderr_is_journal() -> bool {
    let Ok(stat) = rustix::fs::fstat(io::stderr()) else { return false };
    std::env::var("JOURNAL_STREAM").is_ok_and(|stream| stream == format!("{}:{}", stat.st_dev, stat.st_ino))
}

type Filter = reload::Handle<Targets, Registry>;

/// Changes which lines are written.
static FILTER: OnceLock<Filter> = OnceLock::new();

/// Writes lines from this level on, until the server ends.
pub(super) fn set_level(level: &str) -> Result<String, String> {
    let level: tracing::Level = level
        .parse()
        .map_err(|_| format!("`{level}` is not a log level; use error, warn, info, debug or trace"))?;
    let filter = Targets::new().with_default(level);
    let handle = FILTER.get().ok_or("this server does not log")?;
    handle.reload(filter).map_err(|e| e.to_string())?;
    Ok(format!("the log level is now {}", level.to_string().to_lowercase()))
}

/// The filter of `ZKCTL_LOG`, or level `info` if that is invalid. Targets may use the library's path of this crate.
fn filter_of(directives: &str) -> Targets {
    let directives = directives.replace("zkctl::runtime", env!("CARGO_CRATE_NAME"));
    let list = directives.split(',').map(str::trim).filter(|d| !d.is_empty()).collect::<Vec<_>>().join(",");
    let filter = if list.is_empty() { Ok(Targets::new()) } else { list.parse() };
    filter.unwrap_or_else(|_| Targets::new().with_default(tracing::Level::INFO))
}

fn initial_filter() -> Targets {
    filter_of(std::env::var("ZKCTL_LOG").as_deref().unwrap_or("info"))
}

/// Whether `ZKCTL_LOG_FORMAT` asks for one JSON object on each line.
pub fn logs_json() -> bool {
    std::env::var("ZKCTL_LOG_FORMAT").is_ok_and(|format| format.trim().eq_ignore_ascii_case("json"))
}

/// Formats a line as `{"level":…,"message":…,"time":…}`.
struct JsonLine;

impl<S, N> FormatEvent<S, N> for JsonLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let time = format!("{:.6}", jiff::Timestamp::now());
        let mut line = serde_json::json!({ "level": event.metadata().level().as_str(), "time": time });
        // A message is `fmt::Arguments`, whose debug form is its text.
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            line[field.name()] = format!("{value:?}").into()
        });
        writeln!(out, "{line}")
    }
}

/// Writes lines as text or as JSON.
fn lines<S, W>(writer: W, colour: bool) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let layer = tracing_subscriber::fmt::layer().with_target(false).with_ansi(colour).with_writer(writer);
    if logs_json() { layer.event_format(JsonLine).boxed() } else { layer.boxed() }
}

/// The level of a [`log_line`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Info,
    Warn,
    Error,
}

/// Writes a line to stderr in the format of the server's log, also before the server has started and after it has exited.
pub fn log_line(severity: Severity, text: &str) {
    let stderr = lines(io::stderr, io::stderr().is_terminal());
    let subscriber = tracing_subscriber::registry().with(initial_filter()).with(stderr);
    tracing::subscriber::with_default(subscriber, || match severity {
        Severity::Info => tracing::info!("{text}"),
        Severity::Warn => tracing::warn!("{text}"),
        Severity::Error => tracing::error!("{text}"),
    });
}

/// Writes a line of level `info` to stdout, in the format of the server's log.
pub(super) fn log_line_to_stdout(text: &str) {
    let subscriber = tracing_subscriber::registry().with(initial_filter()).with(lines(io::stdout, false));
    tracing::subscriber::with_default(subscriber, || tracing::info!("{text}"));
}

/// Begins to log to a file in `dir`, or to stderr. Logging ends when the guards are dropped.
pub(super) fn start(dir: Option<&Path>) -> io::Result<Vec<WorkerGuard>> {
    let (filter, handle) = reload::Layer::new(initial_filter());
    let _ = FILTER.set(handle);
    let registry = tracing_subscriber::registry().with(filter);
    let Some(dir) = dir else {
        let colour = io::stderr().is_terminal();
        let (writer, guard) = non_blocking(io::stderr());
        let _ = registry.with(lines(writer, colour)).try_init();
        return Ok(vec![guard]);
    };
    file_system::create_dirs(dir)?;
    let (file, guard) = non_blocking(LogFile::open(dir, NAME)?);
    if !stderr_is_journal() {
        let _ = registry.with(lines(file, false)).try_init();
        return Ok(vec![guard]);
    }
    let (journal, journal_guard) = non_blocking(io::stderr());
    // Errors end the server, and the caller prints them to stderr.
    let writer = file.and(journal.with_min_level(tracing::Level::WARN));
    let _ = registry.with(lines(writer, false)).try_init();
    Ok(vec![guard, journal_guard])
}

/// Begins another log file, which a thread of its own writes and rotates. The last lines are written when the guard is dropped.
pub(super) fn open_file(dir: &Path, name: &'static str) -> io::Result<(NonBlocking, WorkerGuard)> {
    Ok(non_blocking(LogFile::open(dir, name)?))
}

/// The current log file.
#[derive(Debug)]
struct LogFile {
    dir: PathBuf,
    name: &'static str,
    file: File,
    /// Device and inode of the file.
    id: (u64, u64),
    /// Size of the file.
    bytes: u64,
    /// The day of the lines in the file, in days since 1970.
    day: u64,
}

/// Today in UTC, in days since 1970.
fn today() -> u64 {
    clock::since_1970().as_secs() / 86_400
}

/// Adds the time in milliseconds to the name of a log file.
fn set_aside(dir: &Path, name: &str) -> io::Result<()> {
    let stamp = clock::since_1970().as_millis();
    fs::rename(dir.join(name), dir.join(format!("{name}.{stamp}")))
}

/// Whether `set_aside` has added this suffix. Files with the numbers or dates of logrotate are not the server's to delete.
fn is_time_stamp(suffix: &str) -> bool {
    suffix.strip_prefix('.').is_some_and(|rest| rest.bytes().take_while(u8::is_ascii_digit).count() == 13)
}

impl LogFile {
    fn open(dir: &Path, name: &'static str) -> io::Result<LogFile> {
        let path = dir.join(name);
        let open = || file_system::options().create(true).append(true).open(&path);
        let file = open().or_else(|e| match e.kind() {
            // It may be the file of a server that ran as another user.
            io::ErrorKind::PermissionDenied if set_aside(dir, name).is_ok() => open(),
            _ => Err(e),
        })?;
        let meta = file.metadata()?;
        // If the file was last written on an earlier day, the first line of today rotates it.
        let written = meta.modified().ok().and_then(|m| m.duration_since(UNIX_EPOCH).ok());
        let day = written.filter(|_| meta.len() > 0).map_or(today(), |d| d.as_secs() / 86_400);
        Ok(LogFile {
            dir: dir.to_path_buf(),
            name,
            file,
            id: (meta.dev(), meta.ino()),
            bytes: meta.len(),
            day,
        })
    }

    /// Notices if another program has renamed, deleted or truncated the file.
    fn follow_name(&mut self) -> io::Result<()> {
        match fs::metadata(self.dir.join(self.name)) {
            Ok(meta) if (meta.dev(), meta.ino()) == self.id => self.bytes = meta.len(),
            _ => *self = LogFile::open(&self.dir, self.name)?,
        }
        Ok(())
    }

    /// Sets the current file aside, begins a new one, and deletes surplus old files.
    fn rotate(&mut self) -> io::Result<()> {
        let name = self.name;
        match set_aside(&self.dir, name) {
            // The last rotation could not open the new file.
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        *self = LogFile::open(&self.dir, name)?;
        self.day = today();
        let mut old: Vec<_> = fs::read_dir(&self.dir)?
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .filter(|file| file.strip_prefix(name).is_some_and(is_time_stamp))
            .collect();
        old.sort();
        let surplus = old.len().saturating_sub(FILES_KEPT);
        for name in &old[..surplus] {
            fs::remove_file(self.dir.join(name))?;
        }
        Ok(())
    }
}

impl Write for LogFile {
    /// Writes a line; rotates the file first if the day has changed or the line would make the file too large. If that
    /// fails, the line is written to the old file, and the next line tries again.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let _ = self.follow_name();
        if self.bytes > 0 && (self.day != today() || self.bytes + bytes.len() as u64 > FILE_BYTES_MAX) {
            let _ = self.rotate();
        }
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::empty_dir;

    #[test]
    fn a_filter_may_name_the_librarys_module() {
        assert_eq!(filter_of("zkctl::runtime::http=debug").to_string(), "zkctl_runtime::http=debug");
        assert_eq!(["http=loud", "", "WARN,"].map(|text| filter_of(text).to_string()), ["info", "", "warn"]);
    }

    #[test]
    fn files_rotate_by_size_and_old_ones_go() {
        let dir = empty_dir("rotation");
        for n in 0..20 {
            fs::write(dir.join(format!("{NAME}.{n:013}")), b"old").unwrap();
        }
        let mut current = LogFile::open(&dir, NAME).unwrap();
        current.write_all(b"first\n").unwrap();
        current.file.set_len(FILE_BYTES_MAX).unwrap();
        let of_logrotate = dir.join(format!("{NAME}.0.gz"));
        fs::write(&of_logrotate, b"old").unwrap();
        current.write_all(b"second\n").unwrap();
        assert_eq!(fs::read(dir.join(NAME)).unwrap(), b"second\n");
        fs::remove_file(of_logrotate).unwrap();
        assert_eq!(fs::read_dir(&dir).unwrap().count(), FILES_KEPT + 1);
        let reopened = LogFile::open(&dir, NAME).unwrap();
        assert_eq!(reopened.bytes, 7, "a restart appends");
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn lines_go_to_the_new_file_after_logrotate() {
        for creates in [true, false] {
            let dir = empty_dir("logrotate");
            let (path, old) = (dir.join(NAME), dir.join(format!("{NAME}.1")));
            let mut current = LogFile::open(&dir, NAME).unwrap();
            current.write_all(b"first\n").unwrap();
            fs::rename(&path, &old).unwrap();
            if creates {
                fs::write(&path, b"").unwrap();
            }
            current.write_all(b"second\n").unwrap();
            assert_eq!([old, path].map(|file| fs::read_to_string(file).unwrap()), ["first\n", "second\n"]);
            fs::remove_dir_all(&dir).unwrap();
        }
    }

    #[test]
    fn no_line_is_lost_while_a_new_file_cannot_be_opened() {
        // An empty directory is replaced by a rename.
        let (dir, away) = (empty_dir("stuck"), empty_dir("away"));
        let mut current = LogFile::open(&dir, NAME).unwrap();
        current.write_all(b"first\n").unwrap();
        // The old file has its new name, and the new one was not opened.
        let old = format!("{NAME}.1");
        fs::rename(dir.join(NAME), dir.join(&old)).unwrap();
        fs::rename(&dir, &away).unwrap();
        current.bytes = FILE_BYTES_MAX;
        current.write_all(b"second\n").unwrap();
        assert_eq!(fs::read(away.join(&old)).unwrap(), b"first\nsecond\n");
        fs::rename(&away, &dir).unwrap();
        current.write_all(b"third\n").unwrap();
        assert_eq!(fs::read(dir.join(NAME)).unwrap(), b"third\n");
        fs::remove_dir_all(&dir).unwrap();
    }
}

//! Writes the audit log: to `zookeeper_audit.log` beside the server's own log file, or among the server's lines on stderr.
//!
//! A thread of its own writes the file, so that a slow disk does not hold up clients. Lines that it cannot write in time are
//! lost, with a warning.

use crate::logging;
use std::io::{self, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tracing_appender::non_blocking::{NonBlocking, WorkerGuard};
use zkctl_core::server::AuditLine;

const NAME: &str = "zookeeper_audit.log";

/// Writes the file. Without one the lines go to the server's own log.
static FILE: OnceLock<NonBlocking> = OnceLock::new();
/// Number of lost lines that a warning has reported already.
static LOST: AtomicUsize = AtomicUsize::new(0);

/// The audit log of a server that runs. When it is dropped, the last line says that the server has stopped, or could not start.
#[derive(Debug)]
pub(crate) struct AuditLog {
    server_user: String,
    serves: AtomicBool,
    /// Dropped after the last line.
    _writer: Option<WorkerGuard>,
}

impl AuditLog {
    /// Begins the log if `audit.enable` is set; `log_dir` is the directory of the server's own log.
    pub(crate) fn start(
        is_on: bool,
        server_user: String,
        log_dir: Option<&Path>,
    ) -> io::Result<Option<AuditLog>> {
        if !is_on {
            return Ok(None);
        }
        let mut guard = None;
        if let Some(dir) = log_dir {
            let (file, writer) = logging::open_file(dir, NAME)?;
            let _ = FILE.set(file);
            guard = Some(writer);
            tracing::info!("audit.enable: client writes are recorded in {}", dir.join(NAME).display());
        } else {
            tracing::info!("audit.enable: client writes are recorded in this log");
        }
        Ok(Some(AuditLog { server_user, serves: AtomicBool::new(false), _writer: guard }))
    }

    pub(crate) fn started(&self) {
        self.serves.store(true, Ordering::Relaxed);
        self.of_server("serverStart", "success");
    }

    fn of_server(&self, operation: &str, result: &str) {
        let text = format!("user={}\toperation={operation}\tresult={result}", self.server_user);
        write(&[AuditLine { text, failed: result == "failure" }]);
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        match self.serves.load(Ordering::Relaxed) {
            true => self.of_server("serverStop", "invoked"),
            false => self.of_server("serverStart", "failure"),
        }
    }
}

/// Writes lines as Apache ZooKeeper's logging does: `2026-12-31 18:00:00,123 INFO audit.Slf4jAuditLogger: session=...`.
pub(crate) fn write(lines: &[AuditLine]) {
    let Some(mut file) = FILE.get().cloned() else {
        return lines.iter().for_each(|line| match line.failed {
            true => tracing::error!("{}", line.text),
            false => tracing::info!("{}", line.text),
        });
    };
    let now = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f").to_string();
    let mut text = String::new();
    for line in lines {
        let level = if line.failed { "ERROR" } else { "INFO" };
        text += &format!("{now} {level} audit.Slf4jAuditLogger: {}\n", line.text);
    }
    let _ = file.write_all(text.as_bytes());
    let lost = file.error_counter().dropped_lines();
    if LOST.swap(lost, Ordering::Relaxed) < lost {
        logging::warn("audit log lines are being dropped because the disk is too slow");
    }
}

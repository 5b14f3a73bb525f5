//! Keeps a lock command running on a host, and asks it whether it still runs.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::Reply;
use super::lock::{ANSWER, HEARTBEAT_INTERVAL, HELD, Hold};
use super::shell::{Child, Process, Reader, Writer};
use crate::hosts::command::Input;

/// Timeout of a heartbeat reply.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of starting a lock command.
pub(super) enum LockStart {
    /// The lock is held until this is dropped.
    Held(Heartbeat),
    /// The command exited without the lock: its reply line and its stderr.
    Ended { reply: String, stderr: String },
}

impl LockStart {
    /// Reads the reply line of a lock command that has begun.
    pub(super) async fn of(mut process: Process) -> Result<LockStart, String> {
        let reply = answer_line(&mut process.stdout).await;
        if reply == HELD {
            return Ok(LockStart::Held(Heartbeat::start(process)));
        }
        let output = process.finish(&Input::None, None).await?;
        Ok(LockStart::Ended { reply, stderr: String::from_utf8_lossy(&output.stderr).into_owned() })
    }
}

/// Sends heartbeats to a lock command. Dropping it closes the command's stdin, which releases the lock.
pub(super) struct Heartbeat {
    streams: Arc<Mutex<Streams>>,
    task: tokio::task::JoinHandle<()>,
    _child: Box<Child>,
}

/// The stdin and stdout of a lock command, which echoes each line.
struct Streams {
    stdin: Writer,
    out: Reader,
    /// Number of heartbeats sent.
    sent: u64,
}

impl Streams {
    /// Sends a heartbeat, and returns whether it was echoed in time.
    async fn ping(&mut self) -> bool {
        self.sent += 1;
        let line = self.sent.to_string();
        let asked = async {
            self.stdin.write_all(format!("{line}\n").as_bytes()).await?;
            self.stdin.flush().await?;
            // Skip late echoes of earlier heartbeats.
            let mut lines = (&mut self.out).lines();
            while let Some(answer) = lines.next_line().await? {
                if answer == line {
                    return Ok(true);
                }
            }
            io::Result::Ok(false)
        };
        matches!(timeout(RESPONSE_TIMEOUT, asked).await, Ok(Ok(true)))
    }
}

impl Heartbeat {
    fn start(process: Process) -> Heartbeat {
        let streams = Streams { stdin: process.stdin, out: process.stdout, sent: 0 };
        let streams = Arc::new(Mutex::new(streams));
        let shared = Arc::clone(&streams);
        let task = tokio::spawn(async move {
            loop {
                shared.lock().await.ping().await;
                tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            }
        });
        Heartbeat { streams, task, _child: Box::new(process.child) }
    }
}

impl Hold for Heartbeat {
    fn is_held(&self) -> Reply<'_, bool> {
        Box::pin(async move { self.streams.lock().await.ping().await })
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Reads up to the lock script's reply line and returns it, or all output if there is no such line.
async fn answer_line(out: &mut Reader) -> String {
    let mut reply = Vec::new();
    let mut line = 0;
    while let Ok(byte) = out.read_u8().await {
        if byte != b'\n' {
            reply.push(byte);
        } else if reply[line..].starts_with(ANSWER.as_bytes()) {
            return String::from_utf8_lossy(&reply[line..]).into_owned();
        } else {
            reply.push(b' ');
            line = reply.len();
        }
    }
    String::from_utf8_lossy(&reply).into_owned()
}

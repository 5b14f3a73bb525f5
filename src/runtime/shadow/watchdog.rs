//! The process that owns the shadow's TCP connection, and resets it when the shadow makes no progress.
//!
//! Apache ZooKeeper sends a snapshot without a timeout, and queues every txn meanwhile, so a paused learner can fill the leader's
//! heap. The socket has `SO_LINGER` 0: however the watchdog exits, the kernel sends a reset. The shadow reads and writes through
//! the watchdog. It writes frames of a two-byte length and the bytes, and an empty frame is a heartbeat.

use crate::own_binary;
use crate::threading::spawn;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use zkctl_core::shadow::STALL_MAX_MS;

/// The hidden command that calls `watch`.
pub const WATCHDOG: &str = "shadow-watchdog";
pub(super) const STALL_TIMEOUT: Duration = Duration::from_millis(STALL_MAX_MS);
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

/// The shadow's end of a connection. Dropping it resets the connection.
pub(super) struct GuardedLink {
    watchdog: Child,
    pub(super) stream: RelayedStream,
    last_beat: Instant,
}

pub(super) struct RelayedStream(pub(super) UnixStream);

impl GuardedLink {
    pub(super) fn new(tcp: TcpStream) -> io::Result<GuardedLink> {
        rustix::net::sockopt::set_socket_linger(&tcp, Some(Duration::ZERO))?;
        tcp.set_nodelay(true)?;
        let (own, other) = UnixStream::pair()?;
        own.set_read_timeout(Some(STALL_TIMEOUT - HEARTBEAT_INTERVAL))?;
        let watchdog = Command::new(own_binary()?)
            .arg0("zkctl")
            .arg(WATCHDOG)
            .stdin(OwnedFd::from(tcp))
            .stdout(OwnedFd::from(other))
            .stderr(Stdio::null())
            // Ctrl-Z must not reach it.
            .process_group(0)
            .spawn()?;
        Ok(GuardedLink { watchdog, stream: RelayedStream(own), last_beat: Instant::now() })
    }

    /// Whether the watchdog has had to reset the connection.
    pub(super) fn was_stalled(&self) -> bool {
        self.last_beat.elapsed() >= STALL_TIMEOUT
    }

    pub(super) fn beat(&mut self) {
        if self.last_beat.elapsed() >= HEARTBEAT_INTERVAL {
            self.last_beat = Instant::now();
            self.stream.send_frame(&[]);
        }
    }
}

impl Drop for GuardedLink {
    fn drop(&mut self) {
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
    }
}

impl RelayedStream {
    /// A failure is left to the next read, which first gets what the leader has sent before it closed the connection.
    fn send_frame(&mut self, bytes: &[u8]) {
        let _ = self.0.write_all(&[&(bytes.len() as u16).to_be_bytes(), bytes].concat());
    }
}

impl Read for RelayedStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for RelayedStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        bytes.chunks(u16::MAX.into()).for_each(|frame| self.send_frame(frame));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Relays between the leader on stdin and the shadow on stdout. The process must exit when this returns.
pub fn watch() -> io::Result<()> {
    let mut postpone_kill = kill_timer()?;
    let mut leader = TcpStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut shadow = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    leader.set_write_timeout(Some(STALL_TIMEOUT))?;
    shadow.set_read_timeout(Some(STALL_TIMEOUT))?;
    let (mut from, mut to) = (leader.try_clone()?, shadow.try_clone()?);
    spawn("relay", move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(std::net::Shutdown::Both);
    })?;
    loop {
        postpone_kill()?;
        let mut length = [0; 2];
        shadow.read_exact(&mut length)?;
        let mut frame = vec![0; u16::from_be_bytes(length).into()];
        shadow.read_exact(&mut frame)?;
        leader.write_all(&frame)?;
    }
}

/// Returns a function after whose last call the kernel kills this process, even if it is stopped together with the shadow.
#[cfg(target_os = "linux")]
fn kill_timer() -> io::Result<impl FnMut() -> io::Result<()>> {
    use nix::sys::signal::{SigEvent, SigevNotify, Signal};
    use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
    let kill = SigEvent::new(SigevNotify::SigevSignal { signal: Signal::SIGKILL, si_value: 0 });
    let mut timer = Timer::new(nix::time::ClockId::CLOCK_MONOTONIC, kill)?;
    Ok(move || Ok(timer.set(Expiration::OneShot(STALL_TIMEOUT.into()), TimerSetTimeFlags::empty())?))
}

#[cfg(not(target_os = "linux"))]
fn kill_timer() -> io::Result<impl FnMut() -> io::Result<()>> {
    Ok(|| Ok(()))
}

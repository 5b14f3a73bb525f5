//! Ends a wait for sockets after less than a millisecond, as thousands of requests per second need.

use mio::{Poll, Token};
use std::io;
use std::time::Duration;

/// epoll counts its timeout in whole milliseconds, so Linux needs a timerfd. kqueue counts nanoseconds.
pub(super) struct Timer(#[cfg(target_os = "linux")] std::os::fd::OwnedFd);

#[cfg(target_os = "linux")]
impl Timer {
    pub(super) fn new(poll: &Poll, token: Token) -> io::Result<Timer> {
        use rustix::time::{TimerfdClockId, TimerfdFlags, timerfd_create};
        use std::os::fd::AsRawFd as _;
        let timer =
            timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        poll.registry().register(
            &mut mio::unix::SourceFd(&timer.as_raw_fd()),
            token,
            mio::Interest::READABLE,
        )?;
        Ok(Timer(timer))
    }

    /// Makes the next poll end `after` a time below one second. Returns the timeout for that poll.
    pub(super) fn timeout(&self, after: Duration) -> io::Result<Option<Duration>> {
        use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};
        let time = |nanos: u32| Timespec { tv_sec: 0, tv_nsec: nanos.into() };
        let at = Itimerspec { it_interval: time(0), it_value: time(after.subsec_nanos().max(1)) };
        timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &at)?;
        Ok(None)
    }
}

#[cfg(not(target_os = "linux"))]
impl Timer {
    pub(super) fn new(_: &Poll, _: Token) -> io::Result<Timer> {
        Ok(Timer())
    }

    pub(super) fn timeout(&self, after: Duration) -> io::Result<Option<Duration>> {
        Ok(Some(after))
    }
}

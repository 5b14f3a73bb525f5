//! Loopback ports that no other test gets, in this process or in another.

use std::collections::VecDeque;
use std::fs;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Mutex;

/// Below the range of outgoing connections, so that a killed server finds its port free again.
const PORTS: Range<u16> = 12_000..32_000;
/// For tests whose expected output shows port numbers. Never given out.
pub const FIXED: Range<u16> = 24_000..24_400;
/// Ports that a process reserves at a time. zkctl gives a node that is added the highest port plus about 100.
pub const BLOCK: u16 = 200;
/// Blocks that a process holds. Beyond that it releases its oldest, so that long runs do not use up all ports.
const HELD_MAX: usize = 45;

/// Reserves a block of free ports and returns its first.
pub fn free_block() -> u16 {
    reserve_block().0
}

/// A reservation is an abstract Unix socket, which the kernel releases when the process exits. This returns a second
/// handle to it, which keeps the block beyond `HELD_MAX`.
fn reserve_block() -> (u16, UnixListener) {
    static HELD: Mutex<VecDeque<(u16, UnixListener)>> = Mutex::new(VecDeque::new());
    let mut held = HELD.lock().unwrap();
    let blocks: Vec<u16> = PORTS.step_by(BLOCK.into()).filter(|first| !FIXED.contains(first)).collect();
    let after = held.back().map_or(0, |(last, _)| blocks.partition_point(|first| first <= last));
    let taken = listening();
    let reserve = |&first: &u16| {
        let name = SocketAddr::from_abstract_name(format!("zkctl-test-ports-{first}")).unwrap();
        let reservation = UnixListener::bind_addr(&name).ok()?;
        let is_free = !taken.iter().any(|port| (first..first + BLOCK).contains(port));
        is_free.then_some((first, reservation))
    };
    let block = blocks[after..].iter().chain(&blocks[..after]).find_map(reserve);
    let (first, reservation) = block.unwrap_or_else(|| panic!("other tests hold all ports of {PORTS:?}"));
    held.push_back((first, reservation.try_clone().unwrap()));
    if held.len() > HELD_MAX {
        held.pop_front();
    }
    (first, reservation)
}

/// Reserves one free port.
pub fn free_port() -> u16 {
    static LEFT: Mutex<(Range<u16>, Option<UnixListener>)> = Mutex::new((0..0, None));
    let (left, kept) = &mut *LEFT.lock().unwrap();
    if Range::is_empty(left) {
        let (first, reservation) = reserve_block();
        (*left, *kept) = (first..first + BLOCK, Some(reservation));
    }
    left.next().unwrap()
}

/// The ports on which something listens. Binding a port to find out would not do: a process that another thread starts
/// at that moment holds the socket until its exec.
fn listening() -> Vec<u16> {
    let tables = ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/thread-self/net/{table}")));
    let port = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().take(4).collect();
        u16::from_str_radix(fields[1].split_once(':')?.1, 16).ok().filter(|_| fields[3] == "0A")
    };
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(port).collect()
}

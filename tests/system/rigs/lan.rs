//! Servers as on machines of their own: a network namespace each, on one bridge, without a way out. What is
//! dropped there is dropped by the kernel (iptables or nftables): packets are gone, TCP tries again ever more slowly, and
//! neither side learns of it.
//!
//! Place 0 is the clients', and the calling thread's; place N is server N's. Named after this process, so that a
//! later run removes what a killed one left.

use harness::server::enter;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const PREFIX: &str = "zkl";

/// The namespaces; they go with it.
#[derive(Debug)]
pub(crate) struct Lan {
    /// Of which process, and which of its lans: the beginning of its namespaces' names.
    name: String,
    places: usize,
}

/// A running `delay_lines.py`.
#[derive(Debug)]
pub(crate) struct DelayLines(Child);

impl Drop for DelayLines {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.0.wait();
    }
}

#[track_caller]
fn ip(arguments: &str) -> String {
    let output = Command::new("ip").args(arguments.split(' ')).output().expect("iproute2 is installed");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ip {arguments}: {said} (run as root, after tests/install-deps)");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// A place's address.
pub(crate) fn address(place: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 77, 0, 100 + place as u8))
}

/// A place's address in the other network.
pub(crate) fn other_address(place: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 78, 0, 100 + place as u8))
}

/// Removes the namespaces of runs that are over.
fn sweep() {
    for line in ip("netns list").lines() {
        let Some(name) = line.split(' ').next().filter(|n| n.starts_with(PREFIX)) else { continue };
        let pid = name.trim_start_matches(PREFIX).split('-').next().unwrap_or_default();
        if !Path::new("/proc").join(pid).exists() {
            ip(&format!("netns del {name}"));
        }
    }
}

impl Lan {
    /// Makes places 0 to `servers`, and moves the calling thread (and those that it begins) to place 0.
    #[track_caller]
    pub(crate) fn begin(servers: usize) -> Lan {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        static SWEEP: std::sync::Once = std::sync::Once::new();
        SWEEP.call_once(sweep);
        let nth = COUNT.fetch_add(1, Ordering::Relaxed);
        let lan = Lan { name: format!("{PREFIX}{}-{nth}", std::process::id()), places: servers + 1 };
        let hub = lan.host(0);
        for place in 0..lan.places {
            ip(&format!("netns add {}", lan.host(place)));
            ip(&format!("-n {} link set lo up", lan.host(place)));
        }
        ip(&format!("-n {hub} link add bridge type bridge"));
        ip(&format!("-n {hub} addr add {}/24 dev bridge", address(0)));
        ip(&format!("-n {hub} link set bridge up"));
        for place in 1..lan.places {
            let host = lan.host(place);
            ip(&format!("-n {hub} link add port{place} type veth peer name eth0 netns {host}"));
            ip(&format!("-n {hub} link set port{place} master bridge up"));
            for address in [address(place), other_address(place)] {
                ip(&format!("-n {host} addr add {address}/24 dev eth0"));
            }
            ip(&format!("-n {host} link set eth0 up"));
        }
        enter(&lan.namespace(0));
        lan
    }

    fn host(&self, place: usize) -> String {
        format!("{}-{place}", self.name)
    }

    /// What names a place's namespace.
    pub(crate) fn namespace(&self, place: usize) -> PathBuf {
        Path::new("/run/netns").join(self.host(place))
    }

    /// From now on nothing of `from` arrives at `to`.
    pub(crate) fn hold(&self, from: usize, to: usize) {
        self.filter(to, &format!("-A INPUT -s {} -j DROP", address(from)));
    }

    /// Until `heal`, the servers accept connections to this port only in the other network.
    pub(crate) fn confine_to_other(&self, port: u16) {
        let network = address(0);
        let rule =
            format!("-A INPUT -d {network}/24 -p tcp --dport {port} -j REJECT --reject-with tcp-reset");
        (1..self.places).for_each(|place| self.filter(place, &rule));
    }

    /// From now on nothing arrives in the other network.
    pub(crate) fn cut_other(&self) {
        let rule = format!("-A INPUT -d {}/24 -j DROP", other_address(0));
        (1..self.places).for_each(|place| self.filter(place, &rule));
    }

    /// Gives each pair of servers a link of its own, whose rate can be limited. Clients stay on the bridge.
    pub(crate) fn link_servers_directly(&self) {
        for (one, other) in self.server_pairs() {
            let (here, there) = (self.host(one), self.host(other));
            ip(&format!("-n {here} link add to{other} type veth peer name to{one} netns {there}"));
            self.route_directly(one, other);
            self.route_directly(other, one);
        }
    }

    /// Like `link_servers_directly`, but packets take half of `round_trip` each way. The links last as long as the result.
    pub(crate) fn link_servers_with_delay(&self, round_trip: Duration) -> DelayLines {
        let device = |from: usize, to: usize| format!("line{from}-{to}");
        let mut command = Command::new("python3");
        command.arg(harness::paths::root().join("tests/system/rigs/delay_lines.py"));
        command.arg((round_trip / 2).as_millis().to_string());
        command.args(
            self.server_pairs().map(|(one, other)| format!("{}:{}", device(one, other), device(other, one))),
        );
        let mut lines = DelayLines(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let said = BufReader::new(lines.0.stdout.take().unwrap()).lines().next();
        assert!(said.is_some(), "delay_lines.py has failed; it needs /dev/net/tun");
        for (from, to) in self.server_pairs().flat_map(|(one, other)| [(one, other), (other, one)]) {
            ip(&format!(
                "-n {} link set {} netns {} name to{to}",
                self.host(0),
                device(from, to),
                self.host(from)
            ));
            self.route_directly(from, to);
        }
        lines
    }

    fn server_pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        (1..self.places).flat_map(|one| (one + 1..self.places).map(move |other| (one, other)))
    }

    fn route_directly(&self, from: usize, to: usize) {
        let host = self.host(from);
        ip(&format!("-n {host} link set to{to} up"));
        ip(&format!("-n {host} route add {} dev to{to} src {}", address(to), address(from)));
    }

    /// Drops this share of the packets on each of these links, which are pairs of sender and receiver.
    pub(crate) fn drop_packets(&self, links: &[(usize, usize)], percent: u8) {
        self.run_nft(|place| {
            let senders = links.iter().filter(|(_, to)| *to == place).map(|(from, _)| address(*from));
            let share =
                if percent < 100 { format!("numgen random mod 100 < {percent}") } else { String::new() };
            let rules: String = senders.map(|sender| format!("ip saddr {sender} {share} drop; ")).collect();
            format!("table ip loss {{ chain input {{ type filter hook input priority 0; {rules}}}; }}")
        });
    }

    /// Ends `drop_packets`.
    pub(crate) fn pass_packets(&self) {
        self.run_nft(|_| "delete table ip loss".to_owned());
    }

    /// Runs a command of nft at all servers at once.
    fn run_nft(&self, command: impl Fn(usize) -> String) {
        let start = |place: usize| {
            let mut nft = Command::new("ip");
            nft.args(["netns", "exec", &self.host(place), "nft", &command(place)]).spawn().unwrap()
        };
        for mut child in (1..self.places).map(start).collect::<Vec<_>>() {
            assert!(child.wait().unwrap().success(), "nft has failed (run tests/install-deps)");
        }
    }

    /// Needs direct links. `rate` is as tc writes it.
    pub(crate) fn limit_rate(&self, links: &[(usize, usize)], rate: &str) {
        for (from, to) in links {
            let host = self.host(*from);
            ip(&format!(
                "netns exec {host} tc qdisc add dev to{to} root tbf rate {rate} burst 4k latency 400ms"
            ));
        }
    }

    pub(crate) fn lift_rate_limit(&self, links: &[(usize, usize)]) {
        for (from, to) in links {
            ip(&format!("netns exec {} tc qdisc del dev to{to} root", self.host(*from)));
        }
    }

    /// Everything that `hold` has held arrives again.
    pub(crate) fn heal(&self) {
        (0..self.places).for_each(|place| self.filter(place, "-F INPUT"));
    }

    #[track_caller]
    fn filter(&self, place: usize, rule: &str) {
        ip(&format!("netns exec {} iptables -w {rule}", self.host(place)));
    }
}

impl Drop for Lan {
    fn drop(&mut self) {
        for place in 0..self.places {
            let _ = Command::new("ip").args(["netns", "del", &self.host(place)]).status();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Lan, address};
    use harness::server::enter;
    use std::net::UdpSocket;
    use std::time::Duration;

    /// A datagram from place 1 to place 2, or none within a moment.
    fn arrives(from: &UdpSocket, to: &UdpSocket) -> bool {
        from.send_to(b"x", to.local_addr().unwrap()).unwrap();
        harness::wait::uninterrupted(|| to.recv(&mut [0; 1])).is_ok()
    }

    #[test]
    fn what_is_held_does_not_arrive_and_the_other_way_does() {
        let lan = Lan::begin(2);
        let socket = |place| {
            enter(&lan.namespace(place));
            let socket = UdpSocket::bind((address(place), 0)).unwrap();
            socket.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
            socket
        };
        let (one, two) = (socket(1), socket(2));
        enter(&lan.namespace(0));
        assert!(arrives(&one, &two) && arrives(&two, &one));
        lan.hold(1, 2);
        two.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        assert!(!arrives(&one, &two) && arrives(&two, &one));
        lan.heal();
        two.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
        assert!(arrives(&one, &two));
    }
}

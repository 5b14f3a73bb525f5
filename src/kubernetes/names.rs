//! What DNS says of a pod's own name.

use std::net::{IpAddr, ToSocketAddrs as _};
use std::thread;
use std::time::{Duration, Instant};

use super::release::{Release, own_pod};
use super::steps::Log;
use zkctl_ops::hosts::agent::read_config;

/// How long a server's start is put off for a DNS cache. Most keep an answer for 30 s.
const DNS_TIMEOUT: Duration = Duration::from_secs(45);
/// How long the start is put off before the log says so.
const DNS_LOG_DELAY: Duration = Duration::from_secs(10);

/// The addresses of a name, all of one family: a pod may have one of each.
pub(super) fn look_up(name: &str) -> Vec<IpAddr> {
    let all = addresses(name);
    all.iter().filter(|ip| ip.is_ipv4() == all[0].is_ipv4()).copied().collect()
}

fn addresses(name: &str) -> Vec<IpAddr> {
    (name, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

/// Fails unless DNS has this pod's address under its name as a member.
pub(super) fn check_own_name(release: &Release) -> Result<(), String> {
    // The kubelet writes the pod's names into /etc/hosts. With a final dot, a name matches no line there.
    let (own, host) = (addresses(&own_pod()), format!("{}.{}", own_pod(), release.domain));
    if addresses(&format!("{host}.")).iter().any(|address| own.contains(address)) {
        return Ok(());
    }
    let (resolv_conf, prefix) =
        (read_config("/etc/resolv.conf").unwrap_or_default(), format!("{}.svc.", release.namespace));
    let actual = resolv_conf
        .split_whitespace()
        .find_map(|word| Some(word.strip_prefix(&prefix)?.trim_end_matches('.')));
    Err(match actual.filter(|actual| !host.ends_with(&format!(".{prefix}{actual}"))) {
        Some(actual) => {
            format!("{host} does not resolve to this pod; set the Helm value clusterDomain to {actual}")
        }
        None => format!(
            "{host} does not resolve to this pod yet; if this persists, check DNS and the Helm value clusterDomain"
        ),
    })
}

/// Waits until DNS has this pod's new address. If the pod were ready before, a rolling upgrade could make it the leader while
/// the others still dial the old one.
pub(super) fn await_own_name(release: &Release, log: Log) {
    let is_alone = || look_up(&format!("{}.", release.domain)).len() == 1;
    let (begun, mut is_logged) = (Instant::now(), false);
    while begun.elapsed() < DNS_TIMEOUT
        && let Err(why) = check_own_name(release)
        && !is_alone()
    {
        if begun.elapsed() > DNS_LOG_DELAY && !std::mem::replace(&mut is_logged, true) {
            log(&format!("{why}. The server starts after {} s at most", DNS_TIMEOUT.as_secs()));
        }
        thread::sleep(Duration::from_millis(250));
    }
}

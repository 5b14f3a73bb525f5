//! Findings about Kerberos: the library, keytabs, what the KDC says to them, host names and clocks.

use std::collections::BTreeMap;

use super::kerberos_script::{KerberosReport, Keytab, Login};
use super::{CheckedHost, Findings};
use crate::base::finding::Severity;
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use crate::inventory::kerberos::KRB5_CONF;
use zkctl_gssapi::krb5_conf::difference;
use zkctl_proto::config::Principal;

/// How far clocks may differ unless krb5.conf says otherwise, in seconds.
const CLOCK_SKEW_S: i64 = 300;
/// How many of a keytab's principals a message lists.
const PRINCIPALS_SHOWN: usize = 5;
const SYNCHRONIZE: &str = "synchronise the clocks, for example with `timedatectl set-ntp true`";
const BOTH_READ: &str = "Apache ZooKeeper parses this file with Java, and zkctl with MIT's library. To make both \
                         parsers agree, put `include` lines first, write each `[section]` in lower case at the start of \
                         its line, define each realm only once, and write `key = value` without quotes";

pub(super) fn judge(
    out: &mut Findings<'_>,
    views: &[NodeView],
    hosts: &[CheckedHost],
    reports: &BTreeMap<String, KerberosReport>,
) {
    for view in views.iter().filter(|view| view.in_inventory && view.facts.is_ok()) {
        let Some(report) = reports.get(&view.node.name) else { continue };
        library(out, &view.node, report);
        krb5_conf(out, view, report);
        for login in &report.logins {
            if keytab(out, view, login) {
                kdc(out, &view.node, login);
                host_name(out, &view.node, report, login);
            }
        }
        clock(out, &view.node, report, hosts);
    }
}

/// Adds an error about a clock. It keeps the server from starting only if that needs the KDC.
fn add_skew(out: &mut Findings<'_>, node: &Node, what: String, needs_kdc: bool) {
    match needs_kdc {
        true => out.blocks_start(node, what, SYNCHRONIZE),
        false => out.add(Severity::Error, std::slice::from_ref(&node.name), what, SYNCHRONIZE),
    }
}

fn library(out: &mut Findings<'_>, node: &Node, report: &KerberosReport) {
    let fix = "install libgssapi-krb5-2 (Debian, Ubuntu), krb5-libs (RHEL) or krb5 (SUSE)";
    match report.has_library {
        // Java has its own Kerberos.
        _ if node.engine.profile().runs_on_jvm => {}
        Some(true) => {}
        Some(false) => {
            out.blocks_start(node, "there is no libgssapi_krb5.so.2, which Kerberos needs".into(), fix);
        }
        None => out.warn(node, "the presence of libgssapi_krb5.so.2 was not checked", fix),
    }
}

/// A server that changes its engine must find the same settings afterwards.
fn krb5_conf(out: &mut Findings<'_>, view: &NodeView, report: &KerberosReport) {
    let (node, on_jvm) = (&view.node, view.node.engine.profile().runs_on_jvm);
    let adopted = || {
        view.facts
            .as_ref()
            .is_ok_and(|facts| facts.has_data && node.paths.zoo_cfg.is_some() && facts.node_file.is_none())
    };
    let was_on_jvm =
        view.process().map_or_else(|| on_jvm || adopted(), |process| process.engine.profile().runs_on_jvm);
    let (what, fix) =
        match report.conf_of_java.as_ref().filter(|_| was_on_jvm && !node.config.contains_key(KRB5_CONF)) {
            Some(file) => (
                format!("Java reads {file}, but MIT's Kerberos library does not"),
                format!("write `{KRB5_CONF}: {file}` below `config:`"),
            ),
            None => match report.conf.path.as_ref().and_then(|path| difference(path, &report.conf)) {
                Some(what) => (what, BOTH_READ.into()),
                None => return,
            },
        };
    if was_on_jvm == on_jvm { out.warn(node, what, fix) } else { out.blocks_start(node, what, fix) }
}

/// Returns whether nothing is known against the keytab.
fn keytab(out: &mut Findings<'_>, view: &NodeView, login: &Login) -> bool {
    let (node, Login { path, principal, .. }) = (&view.node, login);
    let is_it = |name: &String| {
        name == principal || name.strip_prefix(principal.as_str()).is_some_and(|rest| rest.starts_with('@'))
    };
    let (what, fix) = match (&login.keytab, &node.service.user) {
        (Keytab::Missing, _) => (
            "is not there".into(),
            "copy the keytab to the host yourself; zkctl does not copy keytabs".into(),
        ),
        // A foreign server's own unit may give it other groups.
        (Keytab::Closed, _)
            if node.is_foreign() && view.is_running() && view.runs(|engine| engine.may_be_foreign) =>
        {
            return true;
        }
        (Keytab::Closed, Some(user)) => (
            format!("may not be read by the user `{user}`"),
            format!(
                "run `chown {user}` and `chmod 400` on the keytab, and give that user access to its parent directories"
            ),
        ),
        (Keytab::Closed, None) => ("may not be read by its server".into(), "change its permissions".into()),
        (Keytab::Other, _) => {
            ("is not a keytab".into(), "export the keytab again, and copy it as a binary file".into())
        }
        (Keytab::Listed, _) if !login.principals.iter().any(is_it) => {
            let more = if login.principals.len() > PRINCIPALS_SHOWN { ", and more" } else { "" };
            let has = login.principals.iter().take(PRINCIPALS_SHOWN).map(String::as_str).collect::<Vec<_>>();
            let has = if has.is_empty() { "none".to_owned() } else { has.join(", ") };
            let fix = match node.principal() {
                Some(_) => {
                    "add the key with `ktadd`, or correct `kerberos.principal`; `_HOST` is the node's `address`"
                }
                None => "add the key with `ktadd`, or correct the JAAS file",
            };
            (format!("has no key for {principal}; it has {has}{more}"), fix.to_owned())
        }
        _ if out.hides(view, path) => (
            "is hidden from the server: its systemd unit has a private /tmp".into(),
            "move it to another directory".into(),
        ),
        (Keytab::Listed, _) => return true,
        (Keytab::Unknown, _) => {
            let what = format!("the keytab {path} was not checked for a key for {principal}");
            out.warn(node, what, "look with `klist -k` there");
            return true;
        }
    };
    out.blocks_start(node, format!("the keytab {path} {what}"), fix);
    false
}

/// Judges the result of `kinit`. A server that only accepts clients needs no KDC, and Active Directory lets no service name
/// authenticate by itself. So then only clock skew is an error.
fn kdc(out: &mut Findings<'_>, node: &Node, login: &Login) {
    let Some((code, said)) = login.kinit.as_ref().filter(|(code, _)| *code != 0) else { return };
    let Login { principal, path, .. } = login;
    let says = |parts: &[&str]| parts.iter().any(|part| said.contains(part));
    let (what, fix) = if says(&["Clock skew"]) {
        let what = "clock skew: its clock differs from the KDC's by more than Kerberos allows".to_owned();
        return add_skew(out, node, what, login.initiates);
    } else if says(&["not found in Kerberos database"]) {
        (format!("the KDC does not know {principal}"), "create the principal, and export its keytab again")
    } else if says(&["Preauthentication failed", "Password incorrect", "no suitable keys", "integrity check"])
    {
        let what = format!("the KDC refuses the key of {principal} in {path}");
        (what, "export the keytab again; each `ktadd` invalidates earlier keytabs")
    } else if says(&["Cannot contact any KDC", "Cannot find KDC", "Cannot resolve network address"]) {
        if !login.initiates {
            return;
        }
        let what = "no KDC can be reached from this host, so a server that starts could not join the others"
            .to_owned();
        (what, "start the KDC, or correct krb5.conf there")
    } else {
        let (why, fix) = match code {
            // Where the KDC is not needed, a missing kinit is not worth a warning.
            127 if !login.initiates => return,
            127 => ("there is no `kinit`", "install krb5-user or krb5-workstation"),
            124 => ("no KDC answered in time", "try `kinit -k -t KEYTAB PRINCIPAL` there"),
            _ => (said.as_str(), "try `kinit -k -t KEYTAB PRINCIPAL` there"),
        };
        let what = format!("the keytab and the clock were not checked with the KDC: {why}");
        return out.warn(node, what, fix);
    };
    if login.initiates { out.blocks_start(node, what, fix) } else { out.warn(node, what, fix) }
}

/// Clients, and servers with `kerberos.canonicalizeHostNames`, ask for a ticket for the canonical name of the node's address.
fn host_name(out: &mut Findings<'_>, node: &Node, report: &KerberosReport, login: &Login) {
    let Some(Principal { name, host: Some(host), .. }) = Principal::parse(&login.principal) else { return };
    let (address, principal) = (&node.address, &login.principal);
    let Some(canonical) = &report.canonical_name else {
        if login.serves_clients {
            let what = format!("the canonical name of {address} was not checked: the lookup failed");
            out.warn(node, what, "on the host, try `getent hosts` with the host's IP address");
        }
        return;
    };
    if canonical == host {
        return;
    }
    let what = format!(
        "the canonical name of {address} is {canonical} on this host, but the server's principal is {principal}"
    );
    let fix = format!(
        "make the host's IP address resolve to {host}: use reverse DNS, or put that name first in /etc/hosts"
    );
    if report.canonicalizes && login.initiates {
        out.blocks_start(node, format!("{what}: the servers would refuse each other"), fix);
    } else if login.serves_clients {
        let what = format!(
            "{what}: clients that resolve names in the same way ask for {name}/{canonical}, and fail"
        );
        out.warn(node, what, fix);
    }
}

/// Compares a node's clock with the other hosts'. Of two hosts that are too far apart, the one that is further from the median of
/// all clocks, this machine's included, is named.
fn clock(out: &mut Findings<'_>, node: &Node, report: &KerberosReport, hosts: &[CheckedHost]) {
    let limit =
        if report.clock_skew.is_empty() { Ok(CLOCK_SKEW_S) } else { report.clock_skew.parse::<i64>() };
    let of = |host: &CheckedHost| Some(host.report.as_ref().ok()?.clock_ms / 1000);
    let (Ok(limit), Some(own)) = (limit, hosts.iter().find(|host| host.has(node)).and_then(of)) else {
        return;
    };
    let mut clocks: Vec<i64> = hosts.iter().filter_map(of).chain([0]).collect();
    clocks.sort_unstable();
    let off = |clock: i64| {
        (
            (clock - clocks[clocks.len() / 2]).abs() + (clock - clocks[(clocks.len() - 1) / 2]).abs(),
            clock.abs(),
        )
    };
    let is_nearer = |clock: &i64| (own - clock).abs() > limit && off(*clock) <= off(own);
    let other = hosts.iter().find_map(|host| Some((host, of(host).filter(is_nearer)?)));
    if let Some((host, clock)) = other {
        let what = format!(
            "clock skew: its clock differs from that of {} by {} s, and Kerberos allows {limit} s",
            host.nodes[0].host,
            (own - clock).abs()
        );
        add_skew(out, node, what, report.has_quorum);
    } else if own.abs() > limit {
        let what = format!(
            "clock skew: its clock differs from this machine's by more than the {limit} s that Kerberos allows"
        );
        out.warn(node, what, SYNCHRONIZE);
    }
}

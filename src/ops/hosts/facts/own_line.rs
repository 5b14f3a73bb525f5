//! A server's own `server.N` line, where it differs from what the other servers call that server.
//!
//! Tutorials write `0.0.0.0` there, or the private address of a host behind NAT. Such a line only says where the server listens. The
//! member's address is the one in the lists of the others.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::NodeView;
use super::search::Lookup;
use crate::inventory::is_wildcard;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OwnLine {
    /// The host in the server's own line.
    pub(crate) listens_at: String,
    /// The host in the lines of the other servers.
    pub(crate) called: String,
    /// Whether the server would listen at the same IP address if its line had the host of the others.
    pub(crate) is_same_place: bool,
}

impl OwnLine {
    /// `None` if connections to `called` do not reach a server that listens at `listens_at`: its host has lost that address, or
    /// `called` is another address of the host. `lookup` is that of the server's host.
    pub(crate) fn of(listens_at: &str, called: &str, lookup: &Lookup) -> Option<OwnLine> {
        let is_same_place = lookup.ips(listens_at).iter().any(|ip| lookup.ips(called).contains(ip));
        let is_forwarded = lookup.leads_here(listens_at, false) && !lookup.leads_here(called, false);
        let is_reached = is_wildcard(listens_at) || is_same_place || is_forwarded;
        (listens_at != called && is_reached).then(|| OwnLine {
            listens_at: listens_at.to_owned(),
            called: called.to_owned(),
            is_same_place,
        })
    }

    /// Whether `quorumListenOnAllIPs` is to take the line's place once all servers have the same list. A host that only resolves its
    /// own name wrongly gets the setting only if that opens the ports in no further network.
    pub(crate) fn stands_for_all_addresses(&self, lookup: &Lookup) -> bool {
        let is_behind_nat = lookup.ips(&self.called).iter().any(|ip| !ip.is_loopback());
        let has_one_address =
            BTreeSet::from_iter(lookup.addresses.iter().filter(|ip| is_reachable(ip))).len() == 1;
        is_wildcard(&self.listens_at) || (!self.is_same_place && (is_behind_nat || has_one_address))
    }
}

/// A member list in which one member has another host.
pub(crate) fn with_host(list: &MemberList, sid: Sid, host: &str) -> MemberList {
    let mut list = list.clone();
    let member = list.members.iter_mut().find(|member| member.sid == sid);
    if let Some(address) = member.and_then(|member| member.addresses.first_mut()) {
        host.clone_into(&mut address.host);
    }
    list
}

/// Whether an address is neither loopback nor link-local.
pub(crate) fn is_reachable(ip: &IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}

/// Notes the own lines of the imported servers, after their hosts have been searched. A reconfig gives all servers one list.
pub(crate) fn find(views: &mut [NodeView]) {
    let lists: Vec<_> = views.iter().map(NodeView::members).collect();
    for (at, view) in views.iter_mut().enumerate().filter(|(_, view)| view.node.paths.zoo_cfg.is_some()) {
        let host_in = |list: usize| Some(&lists[list].as_ref()?.get(view.node.sid)?.address().host);
        let is_static = lists[at].as_ref().is_some_and(|list| !list.is_from_reconfig());
        let others: Vec<&String> = (0..lists.len()).filter(|list| *list != at).filter_map(host_in).collect();
        // If another server agrees with the line, the member is getting a new address.
        let Some(own) = host_in(at).filter(|own| is_static && !others.contains(own)) else { continue };
        let address = &view.node.address;
        let called = match others.first() {
            Some(other) if !others.contains(&address) => other,
            None if !is_wildcard(own) => continue,
            _ => address,
        };
        view.whereabouts.own_line = OwnLine::of(own, called, &view.whereabouts.lookup);
    }
}

impl NodeView {
    /// The own line that stays in the node's zoo.cfg. Only an imported Apache server keeps one, and only while it cannot reconfig: a
    /// leader that can would hand its own line to the others.
    pub(crate) fn kept_own_line(&self) -> Option<&OwnLine> {
        let (node, line) = (&self.node, self.whereabouts.own_line.as_ref()?);
        let is_wanted = node.listens_on_all() || !is_wildcard(&line.listens_at);
        (node.is_foreign() && is_wanted && !node.has_setting("reconfigEnabled", "true")).then_some(line)
    }

    /// Whether the inventory has `quorumListenOnAllIPs` in the place of the kept line.
    pub(crate) fn has_replaceable_own_line(&self) -> bool {
        self.node.listens_on_all() && self.kept_own_line().is_some_and(|line| !line.is_same_place)
    }
}

#[cfg(test)]
mod tests {
    use super::super::search::SearchReport;
    use super::*;

    #[test]
    fn a_line_counts_only_if_the_others_reach_the_server_through_it() {
        // The further lines of the host's answer; whether the line counts, and then whether it stands for all addresses.
        for (own, called, answer, expected) in [
            ("0.0.0.0", "zk1", "", Some(true)),
            ("::", "zk1", "", Some(true)),
            ("10.0.0.1", "192.0.2.1", "address 172.17.0.1", Some(true)),
            ("10.0.0.1", "zk1", "name zk1 192.0.2.1", Some(true)),
            ("10.0.0.1", "zk1", "name zk1 10.0.0.1\naddress 192.0.2.1", Some(false)),
            ("10.0.0.1", "zk1", "name zk1 127.0.1.1", Some(true)),
            ("10.0.0.1", "zk1", "name zk1 127.0.1.1\naddress 192.0.2.1", Some(false)),
            ("10.0.0.1", "192.0.2.1", "address 192.0.2.1", None),
            ("10.0.0.9", "192.0.2.1", "", None),
            ("localhost", "10.0.0.1", "name localhost 127.0.0.1", None),
        ] {
            let answer = format!("address 127.0.0.1\naddress 10.0.0.1\n{answer}\n");
            let lookup = SearchReport::read("host", &answer).lookup;
            let found = OwnLine::of(own, called, &lookup).map(|line| line.stands_for_all_addresses(&lookup));
            assert_eq!(found, expected, "{own}, {called}: {answer}");
        }
    }
}

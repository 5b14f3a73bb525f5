//! The server's answer to `zkctl status`. It needs no session, so it names only paths and clients that the asker could list.

use super::View;
use crate::server::connections::Client;
use crate::server::replica::own_ports;
use crate::zab::{DatabaseState, DiskSpace};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use zkctl_proto::time::Now;
use zkctl_proto::vitals::{
    CrowdedAddress, EXPIRING_WITHIN_S, Election, ExpiringClient, FailingClient, HIGH_COUNTER_FROM,
    HighCounter, LISTED_MAX, LargeItem, SlowWrite, Vitals, is_near_buffer,
};
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::words::Word;

/// A client is reported after this many failed requests in a row.
const FAILING_FROM: u32 = 20;
/// Longer paths are not named. Checking their ancestors would hold up the server.
const PATH_BYTES_MAX: usize = 1024;

impl View<'_> {
    pub(super) fn vitals(&self, now: Now, asker: &Client) -> Vitals {
        let zab = self.replica.zab();
        let loss = zab.last_loss.as_ref();
        let election =
            |since| Election { ago_ms: now.mono - since, reason: loss.map(|loss| loss.reason.clone()) };
        Vitals {
            sid: (!self.settings.zab.standalone).then_some(self.settings.me.0),
            own_ports: own_ports(self.settings),
            started_ms: self.settings.began_wall_ms,
            client_ports: self.replica.ports.table().clone(),
            is_disk_full: zab.disk_space() == DiskSpace::Full,
            is_disk_low: zab.disk_space() == DiskSpace::Low,
            slow_write: self.metrics.recent_slow_write_ms(now).map(|ms| SlowWrite { ms, is_recent: true }),
            is_empty: zab.trust() == DatabaseState::New,
            is_incomplete: zab.trust() == DatabaseState::Lost,
            copy_waits_for: zab.awaited_by_copy().map(|voters| voters.iter().map(|sid| sid.0).collect()),
            has_diverged: self.metrics.stats().digest_mismatches > 0,
            undersized: self.db.undersized(),
            max_buffer: Some(self.settings.frame_max as u64),
            large: self.large_items(asker),
            high_counters: self.high_counters(asker),
            crowded: self.crowded_addresses(asker),
            election: self.replica.role_since().map(election),
            stepped_down: loss.filter(|loss| loss.was_leader).map(|loss| election(loss.at)),
            failing: self.failing_clients(),
            expiring: self.expiring_clients(now),
            ..Vitals::default()
        }
    }

    fn large_items(&self, asker: &Client) -> Vec<LargeItem> {
        let (tree, max_buffer) = (self.db.tree(), self.settings.frame_max as u64);
        let mut large: Vec<_> =
            tree.large_znodes().filter(|(bytes, ..)| is_near_buffer(*bytes, max_buffer)).collect();
        large.sort_unstable();
        let item = |(bytes, kind, slot)| {
            let path = Some(tree.path_of_slot(slot)).filter(|path| self.may_list(asker, path));
            LargeItem { kind, bytes, path }
        };
        large.into_iter().rev().take(LISTED_MAX).map(item).collect()
    }

    fn high_counters(&self, asker: &Client) -> Vec<HighCounter> {
        let tree = self.db.tree();
        let mut high: Vec<_> = tree.high_counters().filter(|(next, _)| *next >= HIGH_COUNTER_FROM).collect();
        high.sort_unstable();
        let counter = |(next, slot)| {
            let path = Some(tree.path_of_slot(slot)).filter(|path| self.may_list(asker, path));
            HighCounter { next, path }
        };
        high.into_iter().rev().take(LISTED_MAX).map(counter).collect()
    }

    /// Whether a client could find this path with getChildren.
    fn may_list(&self, asker: &Client, path: &str) -> bool {
        let (rules, identities) = (&self.settings.rules, asker.identities());
        let mut ancestors =
            path.match_indices('/').filter_map(|(end, _)| self.db.tree().find(&path[..end.max(1)]));
        path.len() <= PATH_BYTES_MAX
            && rules.admits(identities)
            && ancestors.all(|znode| rules.allows(znode.acl(), perms::READ, identities))
    }

    fn shown_client(&self, name: impl ToString) -> Option<String> {
        let lists_clients =
            [Word::Stat, Word::Cons].iter().any(|word| self.settings.whitelist.allows(word.text()));
        lists_clients.then(|| name.to_string())
    }

    fn crowded_addresses(&self, asker: &Client) -> Vec<CrowdedAddress> {
        let limit = self.settings.connections_per_ip;
        let crowded = self
            .connections
            .per_address()
            .filter(|(ip, count)| limit > 0 && count - usize::from(*ip == asker.address().ip()) >= limit);
        let entry = |(ip, _)| CrowdedAddress { address: self.shown_client(ip), limit: limit as u64 };
        crowded.take(LISTED_MAX).map(entry).collect()
    }

    fn failing_clients(&self) -> Vec<FailingClient> {
        let clients = self.connections.range(..).map(|(_, client)| (client.failures(), client.address()));
        let mut failing: Vec<_> = clients.filter(|(failures, _)| failures.in_a_row >= FAILING_FROM).collect();
        failing.sort_by_key(|(failures, _)| Reverse(failures.in_a_row));
        let entries = failing.into_iter().take(LISTED_MAX).map(|(failures, address)| FailingClient {
            address: self.shown_client(address),
            requests: failures.in_a_row.into(),
            last_error: failures.last_error.to_string(),
        });
        entries.collect()
    }

    fn expiring_clients(&self, now: Now) -> Vec<ExpiringClient> {
        let certificates = self.connections.range(..).filter_map(|(_, client)| client.certificate());
        let expiring: BTreeSet<_> = certificates
            .filter(|certificate| certificate.left_s(now) < EXPIRING_WITHIN_S)
            .map(|certificate| (certificate.expires, &certificate.subject))
            .collect();
        let entry = |(expires, subject)| ExpiringClient { expires, subject: self.shown_client(subject) };
        expiring.into_iter().take(LISTED_MAX).map(entry).collect()
    }
}

//! The server's side of its caller's GSSAPI calls. A server without Kerberos has none of these actions or events.

use super::{Action, Event, GssAction, GssEvent, KerberosRoles, Party, Server};
use zkctl_proto::time::Now;

impl Server {
    /// Turns on Kerberos. For peers, `Settings::peer_logins` must be set, too.
    #[must_use]
    pub fn with_kerberos(mut self, roles: KerberosRoles) -> Server {
        self.peers.use_kerberos(&roles);
        if let Some(mapping) = roles.clients {
            self.connections.use_kerberos(mapping);
        }
        self
    }

    /// Announces the hosts of servers that are about to join. Their principals are admitted from now on.
    pub fn expect_hosts(&mut self, hosts: &[String]) {
        self.peers.expect(hosts);
    }

    /// What the caller has to do beside the server. With Kerberos, this must be called after `start` and after each turn.
    pub fn take_gss_actions(&mut self) -> Vec<GssAction> {
        let mut actions = Vec::new();
        self.peers.take_gss_actions(self.settings.me, self.replica.zab().members(), &mut actions);
        self.connections.take_gss_actions(&mut actions);
        actions
    }

    /// Handles the result of a `GssAction`, as `handle` does other events.
    pub fn handle_gss(&mut self, now: Now, event: GssEvent, out: &mut Vec<Action>) {
        if self.exited {
            return;
        }
        self.metrics.set_time(now.micros);
        match event {
            GssEvent::Stepped(Party::Client(conn), outcome) => {
                self.connections.on_gss_step(ctx!(self, now, out), conn, outcome);
            }
            GssEvent::Stepped(Party::Caller(link) | Party::Callee(link), outcome) => {
                if self.peers.on_gss_step(peer_ctx!(self, now, out), link, outcome) {
                    return self.handle(now, Event::PeerBytes { link, bytes: &[] }, out);
                }
            }
            GssEvent::CanonicalName { host, name } => self.peers.on_canonical_name(host, name),
        }
        self.drain(now, out);
        self.lend_tree();
    }
}

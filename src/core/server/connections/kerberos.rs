//! Kerberos (SASL GSSAPI) at the client port.
//!
//! While a step is under way, nothing more is read from its connection. So a request that a client sends behind its last token
//! is handled with the new identity, and answered after it.

use super::Connections;
use crate::auth::digest_md5::Login;
use crate::server::common::{Action, AfterFrame, GssAction, GssBacklog, GssOutcome, Level, Party};
use crate::server::writes::Ctx;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::config::NameMapping;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::opcode::OpCode;

/// The first byte of a GSSAPI exchange. DIGEST-MD5 begins with an empty token.
const GSS_TAG: u8 = 0x60;
/// Active Directory's tokens reach 64 KB. A longer one fails.
const TOKEN_MAX: usize = 1 << 16;
/// Bytes of waiting steps: about 16,000 ordinary ones. Beyond that, a client is disconnected and tries again.
const BACKLOG_BYTES: usize = 32 << 20;

pub(super) struct ClientKerberos {
    mapping: NameMapping,
    /// The steps under way: the xid of each, and its part of the backlog.
    steps: BTreeMap<ConnId, (i32, usize)>,
    /// The exchanges that wait for the client's next token.
    challenged: BTreeSet<ConnId>,
    backlog: GssBacklog,
    actions: Vec<GssAction>,
}

impl ClientKerberos {
    pub(super) fn new(mapping: NameMapping) -> ClientKerberos {
        let (steps, challenged, actions) = Default::default();
        ClientKerberos { mapping, steps, challenged, backlog: GssBacklog::new(BACKLOG_BYTES), actions }
    }

    pub(super) fn on_closed(&mut self, conn: ConnId) {
        if self.challenged.remove(&conn) {
            self.actions.push(GssAction::Forget(Party::Client(conn)));
        }
    }
}

impl Connections {
    pub(crate) fn flush_gss(&mut self, out: &mut Vec<Action>) {
        if let Some(kerberos) = &mut self.kerberos {
            out.extend(kerberos.actions.drain(..).map(Action::Gss));
        }
    }

    /// Handles a SASL request. Its first token tells the mechanism.
    pub(super) fn on_sasl(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, xid: i32, body: &[u8]) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.sample(ctx, conn, OpCode::Sasl, body);
        let Ok(token) = Reader::new(body).buffer().map(Option::unwrap_or_default) else {
            return client.refuse(ctx, "its SASL request cannot be decoded");
        };
        let Some(kerberos) = &mut self.kerberos else { return client.on_digest_md5(ctx, conn, xid, token) };
        let takes_digest = ctx.settings.accounts.is_some();
        if !kerberos.challenged.contains(&conn) {
            let refusal = match client.login {
                Login::NotBegun if token.first() == Some(&GSS_TAG) => None,
                _ if takes_digest => return client.on_digest_md5(ctx, conn, xid, token),
                Login::NotBegun if token.is_empty() => Some(
                    "the client uses DIGEST-MD5, and this server accepts only Kerberos (zkctl.kerberos.allowDigest)",
                ),
                Login::NotBegun => Some("malformed token: it is not a Kerberos token"),
                _ => Some("its authentication has already finished"),
            };
            client.login = Login::Over;
            if let Some(reason) = refusal {
                return client.fail_sasl(ctx, xid, "sasl", reason);
            }
        }
        if token.len() > TOKEN_MAX {
            kerberos.on_closed(conn);
            return client.fail_sasl(ctx, xid, "sasl", "malformed token: it is longer than 64 KB");
        }
        let Some(cost) = kerberos.backlog.reserve(token) else {
            return client.refuse(ctx, "too many clients are waiting for Kerberos authentication");
        };
        kerberos.challenged.remove(&conn);
        kerberos.steps.insert(conn, (xid, cost));
        kerberos.actions.push(GssAction::Step { party: Party::Client(conn), token: token.to_vec() });
        // Postponed, but not queued for the next turn.
        (client.awaits_gss, client.postponed) = (true, true);
        AfterFrame::KeepOpen
    }

    /// Answers the SASL request of a step, and lets the connection go on.
    pub(crate) fn on_gss_step(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, outcome: GssOutcome) {
        let Some(kerberos) = &mut self.kerberos else { return };
        let Some((xid, cost)) = kerberos.steps.remove(&conn) else { return };
        kerberos.backlog.release(cost);
        if outcome.goes_on() {
            kerberos.challenged.insert(conn);
        }
        let Some(client) = self.clients.get_mut(&conn) else { return kerberos.on_closed(conn) };
        (client.awaits_gss, client.postponed, client.last_active) = (false, false, ctx.now.mono);
        let after = match outcome {
            GssOutcome::Token(token) | GssOutcome::LastToken(token) => {
                client.answer_sasl(ctx, xid, Some(&token))
            }
            GssOutcome::Failed { cause, text } => client.fail_sasl(ctx, xid, cause, &text),
            // The authorization id is only a claim. Apache ZooKeeper takes it for the identity if no rule matches.
            GssOutcome::Authenticated { principal, .. } => {
                let shown = principal.escape_debug();
                let identity = kerberos.mapping.identity(&principal).unwrap_or_else(|why| {
                    ctx.log(Level::Warn, "auth_to_local", || {
                        format!("The identity of {client} is its full principal name {shown}, because mapping the \
                            name failed: {why}")
                    });
                    principal.clone()
                });
                ctx.log(Level::Info, "kerberos", || {
                    format!(
                        "Successfully authenticated {client} as {shown}: sasl:{}",
                        identity.escape_debug()
                    )
                });
                client.identities.add(|all| ctx.settings.rules.add_sasl_user(all, identity));
                // Java's client knows the end only by the null token.
                client.answer_sasl(ctx, xid, None)
            }
        };
        let has_requests = !client.inbound.is_empty() || !client.pending.is_empty();
        self.mark_dirty(conn);
        match after {
            AfterFrame::Close(_) => self.close(ctx, conn),
            AfterFrame::KeepOpen if has_requests => self.postpone(conn),
            AfterFrame::KeepOpen => {}
        }
    }
}

//! What operators ask of a running server: four-letter words, reports, and admin commands from the control socket.
//!
//! Some words show facts that only the runtime can measure, such as open file descriptors and directory sizes. The
//! server asks for them (`Action::GatherFacts`) and answers when they arrive.

mod commands;
mod listings;
mod mntr;
mod reports;
mod vitals;

pub use listings::Listing;
pub(crate) use reports::View;
pub use reports::{Load, VERSION};

use crate::server::common::{Action, CommandId, Level, ProcessFacts};
use crate::server::connections::{Connections, WordRequest};
use crate::server::writes::{Ctx, WritePath};
use std::collections::BTreeMap;
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::Now;
use zkctl_proto::wire::words::{self, Word};
use zkctl_proto::zxid::Zxid;

/// Apache ZooKeeper's default trace mask. `gtmk` shows it until `stmk` sets another.
const TRACE_MASK: i64 = 306;

#[derive(Default)]
pub(crate) struct Admin {
    /// Four-letter words that are answered when the `ProcessFacts` arrive.
    waiting_words: Vec<(ConnId, Word)>,
    /// Where the long answers to four-letter words continue.
    listings: BTreeMap<ConnId, Listing>,
    /// Clients whose long answer is continued with the next tick.
    listings_due: Vec<ConnId>,
    /// Set by `stmk` and shown by `gtmk`; it has no effect.
    trace_mask: Option<i64>,
    /// The command that waits for the end of a leadership transfer.
    transfer: Option<CommandId>,
    /// The command that waits until the reconfig with this zxid is committed.
    reconfig: Option<(CommandId, Zxid)>,
}

impl Admin {
    fn view<'a>(&'a self, ctx: &'a Ctx<'_>, writes: &'a WritePath, connections: &'a Connections) -> View<'a> {
        let Ctx { settings, metrics, replica, db, sessions, .. } = ctx;
        View { settings, metrics, replica, db, sessions, writes, connections, admin: self }
    }

    /// Answers a four-letter word, now or in a later turn. Returns true if the server must stop (`kill`).
    pub(crate) fn on_word(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &WritePath,
        connections: &mut Connections,
        conn: ConnId,
        WordRequest { word, trace_mask, asks_for_vitals }: WordRequest,
    ) -> bool {
        let (serves, mut stops) = (ctx.replica.serves(), false);
        let text = match (word, Listing::of(word)) {
            _ if !ctx.settings.whitelist.allows(word.text()) => words::refusal(word),
            _ if asks_for_vitals => {
                let view = self.view(ctx, writes, connections);
                connections.get(conn).map(|asker| view.vitals(ctx.now, asker).to_line()).unwrap_or_default()
            }
            (_, Some(listing)) if serves => {
                connections.pause_until_answered(conn);
                self.listings.insert(conn, listing);
                self.listings_due.push(conn);
                return false;
            }
            (Word::Conf | Word::Mntr | Word::Dirs | Word::Envi, _) => {
                connections.pause_until_answered(conn);
                self.waiting_words.push((conn, word));
                ctx.out.push(Action::GatherFacts);
                return false;
            }
            (Word::Kill, _)
                if connections.get(conn).is_some_and(|client| client.address().ip().is_loopback()) =>
            {
                ctx.out.push(Action::Log(Level::Info, "stopping: received the four-letter word kill".into()));
                stops = true;
                "stopping\n".into()
            }
            (Word::Kill, _) => "kill is accepted only from this machine's loopback address.\n".into(),
            (Word::Srst, _) if serves => {
                ctx.metrics.reset();
                "Server stats reset.\n".into()
            }
            (Word::Crst, _) if serves => {
                connections.reset_traffic();
                "Connection stats reset.\n".into()
            }
            _ => {
                self.trace_mask = trace_mask.or(self.trace_mask);
                self.view(ctx, writes, connections).word(ctx.now, word, &ProcessFacts::default())
            }
        };
        connections.answer_word(ctx, conn, &text, true);
        stops
    }

    pub(crate) fn on_facts(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &WritePath,
        connections: &mut Connections,
        facts: &ProcessFacts,
    ) {
        for (conn, word) in std::mem::take(&mut self.waiting_words) {
            let text = self.view(ctx, writes, connections).word(ctx.now, word, facts);
            connections.answer_word(ctx, conn, &text, true);
        }
    }

    pub(crate) fn has_listings_due(&self) -> bool {
        !self.listings_due.is_empty()
    }

    /// Makes the next slice of every long answer whose client has got the last one.
    pub(crate) fn continue_listings(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &WritePath,
        connections: &mut Connections,
    ) {
        self.forget_closed(connections);
        for conn in std::mem::take(&mut self.listings_due) {
            let Some(listing) = self.listings.remove(&conn) else { continue };
            let (text, next) = self.view(ctx, writes, connections).list(ctx.now, listing);
            if text.is_empty() && next.is_some() {
                self.listings_due.push(conn);
            } else {
                connections.answer_word(ctx, conn, &text, next.is_none());
            }
            self.listings.extend(next.map(|next| (conn, next)));
        }
    }

    /// Everything sent to this client is written to the socket. False if the client waits for no long answer.
    pub(crate) fn on_drained(&mut self, now: Now, connections: &mut Connections, conn: ConnId) -> bool {
        let continues = self.listings.contains_key(&conn) && connections.get(conn).is_some();
        if continues {
            connections.mark_active(now.mono, conn);
            self.listings_due.push(conn);
        }
        continues
    }

    /// Drops the long answers of connections that have ended.
    pub(crate) fn forget_closed(&mut self, connections: &Connections) {
        self.listings.retain(|conn, _| connections.get(*conn).is_some());
    }
}

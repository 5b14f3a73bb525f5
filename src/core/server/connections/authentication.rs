//! How clients authenticate: by `addauth`, or by SASL. The resulting identities belong to their connection.

use super::Client;
use crate::auth::digest_md5::Reply;
use crate::server::common::{AfterFrame, Level};
use crate::server::writes::Ctx;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::AuthPacket;

impl Client {
    pub(super) fn on_auth(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, xid: i32, body: &[u8]) -> AfterFrame {
        self.sample(ctx, conn, OpCode::Auth, body);
        let Ok(packet) = AuthPacket::decode(body) else {
            return self.refuse(ctx, "its addauth request cannot be decoded");
        };
        let mut proven =
            ctx.settings.rules.add_auth(&mut self.identities, self.ip, packet.scheme, packet.auth);
        if proven == Err(ErrorCode::BADARGUMENTS) {
            return self
                .refuse(ctx, "Unexpected ensemble name: it looks for another ensemble (ensembleAuthName)");
        }
        self.encode_identities();
        let has_too_many = self.identities_wire.len() > limits::IDENTITIES_BYTES_MAX;
        if has_too_many {
            proven = Err(ErrorCode::AUTHFAILED);
        }
        let err = proven.err().unwrap_or(ErrorCode::OK);
        self.put_header(xid, 0, err);
        let stats = ctx.metrics.tally();
        self.traffic.sent += 1;
        stats.sent += 1;
        stats.auth_failed += u64::from(!err.is_ok());
        if err.is_ok() {
            return AfterFrame::KeepOpen;
        }
        // A client may send anything as the scheme, also a password by mistake.
        let is_known = ["digest", "ip", "sasl", "x509", "ensemble", "world", "auth"].contains(&packet.scheme);
        let scheme = if is_known { packet.scheme } else { "(unknown)" };
        let cause =
            if has_too_many { "it has too many identities" } else { "No authentication provider for scheme" };
        ctx.log(Level::Warn, "addauth", || {
            format!("Authentication failed for scheme: {scheme}. Closing the connection of {self}: {cause}")
        });
        AfterFrame::Close("the server does not accept its addauth request")
    }

    /// Handles one step of SASL authentication. On a server without SASL users the answer is empty, and nothing changes.
    pub(super) fn on_sasl(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, xid: i32, body: &[u8]) -> AfterFrame {
        self.sample(ctx, conn, OpCode::Sasl, body);
        let Ok(token) = Reader::new(body).buffer() else {
            return self.refuse(ctx, "its SASL request cannot be decoded");
        };
        let (rules, accounts) = (&ctx.settings.rules, ctx.settings.accounts.as_ref());
        let reply = accounts.map(|all| self.login.answer(all, conn.0, token.unwrap_or_default()));
        let (answer, refusal) = match reply {
            None => (None, None),
            Some(Ok(Reply::Challenge(challenge))) => (Some(challenge), None),
            Some(Ok(Reply::Proven { user, proof })) => {
                rules.add_sasl_user(&mut self.identities, user);
                self.encode_identities();
                (Some(proof), None)
            }
            Some(Err(reason)) => (None, Some(reason)),
        };
        if let Some(reason) = refusal {
            ctx.log(Level::Warn, "sasl", || format!("{self} failed to SASL authenticate: {reason}"));
        }
        let stats = ctx.metrics.tally();
        stats.auth_failed += u64::from(refusal.is_some());
        let refusal = refusal.filter(|_| rules.requires_sasl() || !rules.logins.keeps_failed);
        let err = match refusal {
            None => ErrorCode::OK,
            Some(_) if rules.requires_sasl() => ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH,
            Some(_) => ErrorCode::AUTHFAILED,
        };
        let open = frame::begin(&mut self.out);
        ReplyHeader { xid, zxid: 0, err }.write(&mut self.out);
        jute::put_buffer_or_null(&mut self.out, answer.as_deref());
        open.end(&mut self.out);
        self.traffic.sent += 1;
        stats.sent += 1;
        refusal.map_or(AfterFrame::KeepOpen, AfterFrame::Close)
    }
}

//! How clients authenticate: by `addauth`, or by SASL DIGEST-MD5. The resulting identities belong to their connection.

use super::Client;
use crate::auth::digest_md5::Reply;
use crate::server::common::{AfterFrame, Level};
use crate::server::writes::Ctx;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute;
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
            self.identities.add(|all| ctx.settings.rules.add_auth(all, self.ip, packet.scheme, packet.auth));
        if proven == Err(ErrorCode::BADARGUMENTS) {
            return self.refuse(
                ctx,
                "Unexpected ensemble name: the client asked for a different ensemble (ensembleAuthName)",
            );
        }
        let has_too_many = self.identities.encoded().len() > limits::IDENTITIES_BYTES_MAX;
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
        AfterFrame::Close("the server does not accept the client's addauth request")
    }

    /// Handles one step of DIGEST-MD5. On a server without SASL users the answer is empty, and nothing changes.
    pub(super) fn on_digest_md5(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        xid: i32,
        token: &[u8],
    ) -> AfterFrame {
        match ctx.settings.accounts.as_ref().map(|all| self.login.answer(all, conn.0, token)) {
            None => self.answer_sasl(ctx, xid, None),
            Some(Ok(Reply::Challenge(challenge))) => self.answer_sasl(ctx, xid, Some(&challenge)),
            Some(Ok(Reply::Proven { user, proof })) => {
                self.identities.add(|all| ctx.settings.rules.add_sasl_user(all, user));
                self.answer_sasl(ctx, xid, Some(&proof))
            }
            Some(Err(reason)) => self.fail_sasl(ctx, xid, "sasl", reason),
        }
    }

    pub(super) fn answer_sasl(&mut self, ctx: &mut Ctx<'_>, xid: i32, token: Option<&[u8]>) -> AfterFrame {
        self.put_sasl_reply(ctx, xid, ErrorCode::OK, token);
        AfterFrame::KeepOpen
    }

    /// Ends a SASL authentication that has failed. `kind` selects the rate limit of the log.
    pub(super) fn fail_sasl(
        &mut self,
        ctx: &mut Ctx<'_>,
        xid: i32,
        kind: &'static str,
        reason: &str,
    ) -> AfterFrame {
        ctx.log(Level::Warn, kind, || format!("{self} failed to SASL authenticate: {reason}"));
        ctx.metrics.tally().auth_failed += 1;
        let rules = &ctx.settings.rules;
        let err = match rules.requires_sasl() {
            true => ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH,
            false if rules.logins.keeps_failed => return self.answer_sasl(ctx, xid, None),
            false => ErrorCode::AUTHFAILED,
        };
        self.put_sasl_reply(ctx, xid, err, None);
        AfterFrame::Close("its SASL authentication has failed")
    }

    fn put_sasl_reply(&mut self, ctx: &mut Ctx<'_>, xid: i32, err: ErrorCode, token: Option<&[u8]>) {
        let open = frame::begin(&mut self.out);
        ReplyHeader { xid, zxid: 0, err }.write(&mut self.out);
        jute::put_buffer_or_null(&mut self.out, token);
        open.end(&mut self.out);
        self.traffic.sent += 1;
        ctx.metrics.tally().sent += 1;
    }
}

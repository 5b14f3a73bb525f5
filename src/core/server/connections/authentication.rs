//! How clients authenticate: by `addauth`, or by SASL. The resulting identities belong to their connection.

use super::Client;
use crate::auth::AuthRules;
use crate::auth::digest_md5::Reply;
use crate::server::common::{AfterFrame, Settings};
use crate::server::metrics::Stats;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::AuthPacket;

impl Client {
    pub(super) fn on_auth(
        &mut self,
        rules: &AuthRules,
        stats: &mut Stats,
        xid: i32,
        body: &[u8],
    ) -> AfterFrame {
        let Ok(packet) = AuthPacket::decode(body) else {
            return AfterFrame::Close("its addauth request cannot be decoded");
        };
        let mut proven = rules.add_auth(&mut self.identities, self.ip, packet.scheme, packet.auth);
        if proven == Err(ErrorCode::BADARGUMENTS) {
            return AfterFrame::Close("it looks for another ensemble (ensembleAuthName)");
        }
        self.encode_identities();
        if self.identities_wire.len() > limits::IDENTITIES_BYTES_MAX {
            proven = Err(ErrorCode::AUTHFAILED);
        }
        let err = proven.err().unwrap_or(ErrorCode::OK);
        self.put_header(xid, 0, err);
        self.traffic.sent += 1;
        stats.sent += 1;
        stats.auth_failed += u64::from(!err.is_ok());
        if err.is_ok() {
            AfterFrame::KeepOpen
        } else {
            AfterFrame::Close("the server does not accept its addauth request")
        }
    }

    /// Handles one step of SASL authentication. On a server without SASL users the answer is empty, and nothing changes.
    pub(super) fn on_sasl(
        &mut self,
        settings: &Settings,
        stats: &mut Stats,
        conn: ConnId,
        xid: i32,
        body: &[u8],
    ) -> AfterFrame {
        let Ok(token) = Reader::new(body).buffer() else {
            return AfterFrame::Close("its SASL request cannot be decoded");
        };
        let rules = &settings.rules;
        let accounts = settings.accounts.as_ref();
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

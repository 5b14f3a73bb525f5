//! How clients prove who they are: by `addauth`, or by a login with SASL. The result belongs to their connection.

use super::Server;
use super::clients::AfterFrame;
use crate::auth::digest_md5::Reply;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::request::AuthPacket;

impl Server {
    pub(super) fn on_auth(&mut self, conn: ConnId, request_xid: i32, body: &[u8]) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        let Ok(packet) = AuthPacket::decode(body) else {
            return AfterFrame::Close("its addauth request cannot be decoded");
        };
        let mut proven =
            self.settings.rules.add_auth(&mut client.identities, client.ip, packet.scheme, packet.auth);
        if proven == Err(ErrorCode::BADARGUMENTS) {
            return AfterFrame::Close("it looks for another ensemble (ensembleAuthName)");
        }
        client.encode_identities();
        if client.identities_wire.len() > limits::IDENTITIES_BYTES_MAX {
            proven = Err(ErrorCode::AUTHFAILED);
        }
        let err = proven.err().unwrap_or(ErrorCode::OK);
        put_header_only(&mut client.out, ReplyHeader { xid: request_xid, zxid: 0, err });
        client.traffic.sent += 1;
        self.stats.sent += 1;
        self.stats.auth_failed += u64::from(!err.is_ok());
        if err.is_ok() {
            AfterFrame::KeepOpen
        } else {
            AfterFrame::Close("the server does not accept its addauth request")
        }
    }

    /// Handles one step of a login by SASL. On a server without SASL users the answer is empty, and the client stays as it is.
    pub(super) fn on_sasl(&mut self, conn: ConnId, request_xid: i32, body: &[u8]) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        let Ok(token) = Reader::new(body).buffer() else {
            return AfterFrame::Close("its SASL request cannot be decoded");
        };
        let rules = &self.settings.rules;
        let accounts = self.settings.accounts.as_ref();
        let reply = accounts.map(|all| client.login.answer(all, conn.0, token.unwrap_or_default()));
        let (answer, refusal) = match reply {
            None => (None, None),
            Some(Ok(Reply::Challenge(challenge))) => (Some(challenge), None),
            Some(Ok(Reply::Proven { user, proof })) => {
                rules.add_sasl_user(&mut client.identities, user);
                client.encode_identities();
                (Some(proof), None)
            }
            Some(Err(reason)) => (None, Some(reason)),
        };
        self.stats.auth_failed += u64::from(refusal.is_some());
        let refusal = refusal.filter(|_| rules.requires_sasl() || !rules.logins.keeps_failed);
        let err = match refusal {
            None => ErrorCode::OK,
            Some(_) if rules.requires_sasl() => ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH,
            Some(_) => ErrorCode::AUTHFAILED,
        };
        let open = frame::begin(&mut client.out);
        ReplyHeader { xid: request_xid, zxid: 0, err }.write(&mut client.out);
        jute::put_buffer_or_null(&mut client.out, answer.as_deref());
        open.end(&mut client.out);
        client.traffic.sent += 1;
        self.stats.sent += 1;
        refusal.map_or(AfterFrame::KeepOpen, AfterFrame::Close)
    }
}

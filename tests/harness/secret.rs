//! What a party without the ensemble's secret can try, with an ordinary client or server.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::framed::Framed;
use crate::ports::free_port;
use crate::server::Server;
use crate::wait::DEADLINE;
use zkctl_core::session::password;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::connect::ConnectRequest;

/// Opens a session, and returns whether the server resumes it with the password from Apache ZooKeeper's public formula.
pub fn accepts_a_forged_password(server: SocketAddr) -> bool {
    let attach = |session: i64, password: &[u8]| {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 30_000,
            session,
            password,
            read_only: None,
        };
        Framed::dial(server, DEADLINE, DEADLINE).unwrap().shake(&request).unwrap()
    };
    let (_, session, real) = attach(0, &[0; 16]);
    assert_eq!(attach(session, &real).1, session);
    attach(session, &password::of_apache(SessionId(session))).1 == session
}

/// Starts an observer on `address` that knows only the ensemble's `server.N` lines.
pub fn unlisted_observer(dir: PathBuf, address: &str, server_lines: &str) -> Server {
    let own = format!("server.99={address}:{}:{}:observer", free_port(), free_port());
    let lines = format!("tickTime=2000\ninitLimit=10\nsyncLimit=5\npeerType=observer\n{server_lines}{own}\n");
    let mut server = Server::new(dir, free_port(), &lines);
    server.identify(99);
    server.start();
    server
}

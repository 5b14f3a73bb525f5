//! The operator's client against a hostile server, over a loopback connection: an answer or an error, soon.

use super::Target;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use zkctl::client::{Client, Options};
use zkctl::jute;
use zkctl::wire::acl::AclList;
use zkctl::wire::connect::ConnectResponse;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::reply::{ReplyHeader, Stat, put_multi_end, put_multi_header};
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "operator_client", run, sample, memory: (64, 1 << 20), runs: 75 };

/// Nothing of it is waited for unless the client hangs.
const HANGS: Duration = Duration::from_secs(15);

/// What the server sends as soon as somebody connects; then it closes.
pub(crate) fn run(data: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let bytes = data.to_vec();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Nobody listens any more: whoever comes back is refused.
            drop(listener);
            let _ = stream.write_all(&bytes).await;
            let _ = stream.shutdown().await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        let options = Options {
            open: Duration::from_millis(10),
            connect: Duration::from_secs(10),
            retry: Duration::from_millis(1),
            ..Options::default()
        };
        let asked = tokio::time::timeout(HANGS, ask(port, options)).await;
        assert!(asked.is_ok(), "the client hangs");
        server.abort();
    });
}

async fn ask(port: u16, options: Options) {
    let Ok(client) = Client::connect(vec![("127.0.0.1".into(), port)], options).await else { return };
    let several = ["/a".to_owned(), "/b".to_owned()];
    // All at once: what is asked after a loss waits until the session must have expired.
    let _ = tokio::join!(
        client.get("/a"),
        client.exists("/a"),
        client.children("/"),
        client.sync("/"),
        client.acl("/a"),
        client.who_am_i(),
        client.ephemerals("/"),
        client.all_children_number("/"),
        client.delete_together(&several),
        client.get_data("/a", true),
        client.add_auth("s", b"a"),
    );
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let mut out = Vec::new();
    let open = frame::begin(&mut out);
    let password = [1; 16];
    ConnectResponse { timeout_ms: 2, session: 7, password, read_only: Some(false) }.encode(&mut out);
    open.end(&mut out);
    for xid in 1..=prng.below(11) as i32 {
        let open = frame::begin(&mut out);
        let err = if prng.chance(1, 4) { ErrorCode::NONODE } else { ErrorCode::OK };
        ReplyHeader { xid, zxid: 5, err }.write(&mut out);
        match xid {
            1 => jute::put_buffer(&mut out, b"data"),
            3 => {
                jute::put_strings(&mut out, ["a", "b"].into_iter());
                Stat::default().write(&mut out);
            }
            4 => jute::put_string(&mut out, "/"),
            5 => out.extend_from_slice(AclList::OPEN.raw()),
            6 => jute::put_strings(&mut out, ["ip", "127.0.0.1"].into_iter()),
            7 => jute::put_strings(&mut out, ["/a"].into_iter()),
            9 => {
                put_multi_header(&mut out, -1, false, err);
                jute::put_i32(&mut out, err.0);
                put_multi_end(&mut out);
            }
            _ => {}
        }
        if [1, 2, 5, 10].contains(&xid) {
            Stat::default().write(&mut out);
        }
        open.end(&mut out);
    }
    out
}

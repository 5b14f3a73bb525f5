//! Tests of the client against a scripted server.

use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::connection::{framed, read_frame};
use super::{Client, ErrorCode, Link, Options, ServerList};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::connect::ConnectResponse;
use zkctl_proto::wire::reply::ReplyHeader;

const SESSION_TIMEOUT: Duration = Duration::from_secs(9);

/// A server list with the address of a socket on which nothing is answered yet.
async fn listen() -> (TcpListener, ServerList) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address.parse().unwrap())
}

/// Accepts a client and opens its session.
async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    read_frame(&mut stream).await.unwrap();
    let response = ConnectResponse {
        timeout_ms: SESSION_TIMEOUT.as_millis() as i32,
        session: 1,
        password: [0; 16],
        read_only: None,
    };
    stream.write_all(&framed(|out| response.encode(out))).await.unwrap();
    stream
}

async fn answer(stream: &mut TcpStream, body: &[u8]) {
    let request = read_frame(stream).await.unwrap();
    let xid = Reader::new(&request).i32().unwrap();
    let frame = framed(|out| {
        ReplyHeader { xid, zxid: 1, err: ErrorCode::OK }.write(out);
        out.extend_from_slice(body);
    });
    stream.write_all(&frame).await.unwrap();
}

/// What a client does while its server is frozen.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Busy {
    Idle,
    Reading,
    /// The client sends more than the system's buffers hold.
    Writing,
}

/// How long a client stays with a server that has answered its first ping and then nothing more; at most about `SESSION_TIMEOUT`.
async fn time_until_left(busy: Busy) -> Duration {
    let (listener, list) = listen().await;
    let (client, mut stream) =
        tokio::join!(Client::connect(list.servers, Options::default()), accept(&listener));
    let client = client.unwrap();
    answer(&mut stream, &[]).await;
    let frozen = Instant::now();
    if busy == Busy::Writing {
        let client = client.clone();
        tokio::spawn(async move { client.set("/a", &vec![0; 16 << 20], -1).await });
    }
    while matches!(client.link(), Link::Connected { .. }) && frozen.elapsed() < SESSION_TIMEOUT {
        if busy == Busy::Reading {
            let client = client.clone();
            tokio::spawn(async move { client.exists("/a").await });
        }
        sleep(Duration::from_millis(100)).await;
    }
    frozen.elapsed()
}

#[tokio::test]
async fn a_frozen_server_is_left_before_the_session_can_expire() {
    let (idle, reading, writing) = tokio::join!(
        time_until_left(Busy::Idle),
        time_until_left(Busy::Reading),
        time_until_left(Busy::Writing),
    );
    let longest = idle.max(reading).max(writing);
    assert!(longest < SESSION_TIMEOUT * 5 / 6, "idle: {idle:?}, reading: {reading:?}, writing: {writing:?}");
}

#[tokio::test]
async fn ephemerals_beside_the_chroot_are_not_listed() {
    let (listener, mut list) = listen().await;
    list.chroot = "/app".into();
    let (client, _events) = Client::open(list, Options::default());
    let mut body = Vec::new();
    jute::put_strings(&mut body, ["/app", "/app/a", "/apple/b"].into_iter());
    let (found, ()) = tokio::join!(client.ephemerals("/"), async {
        let mut stream = accept(&listener).await;
        answer(&mut stream, &body).await;
    });
    assert_eq!(found.unwrap(), ["/", "/a"]);
}

#[tokio::test]
async fn a_server_that_takes_no_clients_is_told_from_one_that_is_down() {
    let (listener, list) = listen().await;
    let refuses_sessions = async || {
        let options = Options { open: Duration::from_secs(1), ..Options::default() };
        super::connect_with_cause(list.servers.clone(), options, None).await.err().unwrap().refuses_sessions
    };
    let server = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Like a real server, this one does not wait for the 369 MB that a TLS hello seems to announce.
            let _ = tokio::io::AsyncReadExt::read_i32(&mut stream).await;
        }
    });
    // The first probe for TLS seeds the random generator, which on a busy machine can take longer than `open`.
    assert_eq!(super::port::mismatch(&list.servers[0], false).await, None);
    assert!(refuses_sessions().await);
    server.abort();
    let _ = server.await;
    assert!(!refuses_sessions().await);
}

//! The client that the other tests use.

use harness::client::Client;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use zkctl::wire::connect::ConnectResponse;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::{ReplyHeader, put_header_only};
use zkctl::wire::request::RequestHeader;

fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).unwrap();
    let mut payload = vec![0; u32::from_be_bytes(len) as usize];
    stream.read_exact(&mut payload).unwrap();
    payload
}

/// The server answers a request only when the next one arrives, as Apache ZooKeeper 3.8.0 sometimes does.
#[test]
fn a_ping_wakes_a_server_that_has_missed_a_request() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        read_frame(&mut stream);
        let mut bytes = Vec::new();
        let open = frame::begin(&mut bytes);
        ConnectResponse { timeout_ms: 8000, session: 1, password: [0; 16], read_only: None }
            .encode(&mut bytes);
        open.end(&mut bytes);
        stream.write_all(&bytes).unwrap();

        let mut next_header = || RequestHeader::split(&read_frame(&mut stream)).unwrap().0;
        let (missed, next) = (next_header(), next_header());
        let mut reply = Vec::new();
        put_header_only(&mut reply, ReplyHeader { xid: missed.xid, zxid: 1, err: ErrorCode::OK });
        stream.write_all(&reply).unwrap();
        next.op
    });
    assert!(Client::of(address).call(OpCode::Sync, Vec::new()).unwrap().err.is_ok());
    assert_eq!(server.join().unwrap(), OpCode::Ping.wire());
}

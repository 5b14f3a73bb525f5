//! What the unit tests of several files need.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use zkctl_proto::config::{Draft, MyId, ServerConfig};

/// A configuration with these lines beside `dataDir` and `clientPort`.
pub(super) fn config(lines: &str, my_id: &str) -> ServerConfig {
    let text = format!("dataDir=/d\nclientPort=2181\n{lines}");
    let draft = Draft::read("zoo.cfg", &text, &[]);
    draft.finish(MyId::Text(my_id), None).expect("a usable zoo.cfg").0
}

/// An empty directory for the test of this name.
pub(super) fn empty_dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("zkctl-runtime-{}-{name}", std::process::id()));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).unwrap();
    dir
}

/// A connection on the loopback interface: the server's end, and the client's, which blocks.
pub(super) fn connection() -> (mio::net::TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let own = listener.accept().unwrap().0;
    own.set_nonblocking(true).unwrap();
    (mio::net::TcpStream::from_std(own), client)
}

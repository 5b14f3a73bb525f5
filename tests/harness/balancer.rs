//! A TCP load balancer on loopback, which gives each connection to the next server in turn.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

/// It accepts connections until it is dropped.
pub struct Balancer {
    pub address: SocketAddr,
    alive: Option<Arc<()>>,
}

impl Balancer {
    pub fn start(servers: Vec<SocketAddr>) -> Balancer {
        let (listener, alive) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(()));
        let (address, owner) = (listener.local_addr().unwrap(), Arc::downgrade(&alive));
        thread::spawn(move || {
            let clients = listener.incoming().flatten().take_while(|_| owner.strong_count() > 0);
            for (client, server) in clients.zip(servers.iter().cycle()) {
                if let Ok(server) = TcpStream::connect(server) {
                    forward(client.try_clone().unwrap(), server.try_clone().unwrap());
                    forward(server, client);
                }
            }
        });
        Balancer { address, alive: Some(alive) }
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream) {
    thread::spawn(move || {
        let _ = to.set_nodelay(true);
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Write);
    });
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.alive = None;
        // This wakes the listener's thread.
        let _ = TcpStream::connect(self.address);
    }
}

//! Blocking requests to the Kubernetes API server, as the pod's service account. Each has a connection of its own.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde_json::Value;
use tungstenite::WebSocket;
use tungstenite::protocol::Role;

use zkctl_proto::config::{Store, StoreKind, TlsSettings};
use zkctl_security::{Secrets, check_names, explain, explain_io};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Longest silence of the API server before a request fails.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Longer heads and bodies of responses are cut, in bytes. No object of the API is larger.
const RESPONSE_BYTES_MAX: u64 = 4 << 20;

type Stream = StreamOwned<ClientConnection, TcpStream>;
type Connection = BufReader<Stream>;

pub(super) struct Api {
    host: String,
    port: u16,
    tls: Arc<ClientConfig>,
}

impl Api {
    pub(super) fn of_this_pod() -> Result<Api, String> {
        let variable = |name: &str| std::env::var(name).map_err(|_| format!("{name} is not set"));
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        let port = port.parse().map_err(|_| format!("KUBERNETES_SERVICE_PORT: `{port}` is not a port"))?;
        let trust_store =
            Store { location: format!("{ACCOUNT}/ca.crt"), kind: Some(StoreKind::Pem), ..Store::default() };
        let read = |path: &str| fs::read(path).map_err(|e| format!("cannot read {path}: {e}"));
        let tls = Secrets::load(&TlsSettings { trust_store, ..TlsSettings::default() }, &read)?.dial;
        Ok(Api { host, port, tls })
    }

    /// Sends a request for an object. `None` if that does not exist.
    pub(super) fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, String> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let kind = if method == "PATCH" { "application/apply-patch+yaml" } else { "application/json" };
        // The response to HTTP/1.0 is not chunked.
        let head =
            format!("{method} {path} HTTP/1.0\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n", body.len());
        let (mut connection, status, length) = self.send(&head, &body, SILENCE_TIMEOUT)?;
        let object = read_body(&mut connection, length.unwrap_or(RESPONSE_BYTES_MAX));
        match status {
            200..=299 => object.map(Some).ok_or_else(|| "the API server's response is incomplete".into()),
            404 => Ok(None),
            _ => Err(refusal(status, object)),
        }
    }

    /// Opens a WebSocket with the channels of `pods/exec`.
    pub(super) fn upgrade(&self, path: &str, silence: Duration) -> Result<WebSocket<Stream>, String> {
        // The key only keeps caches from replaying a response, and TLS leaves no room for one.
        let head = format!(
            "GET {path} HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: v4.channel.k8s.io\r\n"
        );
        match self.send(&head, "", silence)? {
            (connection, 101, _) => {
                let received = connection.buffer().to_vec();
                Ok(WebSocket::from_partially_read(connection.into_inner(), received, Role::Client, None))
            }
            (mut connection, status, length) => {
                Err(refusal(status, read_body(&mut connection, length.unwrap_or(0))))
            }
        }
    }

    /// Returns the response's status and the length of its body, which the connection yields next.
    fn send(
        &self,
        head: &str,
        body: &str,
        silence: Duration,
    ) -> Result<(Connection, u16, Option<u64>), String> {
        // The kubelet replaces the token before it expires.
        let token = fs::read_to_string(format!("{ACCOUNT}/token"))
            .map_err(|e| format!("cannot read {ACCOUNT}/token: {e}"))?;
        let request = format!(
            "{head}Host: kubernetes.default.svc\r\nAuthorization: Bearer {}\r\n\r\n{body}",
            token.trim()
        );
        let exchange = || {
            let mut connection = self.connect(silence)?;
            connection.get_mut().write_all(request.as_bytes())?;
            let (status, length) = read_head(&mut connection)?;
            Ok((connection, status, length))
        };
        exchange().map_err(|e| format!("the API server at {}, port {}: {}", self.host, self.port, broken(e)))
    }

    fn connect(&self, silence: Duration) -> io::Result<Connection> {
        let address = (self.host.as_str(), self.port).to_socket_addrs()?.next();
        let mut tcp = TcpStream::connect_timeout(&address.ok_or(io::ErrorKind::NotFound)?, SILENCE_TIMEOUT)?;
        tcp.set_nodelay(true)?;
        tcp.set_read_timeout(Some(silence))?;
        tcp.set_write_timeout(Some(silence))?;
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let mut tls =
            ClientConnection::new(Arc::clone(&self.tls), name).map_err(|e| io::Error::other(explain(&e)))?;
        while tls.is_handshaking() {
            tls.complete_io(&mut tcp)?;
        }
        let shown = tls.peer_certificates().and_then(<[_]>::first).ok_or(io::ErrorKind::InvalidData)?;
        check_names(shown, std::slice::from_ref(&self.host)).map_err(io::Error::other)?;
        Ok(BufReader::new(StreamOwned::new(tls, tcp)))
    }
}

/// Why a connection failed.
pub(super) fn broken(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => "no answer in time".into(),
        io::ErrorKind::UnexpectedEof => "the connection was closed".into(),
        _ => explain_io(error).to_string(),
    }
}

fn read_head(connection: &mut Connection) -> io::Result<(u16, Option<u64>)> {
    let (mut head, mut limited) = (Vec::new(), connection.take(RESPONSE_BYTES_MAX));
    while !head.ends_with(b"\r\n\r\n") {
        if limited.read_until(b'\n', &mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut response = httparse::Response::new(&mut headers);
    response.parse(&head).map_err(|_| io::Error::other("its response is not HTTP"))?;
    let length = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok());
    Ok((response.code.unwrap_or_default(), length))
}

/// A truncated body is no JSON, so it does not matter how the connection ends.
fn read_body(connection: &mut Connection, length: u64) -> Option<Value> {
    let mut body = Vec::new();
    let _ = connection.take(length.min(RESPONSE_BYTES_MAX)).read_to_end(&mut body);
    serde_json::from_slice(&body).ok()
}

fn refusal(status: u16, object: Option<Value>) -> String {
    let message = object.as_ref().and_then(|object| object["message"].as_str());
    message.map_or_else(|| format!("the API server answers with HTTP status {status}"), str::to_owned)
}

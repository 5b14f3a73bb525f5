//! Whether a client port takes connections with TLS, without, or both.

use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::routes::dial;
use super::word::{WordError, four_letter_word};

/// The first byte of a TLS record that holds an alert, and of one that belongs to a handshake.
const ALERT: u8 = 0x15;
const HANDSHAKE: u8 = 0x16;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a server takes only connections with TLS at this port. `None` if that cannot be seen, such as when it does not run.
pub async fn takes_only_tls(host: &str, port: u16) -> Option<bool> {
    match takes_plain(host, port).await? {
        true => Some(false),
        false => speaks_tls(host, port).await?.then_some(true),
    }
}

/// Explains a closed connection if client and server disagree on TLS.
pub async fn mismatch((host, port): &(String, u16), uses_tls: bool) -> Option<&'static str> {
    if uses_tls {
        let takes_none = takes_plain(host, *port).await? && !speaks_tls(host, *port).await?;
        return takes_none.then_some("this port does not use TLS: connect without a certificate");
    }
    takes_only_tls(host, *port).await?.then_some(zkctl_proto::container::advice(
        "this port requires TLS: pass your certificates, as in `--ca ca.pem --cert anna.pem`. \
         `zkctl tls client anna` makes them",
        "this port requires TLS: pass your certificates, as in `--ca ca.pem --cert anna.pem`",
    ))
}

/// Whether a server answers without TLS. One that does not serve answers, too. `None` if it cannot be asked.
async fn takes_plain(host: &str, port: u16) -> Option<bool> {
    match four_letter_word(host, port, None, "srvr", ANSWER_TIMEOUT).await {
        Ok(answer) => Some(!answer.is_empty() && !answer.as_bytes().starts_with(&[ALERT])),
        Err(WordError::Refused | WordError::TimedOut(_)) => None,
        Err(WordError::Other(_)) => Some(false),
    }
}

/// Whether a server answers the beginning of a TLS handshake. `None` if it is too slow; one without TLS closes the connection.
async fn speaks_tls(host: &str, port: u16) -> Option<bool> {
    let ask = async {
        let mut stream = dial(host, port, 0).await.ok()?;
        stream.write_all(&hello()?).await.ok()?;
        stream.read_u8().await.ok()
    };
    Some(matches!(timeout(ANSWER_TIMEOUT, ask).await.ok()?, Some(ALERT | HANDSHAKE)))
}

/// The first message of a TLS client.
fn hello() -> Option<Vec<u8>> {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().ok()?;
    // The server's certificate is not looked at.
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let name = ServerName::try_from("localhost").ok()?;
    let mut out = Vec::new();
    ClientConnection::new(Arc::new(config), name).ok()?.write_tls(&mut out).ok()?;
    Some(out)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_slow_handshake_does_not_show_that_a_server_lacks_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        assert_eq!(speaks_tls("127.0.0.1", port).await, None);
        drop(listener);
        assert_eq!(speaks_tls("127.0.0.1", port).await, Some(false));
    }
}

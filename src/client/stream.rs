//! A connection to a server, encrypted or not.

use std::fmt;
use std::io;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use zkctl_proto::config::TlsSettings;
use zkctl_security::{ReadFile, Secrets, check_names};

pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

pub(super) type Stream = Box<dyn Duplex>;

/// TLS configuration of a client.
#[derive(Clone)]
pub struct Tls {
    config: Arc<ClientConfig>,
    checks_names: bool,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the certificates that the settings name.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn load(settings: &TlsSettings, read: ReadFile<'_>) -> Result<Tls, String> {
        Ok(Tls { config: Secrets::load(settings, read)?.dial, checks_names: settings.checks_names })
    }

    /// The rustls configuration, for connections that the caller makes itself.
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }
}

/// Connects to a server; with `tls`, also verifies its certificate.
pub(super) async fn connect(
    (host, port): &(String, u16),
    tls: Option<&Tls>,
    attempt: usize,
) -> io::Result<Stream> {
    let tcp = super::routes::dial(host, *port, attempt).await?;
    let Some(tls) = tls else { return Ok(tcp) };
    let refuse = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let name = ServerName::try_from(host.clone()).map_err(|e| refuse(e.to_string()))?;
    let stream = TlsConnector::from(Arc::clone(&tls.config)).connect(name, tcp).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    if let Some(shown) = certificate.filter(|_| tls.checks_names) {
        check_names(shown, std::slice::from_ref(host)).map_err(refuse)?;
    }
    Ok(Box::new(stream))
}

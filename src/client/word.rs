//! Sends a four-letter word to a server.

use std::io;
use std::time::Duration;

use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::stream::{Tls, connect};

#[derive(Debug, Error)]
pub enum WordError {
    /// The connection was refused: no process listens on this port.
    #[error("no server listens there")]
    Refused,
    #[error("no answer within {0} ms")]
    TimedOut(u64),
    #[error("{0}")]
    Other(io::Error),
}

/// Longest answer that is read, in bytes. `mntr` of a large server takes some tens of KB.
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// Sends a word and returns the complete answer.
pub async fn four_letter_word(
    host: &str,
    port: u16,
    tls: Option<&Tls>,
    word: &str,
    within: Duration,
) -> Result<String, WordError> {
    let ask = async {
        let mut stream = connect(&(host.to_owned(), port), tls, 0).await?;
        stream.write_all(word.as_bytes()).await?;
        let mut answer = Vec::new();
        match (&mut stream).take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await {
            // The server closes the connection after the answer. It may do so with an error, such as a reset.
            Err(error) if answer.is_empty() => Err(error),
            _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
        }
    };
    match timeout(within, ask).await {
        Err(_) => Err(WordError::TimedOut(within.as_millis() as u64)),
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => Err(WordError::Refused),
        Ok(Err(error)) => Err(WordError::Other(zkctl_security::explain_io(error))),
    }
}

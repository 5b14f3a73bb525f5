//! The default charset of an Apache server's JVM, which follows the locale before Java 18.
//!
//! Apache ZooKeeper encodes paths for its digest in that charset, so servers with different charsets have different digests for
//! the same tree. No four-letter word reports the charset. But the server decodes a user's name with it, and `whoAmI` returns
//! the result.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Srvr, is_apache};
use crate::engine::release_numbers;
use zkctl_client::Client;

/// The first release with `whoAmI`. Earlier ones close the connection.
const WHO_AM_I_SINCE: [u32; 3] = [3, 7, 0];
const PREFIX: &str = "zkctl-charset-";
const SAMPLE: &str = "é";

/// What a server reads when it gets `SAMPLE` in UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Charset(String);

impl Charset {
    pub(crate) fn utf8() -> Charset {
        Charset(SAMPLE.into())
    }

    /// Must be the last use of the session: it adds an identity, and a server without the scheme `digest` closes the connection.
    pub(crate) async fn ask(client: &Client, srvr: &Srvr, within: Duration) -> Option<Charset> {
        if !is_apache(srvr) || release_numbers(&srvr.version)? < WHO_AM_I_SINCE {
            return None;
        }
        let ask = async {
            client.add_auth("digest", format!("{PREFIX}{SAMPLE}:-").as_bytes()).await?;
            client.who_am_i().await
        };
        let identities = timeout(within, ask).await.ok()?.ok()?;
        identities.iter().find_map(|(_, user)| Some(Charset(user.strip_prefix(PREFIX)?.into())))
    }
}

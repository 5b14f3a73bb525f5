//! Bitnami's protection of a new database: only the SASL users may use `/`, `/zookeeper` and `/zookeeper/quota`.
//!
//! As in that image, a client sets the ACLs as soon as the ensemble serves. A file in `dataDir` names the users until that is done, so
//! a start that is interrupted does not leave the database open.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::cli::invocation::block_on;
use crate::cli::invocation::sasl;
use zkctl_client::{AclItem, Client, ClientError, ErrorCode, Options, Sasl, ServerList};
use zkctl_ops::hosts::agent::{self, JvmFlags};
use zkctl_proto::container::run_dir;
use zkctl_proto::wire::acl::perms;
use zkctl_runtime::container::ROOT_ACL_PENDING;
use zkctl_runtime::{Severity, log_line};

const PATHS: [&str; 3] = ["/", "/zookeeper", "/zookeeper/quota"];
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that sets the ACLs, if they are pending.
pub(super) fn restrict_in_background(config: &Path, mut flags: JvmFlags) {
    let Some(pending) = run_dir().and_then(|dir| fs::canonicalize(dir.join(ROOT_ACL_PENDING)).ok()) else {
        return;
    };
    let server = agent::client_address_of(config).and_then(|address| address.parse::<ServerList>().ok());
    let (Some(server), Ok(users)) = (server, fs::read_to_string(&pending)) else { return };
    let item = |user: &str| AclItem { perms: perms::ALL, scheme: "sasl".into(), id: user.into() };
    let acl: Vec<AclItem> = users.lines().map(item).collect();
    let has_flags = flags.add_file(&config.to_string_lossy()).is_ok();
    let work = async move {
        let sasl = has_flags.then(|| sasl::of_flags(&flags).ok()?).flatten();
        let mut reported = String::new();
        // Authentication is needed only if the server enforces it, and ZOO_CLIENT_USER may be wrong.
        for sasl in [None, sasl].iter().cycle() {
            match restrict(server.clone(), sasl.clone(), &acl).await {
                Ok(()) => break,
                Err(ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH)) => {}
                Err(why @ (ClientError::Server(_) | ClientError::Refused(_)))
                    if why.to_string() != reported =>
                {
                    reported = why.to_string();
                    let fix = "check authProvider.1, ZOO_CLIENT_USER and ZOO_CLIENT_PASSWORD";
                    log_line(Severity::Warn, &format!("cannot set the ACL of /: {reported}; {fix}"));
                }
                Err(_) => {}
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        log_line(Severity::Info, &format!("{} are restricted to ZOO_SERVER_USERS", PATHS.join(", ")));
        let _ = fs::remove_file(pending);
    };
    std::thread::spawn(move || block_on(work));
}

/// An ACL that was set before stays: this server may have lost its volume, and joined an old ensemble.
async fn restrict(server: ServerList, sasl: Option<Sasl>, acl: &[AclItem]) -> Result<(), ClientError> {
    let options = Options { retry: Duration::from_millis(50), ..Options::default() };
    let (client, _events) = Client::open_as(server, options, sasl);
    for path in PATHS {
        match client.set_acl(path, acl, 0).await {
            Ok(_) | Err(ClientError::Server(ErrorCode::BADVERSION | ErrorCode::NOAUTH)) => {}
            Err(error) => return Err(error),
        }
    }
    client.close().await
}

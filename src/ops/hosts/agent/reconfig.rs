//! Changes the members of an ensemble led by an Apache server. Having no control socket, it needs a client's
//! `reconfig`.

use std::time::{Duration, Instant};

use super::client_port::ClientPort;
use super::protocol::NodeSpec;
use zkctl_client::{Client, ClientError, ErrorCode, Options, ReconfigRequest};
use zkctl_proto::config::MemberList;
use zkctl_proto::wire::order;

/// Longest wait for a session, and for the new member list after a lost connection. Includes time for elections.
const RECONFIG_TIMEOUT: Duration = Duration::from_secs(30);
/// The znode that holds the member list. Its ACL says who may change the members.
const CONFIG: &str = "/zookeeper/config";

/// Sets the member list and returns a message with its version. Without `members`, only checks that `auth` may do so.
pub(super) async fn as_client(
    node: &NodeSpec,
    auth: Option<&str>,
    members: Option<&str>,
) -> Result<String, String> {
    let server = ClientPort::now(node);
    // This finds the way to a server whose local clients hold all of `maxClientCnxns`.
    server.ask(Duration::from_secs(1)).await;
    let sasl = super::server_login::kerberos(node)?;
    let (client, _events) =
        Client::open_as(server.servers(), Options { open: RECONFIG_TIMEOUT, ..server.options()? }, sasl);
    if let Some(auth) = auth {
        client.add_auth("digest", auth.as_bytes()).await.map_err(|error| explained(&error))?;
    }
    let done = match members {
        Some(members) => reconfigure(&client, members).await.map(order::members_changed),
        None => may_reconfigure(&client).await.map(|()| "it may".into()),
    };
    let _ = tokio::time::timeout(Duration::from_secs(1), client.close()).await;
    done
}

/// Checks permission with a write that always fails: on the ACL if `auth` lacks permission, else on the version.
async fn may_reconfigure(client: &Client) -> Result<(), String> {
    match client.set(CONFIG, b"", i32::MAX).await {
        Err(error @ ClientError::Server(ErrorCode::NOAUTH)) => Err(explained(&error)),
        _ => Ok(()),
    }
}

async fn reconfigure(client: &Client, members: &str) -> Result<u64, String> {
    let wanted = read(members.as_bytes())?;
    let lines: Vec<&str> = members.lines().filter(|line| !line.starts_with("version=")).collect();
    let lines = lines.join(",");
    let request = ReconfigRequest { joining: None, leaving: None, members: Some(&lines), from_version: -1 };
    match client.reconfig(&request).await {
        Ok((list, _)) => return Ok(read(&list)?.version),
        Err(ClientError::ConnectionLoss | ClientError::Expired | ClientError::TimedOut { .. }) => {}
        Err(error) => return Err(explained(&error)),
    }
    // A server whose role changes closes its connections before it replies, so poll for the result.
    let begun = Instant::now();
    while begun.elapsed() < RECONFIG_TIMEOUT {
        if let Ok((list, _)) = client.get(CONFIG).await {
            let list = read(&list)?;
            if list.is_same_but_for_clients(&wanted) {
                return Ok(list.version);
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(format!(
        "the connection was lost, and the member list was still unchanged {} s later",
        RECONFIG_TIMEOUT.as_secs()
    ))
}

fn read(list: &[u8]) -> Result<MemberList, String> {
    let text = std::str::from_utf8(list).map_err(|_| "the member list is not text")?;
    let first = |problems: Vec<zkctl_proto::config::Problem>| problems.first().map(ToString::to_string);
    MemberList::from_dynamic_text(CONFIG, text).map_err(|problems| first(problems).unwrap_or_default())
}

/// Adds the likely cause to a `reconfig` error.
fn explained(error: &ClientError) -> String {
    let meaning = match error {
        ClientError::Server(ErrorCode::NOAUTH) => {
            "the user in `reconfig_auth` may not change the members. It must be `super` with the password of \
             DigestAuthenticationProvider.superDigest, or have write permission on /zookeeper/config"
        }
        ClientError::Server(ErrorCode::RECONFIGDISABLED) => "the leader lacks reconfigEnabled=true",
        ClientError::Server(ErrorCode::RECONFIGINPROGRESS) => "another change is under way; try again",
        ClientError::Server(ErrorCode::NEWCONFIGNOQUORUM) => {
            "a majority of the new voters must be in sync with the leader, but too few are"
        }
        _ => return error.to_string(),
    };
    format!("{meaning} ({error})")
}

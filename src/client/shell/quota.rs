//! Quotas: znodes below `/zookeeper/quota` that hold limits and usage, written and read as Apache ZooKeeper's shell does. They
//! name absolute paths, also for a client with a root of its own.

use serde_json::{Map, Value, json};

use super::failure::{Failure, exit};
use super::reply::Reply;
use crate::{Client, ClientError, CreateMode, ErrorCode, NewZnode};
use zkctl_proto::wire::quota::{LIMITS, Limit, Quota, ROOT, USAGE};

/// What is known about the servers' `enforceQuota`, which no server tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HardQuotas {
    /// There is no inventory.
    Unknown,
    Enforced,
    /// The inventory of this cluster does not enable it on every node.
    Ignored {
        cluster: String,
    },
}

impl HardQuotas {
    /// Why a hard limit cannot be set.
    pub(super) fn refusal(&self) -> Option<Failure> {
        let HardQuotas::Ignored { cluster } = self else { return None };
        let what = format!(
            "cluster {cluster} would not enforce a hard quota, because its inventory lacks `enforceQuota: true`"
        );
        Some(Failure::new(exit::FAILED, what).state("nothing was changed").next(
            "add `enforceQuota: true` to the inventory's `config`, and run `zkctl deploy`; or set a soft quota with -n or -b",
        ))
    }

    /// What a user should know after setting a hard limit.
    pub(super) fn note(&self) -> Option<&'static str> {
        (*self == HardQuotas::Unknown)
            .then_some("note: a hard quota is enforced only if the servers have enforceQuota=true\n")
    }
}

/// The option that names it.
pub(super) fn letter(limit: Limit) -> char {
    match limit {
        Limit::Znodes => 'n',
        Limit::Bytes => 'b',
        Limit::ZnodesHard => 'N',
        Limit::BytesHard => 'B',
    }
}

/// As JSON; no limit is null.
pub(super) fn to_json(quota: &Quota) -> Value {
    let value = |n: i64| if n < 0 { Value::Null } else { json!(n) };
    Value::Object(quota.iter().map(|(key, n)| (key.to_owned(), value(n))).collect::<Map<_, _>>())
}

/// What Apache ZooKeeper warns of when a new limit is already exceeded.
fn exceeded_by(quota: &Quota, used: &Quota) -> Vec<String> {
    let mut warnings = Vec::new();
    for (limits, what, used) in [
        ([Limit::Znodes, Limit::ZnodesHard], "count", used.get(Limit::Znodes)),
        ([Limit::Bytes, Limit::BytesHard], "bytes", used.get(Limit::Bytes)),
    ] {
        if limits.iter().any(|limit| (0..used).contains(&quota.get(*limit))) {
            warnings.push(format!(
                "[Warning]: the {what} quota you create is less than the existing {what}:{used}"
            ));
        }
    }
    warnings
}

/// Where the quota of an absolute path is kept.
fn place(path: &str) -> String {
    format!("{ROOT}{}", path.trim_end_matches('/'))
}

async fn read(client: &Client, path: &str) -> Result<Quota, ClientError> {
    client.get(path).await.map(|(data, _)| Quota::parse(&data))
}

pub(super) async fn list(
    client: &Client,
    shown: &str,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<Reply, ClientError> {
    let (client, path) = client.absolute(shown)?;
    let place = place(&path);
    let found = async {
        let limits = read(&client, &format!("{place}/{LIMITS}")).await?;
        Ok((limits, read(&client, &format!("{place}/{USAGE}")).await?))
    };
    let reply = match found.await {
        Ok((limits, used)) => Reply::Quota { path: shown.into(), limits, used },
        Err(ClientError::Server(ErrorCode::NONODE)) => {
            Reply::Note(format!("quota for {shown} does not exist."))
        }
        Err(error) => return Err(error),
    };
    emit(Reply::Note(format!("absolute path is {place}/{LIMITS}")));
    Ok(reply)
}

/// `delquota`: one limit, or the whole quota with what only it needs.
pub(super) async fn delete(client: &Client, shown: &str, limit: Option<Limit>) -> Result<Reply, ClientError> {
    let (client, path) = client.absolute(shown)?;
    let place = place(&path);
    let limits_at = format!("{place}/{LIMITS}");
    if client.exists(&limits_at).await?.is_none() {
        return Ok(Reply::Line(format!("Quota does not exist for {shown}")));
    }
    if let Some(limit) = limit {
        let mut limits = read(&client, &limits_at).await?;
        limits.set(limit, -1);
        client.set(&limits_at, limits.to_string().as_bytes(), -1).await?;
        return Ok(Reply::Done);
    }
    // Other children belong to quotas of znodes below this one.
    let children = client.children(&place).await?;
    let own = children.iter().filter(|name| [LIMITS, USAGE].contains(&name.as_str()));
    let mut paths: Vec<String> = own.map(|name| format!("{place}/{name}")).collect();
    paths.sort();
    let (mut at, mut becomes_empty) = (place.as_str(), paths.len() == children.len());
    while at != ROOT && becomes_empty {
        paths.push(at.to_owned());
        at = at.rsplit_once('/').map_or(ROOT, |(parent, _)| parent);
        becomes_empty = at != ROOT && client.children(at).await?.len() == 1;
    }
    // In one transaction, so that a refused command leaves the quota in force.
    client.delete_together(&paths).await?;
    Ok(Reply::Done)
}

/// `setquota`. A quota above or below another one is refused, since servers count for one only.
pub(super) async fn set(
    client: &Client,
    shown: &str,
    limit: Limit,
    value: i64,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<Reply, ClientError> {
    let (client, path) = client.absolute(shown)?;
    if path == "/" {
        return Err(ClientError::Path("a quota cannot be set on /, only below it".into()));
    }
    if path.starts_with(ROOT) {
        return Err(ClientError::Path(format!("cannot set a quota under the path: {ROOT}")));
    }
    if client.exists(&path).await?.is_none() {
        return Err(ClientError::Path(format!("{shown} does not exist.")));
    }
    if let Some(other) = below(&client, &place(&path)).await? {
        return Err(ClientError::Path(format!("{path} has a child {other} which has a quota")));
    }
    let mut at = ROOT.to_owned();
    for name in path.split('/').filter(|name| !name.is_empty()) {
        if at != ROOT && client.exists(&format!("{at}/{LIMITS}")).await?.is_some() {
            let other = &at[ROOT.len()..];
            return Err(ClientError::Path(format!("{path} has a parent {other} which has a quota")));
        }
        at = format!("{at}/{name}");
        make(&client, &at, None).await?;
    }
    let (limits_at, used_at) = (format!("{at}/{LIMITS}"), format!("{at}/{USAGE}"));
    let mut limits = match client.exists(&limits_at).await? {
        Some(_) => read(&client, &limits_at).await?,
        None => Quota::unlimited(),
    };
    limits.set(limit, value);
    let text = limits.to_string();
    if !make(&client, &limits_at, Some(&text)).await? {
        client.set(&limits_at, text.as_bytes(), -1).await?;
    }
    // Servers write the current usage into this znode when it is created.
    make(&client, &used_at, Some("count=0,bytes=0")).await?;
    let used = read(&client, &used_at).await?;
    for warning in exceeded_by(&limits, &used) {
        emit(Reply::Line(warning));
    }
    Ok(Reply::Done)
}

/// Creates a znode unless it exists. Returns whether it was created. Checks first, because a failed create is
/// written to the log too.
async fn make(client: &Client, path: &str, data: Option<&str>) -> Result<bool, ClientError> {
    if client.exists(path).await?.is_some() {
        return Ok(false);
    }
    let mode = CreateMode::Persistent;
    let new = NewZnode { path, data: data.map(str::as_bytes), acl: None, mode, ttl_ms: 0 };
    match client.create_znode(new).await {
        Ok(_) => Ok(true),
        Err(ClientError::Server(ErrorCode::NODEEXISTS)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Finds a znode with a quota below this one.
async fn below(client: &Client, place: &str) -> Result<Option<String>, ClientError> {
    let mut open = vec![place.to_owned()];
    while let Some(at) = open.pop() {
        let names = match client.children(&at).await {
            Err(ClientError::Server(ErrorCode::NONODE)) => continue,
            names => names?,
        };
        if at != place && names.iter().any(|name| name == LIMITS) {
            return Ok(Some(at[ROOT.len()..].to_owned()));
        }
        let inner = names.iter().filter(|name| ![LIMITS, USAGE].contains(&name.as_str()));
        open.extend(inner.map(|name| format!("{at}/{name}")));
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_limit_is_null() {
        let mut quota = Quota::unlimited();
        quota.set(Limit::Znodes, 5);
        assert_eq!(
            to_json(&quota),
            json!({ "count": 5, "bytes": null, "byteHardLimit": null, "countHardLimit": null })
        );
    }

    #[test]
    fn a_limit_below_what_is_used_is_told() {
        let mut quota = Quota::unlimited();
        let used = Quota::parse(b"count=3,bytes=0");
        assert_eq!(exceeded_by(&quota, &used), Vec::<String>::new());
        quota.set(Limit::ZnodesHard, 2);
        quota.set(Limit::Bytes, 0);
        let told = "[Warning]: the count quota you create is less than the existing count:3";
        assert_eq!(exceeded_by(&quota, &used), [told]);
    }
}

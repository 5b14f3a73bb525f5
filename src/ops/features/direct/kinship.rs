//! Whether two servers belong to one ensemble. Equal member lists do not show it: staging often has production's ids and ports.

use tokio::time::timeout;

use super::Asked;
use super::probe::{Probe, SESSION_STEP_TIMEOUT};
use zkctl_client::{Client, ClientError, advance_zxid};
use zkctl_proto::config::{Member, MemberList};

/// Writes nothing through both sessions in turn. In one ensemble each zxid is above the one before. Two ensembles would have to
/// be at the same zxid, and take other writes in step with these.
async fn share_zxids(one: &Client, other: &Client) -> Result<bool, ClientError> {
    let mut last = 0;
    for client in [one, other, one, other, one] {
        let zxid = advance_zxid(client).await?;
        if zxid <= std::mem::replace(&mut last, zxid) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether two lists have the same ids and ports.
pub(super) fn are_alike(a: &MemberList, b: &MemberList) -> bool {
    let ports = |list: &MemberList| {
        list.members.iter().map(|member| (member.sid, member.address().quorum_port)).collect::<Vec<_>>()
    };
    ports(a) == ports(b)
}

/// In containers, each server lists itself as 0.0.0.0.
fn have_same_hosts(a: &MemberList, b: &MemberList) -> bool {
    let is_any = |member: &Member| ["0.0.0.0", "::"].contains(&member.address().host.as_str());
    a.members
        .iter()
        .zip(&b.members)
        .all(|(a, b)| is_any(a) || is_any(b) || a.address().host == b.address().host)
}

/// Both servers must have told a member list. If one takes no write, those lists decide.
pub(super) async fn are_one_ensemble(one: &Probe, other: &Probe) -> bool {
    let Some((a, b)) = one.list.as_ref().zip(other.list.as_ref()).filter(|(a, b)| are_alike(a, b)) else {
        return false;
    };
    see_same_writes(one, other).await.unwrap_or_else(|| have_same_hosts(a, b))
}

/// Gives the member list of `all[source]` to the servers from `first` on that belong to its ensemble and have told none. Apache's
/// leader has an empty /zookeeper/config if its snapshot is from a standalone server, and a member of 3.4 has none.
pub(super) async fn lend_list(all: &mut [Asked], source: usize, first: usize) {
    for at in first..all.len() {
        let (lender, probe) = (&all[source].probe, &all[at].probe);
        if probe.list.is_none() && !probe.is_foreign && see_same_writes(lender, probe).await == Some(true) {
            all[at].probe.list = lender.list.clone();
        }
    }
}

/// `None` if one of the servers takes no write.
pub(super) async fn see_same_writes(one: &Probe, other: &Probe) -> Option<bool> {
    timeout(SESSION_STEP_TIMEOUT, share_zxids(one.session.as_ref()?, other.session.as_ref()?))
        .await
        .ok()?
        .ok()
}

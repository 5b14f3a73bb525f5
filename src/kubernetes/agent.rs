//! `zkctl kubernetes agent`: what Jobs run in a server's pod. It reads one request, a line of JSON, from stdin.
//!
//! The hook before an upgrade has the new image and the pods the old one, so requests and answers may only gain optional fields.

use std::fs;
use std::io::{self, BufRead, Read as _};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::history;
use super::names::check_own_name;
use super::release::Release;
use super::secret::{self, EnsembleSecret, Stage};
use super::volume::{Content, Snapshot, Ticket, Volume, stage};
use zkctl_ops::hosts::agent::{Mode, State, give_in};
use zkctl_proto::config::MemberList;
use zkctl_proto::wire::order::{LINE_MAX, Order};
use zkctl_proto::zxid::Zxid;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum PodRequest {
    /// The answer is a `PodStatus`.
    Status,
    /// The snapshot's bytes follow the request.
    Prepare { ticket: Ticket, snapshot: Option<Snapshot> },
    /// The founding with this id is decided.
    Begin(String),
    /// Has the leader propose this member list.
    Reconfigure(String),
    /// Fails unless DNS has the pod's address under its name as a member.
    CheckName,
    /// The answer is a `Result` of a `HistoryEnd`.
    HistoryEnd,
    /// The answer is a `Result` of the last `TxnMark` that is not after this zxid, if there is one.
    TxnUpTo(u64),
    /// The volumes are compared, and a held member may start.
    Admit,
    /// The volume of a held member counts as another chart's from now on.
    Disown,
    /// For a pod that awaits the secret.
    KeepSecret(EnsembleSecret),
    /// The answer is the pod's `EnsembleSecret`, if it has one.
    ReadSecret,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PodStatus {
    pub(super) content: Content,
    /// The id of the founding for which the volume is prepared.
    pub(super) ticket: Option<String>,
    /// What `srvr` calls the server, if it serves.
    pub(super) mode: Option<String>,
    /// The last decided list that the running server knows, or that a held member has stored.
    pub(super) members: Option<String>,
    /// The pod is a member that waits until the volumes are compared.
    #[serde(default)]
    pub(super) is_held: bool,
    /// The ticket that an earlier pod has left unused beside a database.
    #[serde(default)]
    pub(super) stale_ticket: Option<Ticket>,
    /// The stage in the pod's copy of the ensemble's secret.
    #[serde(default)]
    pub(super) secret: Option<Stage>,
    /// The pod has no such copy, and its server does not start without one.
    #[serde(default)]
    pub(super) awaits_secret: bool,
}

impl PodStatus {
    pub(super) fn leads(&self) -> bool {
        self.mode.as_deref() == Some(Mode::Leader.text())
    }

    pub(super) fn is_foreign(&self) -> bool {
        matches!(self.content, Content::Foreign { .. })
    }

    pub(super) fn serves(&self) -> bool {
        self.mode.as_deref().and_then(Mode::parse).is_some_and(|mode| mode != Mode::ReadOnly)
    }

    pub(super) fn members(&self) -> Option<MemberList> {
        MemberList::from_dynamic_text("members", self.members.as_deref()?).ok()
    }
}

/// Runs a future on this thread.
pub(super) fn block_on<T>(future: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|e| e.to_string())?.block_on(future)
}

pub(super) fn status(release: &Release) -> io::Result<PodStatus> {
    let volume = Volume::lock(release)?;
    let (content, ticket) = (volume.content()?, volume.ticket()?.map(|ticket| ticket.id));
    let stale_ticket = volume.stale_ticket()?;
    let (secret, awaits_secret) =
        (secret::pods_copy(release)?.map(|copy| copy.stage), secret::is_awaited(release)?);
    let is_held = volume.is_held()?;
    let status = PodStatus {
        content,
        ticket,
        mode: None,
        members: None,
        is_held,
        stale_ticket,
        secret,
        awaits_secret,
    };
    if is_held {
        return Ok(PodStatus {
            members: volume.stored_members().map(|list| list.to_dynamic_text()),
            ..status
        });
    }
    drop(volume);
    // Until the server has read its database, its state file has the first members. The control socket opens after that.
    let health = block_on(give_in(&release.run_dir, "health")).ok();
    let (is_loaded, mode) = (health.is_some(), health.filter(|mode| Mode::parse(mode).is_some()));
    let state =
        fs::read(release.state_file()).ok().and_then(|bytes| serde_json::from_slice::<State>(&bytes).ok());
    let members = state.filter(|_| is_loaded).map(|state| state.members);
    Ok(PodStatus { mode, members, ..status })
}

/// Reads a request and executes it. Returns the answer.
pub fn answer(release: &Release, input: &mut dyn BufRead) -> Result<String, String> {
    let mut line = String::new();
    input.take(LINE_MAX).read_line(&mut line).map_err(|e| format!("reading the request: {e}"))?;
    let request =
        serde_json::from_str(&line).map_err(|_| "this release of zkctl does not recognise the request")?;
    let answer = match request {
        PodRequest::Status => status(release).map(|status| json!(status).to_string()),
        PodRequest::Prepare { ticket, snapshot } => stage(release, &ticket, snapshot.as_ref(), input)
            .and_then(|stage| Volume::lock(release)?.prepare(&ticket, &stage))
            .map(|()| "prepared".into()),
        PodRequest::Begin(id) => {
            Volume::lock(release).and_then(|volume| volume.decide(&id)).map(|()| "begun".into())
        }
        PodRequest::Admit => Volume::lock(release).and_then(|volume| volume.admit()).map(|()| "begun".into()),
        PodRequest::Disown => {
            Volume::lock(release).and_then(|volume| volume.disown()).map(|()| "disowned".into())
        }
        PodRequest::KeepSecret(given) => secret::keep(release, &given).map(|()| "kept".into()),
        PodRequest::ReadSecret => secret::pods_copy(release).map(|copy| json!(copy).to_string()),
        PodRequest::CheckName => return check_own_name(release).map(|()| "resolved".into()),
        PodRequest::HistoryEnd => Ok(json!(history::end(release).map_err(|e| e.to_string())).to_string()),
        PodRequest::TxnUpTo(zxid) => {
            Ok(json!(history::txn_up_to(release, Zxid(zxid)).map_err(|e| e.to_string())).to_string())
        }
        PodRequest::Reconfigure(list) => {
            return block_on(give_in(&release.run_dir, &Order::Members(list).to_string()));
        }
    };
    answer.map_err(|e| format!("{}: {e}", release.data_dir.display()))
}

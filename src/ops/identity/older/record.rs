//! Makes the hosts' record of the deployed content, and decides whether a record still describes the ensemble.

use super::content::{protections_of, titles};
use super::versions::Versions;
use crate::hosts::facts::content_record::{Commit, Content, ContentRecord, ProtectionChange, Protections};
use crate::hosts::facts::{NodeView, live_members};
use crate::identity::records::MemberHistory;
use crate::inventory::Ensemble;

/// Number of changes of the protections that are kept. An undoing of an older one is reported without its operator.
const KEPT_CHANGES_MAX: usize = 100;

impl ProtectionChange {
    /// Such as `enabled Kerberos; disabled TLS for clients`.
    pub(super) fn describe(&self) -> String {
        let parts = [("enabled", &self.enabled), ("disabled", &self.disabled)];
        let parts = parts.iter().filter(|(_, protections)| !protections.is_empty());
        parts
            .map(|(verb, protections)| format!("{verb} {}", titles(protections)))
            .collect::<Vec<_>>()
            .join("; ")
    }
}

impl Commit {
    /// The commit that gave the file this content, or else the file's last commit. `previous` is the commit of the content before.
    fn of(content: &Content, versions: &Versions, previous: Option<&Commit>) -> Option<Commit> {
        let all = &versions.of_cluster;
        let with_content = all.iter().take_while(|version| version.content.is(content)).count();
        let version = all.get(with_content.saturating_sub(1))?;
        let may_be_earlier = with_content == all.len() && versions.gap().is_some();
        let not_before = if may_be_earlier {
            previous.filter(|previous| previous.date < version.date).map_or(0, |previous| previous.date + 1)
        } else {
            version.date
        };
        Some(Commit {
            id: version.commit.clone(),
            date: version.date,
            has_content: with_content > 0,
            not_before,
        })
    }
}

impl ContentRecord {
    /// The record after the operator `by` has deployed this ensemble, whose member list has the number `list`. Git is asked only if
    /// the content changes.
    pub(crate) fn after(
        ensemble: &Ensemble,
        views: &[NodeView],
        list: u64,
        by: String,
        at: String,
    ) -> ContentRecord {
        let (content, records) = (Content::of(ensemble), Records::of(&ensemble.name, views));
        let previous = records.newest();
        if let Some(same) = previous.filter(|previous| previous.list == list && previous.content.is(&content))
        {
            return same.clone();
        }

        let mut changes = previous.map(|previous| previous.changes.clone()).unwrap_or_default();
        let before = previous.map(|previous| previous.content.protections.clone());
        if let Some(before) =
            before.or_else(|| records.live_protections()).filter(|it| *it != content.protections)
        {
            let (enabled, disabled) = (&content.protections - &before, &before - &content.protections);
            changes.push(ProtectionChange { by, at, enabled, disabled });
            changes.drain(..changes.len().saturating_sub(KEPT_CHANGES_MAX));
        }
        ContentRecord {
            number: previous.map_or(1, |previous| previous.number.saturating_add(1)),
            list,
            commit: Commit::of(&content, &Versions::of(ensemble), previous.and_then(|it| it.commit.as_ref())),
            content,
            changes,
        }
    }
}

/// What the hosts say of the deployed content.
pub(super) enum Deployed {
    Recorded(ContentRecord),
    /// No record exists, or the live ensemble contradicts it. Holds the protections of the nodes' zoo.cfg files.
    Unknown(Protections),
}

impl Deployed {
    /// `list` is the number of the member list that was deployed last.
    pub(super) fn of(cluster: &str, views: &[NodeView], list: u64) -> Deployed {
        let records = Records::of(cluster, views);
        let has_live_members = |record: &&ContentRecord| {
            live_members(views).is_none_or(|live| live.is_same_but_for_clients(&record.content.members()))
        };
        let record = records.newest().filter(|record| record.list == list).filter(has_live_members);
        match record.filter(|record| records.agree_with(&record.content.protections)) {
            Some(record) => Deployed::Recorded(record.clone()),
            None => Deployed::Unknown(records.live_protections().unwrap_or_default()),
        }
    }

    pub(super) fn record(&self) -> Option<&ContentRecord> {
        match self {
            Deployed::Recorded(record) => Some(record),
            Deployed::Unknown(_) => None,
        }
    }

    pub(super) fn protections(&self) -> &Protections {
        match self {
            Deployed::Recorded(record) => &record.content.protections,
            Deployed::Unknown(live) => live,
        }
    }
}

/// The cluster's reachable nodes, each with the records of its cluster file.
struct Records<'a> {
    nodes: Vec<(&'a NodeView, MemberHistory)>,
}

impl<'a> Records<'a> {
    fn of(cluster: &str, views: &'a [NodeView]) -> Records<'a> {
        Records { nodes: MemberHistory::of_each(cluster, views) }
    }

    /// A host that has missed a change has an older record.
    fn newest(&self) -> Option<&ContentRecord> {
        let records = self.nodes.iter().filter_map(|(_, history)| Some((history, history.content.as_ref()?)));
        let newest =
            records.max_by_key(|(history, record)| (history.recoveries.len(), record.list, record.number));
        newest.map(|(_, record)| record)
    }

    /// The protections that any zoo.cfg has. `None` if no zoo.cfg is known.
    fn live_protections(&self) -> Option<Protections> {
        self.protections_where(|_| true)
    }

    fn protections_where(&self, matches: impl Fn(&MemberHistory) -> bool) -> Option<Protections> {
        let nodes = self.nodes.iter().filter(|(_, history)| matches(history));
        nodes.filter_map(|(view, _)| protections_of(view)).reduce(|all, more| &all | &more)
    }

    /// False if a recorded protection is on no node, or if an earlier release has enabled one while a host with the record was away.
    /// A template may add protections, and then the nodes with the record have them too.
    fn agree_with(&self, recorded: &Protections) -> bool {
        let Some(live) = self.live_protections() else { return true };
        let with_record = self.protections_where(|history| history.content.is_some()).unwrap_or_default();
        recorded.is_subset(&live) && live.is_subset(&(recorded | &with_record))
    }
}

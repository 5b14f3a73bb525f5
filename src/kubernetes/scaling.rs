//! The hooks that make the members follow `replicas`. The planner chooses each reconfig, and the leader's control socket
//! executes it.
//!
//! A reconfig is safe whenever it runs. What the hooks add is the order: members leave before their pods are deleted, and
//! pods vote only after they have the leader's database.

use std::sync::Arc;
use std::time::Duration;

use super::admission::{foreign, has_begun, is_repeatable, refuse_foreign};
use super::agent::PodRequest;
use super::cluster::{Cluster, Kubernetes, Pods, Record};
use super::fixed::{self, FixedField};
use super::founding::{beginning, unknown};
use super::release::{REPLICAS_MAX, Release, own_pod};
use super::secret_rollout::prepare_upgrade;
use super::steps::{Halt, Log, Progress, repeat};
use super::takeover::TakeoverValues;
use super::volume::Content;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::planner::arithmetic;
use zkctl_ops::planner::membership::{Act, Change};
use zkctl_ops::planner::model::{Life, Model, Registry, Set};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hook {
    /// Before an upgrade or rollback: removes the members whose pods it will delete.
    Shrink,
    /// After an install, upgrade or rollback: makes every pod a voter.
    Grow,
}

pub(super) struct Scaling {
    pub(super) hook: Hook,
    pub(super) replicas: usize,
    pub(super) generation: u32,
    /// The name of this hook's pod.
    pub(super) name: String,
    /// Whether that name has been put into the record.
    pub(super) is_recorded: bool,
    pub(super) takeover: TakeoverValues,
    pub(super) fixed: Vec<FixedField>,
}

/// Runs a hook.
pub fn scale(
    release: &Release,
    hook: Hook,
    (replicas, generation): (usize, u32),
    timeout: Duration,
    log: Log,
) -> Result<(), Failure> {
    let cluster = Kubernetes::of_this_pod(release).map_err(|why| Failure::new(exit::FAILED, why))?;
    let mut scaling = Scaling::of_this_pod(hook, replicas, generation);
    repeat(timeout, log, || scaling.step(&cluster)).map_err(|mut failure| {
        failure.next.get_or_insert_with(|| "fix the cause and run the same helm command again".into());
        if hook == Hook::Shrink { failure.state("no pod was removed") } else { failure }
    })
}

/// The next list on the way from `now` to `goal`; `None` if there is none while only these pods serve.
fn next_list(release: &Release, pods: &Pods, now: &MemberList, goal: &MemberList) -> Option<MemberList> {
    let mut registry = Registry::new([now, goal], []);
    let (now, goal) = (registry.list(now), registry.list(goal));
    let mut model = Model::new(registry.sids.len());
    for (ordinal, pod) in pods.iter().enumerate() {
        if let (Some(i), Ok(pod)) = (registry.index(release.sid(ordinal)), pod)
            && pod.serves()
        {
            model.set(i, Arc::clone(&now), if pod.leads() { Life::Leading } else { Life::Following });
        }
    }
    // Only Kubernetes starts and stops servers. So to the planner, those that do not serve are out of reach, and all are kept.
    let unreachable = !model.serving();
    let change = Change {
        model,
        unreachable,
        gone: 0,
        outdated: 0,
        goal,
        live: true,
        kept: Set::MAX,
        alone: false,
        apache: false,
    };
    change.next().filter(|next| next.act == Act::Reconfigure).map(|next| registry.member_list(&next.list))
}

/// The ordinal of the leader, and its members.
fn leader(pods: &Pods) -> Option<(usize, MemberList)> {
    let leaders = pods.iter().enumerate().filter_map(|(ordinal, pod)| {
        Some((ordinal, pod.as_ref().ok().filter(|pod| pod.leads())?.members()?))
    });
    leaders.max_by_key(|(_, list)| list.version)
}

/// Why pods do not serve.
fn not_serving(release: &Release, pods: &Pods) -> String {
    let idle = pods.iter().enumerate().filter_map(|(ordinal, pod)| {
        let pod = pod.as_ref().ok().filter(|pod| !pod.serves())?;
        let why = match pod.content {
            Content::Member if pod.is_held => "waits until the volumes of all pods are compared",
            Content::Member if pod.awaits_secret => "waits for the ensemble's secret",
            Content::Member => "has no leader",
            Content::Empty | Content::Foreign { .. } => "has not joined",
        };
        Some(format!("{} {why}", release.pod(ordinal)))
    });
    let all: Vec<String> = idle.chain(unknown(release, pods)).collect();
    if all.is_empty() {
        "some servers have not received the new member list yet".into()
    } else {
        all.join("; ")
    }
}

impl Scaling {
    pub(super) fn of_this_pod(hook: Hook, replicas: usize, generation: u32) -> Scaling {
        let (takeover, fixed) = (TakeoverValues::of_this_pod(), fixed::of_this_pod());
        Scaling { hook, replicas, generation, name: own_pod(), is_recorded: false, takeover, fixed }
    }

    pub(super) fn step(&mut self, cluster: &dyn Cluster) -> Result<Progress, Halt> {
        let release = cluster.release();
        let record = self.record(cluster)?;
        // Pods outlive a StatefulSet that is deleted with --cascade=orphan, as for larger volumes.
        let running = cluster.replicas()?.unwrap_or_else(|| {
            cluster.pods(REPLICAS_MAX).iter().rposition(Result::is_ok).map_or(0, |last| last + 1)
        });
        let pods = cluster.pods(running.min(REPLICAS_MAX));
        if self.hook == Hook::Shrink {
            prepare_upgrade(cluster, &pods)?;
        }
        let Some((leader, now)) = leader(&pods) else { return self.without_leader(cluster, &record, &pods) };
        if let Some(member) = release.foreign_member(&now) {
            let what = format!("server {} of the ensemble is {}", member.sid, member.address().host);
            let next = "set firstId and clusterDomain to the values that the ensemble was created with";
            return Err(Halt::fail(exit::INVALID, what, next));
        }
        let mut goal = release.voters(self.replicas);
        if self.hook == Hook::Shrink {
            if now.members.iter().any(|member| goal.get(member.sid).is_none()) {
                fixed::check(cluster, &self.fixed)?;
            }
            // After a takeover, only the last pods may vote. Those that stay then get their votes first.
            if now.voters().any(|voter| goal.get(voter.sid).is_some()) {
                goal.members =
                    now.members.iter().filter(|member| goal.get(member.sid).is_some()).cloned().collect();
            }
        } else if running < self.replicas {
            let what = format!("the StatefulSet has {running} pods, but replicas is {}", self.replicas);
            return Err(Halt::fail(exit::FAILED, what, release.scale_to(self.replicas)));
        }
        // During a takeover, the volumes are still foreign.
        if self.hook == Hook::Grow && record.ticket.is_none() {
            let is_voter = |ordinal: &usize| now.voters().any(|voter| voter.sid == release.sid(*ordinal));
            refuse_foreign(release, &record, foreign(&pods).filter(is_voter))?;
        }
        if now.is_same_but_for_clients(&goal) {
            // A voter that has the reconfig but not its commit needs the old majority for an election.
            let knows = |sid: Sid| {
                let pod =
                    pods.get(release.replicas_for(sid).wrapping_sub(1)).and_then(|pod| pod.as_ref().ok());
                pod.filter(|pod| pod.serves())
                    .and_then(|pod| pod.members())
                    .is_some_and(|list| list.is_same_but_for_clients(&now))
            };
            if running <= self.replicas || now.is_quorum(knows) {
                return Ok(Progress::Finished(format!("the ensemble has {}", arithmetic(&now))));
            }
        }
        let next = next_list(release, &pods, &now, &goal).ok_or_else(|| not_serving(release, &pods))?;
        // Asking the pods may have taken long.
        self.record(cluster)?;
        let changed = cluster.ask(leader, &PodRequest::Reconfigure(next.to_dynamic_text()), None);
        changed.map_err(|why| format!("{} did not change the members: {why}", release.pod(leader)))?;
        Ok(Progress::Changed(format!("changed the members to {}", arithmetic(&next))))
    }

    /// Reads the record. Fails if a later hook has started: helm may have been interrupted, and run again with another goal.
    fn record(&mut self, cluster: &dyn Cluster) -> Result<Record, Halt> {
        let record = cluster.record()?;
        if record.hook != self.name && self.is_recorded {
            let what = format!("a newer Helm hook, {}, has taken over", record.hook);
            return Err(Halt::fail(exit::LOCKED, what, "see its log"));
        }
        if record.hook != self.name {
            cluster.replace_record(&Record { hook: self.name.clone(), ..record.clone() })?;
        }
        self.is_recorded = true;
        Ok(record)
    }

    fn without_leader(&self, cluster: &dyn Cluster, record: &Record, pods: &Pods) -> Result<Progress, Halt> {
        let release = cluster.release();
        let newest = pods.iter().flatten().filter_map(|pod| pod.members()).max_by_key(|list| list.version);
        let is_among = |sid: Sid, count: usize| release.replicas_for(sid) <= count;
        let has_member = pods.iter().flatten().any(|pod| pod.content == Content::Member);
        let are_all_empty =
            pods.iter().all(|pod| pod.as_ref().is_ok_and(|pod| pod.content == Content::Empty));
        if self.hook == Hook::Shrink {
            // The upgrade may be what mends the ensemble, so it is held up only if it takes pods or voters away.
            let keeps_voters =
                newest.iter().flat_map(MemberList::voters).all(|m| is_among(m.sid, self.replicas));
            if (pods.len() <= self.replicas && keeps_voters)
                || are_all_empty
                || (record.generation == 0 && !has_member)
            {
                return Ok(Progress::Finished("no member has to leave".into()));
            }
        }
        if let Some(list) = newest.filter(|list| !list.is_quorum(|sid| is_among(sid, pods.len()))) {
            let (voters, count) = (list.voters().count(), pods.len());
            let what = format!(
                "the ensemble has {voters} voters, but the StatefulSet has only {count} of their pods, which is not a majority"
            );
            let next = format!(
                "run `{}`; when the ensemble serves, run helm upgrade again",
                release.scale_back(&list)
            );
            return Err(Halt::fail(exit::QUORUM, what, next));
        }
        if record.generation < self.generation && self.hook == Hook::Grow {
            let begins = beginning(cluster, pods, &self.takeover);
            // A founding that was decided meanwhile has changed the volumes while they were compared.
            if cluster.record()?.generation < self.generation {
                begins?;
            }
            let logs = format!("kubectl -n {} logs -l zkctl/founds={}", release.namespace, release.name);
            return Err(Halt::wait("the ensemble has not been created yet", format!("see `{logs}`")));
        }
        if self.hook == Hook::Grow
            && record.ticket.is_none()
            && !has_begun(pods)
            && unknown(release, pods).is_none()
            && !is_repeatable(record, pods)
            // The Job may have withdrawn a founding while the pods were asked.
            && cluster.record().map(|now| now.generation == record.generation && now.ticket.is_none())?
        {
            refuse_foreign(release, record, foreign(pods))?;
        }
        if are_all_empty && !pods.is_empty() && record.ticket.is_none() {
            let what = "all volumes are empty, but an ensemble was created here before";
            let next = format!(
                "restore that ensemble's volumes, or create a new ensemble with the Helm value generation={}; to start \
                 from a backup, also set restoreFrom",
                record.generation + 1
            );
            return Err(Halt::fail(exit::QUORUM, what, next));
        }
        Err(format!("no server leads: {}", not_serving(release, pods)).into())
    }
}

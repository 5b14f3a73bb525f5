//! The rules in their order. The first refusal gives a command its exit code.

use std::collections::BTreeSet;

use super::{Situation, deploys, earlier_readings, recoveries, removals, standings, starts};
use crate::base::failure::Failure;
use crate::base::failure::exit::{FAILED, PARTIAL, PREFLIGHT, QUORUM};
use crate::base::finding::Finding;
use crate::hosts::transport::Reply;
use crate::identity::Intent::{
    self, Deploy, Destroy, DestroyData, Lead, Replace, Restore, Start, Stop, Upgrade, UseData,
};
use crate::identity::{attributes, gone, unfinished_move, units, unreadable};

pub(super) struct Rule {
    /// What the rule finds, as in the manual.
    pub(super) name: &'static str,
    pub(super) intents: &'static [Intent],
    /// The exit code of its refusals, and then any other with which it can fail. A rule without one only warns.
    pub(super) exits: &'static [u8],
    pub(super) rank: Rank,
    pub(super) test: Test,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rank {
    /// Its refusal silences all later causes and details, which would advise flags that make matters worse. If the facts alone show
    /// it, there is no plan.
    Cause,
    Detail,
    /// It applies whatever else was found.
    Always,
    /// Like a detail, but the command first does what it can, and then fails.
    Postponement,
}

/// Returns what a rule finds. A finding that is only a warning refuses nothing.
#[derive(Clone, Copy)]
pub(super) enum Test {
    Facts(fn(&Situation<'_>) -> Vec<Finding>),
    /// Asks hosts, git or the project, once before consent.
    Probe(for<'s> fn(&'s Situation<'_>) -> Probed<'s>),
}

type Probed<'s> = Reply<'s, Result<Vec<Finding>, Failure>>;

impl Rule {
    pub(super) fn binds(&self, intent: Intent) -> bool {
        #[cfg(test)]
        if super::trace::is_disabled(self.name) {
            return false;
        }
        self.intents.contains(&intent)
    }
}

const fn rule(
    name: &'static str,
    intents: &'static [Intent],
    exits: &'static [u8],
    rank: Rank,
    test: Test,
) -> Rule {
    Rule { name, intents, exits, rank, test }
}

use Rank::{Always, Cause, Detail, Postponement};
use Test::{Facts, Probe};

const ALL_BUT_DEPLOY: &[Intent] =
    &[UseData, Stop, Replace, Start, Upgrade, Lead, Restore, Destroy, DestroyData];
const WARNS: &[u8] = &[];

#[rustfmt::skip]
pub(super) const RULES: &[Rule] = &[
    // Commands that leave the members and the settings as they are.
    rule("a node's standing forbids the intent", ALL_BUT_DEPLOY, &[PREFLIGHT], Cause,
        Facts(standings::against_intent)),
    rule("a move is unfinished, or has given the votes to other servers", &[Stop, Start, Upgrade, Lead, Restore, Destroy, DestroyData], WARNS, Detail,
        Probe(|it| Box::pin(async { Ok(Vec::from_iter(unfinished_or_moved(it))) }))),
    rule("a node that ssh cannot reach leads beside another leader", &[UseData], &[PREFLIGHT], Cause,
        Probe(|it| Box::pin(async { Ok(Vec::from_iter(it.inquiry.second_leader(&it.views).await)) }))),
    rule("a node is half restored", &[Start, Upgrade, Lead], &[PREFLIGHT], Cause,
        Facts(starts::half_restored)),
    rule("too few voters have a database to start", &[Start], &[FAILED], Cause,
        Facts(starts::too_few_databases)),
    rule("a node cannot start as it is deployed", &[Start, Upgrade, Lead], &[PREFLIGHT], Cause,
        Facts(starts::unstartable)),
    rule("two groups of nodes would each form an ensemble", &[Start, Upgrade], &[PREFLIGHT], Cause,
        Facts(starts::separate_quorums)),
    rule("a node's database cannot be replaced", &[Restore], &[PREFLIGHT], Cause,
        Facts(starts::unrestorable)),
    rule("unlisted voters would keep their data", &[Restore], &[PREFLIGHT], Always,
        Probe(|it| Box::pin(async { Ok(Vec::from_iter(unknown_voters(it))) }))),
    rule("data that would be deleted cannot be read", &[DestroyData], &[PREFLIGHT], Cause,
        Facts(|it| it.listed().filter_map(unreadable).collect())),
    rule("the nodes are voters of an ensemble that the inventory does not describe", &[Destroy, DestroyData], &[PREFLIGHT], Cause,
        Facts(removals::destroys_voters_of_another_list)),
    rule("a node's server runs on another host", &[Stop, Replace, Destroy, DestroyData], &[PREFLIGHT], Cause,
        Probe(|it| Box::pin(removals::running_elsewhere(it)))),
    rule("a node's former host cannot be asked", &[Stop, Destroy, DestroyData], &[PARTIAL], Postponement,
        Probe(|it| Box::pin(removals::unseen_on_former_hosts(it)))),
    rule("a replaced server that ssh cannot reach may be alive", &[Replace], &[PARTIAL], Detail,
        Probe(|it| Box::pin(removals::replaced_server_lives(it)))),

    // A deploy: what makes the inventory or the flags the wrong ones.
    rule("a server that is declared lost, or that moves, may be alive", &[Deploy], &[FAILED, PARTIAL], Cause,
        Probe(|it| Box::pin(recoveries::living_servers(it)))),
    rule("the data that the ensemble would go on with cannot be read", &[UseData, Deploy], &[PREFLIGHT], Cause,
        Facts(standings::unreadable_databases)),
    rule("the host of a new node does not answer", &[Deploy], &[PARTIAL], Cause,
        Probe(|it| Box::pin(deploys::new_host_is_silent(it)))),
    rule("a replacement has no database to copy", &[Deploy], &[FAILED], Cause,
        Probe(|it| Box::pin(recoveries::replacement_without_source(it)))),
    rule("the nodes are empty, but other servers may have the data", &[Deploy], &[QUORUM, PARTIAL], Cause,
        Probe(|it| Box::pin(recoveries::data_on_other_servers(it)))),
    rule("a move is unfinished", &[Deploy], &[FAILED], Cause,
        Probe(|it| Box::pin(deploys::unfinished_move(it)))),
    rule("the inventory is older than the ensemble", &[Deploy], &[FAILED], Cause,
        Probe(|it| Box::pin(deploys::older_inventory(it)))),
    rule("an earlier release has read the inventory differently", &[Deploy], &[FAILED], Detail,
        Probe(|it| Box::pin(earlier_readings::findings(it)))),

    // A deploy: what leaves nothing to plan.
    rule("a recovery includes nodes that an unconfirmed recovery gave up", &[Deploy], &[QUORUM], Cause,
        Facts(standings::unconfirmed_loss_in_recovery)),
    rule("an unconfirmed recovery gave up a node", &[Deploy], &[PREFLIGHT], Cause,
        Facts(standings::unconfirmed_loss)),
    rule("a node's standing forbids a deploy", &[Deploy], &[FAILED], Cause,
        Facts(standings::against_deploy)),
    rule("the leader has another id than in the inventory", &[Deploy], &[FAILED], Cause,
        Facts(deploys::leader_with_other_id)),
    rule("two servers lead", &[Deploy], &[FAILED], Cause,
        Facts(|it| Vec::from_iter(deploys::two_leaders(&it.views)))),
    rule("the votes are with unlisted servers", &[Deploy], &[FAILED], Cause,
        Facts(|it| Vec::from_iter(attributes::unknown_voters(&it.request().gone, it.cluster, &it.views)))),
    rule("stopped old nodes of a move have new addresses or directories", &[Deploy], &[FAILED], Cause,
        Facts(|it| Vec::from_iter(attributes::displaced_old_nodes(it.wanted(), &it.views)))),
    rule("a node's id was given to another server", &[Deploy], &[FAILED], Cause,
        Facts(|it| Vec::from_iter(attributes::id_of_a_successor(it.wanted(), &it.views)))),
    rule("all databases have vanished", &[Deploy], &[FAILED], Cause,
        Facts(deploys::vanished_databases)),
    rule("no leader can be elected, and only removed nodes have data", &[Deploy], &[FAILED], Cause,
        Facts(recoveries::dead_end_of_removed_nodes)),
    rule("no leader can be elected after an interrupted restore", &[Deploy], &[FAILED], Cause,
        Facts(recoveries::dead_end_of_a_restore)),
    rule("no leader can be elected, or no survivor has all writes", &[Deploy], &[QUORUM], Cause,
        Facts(|it| Vec::from_iter(it.plan().dead_end.clone()))),
    rule("a node has txn logs without their snapshots", &[Deploy], &[PREFLIGHT], Cause,
        Facts(standings::stray_logs)),

    // A deploy: what its plan may not do.
    rule("a node is deployed with another id, or for other members", &[Deploy], &[FAILED], Detail,
        Facts(|it| attributes::other_identities(it.wanted(), &it.views))),
    rule("a member outside the inventory cannot be stopped", &[Deploy], &[FAILED], Detail,
        Facts(|it| attributes::unstoppable_members(it.wanted(), &it.views))),
    rule("a node would move without `--allow-move`", &[Deploy], &[FAILED], Detail,
        Facts(|it| attributes::unallowed_moves(it.wanted(), &it.views))),
    rule("an old node of a move belongs to another cluster", &[Deploy], &[FAILED], Detail,
        Facts(|it| attributes::foreign_old_nodes(it.wanted(), &it.views))),
    rule("removed nodes would form an ensemble", &[Deploy], &[FAILED], Detail,
        Facts(|it| attributes::retired_with_data(it.wanted(), &it.views))),
    rule("every node with data would distrust its database", &[Deploy], &[FAILED], Detail,
        Facts(|it| Vec::from_iter(attributes::only_successors(&it.views)))),
    rule("a node would get the address of a member that leaves", &[Deploy], &[FAILED], Detail,
        Facts(|it| Vec::from_iter(attributes::taken_address(it.wanted(), &it.views)))),
    rule("a new node would share its ports with a member that leaves later", &[Deploy], &[FAILED], Detail,
        Facts(deploys::shared_ports)),
    rule("a node that cannot be asked may have the only data", &[Deploy], &[PARTIAL], Detail,
        Facts(deploys::unasked_before_founding)),
    rule("a new ensemble would begin on a disk that is not mounted", &[Deploy], &[PREFLIGHT], Detail,
        Facts(deploys::missing_disks)),
    rule("a move has no data to move", &[Deploy], &[PREFLIGHT], Detail,
        Facts(deploys::nothing_to_move)),
    rule("a recovery leaves out a server that is not declared lost", &[Deploy], &[QUORUM], Detail,
        Facts(recoveries::unasked_survivors)),
    rule("the directories of a new node cannot be read", &[Deploy], &[PREFLIGHT], Detail,
        Facts(deploys::unreadable_new_nodes)),
    rule("a new ensemble would take the place of a known cluster", &[Deploy], &[FAILED], Detail,
        Probe(|it| Box::pin(deploys::founding_beside_a_cluster(it)))),
    rule("`--adopt` contradicts the pin", &[Deploy], &[FAILED], Detail,
        Probe(|it| Box::pin(deploys::adoption_against_the_pin(it)))),
    rule("a unit starts a copy of a node", &[Deploy], WARNS, Detail,
        Facts(|it| units::left_over(it.cluster, &it.views))),

    // What would split the ensemble or lose writes, whatever else is wrong.
    rule("the leader has not noticed that its quorum is lost", &[Deploy], &[QUORUM], Always,
        Probe(|it| Box::pin(async { Ok(Vec::from_iter(gone::leader_without_quorum(&it.views, &it.request().gone))) }))),
    rule("a recovery would go on beside a quorum, or without newer data", &[Deploy], &[QUORUM, PARTIAL], Always,
        Probe(|it| Box::pin(recoveries::recovery_beside_an_ensemble(it)))),
    rule("a recovery finds servers running that were declared lost before", &[Deploy], &[QUORUM], Always,
        Probe(|it| Box::pin(recoveries::recovery_beside_lost_servers(it)))),
    rule("lost servers have formed a second ensemble", &[Deploy], WARNS, Always,
        Probe(|it| Box::pin(recoveries::returned_lost_servers(it)))),
    rule("a node would start from an outdated copy of its database", &[Start, Upgrade, Deploy], &[FAILED], Always,
        Probe(|it| Box::pin(recoveries::stale_copies(it)))),
    rule("all databases are from before the last recovery", &[Start, Upgrade, Deploy], &[PREFLIGHT], Always,
        Probe(|it| Box::pin(async { Ok(Vec::from_iter(starts::unrecovered_data(it))) }))),
    rule("servers would start beside a running ensemble", &[Stop, Start, Upgrade, Restore, Deploy], &[PREFLIGHT], Always,
        Probe(|it| Box::pin(starts::beside_an_ensemble(it)))),
];

fn unknown_voters(situation: &Situation<'_>) -> Option<Finding> {
    attributes::unknown_voters(&BTreeSet::new(), situation.cluster, &situation.views)
}

fn unfinished_or_moved(situation: &Situation<'_>) -> Option<Finding> {
    let inquiry = situation.inquiry;
    unfinished_move::finding(inquiry.project, inquiry.ensemble).or_else(|| unknown_voters(situation))
}

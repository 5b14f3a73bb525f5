//! The members of the ensemble, and which sets of them decide.
//!
//! There is one such value in a server. Its links, elections and answers ask for it and keep no copy. Only decided txns and
//! leaders change it (`reconfig`). Deliberately absent: how a client asks for a change (`server::reconfig`).

use super::quorum::Majority;
use std::collections::BTreeSet;
use zkctl_proto::config::{Member, MemberList, last_line};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberLists {
    pub decided: MemberList,
    /// During a reconfig the new list. Its version is the zxid of the reconfig.
    pub proposed: Option<MemberList>,
}

impl MemberLists {
    fn newest(&self) -> &MemberList {
        self.proposed.as_ref().unwrap_or(&self.decided)
    }

    pub(super) fn has_reconfig(&self) -> bool {
        self.newest().is_from_reconfig()
    }

    /// Later lists compare as greater. All lists from zoo.cfg are equal.
    fn order(&self) -> (u64, u64) {
        let version = |list: &MemberList| MemberList::reconfig_of(list.version);
        (version(&self.decided), version(self.newest()))
    }

    fn quorum(&self) -> Majority {
        Majority::of([&self.decided].into_iter().chain(&self.proposed))
    }

    pub(super) fn names(&self, sid: Sid) -> bool {
        self.find(sid).is_some()
    }

    fn find(&self, sid: Sid) -> Option<&Member> {
        self.decided.get(sid).or_else(|| self.proposed.as_ref()?.get(sid))
    }

    /// The decided list as dynamic configuration; during a reconfig an empty line and the new list follow.
    pub(crate) fn to_text(&self) -> String {
        let mut text = self.decided.to_dynamic_text();
        if let Some(proposed) = &self.proposed {
            text += "\n\n";
            text += &proposed.to_dynamic_text();
        }
        text
    }

    pub(crate) fn from_text(text: &str) -> Option<MemberLists> {
        let list = |text| {
            let list = MemberList::from_dynamic_text("", text).ok();
            list.filter(|list| list.voters().next().is_some())
        };
        match text.split_once("\n\n") {
            None => Some(MemberLists { decided: list(text)?, proposed: None }),
            Some((decided, new)) => Some(MemberLists { decided: list(decided)?, proposed: Some(list(new)?) }),
        }
    }
}

/// zoo.cfg has other members than the ensemble has decided on, and was changed after that decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersDiffer {
    pub decided: MemberList,
}

#[derive(Clone, Debug, Default)]
pub struct Members {
    lists: MemberLists,
    quorum: Majority,
    /// This server, if the lists were recovered.
    me: Option<Sid>,
    /// The list in zoo.cfg. It names this server also when a reconfig has removed it.
    configured: MemberList,
    /// This server's entry in the last replaced list that named it.
    last_line: Option<Member>,
    /// Checksums of replaced lists. If zoo.cfg has one of them, it was not edited by hand.
    replaced: Vec<u32>,
    pub(super) has_oracle: bool,
    /// A snapshot has skipped reconfigs, and no leader has sent the lists yet. The server must not lead without its voters.
    is_outdated: bool,
    /// Later lists that another server has named in an election, and whether this election goes by them too.
    heard: Option<(MemberLists, Majority)>,
    goes_by_heard: bool,
}

impl Members {
    pub(crate) fn new(list: MemberList) -> Members {
        let lists = MemberLists { decided: list.clone(), proposed: None };
        Members { quorum: lists.quorum(), lists, configured: list, ..Members::default() }
    }

    /// The members that a server starts with: those of zoo.cfg, unless the ensemble has decided on others since. `stored`
    /// is what `to_stored` wrote last; `in_tree` is the version of the list in the recovered tree.
    pub fn recovered(
        me: Sid,
        configured: MemberList,
        stored: Option<&str>,
        in_tree: u64,
    ) -> Result<Members, MembersDiffer> {
        let mut members = Members { me: Some(me), ..Members::new(configured) };
        let Some(stored) = stored else { return Ok(members) };
        let Some(stored) = StoredMembers::parse(stored) else {
            // The file was corrupt. Without it, zoo.cfg is right only if there was no reconfig since.
            members.skip_to(in_tree);
            return Ok(members);
        };
        let configured = &mut members.lists.decided;
        let MemberLists { decided, proposed } = stored.lists;
        let roles = |list: &MemberList| list.members.iter().map(|m| (m.sid, m.role)).collect::<Vec<_>>();
        if !decided.is_from_reconfig() {
            if decided.members == configured.members {
                configured.version = configured.version.max(decided.version);
            }
        } else if configured.version <= decided.version {
            if configured.is_from_reconfig() || stored.replaced.contains(&checksum(configured)) {
                *configured = decided;
            } else if roles(configured) == roles(&decided) {
                // Hosts may be written in another way.
                configured.version = decided.version;
            } else if configured.get(me).is_some_and(|own| !own.votes()) {
                // It was removed, and has been added again. An observer decides nothing.
                members.replaced = stored.replaced;
                members.skip_to(in_tree);
                return Ok(members);
            } else if decided.get(me).is_none() && decided.voters().all(|m| configured.get(m.sid).is_some()) {
                // A start script has added this removed server again. It has no vote until a leader confirms that.
                *configured = decided;
            } else {
                return Err(MembersDiffer { decided });
            }
        }
        // The lists are stored before the reconfig is written to the log. It may never have got there.
        members.lists.proposed = proposed.filter(|list| list.version == in_tree);
        members.replaced = stored.replaced;
        members.is_outdated = stored.is_outdated && in_tree > members.newest_version();
        members.lists_changed();
        Ok(members)
    }

    #[must_use]
    pub(crate) fn with_oracle(self, has_oracle: bool) -> Members {
        Members { has_oracle, ..self }
    }

    pub(super) fn decide_alone(&mut self, me: Option<Sid>) {
        self.quorum.decide_alone(me);
    }

    /// What to store on disk, for `recovered`.
    pub(super) fn to_stored(&self) -> String {
        let outdated = if self.is_outdated { OUTDATED } else { "" };
        let configured = checksum(&self.configured);
        let earlier = self.replaced.iter().copied().filter(|sum| *sum != configured);
        let replaced = std::iter::once(configured).chain(earlier).take(REPLACED_MAX);
        let replaced: Vec<String> = replaced.map(|sum| format!("{sum:08x}")).collect();
        let own = self.own_line().filter(|_| self.has_reconfig() || self.is_outdated);
        let own = own.map(last_line::to_comment).unwrap_or_default();
        format!("{}{outdated}\n{own}{}", replaced.join(","), self.lists.to_text())
    }

    /// The newest entry of this server, also after a reconfig has removed it.
    fn own_line(&self) -> Option<&Member> {
        let me = self.me?;
        self.lists.find(me).or(self.last_line.as_ref()).or_else(|| self.configured.get(me))
    }

    fn replace_decided(&mut self, list: MemberList) {
        let earlier = std::mem::replace(&mut self.lists.decided, list);
        self.replaced.insert(0, checksum(&earlier));
        if let Some(own) = self.me.and_then(|me| earlier.get(me)) {
            self.last_line = Some(own.clone());
        }
    }

    fn lists_changed(&mut self) {
        self.quorum = self.lists.quorum();
        self.heard.take_if(|(heard, _)| heard.order() <= self.lists.order());
    }

    pub fn list(&self) -> &MemberList {
        &self.lists.decided
    }

    pub fn proposed(&self) -> Option<&MemberList> {
        self.lists.proposed.as_ref()
    }

    pub(crate) fn lists(&self) -> &MemberLists {
        &self.lists
    }

    /// The zxid of the last reconfig that this server knows of, or 0.
    pub(super) fn newest_version(&self) -> u64 {
        self.lists.order().1
    }

    /// Whether a reconfig has made, or is about to make, a list that this server goes by.
    pub(super) fn has_reconfig(&self) -> bool {
        self.lists.has_reconfig()
    }

    pub fn quorum(&self) -> &Majority {
        &self.quorum
    }

    /// The members of all lists in which `find` looks for other servers. Some may come several times.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Member> + Clone {
        let lists = [&self.lists].into_iter().chain(self.heard.as_ref().map(|(lists, _)| lists));
        let lists = lists.flat_map(|lists| [&lists.decided].into_iter().chain(&lists.proposed));
        lists.chain(self.is_outdated.then_some(&self.configured)).flat_map(|list| &list.members)
    }

    /// Where a server is found: this one, a member, or one that other members have named.
    pub fn find(&self, sid: Sid) -> Option<&Member> {
        let heard = || self.heard.as_ref().and_then(|(lists, _)| lists.find(sid));
        let is_configured = self.is_outdated || self.me == Some(sid);
        self.lists.find(sid).or_else(heard).or_else(|| self.configured.get(sid).filter(|_| is_configured))
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// A reconfig is about to enter the log. False if it is known already. An earlier one in the log is thereby known to be
    /// decided: no leader begins a reconfig before that.
    pub(super) fn propose(&mut self, list: MemberList) -> bool {
        let is_new = list.version > self.lists.order().0 && self.lists.proposed.as_ref() != Some(&list);
        if is_new {
            if let Some(earlier) = self.lists.proposed.replace(list) {
                self.replace_decided(earlier);
            }
            self.lists_changed();
        }
        is_new
    }

    /// Everything up to `committed` is decided. Returns whether the new list takes effect by that.
    pub(super) fn decide(&mut self, committed: Zxid) -> bool {
        let Some(list) = self.lists.proposed.take_if(|list| Zxid(list.version) <= committed) else {
            return false;
        };
        self.replace_decided(list);
        self.lists_changed();
        true
    }

    /// The txns after `last` were deleted. Returns whether the new list went with them.
    pub(super) fn withdraw_after(&mut self, last: Zxid) -> bool {
        let is_gone = self.lists.proposed.take_if(|list| Zxid(list.version) > last).is_some();
        self.lists_changed();
        is_gone
    }

    /// A snapshot replaces the database. Its tree has a member list with this version. Returns whether anything changed.
    pub(super) fn skip_to(&mut self, in_tree: u64) -> bool {
        let is_later = MemberList::reconfig_of(in_tree) > self.newest_version();
        let has_changed = is_later && !self.is_outdated;
        self.is_outdated |= is_later;
        has_changed
    }

    /// A leader has named its lists. Returns whether anything changed.
    ///
    /// A list from zoo.cfg is not taken over. But it shows that there was no reconfig: one that an earlier leader has named, and
    /// that never reached our log, was not decided (seed 2379 of the simulator).
    pub(super) fn adopt(&mut self, lists: MemberLists) -> bool {
        if !lists.has_reconfig() {
            return self.withdraw_after(Zxid(0));
        }
        let mut has_changed = std::mem::take(&mut self.is_outdated);
        // A leader of 0.2.0 can give the list from zoo.cfg a version above a reconfig in its log, and a learner of 0.2.0
        // stores that. Such a version must not outrank the reconfig.
        let is_later = if lists.decided.is_from_reconfig() {
            lists.decided.version > self.lists.order().0
        } else {
            lists.decided.version > self.lists.decided.version
                && lists.decided.version < lists.newest().version
        };
        if is_later {
            self.replace_decided(lists.decided);
            has_changed = true;
        }
        let proposed = lists.proposed.filter(|list| list.version > self.lists.order().0);
        has_changed |= proposed != self.lists.proposed;
        self.lists.proposed = proposed;
        self.lists_changed();
        has_changed
    }

    /// A leader has given the list from zoo.cfg a version. Returns whether that is a new one.
    pub(super) fn number(&mut self, version: u64) -> bool {
        let list = &mut self.lists.decided;
        !list.is_from_reconfig() && std::mem::replace(&mut list.version, version) != version
    }

    /// Another server has named its lists in an election. They are kept if they are later than ours.
    pub(super) fn hear(&mut self, text: &str) {
        let Some(lists) = MemberLists::from_text(text) else { return };
        let known = self.heard.as_ref().map_or(self.lists.order(), |(heard, _)| heard.order());
        if lists.order() > known {
            let quorum = lists.quorum();
            self.heard = Some((lists, quorum));
            self.goes_by_heard = false;
        }
    }

    pub(super) fn go_by_own(&mut self) {
        self.goes_by_heard = false;
    }

    /// Toggles elections between our own lists and those that other servers have named.
    pub(super) fn change_turn(&mut self) {
        self.goes_by_heard = !self.goes_by_heard;
    }

    pub(super) fn has_heard(&self) -> bool {
        self.heard.is_some()
    }

    /// Whether a server has a vote by our lists, or by those that this election goes by.
    pub(super) fn is_elector(&self, sid: Sid) -> bool {
        self.quorum.is_voter(sid) || self.heard_quorum().is_some_and(|heard| heard.is_voter(sid))
    }

    /// Whether an election may need the votes of servers that are no voters by their own lists.
    pub(super) fn needs_every_vote(&self) -> bool {
        self.has_reconfig() || self.heard_quorum().is_some()
    }

    pub(super) fn electors(&self) -> BTreeSet<Sid> {
        let heard = self.heard_quorum().into_iter().flat_map(|heard| heard.voters());
        self.quorum.voters().iter().chain(heard).copied().collect()
    }

    /// The voters that may lead by our lists, or by later ones that another server has named.
    pub(super) fn known_candidates(&self) -> BTreeSet<Sid> {
        let quorums = [&self.quorum].into_iter().chain(self.heard.as_ref().map(|(_, quorum)| quorum));
        quorums
            .flat_map(|quorum| quorum.voters().iter().copied().filter(|sid| quorum.may_lead(*sid)))
            .collect()
    }

    /// The servers that an election asks. Without the lists, that is all known ones: our own voters may be gone.
    pub(super) fn asked(&self) -> BTreeSet<Sid> {
        let mut asked = self.electors();
        if self.is_outdated {
            let proposed = self.lists.proposed.iter();
            let lists = proposed.chain([&self.lists.decided, &self.configured]);
            asked.extend(lists.flat_map(|list| &list.members).map(|m| m.sid));
        }
        asked
    }

    /// The voters by the lists that other servers have named, if this election goes by them.
    pub(super) fn heard_quorum(&self) -> Option<&Majority> {
        self.heard.as_ref().filter(|_| self.goes_by_heard).map(|(_, quorum)| quorum)
    }
}

/// Who the members are, where, and who votes, as a checksum. Client ports may be written elsewhere in zoo.cfg.
fn checksum(list: &MemberList) -> u32 {
    let member = |m: &Member| Member { client: None, secure_client: None, ..m.clone() };
    let members = list.members.iter().map(member).collect();
    let list = MemberList { version: 0, members, groups: list.groups.clone() };
    crc32fast::hash(list.to_dynamic_text().as_bytes())
}

const REPLACED_MAX: usize = 100;

/// Follows the checksums in what is stored.
const OUTDATED: &str = " outdated";

struct StoredMembers {
    /// Checksums of the list in zoo.cfg and of lists that were decided before.
    replaced: Vec<u32>,
    is_outdated: bool,
    lists: MemberLists,
}

impl StoredMembers {
    fn parse(text: &str) -> Option<StoredMembers> {
        let (first, lists) = text.split_once('\n')?;
        let replaced = first.trim_end_matches(OUTDATED);
        Some(StoredMembers {
            replaced: replaced
                .split(',')
                .map(|sum| u32::from_str_radix(sum, 16).ok())
                .collect::<Option<_>>()?,
            is_outdated: replaced != first,
            lists: MemberLists::from_text(lists)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Role;

    fn list(host: &str, voters: &[i64], version: u64) -> MemberList {
        let line = |n: &i64| format!("server.{n}={host}{n}:2182:2183\n");
        let text: String = voters.iter().map(line).collect();
        MemberList { version, ..MemberList::from_dynamic_text("", &text).unwrap() }
    }

    fn start(configured: &MemberList, stored: &Members, in_tree: u64) -> Result<Members, MembersDiffer> {
        Members::recovered(Sid(1), configured.clone(), Some(&stored.to_stored()), in_tree)
    }

    const R1: u64 = 0x1_0000_0007;
    const R2: u64 = 0x1_0000_0009;

    #[test]
    fn a_reconfig_counts_after_a_restart_if_it_is_in_the_log() {
        let old = list("zk", &[1, 2, 3], 0);
        let mut members = Members::new(old.clone());
        assert!(members.propose(list("zk", &[3, 4], R1)));
        assert_eq!(start(&old, &members, R1).unwrap().lists, members.lists);
        assert_eq!(start(&old, &members, 0).unwrap().lists.proposed, None);
        assert!(members.decide(Zxid(R1)));
        let later = start(&old, &members, R1).unwrap();
        assert_eq!(later.lists, members.lists, "zoo.cfg still has the old list");
        assert_eq!(later.find(Sid(1)).unwrap().sid, Sid(1), "it finds itself");
    }

    /// Seed 3394 of the simulator, QuorumDurability: a learner that was still synchronizing received three reconfigs.
    /// With the voters before the first and after the last one, it led without the others.
    #[test]
    fn the_next_reconfig_shows_that_the_last_one_is_decided() {
        let mut members = Members::new(list("zk", &[1, 2, 3], 0));
        members.propose(list("zk", &[2, 3], R1));
        members.propose(list("zk", &[1, 2, 3], R2));
        assert_eq!(members.list().version, R1);
        assert!(!members.quorum().is_quorum([Sid(1), Sid(3)].into_iter()));
    }

    #[test]
    fn zoo_cfg_counts_if_it_is_later_and_is_refused_if_it_is_another_one() {
        let mut members = Members::new(list("zk", &[1, 2, 3], 0));
        members.propose(list("zk", &[3, 4], R1));
        members.decide(Zxid(R1));
        assert_eq!(
            start(&list("10.0.0.", &[3, 4], 0), &members, R1).unwrap().list(),
            &list("10.0.0.", &[3, 4], R1)
        );
        assert_eq!(start(&list("zk", &[1], R1 - 1), &members, R1).unwrap().list(), &list("zk", &[3, 4], R1));
        assert_eq!(start(&list("zk", &[4, 5], R2), &members, R1).unwrap().list(), &list("zk", &[4, 5], R2));
        let differ = start(&list("zk", &[1, 2], 0), &members, R1).unwrap_err();
        assert_eq!(differ.decided, list("zk", &[3, 4], R1));
        // A server that was removed is added again as an observer. It cannot be elected before a leader has named the lists.
        let mut observing = list("zk", &[1, 2], 0);
        observing.members[0].role = Role::Observer;
        let members = start(&observing, &members, R1).unwrap();
        assert!(members.list() == &observing && members.is_outdated());
    }

    #[test]
    fn a_removed_server_keeps_its_newest_line_and_may_be_listed_again_at_another_address() {
        let mut members = Members::recovered(Sid(1), list("zk", &[1, 2, 3], 0), None, 0).unwrap();
        for next in [list("moved", &[1, 2, 3], R1), list("moved", &[2, 3], R2)] {
            let version = Zxid(next.version);
            members.propose(next);
            members.decide(version);
        }
        assert_eq!(last_line::of_stored(&members.to_stored()).as_ref(), list("moved", &[1], 0).get(Sid(1)));
        let added = start(&list("new", &[1, 2, 3], 0), &members, R2).unwrap();
        assert_eq!(added.list(), &list("moved", &[2, 3], R2));
        assert!(start(&list("new", &[1, 2], 0), &members, R2).is_err());
    }

    /// An operator writes each new list into zoo.cfg, and the server goes on running. It loses power after the next reconfig.
    #[test]
    fn zoo_cfg_may_have_any_list_that_was_decided_before() {
        let mut members = Members::new(list("zk", &[1, 2, 3], 0));
        for (voters, version) in [([1, 4, 5], R1), ([1, 5, 6], R2)] {
            members.propose(list("zk", &voters, version));
            members.decide(Zxid(version));
        }
        for zoo_cfg in [[1, 2, 3], [1, 4, 5], [1, 5, 6]] {
            let started = start(&list("zk", &zoo_cfg, 0), &members, R2).unwrap();
            assert_eq!(started.list(), &list("zk", &[1, 5, 6], R2));
            assert!(start(&list("zk", &zoo_cfg, 0), &started, R2).is_ok(), "also the next time");
        }
        assert!(start(&list("zk", &[1, 2, 6], 0), &members, R2).is_err());
        // The same servers, but on other hosts by now.
        members.propose(list("new", &[1, 5, 6], R2 + 1));
        members.decide(Zxid(R2 + 1));
        let started = start(&list("zk", &[1, 5, 6], 0), &members, R2 + 1).unwrap();
        assert_eq!(started.list(), &list("new", &[1, 5, 6], R2 + 1));
    }

    #[test]
    fn a_reconfig_that_only_an_earlier_leader_has_named_is_forgotten() {
        let mut members = Members::new(list("zk", &[1, 2, 3], 0));
        let before = members.lists().clone();
        members.adopt(MemberLists { proposed: Some(list("zk", &[3, 4], R1)), ..before.clone() });
        assert!(members.adopt(before.clone()));
        assert!(!members.decide(Zxid(R2)));
        assert_eq!(members.lists(), &before);
    }

    #[test]
    fn no_version_of_the_list_from_zoo_cfg_outranks_a_leaders_reconfig() {
        let (numbered, new) = (list("zk", &[1, 2, 3], 0x2_0000_0000), list("zk", &[1, 4, 5], R1));
        for own in [list("zk", &[1, 2, 3], 0), numbered.clone()] {
            for (decided, proposed) in [(numbered.clone(), Some(new.clone())), (new.clone(), None)] {
                let mut members = Members::new(own.clone());
                assert!(members.adopt(MemberLists { decided, proposed }));
                assert!(!members.quorum().is_quorum([Sid(1), Sid(2)].into_iter()));
                members.decide(Zxid(R1));
                assert_eq!(members.list(), &new);
            }
        }
    }

    /// A leader numbers the list and fails before it has a quorum. The next leader has a reconfig of an earlier epoch.
    #[test]
    fn no_version_of_the_list_from_zoo_cfg_hides_a_reconfig_in_a_log_or_a_snapshot() {
        let numbered = list("zk", &[1, 2, 3], 0x2_0000_0000);
        let mut by_log = Members::new(numbered.clone());
        assert!(by_log.propose(list("zk", &[1, 4, 5], R1)));
        assert!(!by_log.quorum().is_quorum([Sid(1), Sid(2)].into_iter()));
        let mut by_snapshot = Members::new(numbered.clone());
        assert!(by_snapshot.skip_to(R1));
        assert!(start(&numbered, &by_snapshot, R1).unwrap().is_outdated());
    }

    #[test]
    fn a_version_that_a_leader_gave_belongs_to_its_list() {
        let numbered = Members::new(list("zk", &[1], 0x1_0000_0000));
        assert_eq!(start(&list("zk", &[1], 0), &numbered, 0).unwrap().list(), numbered.list());
        assert_eq!(start(&list("other", &[1], 0), &numbered, 0).unwrap().list().version, 0);
    }

    #[test]
    fn who_was_brought_past_reconfigs_remembers_it_until_a_leader_names_the_lists() {
        let old = list("zk", &[1, 2, 3], 0);
        let mut members = Members::new(old.clone());
        assert!(members.skip_to(R2));
        assert!(start(&old, &members, R2).unwrap().is_outdated());
        assert!(!start(&old, &members, 0).unwrap().is_outdated(), "the snapshot was not installed");
        assert!(
            members
                .adopt(MemberLists { decided: list("zk", &[4], R1), proposed: Some(list("zk", &[5], R2)) })
        );
        assert!(!members.is_outdated());
        assert!(!members.quorum().is_quorum([Sid(5)].into_iter()));
    }

    #[test]
    fn who_has_lost_its_lists_leads_only_if_there_was_no_reconfig() {
        let configured = || list("zk", &[1, 2, 3], 0);
        for (stored, in_tree, is_outdated) in [(None, R1, false), (Some(""), R1, true), (Some(""), 0, false)]
        {
            let members = Members::recovered(Sid(1), configured(), stored, in_tree).unwrap();
            assert_eq!(members.is_outdated(), is_outdated, "{stored:?} {in_tree:x}");
        }
    }

    #[test]
    fn lists_survive_as_text() {
        let decided = list("zk", &[1, 2, 3], 0);
        for proposed in [None, Some(list("zk", &[2], R1))] {
            let lists = MemberLists { decided: decided.clone(), proposed };
            assert_eq!(MemberLists::from_text(&lists.to_text()), Some(lists));
        }
        assert_eq!(MemberLists::from_text(""), None);
    }
}

//! Mutants: known bugs that can be put back one at a time, to prove that the tests detect them.
//!
//! Lists them, each with the bug report or source it comes from. The code puts a bug back where it
//! breaks something: with `mutant!` if the bug is a wrong value or a missing step, with `on` if it does something else.
//!
//! Only the feature `mutants` makes this possible: `choose` then puts a bug back in the current thread. Without the
//! feature, `on` is the constant `false`, and the binary contains neither the bugs nor their names. Deliberately
//! absent: the tests that detect them.

#[cfg(feature = "mutants")]
use std::cell::Cell;

macro_rules! mutants {
    (
        $($(#[doc = $doc:literal])+ $variant:ident = $name:literal from $origin:literal,)+
        ; $($(#[doc = $term_doc:literal])+ $term:ident = $term_name:literal,)+
    ) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant {
            $($(#[doc = $doc])+ $variant,)+
            $($(#[doc = $term_doc])+ $term,)+
        }

        #[cfg(feature = "mutants")]
        impl Mutant {
            pub const ALL: &[Mutant] = &[$(Mutant::$variant),+];

            /// Each of these takes one term out of the lock rules. They are not in `ALL`, since some terms are needed only in
            /// situations that no search reaches.
            pub const LOCK_TERMS: &[Mutant] = &[$(Mutant::$term),+];

            /// The name by which tests choose the bug.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Mutant::$variant => $name,)+
                    $(Mutant::$term => $term_name,)+
                }
            }

            /// Where the bug comes from.
            pub const fn origin(self) -> &'static str {
                match self {
                    $(Mutant::$variant => $origin,)+
                    $(Mutant::$term => "failover, a term of the lock rules",)+
                }
            }
        }
    };
}

mutants! {
    // --- broadcast: acknowledging, committing and applying txns ---
    /// A follower acknowledges a proposal on receipt, before it is on the follower's disk.
    AckBeforeFsync = "ack_before_fsync" from "ZOOKEEPER-3911, -4646",
    /// A leader counts its own acknowledgement of a proposal before the proposal is on its disk.
    LeaderCountsUnsynced = "leader_counts_unsynced" from "ZOOKEEPER-4646",
    /// A server applies committed txns that are not on its own disk yet.
    AppliedAheadOfDisk = "applied_ahead_of_disk" from "ZOOKEEPER-4882",
    /// A server applies txns that are on its own disk but not committed.
    AppliedAheadOfDecision = "applied_ahead_of_decision" from "ZOOKEEPER-790",
    /// A txn is committed with one acknowledgement fewer than a majority.
    MinorityDecides = "minority_decides" from "Zab, quorum durability",
    /// Observers count towards quorums.
    ObserversCounted = "observers_counted" from "Zab, quorums of voters",
    /// A leader goes on leading when a quorum no longer follows it.
    LeaderWithoutQuorumStays = "leader_without_quorum_stays" from "ZOOKEEPER-2247",
    /// A sync is answered without a check that a quorum still follows the leader.
    SyncWithoutQuorum = "sync_without_quorum" from "ZOOKEEPER-1675",
    /// After the last counter of an epoch, a leader goes on with the zxids of the next epoch.
    CounterWrapsIntoEpoch = "counter_wraps_into_epoch" from "ZOOKEEPER-1277",

    // --- election and discovery ---
    /// One server fewer than a majority is enough to elect a leader, and for the leader to begin an epoch.
    MinorityIsQuorum = "minority_is_quorum" from "Zab, quorum intersection",
    /// Votes do not carry the candidate's epoch, so only the zxid decides which candidate is better.
    VoteIgnoresEpoch = "vote_ignores_epoch" from "ZOOKEEPER-1818",
    /// A server begins an election while its disk is still writing, and votes with txns that may be lost.
    ElectionBeforeDisk = "election_before_disk" from "ZOOKEEPER-3642, -5094, -4712",
    /// A server with an empty data directory votes and acknowledges as if its empty database were complete.
    WipedServerVotes = "wiped_server_votes" from "Junqueira 2015, wiped data directory",
    /// The file `initialize` stays when a server starts. If the data directory is emptied later, the server trusts it.
    InitializeKept = "initialize_kept" from "zkctl, review",
    /// A new voter that crashes after writing its first snapshot no longer reports that it is new, and a new ensemble
    /// waits for it forever.
    FirstSnapshotEndsNew = "first_snapshot_ends_new" from "zkctl, found by the simulator",
    /// acceptedEpoch is not written to disk, so a server forgets its promise when it restarts.
    AcceptedEpochNotWritten = "accepted_epoch_not_written" from "ZOOKEEPER-1653, -2307",
    /// A follower's promise of an epoch counts for a second leader, too. Leaders do not choose an epoch after the ones
    /// their followers have promised, so that this can happen.
    PromiseCountedTwice = "promise_counted_twice" from "Zab, one leader per epoch",
    /// A leader synchronises its followers without waiting for a quorum of ACKEPOCHs.
    PromisesNotAwaited = "promises_not_awaited" from "Zab, one leader per epoch",

    // --- leadership transfer ---
    /// After a leadership transfer, a server submits writes again that it has not applied yet.
    WritesSubmittedAgain = "writes_submitted_again" from "at most once, hand-over",

    // --- failover ---
    /// A new leader starts the timeouts of inherited sessions at once, while the old one may still answer their clients.
    InheritedSessionsExpire = "inherited_sessions_expire" from "failover, one holder of a lock",
    /// A leader lets the sessions of a learner expire that is cut off and still answers their clients.
    SilentLearnersSessionsExpire = "silent_learners_sessions_expire" from "failover, one holder of a lock",
    /// A new leader does not wait for a server outside its member list, which may be cut off and still answer its clients.
    OutsidersSessionsExpire = "outsiders_sessions_expire" from "failover, one holder of a lock",
    /// Old messages of its followers, from a backlog, renew a leader's lease.
    CutOffLeaderKeepsClients = "cut_off_leader_keeps_clients" from "failover, one holder of a lock",
    /// Any message of its leader, however old, renews a learner's lease.
    OldBytesRenewLease = "old_bytes_renew_lease" from "failover, one holder of a lock",
    /// A leader takes a report from a backlog for what its learner knows now.
    LateReportCountsAsNew = "late_report_counts_as_new" from "failover, one holder of a lock",
    /// A learner serves the clients that it has held under a new lease, before its leader knows of them.
    KeptClientsGetNewLease = "kept_clients_get_new_lease" from "failover, one holder of a lock",
    /// Each time that a learner joins, its leader renews all sessions.
    JoiningRenewsSessions = "joining_renews_sessions" from "failover, a dead client's lock is freed",
    /// Each new leader gives a whole timeout to a session whose server knows that its client is gone.
    AbandonedSessionsRenewed = "abandoned_sessions_renewed" from "failover, a dead client's lock is freed",
    /// A follower leaves a silent leader although the other voters hear it.
    LoneFollowerLeaves = "lone_follower_leaves" from "failover, no needless election",
    /// A leader counts as silent although it answers on fresh connections.
    FreshAnswerIgnored = "fresh_answer_ignored" from "failover, no needless election",
    /// A server without a leader sends replies and events to its held clients.
    HeldOutputSent = "held_output_sent" from "failover, held clients hear nothing",
    /// An I/O thread goes on answering a held client.
    PermitOutlivesLeader = "permit_outlives_leader" from "failover, held clients hear nothing",
    /// Each further election begins the hold anew.
    HoldRestarts = "hold_restarts" from "failover, a hold ends",
    /// A client is held whatever its timeout is.
    HoldIgnoresTimeout = "hold_ignores_timeout" from "failover, a hold ends",
    /// Clients are held although they have waited for `syncLimit` already.
    HeldAfterSyncLimit = "held_after_sync_limit" from "failover, a hold ends",
    /// Clients stay connected while their server's tree is replaced.
    HeldThroughSnapshot = "held_through_snapshot" from "failover, no event is lost",
    /// A server that rejoins its leader submits unanswered writes again.
    ResubmittedToSameLeader = "resubmitted_to_same_leader" from "failover, at most once",
    /// No txn records that a session has moved, so its earlier connection is held and can write.
    MovesNotRecorded = "moves_not_recorded" from "failover, moved sessions",
    /// Clients are held although sessions could move without a txn while disks were full.
    UnrecordedMovesIgnored = "unrecorded_moves_ignored" from "failover, moved sessions",
    /// Clients are held although the leader has not announced that all members can do that.
    HeldWithoutAgreement = "held_without_agreement" from "failover, mixed ensembles",
    /// Held clients are read without a limit.
    HeldBytesUnbounded = "held_bytes_unbounded" from "failover, bounded memory",
    /// A write is resubmitted although a later one of its client is in the new history.
    OvertakenWriteResubmitted = "overtaken_write_resubmitted" from "failover, order of writes",
    /// A follower that was suspended takes its leader for silent, before it has read what arrived meanwhile.
    PausedFollowerLeaves = "paused_follower_leaves" from "failover, no needless election",
    /// Only whole messages count as signs of a leader's life.
    SlowMessageIsSilence = "slow_message_is_silence" from "failover, no needless election",
    /// A follower gives up a silent leader early, although other members cannot do that.
    SilenceWithoutAgreement = "silence_without_agreement" from "failover, mixed ensembles",
    /// A TRUNC deletes txns without a copy.
    TruncatedWithoutCopy = "truncated_without_copy" from "truncation, the only copy",
    /// A candidate whose quorum port is unreachable is elected again and again.
    UnreachableCandidateStays = "unreachable_candidate_stays" from "failover, a connected majority serves",
    /// The createSession of a session answers a client that has resumed that session since.
    LateCreationAnswersResume = "late_creation_answers_resume" from "sessions, one connection",
    /// A resumption is confirmed although its session has expired meanwhile.
    ExpiredResumeConfirmed = "expired_resume_confirmed" from "sessions, one holder",
    /// A write that an observer master passes on is applied after its session was resumed on another route.
    StaleRouteAccepted = "stale_route_accepted" from "sessions, one connection",
    /// A server keeps its clients although their leader has announced unrecorded moves.
    AnnouncedMovesIgnored = "announced_moves_ignored" from "sessions, one connection",
    /// A client stays connected although the leader has refused to make its session global.
    RefusedUpgradeStays = "refused_upgrade_stays" from "limit of the tree",

    // --- memory ---
    /// A write is admitted if it fits beside the tree, whatever has been proposed before it.
    ProposedGrowthIgnored = "proposed_growth_ignored" from "limit of the tree",
    /// Clients are read however many bytes their unanswered requests have.
    RequestBytesUnbounded = "request_bytes_unbounded" from "bounded memory",
    /// A snapshot keeps the old values of changed znodes without a limit.
    BeforeImagesUnbounded = "before_images_unbounded" from "bounded memory",
    /// Other servers are read however much waits for the disk.
    PeersReadAheadOfDisk = "peers_read_ahead_of_disk" from "bounded memory",

    // --- reconfig ---
    /// During a reconfig, a majority of the new voters is enough to elect a leader and to commit txns.
    OldVotersNotAsked = "old_voters_not_asked" from "Zab, reconfig; Ongaro 2014",
    /// During a reconfig, a majority of the old voters is enough to elect a leader and to commit txns.
    NewVotersNotAsked = "new_voters_not_asked" from "Zab, reconfig; Ongaro 2014",
    /// A reconfig that NEWLEADER named, and that was lost before it reached the log, takes effect with later txns.
    LostReconfigKept = "lost_reconfig_kept" from "zkctl, found by the simulator",

    // --- groups and weights ---
    /// With groups and weights, every voter counts once.
    WeightsIgnored = "weights_ignored" from "QuorumHierarchical",

    // --- observer masters ---
    /// An observer master tells its observers that txns are committed as soon as they are on its own disk.
    ObserversInformedEarly = "observers_informed_early" from "ZOOKEEPER-790",
    /// An observer master does not report which sessions its observers' clients keep alive.
    ObserversTouchesLost = "observers_touches_lost" from "zkctl, observer masters",

    // --- synchronization ---
    /// A follower acknowledges NEWLEADER before the history and currentEpoch are on its disk.
    NewLeaderAckedEarly = "new_leader_acked_early" from "ZOOKEEPER-3911",
    /// A leader begins to serve without waiting for a quorum of ACKs of NEWLEADER.
    NewLeaderAcksNotAwaited = "new_leader_acks_not_awaited" from "ZOOKEEPER-335",
    /// currentEpoch is written to disk before the history that the leader has sent for this epoch.
    EpochBeforeHistory = "epoch_before_history" from "ZOOKEEPER-4643",
    /// When a leader synchronises a learner, it leaves out the first of the missing txns.
    DiffWithHole = "diff_with_hole" from "ZOOKEEPER-4925",
    /// A received snapshot leaves a hole in the log. After a restart, the server sends DIFFs across this hole.
    WindowOverSnapHole = "window_over_snap_hole" from "ZOOKEEPER-4925",
    /// A learner with txns that were never committed gets a DIFF instead of a TRUNC, and keeps them.
    AheadLearnerGetsDiff = "ahead_learner_gets_diff" from "ZOOKEEPER-3526, -4352",
    /// A learner whose last txns of an old epoch are not in the leader's history gets a DIFF, and keeps them.
    DivergedLearnerGetsDiff = "diverged_learner_gets_diff" from "ZOOKEEPER-4352",
    /// A leader reads a DIFF from its log across the place where a SNAP has left out txns.
    LogReadOverSnapHole = "log_read_over_snap_hole" from "ZOOKEEPER-4925",
    /// A learner whose last txn is not in the leader's log gets a DIFF from that log.
    DivergedLearnerGetsLog = "diverged_learner_gets_log" from "ZOOKEEPER-4352",
    /// After a SNAP, the leader leaves out txns that were committed but not yet applied to the tree that it sent.
    SnapPointAheadOfTree = "snap_point_ahead_of_tree" from "ZOOKEEPER-3104",
    /// A leader sends new proposals to a learner only after the learner's ACK of NEWLEADER. Those made in between are
    /// missing.
    ForwardedAfterAck = "forwarded_after_ack" from "Zab TLA+, issue 1",
    /// A learner ignores COMMITs between NEWLEADER and its ACK, and does not apply these txns on UPTODATE.
    CommitWhileSettlingLost = "commit_while_settling_lost" from "Zab TLA+, issue 3",
    /// A received snapshot is loaded into memory, but never renamed into place on disk.
    SnapNotInstalled = "snap_not_installed" from "ZOOKEEPER-3642",
    /// The end of an aborted SNAP is taken for the end of the next one.
    StaleIncomingEnd = "stale_incoming_end" from "ZOOKEEPER-4712, -4541",
    /// After a TRUNC, the tree in memory still contains the deleted txns.
    TruncKeepsTree = "trunc_keeps_tree" from "ZOOKEEPER-5094, -2845",

    // --- storage: power cuts and failing disks ---
    /// Txns count as durable although the log was not synced.
    LogNotSynced = "log_not_synced" from "ZOOKEEPER-4785",
    /// The directory is not synced after a new log file is renamed into place.
    SegmentNameNotSynced = "segment_name_not_synced" from "ALICE; ZOOKEEPER has none",
    /// A snapshot is renamed into place before its contents are synced.
    SnapshotNotSynced = "snapshot_not_synced" from "ZOOKEEPER-2872",
    /// The directory is not synced after a snapshot is renamed into place.
    SnapshotNameNotSynced = "snapshot_name_not_synced" from "ALICE; ClickHouse #111339",
    /// A small file, such as currentEpoch, is renamed into place before its contents are synced.
    EpochNotSynced = "epoch_not_synced" from "ZOOKEEPER-2307, -1653",
    /// The directory is not synced after a small file, such as currentEpoch, is renamed into place.
    EpochNameNotSynced = "epoch_name_not_synced" from "ZOOKEEPER-2354",
    /// A failed fsync is repeated, and counts as successful if the second one succeeds.
    FailedSyncRetried = "failed_sync_retried" from "Rebello 2020",
    /// A server goes on after its disk has failed.
    DiskFailureIgnored = "disk_failure_ignored" from "ZOOKEEPER-2247",
    /// A TRUNC counts as done although it failed.
    FailedCutIgnored = "failed_cut_ignored" from "ZOOKEEPER-3701",
    /// A TRUNC also deletes the last txn that was to be kept.
    TruncOneTooMany = "trunc_one_too_many" from "ZOOKEEPER-1154, -1156",
    /// A TRUNC keeps one txn too many.
    TruncOneTooFew = "trunc_one_too_few" from "ZOOKEEPER-1156",
    /// A TRUNC keeps snapshots that contain deleted txns.
    TruncKeepsNewerSnapshot = "trunc_keeps_newer_snapshot" from "ZOOKEEPER-4837",
    /// After a TRUNC, the next txn is written at the old end of the log.
    AppendAtStaleOffset = "append_at_stale_offset" from "ZOOKEEPER-1489",
    /// The file that records how far the log is durable is not deleted by a TRUNC, and then points past the end of the
    /// log.
    MarkOutlivesCut = "mark_outlives_cut" from "zkctl, design",
    /// The file that records how far the log is durable includes txns that are still being written.
    MarkAheadOfDisk = "mark_ahead_of_disk" from "zkctl, design",
    /// A purge also deletes the log file that holds the txns after the newest snapshot.
    PurgeDropsNeededLog = "purge_drops_needed_log" from "ZOOKEEPER-3231",
    /// A spare log file gets the name of the previous spare one, which may not have been renamed yet.
    SpareNameReused = "spare_name_reused" from "zkctl, found by the simulator",

    // --- recovery ---
    /// An incomplete record at the end of the log is not deleted at the next start.
    TornTailKept = "torn_tail_kept" from "ZOOKEEPER-2560, -2561, -4744",
    /// Corruption among durable txns is treated like an incomplete record at the end: the log is cut there.
    CorruptionCutAsTorn = "corruption_cut_as_torn" from "Protocol-aware recovery, FAST 2018",
    /// The checksums of log records are not verified.
    LogChecksumIgnored = "log_checksum_ignored" from "ZOOKEEPER-2560, -4744",
    /// The checksums of snapshots are not verified.
    SnapshotChecksumIgnored = "snapshot_checksum_ignored" from "ZOOKEEPER-2872",
    /// After a restart, a server votes with a log that it has not synced and that may be in the page cache only.
    RecoveredNotSynced = "recovered_not_synced" from "Zab, durable credentials; ZOOKEEPER-790",
    /// After a failed sync and a restart, a server votes with a log that only the page cache holds.
    RecoveredNotWrittenAgain = "recovered_not_written_again" from "Rebello et al., ATC'20",
    /// If no snapshot can be read, a server with logs starts from an empty tree.
    EmptyTreeWithLogs = "empty_tree_with_logs" from "ZOOKEEPER-2325, -3644, -3056",
    /// After an empty snapshot, a log is accepted although its first txns are missing.
    MissingBeginningIgnored = "missing_beginning_ignored" from "zkctl, found by the simulator",
    /// The txns of failed requests are not replayed, so the last zxid may be too low.
    ErrorTxnNotReplayed = "error_txn_not_replayed" from "ZOOKEEPER-2845",
    /// A running server that reads its database back deletes unfinished files that are still being written.
    ReloadSweepsFiles = "reload_sweeps_files" from "zkctl, found by the simulator",

    // --- tree and snapshots ---
    /// After a snapshot has been loaded, the usage of quotas is not counted any more.
    UsageNotCountedAfterLoad = "usage_not_counted_after_load" from "quotas after a restart",
    /// A snapshot contains no sessions.
    SnapshotWithoutSessions = "snapshot_without_sessions" from "ZOOKEEPER-1367",
    /// closeSession does not delete the session's ephemeral znodes.
    CloseKeepsEphemerals = "close_keeps_ephemerals" from "ZOOKEEPER-1367, -2355",
    /// When a multi fails, the operations before the failed one are applied.
    FailedMultiHalfApplied = "failed_multi_half_applied" from "ZOOKEEPER-3127",
    /// A delete does not update the pzxid of the parent.
    DeleteKeepsPzxid = "delete_keeps_pzxid" from "ZOOKEEPER-3249",

    // --- requests ---
    /// Writes succeed although the expected version is wrong.
    ExpectedVersionIgnored = "expected_version_ignored" from "conditional updates",
    /// Sequential znodes are numbered by the parent's current number of children, so names of deleted znodes are used
    /// again.
    SequenceNameReused = "sequence_name_reused" from "ZOOKEEPER-3144, -3145",
    /// A read is answered before earlier writes of the same session.
    ReadOvertakesWrite = "read_overtakes_write" from "ZOOKEEPER-1863",
    /// A server accepts a client that has already seen later txns than this server has applied.
    AheadClientAccepted = "ahead_client_accepted" from "single system image",

    // --- containers and TTL znodes ---
    /// The leader deletes an empty container although the creation of a child is pending.
    ContainerWithChildRemoved = "container_with_child_removed" from "containers, no child is lost",
    /// The leader deletes a new container before its first child is created.
    NewContainerRemoved = "new_container_removed" from "ZOOKEEPER-2163",
    /// The time to live of a TTL znode counts from its creation instead of its last change.
    TtlFromCreation = "ttl_from_creation" from "TTL znodes, by their mtime",

    // --- sessions ---
    /// A session that is being closed can still create ephemeral znodes.
    ClosingSessionMayWrite = "closing_session_may_write" from "ZOOKEEPER-1208",
    /// A session expires after half of its timeout.
    SessionExpiresEarly = "session_expires_early" from "ZOOKEEPER-1366",
    /// A learner does not report to the leader which of its sessions are alive.
    TouchesNotRelayed = "touches_not_relayed" from "session liveness on learners",
    /// A client can reconnect to a session that has expired.
    ExpiredSessionTakenUp = "expired_session_taken_up" from "ClickHouse #116690, the other way",
    /// A client can take over a session without knowing its password.
    PasswordUnchecked = "password_unchecked" from "session passwords",

    // --- watches ---
    /// A one-shot watch stays after it has fired.
    OneShotFiresTwice = "one_shot_fires_twice" from "watches, at most once",
    /// The deletion of a child does not trigger the child watches of its parent.
    ChildWatchMissesDelete = "child_watch_misses_delete" from "ZOOKEEPER-3145",
    /// removeWatches reports success, but the watch stays.
    RemovedWatchStays = "removed_watch_stays" from "removeWatches",
    /// setWatches sends events for znodes that the client may not read.
    HiddenChangeTold = "hidden_change_told" from "CVE-2024-23944",
    /// setWatches sends no events for changes made while the client was disconnected.
    SetWatchesMissesChange = "set_watches_misses_change" from "ZOOKEEPER-3144, -3249",

    // --- I/O threads ---
    /// The core lets an I/O thread answer reads while a write of the connection is unanswered.
    PermitBeforeAnswer = "permit_before_answer" from "I/O threads, a client's own writes",
    /// An I/O thread goes on answering reads after it has forwarded a request.
    PermitOutlivesWrite = "permit_outlives_write" from "I/O threads, a client's own writes",
    /// An I/O thread accepts a permit that has crossed a forwarded request.
    LatePermitAccepted = "late_permit_accepted" from "I/O threads, a client's own writes",
    /// An I/O thread shows a change whose watch event is still on its way to the I/O thread.
    ReadOvertakesEvent = "read_overtakes_event" from "I/O threads, events before data",
    /// An I/O thread answers a connection that the core has closed, and whose watches no longer fire.
    PermitOutlivesConnection = "permit_outlives_connection" from "I/O threads, events before data",
    /// A txn is applied before the watches that I/O threads have noted are collected.
    NotedWatchMissesChange = "noted_watch_misses_change" from "I/O threads, no event is lost",
    /// removeWatches does not find a watch that an I/O thread has noted.
    NotedWatchNotRemoved = "noted_watch_not_removed" from "I/O threads, removeWatches",
    /// A noted watch is registered although its connection has ended.
    WatchOfClosedClientKept = "watch_of_closed_client_kept" from "I/O threads, no watch is left behind",
    /// Reads and pings that an I/O thread answers do not keep the session alive.
    IoThreadTouchesLost = "io_thread_touches_lost" from "I/O threads, session liveness",
    /// An I/O thread checks ACLs against the identities that a connection had before its addauth.
    IoThreadKeepsIdentities = "io_thread_keeps_identities" from "I/O threads, ACLs",
    /// A request that waits gets the identities that its connection adds meanwhile.
    RequestGetsLaterIdentity = "request_gets_later_identity" from "pipelines, ACLs",
    ;
    // --- terms of the lease ---
    /// A server does not look at its lease before each event, but only when its timer fires.
    NoLeaseCheckBeforeEvent = "no_lease_check_before_event",
    /// An observer master confirms an observer's first report before the leader has it.
    NoWaitForRelayedReport = "no_wait_for_relayed_report",

    // --- terms of the expiry delay for a learner that is not heard ---
    /// The learner's service is taken to end with its last report.
    NoLearnerLease = "no_learner_lease",
    /// The client is taken to give up when the learner's service ends.
    NoRelianceOnLearner = "no_reliance_on_learner",
    /// The limit of the delay lacks the lease that follows the session's timeout.
    NoLeaseAfterTimeout = "no_lease_after_timeout",
    /// The limit of the delay lacks the half tick that follows the learner's service.
    NoHalfTickAfterService = "no_half_tick_after_service",
    /// The delay has no limit but the client's reliance.
    NoLimitForSilentClient = "no_limit_for_silent_client",
    /// A report that the client was silent does not end the delay.
    NoReleaseByReport = "no_release_by_report",
    /// A learner without a lease is taken to count from its last report, not from the end of its link.
    NoRenewalWithoutLease = "no_renewal_without_lease",
    /// An observer master does not add its observers' lease to the service time that it reports.
    NoObserversInReport = "no_observers_in_report",
    /// A learner that has not reported its observers is taken to have none.
    NoUnreportedObservers = "no_unreported_observers",

    // --- terms of the expiry delay for members that a new leader misses ---
    /// The old leader's own lease is not awaited.
    NoOldLeaderLease = "no_old_leader_lease",
    /// The lease that the old leader may have given to a second missing member is not awaited.
    NoSecondMemberLease = "no_second_member_lease",
    /// The lease that an observer master may have given to its observer is not awaited.
    NoObserverMasterLease = "no_observer_master_lease",
    /// The tick after the leases is not awaited.
    NoTickAfterLeases = "no_tick_after_leases",
    /// The client is taken to give up when the missing members' service ends.
    NoRelianceOnMissing = "no_reliance_on_missing",
    /// A leader that has just started counts no server outside the member list.
    NoOutsidersAfterStart = "no_outsiders_after_start",
    /// The old leases are counted from the new leader's own last renewal, whatever its learners report.
    NoReportedRenewal = "no_reported_renewal",
    /// The old leases are counted from the renewals of fewer members than a majority.
    NoMajorityOfRenewals = "no_majority_of_renewals",
}

#[cfg(feature = "mutants")]
thread_local! {
    static CHOSEN: Cell<Option<Mutant>> = const { Cell::new(None) };
}

/// Whether this bug is put back. Always false without the feature `mutants`.
#[cfg(not(feature = "mutants"))]
#[inline(always)]
pub const fn on(_: Mutant) -> bool {
    false
}

/// Whether this bug is put back in the current thread.
#[cfg(feature = "mutants")]
pub fn on(mutant: Mutant) -> bool {
    CHOSEN.get() == Some(mutant)
}

/// The value of the first expression, unless one of the named bugs is put back: then that of its expression. Only one of
/// them is evaluated, and without the feature `mutants` only the first is left after compilation.
///
/// ```text
/// let upto = mutant!(committed.min(durable), AppliedAheadOfDisk => committed);
/// ```
#[macro_export]
macro_rules! mutant {
    ($correct:expr, $($mutant:ident => $broken:expr),+ $(,)?) => {
        $(if $crate::mutants::on($crate::mutants::Mutant::$mutant) { $broken } else)+ { $correct }
    };
}

/// Puts a bug back in the current thread, instead of the one chosen before; `None` puts none back.
#[cfg(feature = "mutants")]
pub fn choose(mutant: Option<Mutant>) {
    CHOSEN.set(mutant);
}

#[cfg(feature = "mutants")]
impl std::str::FromStr for Mutant {
    type Err = String;

    fn from_str(name: &str) -> Result<Mutant, String> {
        Mutant::ALL
            .iter()
            .copied()
            .find(|m| m.name() == name)
            .ok_or_else(|| format!("there is no mutant {name:?}"))
    }
}

//! The library's `zkctl::mutants`: a frozen view of the mutants that releases have exported.
//!
//! Add nothing here. A new mutant goes into `mutants.rs` only.

use crate::mutants;

macro_rules! released {
    ($($variant:ident,)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant {
            $($variant,)+
        }

        impl Mutant {
            #[cfg(feature = "mutants")]
            pub const ALL: &[Mutant] = &[$(Mutant::$variant),+];

            const fn internal(self) -> mutants::Mutant {
                match self { $(Mutant::$variant => mutants::Mutant::$variant),+ }
            }
        }
    };
}

#[cfg(feature = "mutants")]
impl Mutant {
    /// The name by which tests choose the bug.
    pub const fn name(self) -> &'static str {
        self.internal().name()
    }

    /// Where the bug comes from.
    pub const fn origin(self) -> &'static str {
        self.internal().origin()
    }
}

#[cfg(feature = "mutants")]
impl std::str::FromStr for Mutant {
    type Err = String;

    fn from_str(name: &str) -> Result<Mutant, String> {
        let found = Mutant::ALL.iter().find(|mutant| mutant.name() == name);
        found.copied().ok_or_else(|| format!("there is no mutant {name:?}"))
    }
}

/// Whether this bug is put back. Always false without the feature `mutants`.
#[cfg(not(feature = "mutants"))]
pub const fn on(mutant: Mutant) -> bool {
    mutants::on(mutant.internal())
}

/// Whether this bug is put back in the current thread.
#[cfg(feature = "mutants")]
pub fn on(mutant: Mutant) -> bool {
    mutants::on(mutant.internal())
}

/// Overwrites `value` if `mutant` is put back.
#[doc(hidden)]
pub fn replace<T>(mutant: Mutant, value: &mut T, broken: T) {
    if on(mutant) {
        *value = broken;
    }
}

released! {
    AckBeforeFsync,
    LeaderCountsUnsynced,
    AppliedAheadOfDisk,
    AppliedAheadOfDecision,
    MinorityDecides,
    ObserversCounted,
    LeaderWithoutQuorumStays,
    SyncWithoutQuorum,
    CounterWrapsIntoEpoch,
    MinorityIsQuorum,
    VoteIgnoresEpoch,
    ElectionBeforeDisk,
    WipedServerVotes,
    InitializeKept,
    FirstSnapshotEndsNew,
    AcceptedEpochNotWritten,
    PromiseCountedTwice,
    PromisesNotAwaited,
    WritesSubmittedAgain,
    InheritedSessionsExpire,
    SilentLearnersSessionsExpire,
    OutsidersSessionsExpire,
    RefusingMembersAreDown,
    CutOffLeaderKeepsClients,
    HeldOutputSent,
    PermitOutlivesLeader,
    HoldRestarts,
    HoldIgnoresTimeout,
    HeldAfterSyncLimit,
    HeldThroughSnapshot,
    ResubmittedToSameLeader,
    MovesNotRecorded,
    UnrecordedMovesIgnored,
    HeldWithoutAgreement,
    HeldBytesUnbounded,
    OvertakenWriteResubmitted,
    PausedFollowerLeaves,
    SlowMessageIsSilence,
    SilenceWithoutAgreement,
    TruncatedWithoutCopy,
    UnreachableCandidateStays,
    LateCreationAnswersResume,
    ExpiredResumeConfirmed,
    StaleRouteAccepted,
    AnnouncedMovesIgnored,
    CutOffSessionNotRenewed,
    RefusedUpgradeStays,
    ProposedGrowthIgnored,
    RequestBytesUnbounded,
    BeforeImagesUnbounded,
    PeersReadAheadOfDisk,
    OldVotersNotAsked,
    NewVotersNotAsked,
    LostReconfigKept,
    WeightsIgnored,
    ObserversInformedEarly,
    ObserversTouchesLost,
    NewLeaderAckedEarly,
    NewLeaderAcksNotAwaited,
    EpochBeforeHistory,
    DiffWithHole,
    WindowOverSnapHole,
    AheadLearnerGetsDiff,
    DivergedLearnerGetsDiff,
    LogReadOverSnapHole,
    DivergedLearnerGetsLog,
    SnapPointAheadOfTree,
    ForwardedAfterAck,
    CommitWhileSettlingLost,
    SnapNotInstalled,
    StaleIncomingEnd,
    TruncKeepsTree,
    LogNotSynced,
    SegmentNameNotSynced,
    SnapshotNotSynced,
    SnapshotNameNotSynced,
    EpochNotSynced,
    EpochNameNotSynced,
    FailedSyncRetried,
    DiskFailureIgnored,
    FailedCutIgnored,
    TruncOneTooMany,
    TruncOneTooFew,
    TruncKeepsNewerSnapshot,
    AppendAtStaleOffset,
    MarkOutlivesCut,
    MarkAheadOfDisk,
    PurgeDropsNeededLog,
    SpareNameReused,
    TornTailKept,
    CorruptionCutAsTorn,
    LogChecksumIgnored,
    SnapshotChecksumIgnored,
    RecoveredNotSynced,
    RecoveredNotWrittenAgain,
    EmptyTreeWithLogs,
    MissingBeginningIgnored,
    ErrorTxnNotReplayed,
    ReloadSweepsFiles,
    UsageNotCountedAfterLoad,
    SnapshotWithoutSessions,
    CloseKeepsEphemerals,
    FailedMultiHalfApplied,
    DeleteKeepsPzxid,
    ExpectedVersionIgnored,
    SequenceNameReused,
    ReadOvertakesWrite,
    AheadClientAccepted,
    ContainerWithChildRemoved,
    NewContainerRemoved,
    TtlFromCreation,
    ClosingSessionMayWrite,
    SessionExpiresEarly,
    TouchesNotRelayed,
    ExpiredSessionTakenUp,
    PasswordUnchecked,
    OneShotFiresTwice,
    ChildWatchMissesDelete,
    RemovedWatchStays,
    HiddenChangeTold,
    SetWatchesMissesChange,
    PermitBeforeAnswer,
    PermitOutlivesWrite,
    LatePermitAccepted,
    ReadOvertakesEvent,
    PermitOutlivesConnection,
    NotedWatchMissesChange,
    NotedWatchNotRemoved,
    WatchOfClosedClientKept,
    FrontTouchesLost,
    FrontKeepsIdentities,
}

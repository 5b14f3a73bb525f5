//! The hidden modules of the server half, and those that both halves use.

pub mod auth {
    pub use crate::compat::auth::{check_cost, may_hear, user_of};
    pub use zkctl_core::auth::{AuthRules, FixedAcl, digest_id, identities_of, masked, may_read};
    pub mod digest_md5 {
        pub use zkctl_core::auth::digest_md5::{
            Accounts, CLIENTS, Login, Refusal, Reply, SERVERS, Service, respond,
        };
    }
}

pub mod keyed_map {
    pub use zkctl_proto::keyed_map::KeyedMap;
}

pub mod limits {
    pub use crate::compat::limits::{
        ELECTION_SILENT_MAX, PEER_OUT_BYTES_PAUSE, ROOM_BYTES_MIN, ROOM_EVERY_MS, ROOM_HARD_BYTES,
        ROOM_HARD_SHARE, ROOM_SEGMENT_BLOCK, ROOM_SEGMENT_PART, ROOM_SOFT_SHARE, ROOM_YIELD_MS, SNAP_COUNT,
        SNAPSHOT_LOG_MAX,
    };
    pub use zkctl_proto::limits::{
        ACL_BYTES_MAX, ACL_ENTRIES_MAX, BUFFER_KEPT, CLIENT_BUFFER_EXPECTED, CLIENT_CONNECTIONS_PER_IP,
        CLIENT_EVENTS_BYTES_MAX, CLIENT_OUT_BYTES_MAX, CLIENT_OUTPUT_BYTES, COMMITTED_WINDOW_BYTES,
        COMMITTED_WINDOW_TXNS, DISK_SPACE_BYTES_MIN, DISK_SPACE_EVERY_MS, DISK_SPACE_HARD_BYTES,
        DISK_SPACE_HARD_SHARE, DISK_SPACE_SEGMENT_BLOCK, DISK_SPACE_SEGMENT_PART, DISK_SPACE_SOFT_SHARE,
        DISK_SPACE_YIELD_MS, ELECTION_ANSWER_MS, ELECTION_HELLO_MAX, ELECTION_HELLO_MS, ELECTION_LOGIN_MS,
        ELECTION_MESSAGE_MAX, ELECTION_UNLISTED_MAX, ELECTION_WITHOUT_HELLO_MAX, FRONT_ACL_COST_MAX,
        FRONT_ALONE_MS, FRONT_ANSWERS_MAX, FRONT_BYTES_MAX, FRONT_WATCH_BYTES_MAX, FRONTS_MAX,
        GLOBAL_OUTSTANDING, IDENTITIES_BYTES_MAX, JUTE_EXTRA, JUTE_MAX_BUFFER, LEARNERS_JOINING_MAX,
        LINK_WARNING_MS, LISTEN_BACKLOG, LOAD_RESERVE_ZNODES, LOG_DIFF_BYTES_MAX, LOG_PREALLOC_BYTES,
        LOG_WRITE_LARGE, MULTI_READ_BYTES_MAX, NOTIFICATION_MS, PEER_MESSAGE_BYTES_MIN, PEER_OUT_BYTES_MAX,
        PREALLOCATE_AFTER_MS, QUORUM_HELLO_MS, READ_ACL_COST_MAX, RECORD_BYTES_MAX, SESSIONLESS_MS,
        SNAP_AHEAD_BYTES, SNAPSHOT_LOG_MIN, SNAPSHOT_SLICE, TLS_HANDSHAKE_MS, TURN_WORK, TXN_BYTES_MAX,
    };
}

pub mod mutants {
    pub use zkctl_proto::released_mutants::{Mutant, on, replace};
}

pub mod pipeline {
    pub use crate::compat::pipeline::Reads;
    pub use zkctl_core::pipeline::{
        AddWatch, After, AnsweredRequest, Prepare, ReadRequest, WriteRequest, answer, is_plain_read,
    };
    pub mod prepare {
        pub use zkctl_core::pipeline::prepare::{Prepare, WriteRequest};
    }
    pub mod read {
        pub use zkctl_core::pipeline::Reads;
        pub use zkctl_core::pipeline::read::{AddWatch, ReadRequest, is_plain_read};
    }
    pub mod reply {
        pub use zkctl_core::pipeline::reply::{After, AnsweredRequest, answer};
    }
}

pub mod prng {
    pub use zkctl_proto::prng::Prng;
}

pub mod server {
    pub use crate::compat::server::PeerAddress;
    pub use zkctl_core::server::{
        Action, AuditLine, ConfFacts, Event, ExpirySettings, Front, FrontClient, FrontOutput, GssAction,
        GssEvent, GssOutcome, Intake, KerberosRoles, Level, Listing, Load, LoadSample, LoadSamples, OrderId,
        Party, PeerLogins, PeerPort, PeerPrincipals, Permit, ProcessFacts, RareWarning, Server, ServerParts,
        Settings, SharedEvents, Stats, VERSION, closed_text, not_logged,
    };
}

pub mod session {
    pub use zkctl_core::session::{SessionTable, SessionTracker, Touches};
    pub mod password {
        pub use crate::compat::session::{is_right, of};
        pub use zkctl_core::session::password::{Passwords, SessionIds, of_original};
    }
}

pub mod storage {
    pub use crate::compat::format::snapshot_name;
    pub use crate::compat::storage::RoomMarks;
    pub use zkctl_core::storage::{
        ApplyPart, Batch, BatchDone, Dir, Disk, DiskError, DiskOp, DiskSpaceMarks, DurableMark, End, FileRef,
        Found, Lane, LogAmount, LogItem, LogPart, LogPosition, LogReader, OldFiles, Part, ReadPart, Record,
        Recovered, RecoveryError, RecoveryOptions, Rest, Segment, SnapshotName, SnapshotSink, Space, Spaces,
        Storage, StorageEvent, StorageOptions, TEMPORARY, execute, initialise, is_left_by_apache, log_name,
        parse_name, read_all, recover, recover_repairable, write_zeros,
    };
}

pub mod tls {
    pub use zkctl_security::{
        ReadFile, Revocations, RevokedNames, Secrets, allows_intermediates, certificates, check_chain,
        check_identity, check_identity_allowing, check_names, explain, explain_io, issuer,
        member_name_problem, pem_certificates, plain_pem, revoked_lines, revoked_names, subject, validity,
    };
}

pub mod tree {
    pub use crate::compat::tree::{Border, is_hidden};
    pub use zkctl_core::tree::{
        CONTAINER_OWNER, CursorId, DigestCheck, EphemeralPlace, ExceededLimit, ExpiryRule, ExtendedTypes,
        ImagePoint, LoadError, Loader, Outcome, OwnerKind, Progress, Search, SubOutcome, TTL_MAX_MS, Tree,
        TreeOptions, Trigger, WatchMode, WatchTable, WatcherType, Znode, client_stat, content_crc,
        is_outside_digest, node_digest,
    };
    pub mod path {
        pub use crate::compat::tree::is_special;
        pub use zkctl_core::tree::path::{
            CONFIG, QUOTA, ZOOKEEPER, is_undeletable, is_valid, push_sequence, split, watched_parent,
        };
    }
    pub mod shared {
        pub use zkctl_core::tree::shared::{Generation, Reader, Shared};
    }
    pub mod watch {
        pub use zkctl_core::tree::watch::{WatchMode, WatchTable, WatcherType};
    }
}

pub mod zab {
    pub use crate::compat::zab::{Room, Trust};
    pub use zkctl_core::zab::{
        Action, Appointment, Config, DatabaseState, DiskSpace, Gap, History, Input, LearnerPort, Majority,
        MemberLists, Members, MembersDiffer, Message, Proposal, Recovered, Reloaded, Service, SyncPlan,
        Ticket, Zab, plan, reconfigured,
    };
}

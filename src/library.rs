//! The library, item by item. What is `pub` in a member crate and not listed here may change freely.

pub mod client {
    //! An async ZooKeeper client. Start with [`Client`].
    pub use zkctl_client::{
        AclItem, Client, ClientError, CreateMode, ErrorCode, Event, Events, Link, MultiError, NewZnode, Op,
        OpResult, Options, ReconfigRequest, Sasl, ServerList, Stat, Tls, WatchKind, WatchMode, WordError,
        four_letter_word, mismatch, takes_only_tls,
    };

    pub mod sasl {
        //! SASL authentication, for [`Client::connect_as`](super::Client::connect_as) and [`Client::open_as`](super::Client::open_as).
        //!
        //! ```no_run
        //! # async fn example() -> Result<(), zkctl::client::ClientError> {
        //! use zkctl::client::{Client, Options, sasl};
        //!
        //! let anna = sasl::digest_md5("anna", "her password");
        //! let client = Client::connect_as(vec![("localhost".into(), 2181)], Options::default(), Some(anna)).await?;
        //! println!("{:?}", client.who_am_i().await?);
        //! # Ok(()) }
        //! ```
        pub use crate::sasl::{digest_md5, kerberos};
    }

    pub mod bench {
        //! A load generator: many sessions in one thread. Requests are encoded once and then copied, to save CPU time.
        pub use zkctl_client::bench::{
            BenchError, BenchOptions, BenchReport, Latency, Length, Mix, Opening, ServerUsage, run,
            thread_seconds,
        };

        pub mod scaling {
            //! `zkctl bench --scaling`: measures the gain of I/O threads (`zkctl.fronts`) on this machine.
            //!
            //! It starts servers with more and more of them and puts each under the same load, both by running the current binary, which must be
            //! zkctl. With too few cores to show a gain in throughput, the CPU time of the main loop shows the limit: no I/O thread can take it over.
            pub use zkctl_client::bench::scaling::{HEAD, Row, Scaling, run};
        }
    }
}

pub mod config {
    //! Reads zoo.cfg and the dynamic configuration file into typed values, and checks them. Start with [`Draft`].
    //!
    //! Deliberately absent: reading files (callers pass their texts), resolving host names, and writing zoo.cfg.
    pub use zkctl_proto::config::{
        ALLOW_WEAK_CERTIFICATES, Autopurge, CIPHERS, ClientAddress, ClientAuth, ConfigErrors,
        ContainerSettings, DEFAULTS, Defaults, DigestAlgorithm, Draft, DynamicFile, Entry, FOUR_LETTER_WORDS,
        Groups, HostPort, Jaas, JaasSection, KerberosLogin, KerberosSettings, KeyedSessions, Logins, Member,
        MemberList, MultiReadLimits, MyId, NameMapping, Observation, PeerAddress, PeerLoginSettings,
        Principal, Problem, Properties, Role, SESSION_KEY_MIN, ServerConfig, SessionThrottle, Store,
        StoreKind, SyncsMax, Throttles, Tls, TlsSettings, TlsVersion, Whitelist, ZkctlSettings, bytes_like,
        escaped, is_loopback, is_quorum, is_secret, my_id_from_text, names_members, nearest, text_of,
        version_of_file_name, weights_of, without,
    };

    pub mod lint {
        //! Checks the zoo.cfg files of several servers, each by itself and all together as one ensemble.
        //!
        //! Deliberately absent: reading the files, and checks that need access to a host.
        pub use zkctl_proto::config::lint::{LintInput, LintReport, lint, lint_with};
    }
}

pub mod format {
    //! Formats of txn logs, snapshots and backups.

    pub mod backup {
        //! The manifest of a backup.
        pub use zkctl_ops::features::backup::manifest::{FileSum, Manifest, VERSION};
        pub use zkctl_proto::format::contents::{Contents, Digest};
    }

    pub mod compressed {
        //! Compressed snapshots (`snapshot.compression.method`), as Apache ZooKeeper writes them: a gzip file, or the format of
        //! snappy-java.
        //!
        //! Inside is an ordinary snapshot. Each part is compressed by itself, so that the disk's thread can do it without any state.
        pub use zkctl_proto::format::compressed::{Compression, Compressor, Expander};
    }

    pub mod contents {
        //! Summary of a database, which the server's half computes and the operator's half records in a backup.
        pub use zkctl_proto::format::contents::{Contents, Digest, ReadError};
    }

    pub mod files {
        //! Names of the files in a data directory, and which of them a purge deletes.
        pub use zkctl_proto::format::files::{
            MEMBERS, RESTORING, RETAIN_MIN, SnapshotName, UNTRUSTED, all, files_to_purge, log_name, parse,
        };
    }

    pub mod snapshot {
        //! The snapshot format.
        //!
        //! A snapshot file consists of:
        //! - a header;
        //! - the body: sessions, the ACL table, the znodes (parents first), and the path `"/"` as the end mark;
        //! - a seal: the checksum of all bytes before it, and `"/"`;
        //! - two optional sections, each followed by a seal: the tree's digest, and the last processed zxid.
        //!
        //! A SNAP transfer carries only the body. The checksum is one Adler-32 over the whole file; it is not reset after a
        //! seal. Deliberately absent: compression (`compressed`), file names, the tree.
        pub use zkctl_proto::format::snapshot::{
            END_MARK, END_PATH, HEADER_LEN, MAGIC, NodeRecord, OPEN_ACL_ID, SnapshotError, StoredStat,
            TAIL_MAX, Tail, VERSION, Verifier, Writer, is_complete, read_acl, read_count, read_session,
            write_acl, write_session,
        };
    }

    pub mod txn_log {
        //! The txn log format: file header, records with checksums, and why a log's records end where they end.
        //!
        //! A log file consists of a header, records, and zeros up to its preallocated length. A record consists of the Adler-32
        //! of its body (long), the body's length (int), the body, and the byte `B`.
        //!
        //! Deliberately absent: which corruption may be cut off (`storage` knows how far the log was durable), and the format of
        //! the body (`wire::txn`).
        pub use zkctl_proto::format::txn_log::{
            End, EndKind, Follows, HEADER_LEN, MAGIC, RECORD_END, RECORD_OVERHEAD, Records, Step, VERSION,
            find_record, is_zero, read_header, step, write_header, write_record,
        };
    }
}

pub mod ids {
    //! Ids of servers, sessions, connections and links, each as a type of its own.
    pub use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
}

pub mod jute {
    //! Jute, ZooKeeper's serialisation: big-endian integers, byte strings with their length, vectors with their count.
    //!
    //! Input is read without copying it. `Error::Short` means that the bytes so far are valid but incomplete: a reader of a
    //! stream then waits for more bytes, any other reader refuses the input. Deliberately absent: frames (`wire::frame`)
    //! and records (`wire`).
    pub use zkctl_proto::jute::{
        Error, Reader, Strings, put_bool, put_buffer, put_buffer_or_null, put_i32, put_i64, put_null,
        put_string, put_strings, put_u8, put_vec_len,
    };
}

pub mod runtime {
    //! Runs a ZooKeeper server: its sockets, files, threads and clocks. All decisions are made in `zkctl-core`.
    //!
    //! [`serve`] runs a server in this process. [`Database`] reads files on which no server runs.
    pub use zkctl_runtime::{Database, Record, ServeFailure, ServeOptions, Until, serve};

    pub mod exit_code {
        //! Exit codes of `zkctl serve`. Those below 64 are the same as in Apache ZooKeeper.
        pub use zkctl_runtime::exit_code::{
            CLIENT_PORT, CONFIG, DAMAGED, DATA_DIR, ERROR, IN_USE, PEER_PORT,
        };
    }
}

pub mod time {
    //! Points in time as values. Only the runtime and the simulator read a clock.
    pub use zkctl_proto::time::{Millis, Now, WallMillis, build_date, java_date, rfc3339};
}

pub mod tools {
    //! Readers of snapshot files, txn log files and backup archives; purging; the load generator.

    pub mod archive {
        //! The archive of a backup: a gzipped tar file that can be opened without zkctl. Its one directory holds `backup.json` and a
        //! `version-2` from which a server can start.
        pub use zkctl_ops::features::backup::archive::{ArchiveError, pack, unpack};
    }

    #[doc(inline)]
    pub use super::client::bench;

    pub mod purge {
        //! `zkctl purge`: deletes old snapshots, and the logs that none of the kept snapshots needs. The rule is the same as
        //! for a server's own purging. A server may run on the same directories meanwhile.
        //!
        //! Files are never deleted by age: that could delete logs that a snapshot needs.
        pub use zkctl_ops::features::files::purge::{PurgeError, find, remove};
    }

    pub mod snapshot_file {
        //! Inspects and compares snapshots that are in memory, including those of Apache ZooKeeper, without building the server's tree.
        //!
        //! The caller decompresses them.
        pub use zkctl_ops::features::files::snapshot_file::{Difference, Size, Snapshot, differences, read};
    }

    pub mod txn_log_file {
        //! `zkctl txnlog`: reads and verifies a txn log file, and truncates a corrupt one.
        //!
        //! A server that can resynchronize from other servers needs no repair: it recovers by itself.
        pub use zkctl_ops::features::files::txn_log_file::{
            RepairError, Repaired, damage, describe_header, read, repair,
        };
    }
}

pub mod wire {
    //! Packets of the client and peer protocols, and the texts of four-letter words.

    pub mod acl {
        //! ACL lists in the encoding that requests, txns and snapshots share. They are read in place.
        //!
        //! Two lists are equal if their encoded bytes are equal, as in Apache ZooKeeper. Schemes and ids are bytes, not strings:
        //! files may hold ones that are not UTF-8. Deliberately absent: checking permissions (`auth`).
        pub use zkctl_proto::wire::acl::{AclBuf, AclEntries, AclEntry, AclList, put_entry};

        pub mod perms {
            //! Permission bits.
            pub use zkctl_proto::wire::acl::perms::{ADMIN, ALL, CREATE, DELETE, READ, WRITE};
        }
    }

    pub mod connect {
        //! The session handshake: the first frame of a client, and the server's answer.
        //!
        //! Clients before 3.4 do not know the last field, `readOnly`. If the request lacks it, the response must lack it too
        //! (ZOOKEEPER-4814). Deliberately absent: opening the session.
        pub use zkctl_proto::wire::connect::{ConnectRequest, ConnectResponse, PASSWORD_LEN};
    }

    pub mod errcode {
        //! Error codes of replies and error txns (`KeeperException.Code`).
        pub use zkctl_proto::wire::errcode::ErrorCode;
    }

    pub mod frame {
        //! Length-prefixed frames.
        pub use zkctl_proto::wire::frame::{OpenFrame, begin, next};
    }

    pub mod measure {
        //! A server's metrics, as the answer to `mntr` and in Prometheus's format, with Apache ZooKeeper's names and types.
        pub use zkctl_proto::wire::measure::{
            KeyedMeasure, Measure, PROMETHEUS_TYPE, SHARES, Summary, Value, keyed_mntr, keyed_prometheus,
            mntr, prometheus, samples,
        };
    }

    pub mod opcode {
        //! Operation codes. Client requests and txns use the same numbers.
        pub use zkctl_proto::wire::opcode::OpCode;

        pub mod xid {
            //! Values of xid that are reserved for certain messages.
            pub use zkctl_proto::wire::opcode::xid::{AUTH, NOTIFICATION, PING, SET_WATCHES};
        }
    }

    pub mod order {
        //! Admin commands on the control socket in a server's `run` directory: one line, and one line in answer.
        //!
        //! The socket needs no password: only the server's user and root can use it.
        pub use zkctl_proto::wire::order::{
            LINE_MAX, Order, Outcome, SOCKET, answer, members_changed, members_version, outcome, socket_in,
            socket_through,
        };
    }

    pub mod peer_login {
        //! Packets of quorum authentication (`quorum.auth.enableSasl`). On the quorum port they come before all others, on the
        //! election port after the hello.
        pub use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};
    }

    pub mod quorum {
        //! Packets on the quorum port, between the leader and its learners, and some of their bodies.
        //!
        //! Packets have no length prefix. `decode` tries to read one from the bytes received so far, and returns
        //! `Error::Short` if more bytes are needed. Deliberately absent: what a packet means (`zab`).
        pub use zkctl_proto::wire::quorum::{
            AuthInfo, LearnerInfo, PROTOCOL_VERSION, QuorumPacket, SNAP_SIGNATURE, ZKCTL_MARK, decode,
            decode_auth, encode, encode_auth,
        };

        pub mod kind {
            //! Packet types by their number on the wire. L is the leader, F a follower, O an observer; `L->` is sent to followers
            //! and observers, `->L` by both.
            pub use zkctl_proto::wire::quorum::kind::{
                ACK, ACK_EPOCH, COMMIT, COMMIT_AND_ACTIVATE, DIFF, FOLLOWER_INFO, HAND_OVER, INFORM,
                INFORM_AND_ACTIVATE, LEADER_INFO, NEW_LEADER, OBSERVER_INFO, PING, PROPOSAL, REQUEST,
                REVALIDATE, SNAP, SYNC, TRUNC, UP_TO_DATE,
            };
        }
    }

    pub mod quota {
        //! The text of the znodes that hold quotas: `zookeeper_limits` and `zookeeper_stats` below `/zookeeper/quota/PATH`.
        pub use zkctl_proto::wire::quota::{LIMITS, Limit, Quota, ROOT, USAGE};
    }

    pub mod reply {
        //! What servers send to clients: reply headers, stats, watch events.
        //!
        //! Replies are appended to a connection's buffer. Length and header come first but are known last: `ReplyFrame` leaves
        //! room for them and fills them in at the end. Deliberately absent: the bodies of the replies (`pipeline::reply`).
        pub use zkctl_proto::wire::reply::{
            EventKind, REPLY_HEADER_LEN, ReplyFrame, ReplyHeader, STATE_CONNECTED, Stat, WatcherEvent,
            put_event, put_header_only, put_multi_end, put_multi_header,
        };
    }

    pub mod request {
        //! Client requests: the header, and a type for the body of each operation.
        //!
        //! Servers use `decode`, which reads a body without copying it; clients use `encode`. Bytes after a body are ignored,
        //! as in Apache ZooKeeper. Deliberately absent: checking paths, flags and versions (`pipeline`).
        pub use zkctl_proto::wire::request::{
            AuthPacket, CreateRequest, MultiOp, MultiOps, PathIntRequest, ReconfigRequest, RequestHeader,
            SetAclRequest, SetDataRequest, SetWatches, WatchedRequest, decode_create_session, decode_path,
            decode_path_or_null, path_of,
        };
    }

    pub mod txn {
        //! Txns as logs, proposals and INFORMs hold them: the header, the change, and the digest of the tree after it.
        //!
        //! Txns are decoded without copying. Those of older servers are accepted: without a digest, a closeSession without
        //! paths, a create without the parent's cversion. Deliberately absent: applying a txn (`tree`), and the checksums of
        //! log records (`format::txn_log`).
        pub use zkctl_proto::wire::txn::{
            CreateKind, CreateTxn, DIGEST_VERSION, MultiTxn, Txn, TxnDigest, TxnHeader, TxnRecord,
        };
    }

    pub mod vote {
        //! Messages on the election port: the first one of a link (the hello), and notifications, which carry votes.
        //!
        //! Deliberately absent: comparing and counting votes (`zab::election`).
        pub use zkctl_proto::wire::vote::{
            HELLO_V1, HELLO_V2, Hello, NOTIFICATION_VERSION, Notification, PeerState, next_message,
        };
    }

    pub mod words {
        //! Four-letter words: recognising them, and writing their answers in Apache ZooKeeper's format.
        //!
        //! The answer to `srvr` can also be parsed (`report`): this is how the operator's commands learn a server's state.
        //! Deliberately absent: collecting the data for the answers.
        pub use zkctl_proto::wire::words::{
            ALL, ClientLine, ConfReport, IMOK, Latency, Mode, NOT_SERVING, QuorumConf, ReportError,
            ServerReport, SessionPart, Word, envi, is_unfinished, isro, recognise, refusal,
        };
    }
}

pub mod zxid {
    //! Transaction ids (zxids): the epoch in the high 32 bits, a counter in the low ones.
    //!
    //! A counter that is used up never overflows into the epoch (ZOOKEEPER-1277).
    pub use zkctl_proto::zxid::{Epoch, Zxid};
}

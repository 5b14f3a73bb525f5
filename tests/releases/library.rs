//! The names that the last release's rustdoc shows. This file compiles only while each is there, under the same path.

#![allow(unused_imports, reason = "importing a name is the check")]

macro_rules! names {
    ($($module:ident)::+: $($name:ident)+) => {
        const _: () = {
            use zkctl::$($module)::+::{$($name),+};
        };
    };
}

names!(client: AclItem Client ClientError CreateMode ErrorCode Event Events Link MultiError NewZnode Op
    OpResult Options ReconfigRequest Sasl ServerList Stat Tls WatchKind WatchMode WordError four_letter_word
    mismatch takes_only_tls);
names!(client::sasl: digest_md5 kerberos);
names!(client::bench: BenchError BenchOptions BenchReport Latency Length Mix Opening ServerUsage run
    thread_seconds);
names!(client::bench::scaling: HEAD Row Scaling run);
names!(config: ALLOW_WEAK_CERTIFICATES Autopurge CIPHERS ClientAddress ClientAuth ConfigErrors
    ContainerSettings DEFAULTS Defaults DigestAlgorithm Draft DynamicFile Entry FOUR_LETTER_WORDS Groups
    HostPort Jaas JaasSection KerberosLogin KerberosSettings KeyedSessions Logins Member MemberList MyId
    NameMapping Observation PeerAddress PeerLoginSettings Principal Problem Properties Role SESSION_KEY_MIN
    ServerConfig SessionThrottle Store StoreKind SyncsMax Throttles Tls TlsSettings TlsVersion Whitelist
    ZkctlSettings bytes_like escaped is_loopback is_quorum is_secret my_id_from_text names_members nearest
    text_of version_of_file_name weights_of without);
names!(config::lint: LintInput LintReport lint lint_with);
names!(format::backup: FileSum Manifest VERSION Contents Digest);
names!(format::compressed: Compression Compressor Expander);
names!(format::contents: Contents Digest);
names!(format::files: MEMBERS RESTORING RETAIN_MIN SnapshotName UNTRUSTED all files_to_purge log_name parse);
names!(format::snapshot: END_MARK END_PATH HEADER_LEN MAGIC NodeRecord OPEN_ACL_ID SnapshotError StoredStat
    TAIL_MAX Tail VERSION Verifier Writer is_complete read_acl read_count read_session write_acl
    write_session);
names!(format::txn_log: End EndKind Follows HEADER_LEN MAGIC RECORD_END RECORD_OVERHEAD Records Step VERSION
    find_record is_zero read_header step write_header write_record);
names!(ids: ConnId LinkId SessionId Sid);
names!(jute: Error Reader Strings put_bool put_buffer put_buffer_or_null put_i32 put_i64 put_null put_string
    put_strings put_u8 put_vec_len);
names!(runtime: Database Record ServeFailure ServeOptions Until serve);
names!(runtime::exit_code: CLIENT_PORT CONFIG DAMAGED DATA_DIR ERROR IN_USE PEER_PORT);
names!(time: Millis Now WallMillis build_date java_date rfc3339);
names!(tools::archive: ArchiveError pack unpack);
names!(tools::bench: BenchError BenchOptions BenchReport Latency Length Mix Opening ServerUsage run
    thread_seconds);
names!(tools::bench::scaling: HEAD Row Scaling run);
names!(tools::purge: PurgeError find remove);
names!(tools::snapshot_file: Difference Size Snapshot differences read);
names!(tools::txn_log_file: RepairError Repaired damage describe_header read repair);
names!(wire::acl: AclBuf AclEntries AclEntry AclList put_entry);
names!(wire::acl::perms: ADMIN ALL CREATE DELETE READ WRITE);
names!(wire::connect: ConnectRequest ConnectResponse PASSWORD_LEN);
names!(wire::errcode: ErrorCode);
names!(wire::frame: OpenFrame begin next);
names!(wire::measure: KeyedMeasure Measure PROMETHEUS_TYPE SHARES Summary Value keyed_mntr keyed_prometheus
    mntr prometheus samples);
names!(wire::opcode: OpCode);
names!(wire::opcode::xid: AUTH NOTIFICATION PING SET_WATCHES);
names!(wire::order: LINE_MAX Order Outcome SOCKET answer members_changed members_version outcome socket_in
    socket_through);
names!(wire::peer_login: PeerLoginPacket Progress);
names!(wire::quorum: AuthInfo LearnerInfo PROTOCOL_VERSION QuorumPacket SNAP_SIGNATURE ZKCTL_MARK decode
    decode_auth encode encode_auth);
names!(wire::quorum::kind: ACK ACK_EPOCH COMMIT COMMIT_AND_ACTIVATE DIFF FOLLOWER_INFO HAND_OVER INFORM
    INFORM_AND_ACTIVATE LEADER_INFO NEW_LEADER OBSERVER_INFO PING PROPOSAL REQUEST REVALIDATE SNAP SYNC TRUNC
    UP_TO_DATE);
names!(wire::quota: LIMITS Limit Quota ROOT USAGE);
names!(wire::reply: EventKind REPLY_HEADER_LEN ReplyFrame ReplyHeader STATE_CONNECTED Stat WatcherEvent
    put_event put_header_only put_multi_end put_multi_header);
names!(wire::request: AuthPacket CreateRequest MultiOp MultiOps PathIntRequest ReconfigRequest RequestHeader
    SetAclRequest SetDataRequest SetWatches WatchedRequest decode_create_session decode_path
    decode_path_or_null path_of);
names!(wire::txn: CreateKind CreateTxn DIGEST_VERSION MultiTxn Txn TxnDigest TxnHeader TxnRecord);
names!(wire::vote: HELLO_V1 HELLO_V2 Hello NOTIFICATION_VERSION Notification PeerState next_message);
names!(wire::words: ALL ClientLine ConfReport IMOK Latency Mode NOT_SERVING QuorumConf ReportError
    ServerReport SessionPart Word envi is_unfinished isro recognise refusal);
names!(zxid: Epoch Zxid);

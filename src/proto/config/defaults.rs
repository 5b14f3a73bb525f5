//! Tables: the default of each setting, and which keys zkctl uses, ignores or does not support yet.
//!
//! Bounds that zoo.cfg does not set are in `limits`.

use super::nearest::nearest;
use super::server::{ContainerSettings, SyncsMax};
use crate::limits;

/// Values of settings that are not in zoo.cfg.
pub struct Defaults {
    pub tick_ms: u32,
    /// `initLimit` of a standalone server in ticks. An ensemble must set it.
    pub init_limit: u32,
    /// `syncLimit` of a standalone server in ticks. An ensemble must set it.
    pub sync_limit: u32,
    /// `minSessionTimeout` in ticks.
    pub min_session_ticks: u32,
    /// `maxSessionTimeout` in ticks.
    pub max_session_ticks: u32,
    pub max_client_cnxns: u32,
    /// `autopurge.snapRetainCount`. Lower values are raised to this one.
    pub snap_retain_count: u32,
    /// `snapSizeLimitInKb`.
    pub snap_size_limit_kb: i64,
    /// `txnLogSizeLimitInKb`; -1 means no limit.
    pub txn_log_size_limit_kb: i64,
    pub prealloc_kb: u64,
    pub fsync_warning_ms: u64,
    pub jute_max_buffer: u32,
    pub global_outstanding: u32,
    pub cnx_timeout_ms: u32,
    /// `leader.maxConcurrentSnapSyncs` and `leader.maxConcurrentDiffSyncs`.
    pub syncs_max: SyncsMax,
    /// `multiAddress.reachabilityCheckTimeoutMs`.
    pub multi_address_ms: u32,
    /// `znode.container.*`.
    pub containers: ContainerSettings,
    pub sessionless_ms: u64,
}

pub const DEFAULTS: Defaults = Defaults {
    tick_ms: 3000,
    init_limit: 10,
    sync_limit: 5,
    min_session_ticks: 2,
    max_session_ticks: 20,
    max_client_cnxns: limits::CLIENT_CONNECTIONS_PER_IP as u32,
    snap_retain_count: 3,
    snap_size_limit_kb: 4_194_304,
    txn_log_size_limit_kb: -1,
    prealloc_kb: limits::LOG_PREALLOC_BYTES >> 10,
    fsync_warning_ms: 1000,
    jute_max_buffer: limits::JUTE_MAX_BUFFER as u32,
    global_outstanding: limits::GLOBAL_OUTSTANDING as u32,
    cnx_timeout_ms: 5000,
    syncs_max: SyncsMax { snap: 10, diff: 100 },
    multi_address_ms: 1000,
    containers: ContainerSettings { check_ms: 60_000, max_per_minute: 10_000, never_used_ms: 0 },
    sessionless_ms: limits::SESSIONLESS_MS,
};

/// All four-letter words that any version has known. Other words in a whitelist are typing errors.
pub const FOUR_LETTER_WORDS: &[&str] = &[
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "hash", "isro", "kill", "lead", "mntr", "reqs",
    "ruok", "srst", "srvr", "stat", "stmk", "wchc", "wchp", "wchs",
];

/// Keys that have an effect in zkctl. One of them is suggested when an unknown key resembles it.
pub(super) const KNOWN: &[&str] = &[
    "4lw.commands.whitelist",
    "DigestAuthenticationProvider.digestAlg",
    "DigestAuthenticationProvider.enabled",
    "DigestAuthenticationProvider.superDigest",
    "SASLAuthenticationProvider.superPassword",
    "X509AuthenticationProvider.superUser",
    "admin.commandURL",
    "admin.enableServer",
    "admin.forceHttps",
    "admin.needClientAuth",
    "admin.portUnification",
    "admin.serverAddress",
    "admin.serverPort",
    "allowSaslFailedClients",
    "audit.enable",
    "autopurge.purgeInterval",
    "autopurge.snapRetainCount",
    "client.certReload",
    "client.portUnification",
    "clientPort",
    "clientPortAddress",
    "clientPortListenBacklog",
    "clientTcpKeepAlive",
    "closeSessionTxn.enabled",
    "cnxTimeout",
    "connectToLearnerMasterLimit",
    "connection_throttle_decrease_ratio",
    "connection_throttle_drop_decrease",
    "connection_throttle_drop_increase",
    "connection_throttle_fill_count",
    "connection_throttle_fill_time",
    "connection_throttle_freeze_time",
    "connection_throttle_global_session_weight",
    "connection_throttle_local_session_weight",
    "connection_throttle_renew_session_weight",
    "connection_throttle_tokens",
    "connection_throttle_weight_enabled",
    "dataDir",
    "dataLogDir",
    "datadir.autocreate",
    "db.autocreate",
    "digest.enabled",
    "dynamicConfigFile",
    "electionAlg",
    "electionPortBindRetry",
    "emulate353TTLNodes",
    "enforce.auth.enabled",
    "enforce.auth.schemes",
    "enforceQuota",
    "ensembleAuthName",
    "extendedTypesEnabled",
    "forceSync",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "initLimit",
    "jaasLoginRenew",
    "java.security.auth.login.config",
    "java.security.krb5.conf",
    "java.security.krb5.realm",
    "jute.maxbuffer",
    "jute.maxbuffer.extrasize",
    "kerberos.canonicalizeHostNames",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "largeRequestMaxBytes",
    "largeRequestThreshold",
    "leader.maxConcurrentDiffSyncs",
    "leader.maxConcurrentSnapSyncs",
    "leaderServes",
    "letAnySaslUserDoX",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "metricsProvider.className",
    "metricsProvider.exportJvmInfo",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "minSessionTimeout",
    "multiAddress.enabled",
    "multiAddress.reachabilityCheckTimeoutMs",
    "multiRead.maxOps",
    "multiRead.maxResponseBytes",
    "nio.sessionlessCnxnTimeout",
    "observerMasterPort",
    "oraclePath",
    "peerType",
    "portUnification",
    "preAllocSize",
    "quorum.auth.enableSasl",
    "quorum.auth.kerberos.servicePrincipal",
    "quorum.auth.learner.saslLoginContext",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.server.saslLoginContext",
    "quorum.auth.serverRequireSasl",
    "quorumListenOnAllIPs",
    "readonlymode.enabled",
    "reconfigEnabled",
    "request_throttle_max_requests",
    "requireKerberosConfig",
    "sasl.serverconfig",
    "secureClientPort",
    "secureClientPortAddress",
    "security.auth_to_local",
    "sessionRequireClientSASLAuth",
    "skipACL",
    "snapCount",
    "snapSizeLimitInKb",
    "snapshot.compression.method",
    "snapshot.trust.empty",
    "snapshotSizeFactor",
    "ssl.ciphersuites",
    "ssl.client.keyStore.location",
    "ssl.client.keyStore.password",
    "ssl.client.keyStore.passwordPath",
    "ssl.client.keyStore.type",
    "ssl.clientAuth",
    "ssl.clientHostnameVerification",
    "ssl.context.supplier.class",
    "ssl.crl",
    "ssl.enabledProtocols",
    "ssl.handshakeDetectionTimeoutMillis",
    "ssl.hostnameVerification",
    "ssl.keyStore.location",
    "ssl.keyStore.password",
    "ssl.keyStore.passwordPath",
    "ssl.keyStore.type",
    "ssl.ocsp",
    "ssl.protocol",
    "ssl.quorum.ciphersuites",
    "ssl.quorum.client.keyStore.location",
    "ssl.quorum.client.keyStore.password",
    "ssl.quorum.client.keyStore.passwordPath",
    "ssl.quorum.client.keyStore.type",
    "ssl.quorum.clientAuth",
    "ssl.quorum.clientHostnameVerification",
    "ssl.quorum.context.supplier.class",
    "ssl.quorum.crl",
    "ssl.quorum.enabledProtocols",
    "ssl.quorum.handshakeDetectionTimeoutMillis",
    "ssl.quorum.hostnameVerification",
    "ssl.quorum.keyStore.location",
    "ssl.quorum.keyStore.password",
    "ssl.quorum.keyStore.passwordPath",
    "ssl.quorum.keyStore.type",
    "ssl.quorum.ocsp",
    "ssl.quorum.protocol",
    "ssl.quorum.server.trustStore.location",
    "ssl.quorum.server.trustStore.password",
    "ssl.quorum.server.trustStore.passwordPath",
    "ssl.quorum.server.trustStore.type",
    "ssl.quorum.trustStore.location",
    "ssl.quorum.trustStore.password",
    "ssl.quorum.trustStore.passwordPath",
    "ssl.quorum.trustStore.type",
    "ssl.server.trustStore.location",
    "ssl.server.trustStore.password",
    "ssl.server.trustStore.passwordPath",
    "ssl.server.trustStore.type",
    "ssl.trustStore.location",
    "ssl.trustStore.password",
    "ssl.trustStore.passwordPath",
    "ssl.trustStore.type",
    "sslQuorum",
    "sslQuorumReloadCertFiles",
    "standaloneEnabled",
    "superUser",
    "syncEnabled",
    "syncLimit",
    "tcpKeepAlive",
    "throttled_op_wait_time",
    "tickTime",
    "txnLogSizeLimitInKb",
    "zkctl.admin.webUi",
    "zkctl.admitUnlistedServers",
    "zkctl.clientOutputMb",
    "zkctl.disk.hardMb",
    "zkctl.disk.softMb",
    "zkctl.dualStackLoopback",
    "zkctl.election.holdMs",
    "zkctl.fronts",
    "zkctl.keeperExtensions",
    "zkctl.kerberos.allowDigest",
    "zkctl.kerberos.peerRealms",
    "zkctl.kerberos.peerServices",
    "zkctl.leader.silenceMs",
    "zkctl.metrics.namespaces",
    "zkctl.session.key",
    "zkctl.session.keyFile",
    "zkctl.session.keyFrom",
    "zkctl.session.keyOptional",
    "zkctl.slowOperationMs",
    "zkctl.ssl.allowWeakCertificates",
    "zkctl.ssl.crlFiles",
    "zkctl.ssl.quorum.crlFiles",
    "zkctl.treeLimitMb",
    "znode.container.checkIntervalMs",
    "znode.container.maxNeverUsedIntervalMs",
    "znode.container.maxPerMinute",
];

/// Keys of Apache ZooKeeper that tune parts which zkctl does not have. They are accepted, with one warning that
/// lists them. A name that ends with a dot stands for all keys that begin with it.
///
/// Here and in `ABSENT`, a comment gives the reason for all keys up to the next comment. `docs/site/reference.py` shows
/// these comments on the manual's site.
pub(super) const WITHOUT_EFFECT: &[&str] = &[
    // The setting tunes Jetty.
    "admin.httpVersion",
    // A connection carries only one request, and is closed after a few seconds.
    "admin.idleTimeout",
    // The AdminServer changes nothing, so it has no such commands.
    "admin.rateLimiterIntervalInMS",
    "admin.restore.enabled",
    "admin.snapshot.enabled",
    // There is only one watch table.
    "bitHashCacheSize",
    // The server always keeps up to 25,000 transactions or 16 MB in memory, within a sixteenth of its capacity.
    "commitLogCount",
    // `zkctl.fronts` sets the number of I/O threads.
    "commitProcessor.",
    // The leader checks the ACL of a write anyway, and returns the same error as an early check would.
    "enableEagerACLCheck",
    // A vote is repeated after 200 ms at first, and at least every 3.2 s.
    "fastleader.",
    // The setting changes how Java does TLS. DIGEST-MD5 works without `fips-mode=false`.
    "fips-mode",
    // Pending writes are always synced as one batch.
    "flushDelay",
    // `nodelay` is always on, and requests do not pass through processor queues.
    "follower.",
    // The setting is a switch for tests.
    "forceSnapshotSync",
    // Requests do not pass through processor queues.
    "forward_learner_requests_to_commit_processor_disabled",
    // The setting tunes Java buffers.
    "intBufferStartingSizeBytes",
    // The system's GSSAPI library is always used.
    "javax.security.auth.useSubjectCredsOnly",
    // There is no JVM.
    "jmx.",
    "jvm.pause.",
    // The server renews its tickets from the keytab, and runs no `kinit`.
    "kerberos.kinit",
    "kerberos.minReLoginTimeMs",
    "kerberos.shutdownTimeoutMs",
    "kinit",
    // `nodelay` is always on, and closing a connection never blocks. A leader that gets no followers gives up by
    // itself. `ackLoggingFrequency` is for debugging.
    "leader.",
    // A learner dials again by itself.
    "leaderConnectDelayDuringRetryMs",
    // Neither sending nor closing a connection ever blocks.
    "learner.",
    // Pending writes are always synced as one batch.
    "maxBatchSize",
    // Answers are written straight from the tree.
    "maxGetChildrenResponseCacheSize",
    // There is only one watch table.
    "maxInProcessingDeadWatchers",
    // Answers are written straight from the tree.
    "maxResponseCacheSize",
    // Pending writes are always synced as one batch.
    "maxWriteQueuePollTime",
    // The feature is not implemented.
    "messageTracker.",
    // The setting tunes Jetty.
    "metricsProvider.httpVersion",
    // Measuring needs no threads.
    "metricsProvider.maxQueueSize",
    "metricsProvider.numWorkerThreads",
    "metricsProvider.prometheusMetricsSummaryRotateIntervalSeconds",
    "metricsProvider.workerShutdownTimeoutMs",
    // Addresses are dialled in turn and not pinged, because networks often filter pings.
    "multiAddress.reachabilityCheckEnabled",
    // The server always stops answering a client that does not read, and handshakes have threads of their own.
    "netty.",
    // `zkctl.fronts` sets the number of I/O threads, and each thread has its own buffer.
    "nio.",
    // Observers connect at once, and always keep their database on disk.
    "observer.",
    // An observer master keeps as many transactions as a leader.
    "observerMaster.",
    // The feature is not implemented.
    "pathStats.",
    // No threads are needed.
    "quorum.cnxn.threads.size",
    // A connection that sends nothing is closed after 10 s.
    "quorumCnxnTimeoutMs",
    // Queued requests are dropped when their connection closes.
    "request_stale_connection_check",
    "request_stale_latency_check",
    "request_throttle_drop_stale",
    // Throttling has no thread of its own, and blocks no thread.
    "request_throttle_stall_time",
    "request_throttler.shutdownTimeout",
    // The zxid is always written.
    "serializeLastProcessedZxid.enabled",
    // There is one kind of connection.
    "serverCnxnFactory",
    // The system's GSSAPI library is always used.
    "sun.security.jgss.native",
    // The GSSAPI library has its own trace: set `KRB5_TRACE=/dev/stderr`.
    "sun.security.krb5.debug",
    // There is only one watch table.
    "watchManagerName",
    "watcherCleanIntervalInSeconds",
    "watcherCleanThreadsNum",
    "watcherCleanThreshold",
];

/// Keys of features that zkctl does not support yet. They are accepted with a warning, since the operator may rely on
/// the feature. A name that ends with a dot or an underscore stands for all keys that begin with it.
pub(super) const ABSENT: &[&str] = &[
    // The AdminServer has no authentication.
    "IPAuthenticationProvider.",
    // The setting names a Java class.
    "audit.impl.class",
    "authProvider.",
    // The GSSAPI library takes the KDCs from krb5.conf.
    "java.security.krb5.kdc",
    // Metrics are served only over HTTP.
    "metricsProvider.",
    // zkctl never performs reverse DNS lookups.
    "ssl.allowReverseDnsLookup",
    // The setting names a Java class.
    "ssl.authProvider",
    // zkctl never performs reverse DNS lookups.
    "ssl.quorum.allowReverseDnsLookup",
    // The setting chooses between two Java TLS libraries.
    "ssl.sslProvider",
];

/// Whether a key is in `WITHOUT_EFFECT` or `ABSENT`.
pub(super) fn listed(table: &[&str], key: &str) -> bool {
    table.iter().any(|known| if known.ends_with(['.', '_']) { key.starts_with(known) } else { key == *known })
}

/// The key that an unknown one resembles. `None` for a key that zkctl knows.
pub(crate) fn intended_key(key: &str) -> Option<&'static str> {
    let is_known = KNOWN.contains(&key)
        || [WITHOUT_EFFECT, ABSENT, &["superUser."]].iter().any(|table| listed(table, key));
    let bare = key.strip_prefix("zookeeper.").unwrap_or(key);
    if is_known { None } else { nearest(bare, KNOWN.iter().copied()) }
}

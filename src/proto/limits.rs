//! All limits of the server, each with its reason.

/// Default of `jute.maxbuffer`, as in Apache ZooKeeper: the largest client packet and the largest field, in bytes.
pub const JUTE_MAX_BUFFER: usize = 0xf_ffff;
/// Default of `jute.maxbuffer.extrasize`: how much larger than `jute.maxbuffer` a txn may be. A txn is a little larger
/// than the request it was made from (ZOOKEEPER-3496).
const JUTE_EXTRA: usize = JUTE_MAX_BUFFER;
/// The largest txn that is proposed or accepted from a peer with the default settings, in bytes.
pub const TXN_BYTES_MAX: usize = JUTE_MAX_BUFFER + JUTE_EXTRA;
/// The largest record that is read from a log, a snapshot or a SNAP, in bytes. It only guards against corrupt lengths,
/// and does not depend on `jute.maxbuffer`: a record may have been written with a larger setting.
pub const RECORD_BYTES_MAX: usize = 512 << 20;
/// Servers send each other messages of at least this size, in bytes, whatever `jute.maxbuffer` says: member lists can be long.
pub const PEER_MESSAGE_BYTES_MIN: usize = 64 << 10;
/// The largest encoded identities of one client connection, in bytes. A learner sends them along with every write.
pub const IDENTITIES_BYTES_MAX: usize = 64 << 10;
/// The most entries of a stored ACL. An `auth` entry becomes one entry for each identity of the client.
/// ACLs are limited because each one is sent to every server and written to every log.
pub const ACL_ENTRIES_MAX: usize = 4096;
/// How much the ACL checks of one request, read or write, may cost, in comparisons of two ids: some tens of milliseconds.
pub const READ_ACL_COST_MAX: usize = 5_000_000;
/// Likewise for one batch of reads in an I/O thread: a millisecond or two. The core may be waiting for the tree.
pub const IO_THREAD_ACL_COST_MAX: usize = 250_000;
/// The largest stored ACL, in bytes.
pub const ACL_BYTES_MAX: usize = JUTE_MAX_BUFFER;
/// How many delivered txns stay in memory for DIFFs. Apache keeps 500 (`zookeeper.commitLogCount`). With more of them,
/// a learner that restarts under a load of small writes needs no snapshot.
pub const COMMITTED_WINDOW_TXNS: usize = 25_000;
/// How many bytes of delivered txns stay in memory for DIFFs. A txn may be as large as 1 MB.
pub const COMMITTED_WINDOW_BYTES: usize = 16 << 20;
/// How many bytes of txns a learner gets from the log on disk at most, if it keeps them in memory and applies them at once. That
/// takes about a second. A longer DIFF would keep it from answering its leader.
pub const LOG_DIFF_BYTES_MAX: u64 = 128 << 20;
/// The largest message on an election link, in bytes (`PACKETMAXSIZE` in Apache).
pub(crate) const ELECTION_MESSAGE_MAX: usize = 1024 * 512;
/// Shortest and longest interval for repeating notifications, in milliseconds. In Apache the longest is a minute
/// (`zookeeper.fastleader.maxNotificationInterval`), and an observer may take that long to find a new leader. A
/// notification has only some hundred bytes.
pub const NOTIFICATION_MS: (u64, u64) = (200, 3_200);
/// The longest address list in the first message on an election link, in bytes.
pub(crate) const ELECTION_HELLO_MAX: usize = 2048;
/// How long to wait for the first message on an accepted election link, in milliseconds. A server sends it at once.
/// Apache waits for tickTime * syncLimit, which is the same with its example configuration.
pub const ELECTION_HELLO_MS: u64 = 10_000;
/// How long a server that looks for a leader waits for a voter's first notification on a link, in milliseconds. Then it
/// opens another link. Voters answer at once, or repeat their notifications every few seconds.
/// A silent link must not keep the server from finding the leader.
pub const ELECTION_ANSWER_MS: u64 = 5_000;
/// With optional quorum authentication: how long a server waits for it on an election link before it sends its vote. Apache
/// ZooKeeper begins to authenticate right after the hello, in a packet of its own.
pub const ELECTION_LOGIN_MS: u64 = 500;
/// Interval between warnings about closed peer links. Unauthenticated peers can cause any number of them.
pub const LINK_WARNING_MS: u64 = 10_000;
/// How many accepted election links may be waiting for their first message. One more closes the oldest. A member's link
/// waits for one round trip only.
pub const ELECTION_WITHOUT_HELLO_MAX: usize = 64;
/// How many election links there may be to servers that are not in our member list. One more closes the oldest. A new
/// server needs such a link until it is in the list.
pub const ELECTION_UNLISTED_MAX: usize = 16;
/// How long to wait for FOLLOWERINFO or OBSERVERINFO on an accepted quorum link. A learner sends it at once.
pub const QUORUM_HELLO_MS: u64 = 10_000;
/// How many learners may be joining before their synchronization begins. One more closes the link of the oldest. After
/// an election, all observers of a large ensemble join at the same time.
pub const LEARNERS_JOINING_MAX: usize = 256;
/// Default of `globalOutstandingLimit`: with this many requests in progress, their clients are not read.
pub(crate) const GLOBAL_OUTSTANDING: usize = 1000;
/// What clients may cost in one turn, in bytes of answers: some ten milliseconds of work. A request costs at least 1 KB
/// (`server::turn_work`), so these are 8,000 small requests. With fewer, more syncs would be needed for as many writes.
pub const TURN_WORK: usize = 8 << 20;
/// How many bytes of replies may wait for a client before no more of its requests are handled.
pub const CLIENT_OUT_BYTES_MAX: usize = 4 << 20;
/// The largest buffer that is made for a client's answers in advance, in bytes: as many as it was sent last.
pub const CLIENT_BUFFER_EXPECTED: usize = 64 << 10;
/// The largest buffer that a link to a peer, or the log, keeps ready for the next turn, in bytes.
pub const BUFFER_KEPT: usize = 1 << 20;
/// Default of `zkctl.clientOutputMb`: how many bytes of answers and watch events may wait for all clients together.
pub const CLIENT_OUTPUT_BYTES: usize = 256 << 20;
/// How many bytes of watch events may wait for a client that has stopped reading before its connection is closed.
pub const CLIENT_EVENTS_BYTES_MAX: usize = 4 << 20;
/// The most threads for clients' sockets that zoo.cfg may ask for (`zkctl.fronts`).
pub const IO_THREADS_MAX: usize = 64;
/// How many bytes of requests an I/O thread may pass on before the main loop has handled them.
pub const IO_THREAD_BYTES_MAX: usize = 1 << 20;
/// How many bytes of answers an I/O thread makes for a client before it sends them. Longer multiReads are left to the core.
pub const IO_THREAD_ANSWERS_MAX: usize = 256 << 10;
/// How many bytes of new watches an I/O thread may note before the core has collected them: some thousand watches.
pub const IO_THREAD_WATCH_BYTES_MAX: usize = 128 << 10;
/// For how many milliseconds an I/O thread answers after the core last collected its notes, which it does every second. If the core hangs,
/// sessions are not renewed, and clients must notice that. A third of the session's timeout counts if that is less.
pub const IO_THREAD_ALONE_MS: u64 = 1250;
/// The largest reply to a multiRead, in bytes. A short request may ask for the same znode thousands of times. Clients
/// accept much less.
pub const MULTI_READ_BYTES_MAX: usize = 64 << 20;
/// The longest multiRead from a client that uses ClickHouse Keeper's extensions, in bytes. ClickHouse asks for all parts of a table in
/// one request, at about 150 bytes each, and allows 100,000 parts.
pub const KEEPER_REQUEST_BYTES_MAX: usize = 16 << 20;
/// How many bytes of a snapshot or SNAP are produced at a time: about a millisecond of work.
pub const SNAPSHOT_SLICE: usize = 512 << 10;
/// How many bytes of a SNAP may be on their way to a learner while the transfer is hurried. Usually it is one slice.
pub const SNAP_AHEAD_BYTES: usize = 4 << 20;
/// How many bytes may wait for a peer before its link is closed, if the server has no memory budget. A learner then joins again.
pub const PEER_OUT_BYTES_MAX: usize = 256 << 20;
/// Default of `maxClientCnxns`: connections per client address.
pub(crate) const CLIENT_CONNECTIONS_PER_IP: usize = 60;
/// Default of `nio.sessionlessCnxnTimeout`: how long a client connection may exist without a session.
pub(crate) const SESSIONLESS_MS: u64 = 10_000;
/// How long the other side may take for a TLS handshake, in milliseconds.
pub const TLS_HANDSHAKE_MS: u64 = 10_000;
/// Backlog of the listening sockets. With Apache's 50, clients that all reconnect at once have to repeat their SYNs.
pub const LISTEN_BACKLOG: i32 = 4096;
/// How long a starting server leaves its disk to the election and the synchronization, before it preallocates a log file.
pub const PREALLOCATE_AFTER_MS: u64 = 1000;
/// Default of `zookeeper.preAllocSize`: the size of a new log file, in bytes.
pub const LOG_PREALLOC_BYTES: u64 = 64 << 20;
/// Average size of log writes, in bytes, from which on new log files are reserved instead of filled with zeros.
pub const LOG_WRITE_LARGE: u64 = 64 << 10;
/// The fewest bytes of log between two snapshots: each begins a new log file, which must be zero-filled first.
pub const SNAPSHOT_LOG_MIN: u64 = 64 << 20;
/// How often free disk space is measured; earlier if half the space above the hard reserve may have been used.
pub const DISK_SPACE_EVERY_MS: u64 = 1000;
/// At least this many bytes may be written between two such early measurements. Each one costs a system call.
pub const DISK_SPACE_BYTES_MIN: u64 = 1 << 20;
/// The hard reserve: room for two log batches of 4 MB, a piece of a new log file, and small files.
pub const DISK_SPACE_HARD_BYTES: u64 = 16 << 20;
/// On small disks, the hard reserve is only the size of the disk divided by this.
pub const DISK_SPACE_HARD_SHARE: u64 = 40;
/// On small disks, the soft threshold is the size of the disk divided by this. Otherwise it leaves space for two log files
/// and a snapshot above the hard reserve.
pub const DISK_SPACE_SOFT_SHARE: u64 = 10;
/// Below the soft threshold, new log files are allocated with their usual size divided by this.
pub const DISK_SPACE_SEGMENT_PART: u64 = 8;
/// Smaller log files are a multiple of this size, in bytes.
pub const DISK_SPACE_SEGMENT_BLOCK: u64 = 64 << 10;
/// How long a server with little disk space lets other candidates go first in an election, in milliseconds; twice as
/// long if its disk is full. A round of votes takes milliseconds, or `finalizeWait` with an Apache server.
pub const DISK_SPACE_YIELD_MS: u64 = 600;
/// Before a snapshot is loaded, memory is reserved for all its znodes, but for no more than this many.
pub const LOAD_RESERVE_ZNODES: usize = 1 << 24;

const _: () = assert!(TXN_BYTES_MAX > JUTE_MAX_BUFFER && RECORD_BYTES_MAX > TXN_BYTES_MAX);
const _: () = assert!(PEER_OUT_BYTES_MAX > SNAP_AHEAD_BYTES + TXN_BYTES_MAX);

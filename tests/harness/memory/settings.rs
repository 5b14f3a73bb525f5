//! The settings of servers that run over disks and links of memory, with time that is told: small and quick.

use std::sync::LazyLock;
use zkctl_core::server::{Environment, Settings};
use zkctl_core::storage::{RecoveryOptions, StorageOptions};
use zkctl_proto::config::{Draft, MemberList, MyId, Role, ServerConfig};
use zkctl_proto::ids::Sid;

pub const ELECTION: u16 = 3888;
pub const QUORUM: u16 = 2888;
pub const OBSERVERS: u16 = 2889;
pub const TICK_MS: u64 = 200;

/// A member list whose hosts are named by their ids; those that are no `voters` observe.
pub fn member_list(listed: impl IntoIterator<Item = i64>, voters: &[i64]) -> MemberList {
    let line = |n: i64| {
        let role = if voters.contains(&n) { Role::Participant } else { Role::Observer };
        format!("server.{n}={n}:{QUORUM}:{ELECTION}:{role}\n")
    };
    let text: String = listed.into_iter().map(line).collect();
    MemberList::from_dynamic_text("", &text).unwrap()
}

/// Snapshots are rare, and nothing is preallocated or purged.
const ZOO_CFG: &str = "
dataDir=/data
clientPort=2181
tickTime=200
initLimit=10
syncLimit=5
connectToLearnerMasterLimit=10
minSessionTimeout=400
maxSessionTimeout=8000
maxClientCnxns=0
jute.maxbuffer=1048576
4lw.commands.whitelist=*
znode.container.checkIntervalMs=500
znode.container.maxPerMinute=60000
snapCount=1000
snapSizeLimitInKb=-1
preAllocSize=0
zkctl.slowOperationMs=500
zkctl.admitUnlistedServers=true
";

/// The configuration of one of these members, which is standalone if it is the only one. A test changes what it needs.
pub fn config(me: i64, members: MemberList) -> ServerConfig {
    static PARSED: LazyLock<ServerConfig> =
        LazyLock::new(|| Draft::read("zoo.cfg", ZOO_CFG, &[]).finish(MyId::Missing, None).unwrap().0);
    let mut config = PARSED.clone();
    (config.my_sid, config.members) = (Some(Sid(me)), members);
    config
}

pub fn environment(seed: u64) -> Environment {
    Environment { seed, wall_ms: 1_000_000, version_line: "test".into(), ..Environment::default() }
}

/// The settings that the runtime would make, with smaller values for the constants that zoo.cfg cannot change.
pub fn settings(config: &ServerConfig, environment: Environment) -> Settings {
    let mut settings = Settings::new(config, environment);
    settings.slice = 512 << 10;
    settings.zab.resend_ms = (200, 2000);
    settings.zab.window = (100, 1 << 20);
    settings
}

/// The storage of a standalone server.
pub fn storage_options(recovery: RecoveryOptions, seed: u64) -> StorageOptions {
    let settings = settings(&config(1, MemberList::default()), environment(seed));
    StorageOptions { recovery, ..settings.storage }
}

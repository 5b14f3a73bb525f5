//! The home of new zoo.cfg settings. Programs can build `ServerConfig` and its parts, so those get no more fields.

use super::keys::Setting;
use super::server::ServerConfig;
use super::tls_uses::DirectedStores;

/// `multiRead.maxOps` and `multiRead.maxResponseBytes`. A request beyond either fails with BADARGUMENTS. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MultiReadLimits {
    pub operations: usize,
    /// Of the data and the children's names in the answer.
    pub bytes: usize,
}

impl MultiReadLimits {
    pub fn of(config: &ServerConfig) -> MultiReadLimits {
        ExtraSettings::of(config).multi_read
    }

    fn apply(&mut self, s: &mut Setting<'_>) -> bool {
        let limit = match s.key {
            "multiRead.maxOps" => &mut self.operations,
            "multiRead.maxResponseBytes" => &mut self.bytes,
            _ => return false,
        };
        s.is_property = true;
        if let Some(number) = s.number::<i64>(i64::MIN..=i64::MAX, "a number, or 0 for no limit") {
            *limit = number.try_into().unwrap_or(0);
        }
        true
    }
}

/// The settings that `ServerConfig` has no field for. Every `ServerConfig` carries them: see [`ExtraSettings::of`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtraSettings {
    /// `fips-mode`: whether DIGEST-MD5 is forbidden, which is its only effect here.
    pub forbids_digest_md5: bool,
    /// `zkctl.treeLimitMb`: the memory that the tree may take. 0: any; `None`: as much as the server has room for.
    pub tree_limit_mb: Option<u64>,
    /// `zkctl.election.holdMs`: how long a server without a leader keeps its clients. `None`: one tick.
    pub election_hold_ms: Option<u64>,
    /// `zkctl.leader.silenceMs=off`: only `syncLimit` replaces a silent leader.
    pub leader_silence_is_off: bool,
    /// `zkctl.keeperExtensions`: whether clients are offered ClickHouse Keeper's extensions.
    pub keeper_extensions: bool,
    multi_read: MultiReadLimits,
    pub(super) client_stores: DirectedStores,
    pub(super) server_stores: DirectedStores,
}

impl ExtraSettings {
    pub fn of(config: &ServerConfig) -> &ExtraSettings {
        &config.observation.extra
    }

    /// Applies a key. Returns whether nothing is left to do for it.
    pub(super) fn apply(&mut self, s: &mut Setting<'_>) -> bool {
        if s.key == "zkctl.treeLimitMb" {
            self.tree_limit_mb = s.number(0..=i32::MAX.into(), "megabytes, or 0 for no limit");
            return true;
        }
        if s.key == "zkctl.keeperExtensions" {
            s.bool(&mut self.keeper_extensions);
            return true;
        }
        if s.key == "fips-mode" {
            // The caller goes on to warn that its effects on TLS are absent.
            self.forbids_digest_md5 = s.value.eq_ignore_ascii_case("true");
        }
        if s.key == "zkctl.election.holdMs" {
            self.election_hold_ms = s.number(
                0..=i32::MAX.into(),
                "milliseconds, or 0 to disconnect clients as soon as an election starts",
            );
            return true;
        }
        // Its numbers are `ZkctlSettings::leader_silence_ms`.
        if s.key == "zkctl.leader.silenceMs" {
            self.leader_silence_is_off = true;
            return true;
        }
        self.multi_read.apply(s)
            || self.client_stores.apply("ssl.", s)
            || self.server_stores.apply("ssl.quorum.", s)
    }
}

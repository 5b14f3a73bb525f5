//! Settings that protect a server from too many new sessions, requests or large requests.

use super::keys::{FROM_0, FROM_1, Setting};

/// A token bucket that limits the rate of new sessions.
#[derive(Clone, Debug, PartialEq)]
pub struct SessionThrottle {
    /// `connection_throttle_tokens`: how many tokens the bucket holds; 0 turns the throttle off.
    pub tokens: u32,
    /// `connection_throttle_fill_time` in milliseconds, and `connection_throttle_fill_count`: how many tokens come in that time.
    pub fill: (u32, u32),
    /// `connection_throttle_freeze_time`: the least number of milliseconds between two changes of the share of sessions that
    /// are refused at random. `None`: none are.
    pub freeze_ms: Option<u32>,
    /// `connection_throttle_drop_increase`: how much the share grows when the bucket is empty.
    pub drop_increase: f64,
    /// `connection_throttle_drop_decrease`: how much it shrinks when the bucket is full enough.
    pub drop_decrease: f64,
    /// `connection_throttle_decrease_ratio`: which part of the tokens may be missing then.
    pub decrease_ratio: f64,
    /// `connection_throttle_weight_enabled`: whether kinds of sessions take different numbers of tokens.
    pub is_weighted: bool,
    /// Tokens for a new global session, a resumed one, and a local one.
    pub weights: [u32; 3],
}

#[derive(Clone, Debug, PartialEq)]
pub struct Throttles {
    pub sessions: SessionThrottle,
    /// `request_throttle_max_requests`; 0: only `globalOutstandingLimit` counts.
    pub max_requests: u32,
    /// `throttled_op_wait_time`: a write that was held for longer is refused. 0: none is.
    pub write_wait_ms: u64,
    /// `largeRequestThreshold`: requests above this size are large. `None`: none is.
    pub large_from: Option<u32>,
    /// `largeRequestMaxBytes`: how many bytes of them may be in flight.
    pub large_bytes_max: u32,
}

impl Default for Throttles {
    fn default() -> Throttles {
        let sessions = SessionThrottle {
            tokens: 0,
            fill: (1, 1),
            freeze_ms: None,
            drop_increase: 0.02,
            drop_decrease: 0.002,
            decrease_ratio: 0.0,
            is_weighted: false,
            weights: [3, 2, 1],
        };
        Throttles {
            sessions,
            max_requests: 0,
            write_wait_ms: 0,
            large_from: None,
            large_bytes_max: 100 << 20,
        }
    }
}

/// Applies properties of the throttles. Returns whether this is one of them.
pub(super) fn apply(t: &mut Throttles, s: &mut Setting<'_>) -> bool {
    if let Some(name) = s.key.strip_prefix("connection_throttle_") {
        return apply_to_sessions(&mut t.sessions, name, s);
    }
    match s.key {
        "request_throttle_max_requests" => {
            s.int(&mut t.max_requests, FROM_0, "a number of requests, 0 for no limit")
        }
        "throttled_op_wait_time" => s.int(&mut t.write_wait_ms, FROM_0, "milliseconds, 0 for no limit"),
        "largeRequestThreshold" if s.value == "-1" => t.large_from = None,
        "largeRequestThreshold" => t.large_from = s.number(FROM_1, "bytes, -1 for no limit"),
        "largeRequestMaxBytes" => s.int(&mut t.large_bytes_max, FROM_1, "bytes"),
        _ => return false,
    }
    true
}

fn apply_to_sessions(t: &mut SessionThrottle, name: &str, s: &mut Setting<'_>) -> bool {
    const TOKENS: &str = "a number of tokens";
    match name {
        "tokens" => s.int(&mut t.tokens, FROM_0, "a number of tokens, 0 for no limit"),
        "fill_time" => s.int(&mut t.fill.0, FROM_1, "milliseconds"),
        "fill_count" => s.int(&mut t.fill.1, FROM_0, TOKENS),
        "freeze_time" if s.value == "-1" => t.freeze_ms = None,
        "freeze_time" => t.freeze_ms = s.number(FROM_0, "milliseconds, -1 for never"),
        "drop_increase" => s.part(&mut t.drop_increase),
        "drop_decrease" => s.part(&mut t.drop_decrease),
        "decrease_ratio" => s.part(&mut t.decrease_ratio),
        "weight_enabled" => s.bool(&mut t.is_weighted),
        "global_session_weight" => s.int(&mut t.weights[0], FROM_0, TOKENS),
        "renew_session_weight" => s.int(&mut t.weights[1], FROM_0, TOKENS),
        "local_session_weight" => s.int(&mut t.weights[2], FROM_0, TOKENS),
        _ => return false,
    }
    true
}

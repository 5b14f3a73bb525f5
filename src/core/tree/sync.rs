//! What threads share, for `shared`. `tests/handover.rs` puts types in their place that try many orders of steps.

pub(super) use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
pub(super) use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

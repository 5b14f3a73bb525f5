//! `zkctl serve` as processes on loopback: kills, pauses, sessions, limits and membership changes.

mod catch_up;
mod cleanup_jobs;
mod clickhouse;
mod corruption;
mod file_copies;
mod health;
mod io_threads;
mod joining;
mod kills;
mod leadership_transfer;
mod memory_limit;
mod non_ascii_paths;
mod pauses;
mod reconfig;
mod removed_servers;
mod resource_limits;
mod rust_client;
mod sessions;
mod shutdown;
mod slow_readers;
mod startup_errors;
mod throttles;
mod truncation;
mod unequal_settings;

//! Tells the program when it was built: `srvr` says so, and some clients read nothing without it.
//!
//! `SOURCE_DATE_EPOCH` (seconds since 1970) stands in for the clock, so that the same sources can give the same
//! binary. The time is taken anew only when the sources have changed, which is when the program is built anew.

use std::env;
use std::time::{SystemTime, UNIX_EPOCH};

fn main() {
    println!("cargo:rerun-if-env-changed=SOURCE_DATE_EPOCH");
    for server_sources in [".", "../core", "../proto", "../security", "../web/assets"] {
        println!("cargo:rerun-if-changed={server_sources}");
    }
    let given = env::var("SOURCE_DATE_EPOCH").ok().and_then(|text| text.trim().parse::<u64>().ok());
    let clock = || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    println!("cargo:rustc-env=ZKCTL_BUILD_SECONDS={}", given.unwrap_or_else(clock));
}

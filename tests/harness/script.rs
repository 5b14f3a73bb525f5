//! What client programs ask for while they check for themselves:
//!
//! - `kill` for the leader, or `kill HOST:PORT`
//! - `start` starts those that were killed
//! - `roll` restarts each server in turn

use crate::dialogue;
use crate::ensemble::Ensemble;
use crate::server::Server;
use std::process::Command;

/// Runs a program to its end; fails unless all its checks hold.
#[track_caller]
pub fn run(ensemble: &mut Ensemble, program: Command) {
    dialogue::run(program, |line| {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("kill", "") => {
                let leader = ensemble.leader();
                ensemble.servers[leader].kill();
            }
            ("kill", address) => {
                let named = ensemble.servers.iter_mut().find(|s| s.address().to_string() == address);
                named.unwrap().kill();
            }
            ("start", "") => {
                ensemble.servers.iter_mut().filter(|s| !s.is_running()).for_each(Server::start);
                ensemble.wait_serving();
            }
            ("roll", "") => {
                for index in 0..ensemble.servers.len() {
                    ensemble.servers[index].stop();
                    ensemble.servers[index].start();
                    ensemble.wait_serving();
                }
            }
            _ => return false,
        }
        true
    });
}

//! The value of a `server.N` line: a refusal says what to write, and an accepted member is written so that it reads the same.

use super::Target;
use harness::generate;
use zkctl::config::MemberList;
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "server_lines", run, sample, memory: (512, 1 << 16), runs: 6000 };

pub(crate) fn run(data: &[u8]) {
    // These belong to the syntax of properties, which has its own target.
    let value = String::from_utf8_lossy(data).replace(['\\', '\r', '\n'], "");
    let list = match MemberList::from_dynamic_text("f", &format!("server.1={value}")) {
        Ok(list) => list,
        Err(problems) => {
            return assert!(problems.iter().all(|p| p.line == Some(1) && p.fix.is_some()), "{problems:?}");
        }
    };
    let [member] = &list.members[..] else { panic!("{list:?}") };
    for address in &member.addresses {
        assert!(!address.host.is_empty() && address.quorum_port != address.election_port, "{member:?}");
    }
    let written = list.to_dynamic_text();
    let again = MemberList::from_dynamic_text("f", &written).unwrap_or_else(|e| panic!("{value:?}: {e:?}"));
    assert_eq!(again.to_dynamic_text(), written, "{value:?}");
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let parts: [&[&str]; 5] = [
        &["zk1", "10.0.0.1", "[::1]", "[fe80::1%eth0]", "[::ffff:1.2.3.4]"],
        &[":2888:3888", ":+1:065535", " : 1 : 2", "\u{ff1a}1\u{ff1a}2"],
        &["", ":observer", ":PARTICIPANT", ":"],
        &["", "|other:4:5", "|"],
        &["", ";2181", ";0.0.0.0:2181;", ";;[::1]:2281", " # rack 3", "\u{a0}"],
    ];
    parts.map(|choices| generate::of(prng, choices)).concat().into_bytes()
}

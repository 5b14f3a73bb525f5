//! Whether the other servers can call back an Apache server that restarts with a private address in its own `server.N` line.
//!
//! Since 3.5, a server that has started announces the address in that line. Each server with a higher id closes the connection, and
//! connects to the announced address. Where NAT hides that address, the server finds no leader (`servers_behind_nat_are_taken_over`).

use crate::base::finding::Finding;
use crate::engine::release_numbers;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::host_report::{HostReport, Reach, dial, read};
use crate::hosts::transport::Output;
use crate::inventory::{LISTEN_ON_ALL, Node, is_wildcard};
use crate::runner::job::Job;

/// The finding if a server with a higher id cannot connect to the address that the running server of `view` would announce.
/// Fails if the host of such a server cannot try that.
pub(super) async fn unreachable(
    job: &Job<'_>,
    view: &NodeView,
    views: &[NodeView],
) -> Result<Option<Finding>, String> {
    let release = view.srvr().and_then(|srvr| release_numbers(&srvr.version));
    let line = view.kept_own_line().filter(|line| !line.is_same_place && !is_wildcard(&line.listens_at));
    let Some(line) = line.filter(|_| release >= Some([3, 5, 0])) else { return Ok(None) };
    let node = Node { address: line.listens_at.clone(), ..view.node.clone() };
    for caller in views.iter().filter(|other| other.node.sid > node.sid && other.is_running()) {
        let said = job.fleet.run(&job.ensemble, &caller.node, dial(&node)).await.and_then(Output::into_text);
        let said = said.map_err(|why| format!("{} could not try its address: {why}", caller.node.name))?;
        let mut report = HostReport::default();
        read(&mut report, &said);
        if report.dials.iter().any(|dial| dial.port == node.election_port && dial.reach != Reach::Open) {
            let what = format!(
                "it would find no leader, because {} cannot connect to {}, which is in its own `server.{}` line",
                caller.node.name, node.address, node.sid
            );
            let fix = format!(
                "in {} on its host, write {} into that line, and add `{LISTEN_ON_ALL}=true`. A migration does that too, and so \
                 does a deploy that changes a setting",
                node.paths.zoo_cfg(),
                line.called
            );
            return Ok(Some(Finding::error(what, fix)));
        }
    }
    Ok(None)
}

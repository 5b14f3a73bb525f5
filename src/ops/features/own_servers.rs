//! Whether the server that answers at an inventory's client port belongs to the inventory's ensemble.
//!
//! The server's member list decides if it shares a member with the inventory, as it does with an outdated inventory too. On this
//! machine the node's process must also run, because two projects may have the same inventory. In any other case the hosts are
//! asked, and the server is accepted if it has the members of the node that runs there.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::timeout;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::features::audited::{ACCEPT_TIMEOUT, OptionalSsh};
use crate::features::direct::Login;
use crate::hosts::agent::protocol::{Answer, NodeSpec};
use crate::hosts::agent::{Mode, answer_to_srvr, has_no_server};
use crate::hosts::facts::{ANSWER_TIMEOUT, NodeView, Standing};
use crate::hosts::transport::{FactsTimeout, Fleet};
use crate::identity::{Inquiry, Project};
use crate::inventory::{Connection, Ensemble, Node};
use zkctl_client::{
    EnsembleCheck, MEMBERS_ZNODE, Options, ReachedServer, connect_with_cause, four_letter_word,
};
use zkctl_proto::config::{HostPort, Member, MemberList};

/// How long `refuse_other_ensemble` tries to open its session, and to close it.
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// What a server shows of its ensemble.
enum Membership {
    Members(MemberList),
    Standalone,
    /// A member of ZooKeeper 3.4 has no list, nor has Apache's leader if its snapshot is from a standalone server. An ACL may hide it.
    Unknown,
}

struct OwnServers {
    ensemble: Ensemble,
    /// Where this machine reaches each node.
    addresses: Vec<(String, u16)>,
    /// Gathered for the first server that is in doubt.
    views: OnceCell<Vec<NodeView>>,
}

/// The check for clients that reach the ensemble's nodes at `addresses`, which are in the order of the nodes.
pub(super) fn check_for(ensemble: &Ensemble, addresses: Vec<(String, u16)>) -> EnsembleCheck {
    let own = Arc::new(OwnServers { ensemble: ensemble.clone(), addresses, views: OnceCell::new() });
    EnsembleCheck::new(move |server| {
        let own = Arc::clone(&own);
        async move { own.judge(&server).await }
    })
}

/// Runs the check in a session of its own, for the load generator, which does not use `Client`. A server that opens no session is not refused.
pub async fn refuse_other_ensemble(
    check: &EnsembleCheck,
    address: (String, u16),
    login: &Login,
) -> Result<(), Failure> {
    let (tls, sasl) = (login.tls.clone(), login.sasl.as_ref().map(|(_, sasl)| sasl.clone()));
    let options = Options {
        open: SESSION_TIMEOUT,
        retry: SESSION_TIMEOUT / 10,
        tls: tls.clone(),
        ..Options::default()
    };
    let Ok(client) = connect_with_cause(vec![address.clone()], options, sasl).await else { return Ok(()) };
    let read = async {
        login.identify(&client).await?;
        client.get(MEMBERS_ZNODE).await
    };
    let members = read.await.map(|(members, _)| members).unwrap_or_default();
    let _ = timeout(SESSION_TIMEOUT, client.close()).await;
    check.run(ReachedServer { address, members, tls }).await.map_err(|why| Failure::new(exit::FAILED, why))
}

impl OwnServers {
    async fn judge(&self, server: &ReachedServer) -> Result<(), String> {
        let mut nodes = self.addresses.iter().zip(&self.ensemble.nodes);
        let Some((_, node)) = nodes.find(|(address, _)| **address == server.address) else { return Ok(()) };
        let membership = self.membership(server).await;
        let fits_inventory = match &membership {
            Membership::Members(list) => share_a_member(list, &self.ensemble.members()),
            Membership::Standalone => self.may_be_standalone(),
            Membership::Unknown => true,
        };
        let is_stopped = self.ensemble.connection == Connection::Local
            && has_no_server(&NodeSpec::of(&self.ensemble, node));
        if fits_inventory && !is_stopped {
            return Ok(());
        }
        let views = self.views.get_or_init(|| self.ask_hosts()).await;
        if views.iter().any(|view| runs_in_place_of(view, node) && has_membership(view, &membership)) {
            return Ok(());
        }
        Err(self.refusal(server, node, (!fits_inventory).then_some(&membership)))
    }

    async fn membership(&self, server: &ReachedServer) -> Membership {
        let list = MemberList::from_dynamic_text(MEMBERS_ZNODE, &String::from_utf8_lossy(&server.members));
        if let Some(list) = list.ok().filter(|list| !list.members.is_empty()) {
            return Membership::Members(list);
        }
        // Either answer to `srvr` would fit such an inventory.
        if self.may_be_standalone() {
            return Membership::Unknown;
        }
        let (host, port) = &server.address;
        match answer_to_srvr(four_letter_word(host, *port, server.tls.as_ref(), "srvr", ANSWER_TIMEOUT).await)
        {
            Answer::Serving(srvr) if srvr.mode == Mode::Standalone => Membership::Standalone,
            _ => Membership::Unknown,
        }
    }

    /// A single server that zkctl has configured for its own engine runs as an ensemble of one, unless the inventory says otherwise.
    fn may_be_standalone(&self) -> bool {
        let [node] = self.ensemble.nodes.as_slice() else { return false };
        node.paths.zoo_cfg.is_some()
            || !node.engine.profile().reads_zkctl_settings
            || node.config.contains_key("standaloneEnabled")
    }

    async fn ask_hosts(&self) -> Vec<NodeView> {
        let fleet = Arc::new(Fleet::new(Arc::new(OptionalSsh)));
        let inquiry = Inquiry { fleet: &fleet, ensemble: &self.ensemble, project: &Project::default() };
        let views = inquiry.gather(false, FactsTimeout::ForAnswers(ACCEPT_TIMEOUT)).await;
        fleet.close().await;
        views
    }

    /// `other` is what the server has shown, if that contradicts the inventory.
    fn refusal(&self, server: &ReachedServer, node: &Node, other: Option<&Membership>) -> String {
        let why = match other {
            Some(Membership::Members(list)) => {
                let peers = list.members.iter().map(|member| quorum_address(member).to_string());
                format!("its members are {}", peers.collect::<Vec<_>>().join(", "))
            }
            Some(Membership::Standalone) => "it is a standalone server".into(),
            Some(Membership::Unknown) | None => format!("no server runs in {}", node.paths.dir),
        };
        let address = HostPort { host: server.address.0.clone(), port: server.address.1 };
        let next = advice!(
            "`{}` shows the state of the cluster's nodes. To use that other server, pass --server {address} instead of an inventory",
            zkctl!("status")
        );
        format!(
            "the server at {address} is not {} of cluster {}: {why}. {next}",
            node.name, self.ensemble.name
        )
    }
}

fn quorum_address(member: &Member) -> HostPort {
    HostPort { host: member.address().host.to_ascii_lowercase(), port: member.address().quorum_port }
}

/// No two ensembles can have a member with the same host and quorum port. A server may list itself as 0.0.0.0, as every other
/// ensemble may too, so that counts only if the server has no peers.
fn share_a_member(shown: &MemberList, known: &MemberList) -> bool {
    let is_known = |member: &Member| {
        let shown_address = quorum_address(member);
        let is_wildcard = ["0.0.0.0", "::"].contains(&shown_address.host.as_str());
        known.members.iter().map(quorum_address).any(|address| {
            address.port == shown_address.port
                && if is_wildcard { shown.members.len() == 1 } else { address.host == shown_address.host }
        })
    };
    shown.members.iter().any(is_known)
}

/// Whether the view is of a running server of this cluster that has the host and client port of `node`.
fn runs_in_place_of(view: &NodeView, node: &Node) -> bool {
    let Some(process) = view.process() else { return false };
    let port = process.client.as_ref().map_or(view.node.client_port, |(_, port)| *port);
    view.judgement.standing != Standing::OtherCluster
        && view.node.host == node.host
        && port == node.client_port
}

/// The node's address may lead to another machine from here, so it is not enough that the node runs.
fn has_membership(view: &NodeView, membership: &Membership) -> bool {
    match membership {
        Membership::Members(list) => view.members().is_some_and(|own| share_a_member(list, &own)),
        Membership::Standalone => view.srvr().is_some_and(|srvr| srvr.mode == Mode::Standalone),
        Membership::Unknown => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(servers: &str) -> MemberList {
        let lines = servers.split(' ').zip(1..).map(|(server, id)| format!("server.{id}={server}:3888\n"));
        MemberList::from_dynamic_text("members", &lines.collect::<String>()).unwrap()
    }

    #[test]
    fn a_member_is_known_by_its_host_and_quorum_port() {
        for (shown, known, is_shared) in [
            ("d:2888 e:2888 A:2888", "a:2888 b:2888 c:2888", true),
            ("0.0.0.0:2888 b:2888 c:2888", "a:2888 b:2888 c:2888", true),
            ("0.0.0.0:2888", "a:2888", true),
            ("0.0.0.0:2888 e:2888 f:2888", "0.0.0.0:2888 b:2888 c:2888", false),
            ("d:2888 e:2888 f:2888", "a:2888 b:2888 c:2888", false),
            ("a:2182 b:2182 c:2182", "a:2888 b:2888 c:2888", false),
        ] {
            assert_eq!(share_a_member(&list(shown), &list(known)), is_shared, "{shown} and {known}");
        }
    }
}

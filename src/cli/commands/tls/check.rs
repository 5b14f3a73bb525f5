//! `zkctl tls check`: lists the clients that do not use TLS, and those whose certificate expires soon.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::cli::commands::prelude::*;
use zkctl_ops::base::clock::unix_seconds;
use zkctl_ops::features::{Clients, expiry_text};
use zkctl_proto::time::rfc3339;
use zkctl_proto::vitals::EXPIRING_WITHIN_S;

/// A host with clients that do not use TLS.
#[derive(Default, Serialize)]
struct PlainHost {
    host: String,
    connections: usize,
    nodes: BTreeSet<String>,
}

/// By the expiry and the subject of a certificate, the hosts that are connected with it.
type Expiring<'a> = BTreeMap<(u64, &'a str), BTreeSet<&'a str>>;

pub(super) async fn run(context: &Context, screen: Screen) -> Result<u8, Failure> {
    let replies = features::clients(context).await?;
    let code = missing(&replies);
    let known: Vec<Clients> = replies.into_iter().filter_map(|reply| reply.result.ok()).collect();
    let (plain, expiring) = (plain_hosts(&known), expiring(&known));
    if screen.json {
        let entries = expiring.iter().map(|((expires, subject), hosts)| {
            json!({ "subject": subject, "expires": rfc3339(*expires), "hosts": hosts })
        });
        print_json(&json!({ "schema": 1, "without_tls": plain, "expiring": Vec::from_iter(entries) }));
        return Ok(code);
    }
    for PlainHost { host, connections, nodes } in &plain {
        let connections = zkctl_data::counted(*connections as u64, "connection");
        let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
        out(&format!("{host}: {connections} without TLS, to {}\n", nodes.join(", ")));
    }
    if plain.is_empty() && code == 0 {
        out("all currently connected clients use TLS\n");
    }
    for ((expires, subject), hosts) in expiring {
        let hosts = Vec::from_iter(hosts).join(", ");
        out(&format!("{hosts}: the certificate of {subject} {}\n", expiry_text(expires)));
    }
    Ok(code)
}

fn plain_hosts(servers: &[Clients]) -> Vec<PlainHost> {
    let mut hosts = BTreeMap::<&str, PlainHost>::new();
    let connections = servers.iter().flat_map(|server| &server.connections);
    for connection in connections.filter(|connection| connection.tls == Some(false)) {
        let host = connection.address.rsplit_once(':').map_or("", |(host, _)| host);
        let found =
            hosts.entry(host).or_insert_with(|| PlainHost { host: host.into(), ..PlainHost::default() });
        found.connections += 1;
        found.nodes.insert(connection.node.clone());
    }
    hosts.into_values().collect()
}

fn expiring(servers: &[Clients]) -> Expiring<'_> {
    let (mut found, soon) = (Expiring::new(), unix_seconds() + EXPIRING_WITHIN_S);
    for client in servers.iter().flat_map(|server| &server.with_tls) {
        if let Some(shown) = client.certificate.as_ref().filter(|shown| shown.expires < soon) {
            found.entry((shown.expires, &shown.subject)).or_default().insert(&client.host);
        }
    }
    found
}

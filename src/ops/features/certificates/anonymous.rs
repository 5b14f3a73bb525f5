//! TLS for a client that has no certificate, as in a checkout without the CA's key. It needs only the CA's certificate.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use super::{allows_weak, base};
use crate::hosts::transport::{Command, Fleet, Target};
use crate::inventory::tls::{Certificates, for_node};
use crate::inventory::{Become, Ensemble, Node};
use crate::runner::job::Context;
use zkctl_client::Tls;
use zkctl_proto::config::{Store, TlsSettings};
use zkctl_proto::text::Kind;

/// Verifies the servers with the inventory's `tls.ca`, or else with the CA certificate of the first host that has one. The
/// error says why there is none.
pub(crate) async fn anonymous_tls(context: &Context, ensemble: &Ensemble) -> Result<Tls, String> {
    if let Some(path) = given_authority(ensemble).filter(|path| path.exists()) {
        let name = format!("tls.ca: {}", path.display());
        let pem = File::open(&path).and_then(|file| Kind::KeyStore.read_bytes(file));
        return trusting(ensemble, &name, &pem.map_err(|e| format!("{name}: {e}"))?);
    }
    let (fleet, mut causes) = (Fleet::new(Arc::clone(&context.transport)), Vec::new());
    let mut found = None;
    for node in &ensemble.nodes {
        let pem = of_host(&fleet, ensemble, node).await;
        match pem.and_then(|pem| trusting(ensemble, &node.paths.authority(), pem.as_bytes())) {
            Ok(tls) => {
                context.note(format!(
                    "connecting without a client certificate; the CA's certificate is from {}",
                    node.name
                ));
                found = Some(tls);
                break;
            }
            Err(why) => causes.push(format!("{}: {why}", node.name)),
        }
    }
    fleet.close().await;
    found.ok_or_else(|| format!("no host gave the CA's certificate ({})", causes.join("; ")))
}

fn given_authority(ensemble: &Ensemble) -> Option<PathBuf> {
    let Certificates::Given { ca, .. } = &ensemble.tls.as_ref()?.certificates else { return None };
    Some(for_node(ca, &ensemble.nodes.first()?.name, &base(ensemble)))
}

async fn of_host(fleet: &Fleet, ensemble: &Ensemble, node: &Node) -> Result<String, String> {
    // Every user can read the file, and clients need no sudo.
    let mut node = node.clone();
    node.ssh.become_root = Become::No;
    let values =
        [node.service.user.clone().unwrap_or_default(), node.paths.dir.clone(), node.paths.authority()];
    let script = Command::host_script(include_str!("host_authority.sh"), values);
    fleet.run_on(&Target::of(ensemble, &node), script).await?.into_text()
}

fn trusting(ensemble: &Ensemble, name: &str, pem: &[u8]) -> Result<Tls, String> {
    let settings = TlsSettings {
        trust_store: Store { location: "ca.pem".into(), ..Store::default() },
        allows_weak: ensemble.nodes.iter().any(allows_weak),
        ..TlsSettings::default()
    };
    Tls::load(&settings, &|_| Ok(pem.to_vec())).map_err(|why| format!("{name}: {why}"))
}

//! Certificates for an inventory's `tls`: storing the CA key, issuing and checking the nodes' certificates, and those of
//! clients; CA rotation and revocation.

mod addresses;
mod anonymous;
pub(crate) mod authority;
mod clients;
mod keyring;
mod probes;
mod retired;
mod revoke;
mod rollout;
mod rotate;
#[cfg(test)]
mod tests;
mod trust;

pub(crate) use addresses::{Addresses, check_upgrade, early_renewal};
pub(crate) use anonymous::anonymous_tls;
pub use authority::VALID_DAYS;
pub(crate) use clients::own_tls;
pub use clients::{ClientCertificate, client_certificate};
pub(crate) use probes::{accept, take_only_tls};
pub(crate) use retired::RetiredKeys;
pub use revoke::revoke;
pub use rotate::{RotateOptions, rotate};

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use self::authority::{
    Authority, Holder, expiry, issue_time_after, node_subject, reason_to_renew, urgent_reason_to_renew,
};
use self::keyring::Keyring;
use self::trust::{Consensus, Trust};
use crate::base::advice::{advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::failure::{Failure, exit};
use crate::base::pem::certificates_in;
use crate::hosts::facts::NodeView;
use crate::inventory::tls::{Certificates, for_node};
use crate::inventory::{self, Ensemble, Node, is_wildcard};
use crate::planner::goal::Certificate;
use crate::planner::step::AuthorityFile;
use crate::runner::job::Context;
use zkctl_proto::config::ALLOW_WEAK_CERTIFICATES;
use zkctl_proto::ids::Sid;
use zkctl_proto::text::Kind;
use zkctl_security::{check_chain, check_identity, check_names, pem_certificates, plain_pem, revoked_lines};

/// Follows the reason for a certificate that the old CA cannot cross-sign.
const NEEDS_NEW_AUTHORITY: &str =
    "; the new CA signs the next one, which only clients with the new ca.pem accept";

/// The certificates that a deploy gives the nodes.
#[derive(Default)]
pub(crate) struct Issued {
    pub(crate) certificates: BTreeMap<Sid, Certificate>,
    /// The CA that has signed them, if it is new and not saved yet.
    pub(crate) new_authority: Option<AuthorityFile>,
}

/// Keeps a CA file out of git that an earlier release has written, or that was copied from another operator.
pub(crate) fn ignore_authority(context: &Context, ensemble: &Ensemble) {
    let file = own_place(ensemble, "").ok().and_then(|place| keyring::file_of(ensemble, place));
    let Some(file) = file.filter(|file| crate::base::git_ignore::is_exposed(file)) else { return };
    match crate::base::git_ignore::add(&file) {
        Ok(()) => context.note(format!("{} holds the CA's key, and was added to .gitignore", file.display())),
        Err(error) => context.warning(format!("git does not ignore {}: {error}", file.display())),
    }
}

fn invalid(why: impl Into<String>) -> Failure {
    Failure::new(exit::INVALID, why).state("nothing was changed")
}

fn base(ensemble: &Ensemble) -> PathBuf {
    ensemble.file.parent().map(Path::to_owned).unwrap_or_default()
}

/// The names and addresses by which servers, clients and the node's own host reach it, and `more`.
fn hosts(node: &Node, more: Vec<String>) -> Vec<String> {
    let bind = node.bind.clone().filter(|bind| !is_wildcard(bind));
    let mut hosts: Vec<String> =
        [node.address.clone(), node.host.clone()].into_iter().chain(bind).chain(more).collect();
    hosts.extend(["localhost", "127.0.0.1"].map(str::to_owned));
    hosts.sort();
    hosts.dedup();
    hosts
}

/// The certificate for each node whose facts are known, and the CA if it is new. Nothing is written.
pub(crate) fn issue(
    ensemble: &Ensemble,
    views: &[NodeView],
    addresses: &Addresses,
) -> Result<Issued, Failure> {
    let nodes = views.iter().filter(|view| view.in_inventory && view.facts.is_ok());
    let Some(tls) = &ensemble.tls else { return Ok(Issued::default()) };
    let revoked = trust::revoked(views, unix_seconds());
    let apache = ensemble.nodes.iter().find(|node| !node.engine.profile().reads_zkctl_settings);
    if let (Some(node), Some(subject)) = (apache, revoked.keys().next()) {
        let what = format!(
            "tls: {subject} is revoked, but Apache ZooKeeper on {} would still accept the certificate",
            node.name
        );
        return Err(invalid(what).advise(advice!(
            "first replace the CA that signed the revoked certificate: `{}`",
            zkctl!("tls", "rotate")
        )));
    }
    match &tls.certificates {
        Certificates::Given { cert, key, ca } => {
            let new =
                nodes.clone().map(|view| Ok((view.node.sid, given(ensemble, &view.node, [key, cert, ca])?)));
            let mut new: BTreeMap<Sid, Certificate> = new.collect::<Result<_, Failure>>()?;
            nodes.clone().try_for_each(|view| check_trust(view, new.values()))?;
            // Where all of Apache's servers run already, they show whether they accept each other.
            let begins = |view: &NodeView| {
                view.node.engine.profile().runs_on_jvm
                    && !(view.runs(|engine| engine.runs_on_jvm) && in_use(view).is_some())
            };
            let refusal =
                |view: &NodeView| addresses.refusal(&view.node, &new.get(&view.node.sid)?.new.as_ref()?.0);
            if let Some(what) = nodes.clone().find_map(refusal).filter(|_| nodes.clone().any(begins)) {
                return Err(invalid(what).next(addresses::ADD_ADDRESS));
            }
            new.values_mut().for_each(|new| new.authority += &revoked_lines(&revoked));
            Ok(Issued { certificates: new, new_authority: None })
        }
        Certificates::Made { authority } => made(ensemble, nodes.collect(), views, authority, addresses),
    }
}

/// A node's certificate from files of the operator.
fn given(ensemble: &Ensemble, node: &Node, files: [&String; 3]) -> Result<Certificate, Failure> {
    let read = |path: &String| {
        let path = for_node(path, &node.name, &base(ensemble));
        let bytes = std::fs::File::open(&path).and_then(|file| Kind::KeyStore.read_bytes(file));
        let text = bytes.map_err(|e| e.to_string()).and_then(|bytes| plain_pem(&bytes));
        text.map_err(|why| invalid(format!("tls: {}: {why}", path.display())))
    };
    let [key, cert, authority] = files;
    // A CA file may also hold the CA's key, which must not reach the hosts.
    let (pem, authority) = (format!("{}\n{}", read(key)?, read(cert)?), certificates_in(&read(authority)?));
    let refuse = |why: String| {
        let file = for_node(cert, &node.name, &base(ensemble));
        invalid(format!("tls: the certificate of {} in {}: {why}", node.name, file.display())).next(format!(
            "issue a certificate that is signed by the CA in `ca` and names {}; servers with any other certificate \
             could not connect to each other",
            node.address
        ))
    };
    check_identity(&pem, &authority, allows_weak(node)).map_err(refuse)?;
    let chain = pem_certificates(pem.as_bytes()).map_err(refuse)?;
    if let Some(shown) = chain.first() {
        check_names(shown, std::slice::from_ref(&node.address)).map_err(refuse)?;
    }
    Ok(Certificate { authority, new: Some((pem, "its certificate changes".into())) })
}

fn allows_weak(node: &Node) -> bool {
    node.config.get(ALLOW_WEAK_CERTIFICATES).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Checks that a node with its current certificate and the nodes with new ones trust each other during the rollout.
fn check_trust<'a>(view: &NodeView, mut new: impl Iterator<Item = &'a Certificate>) -> Result<(), Failure> {
    let Some((certificate, authority)) = in_use(view) else { return Ok(()) };
    let accept = |other: &Certificate| {
        let pem = other.new.as_ref().map_or("", |(pem, _)| pem);
        check_chain(pem, authority).is_ok() && check_chain(certificate, &other.authority).is_ok()
    };
    if check_chain(certificate, authority).is_err() || new.all(accept) {
        return Ok(());
    }
    let what = format!(
        "tls: {} does not trust the CA of the new certificates, or the new `ca` file does not include the CA of that \
         node's current certificate",
        view.node.name
    );
    Err(invalid(what).next(
        "first deploy a `ca` file that holds both CAs, then the new certificates. If zkctl issued the current certificates, \
         copy each node's conf/tls/node.pem, and set `cert` and `key` to the copies for the first deploy",
    ))
}

/// The certificate and CA that the node uses, if zkctl deployed them.
fn in_use(view: &NodeView) -> Option<(&str, &str)> {
    let facts = view.facts.as_ref().ok()?;
    view.uses_certificate().then_some((facts.certificate.as_deref()?, facts.authority.as_deref()?))
}

/// Issues certificates from the cluster's own CA. `views` includes leaving servers, which the others must still connect with.
///
/// Which CAs the nodes trust stays as it is, so that a deploy neither advances nor undoes a rotation.
fn made(
    ensemble: &Ensemble,
    nodes: Vec<&NodeView>,
    views: &[NodeView],
    place: &str,
    addresses: &Addresses,
) -> Result<Issued, Failure> {
    let now = unix_seconds();
    let (mut keyring, mut new) = (Keyring::read(ensemble, place)?, None);
    let in_use = Consensus::of(views, keyring.as_ref(), now);
    if keyring.is_none() && in_use.is_none() {
        let failed = |why: String| invalid(format!("tls: no CA could be created: {why}"));
        let (_, text) = Authority::create(&ensemble.name, now).map_err(|e| failed(e.to_string()))?;
        keyring = Some(Keyring::parse(&ensemble.name, &text).map_err(failed)?);
        new = keyring::file_of(ensemble, place).map(|file| AuthorityFile { path: file, text });
    }
    let common = in_use.unwrap_or_else(|| {
        let signer =
            keyring.as_ref().map(|keyring| keyring.newest.certificate().to_owned()).unwrap_or_default();
        Consensus { trust: Trust { current: signer.clone(), ..Trust::default() }, signer }
    });
    if keyring.as_ref().is_some_and(|keyring| !common.trust.authorities().any(|ca| keyring.knows(ca))) {
        return Err(outdated(place));
    }
    let key_of = |authority: &str| keyring.as_ref()?.signer(authority);
    // If a rotation replaces a CA whose key is lost, only the new CA can sign. Every server must trust it by then.
    let successor =
        common.trust.next.as_deref().filter(|_| key_of(&common.trust.current).is_none()).and_then(key_of);
    let is_trusted = |authority: &&Authority| {
        let mut files = views.iter().filter_map(self::in_use).map(|(_, text)| Trust::parse(text));
        files.all(|own| !common.fits(&own) || own.has(authority.certificate()))
    };
    let signer = key_of(&common.signer).or(successor.filter(is_trusted));
    // Clients that trust only the lost CA refuse each renewed server, so the renewals are left to `tls rotate --finish`.
    let reason_to_renew = if successor.is_some() { urgent_reason_to_renew } else { reason_to_renew };
    // Clients may still trust only the old CA.
    let is_next = common.trust.next.as_ref() == Some(&common.signer);
    let bridge = keyring.as_ref().filter(|_| is_next).and_then(Keyring::bridge).unwrap_or_default();
    let mut certificates = BTreeMap::new();
    for view in nodes {
        let (node, Ok(facts)) = (&view.node, &view.facts) else { continue };
        let hosts = hosts(node, addresses.of(node));
        let own = Trust::of(view).filter(|own| common.fits(own));
        // A host that was retired still has its key, which may have leaked, and is older than those of the hosts after it.
        let present = facts.certificate.as_deref().filter(|_| own.is_some() && view.is_deployed());
        let revoked_until = common.trust.revoked.get(&node_subject(&ensemble.name, &node.name)).copied();
        let is_revoked = present.and_then(expiry).zip(revoked_until).is_some_and(|(end, until)| end <= until);
        let problem =
            facts.certificate_problem.as_ref().map(|why| format!("its certificate cannot be used: {why}"));
        let why = problem
            .or_else(|| is_revoked.then(|| "its certificate is revoked".to_owned()))
            .or_else(|| reason_to_renew(present.unwrap_or_default(), &hosts, now));
        let new = match (why, signer) {
            (None, _) => None,
            (Some(why), Some(signer)) => {
                let at = revoked_until.map_or(now, |until| issue_time_after(until, now));
                let why = if successor.is_some() { why + NEEDS_NEW_AUTHORITY } else { why };
                Some((issue_to(signer, Holder::Server(&node.name, &hosts), at)? + &bridge, why))
            }
            (Some(why), None) if successor.is_some() => {
                let what = format!("{}: {why}, and not all servers trust the new CA yet", node.name);
                let next = advice!("resume the CA rotation with `{}`", zkctl!("tls", "rotate"));
                return Err(invalid(what).advise(next));
            }
            (Some(why), None) => {
                let what = format!(
                    "{}: {why}, and the key of the cluster's certificate authority is not in `{place}`",
                    node.name
                );
                let next = advice!(
                    "get the current file from the operator who deployed this cluster or rotated its CA, or give its location in \
                     `tls: {{ authority: ... }}`. If the key is lost, `{}` replaces the CA",
                    zkctl!("tls", "rotate", "--force")
                );
                return Err(invalid(what).advise(next));
            }
        };
        let trust =
            Trust { revoked: common.trust.revoked.clone(), ..own.unwrap_or_else(|| common.trust.clone()) };
        certificates.insert(node.sid, Certificate { authority: trust.to_text(), new });
    }
    Ok(Issued { certificates, new_authority: new })
}

/// The refusal of a CA file that has none of the nodes' CAs.
fn outdated(place: &str) -> Failure {
    let next = advice!(
        "if the CA was rotated, get the current file from the operator who rotated it. If the CA's key is lost, move \
         your copy of the file elsewhere and run `{}`",
        zkctl!("tls", "rotate", "--force")
    );
    invalid(format!("tls: the nodes trust a different certificate authority from the one in `{place}`"))
        .advise(next)
}

fn check_client_name(name: &str) -> Result<(), Failure> {
    if name == "ca" {
        return Err(Failure::new(
            exit::USAGE,
            "the name `ca` is reserved for the CA; give the client another name",
        ));
    }
    inventory::refuse_name(name).map_err(|why| Failure::new(exit::USAGE, why))
}

/// The place of the cluster's own CA. `otherwise` says what to do if the operator provides the certificates.
fn own_place<'a>(ensemble: &'a Ensemble, otherwise: &str) -> Result<&'a str, Failure> {
    let next = match ensemble.tls.as_ref().map(|tls| &tls.certificates) {
        Some(Certificates::Made { authority }) => return Ok(authority),
        Some(_) => format!("this cluster uses certificates that you provide: {otherwise}"),
        None => "write `tls: auto` into the inventory, and deploy".to_owned(),
    };
    let what = format!("cluster {} has no certificate authority of its own", ensemble.name);
    Err(Failure::new(exit::INVALID, what).next(next))
}

fn no_authority(ensemble: &Ensemble, place: &str) -> Failure {
    let what = format!("the certificate authority of cluster {} is not in `{place}`", ensemble.name);
    Failure::new(exit::INVALID, what)
        .next("the first deploy creates the CA; if the cluster was deployed from another place, copy the CA file from there")
}

fn issue_to(authority: &Authority, holder: Holder<'_>, now: u64) -> Result<String, Failure> {
    let (Holder::Server(name, _) | Holder::Client(name, _)) = holder;
    let failed = |e| invalid(format!("tls: no certificate could be made for {name}: {e}"));
    authority.issue(holder, now).map_err(failed)
}

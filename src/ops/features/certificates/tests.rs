//! What a deploy does at each point of a CA rotation, with each version of the CA file.

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::*;
use crate::base::pem::{NEXT_AUTHORITY, is_update_of};
use crate::hosts::agent::protocol::{HostFacts, NodeFacts};
use zkctl_security::RevokedNames;

/// The CA file's text during a rotation from the CA in `old`.
fn rotating(old: &str) -> String {
    format!("{old}{NEXT_AUTHORITY}\n{}", Authority::successor("c", unix_seconds()).unwrap())
}

/// Four nodes, of which the first are deployed with these `ca.pem` and `node.pem`.
fn cluster(dir: &Path, files: &[&(String, String)]) -> (Ensemble, Vec<NodeView>) {
    let nodes: String = (1..=4).map(|n| format!("- {{name: zk{n}, id: {n}, host: h{n}}}\n")).collect();
    let text = format!("cluster: c\ntls: auto\nnodes:\n{nodes}");
    let mut ensemble = inventory::parse("c.yaml", &text, dir).unwrap().0;
    ensemble.file = dir.join("c.yaml");
    let view = |(at, node): (usize, &Node)| {
        let facts = files.get(at).map(|(authority, pem)| NodeFacts {
            zoo_cfg: Some(format!("ssl.keyStore.location={}\n", node.paths.certificate())),
            authority: Some(authority.clone()),
            certificate: Some(certificates_in(pem)),
            ..NodeFacts::default()
        });
        let facts = Ok(facts.unwrap_or_default());
        NodeView::new(node.clone(), HostFacts::default(), facts)
    };
    let views = ensemble.nodes.iter().enumerate().map(view).collect();
    (ensemble, views)
}

/// A node's `ca.pem` and `node.pem` at each stage of a rotation.
fn stages(keyring: &Keyring) -> [(String, String); 5] {
    let (old, new) = (keyring.previous.clone().unwrap(), keyring.newest.certificate());
    let names = ["h1", "h2", "h3", "localhost", "127.0.0.1"].map(str::to_owned);
    let of = |ca| keyring.signer(ca).unwrap().issue(Holder::Server("zk", &names), unix_seconds()).unwrap();
    let both = Trust { current: old.clone(), next: Some(new.into()), ..Trust::default() }.to_text();
    [
        (old.clone(), of(&old)),
        (both.clone(), of(&old)),
        (both.clone(), of(new) + &keyring.bridge().unwrap()),
        (both, of(new)),
        (new.to_owned(), of(new)),
    ]
}

#[test]
fn a_deploy_neither_advances_nor_undoes_a_rotation_and_a_new_node_fits_in() {
    let dir = crate::base::scratch::dir("rotation");
    let (_, old) = Authority::create("c", unix_seconds()).unwrap();
    let both = rotating(&old);
    let keyring = Keyring::parse("c", &both).unwrap();
    let stages = stages(&keyring);
    // The three nodes go through the stages one after the other. A CA file can add a node within this range of steps.
    for (text, steps) in [(&both, 0..=12), (&old, 0..=3), (&keyring.newest_text, 3..=12)] {
        std::fs::write(dir.join("c-authority.pem"), text).unwrap();
        for step in 0..=12 {
            let files = [2, 1, 0].map(|lead| &stages[(step + lead) / 3]);
            let (ensemble, views) = cluster(&dir, &files);
            let issued = issue(&ensemble, &views, &Addresses::default());
            assert_eq!(issued.is_ok(), steps.contains(&step), "step {step} of {steps:?}");
            let Ok(Issued { certificates: issued, .. }) = issued else { continue };
            let Certificate { authority: trusted, new } = &issued[&Sid(4)];
            let (shown, _) = new.as_ref().unwrap();
            for ((authority, pem), wanted) in files.into_iter().zip(issued.values()) {
                assert_eq!((&wanted.authority, wanted.new.is_some()), (authority, false), "step {step}");
                assert_eq!(
                    check_chain(shown, authority).and(check_chain(pem, trusted)),
                    Ok(()),
                    "step {step}"
                );
            }
            // A client that has only the old CA accepts it, if the old key was there to cross-sign.
            assert!(
                step > 6 || !text.starts_with(&old) || check_chain(shown, &stages[0].0).is_ok(),
                "step {step}"
            );
        }
    }
}

#[test]
fn without_the_old_key_the_new_ca_signs_only_what_cannot_wait() {
    let dir = crate::base::scratch::dir("lost-key");
    let (lost, _) = Authority::create("c", unix_seconds()).unwrap();
    let text = rotating(lost.certificate());
    std::fs::write(dir.join("c-authority.pem"), &text).unwrap();
    let (old, new) = (lost.certificate().to_owned(), Keyring::parse("c", &text).unwrap().newest);
    let names = ["h1", "h2", "h3", "localhost", "127.0.0.1"].map(str::to_owned);
    let past_half_life = lost.issue(Holder::Server("zk", &names), unix_seconds() - 300 * 86_400).unwrap();
    let both = Trust { current: old.clone(), next: Some(new.certificate().into()), ..Trust::default() };
    let (behind, ready) = ((old, past_half_life.clone()), (both.to_text(), past_half_life));

    let (ensemble, views) = cluster(&dir, &[&ready, &ready, &behind]);
    let refusal = issue(&ensemble, &views, &Addresses::default()).err().unwrap();
    assert_eq!(refusal.what, "zk4: it has no certificate yet, and not all servers trust the new CA yet");

    let (ensemble, views) = cluster(&dir, &[&ready; 3]);
    let issued = issue(&ensemble, &views, &Addresses::default()).unwrap().certificates;
    assert_eq!(Vec::from_iter(issued.values().map(|it| it.new.is_some())), [false, false, false, true]);
    assert_eq!(check_chain(&issued[&Sid(4)].new.as_ref().unwrap().0, &ready.0), Ok(()));
    assert_eq!(issued[&Sid(4)].authority, ready.0);
}

#[test]
fn a_host_from_before_a_rotation_is_mended_and_gives_the_old_file_no_say() {
    let dir = crate::base::scratch::dir("restored-host");
    let (_, old) = Authority::create("c", unix_seconds()).unwrap();
    let keyring = Keyring::parse("c", &rotating(&old)).unwrap();
    let [before, .., after] = stages(&keyring);
    let revoked = revoked_lines(&RevokedNames::from([("CN=anna".into(), u64::MAX)]));
    let revoking = (format!("{}{revoked}# zkctl: revoked 5 CN=expired\n", after.0), after.1.clone());
    let (ensemble, views) = cluster(&dir, &[&before, &after, &revoking]);
    std::fs::write(dir.join("c-authority.pem"), &old).unwrap();
    assert!(
        issue(&ensemble, &views, &Addresses::default())
            .err()
            .unwrap()
            .what
            .contains("trust a different certificate authority")
    );
    std::fs::write(dir.join("c-authority.pem"), &keyring.newest_text).unwrap();
    let issued = issue(&ensemble, &views, &Addresses::default()).unwrap().certificates;
    assert!(issued.values().all(|wanted| wanted.authority == format!("{}{revoked}", after.0)));
    assert_eq!(
        Vec::from_iter(issued.values().map(|wanted| wanted.new.is_some())),
        [true, false, false, true]
    );

    let mut with_apache = ensemble.clone();
    with_apache.nodes[3].engine = inventory::Engine::Apache;
    assert!(
        issue(&with_apache, &views, &Addresses::default())
            .err()
            .unwrap()
            .what
            .contains("Apache ZooKeeper on zk4 would still accept the certificate")
    );
}

#[test]
fn only_a_ca_that_allows_intermediates_bridges_to_its_successor() {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let certificate = params.self_signed(&key).unwrap().pem();
    let keyring = Keyring::parse("c", &rotating(&(key.serialize_pem() + &certificate))).unwrap();
    assert!(keyring.cross_certificate().is_some() && keyring.bridge().is_none());
    let keyless = Keyring::parse("c", &rotating(&certificate)).unwrap();
    assert!(keyless.knows(&certificate) && keyless.cross_certificate().is_none());
}

#[test]
fn a_ca_file_is_read_however_it_was_saved_and_clients_files_follow_it() {
    let (first, old) = Authority::create("c", unix_seconds()).unwrap();
    let both = rotating(&old);
    let keyring = Keyring::parse("c", &both).unwrap();
    for text in [both.replace('\n', "\r\n"), both.replace('\n', "\\n"), both.replace('\n', " ")] {
        let read = Keyring::parse("c", &text).unwrap();
        assert!(read.certificates() == keyring.certificates() && read.bridge().is_some());
    }
    let (old, both, new) = (first.certificate(), &keyring.certificates(), keyring.newest.certificate());
    assert!(is_update_of(both, old.as_bytes()) && is_update_of(new, both.as_bytes()));
    assert!(!is_update_of(old, both.as_bytes()) && !is_update_of(new, old.as_bytes()));
}

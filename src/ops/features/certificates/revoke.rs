//! `tls revoke`: shuts out every certificate that was issued for a name so far, except the one that a current node uses. It needs
//! neither the CA's key nor a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::authority::{expiry, expiry_if_issued, node_subject};
use super::retired::{OWN_TRUST, retired_names};
use super::rollout::{NodeFiles, Rollout, Stage, Survey, TlsNode};
use super::rotate::subject_of;
use super::trust::{self, Trust};
use super::{check_client_name, own_place};
use crate::base::advice::{advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::NodeView;
use crate::identity::Intent;
use crate::planner::releases::too_old;
use crate::planner::step::CertificatePurpose;
use crate::planner::{Plan, Step};
use crate::rules::Situation;
use crate::runner::event::Question;
use crate::runner::executor::unfinished;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation};
use zkctl_security::RevokedNames;

/// Revokes the certificates of the client or the retired node with this name, on every host that can be reached.
pub async fn revoke(context: &Context, name: &str, dry_run: bool) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    // As ACLs and `tls rotate` write it.
    let name = name.strip_prefix("x509:").unwrap_or(name);
    let name = name.strip_prefix("CN=").unwrap_or(name);
    let name = name.strip_suffix(&format!(",O={}", job.ensemble.name)).unwrap_or(name);
    check_client_name(name)?;
    own_place(&job.ensemble, "revoke the certificate at your CA, and name the CRL in `zkctl.ssl.crlFiles`")?;
    if let Some(node) = job.ensemble.nodes.iter().find(|node| node.config.contains_key(OWN_TRUST)) {
        let what =
            format!("{} checks its clients against {OWN_TRUST}, which zkctl does not manage", node.name);
        return Err(Failure::new(exit::USAGE, what)
            .next("remove that setting and deploy, or name a CRL in `zkctl.ssl.crlFiles`"));
    }
    let outcome = runner::run(&job, "tls", dry_run, |survey| revocation(&job, name, survey)).await?;
    if outcome.done {
        // A certificate that is issued in the second of the revocation would count as revoked.
        sleep(Duration::from_secs(1)).await;
    }
    Ok(outcome)
}

struct Revocation<'a> {
    rollout: Rollout<'a>,
    /// What this command revokes.
    subjects: RevokedNames,
    question: String,
    notes: Vec<String>,
    /// The nodes that the stage leaves out, or that may ignore it.
    unconfirmed: Vec<String>,
}

fn revocation<'a>(job: &'a Job<'a>, name: &str, survey: &Survey) -> Result<Revocation<'a>, Failure> {
    survey.check(&job.ensemble.name)?;
    refuse_apache(survey)?;
    let (cluster, now) = (&job.ensemble.name, unix_seconds());
    let (of_client, of_node) = (format!("CN={name}"), node_subject(cluster, name));
    let mut revoked = trust::revoked(&survey.views, now);
    // A certificate may come from a machine whose clock is ahead.
    let last_expiry = |subject: &str| {
        let shown = survey.servers.iter().flat_map(|server| expiries(server, subject));
        shown.chain(revoked.get(subject).copied()).fold(expiry_if_issued(now), u64::max)
    };
    let mut subjects = RevokedNames::from([(of_client.clone(), last_expiry(&of_client))]);
    let (mut notes, mut unconfirmed) = (Vec::new(), unconfirmed(survey));
    match NodeKey::of(survey, name) {
        NodeKey::Unused => {
            subjects.insert(of_node.clone(), last_expiry(&of_node));
            notes.push(format!("if {name} was a node, this also revokes its key ({of_node})"));
        }
        NodeKey::InUse { expires } => {
            subjects.insert(of_node, expires.saturating_sub(1));
            notes.push(format!(
                "this does not revoke the certificate of the node {name}, only the earlier certificates of that node; if its \
                 current key has leaked, run `zkctl tls rotate`"
            ));
        }
        NodeKey::Unknown => unconfirmed.push(format!(
            "{name}: no key of a node with this name is revoked, because the certificate that is in use could not be read"
        )),
    }
    for (subject, until) in &subjects {
        let listed = revoked.entry(subject.clone()).or_default();
        *listed = u64::max(*listed, *until);
    }
    let files = survey.servers.iter().map(|server| NodeFiles {
        node: server.node.name.clone(),
        trust: Trust { revoked: revoked.clone(), ..server.trust.clone() },
        identity: None,
    });
    let stage = Stage::on(CertificatePurpose::Revoke { subject: of_client.clone() }, files.collect());
    let rollout = Rollout::new(job, survey, stage.into_iter().collect(), false);
    let open: usize = survey.servers.iter().map(|server| connections(server, &subjects).count()).sum();
    if open > 0 {
        notes.push(format!("connections of {of_client} that this closes: {open}"));
    } else if job.ensemble.node(name).is_none()
        && !retired_names(&job.context.directory, cluster).contains(name)
    {
        job.context.warning(format!(
            "no current connection of {of_client} was found, and no node of that name is known; the name is revoked anyway, \
             so check its spelling, since zkctl keeps no list of clients"
        ));
    }
    if !survey.servers.iter().all(|server| server.node.demands_certificates()) {
        let note = "the servers also accept clients without a certificate, so the revoked client loses only its x509 \
                    identity; to refuse its connections, set `tls: { clients: required }`";
        notes.push(note.into());
    }
    let question = format!("Revoke the certificates of {name} in cluster {}?", job.ensemble.name);
    Ok(Revocation { rollout, subjects, question, notes, unconfirmed })
}

/// Whether a current node has a certificate for the name that is revoked.
enum NodeKey {
    Unused,
    /// All certificates of nodes have one lifetime, so the node's earlier ones expire before this time.
    InUse {
        expires: u64,
    },
    Unknown,
}

impl NodeKey {
    /// A member that the inventory lacks is a current node too.
    fn of(survey: &Survey, name: &str) -> NodeKey {
        let may_be_it = |view: &NodeView| view.node.name == name || !view.in_inventory;
        let hides_key = |view: &NodeView| view.facts.is_err() || (view.is_running() && !view.is_deployed());
        if survey.views.iter().any(|view| may_be_it(view) && hides_key(view)) {
            return NodeKey::Unknown;
        }
        // A node that was renamed keeps its certificate.
        let is_for_name = |server: &&TlsNode| {
            let subject = subject_of(&server.certificate);
            subject.map_or(server.node.name == name, |subject| subject.starts_with(&format!("CN={name},")))
        };
        let expiries = survey.servers.iter().filter(is_for_name).map(|server| expiry(&server.certificate));
        match expiries.min() {
            None => NodeKey::Unused,
            Some(None) => NodeKey::Unknown,
            Some(Some(expires)) => NodeKey::InUse { expires },
        }
    }
}

impl Operation for Revocation<'_> {
    type Facts = Survey;

    /// The servers look once a second for connections to close.
    const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(60);

    fn situation<'a>(&'a self, survey: &'a Survey) -> Situation<'a> {
        Situation::new(self.rollout.job.inquiry(), Intent::Stop, &survey.views)
    }

    fn plan(&self, survey: &Survey) -> Plan {
        let more = unconfirmed(survey).into_iter().filter(|line| !self.unconfirmed.contains(line));
        let later = self.unconfirmed.iter().cloned().chain(more).collect();
        Plan { notes: self.notes.clone(), later, ..self.rollout.plan(survey) }
    }

    fn question(&self, _: &Plan, _: &Survey) -> Option<Question> {
        Some(Question::plain(&self.question))
    }

    fn begin(&mut self, plan: &mut Plan, survey: &Survey) -> Result<(), Failure> {
        self.rollout.begin(plan, survey)
    }

    fn before_step(&mut self, step: &Step, _: &Survey) -> Result<(), Failure> {
        self.rollout.before_step(step)
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        self.rollout.after_step(step);
        Ok(())
    }

    fn verify(&self, survey: &Survey) -> Result<(), Failure> {
        for server in &survey.servers {
            if let Some(subject) = connections(server, &self.subjects).next() {
                return Err(unfinished(format!("{subject} is still connected to {}", server.node.name)));
            }
        }
        self.rollout.verify(survey)
    }
}

fn refuse_apache(survey: &Survey) -> Result<(), Failure> {
    let apache = survey.views.iter().filter(|view| {
        view.runs(|engine| !engine.reads_zkctl_settings) || !view.node.engine.profile().reads_zkctl_settings
    });
    let names: Vec<&str> = apache.map(|view| view.node.name.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let what = format!("{}: Apache ZooKeeper cannot revoke a client by its name", names.join(", "));
    let next = advice!(
        "replace the CA with `{}`, and do not issue a new certificate to that client",
        zkctl!("tls", "rotate")
    );
    Err(Failure::new(exit::PREFLIGHT, what).state("nothing was changed").advise(next))
}

/// For each connection of this subject, when its certificate expires.
fn expiries<'a>(server: &'a TlsNode, subject: &'a str) -> impl Iterator<Item = u64> + 'a {
    let shown = server.clients().filter_map(|client| client.certificate.as_ref());
    shown.filter(move |shown| shown.subject == subject).map(|shown| shown.expires)
}

/// The subject of each connection whose certificate is among the revoked ones.
fn connections<'a>(server: &'a TlsNode, revoked: &'a RevokedNames) -> impl Iterator<Item = &'a str> {
    let shown = server.clients().filter_map(|client| client.certificate.as_ref());
    shown
        .filter(|shown| revoked.get(&shown.subject).is_some_and(|until| shown.expires <= *until))
        .map(|shown| shown.subject.as_str())
}

/// The nodes that are not known to refuse the client, each with the reason.
fn unconfirmed(survey: &Survey) -> Vec<String> {
    let silent =
        survey.servers.iter().filter_map(|server| Some((server.node.sid, server.silence()?.clone())));
    // An earlier release ignores the revocation, also if its server is stopped now.
    let old = survey.views.iter().filter_map(|view| Some((view.node.sid, too_old(view, "0.2.0")?)));
    let reasons: BTreeMap<_, _> = silent.chain(old).collect();
    let silent = survey.servers.iter().filter_map(|server| {
        Some(format!(
            "{}: the revocation is not confirmed: {}",
            server.node.name,
            reasons.get(&server.node.sid)?
        ))
    });
    survey.unreachable().into_iter().chain(silent).collect()
}

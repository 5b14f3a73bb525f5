//! `tls revoke`: shuts out every certificate that a client has got so far. It needs neither the CA's key nor a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::authority::expiry_if_issued;
use super::rollout::{NodeFiles, Rollout, Server, Stage, Survey};
use super::trust::{self, Trust};
use super::{check_client_name, own_place};
use crate::base::advice::{advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::failure::{Failure, exit};
use crate::identity::Intent;
use crate::inventory::Node;
use crate::planner::releases::too_old;
use crate::planner::step::CertificatePurpose;
use crate::planner::{Plan, Step};
use crate::runner::event::Question;
use crate::runner::executor::unfinished;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation};

/// It replaces the trust store in which revocations are recorded.
const OWN_TRUST: &str = "ssl.server.trustStore.location";

/// Revokes the certificates of the client with this name, on every host that can be reached.
pub async fn revoke(context: &Context, name: &str, dry_run: bool) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    // As ACLs and `tls rotate` write it.
    let name = name.strip_prefix("x509:").unwrap_or(name);
    let name = name.strip_prefix("CN=").unwrap_or(name);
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
    subject: String,
    /// Certificates that expire up to this time are revoked.
    until: u64,
    question: String,
    notes: Vec<String>,
    /// The nodes that the stage leaves out, or that may ignore it.
    unconfirmed: Vec<String>,
}

fn revocation<'a>(job: &'a Job<'a>, name: &str, survey: &Survey) -> Result<Revocation<'a>, Failure> {
    survey.check(&job.ensemble.name)?;
    refuse_apache(survey)?;
    let (subject, now) = (format!("CN={name}"), unix_seconds());
    let shown: Vec<u64> = survey.servers.iter().flat_map(|server| expiries(server, &subject)).collect();
    let mut revoked = trust::revoked(&survey.views, now);
    // A certificate may come from a machine whose clock is ahead.
    let known = shown.iter().chain(revoked.get(&subject)).copied();
    let until = known.fold(expiry_if_issued(now), u64::max);
    revoked.insert(subject.clone(), until);
    let files = survey.servers.iter().map(|server| NodeFiles {
        node: server.node.name.clone(),
        trust: Trust { revoked: revoked.clone(), ..server.trust.clone() },
        identity: None,
    });
    let stage = Stage::on(CertificatePurpose::Revoke { subject: subject.clone() }, files.collect());
    let rollout = Rollout::new(job, survey, stage.into_iter().collect(), false);
    let mut notes = Vec::new();
    notes.push(match shown.len() {
        0 => format!(
            "no current connection of {subject} was found; check the name, since zkctl keeps no list of clients"
        ),
        count => format!("connections of {subject} that this closes: {count}"),
    });
    if job.ensemble.node(name).is_some() {
        notes.push(format!(
            "this does not revoke the certificate of the node {name}; if its key has leaked, run `zkctl tls rotate`"
        ));
    }
    if !survey.servers.iter().all(|server| demands_certificates(&server.node)) {
        let note = "the servers also accept clients without a certificate, so the revoked client loses only its x509 \
                    identity; to refuse its connections, set `tls: { clients: required }`";
        notes.push(note.into());
    }
    let question = format!("Revoke the certificates of {name} in cluster {}?", job.ensemble.name);
    Ok(Revocation { rollout, subject, until, question, notes, unconfirmed: unconfirmed(survey) })
}

impl Operation for Revocation<'_> {
    type Facts = Survey;

    /// The servers look once a second for connections to close.
    const FINAL_WAIT: Duration = Duration::from_secs(60);

    fn intent(&self) -> Intent {
        Intent::Stop
    }

    fn plan(&self, survey: &Survey) -> Plan {
        let more = unconfirmed(survey).into_iter().filter(|line| !self.unconfirmed.contains(line));
        let later = self.unconfirmed.iter().cloned().chain(more).collect();
        Plan { notes: self.notes.clone(), later, ..self.rollout.plan(survey) }
    }

    fn question(&self, _: &Plan, _: &Survey) -> Option<Question> {
        Some(Question::plain(&self.question))
    }

    fn begin(&mut self, survey: &Survey) -> Result<(), Failure> {
        self.rollout.begin(survey)
    }

    fn before_step(&mut self, step: &Step, _: &Survey) -> Result<(), Failure> {
        self.rollout.before_step(step)
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        self.rollout.after_step(step);
        Ok(())
    }

    fn verify(&self, survey: &Survey) -> Result<(), Failure> {
        let is_open = |server: &&Server| expiries(server, &self.subject).any(|expires| expires <= self.until);
        match survey.servers.iter().find(is_open) {
            Some(server) => {
                Err(unfinished(format!("{} is still connected to {}", self.subject, server.node.name)))
            }
            None => self.rollout.verify(survey),
        }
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
fn expiries<'a>(server: &'a Server, subject: &'a str) -> impl Iterator<Item = u64> + 'a {
    let shown = server.clients().filter_map(|client| client.certificate.as_ref());
    shown.filter(move |shown| shown.subject == subject).map(|shown| shown.expires)
}

fn demands_certificates(node: &Node) -> bool {
    let is_needed = |value: &String| value.is_empty() || value.eq_ignore_ascii_case("need");
    node.takes_only_tls() && node.config.get("ssl.clientAuth").is_none_or(is_needed)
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

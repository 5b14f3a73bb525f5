//! `tls rotate`: replaces the CA of `tls: auto` while the ensemble serves.
//!
//! | command | stage | nodes trust | servers show a certificate of |
//! |---|---|---|---|
//! | `rotate` | trust both | old, new | the old CA |
//! | | reissue | old, new | the new CA, cross-signed by the old one for the clients that trust only that |
//! | `--finish` | reissue | old, new | the new CA alone |
//! | | drop | new | the new CA alone |
//!
//! A node at one stage accepts every node at the next, and the reverse. The stages still to do follow from the hosts' files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::authority::{Authority, Holder};
use super::keyring::{Keyring, file_of};
use super::rollout::{NodeFiles, Rollout, Stage, Survey, TlsNode};
use super::trust::{Consensus, Trust};
use super::{base, hosts, invalid, issue_to, outdated, own_place};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::base::git_ignore;
use crate::base::pem::NEXT_AUTHORITY;
use crate::identity::Intent;
use crate::planner::step::{AuthorityFile, CertificatePurpose};
use crate::planner::{Action, Plan, Step};
use crate::rules::Situation;
use crate::runner::event::Question;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation, changed_since};
use zkctl_security::{check_chain, pem_certificates, subject};

fn renew_clients() -> Advice {
    advice!(
        "give each client new files with `{}`, and let it reconnect",
        zkctl!("tls", "client", "NAME", "--to", "DIR")
    )
}

/// Options of `tls rotate`.
#[derive(Clone, Copy, Debug, Default)]
pub struct RotateOptions {
    /// Drop the old CA.
    pub finish: bool,
    /// With `finish`, go on although clients may still need the old CA. Without, begin although its key is lost.
    pub force: bool,
    /// Only show the plan.
    pub dry_run: bool,
}

/// Begins, resumes or finishes a CA rotation.
pub async fn rotate(context: &Context, options: RotateOptions) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    let own =
        "deploy a `ca` file with both CAs, then the new certificates, then a `ca` file with the new CA only";
    let place = own_place(&job.ensemble, own)?;
    let keyring = Keyring::read(&job.ensemble, place)?;
    let after = Mutex::default();
    let goal = |survey: &Survey| {
        let rotation = Rotation {
            job: &job,
            place,
            options,
            trust: common_trust(&job, survey, keyring.as_ref())?,
            after: &after,
        };
        if options.finish { rotation.finish(keyring, survey) } else { rotation.begin(keyring, survey) }
    };
    let mut outcome = runner::run(&job, "tls", options.dry_run, goal).await?;
    if outcome.done {
        // The notes stay in the plan for the JSON output.
        for note in after.into_inner().unwrap_or_default() {
            context.note(note.clone());
            outcome.plan.notes.push(note);
        }
    }
    Ok(outcome)
}

/// What the nodes trust. Refuses unless all members can take part: one that is left out could not connect to the others.
fn common_trust(job: &Job<'_>, survey: &Survey, keyring: Option<&Keyring>) -> Result<Trust, Failure> {
    let refuse = |code, what: String| Failure::new(code, what).state("nothing was changed");
    let unreachable = survey.unreachable();
    if !unreachable.is_empty() {
        let next = "a CA rotation needs every host; bring the missing host back, or remove its node first";
        return Err(refuse(exit::PARTIAL, unreachable.join("\n")).next(next));
    }
    survey.check(&job.ensemble.name)?;
    if let Some(view) = survey.views.iter().find(|view| !view.in_inventory) {
        let what =
            format!("{} is a member of the ensemble, but the inventory does not list it", view.node.name);
        return Err(refuse(exit::PREFLIGHT, what)
            .next("use the current inventory, which names every member, or deploy this inventory first"));
    }
    let fit = |all: &Consensus| survey.servers.iter().all(|server| all.fits(&server.trust));
    let common = Consensus::of(&survey.views, keyring, unix_seconds()).filter(fit);
    common.map(|common| common.trust).ok_or_else(|| {
        refuse(exit::PREFLIGHT, "the nodes trust different CAs".into())
            .advise(advice!("run `{}` first", zkctl!("deploy")))
    })
}

struct Rotation<'a> {
    job: &'a Job<'a>,
    /// The inventory's `tls.authority`.
    place: &'a str,
    options: RotateOptions,
    trust: Trust,
    /// Notes about the result, from the final check.
    after: &'a Mutex<Vec<String>>,
}

/// One half of a rotation: up to `--finish`, or that.
struct Rotating<'a> {
    rotation: Rotation<'a>,
    rollout: Rollout<'a>,
    /// The certificate of the new CA.
    new: String,
    /// The CA file that a stage writes.
    written: Option<PathBuf>,
    /// The newest CA in that file when it was read.
    stored: Option<String>,
    question: String,
    notes: Vec<String>,
    /// Notes for when all stages are done.
    closing: Vec<String>,
}

impl Operation for Rotating<'_> {
    type Facts = Survey;

    fn situation<'a>(&'a self, survey: &'a Survey) -> Situation<'a> {
        Situation::new(self.rollout.job.inquiry(), Intent::Stop, &survey.views)
    }

    fn plan(&self, survey: &Survey) -> Plan {
        let (mut plan, Rotation { options, trust, .. }) = (self.rollout.plan(survey), &self.rotation);
        plan.notes.extend(self.notes.iter().cloned());
        if !options.finish {
            if plan.is_empty() {
                plan.notes.extend(remaining(survey, &self.new));
            }
        } else if trust.next.is_some() && !self.rollout.has_begun() {
            let clients = old_clients(survey, &self.new);
            if !options.force && !clients.is_empty() {
                let force = zkctl!("tls", "rotate", "--finish", "--force").worded("add --force");
                let fix = advice!("{}; or {} to drop the old CA anyway", renew_clients(), force);
                plan.verdict.refuse(exit::PREFLIGHT, [Finding::error(clients.join("\n") + "\n", fix)]);
            }
            if options.force {
                plan.notes.extend(clients);
            }
            let note = "once the old CA is dropped, clients need the new certificate files to connect; this includes \
                        clients that are currently offline";
            plan.notes.push(note.into());
        } else if plan.is_empty() {
            plan.notes.push("no CA rotation is under way".into());
        }
        plan
    }

    fn question(&self, plan: &Plan, _: &Survey) -> Option<Question> {
        (!plan.is_empty()).then(|| Question::plain(&self.question))
    }

    fn begin(&mut self, plan: &mut Plan, survey: &Survey) -> Result<(), Failure> {
        self.rollout.begin(plan, survey)?;
        self.written.as_ref().map_or(Ok(()), |file| self.rotation.prepare(file, self.stored.as_deref()))
    }

    fn before_step(&mut self, step: &Step, _: &Survey) -> Result<(), Failure> {
        self.rollout.before_step(step)
    }

    /// A new CA that zkctl cannot store in the inventory's secret ends the run.
    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        self.rollout.after_step(step);
        let Rotation { job, place, .. } = self.rotation;
        let Action::AddAuthority(file) = &step.action else { return Ok(()) };
        if file_of(&job.ensemble, place).is_some() {
            return Ok(());
        }
        let what = format!("zkctl cannot write to `{place}`, so the new CA is in {}", file.path.display());
        let next = advice!(
            "append that file to the secret, delete the file, and run `{}` again",
            zkctl!("tls", "rotate")
        );
        Err(Failure::new(exit::PARTIAL, what).state("no host was changed").advise(next))
    }

    fn verify(&self, survey: &Survey) -> Result<(), Failure> {
        if let Ok(mut after) = self.rotation.after.lock() {
            after.clone_from(&self.closing);
            if !self.rotation.options.finish {
                after.extend(remaining(survey, &self.new));
            }
        }
        self.rollout.verify(survey)
    }
}

impl<'a> Rotation<'a> {
    fn begin(self, stored: Option<Keyring>, survey: &Survey) -> Result<Rotating<'a>, Failure> {
        let cluster = &self.job.ensemble.name;
        let stored_newest = stored.as_ref().map(|keyring| keyring.newest.certificate().to_owned());
        let (keyring, create) = self.with_new_authority(stored)?;
        let (new, bridge) = (keyring.newest.certificate(), keyring.bridge());
        let old: String = self.trust.authorities().filter(|ca| *ca != new).collect();
        let widened = |server: &TlsNode| {
            if server.trust.has(new) {
                server.trust.clone()
            } else {
                Trust { current: old.clone(), next: Some(new.into()), ..server.trust.clone() }
            }
        };
        let lacking = survey.servers.iter().filter(|server| !server.trust.has(new));
        let lacking = lacking.map(|server| files(server, widened(server), None)).collect();
        let is_old = |server: &&TlsNode| bridge.is_some() && check_chain(&server.certificate, new).is_err();
        let reissued = survey.servers.iter().filter(is_old).map(|server| {
            let pem = reissue(&keyring.newest, server)? + bridge.as_deref().unwrap_or_default();
            Ok(files(server, widened(server), Some(pem)))
        });
        let reissued = reissued.collect::<Result<_, Failure>>()?;
        let is_new = create.is_some();
        let elsewhere = is_new && file_of(&self.job.ensemble, self.place).is_none();
        let written = create.as_ref().map(|file| file.path.clone());
        let mut stages = Vec::from_iter(create.map(Stage::AddAuthority));
        if !elsewhere {
            stages.extend(Stage::on(CertificatePurpose::TrustBothAuthorities, lacking));
            stages.extend(Stage::on(CertificatePurpose::Reissue, reissued));
        }
        let note = "not all clients would accept the new CA when it is cross-signed by the old CA, so the servers get \
                    their new certificates only when you run the command with --finish";
        let share = |file: &PathBuf| {
            format!("{} has changed: back it up, and give it to the other operators", file.display())
        };
        Ok(Rotating {
            rollout: Rollout::new(self.job, survey, stages, true),
            new: new.to_owned(),
            closing: written.iter().map(share).collect(),
            written,
            stored: stored_newest,
            question: format!(
                "{} the CA rotation of cluster {cluster}?",
                if is_new { "Begin" } else { "Resume" }
            ),
            notes: Vec::from_iter(bridge.is_none().then(|| note.to_owned())),
            rotation: self,
        })
    }

    /// The keyring whose newest CA is to replace the present one, and the file and text to save if that CA was created just now.
    fn with_new_authority(
        &self,
        stored: Option<Keyring>,
    ) -> Result<(Keyring, Option<AuthorityFile>), Failure> {
        let (ensemble, trust) = (&self.job.ensemble, &self.trust);
        let old = match stored {
            Some(keyring) if self.is_at_rest(&keyring) => keyring.newest_text,
            stored @ Some(_) => return Ok((self.under_way(stored)?, None)),
            None if self.options.force => trust.authorities().collect(),
            None => return Err(self.lacks_key().also(". If the key is lost, add --force")),
        };
        let failed = |why: String| invalid(format!("tls: no CA could be created: {why}"));
        let new = Authority::successor(&ensemble.name, unix_seconds()).map_err(|e| failed(e.to_string()))?;
        let new = format!("{NEXT_AUTHORITY}\n{new}");
        let both = format!("{old}{new}");
        let keyring = Keyring::parse(&ensemble.name, &both).map_err(failed)?;
        let (file, text) = match file_of(ensemble, self.place) {
            Some(file) => (file, both),
            None => (base(ensemble).join(format!("{}-next-authority.pem", ensemble.name)), new),
        };
        Ok((keyring, Some(AuthorityFile { path: file, text })))
    }

    /// Whether the nodes trust the keyring's newest CA and no other.
    fn is_at_rest(&self, keyring: &Keyring) -> bool {
        self.trust.next.is_none() && self.trust.current == keyring.newest.certificate()
    }

    /// The keyring, if its newest CA is the one that the nodes are on their way to.
    fn under_way(&self, stored: Option<Keyring>) -> Result<Keyring, Failure> {
        let keyring = stored.ok_or_else(|| self.lacks_key())?;
        let new = keyring.newest.certificate();
        match &self.trust.next {
            Some(next) if next == new => Ok(keyring),
            Some(_) => {
                let what = format!("a CA rotation is under way, and its new CA is not in `{}`", self.place);
                Err(invalid(what).next("get the current file from the operator who began the rotation"))
            }
            None if !keyring.knows(&self.trust.current) => Err(outdated(self.place)),
            // Apache ZooKeeper keeps one certificate for each subject of a PEM file.
            None if subject_of(new) == subject_of(&self.trust.current) => {
                let what = format!("the two CAs in `{}` have the same subject", self.place);
                Err(invalid(what).next("give the new CA another name"))
            }
            None => Ok(keyring),
        }
    }

    fn lacks_key(&self) -> Failure {
        invalid(format!("the key of the cluster's certificate authority is not in `{}`", self.place))
            .next("get that file from the operator who deployed this cluster before")
    }

    /// Before a CA file is written: refuses if its newest CA is not `expected` any more, and keeps the file out of git.
    fn prepare(&self, file: &Path, expected: Option<&str>) -> Result<(), Failure> {
        if file_of(&self.job.ensemble, self.place).is_some() {
            let stored = Keyring::read(&self.job.ensemble, self.place)?;
            if stored.as_ref().map(|keyring| keyring.newest.certificate()) != expected {
                return Err(changed_since());
            }
        }
        if !file.exists()
            && let Err(error) = git_ignore::add(file)
        {
            self.job.context.warning(format!("git does not ignore {}: {error}", file.display()));
        }
        Ok(())
    }

    fn finish(self, stored: Option<Keyring>, survey: &Survey) -> Result<Rotating<'a>, Failure> {
        let keyring = match stored {
            Some(keyring) if self.is_at_rest(&keyring) => keyring,
            stored => self.under_way(stored)?,
        };
        let new = keyring.newest.certificate();
        if let Some(server) = survey.servers.iter().find(|server| !server.trust.has(new)) {
            let what = format!("{} does not trust the new CA yet", server.node.name);
            let failure = Failure::new(exit::PREFLIGHT, what).state("nothing was changed");
            return Err(failure.advise(advice!("run `{}` without --finish first", zkctl!("tls", "rotate"))));
        }
        let mut stages = Vec::new();
        if self.trust.next.is_some() {
            stages.extend(last_stages(&keyring.newest, survey)?);
        }
        let file = if keyring.previous.is_some() { file_of(&self.job.ensemble, self.place) } else { None };
        if let Some(path) = file.clone() {
            stages.push(Stage::RemoveAuthority(AuthorityFile { path, text: keyring.newest_text.clone() }));
        }
        let kept = (keyring.previous.is_some() && file.is_none())
            .then(|| format!("remove everything before the line `{NEXT_AUTHORITY}` from `{}`", self.place));
        Ok(Rotating {
            rollout: Rollout::new(self.job, survey, stages, true),
            new: new.to_owned(),
            written: file,
            stored: Some(new.to_owned()),
            question: format!("Drop the old CA of cluster {}?", self.job.ensemble.name),
            notes: Vec::new(),
            closing: ["the CA rotation is complete".to_owned()].into_iter().chain(kept).collect(),
            rotation: self,
        })
    }
}

fn files(server: &TlsNode, trust: Trust, identity: Option<String>) -> NodeFiles {
    NodeFiles { node: server.node.name.clone(), trust, identity }
}

fn reissue(authority: &Authority, server: &TlsNode) -> Result<String, Failure> {
    // A deploy may have added addresses for Apache ZooKeeper.
    let present = pem_certificates(server.certificate.as_bytes()).unwrap_or_default();
    let hosts = hosts(&server.node, present.first().map(zkctl_security::addresses).unwrap_or_default());
    issue_to(authority, Holder::Server(&server.node.name, &hosts), unix_seconds())
}

/// The stages of `--finish` on the hosts.
fn last_stages(authority: &Authority, survey: &Survey) -> Result<Vec<Stage>, Failure> {
    let new = authority.certificate();
    let needs_old = |server: &&TlsNode| {
        let is_alone = pem_certificates(server.certificate.as_bytes()).is_ok_and(|chain| chain.len() == 1);
        !is_alone || check_chain(&server.certificate, new).is_err()
    };
    let reissued = survey.servers.iter().filter(needs_old);
    let reissued =
        reissued.map(|server| Ok(files(server, server.trust.clone(), Some(reissue(authority, server)?))));
    let narrowed = survey.servers.iter().filter(|server| server.trust.next.is_some()).map(|server| {
        let mut trust = Trust { current: new.into(), next: None, ..server.trust.clone() };
        trust.revoked.retain(|_, until| authority.may_have_issued(*until));
        files(server, trust, None)
    });
    let stages = [
        Stage::on(CertificatePurpose::Reissue, reissued.collect::<Result<_, Failure>>()?),
        Stage::on(CertificatePurpose::DropOldAuthority, narrowed.collect()),
    ];
    Ok(stages.into_iter().flatten().collect())
}

pub(super) fn subject_of(pem: &str) -> Option<String> {
    subject(pem_certificates(pem.as_bytes()).ok()?.first()?)
}

/// A line for each connected client that is not known to have files of the `new` CA, and for each server that cannot tell.
fn old_clients(survey: &Survey, new: &str) -> Vec<String> {
    let new = subject_of(new);
    // Agents ask their servers with the server's own certificate.
    let own: Vec<String> =
        survey.servers.iter().filter_map(|server| subject_of(&server.certificate)).collect();
    let mut found: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for server in &survey.servers {
        let of_clients = server.clients().filter_map(|client| match &client.certificate {
            Some(shown) if Some(&shown.issuer) == new.as_ref() || own.contains(&shown.subject) => None,
            Some(shown) => {
                let name: String = shown.subject.chars().filter(|c| !c.is_control()).collect();
                Some(format!("{name} at {} still presents a certificate from the old CA", client.host))
            }
            None => Some(format!(
                "a client at {} presents no certificate, and may trust only the old CA",
                client.host
            )),
        });
        let unknown = server.silence().map(|why| format!("the clients are not known: {why}"));
        for line in of_clients.chain(unknown) {
            found.entry(line).or_default().insert(&server.node.name);
        }
    }
    found.into_iter().map(|(line, nodes)| format!("{line} ({})", Vec::from_iter(nodes).join(", "))).collect()
}

/// What is left to do once the servers are ready.
fn remaining(survey: &Survey, new: &str) -> Vec<String> {
    let mut lines = old_clients(survey, new);
    if lines.is_empty() {
        lines.push("no currently connected client presents a certificate from the old CA".into());
    }
    lines.push(format!("next: {}; then run `zkctl tls rotate --finish`", renew_clients()));
    lines
}

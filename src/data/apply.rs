//! Sends the requests of a plan in batches, and its writes in multis. It stops at the first that fails.

use std::sync::atomic::Ordering;

use super::access::{Servers, failure};
use super::checks::CHECK_ACL;
use super::plan::Plan;
use super::progress::Progress;
use super::spool::{PHASES, Phase, REQUEST_HEADER_BYTES, Request, Stage};
use zkctl_client::subtree::path::absolute;
use zkctl_client::subtree::{Answers, Batch, Pace};
use zkctl_client::{Client, ClientError, ErrorCode, Stat};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::Context;
use zkctl_ops::features::audited;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{put_multi_end, put_multi_header};
use zkctl_proto::wire::request::{CreateRequest, MultiOp, PathIntRequest, WatchedRequest};

/// The most operations and bytes of a multi, well below any usual `jute.maxbuffer`. A longer request goes alone.
const MULTI_MAX: (usize, usize) = (1000, 64 << 10);
/// The child that is created and deleted in one multi to raise a sequence counter.
const COUNTER_CHILD: &str = "/zkctl-advance-counter";

/// Like `apply`, with an entry in the audit log. `named` are the target's servers, unless they were taken from the inventory.
pub async fn apply_audited(
    context: &Context,
    (servers, named): (&mut Servers, Option<&[(String, u16)]>),
    plan: Plan,
    rate: u32,
) -> Result<(), Failure> {
    let Plan { top, creates, changes, deletes, advances, .. } = &plan;
    let mut steps = vec![format!("{top}: create {creates}, change {changes} and delete {deletes} znodes")];
    steps.extend((*advances > 0).then(|| format!("{top}: advance {advances} sequence counters")));
    audited(context, named, steps, apply(context, servers, plan, rate)).await
}

/// Writes what the operator has agreed to. `rate` is in znodes per second; 0 for no limit.
async fn apply(context: &Context, servers: &mut Servers, plan: Plan, rate: u32) -> Result<(), Failure> {
    plan.refusal().map_or(Ok(()), Err)?;
    // The session may have expired during the question. Unlike a write, this is repeated on the next one.
    servers.client.sync("/").await.map_err(failure)?;
    servers.identify(plan.identity).await?;
    let progress = Progress::new(&context.reporter, &plan.top);
    let (client, to_write, to_delete) = (&servers.client, plan.creates + plan.changes, plan.deletes);
    let mut writer = Writer { context, client, pace: Pace::new(client, rate), progress, phase: Phase::Copy };
    let phases = plan.spool.replay()?;
    context.changes.store(true, Ordering::Relaxed);
    for (phase, mut requests) in PHASES.into_iter().zip(phases) {
        writer.phase = phase;
        let mut done = 0;
        loop {
            let (mut most, mut most_bytes) = (writer.pace.znodes(), writer.pace.bytes());
            // A deletion must follow its verification directly, so a batch has only one multi.
            if phase == Phase::Prune {
                (most, most_bytes) = (most.min(MULTI_MAX.0), most_bytes.min(MULTI_MAX.1));
            }
            let (mut batch, mut znodes, mut bytes) = (Vec::new(), 0, 0);
            while znodes < most
                && bytes < most_bytes
                && let Some(request) = requests.next().transpose()?
            {
                // A verification belongs to the write that follows it.
                znodes += usize::from(request.stage != Stage::Verify);
                bytes += request.body.len();
                batch.push(request);
            }
            if batch.is_empty() {
                break;
            }
            writer.send(&batch, znodes, bytes).await.map_err(|failure| unfinished(failure, phase))?;
            done += batch.iter().filter(|request| request.stage == Stage::Write).count();
            writer.progress.report(|| match phase {
                Phase::Copy => format!("{done} of {to_write} znodes written"),
                Phase::Prune => format!("{done} of {to_delete} znodes deleted"),
                Phase::Close => "setting the final ACLs".into(),
            });
        }
    }
    Ok(())
}

fn unfinished(mut failure: Failure, phase: Phase) -> Failure {
    let (state, next) = match phase {
        Phase::Close => (
            "all values are written, but not all final ACLs",
            "run the same command again. If the command can no longer read all znodes, add --skip-unreadable and leave \
             out --prune",
        ),
        _ => ("a part of the plan may have been carried out", "run the same command again to finish it"),
    };
    failure.next.get_or_insert_with(|| next.into());
    failure.state(state)
}

struct Writer<'a> {
    context: &'a Context,
    client: &'a Client,
    pace: Pace,
    progress: Progress,
    phase: Phase,
}

impl Writer<'_> {
    async fn admit(&mut self, znodes: usize, bytes: usize) -> Result<(), Failure> {
        self.pace.admit(znodes, bytes).await;
        // The final ACLs are one step: another run could not read what has its own.
        match self.phase != Phase::Close && self.context.interrupted.load(Ordering::Relaxed) {
            true => Err(Failure::new(exit::INTERRUPTED, "interrupted")),
            false => Ok(()),
        }
    }

    async fn send(&mut self, batch: &[Request], znodes: usize, bytes: usize) -> Result<(), Failure> {
        self.admit(znodes, bytes).await?;
        let of = |stage| batch.iter().filter(|request| request.stage == stage).collect::<Vec<_>>();
        self.verify(&of(Stage::Verify)).await?;
        self.write(of(Stage::Protect).chunks(1).collect()).await?;
        match self.phase {
            Phase::Prune => self.delete(&of(Stage::Write)).await?,
            _ => self.write(multis(&of(Stage::Write))).await?,
        }
        self.advance(&of(Stage::Advance)).await?;
        self.write(of(Stage::Close).chunks(1).collect()).await
    }

    async fn verify(&self, requests: &[&Request]) -> Result<(), Failure> {
        let mut batch = Batch::default();
        for Request { path, .. } in requests {
            batch.push(OpCode::Exists, |out| WatchedRequest { path, watch: false }.encode(out));
        }
        let answers = self.client.send_batch(batch).await.map_err(failure)?;
        for (request, answer) in requests.iter().zip(answers.iter()) {
            if self.phase == Phase::Prune && matches!(answer, Err(ErrorCode::NONODE)) {
                continue;
            }
            let mut answer = answer.map_err(|code| refused(request, code))?;
            let stat = Stat::read(&mut answer).map_err(|error| failure(error.into()))?;
            let mut seen = Reader::new(&request.body);
            if [stat.czxid, stat.mzxid, stat.aversion.into()].into_iter().any(|now| seen.i64() != Ok(now)) {
                return Err(refused(request, ErrorCode::BADVERSION));
            }
        }
        Ok(())
    }

    /// Skips the znodes that another client has deleted meanwhile, as the consumer of a queue does.
    async fn delete(&self, requests: &[&Request]) -> Result<(), Failure> {
        for group in multis(requests) {
            match first_error(&self.send_groups(&[group]).await?, |_| group.len() > 1) {
                None => continue,
                Some((.., ErrorCode::NONODE)) => {}
                Some((_, part, code)) => return Err(refused(group.get(part).unwrap_or(&group[0]), code)),
            }
            let answers = self.send_groups(&Vec::from_iter(group.chunks(1))).await?;
            for (request, answer) in group.iter().zip(answers.iter()) {
                if let Some(code) = answer.err().filter(|code| *code != ErrorCode::NONODE) {
                    return Err(refused(request, code));
                }
            }
        }
        Ok(())
    }

    /// Sends each group as one request.
    async fn send_groups(&self, groups: &[&[&Request]]) -> Result<Answers, Failure> {
        let mut batch = Batch::default();
        for group in groups {
            match group {
                [only] => batch.push(only.op, |out| out.extend_from_slice(&only.body)),
                _ => batch.push(OpCode::Multi, |out| {
                    for request in *group {
                        put_multi_header(out, request.op.wire(), false, ErrorCode(-1));
                        out.extend_from_slice(&request.body);
                    }
                    put_multi_end(out);
                }),
            }
        }
        self.client.send_batch(batch).await.map_err(|error| lost(error, groups))
    }

    async fn write(&self, groups: Vec<&[&Request]>) -> Result<(), Failure> {
        let answers = self.send_groups(&groups).await?;
        match first_error(&answers, |at| groups[at].len() > 1) {
            Some((at, part, code)) => Err(refused(groups[at].get(part).unwrap_or(&groups[at][0]), code)),
            None => Ok(()),
        }
    }

    /// Only a create raises a counter. Other clients never see the child. A multi has the steps of as many counters as fit.
    async fn advance(&mut self, requests: &[&Request]) -> Result<(), Failure> {
        let count = |request: &Request| Reader::new(&request.body).i64().unwrap_or(0) as usize;
        let mut left: usize = requests.iter().map(|request| count(request)).sum();
        let mut steps = requests.iter().flat_map(|request| std::iter::repeat_n(*request, count(request)));
        while left > 0 {
            let (mut operations, mut parents, most) = (Vec::new(), Vec::new(), self.pace.znodes());
            while parents.len() < most
                && operations.len() < MULTI_MAX.1
                && let Some(parent) = steps.next()
            {
                let path = &absolute(&parent.path, COUNTER_CHILD);
                let create = CreateRequest { path, data: None, acl: AclList::CLOSED, flags: 0, ttl_ms: None };
                MultiOp::Create(OpCode::Create, create).encode(&mut operations);
                MultiOp::Delete(PathIntRequest { path, value: -1 }).encode(&mut operations);
                parents.push(parent);
            }
            self.admit(parents.len(), 0).await?;
            let mut batch = Batch::default();
            batch.push(OpCode::Multi, |out| {
                out.extend(operations);
                put_multi_end(out);
            });
            let answers = self.client.send_batch(batch).await.map_err(failure)?;
            if let Some((_, part, code)) = first_error(&answers, |_| true) {
                return Err(refused(parents.get(part / 2).unwrap_or(&parents[0]), code));
            }
            left -= parents.len();
            self.progress.report(|| {
                format!("advancing the sequence counter of {}: {left} steps remain", parents[0].path)
            });
        }
        Ok(())
    }
}

/// Splits writes into multis.
fn multis<'a, 'r>(mut writes: &'a [&'r Request]) -> Vec<&'a [&'r Request]> {
    let mut groups = Vec::new();
    while !writes.is_empty() {
        let mut bytes = 0;
        let fits = |request: &&&Request| {
            bytes += request.body.len();
            bytes <= MULTI_MAX.1
        };
        let (group, rest) = writes.split_at(writes.iter().take(MULTI_MAX.0).take_while(fits).count().max(1));
        groups.push(group);
        writes = rest;
    }
    groups
}

/// The first failed request, the failed operation within it, and the error.
fn first_error(answers: &Answers, is_multi: impl Fn(usize) -> bool) -> Option<(usize, usize, ErrorCode)> {
    answers.iter().enumerate().find_map(|(at, answer)| match answer {
        Err(code) => Some((at, 0, code)),
        Ok(mut results) if is_multi(at) => {
            // All results of a failed multi are errors; those before the failed operation have the code 0.
            let codes = std::iter::from_fn(|| {
                let (kind, is_end, _) = (results.i32().ok()?, results.bool().ok()?, results.i32().ok()?);
                (kind == OpCode::Error.wire() && !is_end).then(|| results.i32().ok().map(ErrorCode))?
            });
            codes.enumerate().find(|(_, code)| !code.is_ok()).map(|(part, code)| (at, part, code))
        }
        Ok(_) => None,
    })
}

/// A server closes the connection of a client whose request is too long.
fn lost(error: ClientError, groups: &[&[&Request]]) -> Failure {
    let longest = groups.iter().copied().flatten().max_by_key(|request| request.body.len());
    match longest.filter(|request| error == ClientError::ConnectionLoss && request.body.len() > MULTI_MAX.1) {
        None => failure(error),
        Some(Request { path, body, .. }) => failure(error).next(format!(
            "run the same command again. If it fails here again, raise the target's jute.maxbuffer: writing {path} takes {} bytes",
            body.len() + REQUEST_HEADER_BYTES
        )),
    }
}

fn refused(request: &Request, code: ErrorCode) -> Failure {
    let (path, again) =
        (&request.path, "run the same command again; its plan shows the remaining differences");
    let is_create = matches!(request.op, OpCode::Create | OpCode::CreateContainer | OpCode::CreateTtl);
    let (what, next) = match code {
        ErrorCode::NONODE if is_create => {
            (format!("another client has deleted the parent of {path} since the plan was made"), again)
        }
        ErrorCode::BADVERSION | ErrorCode::NOTEMPTY if request.op == OpCode::Delete => (
            format!("another client has changed {path} since the plan was made; the znode was not deleted"),
            "stop that client and run the same command again; `zkctl shell deleteall` also deletes znodes that are in use",
        ),
        ErrorCode::BADVERSION | ErrorCode::NODEEXISTS | ErrorCode::NONODE | ErrorCode::NOTEMPTY => (
            format!(
                "another client has changed {path} since the plan was made; the znode was not overwritten"
            ),
            again,
        ),
        ErrorCode::NOAUTH => {
            let needed = match request.op {
                OpCode::SetData => "WRITE on it",
                OpCode::SetAcl => "ADMIN on it",
                OpCode::Exists => "READ on it",
                OpCode::Delete => "DELETE on its parent",
                OpCode::Multi => "CREATE and DELETE on it",
                _ => "CREATE on its parent",
            };
            (
                format!("{path} cannot be written: this client lacks the permission {needed}"),
                match request.stage {
                    Stage::Advance => {
                        "pass an identity with --auth, --user or --cert; or pass --no-advance-counters"
                    }
                    _ => "pass an identity with --auth, --user or --cert",
                },
            )
        }
        ErrorCode::INVALIDACL => (format!("the target refuses the ACL of {path}"), CHECK_ACL),
        ErrorCode::UNIMPLEMENTED => (
            format!("the target cannot create {path}, which has a time to live"),
            "set extendedTypesEnabled=true on the target, or remove the `mode ttl` lines from an export and import that file",
        ),
        ErrorCode::QUOTAEXCEEDED => {
            (format!("{path} would exceed a hard quota"), "raise the quota with `setquota` in `zkctl shell`")
        }
        ErrorCode::NOCHILDRENFOREPHEMERALS => {
            (format!("the parent of {path} is an ephemeral"), "choose another target")
        }
        _ => {
            (format!("the target refuses to write {path}: {code}"), "run the same command again to finish it")
        }
    };
    Failure::new(exit::FAILED, what).next(next)
}

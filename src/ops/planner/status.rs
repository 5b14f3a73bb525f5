//! Derives an ensemble's status from the facts of its nodes. No I/O.

use super::preparation::is_declared_lost;
use super::protections::{self, Adoption};
use super::{several_leaders, shortage_of_databases, split};
use crate::base::advice::{Advice, Arguments, advice, zkctl};
use crate::base::claim::Claim;
use crate::base::finding::Finding;
use crate::hosts::agent::protocol::{Answer, NodeFacts};
use crate::hosts::agent::{Mode, Srvr};
use crate::hosts::facts::{NodeView, Service, Standing, live_members};
use crate::identity::ensembles::serving_without_its_voters;
use crate::identity::survivors::survivors;
use crate::identity::{MemberHistory, databases};
use crate::inventory::{Connection, Ensemble, Node};
use zkctl_proto::config::{MemberList, Role};
use zkctl_proto::ids::Sid;
pub(crate) use zkctl_reports::ensemble::TlsState;
pub use zkctl_reports::ensemble::{Health, NodeState, Row, Status, TlsStates};

const DAY_S: i64 = 24 * 60 * 60;

/// Computes the ensemble's health, its summary line and a row for each node.
pub(crate) fn status(ensemble: &Ensemble, views: &[NodeView]) -> Status {
    status_with(ensemble, views, |_| true)
}

/// The status by an inventory that `deploy` would refuse for this reason. No row advises that command.
pub(crate) fn status_without_deploy(ensemble: &Ensemble, views: &[NodeView], reason: &str) -> Status {
    let is_deploy = |command: &Arguments| command.first().is_some_and(|name| name == "deploy");
    let mut status = status_with(ensemble, views, |fix| !fix.commands().iter().any(is_deploy));
    status.summary += &format!("\n{reason}");
    status
}

fn status_with(ensemble: &Ensemble, views: &[NodeView], is_useful: impl Fn(&Advice) -> bool) -> Status {
    let live = live_members(views);
    let leader = views.iter().position(NodeView::says_it_leads);
    let mut nodes = Vec::new();
    let expected = expected_members(ensemble, views, live.as_ref());
    for (at, view) in views.iter().enumerate() {
        let mut of_node = match standing_remark(view) {
            Some(remark) => vec![remark],
            None => problems(ensemble, &expected, view, live.as_ref()),
        };
        if databases::can_rejoin(view, &ensemble.members(), views) {
            let fix = advice!(
                "run `{}`; the server then receives the database from the leader",
                zkctl!("start", view.node.name)
            );
            of_node.push(Finding::warning("a restore was interrupted there", fix));
        }
        if view.says_it_leads() {
            of_node.extend(several_leaders(views).map(|what| Finding::warning(what, "")));
        }
        if leader == Some(at) {
            of_node.extend(unknown_learners(ensemble, view, views));
        }
        let mut row = row(view);
        for mut finding in of_node {
            if !is_useful(&finding.fix) {
                finding.fix = Advice::default();
            }
            add_remark(&mut row, &finding.to_string());
        }
        nodes.push(row);
    }
    // Prefer the servers' own member list to the inventory's: a client may have changed it with `reconfig`.
    let list = live.unwrap_or_else(|| ensemble.members());
    let mut health = health(views, &nodes, &list);
    let mut summary = summary(health, views, &nodes, &list);
    if let Some(Finding { what, fix, .. }) =
        serving_without_its_voters(views).filter(|_| health == Health::Unknown)
    {
        summary = advice!("unknown: {what}; {}", fix);
    }
    if let Some(what) = other_ensemble(ensemble, views) {
        // The inventory's own ensemble may well serve elsewhere.
        health = if health == Health::NoQuorum { Health::Unknown } else { health };
        let word = if health == Health::Unknown { "unknown" } else { "degraded" };
        summary = advice!("{word}: {what}; `{}` says how to go on", zkctl!("check"));
    }
    if let Some(next) = way_on(views, &list)
        .filter(|next| matches!(health, Health::NoQuorum | Health::Unknown) && is_useful(next))
    {
        summary = advice!("{}\n{}", summary, next);
    }
    if let Some((a, b)) = split(views) {
        if health == Health::Healthy {
            health = Health::Degraded;
        }
        let fix = advice!("; `{}` gives all servers the same list", zkctl!("deploy"));
        let has_lost_nodes = views.iter().any(is_declared_lost);
        summary = advice!(
            "{}\nDANGER: {a} and {b} use different member lists, so each could form a separate majority{}",
            summary,
            if is_useful(&fix) && !has_lost_nodes { fix } else { Advice::default() }
        );
    }
    let mut trusted = views.iter().filter_map(|view| view.facts.as_ref().ok()?.authority.as_ref());
    if trusted.any(|pem| pem.contains(crate::base::pem::NEXT_AUTHORITY)) {
        summary = advice!(
            "{}\na CA rotation is under way; `{}` shows what is left",
            summary,
            zkctl!("tls", "rotate")
        );
    }
    let cluster = ensemble.name.clone();
    Status { schema: 1, cluster, health, summary: summary.to_string(), tls: tls_states(views), nodes }
}

/// What the hosts have in the place of the inventory's nodes, if they have none of those.
fn other_ensemble(ensemble: &Ensemble, views: &[NodeView]) -> Option<String> {
    let mut deployed = views.iter().filter(|view| view.is_deployed()).peekable();
    if deployed.peek().is_some() {
        let is_other = |view: &NodeView| view.judgement.standing == Standing::OtherCluster;
        return deployed
            .all(is_other)
            .then(|| "these nodes belong to another ensemble than the inventory's".into());
    }
    if ensemble.connection == Connection::Local
        || views.iter().any(|view| !view.whereabouts.claims.is_empty())
    {
        return None;
    }
    let mut neighbours = views.iter().flat_map(|view| &view.whereabouts.neighbours);
    let other = neighbours.find(|other| other.cluster == ensemble.name)?;
    Some(format!(
        "none of the inventory's nodes is deployed, but {} has the node {} of a cluster `{}`, so the inventory may be out of date",
        other.host, other.spec.name, other.cluster
    ))
}

/// The remark for a node that some commands may not act on.
fn standing_remark(view: &NodeView) -> Option<Finding> {
    let finding = view.judgement.finding.as_ref()?;
    match view.judgement.standing {
        // The row has the reason why its facts are unknown.
        Standing::Misplaced if view.facts.is_err() => Some(Finding::warning(finding.fix.text(), "")),
        Standing::Misplaced | Standing::OtherCluster => {
            Some(Finding::warning(&finding.what, advice!("`{}` says how to go on", zkctl!("check"))))
        }
        Standing::ForeignDatabase => Some(Finding::warning(&finding.what, finding.fix.clone())),
        Standing::Behind => None,
        Standing::DeclaredLost if view.judgement.is_in_doubt => {
            Some(Finding::warning("it has missed the last recovery", ""))
        }
        _ => Some(Finding::warning(&finding.what, "")),
    }
}

/// What leads on when no reachable server serves, and too few voters can be reached for a quorum.
pub(crate) fn way_on(views: &[NodeView], list: &MemberList) -> Option<Advice> {
    if let Some(view) = views.iter().find(|view| view.judgement.standing == Standing::Misplaced) {
        return Some(advice!(
            "{} is not where the inventory puts it; `{}` says how to go on",
            view.node.name.clone().into(),
            zkctl!("check")
        ));
    }
    let has_new_address =
        |view: &&NodeView| list.get(view.node.sid).is_some_and(|it| it.address().host != view.node.address);
    if let Some(view) =
        views.iter().filter(|view| view.in_inventory && view.is_deployed()).find(has_new_address)
    {
        let name = view.node.name.clone().into();
        return Some(advice!(
            "the inventory has a new address for {}; `{}` gives it to the servers",
            name,
            zkctl!("deploy")
        ));
    }
    let names =
        |views: &[&NodeView]| views.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(",");
    let away: Vec<&NodeView> =
        views.iter().filter(|view| view.facts.is_err() && list.get(view.node.sid).is_some()).collect();
    let left: Vec<&NodeView> = survivors(views).collect();
    let serves = |view: &NodeView| {
        matches!(view.service(), Service::As(_)) || view.facts.as_ref().is_err_and(|it| it.srvr.is_some())
    };
    let is_in_doubt = views.iter().any(|view| view.judgement.is_in_doubt);
    if left.is_empty()
        || is_in_doubt
        || views.iter().any(serves)
        || list.is_quorum(|sid| away.iter().all(|view| view.node.sid != sid))
    {
        return None;
    }
    let (away, left) = (names(&away), names(&left).replace(',', ", "));
    let listed = away.replace(',', ", ");
    Some(advice!(
        "bring back {listed}. If that is impossible, remove the lost nodes from the inventory, and run `{}` to continue with {left}",
        zkctl!("deploy", "--gone", away)
    ))
}

/// What the answers prove. A quorum is lost only if it would be so with every server that could not be asked.
fn health(views: &[NodeView], nodes: &[Row], list: &MemberList) -> Health {
    if nodes.iter().any(|row| row.writes == Some(true)) {
        // A node without a write probe, such as a leader that takes no clients, is judged by its state.
        let serves = |row: &Row| row.writes.unwrap_or(row.state == NodeState::Serving);
        let is_whole = nodes.iter().all(|row| serves(row) && row.remark.is_none());
        return if is_whole { Health::Healthy } else { Health::Degraded };
    }
    if views.iter().any(|view| view.facts.is_err() && view.judgement.standing == Standing::Misplaced) {
        return Health::Unknown;
    }
    let fails = |(view, row): (&NodeView, &Row)| {
        // The member may run on its former host, which was not asked.
        let has_other_address = |list: MemberList| {
            list.get(view.node.sid).is_some_and(|it| it.address().host != view.node.address)
        };
        let is_absent = view.facts.is_ok()
            && !view.is_deployed()
            && views.iter().filter_map(NodeView::members).any(has_other_address);
        !is_absent && (row.writes == Some(false) || view.service() == Service::No || view.is_silent())
    };
    let may_serve = |sid: Sid| !views.iter().zip(nodes).any(|both| both.0.node.sid == sid && fails(both));
    // A server that ssh cannot reach may answer clients, with voters that the inventory puts elsewhere.
    let answers_clients =
        views.iter().zip(nodes).any(|(view, row)| view.facts.is_err() && row.state == NodeState::Serving);
    // It may also follow the voters of a reconfig that only the files of stopped servers show.
    let stored = views.iter().filter_map(NodeView::members).filter(MemberList::is_from_reconfig);
    let may_follow_others = views.iter().any(|view| view.facts.is_err())
        && stored.max_by_key(|list| list.version).is_some_and(|list| list.is_quorum(may_serve));
    if list.is_quorum(may_serve) || answers_clients || may_follow_others {
        Health::Unknown
    } else {
        Health::NoQuorum
    }
}

fn summary(health: Health, views: &[NodeView], nodes: &[Row], list: &MemberList) -> Advice {
    let serves = |sid: Sid| nodes.iter().any(|row| row.id == sid.0 && row.state == NodeState::Serving);
    let (up, voters) = (list.voters().filter(|member| serves(member.sid)).count(), list.voters().count());
    let leader = views.iter().find(|view| view.says_it_leads());
    let leads = leader.map(|view| format!(", {} leads", view.node.name)).unwrap_or_default();
    let unasked = views.iter().filter(|view| view.facts.is_err() && !serves(view.node.sid));
    let unasked = match unasked.map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => names,
        names => format!("; {names} could not be asked"),
    };
    let word = if health == Health::Healthy { "healthy" } else { "degraded" };
    let text = match health {
        Health::Unknown if up == 0 => {
            format!("unknown: cannot tell whether writes are acknowledged{unasked}")
        }
        Health::Unknown => format!(
            "unknown: at least {up} of {voters} voters serve{leads}; cannot tell \
             whether writes are acknowledged{unasked}"
        ),
        Health::Healthy | Health::Degraded if !list.is_quorum(serves) => {
            format!(
                "{word}: writes are acknowledged, so a quorum of the {voters} \
                 voters is serving{leads}{unasked}"
            )
        }
        Health::Healthy | Health::Degraded => {
            let weight = if up * 2 <= voters { ", since these voters are a quorum by weight" } else { "" };
            format!("{word}: {up} of {voters} voters serve{leads}; writes are acknowledged{weight}{unasked}")
        }
        Health::NoQuorum
            if views
                .iter()
                .any(|view| view.is_half_restored() && !databases::can_rejoin(view, list, views)) =>
        {
            return Claim::NoQuorum.worded(advice!(
                "NO QUORUM: a restore was interrupted; run the same `{}` again to complete the restore",
                zkctl!("restore"; "FILE")
            ));
        }
        Health::NoQuorum => {
            let is_misplaced = views.iter().any(|view| view.judgement.standing == Standing::Misplaced);
            let summary = match shortage_of_databases(views).filter(|_| !is_misplaced) {
                Some(Finding { what, fix, .. }) => advice!("NO QUORUM: {what}{}", fix),
                None => no_quorum(nodes, up, list, list.is_quorum(serves), &unasked),
            };
            return Claim::NoQuorum.worded(summary);
        }
    };
    text.into()
}

/// The member list that is no reason for a remark. Observers outside the inventory, such as those of `move --keep-old`, have a
/// remark in their own rows.
fn expected_members(ensemble: &Ensemble, views: &[NodeView], live: Option<&MemberList>) -> MemberList {
    let mut list = ensemble.members();
    let unlisted = views.iter().filter(|view| !view.in_inventory).filter_map(|view| live?.get(view.node.sid));
    list.members.extend(unlisted.filter(|member| !member.votes()).cloned());
    list.members.sort_by_key(|member| member.sid);
    list
}

/// The TLS state of peer and client connections, from the running servers' zoo.cfg. `None` if both are off.
fn tls_states(views: &[NodeView]) -> Option<TlsStates> {
    let running = || views.iter().filter(|view| view.is_running());
    let common = |of: &dyn Fn(&NodeView) -> TlsState| {
        let states: Vec<TlsState> = running().filter(|view| view.is_deployed()).map(of).collect();
        let first = states.first().copied().unwrap_or(TlsState::Off);
        if states.iter().all(|state| *state == first) { first } else { TlsState::Changing }
    };
    let servers = common(&|view| match protections::TLS.as_deployed(view) {
        Adoption::Off => TlsState::Off,
        Adoption::Accepted => TlsState::Accepted,
        Adoption::Used => TlsState::Used,
        Adoption::Required => TlsState::Required,
    });
    let has_port_in_member_list = |view: &NodeView| {
        view.members().is_some_and(|list| list.get(view.node.sid).is_some_and(|own| own.client.is_some()))
    };
    let clients = common(&|view| match view.static_settings() {
        Some(config)
            if config.client.is_none()
                && config.secure_client.is_some()
                && !has_port_in_member_list(view) =>
        {
            TlsState::Required
        }
        Some(config) if config.secure_client.is_some() || config.tls.client_port_accepts => {
            TlsState::Accepted
        }
        _ => TlsState::Off,
    });
    (servers != TlsState::Off || clients != TlsState::Off).then_some(TlsStates { servers, clients })
}

/// The finding if the leader has learners beyond the known servers.
fn unknown_learners(ensemble: &Ensemble, leader: &NodeView, views: &[NodeView]) -> Option<Finding> {
    let learners = leader.facts.as_ref().ok()?.learners;
    // Unreachable servers count as known learners: the leader may not have dropped them yet.
    let may_follow = |view: &&NodeView| {
        view.node.sid != leader.node.sid && (view.is_running() || view.service() != Service::No)
    };
    let known = views.iter().filter(may_follow).count() as u64;
    let count = learners.checked_sub(known).filter(|count| *count > 0)?;
    let servers_follow = if count == 1 { "server follows" } else { "servers follow" };
    let what = format!("{count} {servers_follow} this leader but cannot be found in the inventory");
    let joining = MemberHistory::of(&ensemble.name, views).joining_beyond(views);
    if joining.is_empty() {
        let what = format!("{what}; a server that was removed with --gone may have come back");
        return Some(Finding::warning(what, advice!("`{}` names them", zkctl!("logs", leader.node.name))));
    }
    let places: Vec<String> = joining.iter().map(|server| server.place()).collect();
    let what = format!("{what}; an unfinished membership change has started {}", places.join(", "));
    let remove = zkctl!("remove", joining[0].contact.spec.name);
    let fix = advice!("repeat that change to complete it, or remove each such server, as with `{}`", remove);
    Some(Finding::warning(what, fix))
}

/// A row with only the inventory's values.
fn empty_row(node: &Node) -> Row {
    Row {
        node: node.name.clone(),
        id: node.sid.0,
        host: node.host.clone(),
        role: node.role.to_string(),
        state: NodeState::Unreachable,
        client_port: node.client_port,
        quorum_port: node.quorum_port,
        election_port: node.election_port,
        ..Row::default()
    }
}

/// Fills in the node's state, uptime, write probe and `srvr` figures.
fn fill_state(row: &mut Row, facts: &NodeFacts) {
    row.state = state(facts);
    row.uptime_ms = facts.process.as_ref().map(|p| p.up_ms);
    row.writes = facts.session.as_ref().map(Result::is_ok);
    match &facts.session {
        Some(Ok(ms)) => row.write_ms = Some(*ms),
        Some(Err(reason)) => add_remark(row, reason),
        None => {}
    }
    match &facts.answer {
        Answer::Serving(srvr) => fill_srvr(row, srvr),
        Answer::Refused if facts.process.is_some() => {
            add_remark(row, "its process runs, but does not listen on its client port yet");
        }
        Answer::Silent(why) if facts.process.is_some() => add_remark(row, why),
        Answer::Strange(text) => add_remark(row, &format!("its client port answers: {}", text.trim())),
        _ => {}
    }
}

/// A node's problems other than its serving state.
fn problems(
    ensemble: &Ensemble,
    expected: &MemberList,
    view: &NodeView,
    live: Option<&MemberList>,
) -> Vec<Finding> {
    let Ok(facts) = &view.facts else { return Vec::new() };
    let mut out = Vec::from_iter(databases::remark(view));
    out.extend(databases::replaced(view));
    if facts.digest_mismatches > 0 && !view.runs(|engine| !engine.has_reliable_digest) {
        out.push(Finding::warning(
            "its znodes differ from the leader's",
            "see docs/operating/disaster-recovery.md",
        ));
    }
    out.extend(view.facts.iter().flat_map(|facts| facts.database_warnings()));
    let certificate = match (facts.certificate_left_s, &facts.certificate_problem) {
        (Some(..0), _) => Some("has expired".to_owned()),
        (_, Some(why)) => Some(format!("cannot be used: {why}")),
        (Some(left), None) if left < ensemble.renewal_due_days() * DAY_S => {
            Some(format!("expires in {} days", left / DAY_S))
        }
        _ => None,
    };
    if view.uses_certificate()
        && let Some(what) = certificate
    {
        let next = if ensemble.makes_certificates() {
            advice!("`{}` renews it", zkctl!("deploy"))
        } else {
            "deploy a new one".into()
        };
        out.push(Finding::warning(format!("its certificate {what}"), next));
    }
    if facts.unit_alone {
        out.push(Finding::warning(
            Claim::CrashLoop.worded("systemd keeps starting the server, but it does not stay up"),
            advice!("`{}` shows why, and `{}` stops the attempts", zkctl!("logs"), zkctl!("stop")),
        ));
    }
    if let Some(dir) = view.unit_elsewhere() {
        out.push(Finding::warning(
            format!("its unit runs a server in {dir}, not in {}", view.node.paths.dir),
            "",
        ));
    }
    out.extend(deviations(expected, view, facts, live));
    if facts.process.is_none()
        && let Some(taken) = facts.taken_ports.first()
    {
        let by = taken.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
        out.push(Finding::warning(format!("port {} is taken{by}", taken.port), ""));
    }
    out
}

pub(crate) fn fill_srvr(row: &mut Row, srvr: &Srvr) {
    row.mode = Some(srvr.mode.text().into());
    row.zxid = Some(srvr.zxid.clone());
    // Exclude the connection that sent `srvr`.
    row.clients = Some(srvr.connections.saturating_sub(1));
    row.outstanding = Some(srvr.outstanding);
    row.received = Some(srvr.received);
    // The servers of releases up to 0.5.0 round the maximum down, which can put it below the average.
    let [min, average, max] = srvr.latency;
    row.latency_ms = Some([min, average, max.max(average.ceil())]);
    // Apache's version string ends with a commit hash.
    let apache = || format!("Apache {}", srvr.version.split('-').next().unwrap_or_default());
    row.version = Some(if srvr.version.contains("zkctl") { srvr.version.clone() } else { apache() });
}

pub(crate) fn add_remark(row: &mut Row, text: &str) {
    let remark = row.remark.get_or_insert_default();
    if !remark.is_empty() {
        remark.push_str("; ");
    }
    remark.push_str(text);
}

/// The summary when no write is acknowledged, with a fix where one is evident.
fn no_quorum(nodes: &[Row], up: usize, list: &MemberList, is_quorum: bool, unasked: &str) -> Advice {
    let voters = list.voters().count();
    let all = |state: NodeState| nodes.iter().all(|r| r.state == state);
    if all(NodeState::NotDeployed) {
        return Claim::NotDeployed
            .worded(advice!("NO QUORUM: nothing is deployed yet; run `{}`", zkctl!("deploy")));
    }
    if all(NodeState::Stopped) {
        return advice!("NO QUORUM: every node is stopped; `{}` starts them", zkctl!("start"));
    }
    if is_quorum {
        return advice!(
            "NO QUORUM: {up} of {voters} voters serve, but no write is acknowledged{}",
            hung_leader_hint(nodes)
        );
    }
    let stopped: Vec<&str> =
        nodes.iter().filter(|r| r.state == NodeState::Stopped).map(|r| r.node.as_str()).collect();
    let start = if !stopped.is_empty() {
        advice!("; `{}` starts what is stopped", zkctl!("start").args(stopped))
    } else if all(NodeState::NoQuorum) {
        advice!(
            "; every server is running, so look in `{}` for corrupt files or unreachable peers",
            zkctl!("logs")
        )
    } else {
        Advice::default()
    };
    let needed = match &list.groups {
        None if list.majority() == 1 => "1 is needed".to_owned(),
        None => format!("{} are needed", list.majority()),
        Some(_) => "which are not a quorum under the configured groups and weights".to_owned(),
    };
    advice!("NO QUORUM: {up} of {voters} voters serve, {needed}; no write is acknowledged{unasked}{}", start)
}

/// Names the leader if it hangs: the followers wait for it until `syncLimit` expires.
fn hung_leader_hint(nodes: &[Row]) -> Advice {
    let leads = |row: &Row| row.mode.as_deref() == Some(Mode::Leader.text());
    let silent = |row: &&Row| matches!(row.state, NodeState::Silent | NodeState::Unreachable);
    match nodes.iter().filter(silent).map(|row| row.node.as_str()).collect::<Vec<_>>()[..] {
        [name] if !nodes.iter().any(leads) => {
            advice!(
                ". {name} does not answer, and is probably the leader; run `{}` to force a new election",
                zkctl!("restart", name)
            )
        }
        _ => Advice::default(),
    }
}

fn row(view: &NodeView) -> Row {
    let mut row = empty_row(&view.node);
    // The record of a node that a move has kept still has the role of the old inventory.
    if !view.in_inventory && view.service() == Service::As(Mode::Observer) {
        row.role = Role::Observer.to_string();
    }
    match &view.facts {
        Ok(facts) => fill_state(&mut row, facts),
        Err(gone) => {
            add_remark(&mut row, &gone.reason);
            if gone.is_connected {
                row.state = NodeState::Unknown;
            }
            if let Some(srvr) = &gone.srvr {
                row.state = NodeState::Serving;
                fill_srvr(&mut row, srvr);
                row.remark = Some(format!("it answers clients, but {gone}"));
            }
        }
    }
    row
}

/// Remarks on where a server differs from the inventory. `zkctl deploy` corrects these.
fn deviations(
    expected: &MemberList,
    view: &NodeView,
    facts: &NodeFacts,
    live: Option<&MemberList>,
) -> Vec<Finding> {
    if !view.in_inventory {
        return vec![unlisted_remark(view, live)];
    }
    let mut out = Vec::new();
    if facts.enabled == Some(false) {
        out.push(Finding::warning(
            "systemd would not start the server after a reboot",
            advice!("`{}` enables it", zkctl!("deploy")),
        ));
    }
    out.extend(view.old_unit_problem());
    out.extend(view.record_warnings());
    if facts.process.is_none() {
        return out;
    }
    let deployed = view.node_file().map(|spec| spec.engine);
    if let Some(runs) =
        view.last_engine().filter(|runs| *runs != view.node.engine && deployed == Some(view.node.engine))
    {
        let (runs, meant) = (runs.profile().title, view.node.engine.profile().title);
        out.push(Finding::warning(
            format!("{runs} runs in the place of {meant}"),
            advice!("`{}` says more, and `{}` replaces it", zkctl!("check"), zkctl!("deploy")),
        ));
    }
    if live.is_some_and(|list| list.get(view.node.sid).is_none()) {
        out.push(Finding::warning(
            "it is no longer a member and has no vote",
            advice!("`{}` adds it again", zkctl!("deploy")),
        ));
    } else if let Service::As(mode) = view.service()
        && (mode == Mode::Observer) != (view.node.role == Role::Observer)
    {
        let (is, role) = (mode.text(), view.node.role);
        out.push(Finding::warning(
            format!("it is {is}, the inventory says {role}"),
            advice!("`{}` applies the inventory", zkctl!("deploy")),
        ));
    } else if view.members().is_some_and(|list| !list.is_same_but_for_clients(expected)) {
        out.push(Finding::warning(
            "its member list differs from the inventory's",
            advice!("`{}` changes it", zkctl!("deploy")),
        ));
    }
    let port = view.static_settings().and_then(|config| Some(config.client.as_ref()?.port));
    if let Some(port) = port.filter(|port| *port != view.node.client_port) {
        out.push(Finding::warning(
            format!("its client port is {port}, but the inventory says {}", view.node.client_port),
            "",
        ));
    }
    out
}

/// The remark for a server that is not in the inventory.
fn unlisted_remark(view: &NodeView, live: Option<&MemberList>) -> Finding {
    let own = view.members();
    let is_member = live.or(own.as_ref()).is_some_and(|list| list.get(view.node.sid).is_some());
    match (is_member, view.is_running()) {
        (true, _) => Finding::warning(
            "it is a member of the ensemble, but not in the inventory, so a deploy would remove it",
            "",
        ),
        (false, true) if !matches!(view.service(), Service::As(_)) => Finding::warning(
            "its server still runs, but it has left the ensemble and is not in the inventory",
            advice!("`{}` stops it permanently", zkctl!("deploy")),
        ),
        (false, true) => Finding::warning(
            "it serves without a vote and is not in the inventory",
            advice!("once its clients have moved, `{}` stops it permanently", zkctl!("deploy")),
        ),
        (false, false) => Finding::warning(
            "it has left the ensemble",
            advice!("`{}` removes its configuration", zkctl!("deploy")),
        ),
    }
}

fn state(facts: &NodeFacts) -> NodeState {
    match (&facts.answer, &facts.process) {
        (Answer::Serving(srvr), _) if srvr.mode == Mode::ReadOnly => NodeState::NoQuorum,
        (Answer::Serving(_), _) => NodeState::Serving,
        (Answer::NotServing, _) => NodeState::NoQuorum,
        (Answer::Strange(_), None) => NodeState::Foreign,
        (Answer::Refused | Answer::Silent(_) | Answer::Strange(_) | Answer::None, Some(_)) => {
            NodeState::Silent
        }
        (_, None) if facts.zoo_cfg.is_none() => NodeState::NotDeployed,
        (_, None) => NodeState::Stopped,
    }
}

/// Formats a duration with at most two units, such as `1h01m`.
pub fn duration(ms: u64) -> String {
    let s = ms / 1000;
    match s {
        0..60 => format!("{s}s"),
        60..3600 => format!("{}m{:02}s", s / 60, s % 60),
        3600..86_400 => format!("{}h{:02}m", s / 3600, s % 3600 / 60),
        _ => format!("{}d{:02}h", s / 86_400, s % 86_400 / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::protocol::{NO_ANSWER, ProcessFacts};

    #[test]
    fn durations() {
        for (ms, text) in [(900, "0s"), (61_000, "1m01s"), (3_660_000, "1h01m"), (90_000_000, "1d01h")] {
            assert_eq!(duration(ms), text);
        }
    }

    #[test]
    fn without_quorum_the_way_on_is_named() {
        let ensemble = ensemble(THREE);
        let summary = |facts: &[Option<NodeFacts>]| {
            let gone = || crate::hosts::facts::Unreachable::new("x".into());
            let view = |(node, facts): (&Node, &Option<NodeFacts>)| NodeView {
                facts: facts.clone().map(Into::into).ok_or_else(gone),
                ..NodeView::example(node, NodeFacts::default())
            };
            let views: Vec<NodeView> = ensemble.nodes.iter().zip(facts).map(view).collect();
            status(&ensemble, &views).summary
        };
        let stopped = || Some(NodeFacts { zoo_cfg: Some(String::new()), ..NodeFacts::default() });
        assert!(summary(&[stopped(), stopped(), stopped()]).ends_with("`zkctl start` starts them"));
        let nothing = || Some(NodeFacts::default());
        assert!(summary(&[nothing(), nothing(), nothing()]).ends_with("run `zkctl deploy`"));
        let start = "NO QUORUM: 0 of 3 voters serve, 2 are needed; no write is acknowledged";
        assert_eq!(
            summary(&[stopped(), nothing(), stopped()]),
            format!("{start}; `zkctl start a d` starts what is stopped")
        );
        assert_eq!(
            summary(&[stopped(), stopped(), None]),
            format!("{start}; d could not be asked; `zkctl start a b` starts what is stopped")
        );
        let electing = [(); 3].map(|()| Row { state: NodeState::NoQuorum, ..Row::default() });
        let list =
            MemberList::from_dynamic_text("", "server.1=a:1:2\nserver.2=b:1:2\nserver.3=d:1:2").unwrap();
        let said = no_quorum(&electing, 0, &list, false, "").to_string();
        assert!(
            said.starts_with(&format!("{start}; every server is running, so look in `zkctl logs`")),
            "{said}"
        );
    }

    /// Each letter is a voter: it acknowledges a `w`rite, `f`ails one, is `s`topped, is `u`nreachable, answers only on its
    /// client `p`ort, or `c`loses the connection.
    #[test]
    fn health_is_what_the_answers_prove() {
        let ensemble = ensemble(THREE);
        let members = ensemble.members().to_dynamic_text();
        let view = |(node, letter): (&Node, char)| {
            let mut view = serving(node, Mode::Follower, &members, 2181);
            let facts = view.facts.as_mut().unwrap();
            let mut gone = crate::hosts::facts::Unreachable::new("x".into());
            gone.srvr = (letter == 'p').then(|| Srvr::example(Mode::Follower));
            match letter {
                'w' => {}
                'f' => facts.session = Some(Err("no answer".into())),
                's' => (facts.process, facts.answer, facts.session) = (None, Answer::Refused, None),
                'c' => (facts.answer, facts.session) = (Answer::Silent(NO_ANSWER.into()), None),
                _ => view.facts = Err(gone),
            }
            view
        };
        for (letters, exit, summary) in [
            ("www", 0, "healthy: 3 of 3 voters serve; writes are acknowledged"),
            ("wwu", 10, "degraded: 2 of 3 voters serve; writes are acknowledged; d could not be asked"),
            (
                "wuu",
                10,
                "degraded: writes are acknowledged, so a quorum of the 3 voters is serving; b, d could not",
            ),
            ("uuu", 4, "unknown: cannot tell whether writes are acknowledged; a, b, d could not be asked"),
            ("suu", 4, "unknown: "),
            ("fuu", 4, "unknown: at least 1 of 3 voters serve"),
            ("ppp", 4, "unknown: at least 3 of 3 voters serve"),
            ("ccc", 4, "unknown: "),
            ("ssu", 11, "NO QUORUM: "),
            ("fsu", 11, "NO QUORUM: "),
        ] {
            let views: Vec<NodeView> = ensemble.nodes.iter().zip(letters.chars()).map(view).collect();
            let status = status(&ensemble, &views);
            assert!(status.summary.starts_with(summary), "{letters}: {}", status.summary);
            assert_eq!(status.exit(), exit, "{letters}");
        }
    }

    #[test]
    fn a_slow_host_is_not_called_unreachable() {
        let ensemble = ensemble(THREE);
        for (is_connected, state) in [(true, NodeState::Unknown), (false, NodeState::Unreachable)] {
            let gone = crate::hosts::facts::Unreachable {
                is_connected,
                ..crate::hosts::facts::Unreachable::new("x".into())
            };
            let view =
                NodeView { facts: Err(gone), ..NodeView::example(&ensemble.nodes[0], NodeFacts::default()) };
            assert_eq!(row(&view).state, state);
        }
    }

    /// The followers keep following a hung leader until `syncLimit` expires.
    #[test]
    fn a_leader_that_hangs_is_named() {
        let ensemble = ensemble(THREE);
        let members = ensemble.members().to_dynamic_text();
        let mut views: Vec<NodeView> =
            ensemble.nodes.iter().map(|node| serving(node, Mode::Follower, &members, 2181)).collect();
        for view in &mut views {
            view.facts.as_mut().unwrap().session = Some(Err("no answer".into()));
        }
        views[1].facts = Err(crate::hosts::facts::Unreachable::new("x".into()));
        let summary = status(&ensemble, &views).summary;
        assert!(
            summary.ends_with(
                "b does not answer, and is probably the leader; run `zkctl restart b` to force a new election"
            ),
            "{summary}"
        );
    }

    const THREE: &str = "cluster: c\nnodes:\n- {name: a, id: 1, host: h1}\n- {name: b, id: 2, host: h2}\n\
        - {name: d, id: 3, host: h3}\n";

    /// A node that serves with this member list and client port.
    fn serving(node: &Node, mode: Mode, members: &str, port: u16) -> NodeView {
        let members_only = members.replace("version=0", "");
        let zoo_cfg =
            format!("tickTime=2000\ninitLimit=5\nsyncLimit=5\ndataDir=/d\nclientPort={port}\n{members_only}");
        let facts = NodeFacts {
            zoo_cfg: Some(zoo_cfg),
            process: Some(ProcessFacts { members: members.to_owned(), ..ProcessFacts::example() }),
            answer: Answer::Serving(Srvr::example(mode)),
            session: Some(Ok(1)),
            ..NodeFacts::default()
        };
        NodeView::example(node, facts)
    }

    fn ensemble(text: &str) -> Ensemble {
        crate::inventory::parse("f", text, std::path::Path::new("/")).unwrap().0
    }

    /// A client has removed a voter with `reconfig`. Its server still runs.
    #[test]
    fn voters_are_those_that_the_servers_count() {
        let ensemble = ensemble(THREE);
        let [a, b, d] = &ensemble.nodes[..] else { unreachable!() };
        let members = "server.1=h1:2182:2183\nserver.2=h2:2182:2183\nversion=100000002";
        let mut views = [
            serving(a, Mode::Leader, members, 2181),
            serving(b, Mode::Follower, members, 2181),
            serving(d, Mode::Observer, members, 2181),
        ];
        assert!(status(&ensemble, &views).summary.contains("2 of 2 voters serve, a leads"));
        // The node is removed from the inventory too. Its server still has the old list.
        views[2] = serving(d, Mode::Observer, &ensemble.members().to_dynamic_text(), 2181);
        views[2].in_inventory = false;
        let remark = status(&ensemble, &views).nodes[2].remark.clone().unwrap();
        assert!(remark.starts_with("it serves without a vote"), "{remark}");
        views[2].facts.as_mut().unwrap().answer = Answer::NotServing;
        let remark = status(&ensemble, &views).nodes[2].remark.clone().unwrap();
        assert!(!remark.contains("it serves"), "{remark}");
        // One of two is no majority, though a third server runs.
        for view in &mut views[1..] {
            view.facts.as_mut().unwrap().answer = Answer::NotServing;
        }
        views.iter_mut().for_each(|view| view.facts.as_mut().unwrap().session = None);
        views[0].facts.as_mut().unwrap().answer = Answer::NotServing;
        let summary = status(&ensemble, &views).summary;
        assert!(summary.contains("0 of 2 voters serve, 2 are needed"), "{summary}");
    }

    #[test]
    fn a_server_that_serves_reads_only_has_no_quorum_and_keeps_its_role() {
        let ensemble = ensemble(&format!("{THREE}- {{name: o, id: 4, host: h4, role: observer}}\n"));
        let members = ensemble.members().to_dynamic_text();
        let of = |node: &Node| serving(node, Mode::ReadOnly, &members, 2181);
        let mut views: Vec<NodeView> = ensemble.nodes.iter().map(of).collect();
        views.iter_mut().for_each(|view| view.facts.as_mut().unwrap().session = None);
        let status = status(&ensemble, &views);
        assert!(status.nodes.iter().all(|row| (row.state, &row.remark) == (NodeState::NoQuorum, &None)));
        assert!(status.summary.contains("0 of 3 voters serve"), "{}", status.summary);
    }

    /// With groups and weights, two of three voters need not be a quorum.
    #[test]
    fn weights_decide_what_a_quorum_is() {
        let text = THREE
            .replace("nodes:", "config: {group.1: '1', group.2: '2', group.3: '3', weight.3: 0}\nnodes:");
        let ensemble = ensemble(&text);
        let members = ensemble.members().to_dynamic_text();
        let of = |node: &Node| serving(node, Mode::Follower, &members, 2181);
        let mut views: Vec<NodeView> = ensemble.nodes.iter().map(of).collect();
        views.iter_mut().for_each(|view| view.facts.as_mut().unwrap().session = None);
        views[0].facts.as_mut().unwrap().answer = Answer::NotServing;
        let summary = status(&ensemble, &views).summary;
        assert!(
            summary.contains("2 of 3 voters serve, which are not a quorum under the configured groups"),
            "{summary}"
        );
    }

    #[test]
    fn two_leaders_unequal_member_lists_and_other_ports_are_named() {
        let ensemble = ensemble(THREE);
        let members = ensemble.members().to_dynamic_text();
        let shorter: String = members.lines().take(2).map(|line| format!("{line}\n")).collect();
        let cases = [
            (Mode::Follower, members.as_str(), 2181, ""),
            (Mode::Leader, &members, 2181, "a and b each say that they lead"),
            (Mode::Follower, &shorter, 2181, "its member list differs from the inventory's"),
            (Mode::Follower, &members, 2191, "its client port is 2191, but the inventory says 2181"),
        ];
        for (mode, list, port, remark) in cases {
            let [a, b, d] = &ensemble.nodes[..] else { unreachable!() };
            let views = [
                serving(a, Mode::Leader, &members, 2181),
                serving(b, mode, list, port),
                serving(d, Mode::Follower, &members, 2181),
            ];
            let status = status(&ensemble, &views);
            let said = status.nodes[1].remark.clone().unwrap_or_default();
            assert!(said.contains(remark), "{remark}: {said}");
            let expected = if remark.is_empty() { (Health::Healthy, 0) } else { (Health::Degraded, 10) };
            assert_eq!((status.health, status.exit()), expected, "{remark}: {}", status.summary);
        }
    }

    #[test]
    fn servers_without_a_vote_and_foreign_servers_are_named() {
        let ensemble = ensemble(THREE);
        let members = ensemble.members().to_dynamic_text();
        let two: String = members.lines().take(2).map(|line| format!("{line}\n")).collect();
        let view = |(node, mode): (&Node, Mode)| serving(node, mode, &two, 2181);
        let modes = [Mode::Leader, Mode::Follower, Mode::Follower];
        let mut views: Vec<NodeView> = ensemble.nodes.iter().zip(modes).map(view).collect();
        let remark = |views: &[NodeView], i: usize| {
            status(&ensemble, views).nodes[i].remark.clone().unwrap_or_default()
        };
        let expected = "it is no longer a member and has no vote; `zkctl deploy` adds it again";
        assert_eq!(remark(&views, 2), expected);
        for (learners, says_so) in [(0, false), (2, false), (3, true)] {
            views[0].facts.as_mut().unwrap().learners = learners;
            let is_said = remark(&views, 0).contains("1 server follows this leader but cannot be found");
            assert_eq!(is_said, says_so, "{learners}");
        }
    }

    #[test]
    fn states_are_told_apart() {
        let facts = |answer: Answer, deployed: bool| NodeFacts {
            answer,
            zoo_cfg: deployed.then(String::new),
            ..NodeFacts::default()
        };
        assert_eq!(state(&facts(Answer::Refused, true)), NodeState::Stopped);
        assert_eq!(state(&facts(Answer::Refused, false)), NodeState::NotDeployed);
        assert_eq!(state(&facts(Answer::NotServing, true)), NodeState::NoQuorum);
        let process = Some(ProcessFacts::example());
        let runs = NodeFacts { process, ..facts(Answer::Refused, true) };
        assert_eq!((state(&runs), state(&runs).word()), (NodeState::Silent, "no answer"));
        assert_eq!(state(&facts(Answer::Strange("x".into()), true)), NodeState::Foreign);
    }

    #[test]
    fn the_average_latency_of_an_earlier_server_is_not_above_its_maximum() {
        let ensemble = ensemble(THREE);
        let view = serving(&ensemble.nodes[0], Mode::Leader, &ensemble.members().to_dynamic_text(), 2181);
        for (reported, shown) in [([0.0, 0.57, 0.0], [0.0, 0.57, 1.0]), ([0.0, 1.5, 9.0], [0.0, 1.5, 9.0])] {
            let mut row = Row::default();
            fill_srvr(&mut row, &Srvr { latency: reported, ..view.srvr().unwrap().clone() });
            assert_eq!(row.latency_ms, Some(shown));
        }
    }
}

//! The steps that are planned for given facts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::control::{Control, Verb};
use super::goal::Goal;
use super::*;
use crate::features::deploy_goal::DeployGoal;
use crate::hosts::agent::protocol::{Answer, HostFacts, NodeFacts, ProcessFacts, TakenPort};
use crate::hosts::agent::{Mode, Srvr, sha256};
use crate::hosts::facts::Unreachable;
use crate::hosts::transport::{Fleet, Program, SshClient};
use crate::identity::{Inquiry, MemberHistory, Project, RecordedServer};
use crate::inventory::{Node, of_text, parse};
use crate::planner::render::Renderer;
use crate::rules::plans;
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

const PROD: &str = include_str!("../../../inventories/prod.yaml");

pub(crate) fn goal(text: &str) -> Goal {
    let (ensemble, _) = parse("inv", text, Path::new("/")).unwrap();
    Goal {
        ensemble,
        renderer: Arc::new(Renderer::new(None).unwrap()),
        program: Arc::new(Program::example()),
        archive: None,
        request: Arc::default(),
        cluster_id: "c1".into(),
        certificates: BTreeMap::new(),
        adopted: BTreeMap::new(),
        secret: None,
        withheld: BTreeMap::new(),
    }
}

/// Rules that need only the facts ask no host.
fn idle_fleet() -> Arc<Fleet> {
    Arc::new(Fleet::new(Arc::new(SshClient::default())))
}

/// The plan of a deploy, with the findings of the rules.
pub(crate) fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    // The plan reads only `service.create_user` from the inventory.
    let inventory = of_text(Path::new("inv"), PROD.to_owned(), Path::new("/")).unwrap();
    let inquiry = Inquiry { fleet: &idle_fleet(), ensemble: &goal.ensemble, project: &Project::default() };
    plans::of(DeployGoal::new(goal.clone()).trial(inquiry, &inventory, views))
}

fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    let inquiry = Inquiry { fleet: &idle_fleet(), ensemble: &wanted.ensemble, project: &Project::default() };
    plans::control(inquiry, wanted, views)
}

fn view(node: &Node, facts: NodeFacts) -> NodeView {
    let host = HostFacts {
        agent: Some("agent".into()),
        programs: vec!["0.2.0-a".into()],
        arch: "x86_64".into(),
        ..HostFacts::default()
    };
    NodeView::new(node.clone(), host, Ok(facts))
}

fn fresh(goal: &Goal) -> Vec<NodeView> {
    let facts =
        |n: &Node| NodeFacts { name: n.name.clone(), free_bytes: Some(1 << 40), ..NodeFacts::default() };
    let mut views: Vec<NodeView> = goal.ensemble.nodes.iter().map(|n| view(n, facts(n))).collect();
    views.iter_mut().for_each(|view| (view.host.agent, view.host.programs) = (None, Vec::new()));
    views
}

/// Everything runs as `goal` says, led by `leader`.
fn running(goal: &Goal, leader: &str) -> Vec<NodeView> {
    let members = goal.ensemble.members();
    let one = |node: &Node| {
        let files = goal.renderer.render(&goal.ensemble, node, &members).unwrap();
        let mode = match node.role {
            _ if node.name == leader => Mode::Leader,
            Role::Participant => Mode::Follower,
            Role::Observer => Mode::Observer,
        };
        let spec = crate::hosts::agent::protocol::NodeSpec::of(&goal.ensemble, node);
        let facts = NodeFacts {
            name: node.name.clone(),
            release: Some(goal.program.release.clone()),
            releases: vec![goal.program.release.clone()],
            zoo_cfg: Some(files.zoo_cfg.clone()),
            my_id: Some(files.my_id.clone()),
            node_file: Some(spec.to_node_file(false)),
            cluster_file: Some(goal.cluster_file_for(&[]).to_text()),
            has_data: true,
            free_bytes: Some(1 << 40),
            process: Some(ProcessFacts {
                pid: 9,
                release: Some(goal.program.release.clone()),
                config_sha256: sha256(files.zoo_cfg.as_bytes()),
                members: members.to_dynamic_text(),
                engine: node.engine,
                ..ProcessFacts::example()
            }),
            answer: Answer::Serving(Srvr::example(mode)),
            session: Some(Ok(1)),
            ..NodeFacts::default()
        };
        view(node, facts)
    };
    goal.ensemble.nodes.iter().map(one).collect()
}

/// The same servers, looked at with another inventory.
fn with(goal: &Goal, mut views: Vec<NodeView>) -> Vec<NodeView> {
    for view in &mut views {
        if let Some(node) = goal.ensemble.node(&view.node.name) {
            view.node = node.clone();
        }
    }
    views
}

fn facts_mut<'a>(views: &'a mut [NodeView], name: &str) -> &'a mut NodeFacts {
    views.iter_mut().find(|v| v.node.name == name).unwrap().facts.as_mut().unwrap()
}

fn shown(plan: &Plan) -> Vec<String> {
    let step = |step: &Step| {
        let action = step.action.name();
        let gap = if step.writes >= Effect::Gap { " gap" } else { "" };
        format!("{action} {}{gap}", step.nodes.join(" "))
    };
    plan.steps.iter().map(step).collect()
}

fn refused(plan: &Plan) -> String {
    plan.verdict
        .refusals()
        .iter()
        .map(|(finding, exit)| format!("{exit} {finding}"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn what_needs_root_is_refused_before_anything_is_done() {
    let own_user = goal(&format!("{PROD}service: {{ user: zookeeper }}\n"));
    let as_user = |goal: &Goal, systemd: bool| {
        let mut views = fresh(goal);
        (views[1].host.uid, views[1].host.systemd) = (1000, systemd);
        views[1].settle_user();
        views
    };
    assert_eq!(refused(&converge(&own_user, &fresh(&own_user))), "");
    let text = refused(&converge(&own_user, &as_user(&own_user, false)));
    let expected =
        "8 zk2: commands there run as user 1000, but root is needed to run its server as `zookeeper`; ";
    assert!(text.starts_with(expected), "{text}");
    let plain = goal(PROD);
    assert_eq!(refused(&converge(&plain, &as_user(&plain, false))), "");
    let text = refused(&converge(&plain, &as_user(&plain, true)));
    assert!(text.contains("root is needed to write a system unit"), "{text}");
}

#[test]
fn from_nothing_all_start_together_and_are_initialized() {
    let goal = goal(PROD);
    let plan = converge(&goal, &fresh(&goal));
    assert_eq!(shown(&plan), ["upload zk1 zk2 zk3", "start zk1 zk2 zk3"]);
    assert!(plan.initialize && !plan.verdict.refuses());
    assert!(plan.nodes[0].files[0].diff.contains("+server.1=192.168.10.126:2182:2183"));
    // One of them may have data, for all that is known.
    let mut views = fresh(&goal);
    views[2].facts = Err(Unreachable::new("no answer".into()));
    let text = refused(&converge(&goal, &views));
    let expected =
        "4 zk3: its host cannot be reached: no answer; a new ensemble is created only when zkctl can verify";
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn a_second_deploy_does_nothing() {
    let goal = goal(PROD);
    let plan = converge(&goal, &running(&goal, "zk2"));
    assert!(
        plan.is_empty() && !plan.verdict.refuses() && plan.later.is_empty() && !plan.initialize,
        "{plan:?}"
    );
}

#[test]
fn a_changed_setting_rolls_leader_last() {
    let old = goal(PROD);
    let new = goal(&PROD.replace("syncLimit: 5", "syncLimit: 6"));
    let plan = converge(&new, &with(&new, running(&old, "zk1")));
    assert_eq!(shown(&plan), ["restart zk2", "restart zk3", "restart zk1"]);
    assert!(plan.nodes[1].files[0].diff.contains("-syncLimit=5\n+syncLimit=6"));
}

#[test]
fn an_interrupted_roll_goes_on_where_it_stopped() {
    let old = goal(PROD);
    let new = goal(&PROD.replace("syncLimit: 5", "syncLimit: 6"));
    let mut views = running(&new, "zk1");
    // zk2 has the file but still runs with the old one; zk3 was stopped and not started.
    let before = running(&old, "zk1");
    facts_mut(&mut views, "zk2").process = before[1].facts.as_ref().unwrap().process.clone();
    facts_mut(&mut views, "zk3").process = None;
    assert_eq!(shown(&converge(&new, &views)), ["start zk3", "restart zk2"]);
}

#[test]
fn a_conversion_says_its_arithmetic_and_its_gaps() {
    let old = goal(PROD);
    let new = goal(&PROD.replace("host: 192.168.10.128 }", "host: 192.168.10.128, role: observer }"));
    let plan = converge(&new, &with(&new, running(&old, "zk2")));
    assert_eq!(plan.worst(), Effect::Gap, "{:?}", shown(&plan));
    let notes = plan.notes.join("\n");
    for part in [
        "before: 3 voters: a majority is 2, 1 failure is tolerated",
        "after:  2 voters and 1 observer: a majority is 2, no failure is tolerated",
        "needs three voters to survive a failure",
    ] {
        assert!(notes.contains(part), "{part} in\n{notes}");
    }
}

#[test]
fn a_changed_identity_is_refused_until_it_is_allowed() {
    let old = goal(PROD);
    let views = running(&old, "zk2");
    let moved = goal(&PROD.replace("192.168.10.128", "192.168.8.14"));
    let mut there = views.clone();
    there[2] = fresh(&moved)[2].clone();
    let text = refused(&converge(&moved, &there));
    assert!(text.contains("would move from 192.168.10.128 to 192.168.8.14; if the host"), "{text}");
    let request =
        Arc::new(DeployRequest { moves: BTreeSet::from(["zk3".to_owned()]), ..DeployRequest::default() });
    assert_eq!(refused(&converge(&Goal { request, ..moved }, &there)), "");

    let data = goal(&PROD.replace("id: 3, host", "id: 3, paths: { data: /ssd/zk3 }, host"));
    let mut here = views.clone();
    here[2].node = data.ensemble.nodes[2].clone();
    let text = refused(&converge(&data, &here));
    assert!(text.contains("data directory would change from /data/server/zk3/data to /ssd/zk3"), "{text}");

    let gone = goal(&PROD.replace("  - { name: zk3, id: 3, host: 192.168.10.128 }\n", ""));
    let text = refused(&converge(&gone, &views[..2]));
    assert!(
        text.contains("server 3 (192.168.10.128) is a member of the ensemble but is not in the inventory"),
        "{text}"
    );

    let mut views = views;
    facts_mut(&mut views, "zk1").my_id = Some("7\n".into());
    assert!(refused(&converge(&old, &views)).contains("holds id 7, but the inventory says 1"));
}

#[test]
fn what_several_nodes_have_in_common_is_said_once() {
    let goal = goal(PROD);
    let mut views = fresh(&goal);
    views.iter_mut().for_each(|view| (view.host.uid, view.host.systemd) = (1000, true));
    views[2].host.uid = 1001;
    views.iter_mut().for_each(NodeView::settle_user);
    let text = refused(&converge(&goal, &views));
    let expected = "8 zk1, zk2: commands there run as user 1000, but root is needed to write a system unit\n\
                    8 zk3: commands there run as user 1001, but root is needed to write a system unit; set ssh.become: sudo";
    assert!(text.starts_with(expected), "{text}");
}

/// The inventory no longer has the line that marked the secret.
#[test]
fn a_secret_stays_one_when_it_leaves_the_inventory() {
    let goal = goal(PROD);
    let mut views = fresh(&goal);
    let file = |text: &str| Some(text.to_owned());
    let facts = facts_mut(&mut views, "zk1");
    facts.zoo_cfg = file("my.key=hunter2\n");
    facts.cluster_file = file(r#"{"id": "c", "name": "prod", "nodes": {}, "secrets": ["my.key"]}"#);
    let plan = converge(&goal, &views);
    let diff = &plan.nodes[0].files[0].diff;
    assert!(diff.contains("-my.key=(hidden)") && !diff.contains("hunter2"), "{diff}");
}

#[test]
fn hosts_that_cannot_work_are_refused_before_anything_is_sent() {
    let goal = goal(&format!("{PROD}service: {{ user: zoo }}\n"));
    let mut views = fresh(&goal);
    facts_mut(&mut views, "zk1").problem = Some("there is no user `zoo` on this host".into());
    facts_mut(&mut views, "zk2").taken_ports =
        vec![TakenPort { port: 2182, by: Some("process 5 (nc)".into()) }];
    facts_mut(&mut views, "zk3").free_bytes = Some(1 << 20);
    (views[2].host.arch, views[1].host.glibc) = ("aarch64".into(), Some("2.17".into()));
    let text = refused(&converge(&goal, &views));
    for part in [
        "8 zk1: there is no user `zoo`",
        "8 zk2: port 2182 on 192.168.10.127 is taken by process 5 (nc)",
        "8 zk2: 192.168.10.127 has glibc 2.17, and this zkctl needs 2.34",
        "8 zk3: 192.168.10.128 has the architecture aarch64, but this zkctl is built for x86_64",
        "8 zk3: only 1 MB are free",
    ] {
        assert!(text.contains(part), "{part} in\n{text}");
    }
}

/// Apache's server goes on where there is no room for a log. zkctl's would leave the ensemble.
#[test]
fn a_server_of_apache_on_a_full_disk_is_not_exchanged() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk2");
    let facts = facts_mut(&mut views, "zk3");
    (facts.has_data, facts.free_bytes) = (true, Some(4 << 20));
    assert!(shown(&converge(&goal, &views)).is_empty());
    let facts = facts_mut(&mut views, "zk3");
    facts.process.as_mut().unwrap().engine = crate::inventory::Engine::Apache;
    let text = refused(&converge(&goal, &views));
    assert!(
        text.contains("8 zk3: only 4 MB are free on 192.168.10.128 for /data/server/zk3, but 81 MB"),
        "{text}"
    );
}

#[test]
fn quorum_ports_that_change_for_all_are_announced_as_one_restart() {
    let old = goal(PROD);
    let new = goal(&PROD.replace("_port: 2182", "_port: 2888").replace("_port: 2183", "_port: 3888"));
    let plan = converge(&new, &with(&new, running(&old, "zk2")));
    assert_eq!(shown(&plan), ["restart zk1 zk2 zk3 gap"]);
    assert!(plan.notes.join("\n").contains("restarted at the same time"), "{:?}", plan.notes);
}

/// Runs without a leader.
fn cut_off(views: &mut [NodeView]) {
    for v in views {
        let facts = v.facts.as_mut().unwrap();
        (facts.session, facts.answer) = (None, Answer::NotServing);
    }
}

#[test]
fn a_plan_for_all_at_once_allows_no_more_than_it_said() {
    let old = goal(PROD);
    let new = goal(&PROD.replace("syncLimit: 5", "syncLimit: 6"));
    let mut views = with(&new, running(&old, "zk1"));
    let rolls = converge(&new, &views);
    assert!(rolls.allows(&converge(&new, &with(&new, running(&old, "zk3"))).steps[0]));
    cut_off(&mut views);
    let together = converge(&new, &views);
    assert_eq!(shown(&together), ["restart zk1 zk2 zk3"]);
    let gap = Step { writes: Effect::Gap, ..rolls.steps[0].clone() };
    assert!(!rolls.allows(&gap) && !together.allows(&gap));
}

/// All of these steps have the JSON action `configure`.
#[test]
fn consent_to_one_step_covers_no_step_of_another_kind_or_with_other_data() {
    use super::step::{AuthorityFile, CertificatePurpose, Update};
    let file = |path: &str| AuthorityFile { path: path.into(), text: "key".into() };
    let user = |name: &str| Action::CreateUsers([(name.to_owned(), vec!["zk1".to_owned()])].into());
    let certificates = |purpose| Action::WriteCertificates { purpose, files: Vec::new() };
    let actions = [
        Action::Configure(Update::default()),
        user("zookeeper"),
        user("other"),
        Action::CreateAuthority(file("ca.pem")),
        Action::CreateAuthority(file("other.pem")),
        Action::AddAuthority(file("ca.pem")),
        Action::RemoveAuthority(file("ca.pem")),
        certificates(CertificatePurpose::Renew),
        certificates(CertificatePurpose::DropOldAuthority),
        certificates(CertificatePurpose::Revoke { subject: "CN=app".into() }),
        certificates(CertificatePurpose::Revoke { subject: "CN=other".into() }),
    ];
    let steps = actions.map(|action| Step::new(action, vec!["zk1".into()]));
    for agreed in &steps {
        let plan = Plan { steps: vec![agreed.clone()], ..Plan::default() };
        let allowed: Vec<String> = steps.iter().filter(|step| plan.allows(step)).map(Step::title).collect();
        assert_eq!(allowed, [agreed.title()]);
        let json = serde_json::to_value(agreed).unwrap();
        assert_eq!([&json["action"], &json["operation"]], ["configure", agreed.action.name()]);
    }
}

#[test]
fn the_json_of_a_plan_has_the_precise_actions_and_the_refusals() {
    let file = step::AuthorityFile { path: "ca.pem".into(), text: "key".into() };
    let steps = [Action::CreateAuthority(file), Action::SetAside].map(|action| Step::new(action, Vec::new()));
    let mut plan = Plan { steps: steps.into(), ..Plan::default() };
    plan.verdict.warn([Finding::warning("it is slow", "")]);
    plan.verdict.refuse(8, ["it is full", "it is busy"].map(|what| Finding::error(what, "wait").on("zk1")));
    let json = serde_json::to_value(&plan).unwrap();
    for (at, operation) in ["create-authority", "set-aside"].into_iter().enumerate() {
        let step = &json["steps"][at];
        assert_eq!([&step["action"], &step["operation"]], ["configure", operation]);
    }
    let refusal = |message| serde_json::json!({ "exit": 8, "message": message });
    assert_eq!(
        json["refusals"],
        serde_json::json!(["zk1: it is full", "zk1: it is busy; wait"].map(refusal))
    );
}

fn wanted(verb: Verb, goal: &Goal, names: &[&str]) -> Control {
    let nodes = names.iter().map(|name| (*name).to_owned()).collect();
    Control { nodes, ..Control::new(&goal.ensemble, verb, &[]) }
}

const ALL: [&str; 3] = ["zk1", "zk2", "zk3"];

#[test]
fn one_slow_session_is_no_reason_to_restart_all_at_once() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk1");
    views.iter_mut().for_each(|v| v.facts.as_mut().unwrap().session = Some(Err("slow".into())));
    let plan = control(&wanted(Verb::Restart, &goal, &ALL), &views);
    assert_eq!(shown(&plan), ["restart zk2", "restart zk3", "restart zk1"]);
    // Nor is a server stopped that the quorum needs.
    assert_eq!(control(&wanted(Verb::Stop, &goal, &ALL[..2]), &views).verdict.refusals()[0].1, 5);
    cut_off(&mut views);
    assert_eq!(shown(&control(&wanted(Verb::Restart, &goal, &ALL), &views)), ["restart zk1 zk2 zk3"]);
}

#[test]
fn a_restart_goes_on_with_the_servers_that_still_have_their_old_process() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk1");
    let mut restart = wanted(Verb::Restart, &goal, &ALL);
    restart.before = Some(Control::pids(&views));
    facts_mut(&mut views, "zk2").process.as_mut().unwrap().pid = 10;
    assert_eq!(shown(&control(&restart, &views)), ["restart zk3", "restart zk1"]);
}

#[test]
fn a_dead_host_is_in_the_way_of_its_own_node_only() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk1");
    facts_mut(&mut views, "zk2").process = None;
    views[2].facts = Err(Unreachable::new("no route".into()));
    let plan = control(&wanted(Verb::Start, &goal, &["zk2", "zk3"]), &views);
    assert_eq!((shown(&plan), plan.verdict.refusals().len()), (vec!["start zk2".to_owned()], 0));
    assert_eq!(plan.later, ["zk3: its host cannot be reached: no route"]);
}

#[test]
fn all_is_whatever_still_runs() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk1");
    facts_mut(&mut views, "zk3").process = None;
    assert_eq!(control(&wanted(Verb::Stop, &goal, &["zk1"]), &views).verdict.refusals()[0].1, 5);
    let all = control(&wanted(Verb::Stop, &goal, &ALL), &views);
    assert_eq!(
        (shown(&all), all.verdict.refusals().len()),
        (vec!["stop zk2 gap".to_owned(), "stop zk1".into()], 0)
    );
    // A server on a host that is not seen may run.
    views[2].facts = Err(Unreachable::new("no route".into()));
    assert_eq!(control(&wanted(Verb::Stop, &goal, &["zk1", "zk2"]), &views).verdict.refusals()[0].1, 5);
}

#[test]
fn arithmetic_in_words() {
    let of = |text: &str| arithmetic(&MemberList::from_dynamic_text("f", text).unwrap());
    assert_eq!(of("server.1=a:1:2"), "1 voter: a majority is 1, no failure is tolerated");
    let five: String = (1..=5).map(|i| format!("server.{i}=a:1:2\n")).collect();
    assert_eq!(of(&five), "5 voters: a majority is 3, 2 failures are tolerated");
}

/// Without reconfigEnabled=true it ignores the change, and two servers could lead.
#[test]
fn members_do_not_change_beside_an_apache_server() {
    let old = goal(PROD);
    let more = "  - { name: zk4, id: 4, host: 192.168.10.129 }\n";
    let new = goal(&PROD.replace("  - { name: zk3", &format!("{more}  - {{ name: zk3")));
    let mut views = with(&new, running(&old, "zk1"));
    views.push(fresh(&new).remove(2));
    let facts = facts_mut(&mut views, "zk3");
    facts.process = None;
    facts.answer = Answer::Serving(Srvr { version: "3.8.0-5a02a05".into(), ..Srvr::example(Mode::Follower) });
    facts.taken_ports = vec![TakenPort { port: 2181, by: Some("process 5 (java)".into()) }];
    let text = refused(&converge(&new, &views));
    assert!(
        text.starts_with("8 zk3: Apache's server 3.8.0 runs on 192.168.10.128 instead of zkctl's server"),
        "{text}"
    );
}

/// A larger jute.maxbuffer is on the JVM's command line nearly always: zoo.cfg has no effect on it there.
#[test]
fn settings_of_the_jvm_are_not_lost_when_zkctl_takes_over() {
    let of = |more: &str| {
        let nodes = PROD.split_once("\nnodes:").unwrap().1;
        let apache = "service: { unit: zookeeper }\npaths: { zoo_cfg: \"/etc/{name}/zoo.cfg\" }\n";
        goal(&format!("cluster: prod\n{apache}{more}nodes:{nodes}"))
    };
    let old = of("engine: apache\n");
    let mut views = running(&old, "zk1");
    facts_mut(&mut views, "zk2").process.as_mut().unwrap().jvm_settings =
        vec![("jute.maxbuffer".into(), "4194304".into())];
    assert_eq!(refused(&converge(&old, &views)), "");
    let new = of("");
    let text = refused(&converge(&new, &with(&new, views.clone())));
    assert!(text.contains("zk2: Apache's server has settings from its command line"), "{text}");
    let set = of("config: { jute.maxbuffer: 4194304 }\n");
    assert_eq!(refused(&converge(&set, &with(&set, views))), "");
}

#[test]
fn the_way_to_keep_what_clients_did_includes_ports() {
    let goal = goal(PROD);
    let members = goal.ensemble.members().to_dynamic_text().replace("version=0", "version=100000005");
    let changed = members.replace("10.128:2182:2183:participant", "10.128:2888:2183:participant;2191");
    assert_ne!(members, changed);
    let mut views = running(&goal, "zk1");
    for facts in views.iter_mut().flat_map(|view| view.facts.as_deref_mut()) {
        let process = facts.process.as_mut().unwrap();
        process.members.clone_from(&changed);
        process.settings_sha256 = facts.zoo_cfg.as_deref().map(crate::hosts::agent::settings_sha256);
        facts.zoo_cfg.as_mut().unwrap().push_str("dynamicConfigFile=/conf/zoo.cfg.dynamic.100000005\n");
    }
    let notes = converge(&goal, &views).notes.join("\n");
    assert!(notes.contains("the inventory needs `client_port: 2191, quorum_port: 2888` for zk3"), "{notes}");
}

/// Carries out the first step of a plan: the nodes run with the files that they get.
fn carry_out(goal: &Goal, views: &mut [NodeView], step: &Step) {
    let files_of = goal.next_stage(views);
    for view in views.iter_mut().filter(|view| step.nodes.contains(&view.node.name)) {
        let files = files_of.render(view, &goal.ensemble.members()).unwrap();
        let facts = view.facts.as_mut().unwrap();
        let process = facts.process.as_mut().unwrap();
        process.config_sha256 = sha256(files.zoo_cfg.as_bytes());
        facts.zoo_cfg = Some(files.zoo_cfg);
    }
}

/// Settings for authentication between servers.
const LOGINS: &str = "  quorum.auth.enableSasl: true\n  quorum.auth.learnerRequireSasl: true\n  \
    quorum.auth.serverRequireSasl: true\n  java.security.auth.login.config: /etc/jaas.conf\n";

fn with_logins() -> String {
    PROD.replace("config:\n", &format!("config:\n{LOGINS}"))
}

/// Three servers at any stages enable or disable TLS or authentication. Any two of them can always connect.
#[test]
fn tls_and_logins_between_servers_begin_and_end_while_they_serve() {
    let (plain, locked) = (goal(PROD), goal(&format!("{PROD}tls: auto\n")));
    let (logins, both) = (goal(&with_logins()), goal(&format!("{}tls: auto\n", with_logins())));
    let ways = [
        (&plain, &locked),
        (&locked, &plain),
        (&plain, &logins),
        (&logins, &plain),
        (&plain, &both),
        (&logins, &locked),
    ];
    for (from, to) in ways {
        let mut views = with(to, running(from, "zk3"));
        let agreed = converge(to, &views);
        assert_eq!(refused(&agreed), "");
        let mut done = 0;
        loop {
            let plan = converge(to, &views);
            let Some(step) = plan.steps.first() else { break };
            assert!(agreed.allows(step), "{}", step.title());
            carry_out(to, &mut views, step);
            done += 1;
            let files: Vec<&str> =
                views.iter().map(|view| view.facts.as_ref().unwrap().zoo_cfg.as_deref().unwrap()).collect();
            for protection in protections::PROTECTIONS {
                let steps: Vec<_> = files.iter().map(|text| protection.of_file(text)).collect();
                let (low, high) = (steps.iter().min().unwrap(), steps.iter().max().unwrap());
                assert!(*high as usize - *low as usize <= 1, "{steps:?}");
            }
            // The server does not start without the users.
            assert!(
                files.iter().all(|text| !text.contains("enableSasl=true") || text.contains("/etc/jaas.conf"))
            );
        }
        // The last server of a round can advance two stages.
        assert_eq!((done, agreed.steps.len()), (7, 7));
    }
}

/// A plan must not show the first of three changes of zoo.cfg as if it were the only one.
#[test]
fn a_plan_says_what_comes_after_the_first_restart() {
    let (plain, locked) = (goal(PROD), goal(&format!("{PROD}tls: auto\n")));
    let notes = converge(&locked, &with(&locked, running(&plain, "zk3"))).notes.join("\n");
    assert!(
        notes.contains("the first restart only. Up to 2 more restarts of each server will follow"),
        "{notes}"
    );
    assert!(notes.contains("In the end servers connect only with TLS"), "{notes}");
    let notes = converge(&plain, &with(&plain, running(&locked, "zk3"))).notes.join("\n");
    assert!(notes.contains("In the end servers connect without TLS"), "{notes}");
    assert_eq!(
        converge(&locked, &fresh(&locked)).notes,
        ["no node has data, so this command creates a new, empty ensemble"]
    );
}

/// The hosts have certificates of one CA, and zkctl issues others. The first restarted server would lose its peers.
#[test]
fn certificates_and_their_authority_are_not_exchanged_in_one_restart() {
    let by_hand = |key: &str, authority: &str| {
        let lines = format!(
            "config:\n  sslQuorum: true\n  ssl.quorum.keyStore.location: {key}\n  ssl.quorum.trustStore.location: {authority}\n"
        );
        goal(&PROD.replace("config:\n", &lines))
    };
    let own = by_hand("/etc/node.pem", "/etc/ca.pem");
    let made = goal(&format!("{PROD}tls: auto\n"));
    let text = |from: &Goal, to: &Goal| refused(&converge(to, &with(to, running(from, "zk3"))));
    for (from, to) in [(&own, &made), (&made, &own)] {
        let text = text(from, to);
        assert!(text.starts_with("8 zk1, zk2, zk3: its server would get new certificates"), "{text}");
        assert!(text.contains("keep the CA for this change"), "{text}");
    }
    let other = by_hand("/etc/node-2.pem", "/etc/ca-2.pem");
    assert!(text(&own, &other).contains("first deploy only the new trust store"));
    let outgoing = "/etc/node.pem\n  ssl.quorum.client.keyStore.location: /etc/node-2.pem";
    let incoming = "/etc/ca.pem\n  ssl.quorum.server.trustStore.location: /etc/ca-2.pem";
    assert!(text(&own, &by_hand(outgoing, incoming)).contains("first deploy only the new trust store"));
    assert!(!text(&own, &by_hand("/etc/node.pem", incoming)).contains("first deploy only"));
    // One after the other.
    let between = by_hand("/etc/node.pem", "/etc/ca-2.pem");
    assert_eq!(text(&own, &between) + &text(&between, &other), "");
    // Servers that do not run do not need each other.
    let mut views = with(&made, running(&own, "zk3"));
    let facts = views.iter_mut().flat_map(|view| &mut view.facts);
    facts.for_each(|facts| (facts.process, facts.answer) = (None, Answer::Refused));
    assert_eq!(refused(&converge(&made, &views)), "");
}

/// An unreachable server may return at its old stage, so the others stay compatible with that.
#[test]
fn tls_between_servers_waits_for_one_that_cannot_be_reached() {
    let (plain, locked) = (goal(PROD), goal(&format!("{PROD}tls: auto\n")));
    let mut views = with(&locked, running(&plain, "zk3"));
    views[0].facts = Err(Unreachable::new("it is off".into()));
    let plan = converge(&locked, &views);
    let later = "TLS between servers, once all servers can be reached";
    assert!(plan.later.iter().any(|text| text == later), "{:?}", plan.later);
    for view in &views[1..] {
        let files = locked.next_stage(&views).render(view, &locked.ensemble.members()).unwrap();
        assert!(!files.zoo_cfg.contains("sslQuorum") && files.zoo_cfg.contains("client.portUnification"));
    }
    // It may also be permanently lost.
    let request = Arc::new(DeployRequest { gone: BTreeSet::from([Sid(1)]), ..DeployRequest::default() });
    let without = Goal { request, ..locked };
    assert!(without.next_stage(&views).adopted.values().all(|[tls, _]| *tls > protections::Adoption::Off));
}

/// zk1 runs but does not find the leader. It must not count towards the quorum while the other two restart.
#[test]
fn a_voter_that_does_not_find_the_leader_is_not_counted() {
    let goal = goal(PROD);
    let mut views = running(&goal, "zk3");
    assert!(control(&wanted(Verb::Stop, &goal, &["zk2"]), &views).verdict.refusals().is_empty());
    facts_mut(&mut views, "zk1").answer = Answer::NotServing;
    assert_eq!(control(&wanted(Verb::Stop, &goal, &["zk2"]), &views).verdict.refusals()[0].1, 5);
}

#[test]
fn a_joining_server_is_remembered_until_a_deployment_names_it_or_another_successor() {
    let goal = goal(PROD);
    let with_second_node_on = |host: &str| {
        let mut ensemble = goal.ensemble.clone();
        ensemble.nodes[1].host = host.into();
        ensemble
    };
    let replaced = with_second_node_on("new");
    let mut views = running(&goal, "zk1");
    // Each of two hosts has missed one of the new servers.
    for (view, id) in views.iter_mut().zip([2, 9]) {
        let mut history = MemberHistory::default();
        history.joining.insert(id, RecordedServer::of(&replaced, &replaced.nodes[1]));
        view.facts.as_mut().unwrap().cluster_file = Some(history.in_file(&goal.cluster_file_for(&[])));
    }
    let joining_after = |ensemble| -> Vec<i64> {
        MemberHistory::after(&ensemble, &views, String::new(), String::new()).joining.into_keys().collect()
    };
    assert_eq!(joining_after(goal.ensemble.clone()), [2, 9]);
    assert_eq!(joining_after(replaced), [9]);
    assert_eq!(joining_after(with_second_node_on("another")), [9]);
}

#[test]
fn a_joining_server_is_remembered_with_its_ssh_name_and_its_address() {
    let goal = goal(PROD);
    let mut new = goal.ensemble.nodes[1].clone();
    new.host = "ssh-alias".into();
    let mut history = MemberHistory::default();
    history.joining.insert(2, RecordedServer::of(&goal.ensemble, &new));
    let mut views = running(&goal, "zk1");
    facts_mut(&mut views, "zk1").cluster_file = Some(history.in_file(&goal.cluster_file_for(&[])));
    let read = MemberHistory::of(&goal.ensemble.name, &views).joining[&2].node(&goal.ensemble).unwrap();
    assert_eq!((read.host, read.address), (new.host, new.address));
}

//! Clients that try to fill a server's memory.

use harness::client::{Client, create_body, delete_body, ephemeral_body, get_body, set_body};
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::project::Project;
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::strace::Strace;
use harness::wait::until;
use rustix::process::Signal;
use zkctl::jute;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

static VALUE: [u8; 100_000] = [7; 100_000];

/// Creates znodes in batches until one is refused. Returns how many exist.
fn fill(client: &mut Client, batch: usize) -> usize {
    let mut created = 0;
    loop {
        let create = |n| (OpCode::Create, create_body(&format!("/n{n}"), &VALUE));
        let replies = client.pipeline(&Vec::from_iter((created..created + batch).map(create))).unwrap();
        created += replies.iter().filter(|reply| reply.err.is_ok()).count();
        if let Some(refused) = replies.iter().find(|reply| !reply.err.is_ok()) {
            assert_eq!(refused.err, ErrorCode::BADARGUMENTS);
            return created;
        }
    }
}

fn metric(server: &Server, name: &str) -> u64 {
    server.metric(name).map_or(0, |value| value.parse().unwrap())
}

fn with_data_limit(name: &str, mb: u64) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut server = Server::new(dir.join("1"), free_port(), COMMON);
        server.run_under(&["prlimit", &format!("--data={}", mb << 20)]);
        vec![server]
    })
}

#[test]
fn the_smallest_voter_limits_the_tree_and_everything_but_growth_goes_on() {
    let mut ensemble = Ensemble::start("tree-limit", |dir| {
        let servers = three_servers(dir, "");
        servers[0].configure(&format!("{}zkctl.treeLimitMb=4\n", servers[0].configuration()));
        servers
    });
    if ensemble.leader() == 0 {
        ensemble.servers[0].stop();
        ensemble.wait_serving();
        ensemble.servers[0].start();
        ensemble.wait_serving();
    }
    let leader = &ensemble.servers[ensemble.leader()];
    until("the leader knows the limit", || metric(leader, "zk_tree_limit_bytes") == 4 << 20);
    let mut client = Client::of(ensemble.servers[ensemble.follower()].address());
    // The proposals of one batch count before they are applied.
    let created = fill(&mut client, 100);
    assert!((34..=41).contains(&created) && metric(leader, "zk_tree_bytes") <= 4 << 20, "{created}");
    assert_eq!(metric(leader, "zk_refused_growth_count"), 100 - created as u64);
    leader.wait_for_log("Writes that grow the tree fail");
    leader.wait_for_log(&format!(
        "refused a create of /n{created} (100043 bytes) from client 127.0.0.1, session 0x"
    ));

    let mut small =
        (0..).map(|n| client.insist(OpCode::Create, &create_body(&format!("/s{n}"), &[0; 1000])).err);
    assert_eq!(small.find(|err| !err.is_ok()), Some(ErrorCode::BADARGUMENTS));
    let mut other = Client::of(leader.address());
    for (op, body, err) in [
        (OpCode::SetData, set_body("/s0", &VALUE), ErrorCode::BADARGUMENTS),
        (OpCode::Create, ephemeral_body(&format!("/lock{}", "k".repeat(2000))), ErrorCode::OK),
        (OpCode::SetData, set_body("/n1", &[8; 100_000]), ErrorCode::OK),
        (OpCode::SetData, set_body("/n2", &VALUE[..50_000]), ErrorCode::OK),
        (OpCode::Delete, delete_body("/n0"), ErrorCode::OK),
        (OpCode::Create, create_body("/again", &VALUE), ErrorCode::OK),
    ] {
        assert_eq!(other.insist(op, &body).err, err, "{op:?}");
    }

    // A database above the limit loads and serves.
    for server in &mut ensemble.servers {
        server.stop();
        server.configure(&format!("{}zkctl.treeLimitMb=1\n", server.configuration()));
        server.start();
    }
    ensemble.wait_serving();
    let mut client = Client::of(ensemble.servers[0].address());
    assert_eq!(client.get("/again").0, VALUE);
    assert_eq!(client.insist(OpCode::Create, &ephemeral_body("/lock")).err, ErrorCode::OK);
    assert_eq!(client.insist(OpCode::Create, &create_body("/more", b"")).err, ErrorCode::BADARGUMENTS);
}

#[test]
fn the_limit_of_a_voter_that_is_down_outlasts_elections() {
    let mut ensemble = Ensemble::three("absent-voter", "");
    let restart = |ensemble: &mut Ensemble, index: usize, line: &str| {
        let server = &mut ensemble.servers[index];
        server.stop();
        server.configure(&format!("{}{line}\n", server.configuration()));
        server.start();
        server.wait_serving();
    };
    // The leader answers a sync after it has handled the follower's earlier PINGs, and the follower has then got the replies.
    let wait_for_limit = |ensemble: &Ensemble, mb: u64| {
        let leader = &ensemble.servers[ensemble.leader()];
        until("the leader has the limit", || metric(leader, "zk_tree_limit_bytes") == mb << 20);
        for server in ensemble.servers.iter().filter(|server| server.is_running()) {
            let mut client = Client::of(server.address());
            (0..2).for_each(|_| client.sync());
        }
    };
    restart(&mut ensemble, 0, "zkctl.treeLimitMb=2");
    wait_for_limit(&ensemble, 2);
    ensemble.servers[0].kill();
    for index in [1, 2] {
        restart(&mut ensemble, index, "");
        wait_for_limit(&ensemble, 2);
    }
    let leader = &ensemble.servers[ensemble.leader()];
    assert!(fill(&mut Client::of(leader.address()), 10) < 21);
    leader.wait_for_log("the limit of server 1 is 2 MB (that server has not joined this leader");

    [1, 2].into_iter().for_each(|index| restart(&mut ensemble, index, "zkctl.treeLimitMb=8"));
    wait_for_limit(&ensemble, 8);
    ensemble.servers[0].start();
    ensemble.wait_serving();
    wait_for_limit(&ensemble, 2);
}

#[test]
fn a_server_under_an_rlimit_refuses_growth_instead_of_aborting() {
    let mut ensemble = with_data_limit("rlimit", 384);
    let server = &mut ensemble.servers[0];
    let created = fill(&mut Client::of(server.address()), 50);
    assert_eq!(metric(server, "zk_tree_limit_bytes"), 148 << 20);
    // A value takes 112 KB.
    assert!(created > 147 * 1024 / 112, "{created}");
    server.kill();
    server.start();
    server.wait_serving();
    assert_eq!(Client::of(server.address()).get(&format!("/n{}", created - 1)).0, VALUE);
}

fn three_with_data_limit(name: &str, mb: u64, config: &str) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut servers = three_servers(dir, config);
        servers.iter_mut().for_each(|server| server.run_under(&["prlimit", &format!("--data={}", mb << 20)]));
        servers
    })
}

#[test]
#[ignore = "writes gigabytes: make gate-slow"]
fn a_full_tree_is_overwritten_in_bursts_and_beside_a_paused_follower() {
    let ensemble = three_with_data_limit("bursts", 384, "");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    let created = fill(&mut Client::of(ensemble.servers[leader].address()), 10);
    let set = |n: usize| (OpCode::SetData, set_body(&format!("/n{}", n * 7919 % created), &VALUE));
    let burst = Vec::from_iter((0..2000).map(set));
    for (server, is_paused) in [(leader, false), (follower, false), (leader, true)] {
        if is_paused {
            freeze(ensemble.servers[follower].pid());
        }
        let replies = Client::of(ensemble.servers[server].address()).pipeline(&burst).unwrap();
        assert!(replies.iter().all(|reply| reply.err.is_ok()));
    }
    signal(ensemble.servers[follower].pid(), Signal::CONT);
    ensemble.wait_serving();
}

#[test]
#[ignore = "writes gigabytes, and needs strace: make gate-slow"]
fn a_server_whose_disk_lags_does_not_queue_more_than_fits() {
    for (name, slow_leads, needs_snapshot) in
        [("log", false, false), ("lead", true, false), ("snap", false, true)]
    {
        let ensemble =
            three_with_data_limit(name, 384, "initLimit=600\nsyncLimit=100\nsnapshotSizeFactor=-1\n");
        let slow = if slow_leads { ensemble.leader() } else { ensemble.follower() };
        let other = (0..3).find(|n| ![slow, ensemble.leader()].contains(n)).unwrap();
        let (slow, mut client) = (&ensemble.servers[slow], Client::of(ensemble.servers[other].address()));
        let created = fill(&mut client, 10);
        let log = slow.data().with_file_name("strace");
        let snaps = || {
            ensemble.servers.iter().map(|s| s.complete_log().matches("is sent a SNAP").count()).sum::<usize>()
        };
        let snaps_before = snaps();
        if needs_snapshot {
            freeze(slow.pid());
        }
        let slowed = Strace::of_process(slow.pid(), "fdatasync", "delay_enter=200000", &log);
        let set = |n: usize| (OpCode::SetData, set_body(&format!("/n{}", n % created), &VALUE));
        let replies = client.pipeline(&Vec::from_iter((0..2500).map(set))).unwrap();
        assert!(replies.iter().all(|reply| reply.err.is_ok()), "{name}");
        if needs_snapshot {
            signal(slow.pid(), Signal::CONT);
            slow.wait_for_log("looking for a leader: the connection");
            ensemble.wait_serving();
            until("a snapshot is sent", || snaps() > snaps_before);
        }
        drop(slowed);
        ensemble.wait_serving();
    }
}

#[test]
#[ignore = "fills three servers: make gate-slow"]
fn a_follower_with_a_nearly_full_tree_takes_a_snapshot() {
    let mut ensemble = three_with_data_limit("two-trees", 320, "snapshotSizeFactor=-1\n");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    let mut client = Client::of(ensemble.servers[leader].address());
    fill(&mut client, 10);
    ensemble.servers[follower].kill();
    client.set_many("/n0", b"later", 600);
    ensemble.servers[follower].start();
    ensemble.wait_serving();
    assert_eq!(Client::of(ensemble.servers[follower].address()).get("/n0").0, b"later");
}

#[test]
fn a_client_whose_watches_exhaust_the_memory_is_disconnected() {
    let ensemble = with_data_limit("watches", 384);
    let server = &ensemble.servers[0];
    let (mut bystander, mut greedy) = (Client::of(server.address()), Client::of(server.address()));
    let watch = |path: String| {
        let mut body = get_body(&path);
        *body.last_mut().unwrap() = 1;
        body
    };
    bystander.call(OpCode::Exists, watch("/missing".into())).unwrap();
    let long = "w".repeat(500_000);
    let count =
        (0..1000).take_while(|n| greedy.call(OpCode::Exists, watch(format!("/{long}{n}"))).is_ok()).count();
    assert!((200..1000).contains(&count), "{count}");
    server.wait_for_log("this client's watches use the most memory");
    until("only the other watch is left", || metric(server, "zk_watch_count") == 1);
    bystander.call(OpCode::Exists, get_body("/")).unwrap();
}

#[test]
#[ignore = "writes and lists 200 MB: make gate-slow"]
fn a_session_closes_although_the_paths_of_its_ephemerals_take_half_of_the_memory() {
    let ensemble = with_data_limit("ephemerals", 384);
    let server = &ensemble.servers[0];
    let (mut owner, parent) = (Client::of(server.address()), format!("/{}", "p".repeat(100_000)));
    owner.create(&parent, b"");
    for batch in 0..20 {
        let create =
            |n| (OpCode::Create, ephemeral_body(&format!("{parent}/{}-{n}", (batch * 100 + n) / 80)));
        assert!(
            owner
                .pipeline(&Vec::from_iter((0..100).map(create)))
                .unwrap()
                .iter()
                .all(|reply| reply.err.is_ok())
        );
    }
    let all = owner.call(OpCode::GetEphemerals, vec![0; 4]).unwrap();
    assert_eq!(jute::Reader::new(&all.body).strings().unwrap().iter().count(), 2000);
    let mut prefix = Vec::new();
    jute::put_string(&mut prefix, &format!("{parent}/1-"));
    let some = owner.call(OpCode::GetEphemerals, prefix).unwrap();
    assert_eq!((some.err, &some.body[..4]), (ErrorCode::OK, &80_i32.to_be_bytes()[..]));
    owner.close();
    assert_eq!(Client::of(server.address()).get(&parent).1.num_children, 0);
}

#[test]
#[ignore = "creates 250,000 znodes: make gate-slow"]
fn a_session_with_250_000_ephemerals_closes_and_the_server_starts_again() {
    let mut ensemble = with_data_limit("many-ephemerals", 384);
    let server = &mut ensemble.servers[0];
    let mut owner = Client::of(server.address());
    owner.create("/e", b"");
    for batch in 0..250 {
        let create = |n| (OpCode::Create, ephemeral_body(&format!("/e/{batch:0>100}-{n}")));
        let replies = owner.pipeline(&Vec::from_iter((0..1000).map(create))).unwrap();
        assert!(replies.iter().all(|reply| reply.err.is_ok()));
    }
    owner.close();
    assert_eq!(Client::of(server.address()).get("/e").1.num_children, 0);
    server.kill();
    server.start();
    server.wait_serving();
    assert_eq!(Client::of(server.address()).get("/e").1.num_children, 0);
}

#[test]
fn large_requests_of_many_connections_fit_beside_a_full_tree() {
    let ensemble = with_data_limit("large", 384);
    let address = ensemble.servers[0].address();
    fill(&mut Client::of(address), 50);
    let body = create_body("/large", &vec![7; 1_000_000]);
    let refused = || {
        let mut client = Client::of(address);
        assert_eq!(client.call(OpCode::Create, body.clone()).unwrap().err, ErrorCode::BADARGUMENTS);
        client
    };
    // They send at once, and stay connected.
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..100).map(|_| scope.spawn(refused)));
        for client in &mut Vec::from_iter(threads.into_iter().map(|thread| thread.join().unwrap())) {
            assert_eq!(client.call(OpCode::Exists, get_body("/large")).unwrap().err, ErrorCode::NONODE);
        }
    });
}

#[test]
#[ignore = "deploys an ensemble: make gate-slow"]
fn status_and_upgrade_name_a_tree_near_its_limit() {
    let project = Project::new("tree-status");
    project.edit("nodes:", "config: { zkctl.treeLimitMb: 2 }\nnodes:");
    project.expect("deploy --yes", 0);
    fill(&mut Client::of(([127, 0, 0, 1], project.servers()[0].1).into()), 1);
    let all =
        Vec::from_iter(project.servers().iter().map(|server| format!("127.0.0.1:{}", server.1))).join(",");
    for (line, code) in [("status", 10), (&format!("status --server {all}"), 10), ("upgrade --dry-run", 0)] {
        let said = project.expect(line, code);
        assert!(said.contains("its tree uses 1 MB, and cannot grow beyond 2 MB"), "{said}");
    }
}

//! `zkctl ui` on three servers of this machine: its answers, what it refuses, and the web UI in Chromium.

pub(crate) mod direct;
mod large_tree;
mod load;
mod missing_authority;
mod realistic_tree;
mod sasl_user;
mod subtrees;
pub(crate) mod truth;
mod undo;

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use zkctl::client::{AclItem, Client, CreateMode, NewZnode, Options};

use crate::rigs::browser::{Answer, Browser, http};
use harness::ensemble::COMMON;
use harness::project::Project;
use harness::server::Server;

const HOSTILE: &str = "<img src=x onerror=alert(1)>";

/// A running `zkctl ui`, which ends with the value.
struct WebUi {
    process: Child,
    port: u16,
    /// What opens it, once.
    path: String,
    cookie: String,
}

impl WebUi {
    fn start(project: &Project, line: &str) -> WebUi {
        let mut process = project.command(line).stdout(Stdio::piped()).spawn().unwrap();
        let mut address = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut address).unwrap();
        let (port, path) = address.trim().strip_prefix("http://127.0.0.1:").unwrap().split_once('/').unwrap();
        WebUi { process, port: port.parse().unwrap(), path: format!("/{path}"), cookie: String::new() }
    }

    /// Starts it, and gets the cookie as a browser would.
    fn opened(project: &Project, line: &str) -> WebUi {
        let mut page = WebUi::start(project, line);
        let opened = page.ask(&format!("GET {}", page.path), &[], &Value::Null);
        let cookie = opened.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
        page.cookie = format!("Cookie: {}", cookie.split(';').next().unwrap());
        page
    }

    fn address(&self) -> String {
        format!("http://127.0.0.1:{}{}", self.port, self.path)
    }

    /// Sends a request as the page itself does, but for the header fields in `lines`.
    fn ask(&self, request: &str, lines: &[&str], body: &Value) -> Answer {
        let own = format!("Host: 127.0.0.1:{}", self.port);
        let mut all = vec!["Content-Type: application/json"];
        all.extend(Some(self.cookie.as_str()).filter(|cookie| !cookie.is_empty()));
        if !lines.iter().any(|line| line.starts_with("Host:")) {
            all.push(&own);
        }
        all.extend(lines);
        http(self.port, request, &all, &body.to_string())
    }

    fn get(&self, path: &str) -> Value {
        self.ask(&format!("GET /api/{path}"), &[], &Value::Null).json()
    }

    fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        let answer = self.ask(&format!("POST /api/{path}"), &[], body);
        (answer.status, answer.json())
    }
}

impl Drop for WebUi {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A client that stays connected, with an ephemeral and a watch, and znodes of all kinds.
async fn client_of(project: &Project) -> Client {
    let servers = project.ports.iter().map(|port| ("127.0.0.1".to_owned(), *port)).collect();
    let client = Client::connect(servers, Options::default()).await.unwrap();
    let create = async |path: &str, data: &[u8]| {
        client.create(path, data, CreateMode::Persistent).await.unwrap();
    };
    create("/app", b"").await;
    create("/app/config", br#"{"name":"orders","id":9007199254740993,"hosts":["10.0.0.1","10.0.0.2"],"limits":{"requests":1500,"timeout":2.50}}"#).await;
    create("/app/motd", b"Maintenance on Sunday").await;
    create("/app/port", &8443_i32.to_be_bytes()).await;
    create(&format!("/{HOSTILE}"), HOSTILE.as_bytes()).await;
    create("/jobs", b"").await;
    for n in 0..450 {
        create(&format!("/jobs/job-{n:04}"), b"").await;
    }
    client.create("/app/worker", b"", CreateMode::Ephemeral).await.unwrap();
    client.get_data("/app/motd", true).await.unwrap();
    // bob:secret, as ACLs write it.
    let bob = AclItem { perms: 31, scheme: "digest".into(), id: "bob:fyVmFCwVbTJYrznoSu1koqYEYF0=".into() };
    let closed = NewZnode {
        path: "/app/closed",
        data: Some(b"for bob"),
        acl: Some(&[bob]),
        mode: CreateMode::Persistent,
        ttl_ms: 0,
    };
    client.create_znode(closed).await.unwrap();
    client
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

#[test]
fn the_page_answers_one_browser_and_no_other_site() {
    let project = Project::new("ui");
    project.expect("deploy --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(client_of(&project));
    let mut page = WebUi::start(&project, "ui");

    // Who has not opened the address, or comes from elsewhere, gets nothing.
    let refused = |page: &WebUi, request: &str, lines: &[&str]| {
        let answer = page.ask(request, lines, &Value::Null);
        assert_eq!(answer.status, 403, "{request} {lines:?}: {}", answer.body);
        assert!(answer.head.contains("content-security-policy: default-src 'none'"), "{}", answer.head);
    };
    refused(&page, "GET /api/about", &[]);
    let open = format!("GET {}", page.path);
    refused(&page, &open, &["Host: evil.example"]);
    let opened = page.ask(&open, &[], &Value::Null);
    let cookie = opened.head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    assert!(cookie.ends_with("; HttpOnly; SameSite=Strict"), "{cookie}");
    refused(&page, &open, &[]);
    page.cookie = format!("Cookie: {}", cookie.split(';').next().unwrap());
    refused(&page, "GET /api/about", &["Host: evil.example"]);
    refused(&page, "POST /api/logout", &["Origin: http://evil.example"]);
    refused(&page, "POST /api/logout", &["Origin: http://127.0.0.1:1"]);
    refused(&page, "GET /api/about", &["Sec-Fetch-Site: cross-site"]);

    let status = page.get("ensemble");
    assert_eq!((status["health"].as_str(), status["nodes"].as_array().unwrap().len()), (Some("healthy"), 3));
    let jobs = page.get("children?path=/jobs&from=200");
    assert_eq!((&jobs["all"], &jobs["next"]), (&json!(450), &json!(400)));
    assert_eq!(jobs["children"][0]["name"], "job-0200");
    let found = page.get("children?path=/jobs&find=044");
    assert_eq!(found["found"], 11);
    let motd = page.get("znode?path=/app/motd");
    assert_eq!(motd["data"], "TWFpbnRlbmFuY2Ugb24gU3VuZGF5");
    assert_eq!(motd["acl"][0], json!({ "scheme": "world", "id": "anyone", "permissions": 31 }));

    // The whitelist does not allow `cons` and `wchc`; the servers tell the operator of their host.
    let own = format!("0x{:x}", client.session());
    let sessions = page.get(&format!("sessions?count=9&open={own}"));
    let session = sessions["connections"].as_array().unwrap().iter().find(|c| c["session"] == own.as_str());
    let session = session.unwrap_or_else(|| panic!("{own} is not in {sessions}"));
    assert_eq!(session["watches"], json!({ "count": 1, "first": ["/app/motd"] }));
    assert_eq!(session["ephemerals"], json!({ "count": 1, "first": ["/app/worker"] }));
    assert_eq!(page.get("znode?path=/app/worker")["stat"]["owner"], own.as_str());
    let changes = page.get("changes");
    let last = changes["changes"].as_array().unwrap().last().unwrap();
    assert_eq!(
        (&last["what"], &last["path"], &last["session"]),
        (&json!("created"), &json!("/app/closed"), &json!(own))
    );

    let (status, why) = page.post("set", &json!({ "path": "/app/motd", "data": "", "version": 0 }));
    assert_eq!(status, 403);
    assert!(why["error"].as_str().unwrap().contains("--allow-changes"), "{why}");
    drop(client);

    // The new servers have lower zxids than the last one that the page's client saw.
    project.expect("destroy --data --confirm local", 0);
    project.expect("deploy --yes", 0);
    assert_eq!(page.get("children?path=/")["all"], 1);
}

/// Checks that the page fits a phone and a wide screen. Writes a screenshot of each into the directory `UI_SCREENSHOTS`, if that is set.
fn look(browser: &Browser, name: &str) {
    for (width, height) in [(390, 1400), (1200, 900)] {
        browser.resize(width, height, false);
        if let Some(dir) = std::env::var_os("UI_SCREENSHOTS") {
            browser.screenshot(&Path::new(&dir).join(format!("{name}-{width}.png")));
        }
        assert_eq!(browser.run("return document.documentElement.scrollWidth"), width, "{name}");
    }
}

#[test]
fn a_person_reads_and_changes_znodes_in_chromium() {
    let project = Project::new("ui-person");
    project.expect("deploy --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(client_of(&project));
    let page = WebUi::start(&project, "ui --allow-changes");
    let browser = Browser::start();
    browser.resize(1200, 860, false);
    browser.open(&page.address());
    browser.sees("3 of 3 voters serve");
    browser.sees("Free disk, lowest");

    // Names and data are text, whatever is in them.
    browser.click("Tree");
    browser.click(HOSTILE);
    browser.sees("28 bytes");
    assert_eq!(browser.run("return document.images.length"), 0);
    runtime.block_on(client.delete(&format!("/{HOSTILE}"), -1)).unwrap();
    browser.click("Sessions");
    browser.click("Tree");
    browser.fill("Find a path", "/app/con");
    browser.sees("1 of 5 below /app");
    browser.press("\u{e007}");
    browser.sees("\"id\": 9007199254740993,");
    browser.resize(1200, 860, true);

    browser.click("motd");
    browser.click("Edit");
    browser.fill("data", "Maintenance on Monday");
    browser.click("Review the changes");
    browser.click("Replace the data");
    browser.sees("/app/motd has version 1 now");
    runtime.block_on(client.sync("/")).unwrap();
    assert_eq!(runtime.block_on(client.get("/app/motd")).unwrap().0, b"Maintenance on Monday");
    // Somebody else is quicker.
    browser.click("Edit");
    runtime.block_on(client.set("/app/motd", b"No maintenance", -1)).unwrap();
    browser.fill("data", "Maintenance on Friday");
    browser.click("Review the changes");
    browser.click("Replace the data");
    browser.sees("Another client has changed /app/motd meanwhile. Nothing was done.");
    browser.click("Cancel");
    browser.click("Discard them");
    browser.sees("No maintenance");

    browser.click("New child");
    browser.fill("name", "de");
    browser.fill("data", "Keine Wartung");
    browser.click("Create it");
    browser.sees("Keine Wartung");
    browser.click("Delete");
    browser.sees("Delete /app/motd/de?");
    browser.click("Delete it");
    browser.sees("/app/motd/de is deleted");
    runtime.block_on(client.sync("/")).unwrap();
    assert!(runtime.block_on(client.exists("/app/motd/de")).unwrap().is_none());

    browser.sees("no access");
    browser.run("location.hash = '#/tree/app/closed'");
    browser.sees("The ACL does not permit this operation on /app/closed");
    browser.click("Authenticate");
    browser.fill("user", "bob");
    browser.fill("password", "secret");
    browser.press("\u{e007}");
    browser.sees("for bob");

    // On a phone, either the tree or a znode is shown.
    browser.resize(390, 844, false);
    browser.click("‹ Tree");
    browser.click("Sessions");
    browser.sees(&format!("0x{:x}", client.session()));
    let wide = browser.run("return document.documentElement.scrollWidth");
    assert_eq!(wide, 390, "the page is wider than the phone");
}

fn resident_mb(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1024
}

/// Bytes of the largest answer that the page has got since the last call.
fn largest_answer(browser: &Browser) -> u64 {
    let script = "const all = performance.getEntriesByType('resource').map((entry) => entry.transferSize);
                  performance.clearResourceTimings(); return Math.max(...all)";
    browser.run(script).as_u64().unwrap()
}

/// Opens each view with this many znodes and sessions, and says how long that takes. What is sent and drawn does not depend on how
/// many there are.
fn visit_crowd(znodes: usize, sessions: usize) {
    let project = Project::new("ui-crowd");
    project.edit("manager: process", "manager: process\nconfig: { maxClientCnxns: 0 }");
    project.expect("deploy --yes", 0);
    let runtime = runtime();
    runtime.block_on(large_tree::grow(&project, znodes));
    let clients = runtime.block_on(large_tree::gather(&project, sessions));
    let writer = large_tree::write(&runtime, &clients[0]);
    std::thread::sleep(Duration::from_secs(1));
    large_tree::print_waits(writer, "without the page");

    let writer = large_tree::write(&runtime, &clients[0]);
    let page = WebUi::start(&project, "ui");
    let browser = Browser::start();
    browser.resize(1100, 620, false);
    let begun = Instant::now();
    browser.open(&page.address());
    browser.sees("3 of 3 voters serve");
    println!("first view: {} ms", begun.elapsed().as_millis());
    let time = |what: &str, action: &str, until: &str| large_tree::time(&browser, what, action, until);
    let has = |text: &str| format!("document.body.innerText.includes('{text}')");
    let row = |path: &str| format!("document.querySelector('[data-path=\"{path}\"]')");
    let typed = |text: &str| {
        format!(
            "const field = document.querySelector('[type=search]'); field.value = '{text}'; \
             field.dispatchEvent(new Event('input'))"
        )
    };
    let last = format!("order-{:07}", znodes - 1);
    time("tree", "location.hash = '#/tree'", &has("flat"));
    largest_answer(&browser);
    time(
        "large parent",
        "document.querySelector('[data-path=\"/flat\"] .twist').click()",
        &row("/flat/order-0000199"),
    );
    browser.sees("Show more (");
    time("its last child by name", &typed(&format!("/flat/{last}")), &has("1 of"));
    time("a search with many hits", &typed("/flat/9"), &row("/flat/order-0000009"));
    time("a name anywhere", &typed("order-0000020"), &row("/flat/order-0000020"));
    time("a znode", &format!("location.hash = '#/tree/flat/{last}'"), &has("\"open\""));
    let deep = format!("/deep{}", "/d".repeat((znodes / 100).min(200) - 1));
    time("the deepest znode", &format!("location.hash = '#/tree{deep}'"), &row(&deep));
    time("sessions", "location.hash = '#/sessions'", &has("connections"));
    browser.sees("Show more (");
    assert_eq!(browser.run("return document.querySelectorAll('tbody tr').length"), 200);
    time("one of them", &typed("worker-00277"), "document.querySelectorAll('tbody tr').length === 1");
    assert!(largest_answer(&browser) < 100_000);
    let took = time("changes", "location.hash = '#/changes'", &has("The last 1,000 changes"));
    assert!(took < 3000.0, "the first answer has all of them, whatever else is in the log");
    large_tree::print_waits(writer, "with the page");
    let heap = browser.run("return performance.memory.usedJSHeapSize / 1e6").as_f64().unwrap();
    println!("memory: zkctl ui {} MB, scripts of the page {heap:.0} MB", resident_mb(page.process.id()));
}

#[test]
#[ignore = "starts Chromium: make gate-slow"]
fn many_znodes_and_sessions_are_shown_in_parts() {
    visit_crowd(3000, 300);
}

/// `cargo test --profile dist --test system ui::a_million -- --ignored --nocapture`
#[test]
#[ignore = "measures"]
fn a_million_znodes_and_ten_thousand_sessions_are_browsed() {
    visit_crowd(1_000_000, 10_000);
}

#[test]
#[ignore = "starts Chromium: make gate-slow"]
fn an_admin_port_shows_its_ensemble_to_anyone_and_changes_nothing() {
    let project = Project::new("ui-admin");
    let (election, admin) = (project.ports[0] + 2, project.ports[0] + 5);
    project.edit(
        &format!("election_port: {election}"),
        &format!("election_port: {election}, admin_port: {admin}"),
    );
    project.expect("deploy --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(client_of(&project));
    runtime.block_on(client.add_auth("digest", b"bob:secret")).unwrap();
    runtime.block_on(client.create("/app/closed/below", b"", CreateMode::Persistent)).unwrap();
    let ask = |request: &str, lines: &[&str]| http(admin, request, lines, "");
    let get = |path: &str| ask(&format!("GET /api/{path}"), &[&format!("Host: localhost:{admin}")]).json();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();

    // Its answers have the form of those of `zkctl ui`.
    let page = WebUi::opened(&project, "ui");
    let keys = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    for path in ["about", "ensemble", "sessions?count=9", "znode?path=/app/motd"] {
        assert_eq!(keys(&get(path)), keys(&page.get(path)), "{path}");
    }
    assert_eq!(get("znode?path=/app/motd"), page.get("znode?path=/app/motd"));
    let jobs = "children?path=/jobs&find=044";
    assert_eq!(get(jobs)["children"], page.get(jobs)["children"]);

    assert_eq!(get("mode?path=/app/motd"), page.get("mode?path=/app/motd"));
    assert_eq!(ask("GET /api/about", &[&format!("Host: LOCALHOST:{admin}")]).status, 200);
    for route in ["export?path=/app", "find-values?find=Sunday", "count", "delete-all", "acl"] {
        assert_eq!(ask(&format!("GET /api/{route}"), &[]).status, 404, "{route}");
    }

    // What needs a login is not told, in no view.
    assert_eq!(ask("GET /api/mode?path=/app/closed", &[]).status, 403);
    assert_eq!(ask("GET /api/znode?path=/app/closed", &[]).status, 403);
    assert_eq!(ask("GET /api/children?path=/app/closed", &[]).status, 403);
    let changes = get("changes");
    let all = changes["changes"].as_array().unwrap();
    assert!(all.iter().any(|change| change["path"] == "/app/motd"), "{changes}");
    assert!(!all.iter().any(|change| text(&change["path"]).starts_with("/app/closed/")), "{changes}");

    // Other sites are kept away, by whatever name they lead here.
    for path in ["/", "/api/about", "/commands/monitor"] {
        assert_eq!(
            ask(&format!("GET {path}"), &[&format!("Host: evil.example:{admin}")]).status,
            403,
            "{path}"
        );
        assert_eq!(
            ask(&format!("POST {path}"), &[&format!("Host: localhost:{admin}")]).status,
            405,
            "{path}"
        );
    }
    let browser = Browser::start();
    browser.resize(1100, 620, false);
    // The others are on the same host, and their client ports are in no list. A leader knows all the same.
    project.expect("lead zk1 --yes", 0);
    browser.open(&format!("http://127.0.0.1:{admin}/"));
    browser.sees("all voters follow it");
    project.expect("stop zk3 --yes", 0);
    browser.sees("1 voter does not follow it");
    browser.click("Tree");
    browser.fill("Find a path", "motd");
    browser.click("/app/motd");
    browser.sees("Maintenance on Sunday");
    assert_eq!(
        browser.run("return document.querySelectorAll('.znode .buttons, [name=values], #identity:not([hidden])').length"),
        0
    );
}

#[test]
fn a_server_of_another_ensemble_is_neither_shown_nor_changed() {
    let project = Project::new("ui-stranger");
    let mut stranger = Server::new(project.path.join("stranger"), project.ports[0], COMMON);
    stranger.start();
    stranger.wait_serving();
    let page = WebUi::opened(&project, "ui --allow-changes");
    let (_, created) = page.post("create", &json!({ "path": "/x", "data": "", "sequential": false }));
    for answer in [created, page.get("znode?path=/"), page.get("export?path=/")] {
        assert!(answer["error"].to_string().contains("is not zk1 of cluster local"), "{answer}");
    }
    project.expect(&format!("get /x --server {}", stranger.address()), 12);
}

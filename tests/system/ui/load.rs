//! The Top view, and the sizes in the Tree view.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{HOSTILE, WebUi};
use crate::rigs::browser::Browser;
use harness::client::{Client, create_body, ephemeral_body, get_body, set_body};
use harness::project::Project;
use harness::wait::{SetWhenDropped, until};
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::WatchedRequest;

/// One round of three clients: many small reads, a few large ones, and a write that one watches.
fn work([poller, reader, writer]: &mut [Client; 3]) {
    let mut watch = Vec::new();
    WatchedRequest { path: "/app/leader", watch: true }.encode(&mut watch);
    let poll = |n: usize| (OpCode::Exists, get_body(&format!("/queue/job-{n:010}")));
    let _ = poller.pipeline(&(0..20).map(poll).collect::<Vec<_>>());
    let _ = reader.pipeline(&[(OpCode::GetData, get_body("/app/config")), (OpCode::GetData, watch)]);
    let _ = writer.pipeline(&[
        (OpCode::SetData, set_body("/app/leader", b"")),
        (OpCode::Exists, get_body(&format!("/{HOSTILE}"))),
    ]);
}

#[test]
#[ignore = "starts Chromium: make gate-slow"]
fn a_person_finds_the_load_and_the_large_subtrees_in_chromium() {
    let project = Project::new("ui-load");
    project.edit("manager: process", "manager: process\nconfig: { maxSessionTimeout: 600000 }");
    project.expect("deploy --yes", 0);
    let mut clients = project
        .ports
        .map(|port| Client::with_session(&[([127, 0, 0, 1], port).into()], Duration::from_secs(600)));
    ["/app", "/app/leader", "/queue"].iter().for_each(|path| clients[0].create(path, b""));
    clients[0].create("/app/config", &[b'x'; 100 << 10]);
    clients[0].insist(OpCode::Create, &ephemeral_body("/app/worker"));
    clients.iter_mut().for_each(Client::sync);
    let (page, browser) = (WebUi::start(&project, "ui"), Browser::start());
    browser.resize(1100, 900, false);
    browser.open(&page.address());
    let shows = |selector: &str, value: &str, wanted: &str| {
        let script = format!("return document.querySelector('{selector}')?.{value}");
        until(&format!("{selector} has {wanted}"), || browser.run(&script) == wanted);
    };

    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _over = SetWhenDropped(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::SeqCst) {
                work(&mut clients);
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        browser.click("Top");
        shows(".paths-list tbody th", "textContent", "/queue/job-*");
        shows(".clients-list [data-label=Path]", "textContent", "/queue/job-*");
        shows(".sessions-list [data-label=Ephemerals]", "textContent", "1");
        browser.sees(HOSTILE);
        assert_eq!(browser.run("return document.images.length"), 0);
        browser.click("Bytes/s");
        shows(".paths-list tbody th", "textContent", "/app/config");
        browser.run("document.querySelector('select').value = 1");
        shows(".paths-list tbody th", "textContent", "/app");
        browser.resize(390, 844, true);
        assert_eq!(browser.run("return document.documentElement.scrollWidth"), 390);
        browser.resize(1100, 900, false);
        browser.click("/app");
    });

    // Not even a small tree is walked unasked.
    browser.sees("Count the sizes of");
    shows("[data-path=\"/app\"] .size", "title", "");
    browser.run("document.querySelector('.counted button').click()");
    shows("[data-path=\"/app\"] .size", "title", "4 znodes with 102,437 bytes of paths and data");
    browser.run("document.querySelector('[data-path=\"/app\"] .twist').click()");
    shows("[data-path=\"/app/config\"] .size", "dataset.size", "100 KB");
    // The last count is kept.
    let create = |n: usize| (OpCode::Create, create_body(&format!("/queue/{n}"), b""));
    for thousand in 0..5 {
        clients[0]
            .pipeline(&(thousand * 1000..(thousand + 1) * 1000).map(create).collect::<Vec<_>>())
            .unwrap();
    }
    clients.iter_mut().for_each(Client::sync);
    browser.click("Ensemble");
    browser.click("Tree");
    shows("[data-path=\"/queue\"] .size", "dataset.size", "6 bytes");
    browser.click("Count again");
    shows("[data-path=\"/queue\"] .size", "dataset.size", "53 KB");
}

//! The web UI on a tree like Kafka's and Solr's: long names, numbers, and files to edit.

use super::{WebUi, look};
use crate::rigs::browser::Browser;
use harness::client::Client;
use harness::project::Project;
use harness::wait::until;
use serde_json::json;

const ESCAPE: &str = "\u{e00c}";
const STATE: &str = r#"{"controller_epoch":9007199254740993, "leader":1,"share":2.50,"isr":[1,2]}"#;

/// Opens the editor of a znode, and replaces a text in it.
fn edit(browser: &Browser, path: &str, from: &str, to: &str) {
    browser.run(&format!("location.hash = '#/tree{path}'"));
    until("the znode is shown", || {
        browser.run("return document.querySelector('.path')?.textContent") == path
    });
    browser.click("Edit");
    browser.run(&format!("const field = document.querySelector('.editor textarea'); field.value = field.value.replace('{from}', '{to}')"));
}

#[test]
#[ignore = "starts Chromium: make soak-views"]
fn names_charts_and_files_are_usable() {
    let project = Project::new("ui-realistic");
    project.expect("deploy --yes", 0);
    let mut client = Client::of(([127, 0, 0, 1], project.ports[0]).into());
    for path in
        ["/kafka", "/kafka/config", "/kafka/config/changes", "/kafka/partitions", "/solr", "/solr/configs"]
    {
        client.create(path, b"");
    }
    for n in 0..12 {
        client.create(&format!("/kafka/config/changes/config_change_{n:010}"), b"");
        client.create(&format!("/kafka/partitions/{n}"), STATE.as_bytes());
    }
    let handlers: String = (0..300)
        .map(|n| format!("\t<requestHandler name=\"/h{n}\" class=\"solr.SearchHandler\"/> \r\n"))
        .collect();
    let solrconfig = format!("\u{feff}<config>\n{handlers}</config>");
    client.create("/solr/configs/solrconfig.xml", solrconfig.as_bytes());
    let page = WebUi::start(&project, "ui --allow-changes");
    let browser = Browser::start();
    browser.resize(1200, 900, false);
    browser.open(&page.address());
    charts_show_what_their_titles_say(&browser, &project, &mut client);
    names_can_be_told_apart(&browser);

    edit(&browser, "/solr/configs/solrconfig.xml", "/h150", "/select");
    browser.press(ESCAPE);
    look(&browser, "editor");
    assert_eq!(
        browser
            .run("const field = document.querySelector('.editor textarea'); return field.offsetHeight > 600"),
        true
    );
    browser.click("Sessions");
    browser.run("history.back()");
    browser.click("Review the changes");
    browser.sees("1 line added, 1 line removed");
    look(&browser, "editor-diff");
    browser.click("Replace the data");
    browser.sees("solrconfig.xml has version 1 now");

    edit(&browser, "/kafka/partitions/10", "\"leader\":1", "\"leader\":2");
    browser.click("Review the changes");
    browser.click("Replace the data");
    browser.sees("/10 has version 1 now");
    client.sync();
    assert!(
        client.get("/solr/configs/solrconfig.xml").0 == solrconfig.replace("/h150", "/select").as_bytes()
    );
    assert_eq!(
        client.get("/kafka/partitions/10").0,
        STATE.replace("\"leader\":1", "\"leader\":2").as_bytes()
    );
    browser.click("Top");
    browser.sees("Interval");
    until("failures are shown", || {
        client
            .call(
                zkctl::wire::opcode::OpCode::GetData,
                harness::client::get_body("/kafka/config/changes/none"),
            )
            .unwrap();
        browser.run("return parseFloat(document.querySelector('.clients-list [data-label=\"Failed/s\"]')?.textContent) > 0") == true
    });
    look(&browser, "top-failures");
}

fn charts_show_what_their_titles_say(browser: &Browser, project: &Project, client: &mut Client) {
    browser.sees("Free disk, lowest");
    // The last of these writes wait for all the others.
    client.set_many("/solr", &[0; 50_000], 400);
    let highest = project.json("status")["nodes"][0]["latency_ms"][2].as_f64().unwrap();
    until("the chart has the highest latency", || {
        let shown =
            browser.run("return document.querySelector('.hour .figures > :nth-child(3) dd').textContent");
        let number = shown.as_str().unwrap().trim_end_matches("\u{a0}ms").replace('K', "e3");
        number.parse::<f64>().is_ok_and(|shown| shown >= highest * 0.99)
    });
    browser.point_at(".hour .figures > :nth-child(3) svg", 0);
    browser.sees("zk2: ");
    look(browser, "charts");
}

fn names_can_be_told_apart(browser: &Browser) {
    browser.run("location.hash = '#/tree/kafka/partitions/0'");
    let partitions = "return [...document.querySelectorAll('[data-path^=\"/kafka/partitions/\"] .name')].map((name) => Number(name.title))";
    until("partitions are in the order of their numbers", || {
        browser.run(partitions) == json!(Vec::from_iter(0..12))
    });
    browser.run("location.hash = '#/tree/kafka/config/changes/config_change_0000000011'");
    browser.sees("00010");
    let is_cut = || {
        browser.run(
            "const name = document.querySelector('[title=config_change_0000000010]');
             return [name.firstChild, name].map((part) => part.scrollWidth > part.clientWidth)",
        )
    };
    browser.point_at(".divider", -20);
    assert_eq!(is_cut(), json!([true, false]), "only the beginning is cut");
    look(browser, "long-names");
    browser.point_at(".divider", 120);
    assert_eq!(is_cut(), json!([false, false]));
}

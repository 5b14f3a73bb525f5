//! The editor stores exactly the bytes that were typed and reviewed.

use serde_json::json;

use super::Scene;
use crate::rigs::browser::Browser;
use crate::ui::look;

/// Opens the editor of the shown znode, replaces its text, and opens the review. Returns the text that the review shows as the new one.
pub(crate) fn review(browser: &Browser, text: &str) -> String {
    browser.click("Edit");
    browser.run(&format!("document.querySelector('.editor textarea').value = {}", json!(text)));
    browser.click("Review the changes");
    let lines = "return [...document.querySelectorAll('.diff [data-line]:not(del)')].map((line) => line.textContent).join('')";
    browser.run(lines).as_str().unwrap().to_owned()
}

pub(super) fn the_reviewed_bytes_are_stored(scene: &Scene) {
    let (browser, mut client) = (&scene.browser, scene.client());
    let one_line = r#" {"a":1, "b":[1,2]}"#;
    let cases = [
        (one_line, r#" {"a": 2,"b":[1,  2] } "#, None),
        (one_line, "{\n\t\"a\": 1\n}\n", None),
        // A text field has only line feeds.
        ("a=1\r\nb=2\r\n", "a=1\nb=3\u{a0}\nc=4\n", Some("a=1\r\nb=3\u{a0}\r\nc=4\r\n")),
    ];
    for (n, (stored, typed, with_line_ends)) in cases.into_iter().enumerate() {
        let (path, wanted) = (format!("/edited-{n}"), with_line_ends.unwrap_or(typed));
        client.create(&path, stored.as_bytes());
        scene.visit(&format!("tree{path}"));
        let reviewed = review(browser, typed);
        look(browser, &format!("review-{n}"));
        browser.click("Replace the data");
        browser.sees(&format!("{path} has version 1 now"));
        client.sync();
        assert_eq!(String::from_utf8(client.get(&path).0).unwrap(), wanted);
        assert_eq!(reviewed, wanted);
    }
}

pub(super) fn a_value_over_the_limit_is_explained(scene: &Scene) {
    let browser = &scene.browser;
    scene.client().create("/small", b"");
    scene.visit("tree/small");
    browser.click("New child");
    browser.fill("name", "large");
    // The second one is also above the usual limit of HTTP servers. The field is hidden, since its layout takes seconds.
    for bytes in [1_100_000, 2_200_000] {
        browser.run(&format!("Object.assign(document.querySelector('[name=data]'), {{ hidden: true, value: 'x'.repeat({bytes}) }})"));
        browser.click("Create it");
        browser.sees(&format!("The value is too large: it has {bytes} bytes"));
    }
}

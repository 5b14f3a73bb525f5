//! Debian's Chromium without a screen, through the WebDriver protocol of `chromedriver`: JSON over HTTP.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use base64::Engine as _;
use serde_json::{Value, json};

const PATIENCE: Duration = Duration::from_secs(30);

/// An answer: its status, its head and its body.
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.body))
    }
}

/// Sends a request to a port of this machine. `lines` are further header fields.
pub(crate) fn http(port: u16, request: &str, lines: &[&str], body: &str) -> Answer {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let lines: String = lines.iter().map(|line| format!("{line}\r\n")).collect();
    let length = body.len();
    let text =
        format!("{request} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n{lines}\r\n{body}");
    stream.write_all(text.as_bytes()).unwrap();
    // Chromium inherits the connection on which it was asked for, so its end may never come.
    let mut answer = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert!(answer.read_line(&mut head).unwrap() > 0, "{request}: {head}");
    }
    let length = head.lines().filter_map(|line| line.split_once(':'));
    let length = length.filter(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let length = length.map(|(_, length)| length.trim().parse().unwrap()).next().unwrap();
    let mut body = vec![0; length];
    answer.read_exact(&mut body).unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Answer { status, head, body: String::from_utf8(body).unwrap() }
}

/// A browser; it ends with the value.
pub(crate) struct Browser {
    driver: Child,
    port: u16,
    session: String,
}

impl Browser {
    pub(crate) fn start() -> Browser {
        let mut driver = Command::new("chromedriver").arg("--port=0").stdout(Stdio::piped()).spawn().unwrap();
        let said = BufReader::new(driver.stdout.take().unwrap()).lines().map(Result::unwrap);
        let port = |line: String| line.strip_suffix('.')?.split_once("successfully on port ")?.1.parse().ok();
        let port = said.filter_map(port).next().unwrap();
        let mut browser = Browser { driver, port, session: String::new() };
        // Root has no sandbox.
        let options = json!({ "binary": "/usr/bin/chromium", "args": ["--headless=new", "--no-sandbox", "--hide-scrollbars"] });
        let wanted = json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": options } } });
        let made = browser.call("POST /session", &wanted).unwrap();
        browser.session = made["sessionId"].as_str().unwrap().to_owned();
        browser
    }

    /// Sends a command. `SESSION` in it stands for this browser.
    fn call(&self, command: &str, body: &Value) -> Result<Value, String> {
        let command = command.replace("SESSION", &format!("/session/{}", self.session));
        let answer = http(self.port, &command, &["Host: 127.0.0.1"], &body.to_string());
        let value = answer.json()["value"].take();
        if answer.status == 200 { Ok(value) } else { Err(format!("{command}: {}", value["message"])) }
    }

    pub(crate) fn open(&self, address: &str) {
        self.call("POST SESSION/url", &json!({ "url": address })).unwrap();
    }

    /// Does something in a second tab, and returns to the first.
    pub(crate) fn in_new_tab(&self, action: impl FnOnce()) {
        let first = self.call("GET SESSION/window", &json!({})).unwrap();
        let second = self.call("POST SESSION/window/new", &json!({ "type": "tab" })).unwrap();
        self.call("POST SESSION/window", &json!({ "handle": second["handle"] })).unwrap();
        action();
        self.call("DELETE SESSION/window", &json!({})).unwrap();
        self.call("POST SESSION/window", &json!({ "handle": first })).unwrap();
    }

    /// Runs a function body in the page, and returns its result.
    pub(crate) fn run(&self, script: &str) -> Value {
        self.call("POST SESSION/execute/sync", &json!({ "script": script, "args": [] })).unwrap()
    }

    /// Runs a function body in the page, which calls its last argument with the result.
    pub(crate) fn run_later(&self, script: &str) -> Value {
        self.call("POST SESSION/execute/async", &json!({ "script": script, "args": [] })).unwrap()
    }

    /// Waits until an action succeeds: the page draws itself again and again.
    #[track_caller]
    fn insist<T>(&self, mut action: impl FnMut() -> Result<T, String>) -> T {
        let begun = Instant::now();
        loop {
            match action() {
                Ok(done) => return done,
                Err(why) if begun.elapsed() > PATIENCE => {
                    panic!("{why}\n{}", self.run("return document.body.innerText").as_str().unwrap())
                }
                Err(_) => std::thread::sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Does something to the visible element that an XPath names.
    #[track_caller]
    fn act(&self, xpath: &str, action: &str, body: &Value) {
        self.insist(|| {
            let found = self.call("POST SESSION/element", &json!({ "using": "xpath", "value": xpath }))?;
            let id = found.as_object().unwrap().values().next().unwrap().as_str().unwrap().to_owned();
            self.call(&format!("POST SESSION/element/{id}/{action}"), body)
        });
    }

    /// Clicks on the link or button with this text.
    #[track_caller]
    pub(crate) fn click(&self, text: &str) {
        self.act(&format!("//*[self::a or self::button][normalize-space()='{text}']"), "click", &json!({}));
    }

    /// Replaces the text in a field.
    #[track_caller]
    pub(crate) fn fill(&self, name: &str, text: &str) {
        let field = format!("//*[@name='{name}' or @aria-label='{name}']");
        self.act(&field, "clear", &json!({}));
        self.act(&field, "value", &json!({ "text": text }));
    }

    /// Presses keys where the focus is.
    pub(crate) fn press(&self, keys: &str) {
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })));
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": strokes.collect::<Vec<_>>() });
        self.call("POST SESSION/actions", &json!({ "actions": [keyboard] })).unwrap();
    }

    /// Moves the mouse to the middle of an element. Unless `drag` is 0, it then drags that many pixels to the right.
    pub(crate) fn point_at(&self, selector: &str, drag: i32) {
        self.insist(|| {
            let element =
                self.call("POST SESSION/element", &json!({ "using": "css selector", "value": selector }))?;
            let mut steps = vec![json!({ "type": "pointerMove", "origin": element, "x": 0, "y": 0 })];
            if drag != 0 {
                steps.push(json!({ "type": "pointerDown", "button": 0 }));
                steps.push(json!({ "type": "pointerMove", "origin": "pointer", "x": drag, "y": 0 }));
                steps.push(json!({ "type": "pointerUp", "button": 0 }));
            }
            self.call(
                "POST SESSION/actions",
                &json!({ "actions": [{ "type": "pointer", "id": "mouse", "actions": steps }] }),
            )
        });
    }

    /// Waits until the page shows this text.
    #[track_caller]
    pub(crate) fn sees(&self, text: &str) {
        self.insist(|| {
            // This fails while the page is reloaded.
            let script = json!({ "script": "return document.body.innerText", "args": [] });
            let shown = self.call("POST SESSION/execute/sync", &script)?;
            if shown.as_str().unwrap().contains(text) { Ok(()) } else { Err(format!("there is no `{text}`")) }
        });
    }

    fn devtools(&self, command: &str, parameters: &Value) {
        let body = json!({ "cmd": command, "params": parameters });
        self.call("POST SESSION/goog/cdp/execute", &body).unwrap();
    }

    /// Shows the page as on a screen of this size, which may be dark.
    pub(crate) fn resize(&self, width: u32, height: u32, is_dark: bool) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500 });
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
        let scheme = if is_dark { "dark" } else { "light" };
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        self.devtools("Emulation.setEmulatedMedia", &features);
    }

    pub(crate) fn save_downloads_in(&self, dir: &Path) {
        self.devtools("Browser.setDownloadBehavior", &json!({ "behavior": "allow", "downloadPath": dir }));
    }

    pub(crate) fn screenshot(&self, file: &Path) {
        let image = self.call("GET SESSION/screenshot", &json!({})).unwrap();
        let image = base64::engine::general_purpose::STANDARD.decode(image.as_str().unwrap()).unwrap();
        fs::write(file, image).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.call("DELETE SESSION", &json!({}));
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}

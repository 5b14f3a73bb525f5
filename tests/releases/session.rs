//! Replays each release's session on a local ensemble: exit codes, JSON keys, metrics and HTTP routes are still there.
//!
//! `scenario.txt` describes the steps. Facts are written as `recorder/session.py` writes them.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use harness::project::Project;
use harness::wait::DEADLINE;
use serde_json::{Deserializer, Value};

use crate::record::{Record, nothing_is_lost};

type Facts = BTreeSet<String>;

/// Offsets of ports, as in the placeholders `{port11}` and so on.
const NODES: [u16; 3] = [10, 20, 30];
const CLIENT: u16 = 1;
const METRICS: u16 = 4;
const ADMIN: u16 = 5;
const UI: u16 = 50;

/// Adds each key, and its type unless it is null.
fn add_shape(value: &Value, path: &str, facts: &mut Facts) {
    facts.insert(path.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| add_shape(item, &format!("{path}[]"), facts));
            "array"
        }
        Value::Object(entries) => {
            for (key, inner) in entries {
                let is_data = key.contains('/') || key.starts_with(|c: char| c.is_ascii_digit() || c == '[');
                add_shape(inner, &format!("{path}.{}", if is_data { "*" } else { key }), facts);
            }
            "object"
        }
    };
    facts.insert(format!("{}: {kind}", if path.is_empty() { "." } else { path }));
}

/// `facts`, and the shapes of the JSON values at the start of `text`.
fn with_shapes(facts: impl Into<Facts>, text: &str) -> Facts {
    let mut facts = facts.into();
    for value in Deserializer::from_str(text).into_iter().map_while(Result::ok) {
        add_shape(&value, "", &mut facts);
    }
    facts
}

fn exchange(port: u16, request: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// An HTTP answer.
pub(crate) struct Answer {
    head: String,
    pub(crate) body: String,
}

impl Answer {
    /// GET, or POST if there is a body.
    pub(crate) fn to(port: u16, path: &str, body: &str, cookie: &str) -> Answer {
        let method = if body.is_empty() { "GET" } else { "POST" };
        let fields = format!("Host: 127.0.0.1:{port}\r\nCookie: {cookie}\r\nContent-Type: application/json");
        let length = body.len();
        let request =
            format!("{method} {path} HTTP/1.0\r\n{fields}\r\nContent-Length: {length}\r\n\r\n{body}");
        let answer = exchange(port, &request);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        Answer { head: head.to_owned(), body: body.to_owned() }
    }

    /// A header field's value, without its parameters.
    fn field(&self, wanted: &str) -> &str {
        let mut fields = self.head.lines().filter_map(|line| line.split_once(": "));
        let value = fields.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map_or("", |(_, value)| value);
        value.split(';').next().unwrap()
    }

    fn facts(&self) -> Facts {
        let status = self.head.split(' ').nth(1).unwrap();
        with_shapes([format!("status {status}"), format!("type {}", self.field("content-type"))], &self.body)
    }
}

fn metric_facts(line: &str) -> Vec<String> {
    if let Some(comment) = line.strip_prefix("# ") {
        return vec![comment.to_owned()];
    }
    let name = line.split(['{', ' ']).next().unwrap();
    let labels = line.split(['{', ',']).filter_map(|part| part.split_once("=\""));
    labels.map(|(label, _)| format!("{name} {label}")).chain([name.to_owned()]).collect()
}

/// A running `zkctl ui`.
pub(crate) struct WebUi {
    process: Child,
    pub(crate) cookie: String,
}

impl WebUi {
    pub(crate) fn start(project: &Project, port: u16) -> WebUi {
        let mut command = project.command(&format!("ui --allow-changes --port {port}"));
        let process = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut ui = WebUi { process, cookie: String::new() };
        let mut lines = BufReader::new(ui.process.stdout.as_mut().unwrap()).lines().map_while(Result::ok);
        let path = lines.find_map(|line| Some(line[line.find("/open/")?..].to_owned())).unwrap();
        ui.cookie = Answer::to(port, &path, "", "").field("set-cookie").to_owned();
        ui
    }
}

impl Drop for WebUi {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

struct Session {
    ui: Option<WebUi>,
    project: Project,
}

impl Session {
    /// Replaces the placeholders of a record.
    fn fill(&self, text: &str) -> String {
        let backup = fs::read_dir(self.project.path.join("backups")).into_iter().flatten().flatten().next();
        let text =
            text.replace("{backup}", &backup.map(|b| b.path().display().to_string()).unwrap_or_default());
        let base = self.project.ports[0];
        (11..UI).fold(text, |text, n| text.replace(&format!("{{port{n}}}"), &(base + n).to_string()))
    }

    fn observe(&mut self, step: &str) -> Facts {
        let base = self.project.ports[0];
        let ports = |offset: u16| NODES.map(|node| base + node + offset);
        let step = self.fill(step);
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["word", word] => {
                let text = ports(CLIENT).map(|port| exchange(port, word)).join("\n");
                text.lines().map(|line| line.split(['\t', '=', ':']).next().unwrap().trim().into()).collect()
            }
            ["metrics"] => {
                let text = ports(METRICS).map(|port| Answer::to(port, "/metrics", "", "").body).join("\n");
                text.lines().flat_map(metric_facts).collect()
            }
            ["admin", path] => {
                ports(ADMIN).into_iter().flat_map(|port| Answer::to(port, path, "", "").facts()).collect()
            }
            ["ui", path, ref body @ ..] => {
                let ui = self.ui.get_or_insert_with(|| WebUi::start(&self.project, base + UI));
                Answer::to(base + UI, path, &body.concat(), &ui.cookie).facts()
            }
            ref words => {
                let (variables, words) = words.split_at(words.iter().position(|w| *w == "zkctl").unwrap());
                let mut command = std::process::Command::new(harness::paths::zkctl());
                command.args(&words[1..]).current_dir(&self.project.path).env_remove("ZKCTL_INVENTORY");
                let output = command.envs(variables.iter().flat_map(|v| v.split_once('='))).output().unwrap();
                let code = output.status.code().unwrap();
                with_shapes([format!("exit {code}")], &String::from_utf8_lossy(&output.stdout))
            }
        }
    }
}

/// The facts of a session that this build does not show.
fn lost(lines: &[String]) -> Vec<String> {
    let mut session = Session { ui: None, project: Project::empty("session") };
    let mut lost = Vec::new();
    for entry in lines.chunk_by(|_, next| next.starts_with('\t')) {
        let (step, recorded) = (&entry[0], entry[1..].iter().map(|line| &line[1..]));
        if let Some(name) = step.strip_prefix("file ") {
            let text: String = recorded.map(|line| format!("{line}\n")).collect();
            session.project.write(name, &session.fill(&text));
            continue;
        }
        let facts = session.observe(step);
        match recorded.clone().find(|fact| fact.starts_with("exit ") && !facts.contains(*fact)) {
            // Its keys would only repeat that the command has failed.
            Some(exit) => lost.push(format!("{step} => {exit}")),
            None => lost.extend(recorded.filter(|f| !facts.contains(*f)).map(|f| format!("{step} => {f}"))),
        }
    }
    lost
}

#[test]
fn exit_codes_json_keys_metrics_and_routes_are_still_there() {
    let newest = Record::all().pop().unwrap();
    nothing_is_lost(&[newest], |record| lost(&record.lines("session.txt")));
}

#[test]
fn a_missing_key_another_type_or_another_exit_code_is_noticed() {
    let text = "zkctl schema\n\t.title: string\n\t.type: number\n\t.gone\n\texit 0\nzkctl lint\n\texit 0";
    let lost = lost(&text.lines().map(Into::into).collect::<Vec<_>>());
    assert_eq!(lost, ["zkctl schema => .type: number", "zkctl schema => .gone", "zkctl lint => exit 0"]);
}

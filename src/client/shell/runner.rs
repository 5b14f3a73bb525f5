//! One shell: its session, its history, and what a line does.

use std::io::ErrorKind;
use std::time::Duration;

use jiff::tz::TimeZone;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::timeout;

use super::command::{Command, Request, UsageError, parse};
use super::execute::{Walk, execute};
use super::failure::{Failure, exit};
use super::quota::HardQuotas;
use super::reply::{Reply, as_json};
use super::{messages, words};
use crate::routes::has_route;
use crate::{
    Authentication, Client, ClientError, Event, Events, Link, Options, ServerList, WordError,
    four_letter_word, open_authenticated,
};
use zkctl_proto::wire::words::{Mode, ReportError, ServerReport};

/// How many lines `history` shows before the newest, as Apache ZooKeeper does.
const HISTORY_SHOWN: usize = 10;
/// How long the servers may take to hear that a session ends; they find out by themselves otherwise.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Apache ZooKeeper's exit code for an unknown command; it has 1 for every other failure.
const APACHE_NOT_FOUND: u8 = 127;

/// Who reads the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputStyle {
    /// A person at a terminal.
    Interactive,
    /// A program: stdout holds answers and watch events, stderr the rest.
    Plain,
    /// A program that wants JSON.
    Json,
    /// A program written for Apache ZooKeeper's `zkCli.sh`: same streams and exit codes, session events on stdout.
    Apache,
}

/// What to do after a command. Holds its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Read the next line.
    Line(u8),
    Leave(u8),
}

/// What the shell hands to its caller to print.
pub enum Output<'a> {
    Stdout(&'a str),
    Stderr(&'a str),
    /// For stdout. It may hold any bytes of a znode.
    Data(&'a [u8]),
    /// For stdout.
    Json(&'a Value),
    /// For stderr.
    Failure(&'a Failure),
    /// For stdout.
    FailureJson(&'a Failure),
}

pub struct Shell {
    list: ServerList,
    options: Options,
    authentication: Authentication,
    hard_quotas: HardQuotas,
    /// The client that completion asks too; `None` after `close`.
    client: watch::Sender<Option<Client>>,
    events: Events,
    /// Every line so far; `redo` takes its index.
    lines: Vec<String>,
    print_watches: bool,
    style: OutputStyle,
    zone: TimeZone,
    /// The server in the prompt: the last one that served the session.
    server: String,
    /// What the command `version` reports.
    version: &'static str,
    /// Prints. Returns false when stdout is closed.
    print: fn(Output<'_>) -> bool,
    code: u8,
}

/// Makes a shell, which begins to connect.
pub fn open(
    list: ServerList,
    (options, authentication): (Options, Authentication),
    hard_quotas: HardQuotas,
    style: OutputStyle,
    version: &'static str,
    print: fn(Output<'_>) -> bool,
) -> Shell {
    let (client, events) = open_authenticated(list.clone(), options.clone(), &authentication);
    Shell {
        server: list.to_string(),
        list,
        options,
        authentication,
        hard_quotas,
        client: watch::Sender::new(Some(client)),
        events,
        lines: Vec::new(),
        print_watches: true,
        style,
        zone: TimeZone::system(),
        version,
        print,
        code: 0,
    }
}

impl Shell {
    /// The current client, for completion.
    pub fn client(&self) -> watch::Receiver<Option<Client>> {
        self.client.subscribe()
    }

    /// Apache ZooKeeper's prompt, with the server that has the session.
    pub fn prompt(&mut self) -> String {
        let link = self.client.borrow().as_ref().map_or(Link::Closed, Client::link);
        let state = match link {
            Link::Connecting(_) | Link::Refused(_) => "CONNECTING",
            Link::Closed => "CLOSED",
            Link::Connected { server, read_only } => {
                self.server = format!("{server}{}", self.list.chroot);
                if read_only { "CONNECTEDREADONLY" } else { "CONNECTED" }
            }
        };
        format!("[zk: {}({state}) {}] ", self.server, self.lines.len())
    }

    /// Why no server serves the session; `None` if one does.
    pub fn trouble(&self) -> Option<String> {
        match self.client.borrow().as_ref()?.link() {
            Link::Connecting(why) => Some(format!("no server can be reached ({why})")),
            Link::Refused(why) => Some(why),
            _ => None,
        }
    }

    /// Waits for the next event. Returns the text to print, if any.
    pub async fn next_event(&mut self) -> Option<String> {
        match self.events.recv().await {
            Some(event) => self.describe(&event),
            // No client after `close`, so no event will come.
            None => std::future::pending().await,
        }
    }

    /// Waits for the next event and prints it.
    pub async fn print_next_event(&mut self) {
        match self.events.recv().await {
            Some(event) => self.print_event(&event),
            None => std::future::pending().await,
        }
    }

    fn describe(&self, event: &Event) -> Option<String> {
        let session = match (self.style, event) {
            (OutputStyle::Apache, Event::Connected { .. }) if self.authentication.sasl.is_some() => {
                messages::apache_session_event(event)
                    .map(|text| text + &messages::state_event("SaslAuthenticated"))
            }
            (OutputStyle::Apache, _) => messages::apache_session_event(event),
            // Programs need to know of lost connections only.
            (OutputStyle::Plain | OutputStyle::Json, Event::Connected { .. }) => None,
            _ => return messages::session_event(event).or_else(|| self.describe_watch(event)),
        };
        session.filter(|_| self.print_watches).or_else(|| self.describe_watch(event))
    }

    fn describe_watch(&self, event: &Event) -> Option<String> {
        let local = self.client.borrow().as_ref().map(|client| client.event_without_chroot(event.clone()));
        messages::watch_event(local.as_ref().unwrap_or(event)).filter(|_| self.print_watches)
    }

    /// Prints an event. Watch events go to stdout, session events to stderr except where Apache ZooKeeper prints them.
    fn print_event(&self, event: &Event) {
        let Some(text) = self.describe(event) else { return };
        let answer = matches!(event, Event::Fired { .. } | Event::Removed { .. });
        match self.style {
            OutputStyle::Interactive | OutputStyle::Apache => self.out(&text),
            OutputStyle::Plain if answer => self.out(&text),
            OutputStyle::Plain | OutputStyle::Json => self.err(&text),
        }
    }

    fn print_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            self.print_event(&event);
        }
    }

    /// Runs a line. An empty one does nothing.
    pub async fn line(&mut self, line: &str) -> Next {
        let words = match words::split(line) {
            Ok(words) if words.is_empty() => return Next::Line(self.code),
            Ok(words) => words,
            Err(why) => return self.refuse_line(why),
        };
        self.lines.push(line.to_owned());
        let next = self.command(&words).await;
        let (Next::Line(code) | Next::Leave(code)) = next;
        self.code = code;
        next
    }

    /// Reports a line that cannot be understood as a failed command.
    pub fn refuse_line(&mut self, why: String) -> Next {
        self.code = self.failed(&Failure::new(exit::USAGE, why));
        Next::Line(self.code)
    }

    /// Runs the words of a command.
    pub async fn command(&mut self, words: &[String]) -> Next {
        let (command, deprecated) = match parse(words) {
            Ok(parsed) => parsed,
            Err(wrong) => {
                let code = self.failed(&messages::wrong(&wrong));
                let unknown = matches!(wrong, UsageError::Unknown(..)) && self.style == OutputStyle::Apache;
                return Next::Line(if unknown { APACHE_NOT_FOUND } else { code });
            }
        };
        if let Some(note) = deprecated {
            self.err(&format!("{note}\n"));
        }
        let done = match command {
            Command::Ask(request) => return Next::Line(self.ask(&request).await),
            Command::Redo(number) => return self.redo(number).await,
            Command::Quit => {
                self.close().await;
                return Next::Leave(self.code);
            }
            Command::Help(name) => messages::help(name.as_deref()).map(Some),
            Command::History => Ok(Some(self.history())),
            Command::Version => Ok(Some(format!("ZooKeeper CLI version: {}\n", self.version))),
            Command::PrintWatches(None) => {
                Ok(Some(format!("printwatches is {}\n", if self.print_watches { "on" } else { "off" })))
            }
            Command::PrintWatches(Some(on)) => {
                self.print_watches = on;
                Ok(None)
            }
            Command::Close => {
                self.close().await;
                Ok(None)
            }
            Command::Connect(list) => {
                self.connect(list).await;
                Ok(None)
            }
        };
        Next::Line(match done {
            Ok(text) => {
                let reply = text.map_or(Reply::Done, |text| Reply::Line(text.trim_end().into()));
                if self.style == OutputStyle::Json {
                    (self.print)(Output::Json(&as_json(&[reply])));
                } else {
                    self.print_reply(&reply);
                }
                0
            }
            Err(failure) => self.failed(&failure),
        })
    }

    fn history(&self) -> String {
        let first = self.lines.len().saturating_sub(HISTORY_SHOWN + 1);
        let lines = self.lines.iter().enumerate().skip(first);
        lines.map(|(number, line)| format!("{number} - {line}\n")).collect()
    }

    /// Runs an earlier line in place of this one.
    async fn redo(&mut self, number: usize) -> Next {
        let current = self.lines.len().saturating_sub(1);
        let line = self.lines[..current].get(number).cloned();
        let words = line.as_deref().and_then(|line| words::split(line).ok()).unwrap_or_default();
        let why = match (line, words.first().map(String::as_str)) {
            (None, _) => "Command index out of range",
            (_, Some("redo")) => "No redoing redos",
            (Some(line), _) => {
                self.lines[current] = line;
                return Box::pin(self.command(&words)).await;
            }
        };
        Next::Line(self.failed(&Failure::new(exit::USAGE, why)))
    }

    /// Ends the session. Returns whether there was one.
    pub async fn end(&mut self) -> bool {
        let Some(client) = self.client.send_replace(None) else { return false };
        if matches!(client.link(), Link::Connected { .. }) {
            let _ = timeout(CLOSE_TIMEOUT, client.close()).await;
        }
        true
    }

    /// Ends the session by command, which Apache ZooKeeper reports as an event.
    async fn close(&mut self) {
        if self.end().await && self.style == OutputStyle::Apache && self.print_watches {
            self.out(&messages::state_event("Closed"));
        }
    }

    async fn connect(&mut self, list: Option<ServerList>) {
        self.close().await;
        if let Some(list) = list {
            // The user has named these servers, so the inventory says nothing about them.
            (self.list, self.authentication.ensemble, self.hard_quotas) = (list, None, HardQuotas::Unknown);
        }
        let (client, events) =
            open_authenticated(self.list.clone(), self.options.clone(), &self.authentication);
        self.server = self.list.to_string();
        self.events = events;
        let _ = client.connected(self.options.connect).await;
        self.client.send_replace(Some(client));
        self.print_events();
        if let (OutputStyle::Interactive, Some(why)) = (self.style, self.trouble()) {
            self.err(&format!("{why}; trying again\n"));
        }
    }

    async fn ask(&mut self, request: &Request) -> u8 {
        let sets_hard_quota = matches!(request, Request::SetQuota { limit, .. } if limit.is_hard());
        if let Some(failure) = self.hard_quotas.refusal().filter(|_| sets_hard_quota) {
            return self.failed(&failure);
        }
        let client = self.client.borrow().clone();
        let Some(client) = client else {
            let error = ClientError::Closed;
            return self.request_failed(&error, &messages::failure(&error, request));
        };
        if let (OutputStyle::Interactive, Some(why)) = (self.style, self.trouble()) {
            let seconds = self.options.open.as_secs();
            self.err(&format!("{why}; waiting {seconds} s, Ctrl-C gives up\n"));
        }
        let (mut replies, mut walk) = (Vec::new(), Walk::default());
        let result = execute(&client, request, &mut walk, &mut |reply| {
            self.print_events();
            if self.style != OutputStyle::Json {
                return self.print_reply(&reply);
            }
            replies.push(reply);
            true
        })
        .await;
        self.print_events();
        match result {
            Ok(()) => {
                if let Some(note) =
                    self.hard_quotas.note().filter(|_| sets_hard_quota && self.style != OutputStyle::Apache)
                {
                    self.err(note);
                }
                if self.style == OutputStyle::Json {
                    (self.print)(Output::Json(&as_json(&replies)));
                }
                0
            }
            Err(error) => {
                let mut failure = messages::failure(&error, walk.failed.as_ref().unwrap_or(request));
                if matches!(error, ClientError::TimedOut { .. }) {
                    failure = why_no_session(&self.list, &self.options).await.unwrap_or(failure);
                }
                if walk.changed > 0 {
                    failure = failure.state(&messages::partly_done(request, walk.changed, &error));
                }
                self.request_failed(&error, &failure)
            }
        }
    }

    fn out(&self, text: &str) {
        (self.print)(Output::Stdout(text));
    }

    fn err(&self, text: &str) {
        (self.print)(Output::Stderr(text));
    }

    /// Prints an answer. Returns false when stdout is closed.
    fn print_reply(&self, reply: &Reply) -> bool {
        if let Reply::Note(note) = reply {
            self.err(&format!("{note}\n"));
            return true;
        }
        let text = reply.text(&self.zone);
        if self.style == OutputStyle::Apache && matches!(reply, Reply::Created(_)) {
            self.err(&String::from_utf8_lossy(&text));
            return true;
        }
        (self.print)(Output::Data(&text))
    }

    /// Like `failed`. Apache ZooKeeper's shell reports a closed session on stdout.
    fn request_failed(&self, cause: &ClientError, failure: &Failure) -> u8 {
        if self.style == OutputStyle::Apache && *cause == ClientError::Closed {
            self.out(&format!("{}\n", failure.what));
            return exit::FAILED;
        }
        self.failed(failure)
    }

    /// Prints a failure and returns its exit code.
    fn failed(&self, failure: &Failure) -> u8 {
        if self.style == OutputStyle::Json {
            (self.print)(Output::FailureJson(failure));
        }
        if self.style == OutputStyle::Apache {
            self.err(&format!("{}\n", failure.what));
            return exit::FAILED;
        }
        (self.print)(Output::Failure(failure));
        failure.exit
    }
}

/// Asks servers that open no session for the cause. `None` if their answers show none.
pub async fn why_no_session(list: &ServerList, options: &Options) -> Option<Failure> {
    let (mut leaderless, mut crowded) = (Vec::new(), Vec::new());
    for (host, port) in &list.servers {
        let server = format!("{host}:{port}");
        let answer = four_letter_word(host, *port, options.tls.as_ref(), "srvr", options.connect).await;
        // With TLS, a refused certificate closes the connection too.
        let is_plain = options.tls.is_none();
        match answer.map(|text| ServerReport::parse(&text)) {
            Ok(Ok(ServerReport { mode: Mode::ReadOnly, .. }) | Err(ReportError::NotServing)) => {
                leaderless.push(server)
            }
            Ok(Err(ReportError::Empty)) if is_plain => crowded.push(server),
            Err(WordError::Other(error))
                if is_plain && matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) =>
            {
                crowded.push(server)
            }
            _ => {}
        }
    }
    if list.servers.iter().any(|(host, port)| has_route(host, *port)) {
        // ssh accepts a connection before it has reached the port, and closes it if no server listens there.
        if leaderless.is_empty() && !crowded.is_empty() {
            return Some(messages::closed_behind_ssh(&crowded));
        }
    } else if !crowded.is_empty() {
        return Some(messages::crowded(&crowded));
    }
    (!leaderless.is_empty()).then(|| messages::no_quorum(&leaderless))
}

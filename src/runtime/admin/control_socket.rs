//! The control socket, on which root and the server's own user send admin commands (`wire::order`).
//!
//! Every connection has a thread of its own, since some commands take long. Channels connect it to the hot loop.

use crate::admin::exemptions::Exemptions;
use crate::admin::history::History;
use crate::admin::inspector::Inspector;
use crate::admin::modes;
use crate::admin::top::Top;
use crate::threading::{WakingSender, spawn, waking_channel};
use crate::tls::CertificateReporter;
use crate::{file_system, logging};
use mio::Waker;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use zkctl_core::server::{CommandId, Listing};
use zkctl_proto::top::TopCommand;
use zkctl_proto::wire::order::{LINE_MAX, Order, Outcome, SOCKET, answer, socket_in};
use zkctl_proto::wire::words::{NOT_SERVING, Word};

/// How long a connection may take to send its command.
const LINE_TIMEOUT: Duration = Duration::from_secs(10);

type PendingCommand = (Order, Sender<Outcome>);

/// The hot loop's end.
#[derive(Debug)]
pub(crate) struct ControlSocket {
    orders: Receiver<PendingCommand>,
    unanswered: HashMap<u64, Sender<Outcome>>,
    next: u64,
    pub(crate) exemptions: Exemptions,
}

impl ControlSocket {
    /// Opens the socket in `dir`, if there is one. `waker` is called for each command that the hot loop must handle.
    pub(crate) fn start(
        dir: Option<&Path>,
        waker: &Arc<Waker>,
        inspector: &Inspector,
        history: History,
        certificates: CertificateReporter,
    ) -> ControlSocket {
        let (to_loop, orders) = waking_channel(waker);
        let (top, inspector, exemptions) = (Top::new(inspector), inspector.clone(), Exemptions::default());
        let handler =
            Handler { to_loop, inspector, history, certificates, top, exemptions: exemptions.clone() };
        if let Some(dir) = dir
            && let Err(e) = bind(dir).and_then(|listener| listen(listener, handler))
        {
            logging::warn(&format!(
                "this server cannot accept admin commands, such as `zkctl lead`: {} cannot be opened: {e}",
                dir.join(SOCKET).display()
            ));
        }
        ControlSocket { orders, unanswered: HashMap::new(), next: 0, exemptions }
    }

    pub(crate) fn take(&mut self) -> Option<(CommandId, Order)> {
        let (order, sender) = self.orders.try_recv().ok()?;
        self.next += 1;
        self.unanswered.insert(self.next, sender);
        Some((CommandId(self.next), order))
    }

    pub(crate) fn answer(&mut self, id: CommandId, outcome: Outcome) {
        if let Some(sender) = self.unanswered.remove(&id.0) {
            // Fails if the caller has disconnected.
            let _ = sender.send(outcome);
        }
    }
}

fn bind(dir: &Path) -> io::Result<UnixListener> {
    let handle = File::open(dir)?;
    let path = socket_in(dir, handle.as_raw_fd());
    match fs::remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let listener = UnixListener::bind(&path)?;
    let restricted = fs::set_permissions(&path, fs::Permissions::from_mode(0o600));
    // On Linux the mode is a second barrier: `serve` checks every caller's user.
    if cfg!(target_os = "linux") { file_system::if_supported(restricted) } else { restricted }?;
    Ok(listener)
}

/// What a connection's thread works with. Read-only commands bypass the hot loop's queue `orders`.
#[derive(Clone)]
struct Handler {
    to_loop: WakingSender<PendingCommand>,
    inspector: Inspector,
    history: History,
    exemptions: Exemptions,
    certificates: CertificateReporter,
    top: Top,
}

impl Handler {
    /// Answers the commands that are no `Order`. They are frequent, and not logged.
    fn answer_other(&self, line: &str) -> Option<Outcome> {
        match line.trim_end() {
            "health" => Some(self.health()),
            zkctl_reports::certificates::COMMAND => Some(self.certificates.answer()),
            _ => self
                .exemptions
                .answer(line)
                .or_else(|| modes::answer(&self.inspector, line))
                .or_else(|| Some(self.top.answer(TopCommand::parse(line)?))),
        }
    }

    fn health(&self) -> Outcome {
        let mode =
            self.inspector.look(|server, _| server.srvr().map_or("no leader", |srvr| srvr.mode.text()));
        mode.map(str::to_owned).map_err(|_| "the server's main loop does not respond".to_owned())
    }

    /// The text that a word lists, as JSON: an answer has one line.
    fn list(&self, word: Word) -> Outcome {
        let listing =
            Listing::for_operator(word).ok_or_else(|| format!("`{}` is not a list", word.text()))?;
        let busy = |_| "the server is busy".to_owned();
        if self.inspector.look(|server, _| server.srvr().is_none()).map_err(busy)? {
            return Err(NOT_SERVING.trim_end().to_owned());
        }
        let text = self.inspector.list(listing).map_err(busy)?;
        serde_json::to_string(&text).map_err(|e| e.to_string())
    }
}

fn listen(listener: UnixListener, handler: Handler) -> io::Result<()> {
    let accept = move || {
        for stream in listener.incoming().flatten() {
            let handler = handler.clone();
            let serve = move || {
                // On an error the caller sees the connection close.
                let _ = serve(stream, &handler);
            };
            let _ = spawn("order", serve);
        }
    };
    spawn("orders", accept).map(drop)
}

fn serve(mut stream: UnixStream, handler: &Handler) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if ![rustix::process::Uid::ROOT, rustix::process::geteuid()]
        .contains(&rustix::net::sockopt::socket_peercred(&stream)?.uid)
    {
        let why = "only root and the user that runs this server may use the control socket";
        return stream.write_all(answer(&Err(why.into())).as_bytes());
    }
    stream.set_read_timeout(Some(LINE_TIMEOUT))?;
    let mut line = String::new();
    BufReader::new((&stream).take(LINE_MAX)).read_line(&mut line)?;
    if let Some(outcome) = handler.answer_other(&line) {
        return stream.write_all(answer(&outcome).as_bytes());
    }
    let order = Order::parse(&line);
    if !matches!(order, Ok(Order::List(_) | Order::History(_))) {
        tracing::info!("admin command: {}", line.trim_end());
    }
    let outcome = match order {
        Err(why) => Err(why),
        Ok(Order::List(word)) => handler.list(word),
        Ok(Order::History(after)) => Ok(handler.history.after(after)),
        Ok(Order::LogLevel(level)) => logging::set_level(&level),
        Ok(order) => {
            let (send, outcome) = channel();
            handler.to_loop.send((order, send));
            outcome.recv().unwrap_or_else(|_| Err("the server has exited".into()))
        }
    };
    stream.write_all(answer(&outcome).as_bytes())
}

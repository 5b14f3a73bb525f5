//! Sessions for the subtree commands: which servers, and with which identities.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use zkctl_client::{
    Authentication, Client, ClientError, EnsembleCheck, ErrorCode, Options, Sasl, ServerList, Tls,
    four_letter_word, open_authenticated,
};
use zkctl_ops::base::durable;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_proto::text::Kind;

/// How long the first connection may take. Later ones get `RECONNECT_TIMEOUT`, which outlasts an election.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a server may be silent before the next one is asked too, and before it is given up.
const NEXT_ATTEMPT_DELAY: Duration = Duration::from_millis(250);
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// An identity for `addauth`. It has no `Debug`, because it holds a password.
#[derive(Clone)]
pub struct Credentials {
    scheme: String,
    auth: String,
}

impl Credentials {
    /// Reads `SCHEME:CREDENTIALS`, or `@FILE` for a file with such a line. The error does not quote them.
    pub fn parse(text: &str) -> Result<Credentials, String> {
        match credentials_line(text)?.split_once(':') {
            // `USER:PASSWORD` alone would send the user as the scheme, which servers log.
            Some((scheme, auth)) if auth.contains(':') || ["ip", "x509", "ensemble"].contains(&scheme) => {
                Ok(Credentials { scheme: scheme.into(), auth: auth.into() })
            }
            _ => Err("write digest:USER:PASSWORD, or @FILE for a file with that line".into()),
        }
    }
}

/// The `SCHEME:CREDENTIALS` of an `--auth`, which may be `@FILE`.
pub fn credentials_line(text: &str) -> Result<String, String> {
    let Some(file) = text.strip_prefix('@') else { return Ok(text.to_owned()) };
    let read = fs::File::open(file).and_then(|file| Ok(Kind::Secret.read(file)?.one_line()?.to_owned()));
    read.map_err(|why| format!("{file}: {why}"))
}

/// How to reach and authenticate to one ensemble.
#[derive(Clone, Default)]
pub struct Access {
    pub servers: Vec<(String, u16)>,
    pub tls: Option<Tls>,
    pub sasl: Option<Sasl>,
    pub credentials: Vec<Credentials>,
}

/// Puts the first server that answers in front, so that a paused server or a silent host delays no command.
pub async fn put_responsive_first(
    servers: &mut [(String, u16)],
    tls: Option<&Tls>,
    note: impl FnOnce(String),
) {
    if servers.len() < 2 {
        return;
    }
    let mut probes = JoinSet::new();
    for (at, (host, port)) in servers.iter().cloned().enumerate() {
        let tls = tls.cloned();
        probes.spawn(async move {
            sleep(NEXT_ATTEMPT_DELAY * at as u32).await;
            let answer = four_letter_word(&host, port, tls.as_ref(), "srvr", SILENCE_TIMEOUT).await;
            (at, answer.is_ok_and(|text| !text.is_empty() && !text.contains("not currently serving")))
        });
    }
    while let Some(Ok((at, serves))) = probes.join_next().await {
        if !serves {
            continue;
        }
        if at > 0 {
            let name = |part: &[_]| ServerList { servers: part.to_vec(), chroot: String::new() };
            let (passed, used) = (name(&servers[..at]), name(&servers[at..=at]));
            note(format!("note: {passed} did not answer in time or did not serve; using {used}"));
        }
        servers.rotate_left(at);
        break;
    }
}

/// A session.
pub struct Servers {
    pub(super) client: Client,
    /// Whether the session has an identity that the ACL scheme `auth` stands for.
    has_identity: bool,
    /// The names of the digest users.
    users: Vec<String>,
}

/// Connects and authenticates. Later reads see every write that was acknowledged before. With a check,
/// the session uses only servers of that ensemble.
pub async fn connect(access: &Access, ensemble: Option<EnsembleCheck>) -> Result<Servers, Failure> {
    let options = Options {
        session: Duration::from_secs(30),
        retry: Duration::from_millis(250),
        open: RECONNECT_TIMEOUT,
        tls: access.tls.clone(),
        ..Options::default()
    };
    let list = ServerList { servers: access.servers.clone(), chroot: String::new() };
    let authentication = Authentication { sasl: access.sasl.clone(), identities: Vec::new(), ensemble };
    let (client, _) = open_authenticated(list, options, &authentication);
    client.connected(CONNECT_TIMEOUT).await.map_err(failure)?;
    for Credentials { scheme, auth } in &access.credentials {
        client.add_auth(scheme, auth.as_bytes()).await.map_err(failure)?;
    }
    client.sync("/").await.map_err(failure)?;
    let digests = access.credentials.iter().filter(|given| given.scheme == "digest");
    let users: Vec<String> =
        digests.filter_map(|given| given.auth.split(':').next()).map(str::to_owned).collect();
    Ok(Servers { client, has_identity: access.sasl.is_some() || !users.is_empty(), users })
}

impl Servers {
    /// The scheme and name of each identity. Servers before 3.7 do not tell them; then only the digest users are known.
    pub(super) async fn identities(&self) -> Vec<(String, String)> {
        let given = || self.users.iter().map(|user| ("digest".to_owned(), user.clone())).collect();
        self.client.who_am_i().await.unwrap_or_else(|_| given())
    }

    /// Gives a session without an identity this user's own, with which it can work below znodes that are closed to others.
    /// The password is kept in a file, because the run after an interrupted one needs the same identity.
    pub(super) async fn identify(&mut self, need: IdentityNeed) -> Result<(), Failure> {
        if self.has_identity {
            return Ok(());
        }
        let new = (need > IdentityNeed::None).then(random_hex::<16>).transpose()?;
        let stored = state_dir().and_then(|dir| password(&dir.join("import-password"), new.as_deref()));
        let password = match (stored, new) {
            (Ok(stored), _) => stored,
            (Err(_), None) => return Ok(()),
            (Err(_), Some(new)) if need == IdentityNeed::ForLeaves => new,
            (Err(why), _) => return Err(no_identity(format!("~/.local/state/zkctl/import-password: {why}"))),
        };
        let auth = format!("zkctl-import:{}", password.trim());
        match self.client.add_auth("digest", auth.as_bytes()).await {
            Ok(()) => self.has_identity = true,
            // The server may lack the scheme.
            Err(ClientError::Server(_)) if need == IdentityNeed::None => {}
            Err(why @ ClientError::Server(_)) => return Err(no_identity(why.to_string())),
            Err(why) => return Err(failure(why)),
        }
        Ok(())
    }

    pub async fn close(self) {
        let _ = timeout(CLOSE_TIMEOUT, self.client.close()).await;
    }
}

/// What a plan needs an identity of the importer for.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IdentityNeed {
    #[default]
    None,
    /// Only to let another run compare what this one has written. A password that cannot be stored will do.
    ForLeaves,
    /// To write below closed znodes. If its password were lost, no other run could finish them.
    ForParents,
}

fn no_identity(why: String) -> Failure {
    Failure::new(
        exit::FAILED,
        format!("zkctl could not set up the identity that it needs to write below restrictive ACLs: {why}"),
    )
    .state("nothing was changed")
    .next("pass one with --auth")
}

/// Where this user's import password, undo files and shell history are.
pub fn state_dir() -> io::Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = set("XDG_STATE_HOME").or_else(|| Some(set("HOME")?.join(".local/state")));
    std::path::absolute(state.ok_or_else(|| io::Error::other("HOME is not set"))?.join("zkctl"))
}

pub(super) fn random_hex<const BYTES: usize>() -> Result<String, Failure> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|why| Failure::new(exit::FAILED, format!("no random bytes: {why}")))?;
    Ok(hex::encode(bytes))
}

/// Reads the password. A missing file is first created with `secret`, if there is one.
fn password(file: &Path, secret: Option<&str>) -> io::Result<String> {
    if let Some((dir, secret)) = file.parent().zip(secret).filter(|_| !file.exists()) {
        fs::create_dir_all(dir)?;
        let created = durable::create(file, format!("{secret}\n"), durable::Access::PRIVATE);
        // Another run may have been first; then its password counts.
        created.or_else(
            |error| if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) },
        )?;
    }
    Ok(Kind::Secret.read(fs::File::open(file)?)?.into_string())
}

/// Explains an error that concerns the session and no single znode.
pub fn failure(error: ClientError) -> Failure {
    match error {
        ClientError::TimedOut { ms, last } => Failure::new(
            exit::PARTIAL,
            format!("no server could be reached within {} s ({last})", ms.div_ceil(1000)),
        ),
        ClientError::Server(ErrorCode::AUTHFAILED) => {
            Failure::new(exit::FAILED, "the server refuses the identity given with --auth")
                .next("write --auth digest:USER:PASSWORD")
        }
        ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH) => {
            Failure::new(exit::FAILED, "the server serves only authenticated clients")
                .next("pass an identity with --auth, --user, --kerberos or --cert")
        }
        ClientError::ConnectionLoss | ClientError::Expired => Failure::new(exit::PARTIAL, error.to_string()),
        _ => Failure::new(exit::FAILED, error.to_string()),
    }
}

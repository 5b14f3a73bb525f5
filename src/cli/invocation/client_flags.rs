//! The flags of every command that needs only the client port: which servers, and how to authenticate there.

use clap::Args;

use super::default_inventory;
use super::flags::{Globals, TlsFiles};
use super::sasl::SaslUser;
use crate::cli::output::err;
use zkctl_client::ServerList;
use zkctl_data::{Credentials, credentials_line};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::Context;
use zkctl_ops::features::direct::{Direct, Login};
use zkctl_ops::inventory::locate;
use zkctl_ops::runner::event::Event;

/// Stands for `--server` if no inventory is selected.
const VARIABLE: &str = "ZKCTL_SERVER";

#[derive(Args)]
pub(crate) struct ClientFlags {
    /// Use these servers instead of an inventory: HOST:PORT,HOST:PORT, optionally with a /CHROOT. If no inventory is selected,
    /// the default is ZKCTL_SERVER
    #[arg(long, value_name = "LIST")]
    pub(crate) server: Option<ServerList>,
    /// Authenticate as digest:USER:PASSWORD; @FILE reads the credentials from a file. May be repeated
    #[arg(long, value_name = "IDENTITY", env = "ZKCTL_AUTH", hide_env_values = true)]
    pub(crate) auth: Vec<String>,
    #[command(flatten)]
    pub(crate) tls: TlsFiles,
    #[command(flatten)]
    pub(crate) sasl: SaslUser,
}

fn usage(what: impl Into<String>) -> Failure {
    Failure::new(exit::USAGE, what)
}

fn variable() -> Option<String> {
    std::env::var_os(VARIABLE).filter(|text| !text.is_empty()).map(|text| text.to_string_lossy().into_owned())
}

/// The servers of `ZKCTL_SERVER`.
pub(crate) fn servers_of_variable() -> Result<Option<ServerList>, Failure> {
    variable().map(|text| text.parse().map_err(|why| usage(format!("{VARIABLE}: {why}")))).transpose()
}

/// For a command that has `--server`, and is about to use an inventory.
pub(super) fn warn_if_variable_is_overridden(context: &Context) {
    let Context { directory, argument, environment, reporter, .. } = context;
    if let Some(servers) = variable()
        && let Ok((file, _)) = locate(directory, argument.as_deref(), environment.as_deref())
    {
        reporter.report(&Event::Warning(format!(
            "this command uses the inventory {}, and ignores {VARIABLE}={servers}; --server overrides both",
            file.display()
        )));
    }
}

/// The `SCHEME:CREDENTIALS` of an `--auth`.
fn identity(text: &str) -> Result<String, String> {
    let line = credentials_line(text)?;
    Credentials::parse(&line).map(|_| line)
}

impl ClientFlags {
    pub(crate) fn login(&self) -> Result<Login, Failure> {
        let identities = self.auth.iter().filter(|text| !text.is_empty()).map(|text| identity(text));
        Ok(Login {
            tls: self.tls.load().map_err(usage)?,
            sasl: self.sasl.load().map_err(usage)?.map(|sasl| (self.sasl.user.clone(), sasl)),
            identities: identities
                .collect::<Result<_, _>>()
                .map_err(|why| usage(format!("--auth: {why}")))?,
        })
    }

    /// The servers of `--server` or `ZKCTL_SERVER`. `None` if the command is to use an inventory.
    pub(crate) fn list(&self, globals: &Globals) -> Result<Option<ServerList>, Failure> {
        self.unless_inventory(globals.inventory.is_some())
    }

    /// `is_named` says whether the command line names an inventory or its nodes.
    fn unless_inventory(&self, is_named: bool) -> Result<Option<ServerList>, Failure> {
        match &self.server {
            Some(_) if is_named => {
                Err(usage("--server cannot be used with an inventory or its nodes")
                    .next("leave out one of them"))
            }
            Some(list) => Ok(Some(list.clone())),
            None if variable().is_none() || is_named || !default_inventory::lacks_default_inventory() => {
                Ok(None)
            }
            None => servers_of_variable(),
        }
    }

    /// Like `list`, for commands that use no chroot. `nodes` are the names on the command line.
    pub(crate) fn named(
        &self,
        context: &Context,
        nodes: &[String],
    ) -> Result<Option<Vec<(String, u16)>>, Failure> {
        let list = self.unless_inventory(context.argument.is_some() || !nodes.is_empty())?;
        let Some(ServerList { servers, chroot }) = list else {
            warn_if_variable_is_overridden(context);
            return Ok(None);
        };
        if !chroot.is_empty() {
            err(&format!("note: the chroot {chroot} is not used; paths are shown from /\n"));
        }
        Ok(Some(servers))
    }

    /// The ensemble of `--server`, for commands that otherwise ask the hosts, where they need no identity.
    pub(crate) fn only_with_server(
        &self,
        context: &Context,
        nodes: &[String],
    ) -> Result<Option<Direct>, Failure> {
        match self.named(context, nodes)? {
            Some(servers) => Ok(Some(Direct::new(&servers, self.login()?))),
            None if self.tls.is_given() || self.sasl.is_given() => Err(usage(
                "flags for TLS and authentication need --server",
            )
            .next(
                "omit the TLS and authentication flags: with an inventory, zkctl queries each server from \
                     that server's own host",
            )),
            None => Ok(None),
        }
    }
}

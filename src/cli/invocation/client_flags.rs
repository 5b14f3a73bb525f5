//! The flags of every command that needs only the client port: which servers, and how to authenticate there.

use clap::Args;

use super::flags::{Globals, TlsFiles};
use super::sasl::SaslUser;
use crate::cli::output::err;
use zkctl_client::ServerList;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::Context;
use zkctl_ops::features::data::{Credentials, credentials_line};
use zkctl_ops::features::direct::{Direct, Login};

#[derive(Args)]
pub(crate) struct ClientFlags {
    /// Use these servers instead of an inventory: HOST:PORT,HOST:PORT, optionally with a /CHROOT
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

fn named_twice() -> Failure {
    usage("--server cannot be used with an inventory or its nodes").next("leave out one of them")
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
            sasl: self.sasl.load().map_err(usage)?.map(|sasl| (self.sasl.name(), sasl)),
            identities: identities
                .collect::<Result<_, _>>()
                .map_err(|why| usage(format!("--auth: {why}")))?,
        })
    }

    /// The value of `--server`, unless an inventory is named too.
    pub(crate) fn list(&self, globals: &Globals) -> Result<Option<ServerList>, Failure> {
        if self.server.is_some() && globals.inventory.is_some() {
            return Err(named_twice());
        }
        Ok(self.server.clone())
    }

    /// The servers of `--server`. `nodes` are the names on the command line.
    pub(crate) fn named(
        &self,
        context: &Context,
        nodes: &[String],
    ) -> Result<Option<&[(String, u16)]>, Failure> {
        let Some(ServerList { servers, chroot }) = &self.server else { return Ok(None) };
        if context.argument.is_some() || !nodes.is_empty() {
            return Err(named_twice());
        }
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
            Some(servers) => Ok(Some(Direct::new(servers, self.login()?))),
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

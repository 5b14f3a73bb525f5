//! The flags with which commands authenticate by SASL: DIGEST-MD5 or Kerberos.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use clap::Args;

use super::kerberos::Kerberos;
use crate::cli::output::err;
use crate::sasl::digest_md5;
use zkctl_client::{Sasl, Tls};
use zkctl_gssapi::{Cause, Error};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::ClientPorts;
use zkctl_ops::hosts::agent::JvmFlags;
use zkctl_proto::text::Kind;

/// A SASL user. The password is not passed on the command line, where other users could see it.
#[derive(Args)]
pub(crate) struct SaslUser {
    /// Authenticate as this SASL user (DIGEST-MD5); the password is in ZKCTL_PASSWORD or --password-file
    #[arg(long, value_name = "NAME")]
    pub(super) user: Option<String>,
    /// A file that contains the password for --user
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    kerberos: Kerberos,
}

impl SaslUser {
    /// Reads the password or checks the keytab. `None` if the flags ask for no authentication.
    pub(crate) fn load(&self) -> Result<Option<Sasl>, String> {
        if self.kerberos.is_asked_for() {
            let initiator = self.kerberos.initiator().map_err(|error| error.to_string())?;
            return Ok(Some(self.kerberos.sasl(initiator, BTreeMap::new())));
        }
        let Some(user) = &self.user else { return Ok(None) };
        let password = match &self.password_file {
            Some(file) => {
                let text = File::open(file).and_then(|file| Kind::Secret.read(file));
                let line = text.and_then(|text| text.one_line().map(str::to_owned));
                line.map_err(|why| format!("--password-file {}: {why}", file.display()))?
            }
            None => std::env::var("ZKCTL_PASSWORD").unwrap_or_default(),
        };
        if password.is_empty() {
            return Err(
                "--user needs a password: put it into ZKCTL_PASSWORD, or into the file given with --password-file"
                    .into(),
            );
        }
        Ok(Some(digest_md5(user, &password)))
    }

    pub(crate) fn is_given(&self) -> bool {
        self.user.is_some() || self.kerberos.is_asked_for()
    }

    /// The user's name and authentication at the servers of an inventory; `loaded` is from `load`. If the inventory has `kerberos`, the
    /// ticket cache is used without a flag.
    pub(crate) fn at(
        &self,
        ports: &ClientPorts,
        loaded: Option<Sasl>,
    ) -> Result<Option<(String, Sasl)>, Failure> {
        let (servers, is_asked_for) = (ports.kerberos(), self.kerberos.is_asked_for());
        if self.user.is_some() || servers.is_none() && !is_asked_for {
            return Ok(self.user.clone().zip(loaded));
        }
        let is_needed = is_asked_for || servers.as_ref().is_some_and(|servers| servers.are_required);
        let known = servers.into_iter().flat_map(|servers| servers.of_server);
        let known = known.map(|((host, _), principal)| (host, principal)).collect();
        let log_in = || {
            let initiator = self.kerberos.initiator()?;
            Ok::<_, Error>((initiator.principal()?, self.kerberos.sasl(initiator, known)))
        };
        match log_in() {
            Ok(user) => Ok(Some(user)),
            Err(error) if is_needed => {
                let failure = Failure::new(exit::FAILED, format!("Kerberos authentication failed: {error}"));
                let needs_kinit = matches!(error.cause, Cause::NoTicket | Cause::Expired);
                Err(if needs_kinit {
                    failure.next("run kinit, or name a keytab with --keytab")
                } else {
                    failure
                })
            }
            Err(error) => {
                err(&format!("warning: continuing without Kerberos: {error}\n"));
                Ok(None)
            }
        }
    }
}

/// The authentication that the JVM's flags set up for Apache's client, if any.
pub(crate) fn of_flags(flags: &JvmFlags) -> Result<Option<Sasl>, String> {
    match flags.client_kerberos()? {
        None => Ok(flags.client_credentials()?.map(|(user, password)| digest_md5(&user, &password))),
        kerberos => Ok(kerberos),
    }
}

/// The TLS settings that the JVM's flags set up for Apache's client, if they turn TLS on.
pub(crate) fn tls_of_flags(flags: &JvmFlags) -> Result<Option<Tls>, String> {
    let is_secure = flags.get("zookeeper.client.secure").is_some_and(|on| on.eq_ignore_ascii_case("true"));
    is_secure.then(|| flags.client_tls()).transpose()
}

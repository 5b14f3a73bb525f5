//! The flags with which commands authenticate by SASL DIGEST-MD5.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;

use clap::Args;

use zkctl_client::Sasl;
use zkctl_core::auth::digest_md5::{CLIENTS, respond};
use zkctl_proto::text::Kind;

/// A SASL user. The password is no argument, since other users can see those.
#[derive(Args)]
pub(crate) struct SaslUser {
    /// Authenticate as this SASL user (DIGEST-MD5); the password is in ZKCTL_PASSWORD or --password-file
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// A file with that user's password
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
}

impl SaslUser {
    /// Reads the password. `None` if no user is named.
    pub(crate) fn load(&self) -> Result<Option<Sasl>, String> {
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
                "--user needs a password: put it into ZKCTL_PASSWORD, or into the file of --password-file"
                    .into(),
            );
        }
        Ok(Some(digest_md5((user.clone(), password))))
    }
}

/// DIGEST-MD5 authentication with these credentials.
pub(crate) fn digest_md5((user, password): (String, String)) -> Sasl {
    Sasl::new(move |challenge| {
        // The keys of these hashers come from the kernel's random source.
        let cnonce = [0, 1].map(|part| format!("{:016x}", RandomState::new().hash_one(part))).concat();
        respond(CLIENTS, (&user, &password), &cnonce, challenge)
    })
}

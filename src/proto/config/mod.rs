//! Reads zoo.cfg and the dynamic configuration file into typed values, and checks them. Start with [`Draft`].
//!
//! Deliberately absent: reading files (callers pass their texts), resolving host names, and writing zoo.cfg
//! (`ops::render`).

mod appearance;
mod auth_to_local;
mod cause;
mod defaults;
mod draft;
mod error;
mod groups;
mod jaas;
mod jaas_tokens;
mod java_properties;
mod java_regex;
mod kerberos;
mod keys;
pub mod last_line;
pub mod lint;
mod logins;
mod members;
mod multi_read;
mod nearest;
mod observation;
mod properties;
mod server;
mod server_line;
mod spelling;
mod throttles;
mod tls;
mod tls_uses;

#[cfg(test)]
mod as_saved_tests;
#[cfg(test)]
mod tests;

pub use auth_to_local::NameMapping;
pub use cause::{Cause, Causes};
pub(crate) use defaults::intended_key;
pub use defaults::{DEFAULTS, Defaults, FOUR_LETTER_WORDS};
pub use draft::{Draft, DynamicFile, MyId, finish_with_causes, my_id_from_text};
pub use error::{ConfigErrors, Problem};
pub use groups::{Groups, is_quorum, weights_of};
pub use jaas::{Jaas, JaasSection, refusal_by_java};
pub use kerberos::{KerberosLogin, KerberosSettings, Principal};
pub use keys::{SESSION_KEY_MIN, is_secret};
pub use logins::{DigestAlgorithm, Logins, PeerLoginSettings};
pub use members::{MemberList, names_members, version_of_file_name};
pub use multi_read::MultiReadLimits;
pub use nearest::nearest;
pub use observation::Observation;
pub use properties::{Entry, Properties, bytes_like, text_of, without};
pub use server::{
    Autopurge, ClientAddress, ContainerSettings, KeyedSessions, ServerConfig, SyncsMax, Whitelist,
    ZkctlSettings,
};
pub use server_line::{HostPort, Member, PeerAddress, Role, is_loopback};
pub use spelling::escaped;
pub use throttles::{SessionThrottle, Throttles};
pub use tls::{ALLOW_WEAK_CERTIFICATES, CIPHERS, ClientAuth, Store, StoreKind, Tls, TlsSettings, TlsVersion};
pub use tls_uses::TlsUse;

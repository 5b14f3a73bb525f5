//! Reads zoo.cfg and the dynamic configuration file into typed values, and checks them.
//!
//! | file | owns |
//! |---|---|
//! | `properties` | the syntax of Java's properties files |
//! | `server_line` | the value of a `server.N` line, parsed and written |
//! | `members` | the member list, and the text of the dynamic file |
//! | `groups` | groups and weights of voters, and what a quorum is |
//! | `server` | `ServerConfig`, and the two steps that make one |
//! | `keys` | what each key sets |
//! | `throttles` | the settings of throttles |
//! | `tls` | the settings of TLS |
//! | `logins` | the settings about what clients show to prove who they are |
//! | `jaas` | the syntax of the file with SASL users |
//! | `observation` | the settings of the admin server and of the metrics |
//! | `defaults` | tables of all defaults and all known keys |
//! | `lint` | checks several zoo.cfg files as one ensemble |
//! | `nearest` | finds the known word that a mistyped one resembles |
//!
//! Deliberately absent: reading files (callers pass their texts), resolving host names, and writing zoo.cfg
//! (`ops::render`).

mod defaults;
mod error;
mod groups;
mod jaas;
mod keys;
pub mod lint;
mod logins;
mod members;
mod nearest;
mod observation;
mod properties;
mod server;
mod server_line;
mod throttles;
mod tls;

#[cfg(test)]
mod tests;

pub use defaults::{DEFAULTS, Defaults, FOUR_LETTER_WORDS};
pub use error::{ConfigErrors, Problem};
pub use groups::{Groups, is_quorum, weights_of};
pub use jaas::{Jaas, JaasSection};
pub use keys::{SESSION_KEY_MIN, is_secret};
pub use logins::{DigestAlgorithm, Logins, PeerLoginSettings};
pub use members::{MemberList, names_members, version_of_file_name};
pub use nearest::nearest;
pub use observation::Observation;
pub use properties::{Entry, Properties, text_of, without};
pub use server::{
    Autopurge, ClientAddress, ContainerSettings, Draft, DynamicFile, KeyedSessions, MyId, ServerConfig,
    SyncsMax, Whitelist, ZkctlSettings, my_id_from_text,
};
pub use server_line::{HostPort, Member, PeerAddress, Role, is_loopback};
pub use throttles::{SessionThrottle, Throttles};
pub use tls::{CIPHERS, ClientAuth, Store, StoreKind, Tls, TlsSettings, TlsVersion};

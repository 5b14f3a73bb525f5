//! ClickHouse Keeper's extensions of the client protocol (`zkctl.keeperExtensions`).
//!
//! | part | owns |
//! |---|---|
//! | `extension` | which requests use an extension, and the ordinary operation as which the server orders and counts them |
//! | `reads` | the virtual znodes, filtered and detailed lists, and Keeper's form of multiRead |
//! | `writes` | Keeper's writes as ordinary txns, and their replies |
//! | `watches` | which txns fire the watch of a detailed list |
//! | `voters` | which voters could not evaluate those writes if they led |
//!
//! Deliberately absent: connections and messages. `server::connections::keeper` and `zab::keeper` call these parts.

mod extension;
mod reads;
mod voters;
mod watches;
mod writes;

pub(crate) use extension::{Extended, Extension, writes_reserved_path};
pub(crate) use reads::{answer_read, answer_virtual, expected_bytes, virtual_read};
pub(crate) use voters::{OlderVoters, VotersNotice};
pub(crate) use watches::changed_details;
pub(crate) use writes::{answer_write, prepare_multi};

//! Types that the parts of a server share with each other and with the caller. Nothing here knows any part.

mod action;
mod event;
mod kerberos;
mod logged_path;
mod permit;
mod rare_warning;
mod settings;
mod shared_events;

pub use action::{Action, AuditLine, Level};
pub use event::{CommandId, Event, Intake, PeerPort, ProcessFacts, Unsent};
pub(crate) use kerberos::GssBacklog;
pub use kerberos::{GssAction, GssEvent, GssOutcome, KerberosRoles, Party, PeerPrincipals};
pub(crate) use logged_path::{LongRead, shown_path};
pub use permit::Permit;
pub(crate) use permit::{Holder, SessionScope};
pub use rare_warning::{RareWarning, closed_text, not_logged};
pub(crate) use settings::ConfFacts;
pub use settings::{PeerLogins, Settings};
pub use shared_events::SharedEvents;
pub(crate) use shared_events::{COMPARISON_WORK, Recorder};

/// Whether a client connection stays open after a frame was handled.
pub(crate) enum AfterFrame {
    KeepOpen,
    /// Close it, for this reason.
    Close(&'static str),
}

//! `zkctl data`: measures, searches, exports, compares and copies subtrees.
//!
//! | file | owns |
//! |---|---|
//! | `location`, `access`, `open` | from an argument to servers or files |
//! | `source` | a subtree as a stream of znodes, whatever it comes from |
//! | `export`, `export_reader` | the export format |
//! | `inspect` | `du`, `find` and `diff` |
//! | `plan`, `spool`, `apply` | `import` and `copy`: what to write, where it waits for consent, and writing it |
//! | `overlap`, `checks` | whether their sides are one ensemble; what the target would refuse, or is surely a mistake |
//! | `undo` | the export of the target that they save first |
//! | `recovery` | the warnings and advice of `recover` |
//! | `values` | changes of values as text |

mod access;
mod apply;
mod checks;
mod export;
mod export_reader;
mod inspect;
mod location;
mod open;
mod overlap;
mod plan;
mod progress;
mod recovery;
mod source;
mod spool;
mod undo;
mod values;

pub use access::{
    Access, Credentials, Servers, connect, credentials_line, failure as session_failure,
    put_responsive_first, state_dir,
};
pub use apply::apply_audited;
pub use checks::is_digest_hash;
pub use export::{export, export_to};
pub use export_reader::reformat_export;
pub use inspect::{Filter, diff, du, find};
pub use location::{Location, znode_path};
pub use open::{Reading, Selection};
pub use overlap::keep_apart;
pub use plan::{Action, Plan, PlanOptions, plan, plan_deletion};
pub use progress::counted;
pub use recovery::{Recovery, advise_recovery};
pub use source::Source;
pub use undo::Undo;
pub use values::value_diff;

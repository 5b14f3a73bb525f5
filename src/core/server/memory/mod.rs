//! The memory budget: how much each user of memory may take, and which one gives way. These types only compute. The other
//! parts, the runtime's threads and the simulator tell them what is used, and act on the result.

mod budget;
mod fit;
mod ledger;
mod voters;

pub(crate) use budget::{Budget, Used};
pub use budget::{MemoryLimit, client_share};
pub(crate) use fit::{Fit, has_outgrown};
pub use ledger::{AccountId, Cause, CutOff, OutputLedger, Usage};
pub(crate) use voters::VoterLimits;

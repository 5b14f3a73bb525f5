//! Names that methods had in earlier releases.

use std::sync::Arc;

use crate::plan::Plan;
use crate::plan::model::Effect;
use crate::transport::{Host, Remote};

zkctl_proto::old_names! {
    Plan { pub fn has_gap(&self) -> bool { self.worst() >= Effect::Gap } }
    Remote { pub async fn close(self) { Host::close(Arc::new(self)).await } }
}

//! An inventory as it was read from its file.

use super::earlier::Rereading;
use super::ensemble::Ensemble;
use super::problem::InventoryProblem;
use super::secrets;

#[derive(Clone)]
pub struct Inventory {
    pub ensemble: Ensemble,
    /// The inventory's text, for edits. Lines end in `\n`, whatever the file has.
    pub text: String,
    pub warnings: Vec<InventoryProblem>,
    /// `cluster_id`.
    pub(crate) pin: Option<String>,
    pub(super) rereadings: Vec<Rereading>,
}

impl Inventory {
    /// The inventory's values that earlier releases read in another way.
    pub(crate) fn rereadings(&self) -> Vec<Rereading> {
        [self.rereadings.clone(), secrets::rereadings(&self.ensemble)].concat()
    }
}

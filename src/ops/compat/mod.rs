//! Names that methods had in earlier releases, and the shapes that those gave an inventory.

pub mod execute;
pub mod facts;
pub mod finding;
pub mod import;
pub mod plan;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::failure::Failure;
use crate::hosts::transport::{Host, Remote};
use crate::inventory::{self, Ensemble, Inventory, InventoryError, InventoryProblem};
use crate::planner::model::Effect;
use crate::planner::view::Plan;
use crate::runner::event::Question;
use crate::runner::job::{Context, confirm};

zkctl_proto::old_names! {
    Plan { pub fn has_gap(&self) -> bool { self.worst() >= Effect::Gap } }
    Remote { pub async fn close(self) { Host::close(Arc::new(self)).await } }
}

/// The library's `Inventory`: one that programs can build, and that therefore lacks the extra settings.
#[derive(Clone, Debug)]
pub struct PlainInventory {
    pub ensemble: Ensemble,
    pub text: String,
    pub warnings: Vec<InventoryProblem>,
}

impl PlainInventory {
    fn of(Inventory { ensemble, text, warnings, .. }: Inventory) -> PlainInventory {
        PlainInventory { ensemble, text, warnings }
    }
}

pub fn load(path: &Path) -> Result<PlainInventory, InventoryError> {
    inventory::load(path).map(PlainInventory::of)
}

pub fn of_text(path: &Path, text: String, base: &Path) -> Result<PlainInventory, InventoryError> {
    inventory::of_text(path, text, base).map(PlainInventory::of)
}

impl Context {
    /// For callers outside this crate: locates and reads the inventory, and reports which one it is. Inside, use `inventory`.
    pub fn load(&self) -> Result<(PathBuf, PlainInventory), Failure> {
        self.inventory().map(|(path, inventory)| (path, PlainInventory::of(inventory)))
    }

    /// Asks a yes-or-no question, and turns anything but yes into a failure.
    pub fn agree(&self, text: &str) -> Result<(), Failure> {
        confirm(self, &Question::plain(text))
    }

    /// Asks, and turns anything but yes into a failure.
    pub fn agree_to(&self, question: &Question) -> Result<(), Failure> {
        confirm(self, question)
    }
}

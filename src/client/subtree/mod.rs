//! Subtrees as streams of znodes: reading one from servers, and adding up its sizes.
//!
//! A stream is in tree order (`path::order`): a znode, then the subtree of each child, by name.

mod pace;
pub mod path;
mod sizes;
mod walk;
mod znode;

pub use super::acl::{item as acl_item, letters as acl_letters};
pub use super::batch::{Answers, Batch};
pub use super::operations::acl_buf;
pub use pace::{DEFAULT_RATE, Pace};
pub use sizes::{Size, Sizes, Usage, measure};
pub use walk::{Detail, Walk};
pub use znode::{Hidden, Mode, Znode, acl_items};

//! `zkctl data`: export, import, copy and comparison of subtrees.

mod audit;
mod recovery;
mod scenarios;
mod undo;

//! `Reads`, the library's view of `Reading`. It copies every answer whole.

use super::read::{AddWatch, ReadRequest, Reading};
use super::reply::After;
use crate::auth::AuthRules;
use crate::tree::{Tree, WatchTable};
use std::cell::Cell;

pub struct Reads<'a, W> {
    pub tree: &'a Tree,
    pub watches: &'a mut W,
    pub rules: &'a AuthRules,
    /// How many znodes were visited to count, filter or measure them. The length of the answers does not show that work.
    pub visited: usize,
    /// How many bytes were copied or measured for multiReads and lists, and are not in the answer's buffer.
    pub discarded: usize,
    /// A multiRead fails when its answer has grown beyond so many bytes.
    pub multi_max: usize,
    /// What the checks of ACLs have cost beyond the ordinary, in comparisons of two ids.
    pub acl_cost: Cell<usize>,
    /// A multiRead or setWatches fails when `acl_cost` has grown beyond this.
    pub acl_cost_max: usize,
}

impl<'a, W> Reads<'a, W> {
    pub fn new(tree: &'a Tree, watches: &'a mut W, rules: &'a AuthRules) -> Reads<'a, W> {
        let Reading { tree, watches, rules, visited, discarded, multi_max, acl_cost, acl_cost_max, .. } =
            Reading::new(tree, watches, rules);
        Reads { tree, watches, rules, visited, discarded, multi_max, acl_cost, acl_cost_max }
    }

    pub fn are_acls_too_costly(&self) -> bool {
        self.acl_cost.get() > self.acl_cost_max
    }

    fn with_reading<T>(&mut self, read: impl FnOnce(&mut Reading<'_, W>) -> T) -> T {
        let mut reading = Reading {
            visited: self.visited,
            discarded: self.discarded,
            multi_max: self.multi_max,
            acl_cost: self.acl_cost.clone(),
            acl_cost_max: self.acl_cost_max,
            ..Reading::new(self.tree, &mut *self.watches, self.rules)
        };
        let result = read(&mut reading);
        (self.visited, self.discarded) = (reading.visited, reading.discarded);
        self.acl_cost.set(reading.acl_cost.get());
        result
    }
}

impl Reads<'_, WatchTable> {
    /// Appends the reply to `out`, and says whether the connection must be closed.
    pub fn answer(&mut self, request: &ReadRequest<'_>, out: &mut Vec<u8>) -> After {
        self.with_reading(|reading| reading.answer(request, out))
    }
}

impl<W: AddWatch> Reads<'_, W> {
    /// Appends the reply to `out` as one frame. Only for operations that `is_plain_read` accepts.
    pub fn answer_plain(&mut self, request: &ReadRequest<'_>, out: &mut Vec<u8>) {
        self.with_reading(|reading| reading.answer_plain(request, out));
    }
}

//! Lets tests see which rules have found something, and switch one off.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use super::table::{RULES, Rule};

thread_local! {
    static FOUND: RefCell<BTreeSet<&'static str>> = RefCell::default();
    static DISABLED: Cell<Option<&'static str>> = Cell::default();
}

pub(super) fn note(rule: &Rule) {
    FOUND.with_borrow_mut(|found| found.insert(rule.name));
}

pub(super) fn is_disabled(name: &str) -> bool {
    DISABLED.get() == Some(name)
}

/// The rules that have found something in this thread since the last call.
pub(crate) fn take() -> BTreeSet<&'static str> {
    FOUND.take()
}

/// Runs `work` in this thread as if the table lacked this rule.
pub(crate) fn without<T>(name: &'static str, work: impl FnOnce() -> T) -> T {
    DISABLED.set(Some(name));
    let result = work();
    DISABLED.set(None);
    result
}

/// The name and the exit codes of each rule.
pub(crate) fn rules() -> impl Iterator<Item = (&'static str, &'static [u8])> {
    RULES.iter().map(|rule| (rule.name, rule.exits))
}

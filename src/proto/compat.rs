//! Names that associated items had in earlier releases.

use crate::config::Whitelist;
use crate::wire::errcode::ErrorCode;

/// Gives each type hidden, deprecated constants and methods.
#[doc(hidden)]
#[macro_export]
macro_rules! old_names {
    ($($type:ty { $($item:item)* })*) => {$(
        #[allow(non_snake_case, non_upper_case_globals, reason = "some stand for variants")]
        impl $type { $(#[doc(hidden)] #[deprecated(note = "renamed: see its source")] $item)* }
    )*};
}

old_names! {
    ErrorCode {
        pub const NO_NODE: Self = Self::NONODE;
        pub const BAD_VERSION: Self = Self::BADVERSION;
        pub const NODE_EXISTS: Self = Self::NODEEXISTS;
        pub const NOT_EMPTY: Self = Self::NOTEMPTY;
    }
    Whitelist {
        pub const All: Self = Self::ALL;
        pub fn Words(words: Vec<String>) -> Self { Self { all: false, words } }
    }
}

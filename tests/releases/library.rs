//! The library's public items of each release still exist, with their types. The compiler does the checking.

#![allow(warnings, unused_qualifications, elided_lifetimes_in_paths, reason = "the records are generated")]
#![allow(clippy::all, reason = "the records are generated")]

/// Stands for a value of any type, in code that never runs.
fn any<T>() -> T {
    unreachable!()
}

/// Checks one line of a record.
macro_rules! check {
    // An item, by its path alone.
    ($($path:ident)::+) => { use zkctl::$($path)::+ as _; };
    // The traits of a type.
    ($($path:ident)::+ for $type:ty: $($traits:tt)+) => {{ fn f() where $type: $($traits)+ {} }};
    // A function, constant or unit variant.
    ($($path:ident)::+ = $type:ty) => { let _: $type = $($path)::+; };
    // A field.
    ($($path:ident)::+ . $field:tt: $type:ty) => { let _: *const $type = &raw const any::<&$($path)::+>().$field; };
    // A tuple variant.
    ($($path:ident)::+ new($($field:ty),*) -> $type:ty) => { let _: $type = $($path)::+($(any::<$field>()),*); };
    // A struct variant.
    ($($path:ident)::+ match { $($field:ident: $type:ty),* }) => {
        if let $($path)::+ { $($field,)* .. } = any::<&_>() {
            $(let _: *const $type = $field;)*
        }
    };
    // Anything else, as code that uses it.
    ($($path:ident)::+ { $($code:tt)* }) => {{ $($code)* }};
}

/// Compiles a record. `$api` is the macro that gets its lines.
macro_rules! record {
    ($module:ident, $file:literal, $api:ident) => {
        #[cfg(not(clippy))]
        mod $module {
            use super::any;
            use super::$api as api;
            use zkctl::*;

            include!($file);
        }
    };
}
use {crate::breaks::check_what_is_left_of_29a6d4f, check};

record!(release_29a6d4f, "29a6d4f/library.rs", check_what_is_left_of_29a6d4f);
record!(release_81ba01f, "81ba01f/library.rs", check);
record!(release_5e5bc183, "5e5bc183/library.rs", check);
record!(release_ea156115, "ea156115/library.rs", check);
record!(release_d0432f88, "d0432f88/library.rs", check);
record!(release_4620135a, "4620135a/library.rs", check);

/// The records leave out this function and the next two: their signatures name a type without a public path.
fn majority_of(voters: std::collections::BTreeSet<zkctl::ids::Sid>) -> zkctl::zab::Majority {
    zkctl::zab::Majority::of([voters])
}

fn kerberos(initiator: zkctl_gssapi::Initiator) -> zkctl::client::Sasl {
    zkctl::client::Sasl::kerberos(initiator, |host: &str| host.to_owned())
}

fn keep_copy(disk: &mut impl zkctl::storage::Disk) -> Result<(), zkctl::storage::DiskError> {
    disk.keep_copy(any())
}

#[test]
fn every_record_is_compiled() {
    for record in crate::record::Record::having("library.rs") {
        let file = format!("\"{}/library.rs\"", record.commit);
        assert!(
            include_str!("library.rs").contains(&file),
            "tests/releases/library.rs needs a line for {file}"
        );
    }
}

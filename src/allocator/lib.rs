//! The global allocator of the `zkctl` binary.
//!
//! Every allocation passes through functions that are compiled where the allocator is declared. The root package is not
//! optimized for speed, so the declaration has a crate of its own. Only `main.rs` may name this crate: a program that uses the
//! library chooses its own allocator.

/// After many deletes, the system's allocator becomes slow and does not return the memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

//! Jute, ZooKeeper's serialisation: big-endian integers, byte strings with their length, vectors with their count.
//!
//! Input is read without copying it. `Error::Short` means that the bytes so far are valid but incomplete: a reader of a
//! stream then waits for more bytes, any other reader refuses the input. Deliberately absent: frames (`wire::frame`)
//! and records (`wire`).

mod read;
mod write;

pub use read::{Error, Reader, Strings};
pub use write::{
    put_bool, put_buffer, put_buffer_or_null, put_i32, put_i64, put_null, put_string, put_strings, put_u8,
    put_vec_len,
};

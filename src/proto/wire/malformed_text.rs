//! Requests with strings that are not UTF-8. Apache ZooKeeper reads U+FFFD for the malformed bytes, and goes on.

use super::keeper::op as keeper_op;
use super::opcode::OpCode;
use super::reply::Stat;
use crate::jute::{self, Error, Reader};

/// A part of a request's body.
#[derive(Clone, Copy)]
enum Field {
    Text,
    Data,
    /// Numbers and flags of this many bytes.
    Fixed(usize),
    List(&'static [Field]),
    /// The operations of a multi.
    Operations,
}

/// The fields of a body, at least up to its last string. Operations that a multi can hold are complete.
fn fields_of(op: OpCode) -> &'static [Field] {
    use Field::{Data, Fixed, List, Operations, Text};
    const ACL: Field = List(&[Fixed(4), Text, Text]);
    const PATHS: Field = List(&[Text]);
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer => &[Text, Data, ACL, Fixed(4)],
        OpCode::CreateTtl => &[Text, Data, ACL, Fixed(12)],
        OpCode::SetData => &[Text, Data, Fixed(4)],
        OpCode::SetAcl => &[Text, ACL],
        OpCode::Delete | OpCode::Check => &[Text, Fixed(4)],
        OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => &[Text, Fixed(1)],
        OpCode::GetAcl | OpCode::Sync | OpCode::GetEphemerals | OpCode::GetAllChildrenNumber => &[Text],
        OpCode::AddWatch | OpCode::CheckWatches | OpCode::RemoveWatches => &[Text],
        OpCode::SetWatches => &[Fixed(8), PATHS, PATHS, PATHS],
        OpCode::SetWatches2 => &[Fixed(8), PATHS, PATHS, PATHS, PATHS, PATHS],
        OpCode::Reconfig => &[Text, Text, Text],
        OpCode::Auth => &[Fixed(4), Text],
        OpCode::Multi | OpCode::MultiRead => &[Operations],
        _ => &[],
    }
}

/// The fields of the operation with this number in a multi; `None` if nothing after it can be read.
fn fields_in_multi(number: i32) -> Option<&'static [Field]> {
    use Field::{Fixed, Text};
    match number {
        keeper_op::CREATE_IF_NOT_EXISTS => Some(fields_of(OpCode::Create)),
        keeper_op::CHECK_STAT => Some(&[Text, Fixed(4 + Stat::LEN)]),
        keeper_op::FILTERED_LIST => Some(&[Text, Fixed(2)]),
        keeper_op::DETAILED_LIST => Some(&[Text, Fixed(4)]),
        _ => OpCode::from_wire(number)
            .filter(|op| !matches!(op, OpCode::Multi | OpCode::MultiRead))
            .map(fields_of),
    }
}

/// The body as Apache ZooKeeper reads it. `None` if that is the same, if the body cannot be read, or if it would grow beyond
/// `len_max` bytes: an Apache leader drops a follower that forwards too long a request.
pub fn repaired(op: OpCode, body: &[u8], len_max: usize) -> Option<Vec<u8>> {
    let fields = fields_of(op);
    // The path is the only string of most requests.
    if let [Field::Text, Field::Fixed(_)] | [Field::Text, Field::Data, Field::Fixed(_)] = fields
        && Reader::new(body).buffer().ok()??.is_ascii()
    {
        return None;
    }
    let mut repair = Repair { body, reader: Reader::new(body), copied: 0, out: Vec::new() };
    repair.read(fields).ok()?;
    if repair.copied == 0 {
        return None;
    }
    repair.out.extend_from_slice(&body[repair.copied..]);
    Some(repair.out).filter(|out| out.len() <= len_max)
}

struct Repair<'a> {
    body: &'a [u8],
    reader: Reader<'a>,
    /// The bytes of `body` that `out` stands for.
    copied: usize,
    out: Vec<u8>,
}

impl Repair<'_> {
    fn read(&mut self, fields: &[Field]) -> Result<(), Error> {
        for field in fields {
            match *field {
                Field::Text => {
                    let text = self.reader.buffer()?.unwrap_or_default();
                    if !text.is_ascii() && str::from_utf8(text).is_err() {
                        self.replace(text);
                    }
                }
                Field::Data => drop(self.reader.buffer()?),
                Field::Fixed(len) => drop(self.reader.take(len)?),
                Field::List(entry) => {
                    for _ in 0..self.reader.vec_len()?.unwrap_or(0) {
                        self.read(entry)?;
                    }
                }
                Field::Operations => self.read_operations()?,
            }
        }
        Ok(())
    }

    fn read_operations(&mut self) -> Result<(), Error> {
        loop {
            let (number, is_end, _) = (self.reader.i32()?, self.reader.bool()?, self.reader.i32()?);
            match fields_in_multi(number).filter(|_| !is_end) {
                Some(fields) => self.read(fields)?,
                None => return Ok(()),
            }
        }
    }

    /// Replaces the string that was just read.
    #[cold]
    fn replace(&mut self, text: &[u8]) {
        let end = self.body.len() - self.reader.rest().len();
        self.out.extend_from_slice(&self.body[self.copied..end - text.len() - 4]);
        jute::put_string(&mut self.out, &decode_as_java(text));
        self.copied = end;
    }
}

/// Like `String::from_utf8_lossy`, except that an encoded surrogate is one malformed sequence.
pub fn decode_as_java(mut bytes: &[u8]) -> String {
    let mut text = String::new();
    while let Some(chunk) = bytes.utf8_chunks().next() {
        text.push_str(chunk.valid());
        bytes = &bytes[chunk.valid().len()..];
        let malformed = match bytes {
            [] => break,
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => 3,
            [0xed, 0xa0..=0xbf, ..] => 2,
            _ => chunk.invalid().len(),
        };
        text.push(char::REPLACEMENT_CHARACTER);
        bytes = &bytes[malformed..];
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_strings_change_and_only_within_the_limit() {
        let body = b"\0\0\0\x02/\xff\0\0\0\x01\xff\xff\xff\xff\xff";
        let expected = b"\0\0\0\x04/\xef\xbf\xbd\0\0\0\x01\xff\xff\xff\xff\xff";
        assert_eq!(repaired(OpCode::SetData, body, expected.len()).unwrap(), expected);
        assert_eq!(repaired(OpCode::SetData, body, expected.len() - 1), None);
        assert_eq!(repaired(OpCode::SetData, expected, 100), None);
        assert!((0..body.len()).all(|len| repaired(OpCode::SetData, &body[..len], 100).is_none()));
    }
}

//! Reading jute from a slice.

use thiserror::Error as ThisError;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
pub enum Error {
    /// The input ends before the record does. At least this many bytes are missing.
    #[error("the record ends {0} bytes too early")]
    Short(usize),
    /// A length that is too large or below -1, or -1 where null is not allowed.
    #[error("unreasonable length {0}")]
    Length(i32),
    #[error("a string is not UTF-8")]
    Utf8,
    #[error("unexpected value {value} in field {field}")]
    Value {
        /// Name of the field in Apache ZooKeeper's jute file.
        field: &'static str,
        value: i64,
    },
    /// The input continues after the record, by this many bytes.
    #[error("{0} bytes left over after the record")]
    Trailing(usize),
}

/// Reads one value after the other from a byte slice.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    field_max: usize,
}

impl<'a> Reader<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0, field_max: usize::MAX }
    }

    /// Like `new`, but refuses byte strings longer than `field_max`, even before their bytes have arrived.
    pub fn with_field_max(bytes: &'a [u8], field_max: usize) -> Reader<'a> {
        Reader { bytes, at: 0, field_max }
    }

    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        &self.bytes[self.at..]
    }

    #[inline]
    pub fn is_done(&self) -> bool {
        self.at == self.bytes.len()
    }

    /// Fails if not all bytes have been read.
    pub fn finish(&self) -> Result<(), Error> {
        match self.rest().len() {
            0 => Ok(()),
            n => Err(Error::Trailing(n)),
        }
    }

    #[inline]
    pub fn take(&mut self, n: usize) -> Result<&'a [u8], Error> {
        let rest = self.rest();
        if rest.len() < n {
            return Err(Error::Short(n - rest.len()));
        }
        self.at += n;
        Ok(&rest[..n])
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut out = [0; N];
        out.copy_from_slice(self.take(N)?);
        Ok(out)
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, Error> {
        Ok(self.array::<1>()?[0])
    }

    /// Reads a boolean. Every byte except 0 is true, as in Java.
    #[inline]
    pub fn bool(&mut self) -> Result<bool, Error> {
        Ok(self.u8()? != 0)
    }

    #[inline]
    pub fn i32(&mut self) -> Result<i32, Error> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    #[inline]
    pub fn i64(&mut self) -> Result<i64, Error> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    /// Reads a byte string; `None` stands for null, which has the length -1.
    #[inline]
    pub fn buffer(&mut self) -> Result<Option<&'a [u8]>, Error> {
        let len = self.i32()?;
        if len == -1 {
            return Ok(None);
        }
        let len = usize::try_from(len).map_err(|_| Error::Length(len))?;
        if len > self.field_max {
            return Err(Error::Length(len as i32));
        }
        self.take(len).map(Some)
    }

    /// Reads a string; `None` stands for null.
    #[inline]
    pub fn string_or_null(&mut self) -> Result<Option<&'a str>, Error> {
        match self.buffer()? {
            None => Ok(None),
            Some(bytes) => std::str::from_utf8(bytes).map(Some).map_err(|_| Error::Utf8),
        }
    }

    /// Reads a string that must not be null.
    #[inline]
    pub fn string(&mut self) -> Result<&'a str, Error> {
        self.string_or_null()?.ok_or(Error::Length(-1))
    }

    /// Reads the count of a vector; `None` stands for null. Each element takes at least one byte, so a count greater
    /// than the number of remaining bytes gives `Error::Short`.
    #[inline]
    pub fn vec_len(&mut self) -> Result<Option<usize>, Error> {
        let len = self.i32()?;
        if len == -1 {
            return Ok(None);
        }
        let len = usize::try_from(len).map_err(|_| Error::Length(len))?;
        let left = self.rest().len();
        if len > left {
            return Err(Error::Short(len - left));
        }
        Ok(Some(len))
    }

    /// Reads a vector of strings without copying it; null reads as an empty vector.
    pub fn strings(&mut self) -> Result<Strings<'a>, Error> {
        let count = self.vec_len()?.unwrap_or(0);
        let rest = self.rest();
        let from = self.at;
        for _ in 0..count {
            self.string()?;
        }
        Ok(Strings { raw: &rest[..self.at - from], count })
    }
}

/// A vector of strings, still encoded. It has been checked to be complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Strings<'a> {
    raw: &'a [u8],
    count: usize,
}

impl<'a> Strings<'a> {
    pub fn len(self) -> usize {
        self.count
    }

    pub fn is_empty(self) -> bool {
        self.count == 0
    }

    pub fn iter(self) -> impl Iterator<Item = &'a str> {
        let mut reader = Reader::new(self.raw);
        (0..self.count).map_while(move |_| reader.string().ok())
    }

    /// The encoded strings, without the count.
    pub fn raw(self) -> &'a [u8] {
        self.raw
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_of_strings_stay_in_place() {
        let mut bytes = Vec::new();
        crate::jute::put_strings(&mut bytes, ["/a", "", "/c"].into_iter());
        let mut reader = Reader::new(&bytes);
        let strings = reader.strings().unwrap();
        assert!(reader.is_done());
        assert_eq!(strings.iter().collect::<Vec<_>>(), ["/a", "", "/c"]);
        assert!(Reader::new(&[0xff; 4]).strings().unwrap().is_empty());
        for cut in 0..bytes.len() {
            assert!(Reader::new(&bytes[..cut]).strings().is_err());
        }
    }
}

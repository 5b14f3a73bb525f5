//! The size limit of each kind of file, and reads that stop at it.

use std::io::{self, Read};

use super::Text;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// A kind of file that users write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// zoo.cfg, a dynamic configuration file, or other Java properties.
    ZooCfg,
    MyId,
    Jaas,
    /// PEM, JKS or PKCS12.
    KeyStore,
    /// A secret or password.
    Secret,
    Inventory,
    /// Any other text, such as a template, java.env or a unit file.
    Other,
}

impl Kind {
    fn limit(self) -> (usize, &'static str) {
        match self {
            Kind::ZooCfg => (4 * MIB, "a configuration file"),
            Kind::MyId => (64 * KIB, "a myid file"),
            Kind::Jaas => (4 * MIB, "a JAAS file"),
            Kind::KeyStore => (16 * MIB, "a key or certificate file"),
            Kind::Secret => (64 * KIB, "a secret or password file"),
            Kind::Inventory => (4 * MIB, "an inventory"),
            Kind::Other => (16 * MIB, "a text file"),
        }
    }

    /// Size of the largest file of this kind that is read.
    pub fn max_bytes(self) -> usize {
        self.limit().0
    }

    /// Reads `source` to its end. Past the limit it stops with [`io::ErrorKind::FileTooLarge`].
    pub fn read_bytes(self, source: impl Read) -> io::Result<Vec<u8>> {
        let (max, name) = self.limit();
        let mut bytes = Vec::new();
        source.take(max as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() <= max {
            return Ok(bytes);
        }
        let size = if max < MIB { format!("{} KiB", max / KIB) } else { format!("{} MiB", max / MIB) };
        let message = format!("is larger than {size}, the limit for {name}; check that it is the right file");
        Err(io::Error::new(io::ErrorKind::FileTooLarge, message))
    }

    /// Reads and decodes `source`: `File::open(path).and_then(|file| Kind::Inventory.read(file))`.
    pub fn read(self, source: impl Read) -> io::Result<Text> {
        Text::decode(&self.read_bytes(source)?)
    }
}

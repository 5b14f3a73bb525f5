//! Opens PKCS #8 keys that have a password: PBES2, and the older schemes that Java reads (PBES1, and those of PKCS #12).

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt as _, InnerIvInit as _, KeyInit, StreamCipher as _};
use des::{Des, TdesEde2, TdesEde3};
use md5::Md5;
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::pkcs5::pbes2::Kdf;
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use rc2::Rc2;
use rc4::Rc4;
use rustls::pki_types::PrivateKeyDer;
use sha1::{Digest, Sha1};

use super::der::{self, Element, INTEGER, OCTETS, OID};

/// Most iterations of a key derivation, as in Java. A file that asks for more is refused, since it would hold up the start.
const ITERATIONS_MAX: u32 = 5_000_000;
/// Most bytes that scrypt may pass through; OpenSSL's default is 16 MiB.
const SCRYPT_BYTES_MAX: u64 = 256 << 20;
/// 1.2.840.113549.1, under which all schemes are.
const PKCS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01];

pub(super) const WRONG_PASSWORD: &str = "the password does not open the private key";
const CORRUPT: &str = "the private key is corrupt, or of an unknown kind";
const UNKNOWN_SCHEME: &str = "the private key is encrypted with a scheme that zkctl does not support; convert it with `openssl pkcs8 \
    -topk8 -v2 aes-256-cbc -in OLD -out NEW`";
const TOO_COSTLY: &str = "the private key takes too long to decrypt; encrypt it again with `openssl pkcs8 -topk8 -in OLD -out NEW`";

/// The key in a PEM section. The content decides whether it is encrypted, as labels are often wrong.
pub(super) fn open(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, &'static str> {
    if let Ok(key) = PrivateKeyDer::try_from(der) {
        return Ok(key.clone_key());
    }
    let Some(&[algorithm, data]) = der::sequence(der).as_deref() else { return Err(CORRUPT) };
    let Some(&[scheme, parameters]) = der::sequence(algorithm.whole).as_deref() else { return Err(CORRUPT) };
    let plain = match scheme.of(OID).and_then(|oid| oid.strip_prefix(PKCS)).ok_or(UNKNOWN_SCHEME)? {
        [5, 13] => pbes2(der, password)?,
        scheme => {
            let (salt, iterations) = salt_and_iterations(parameters).ok_or(CORRUPT)?;
            if iterations > ITERATIONS_MAX {
                return Err(TOO_COSTLY);
            }
            Legacy { password, salt, iterations, data: data.of(OCTETS).ok_or(CORRUPT)? }.decrypt(scheme)?
        }
    };
    // The padding is right by chance for one wrong password in 256, and RC4 has none.
    let key = plain.filter(|plain| der::sequence(plain).is_some()).and_then(|plain| plain.try_into().ok());
    key.ok_or(if password.is_empty() {
        "the private key is encrypted, but no password is set"
    } else {
        WRONG_PASSWORD
    })
}

/// `None` if the password is wrong.
fn pbes2(der: &[u8], password: &str) -> Result<Option<Vec<u8>>, &'static str> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).or(Err(UNKNOWN_SCHEME))?;
    let is_affordable = match encrypted.encryption_algorithm.pbes2().map(|parameters| &parameters.kdf) {
        Some(Kdf::Pbkdf2(kdf)) => kdf.iteration_count <= ITERATIONS_MAX,
        Some(Kdf::Scrypt(kdf)) => {
            let each = 128 * u64::from(kdf.block_size) * u64::from(kdf.parallelization);
            kdf.cost_parameter.saturating_mul(each) <= SCRYPT_BYTES_MAX
        }
        _ => return Err(UNKNOWN_SCHEME),
    };
    if !is_affordable {
        return Err(TOO_COSTLY);
    }
    Ok(encrypted.decrypt(password).ok().map(|key| key.as_bytes().to_vec()))
}

fn salt_and_iterations(parameters: Element<'_>) -> Option<(&[u8], u32)> {
    let [salt, count] = der::sequence(parameters.whole)?[..] else { return None };
    let count = count.of(INTEGER)?.iter().fold(0u32, |n, byte| n.saturating_mul(256) | u32::from(*byte));
    (count > 0).then_some((salt.of(OCTETS).filter(|salt| !salt.is_empty())?, count))
}

/// A key under one of the schemes before PBES2. The methods give `None` if the password is wrong.
struct Legacy<'a> {
    password: &'a str,
    salt: &'a [u8],
    iterations: u32,
    data: &'a [u8],
}

impl Legacy<'_> {
    /// `scheme` is the end of the OID, after [`PKCS`].
    fn decrypt(&self, scheme: &[u8]) -> Result<Option<Vec<u8>>, &'static str> {
        Ok(match scheme {
            [5, 3] => self.pbes1::<Md5, Des>(),
            [5, 6] => self.pbes1::<Md5, Rc2>(),
            [5, 10] => self.pbes1::<Sha1, Des>(),
            [5, 11] => self.pbes1::<Sha1, Rc2>(),
            [12, 1, 1] => self.pkcs12_rc4(16),
            [12, 1, 2] => self.pkcs12_rc4(5),
            [12, 1, 3] => self.pkcs12::<TdesEde3>(24),
            [12, 1, 4] => self.pkcs12::<TdesEde2>(16),
            [12, 1, 5] => self.pkcs12::<Rc2>(16),
            [12, 1, 6] => self.pkcs12::<Rc2>(5),
            _ => return Err(UNKNOWN_SCHEME),
        })
    }

    /// RFC 8018, section 6.1.
    fn pbes1<D: Digest, C: BlockCipherDecrypt + KeyInit>(&self) -> Option<Vec<u8>> {
        let first = D::new().chain_update(self.password).chain_update(self.salt).finalize();
        let derived = (1..self.iterations).fold(first, |sum, _| D::digest(sum));
        self.cbc::<C>(&derived[..8], &derived[8..16])
    }

    /// RFC 7292, appendix C.
    fn pkcs12<C: BlockCipherDecrypt + KeyInit>(&self, key_len: usize) -> Option<Vec<u8>> {
        self.cbc::<C>(
            &self.derive(Pkcs12KeyType::EncryptionKey, key_len)?,
            &self.derive(Pkcs12KeyType::Iv, 8)?,
        )
    }

    fn pkcs12_rc4(&self, key_len: usize) -> Option<Vec<u8>> {
        let mut plain = self.data.to_vec();
        Rc4::new_from_slice(&self.derive(Pkcs12KeyType::EncryptionKey, key_len)?)
            .ok()?
            .apply_keystream(&mut plain);
        Some(plain)
    }

    fn derive(&self, purpose: Pkcs12KeyType, len: usize) -> Option<Vec<u8>> {
        derive_key_utf8::<Sha1>(self.password, self.salt, purpose, self.iterations.try_into().ok()?, len).ok()
    }

    fn cbc<C: BlockCipherDecrypt + KeyInit>(&self, key: &[u8], iv: &[u8]) -> Option<Vec<u8>> {
        let cipher = cbc::Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, iv).ok()?;
        cipher.decrypt_padded_vec::<Pkcs7>(self.data).ok()
    }
}

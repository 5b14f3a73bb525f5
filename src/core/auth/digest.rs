//! Ids of the scheme `digest`: a user's name and a hash of its password.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest, Sha1};
use zkctl_proto::config::DigestAlgorithm;

fn hash(algorithm: DigestAlgorithm, text: &str) -> Vec<u8> {
    match algorithm {
        DigestAlgorithm::Md2 => md2::Md2::digest(text).to_vec(),
        DigestAlgorithm::Md5 => md5::Md5::digest(text).to_vec(),
        DigestAlgorithm::Sha1 => Sha1::digest(text).to_vec(),
        DigestAlgorithm::Sha224 => sha2::Sha224::digest(text).to_vec(),
        DigestAlgorithm::Sha256 => sha2::Sha256::digest(text).to_vec(),
        DigestAlgorithm::Sha384 => sha2::Sha384::digest(text).to_vec(),
        DigestAlgorithm::Sha512 => sha2::Sha512::digest(text).to_vec(),
        DigestAlgorithm::Sha512_224 => sha2::Sha512_224::digest(text).to_vec(),
        DigestAlgorithm::Sha512_256 => sha2::Sha512_256::digest(text).to_vec(),
        DigestAlgorithm::Sha3_224 => sha3::Sha3_224::digest(text).to_vec(),
        DigestAlgorithm::Sha3_256 => sha3::Sha3_256::digest(text).to_vec(),
        DigestAlgorithm::Sha3_384 => sha3::Sha3_384::digest(text).to_vec(),
        DigestAlgorithm::Sha3_512 => sha3::Sha3_512::digest(text).to_vec(),
    }
}

/// The id of a `digest` identity: `user:base64(hash(user:password))` from `user:password`.
pub(super) fn id(algorithm: DigestAlgorithm, user_and_password: &str) -> String {
    let user = user_and_password.split(':').next().unwrap_or_default();
    format!("{user}:{}", STANDARD.encode(hash(algorithm, user_and_password)))
}

/// Whether the id has two parts as Java's `split(":")` counts them: empty parts at the end do not count.
pub(super) fn is_valid(id: &[u8]) -> bool {
    let end = id.iter().rposition(|&b| b != b':').map_or(0, |at| at + 1);
    id[..end].iter().filter(|&&b| b == b':').count() == 1
}

#[cfg(test)]
mod tests {
    use super::{hash, id, is_valid};
    use zkctl_proto::config::DigestAlgorithm::*;

    /// The expected hashes were printed by OpenJDK 17.
    #[test]
    fn every_algorithm_gives_what_java_gives() {
        for (algorithm, expected) in [
            (Md2, "16cdf613870bae0168a4a965a2866302"),
            (Md5, "cb385c1a279701ed8d056874667c5ade"),
            (Sha1, "0ff22720749bef21046eb5b3f1bf65ef54636495"),
            (Sha224, "a29c21dc553fd1652933ef0900e4bdf1bb10142fbcdb792fe37f2622"),
            (Sha256, "c23c92c3183ceb45004c5b5c8ae675969ceb087acf7a8bfa48fbbf643e7aba28"),
            (
                Sha384,
                "140ff64a0a1e740db536719c525e42d4706c330ba26c03d7940abf16a5d3b9440f131509831a5ff2059e0f878eba98cf",
            ),
            (
                Sha512,
                "70c006935dc508cb4991a5502261842a18eaa0610b0a256361d221883f2cb41d459c8a5d19e16f2b000787999fe2d518981476658f75f357594d710732591586",
            ),
            (Sha512_224, "25ba1bf23d9cf6d8a402e2eeab170826bdd31b8692e9f7042d9b221f"),
            (Sha512_256, "195e94e386b953b497805652f46916826c2adbe8a6eb8c069585e308789ade6a"),
            (Sha3_224, "efbe17e8dcf57770543baada5459dd7e3a0c17a7b52c7ae71d5bf920"),
            (Sha3_256, "711cbf28f62e0e95bf76db1ea67893329ba2baea675a0754f6dc65b487efde10"),
            (
                Sha3_384,
                "6b779fab3f458fea911e024ca4e3c0ceaa4c3fcebf68f2a8c3065f4ac9bf80cfaa05ff3b66679062db9e2ece773fc470",
            ),
            (
                Sha3_512,
                "01d4d23ed2580b56c4a35674506e73d555e4c360045117848c5d115748daa7a54a703bdaf193c43bf5b1acecbcf3c6a57e2272339726e412a1ac8e17fd815c4e",
            ),
        ] {
            let hash = hex::encode(hash(algorithm, "super:test"));
            assert_eq!(hash, expected, "{algorithm:?}");
        }
    }

    #[test]
    fn ids_are_the_originals() {
        // From the administrator's guide.
        assert_eq!(id(Sha1, "super:test"), "super:D/InIHSb7yEEbrWz8b9l71RjZJU=");
        assert_eq!(id(Sha1, "user"), "user:Et6pb+wgWTVmq3VpLJlJWWgzrck=");
    }

    #[test]
    fn ids_have_two_parts() {
        for (id, valid) in [("a:b", true), ("a:", false), (":b", true), ("a:b:", true), ("a:b:c", false)] {
            assert_eq!(is_valid(id.as_bytes()), valid, "{id}");
        }
    }
}

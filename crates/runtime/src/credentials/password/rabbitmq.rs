//! RabbitMQ's password hashes. Each is stored as a prefix, and the base64 of its salt and digest.

use std::num::NonZeroU32;

use ring::pbkdf2;
use sha2::{Digest, Sha256, Sha512};
use subtle::ConstantTimeEq;
use tanda_wire::base64;

/// One of RabbitMQ's hashing algorithms.
pub(super) struct Scheme {
    pub(super) algorithm: &'static str,
    prefix: &'static str,
    salt_bytes: usize,
    digest_bytes: usize,
    is_right: fn(Salted<'_>, &[u8]) -> bool,
}

#[derive(Clone, Copy)]
struct Salted<'a> {
    salt: &'a [u8],
    digest: &'a [u8],
}

/// Their hashes differ in length.
pub(super) static SCHEMES: [Scheme; 3] = [
    Scheme {
        algorithm: super::DEFAULT_ALGORITHM,
        prefix: "rabbit-sha256:",
        salt_bytes: 4,
        digest_bytes: 32,
        is_right: verify_digest::<Sha256>,
    },
    Scheme {
        algorithm: "rabbit_password_hashing_sha512",
        prefix: "rabbit-sha512:",
        salt_bytes: 4,
        digest_bytes: 64,
        is_right: verify_digest::<Sha512>,
    },
    Scheme {
        algorithm: "rabbit_password_hashing_pbkdf2_sha256",
        prefix: "rabbit-pbkdf2-sha256:",
        salt_bytes: 16,
        digest_bytes: 32,
        is_right: verify_pbkdf2,
    },
];

impl Scheme {
    /// Splits a stored hash into its scheme and its base64. `None` if it is not RabbitMQ's.
    pub(super) fn of_stored(stored: &str) -> Option<(&'static Self, &str)> {
        (SCHEMES.iter()).find_map(|it| Some((it, stored.strip_prefix(it.prefix)?)))
    }

    /// The stored form of a hash. The error does not quote it.
    pub(super) fn import(&self, text: &str) -> Result<String, String> {
        match self.decode(text) {
            Some(_) => Ok(format!("{}{text}", self.prefix)),
            None => Err(format!(
                "password_hash is not the base64 of {} bytes, as {} requires",
                self.salt_bytes + self.digest_bytes,
                self.algorithm
            )),
        }
    }

    pub(super) fn verify(&self, text: &str, password: &[u8]) -> bool {
        self.decode(text).is_some_and(|bytes| {
            let (salt, digest) = bytes.split_at(self.salt_bytes);
            (self.is_right)(Salted { salt, digest }, password)
        })
    }

    /// The length is exact, because the cost of PBKDF2 grows with that of the digest.
    pub(super) fn decode(&self, text: &str) -> Option<Vec<u8>> {
        let bytes = base64::decode_leniently(text)?;
        (bytes.len() == self.salt_bytes + self.digest_bytes).then_some(bytes)
    }
}

fn verify_digest<D: Digest>(hash: Salted<'_>, password: &[u8]) -> bool {
    let found = D::new().chain_update(hash.salt).chain_update(password);
    found.finalize().as_slice().ct_eq(hash.digest).into()
}

fn verify_pbkdf2(Salted { salt, digest }: Salted<'_>, password: &[u8]) -> bool {
    /// The algorithm's name implies this number, so no hash can demand more.
    const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).unwrap();
    pbkdf2::verify(
        pbkdf2::PBKDF2_HMAC_SHA256,
        ITERATIONS,
        salt,
        password,
        digest,
    )
    .is_ok()
}

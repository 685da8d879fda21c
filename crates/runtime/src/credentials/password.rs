//! Password hashing and verification.
//!
//! A stored hash is either an argon2id PHC string, optionally followed by `~` and a fingerprint of
//! the hash it replaced, or a RabbitMQ hash.

mod rabbitmq;

use std::alloc::System;

use argon2::{
    Algorithm, Argon2, Block, Params, Version,
    password_hash::phc::{Output, PasswordHash as Phc, Salt},
};
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use self::rabbitmq::{SCHEMES, Scheme};
use crate::host::random;

/// Maximum password length, which bounds the cost of a check.
pub const PASSWORD_BYTES_MAX: usize = 4096;

/// The algorithm of an imported hash that names none.
pub const DEFAULT_ALGORITHM: &str = "rabbit_password_hashing_sha256";

/// 19 MiB and two passes: the second of OWASP's equivalent settings (2026). A check takes about 25
/// ms on one core.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
const LANES: u32 = 1;

/// Blocks of 1 KiB. glibc unmaps an allocation above 32 MiB as soon as it is freed.
const MAPPED_BLOCKS: usize = 33 * 1024;

/// Cost limits for imported hashes, so that one login cannot exhaust the machine.
const MEMORY_KIB_MAX: u32 = 256 * 1024;
const PASSES_MAX: u32 = 16;
const LANES_MAX: u32 = 16;

/// A hash that matches no password and costs as much to check as a real one.
const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA\
                       $AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PasswordMatch {
    Wrong,
    Right,
    /// Correct, but the hash is outdated and should be upgraded.
    RightButOutdated,
}

/// The hashes that may run at once. They leave half of the cores for messaging, and take at most a
/// sixteenth of `memory.limit`, unless a single one is larger.
pub(crate) fn concurrency(cores: usize, memory_limit_bytes: u64) -> usize {
    let by_memory = match memory_limit_bytes {
        0 => u64::MAX,
        bytes => bytes / 16 / (u64::from(MEMORY_KIB) << 10),
    };
    let by_memory = usize::try_from(by_memory).unwrap_or(usize::MAX);
    (cores / 2).min(by_memory).max(1)
}

/// The number of usual hashes that take as much memory as the check of an imported one.
pub(crate) fn weight(stored: &str) -> u32 {
    let hash = stored.split_once('~').map_or(stored, |it| it.0);
    read_argon2(hash).map_or(1, |(_, params)| params.m_cost().div_ceil(MEMORY_KIB))
}

/// Hashes a password. `None` when it is too long.
pub(crate) fn hash(password: &[u8]) -> Option<String> {
    hash_with_salt(password, random::u128())
}

/// A salt that every node of a cluster derives alike, and that differs for each stored password.
pub(crate) fn shared_salt(cluster_id: u128, user: &str, previous_hash: &str) -> u128 {
    let digest = Sha256::digest(format!("{cluster_id}\0{user}\0{previous_hash}"));
    digest
        .iter()
        .fold(0, |salt, byte| salt << 8 | u128::from(*byte))
}

pub(crate) fn hash_with_salt(password: &[u8], salt: u128) -> Option<String> {
    if password.len() > PASSWORD_BYTES_MAX {
        return None;
    }
    let salt = Salt::new(&salt.to_be_bytes()).ok()?;
    let params = Params::new(MEMORY_KIB, PASSES, LANES, None).ok()?;
    let mut phc = Phc {
        algorithm: Algorithm::Argon2id.ident(),
        version: Some(Version::V0x13.into()),
        params: (&params).try_into().ok()?,
        salt: Some(salt),
        hash: None,
    };
    phc.hash = Some(compute(&phc, params, password)?);
    Some(phc.to_string())
}

/// The argon2id hash of a password with the version and salt of `phc`.
fn compute(phc: &Phc, params: Params, password: &[u8]) -> Option<Output> {
    let version = phc.version.map(Version::try_from).transpose().ok()?;
    let salt = phc.salt?;
    let (blocks, len) = (params.block_count(), params.output_len());
    // The global allocator would keep these pages resident, and reuse them for long-lived data.
    let mut memory = Vec::with_capacity_in(blocks.max(MAPPED_BLOCKS), System);
    memory.resize(blocks, Block::new());
    let argon2 = Argon2::new(Algorithm::Argon2id, version.unwrap_or_default(), params);
    let mut output = vec![0; len.unwrap_or(Params::DEFAULT_OUTPUT_LEN)];
    argon2
        .hash_password_into_with_memory(password, &salt, &mut output, memory.as_mut_slice())
        .ok()?;
    Output::new(&output).ok()
}

/// Checks a password against a hash. Takes the same time if there is no hash.
pub(crate) fn verify(hash: Option<&str>, password: &[u8]) -> PasswordMatch {
    let Some(hash) = hash.filter(|_| password.len() <= PASSWORD_BYTES_MAX) else {
        // Run only for its timing.
        let _: PasswordMatch = verify_argon2(DUMMY_HASH, password);
        return PasswordMatch::Wrong;
    };
    let Some((scheme, text)) = Scheme::of_stored(hash) else {
        return verify_argon2(hash, password);
    };
    let is_right = scheme.verify(text, password);
    // Take as long as any other check, or timing would reveal which users have fast hashes.
    let unknown = verify_argon2(DUMMY_HASH, password);
    if is_right && unknown == PasswordMatch::Wrong {
        PasswordMatch::RightButOutdated
    } else {
        PasswordMatch::Wrong
    }
}

fn verify_argon2(stored: &str, password: &[u8]) -> PasswordMatch {
    let (hash, _) = split(stored);
    let Some((phc, params)) = read_argon2(hash) else {
        return PasswordMatch::Wrong;
    };
    // Outputs are compared in constant time.
    if compute(&phc, params.clone(), password).is_none_or(|found| phc.hash != Some(found)) {
        return PasswordMatch::Wrong;
    }
    let ours = (MEMORY_KIB, PASSES, LANES);
    if (params.m_cost(), params.t_cost(), params.p_cost()) == ours {
        PasswordMatch::Right
    } else {
        PasswordMatch::RightButOutdated
    }
}

/// Parses an argon2id hash that is within the cost limits.
fn read_argon2(hash: &str) -> Option<(Phc, Params)> {
    let phc = Phc::new(hash).ok()?;
    let params = Params::try_from(&phc).ok()?;
    let fits = params.m_cost() <= MEMORY_KIB_MAX
        && params.t_cost() <= PASSES_MAX
        && params.p_cost() <= LANES_MAX;
    let is_ours = phc.algorithm == Algorithm::Argon2id.ident();
    (fits && is_ours && phc.hash.is_some() && phc.salt.is_some()).then_some((phc, params))
}

/// The algorithm that an exported hash's form implies, or else the default.
pub(crate) fn detect_algorithm(hash: &str) -> &'static str {
    if hash.starts_with("$argon2id$") {
        return "argon2id";
    }
    let scheme = SCHEMES.iter().find(|it| it.decode(hash).is_some());
    scheme.map_or(DEFAULT_ALGORITHM, |it| it.algorithm)
}

/// Imports a RabbitMQ hash, given its algorithm's name, or an exported argon2id hash.
///
/// # Errors
/// Describes the problem without quoting the hash.
pub fn import(algorithm: &str, hash: &str) -> Result<String, String> {
    if let Some(scheme) = SCHEMES.iter().find(|it| it.algorithm == algorithm) {
        return scheme.import(hash);
    }
    match algorithm {
        "argon2id" if read_argon2(hash).is_some() => Ok(hash.to_owned()),
        "argon2id" => Err(format!(
            "password_hash is not an argon2id PHC string with at most {MEMORY_KIB_MAX} KiB, \
             {PASSES_MAX} passes and {LANES_MAX} lanes"
        )),
        other => Err(format!(
            "hashing_algorithm {other:?} is not supported; set a new password, or use {} or \
             argon2id",
            SCHEMES.each_ref().map(|it| it.algorithm).join(", ")
        )),
    }
}

/// Splits a stored hash into the algorithm name and hash that [`import`] takes.
pub fn export(hash: &str) -> (&'static str, &str) {
    if let Some((scheme, text)) = Scheme::of_stored(hash) {
        return (scheme.algorithm, text);
    }
    let (hash, _) = split(hash);
    ("argon2id", hash)
}

/// Replaces an outdated hash. The new hash keeps a 32-bit fingerprint of the old one, so that
/// importing the old one again changes nothing. Without the old salt, the fingerprint reveals
/// nothing about the password.
pub(crate) fn upgrade_hash(password: &[u8], old: &str) -> Option<String> {
    let hash = hash(password)?;
    Some(format!("{hash}~{}", mark(old)))
}

/// Whether `stored` is `other`, or an upgrade of it.
pub(crate) fn is_rehash_of(stored: &str, other: &str) -> bool {
    stored == other || split(stored).1.is_some_and(|marked| marked == mark(other))
}

fn mark(hash: &str) -> String {
    let digest = Sha256::digest(hash.as_bytes());
    HEXLOWER.encode(digest.get(..4).unwrap_or_default())
}

/// Splits a stored hash from the fingerprint of its predecessor.
fn split(stored: &str) -> (&str, Option<&str>) {
    match stored.split_once('~') {
        Some((hash, mark)) => (hash, Some(mark)),
        None => (stored, None),
    }
}

#[cfg(test)]
mod tests {
    use argon2::{PasswordHasher, PasswordVerifier};
    use sha2::Sha512;
    use tanda_wire::base64;

    use super::*;

    #[test]
    fn hashes_agree_with_those_of_the_library() {
        let ours = hash(b"secret").unwrap();
        let verified = Argon2::default().verify_password(b"secret", &Phc::new(&ours).unwrap());
        assert_eq!(verified, Ok(()));
        for (version, lanes, len) in [(Version::V0x10, 1, 16), (Version::V0x13, 3, 64)] {
            let params = Params::new(50, 1, lanes, Some(len)).unwrap();
            let argon2 = Argon2::new(Algorithm::Argon2id, version, params);
            let theirs = argon2
                .hash_password_with_salt(b"secret", b"twelve bytes")
                .unwrap()
                .to_string();
            assert_eq!(
                verify(Some(&theirs), b"secret"),
                PasswordMatch::RightButOutdated
            );
            assert_eq!(verify(Some(&theirs), b"Secret"), PasswordMatch::Wrong);
        }
    }

    /// From RabbitMQ's documentation: `test12`, with the salt 908D C60A.
    const TEST12: &str = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";

    #[test]
    fn a_password_is_right_by_its_own_hash_only() {
        let first = hash(b"secret").unwrap();
        assert!(
            first.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"),
            "{first}"
        );
        assert_ne!(first, hash(b"secret").unwrap());
        assert_eq!(verify(Some(&first), b"secret"), PasswordMatch::Right);
        assert_eq!(verify(Some(&first), b"Secret"), PasswordMatch::Wrong);
        assert_eq!(verify(None, b"secret"), PasswordMatch::Wrong);
        assert_eq!(verify(Some("nonsense"), b"secret"), PasswordMatch::Wrong);
        assert_eq!(hash(&[b'x'; PASSWORD_BYTES_MAX + 1]), None);
    }

    #[test]
    fn the_dummy_hash_is_valid() {
        assert!(read_argon2(DUMMY_HASH).is_some());
    }

    #[test]
    fn rabbitmq_hashes_verify_and_count_as_outdated() {
        let stored = import("rabbit_password_hashing_sha256", TEST12).unwrap();
        assert_eq!(
            verify(Some(&stored), b"test12"),
            PasswordMatch::RightButOutdated
        );
        assert_eq!(verify(Some(&stored), b"test13"), PasswordMatch::Wrong);
        assert_eq!(export(&stored), ("rabbit_password_hashing_sha256", TEST12));
        // The new hash recognizes the old one.
        let upgraded = upgrade_hash(b"test12", &stored).unwrap();
        assert_eq!(verify(Some(&upgraded), b"test12"), PasswordMatch::Right);
        assert!(is_rehash_of(&upgraded, &stored) && is_rehash_of(&stored, &stored));
        assert!(!is_rehash_of(&upgraded, &stored[1..]) && !is_rehash_of(&stored, &upgraded));
        let (algorithm, exported) = export(&upgraded);
        assert_eq!(algorithm, "argon2id");
        assert!(import(algorithm, exported).is_ok());
        let salted = [&[1, 2, 3, 4], &Sha512::digest(b"\x01\x02\x03\x04pw")[..]].concat();
        let mut text = Vec::new();
        base64::encode(&mut text, &salted);
        let text = String::from_utf8(text).unwrap();
        let stored = import("rabbit_password_hashing_sha512", &text).unwrap();
        assert_eq!(
            verify(Some(&stored), b"pw"),
            PasswordMatch::RightButOutdated
        );
        assert_eq!(verify(Some(&stored), b""), PasswordMatch::Wrong);
        assert_eq!(detect_algorithm(&text), "rabbit_password_hashing_sha512");
    }

    const PBKDF2: &str = "rabbit_password_hashing_pbkdf2_sha256";

    /// From Python's hashlib: `test12`, with the bytes 0 to 15 as the salt.
    const PBKDF2_TEST12: &str = "AAECAwQFBgcICQoLDA0ODxTE56M7zvew00TL+bw4s8IOKMvxCdIIyAfZyi6eagjm";

    #[test]
    fn a_pbkdf2_hash_verifies_and_is_exported_unchanged() {
        let stored = import(PBKDF2, PBKDF2_TEST12).unwrap();
        assert_eq!(stored, format!("rabbit-pbkdf2-sha256:{PBKDF2_TEST12}"));
        assert_eq!(
            verify(Some(&stored), b"test12"),
            PasswordMatch::RightButOutdated
        );
        assert_eq!(verify(Some(&stored), b"test13"), PasswordMatch::Wrong);
        assert_eq!(export(&stored), (PBKDF2, PBKDF2_TEST12));
        assert_eq!(detect_algorithm(PBKDF2_TEST12), PBKDF2);
    }

    #[test]
    fn a_stored_hash_of_another_length_or_algorithm_matches_no_password() {
        // The first two are a shorter output of PBKDF2 for the same password, and only the salt.
        for stored in [
            format!("rabbit-pbkdf2-sha256:{}", &PBKDF2_TEST12[..24]),
            format!("rabbit-pbkdf2-sha256:{}A==", &PBKDF2_TEST12[..21]),
            format!("rabbit-later:{TEST12}"),
        ] {
            assert_eq!(verify(Some(&stored), b"test12"), PasswordMatch::Wrong);
        }
    }

    #[test]
    fn invalid_hashes_are_rejected_without_being_quoted() {
        for (algorithm, hash) in [
            ("rabbit_password_hashing_md5", TEST12),
            ("rabbit_password_hashing_sha512", TEST12),
            ("rabbit_password_hashing_sha256", "kI3GCqW5"),
            ("rabbit_password_hashing_sha256", "!!"),
            (PBKDF2, TEST12),
            (PBKDF2, &PBKDF2_TEST12.repeat(2)),
            ("argon2id", TEST12),
            (
                "argon2id",
                "$argon2i$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAA",
            ),
            (
                "argon2id",
                "$argon2id$v=19$m=4194304,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAA",
            ),
        ] {
            let error = import(algorithm, hash).unwrap_err();
            assert!(!error.contains(hash), "{error}");
        }
        let ours = hash(b"x").unwrap();
        assert_eq!(import("argon2id", &ours).as_deref(), Ok(ours.as_str()));
        let cheap = "$argon2id$v=19$m=8,t=1,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAA";
        assert!(import("argon2id", cheap).is_ok());
    }

    #[test]
    fn concurrent_hashes_stay_within_a_part_of_the_memory_on_any_number_of_cores() {
        for (cores, limit_mib, hashes) in [(1, 0, 1), (128, 0, 64), (128, 614, 2), (128, 48, 1)] {
            assert_eq!(concurrency(cores, limit_mib << 20), hashes);
        }
        let costly = DUMMY_HASH.replace("m=19456", "m=262144");
        assert_eq!([DUMMY_HASH, &costly, "other"].map(weight), [1, 14, 1]);
    }
}

//! Randomness from the OS.

use ring::rand::{SecureRandom, SystemRandom};
use tanda_session::secret::Entropy;

/// Entropy for secrets, from the OS only, with no fallback.
#[derive(Debug)]
pub(crate) struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn draw(&self) -> Option<[u8; 32]> {
        let mut bits = [0; 32];
        SystemRandom::new().fill(&mut bits).ok()?;
        Some(bits)
    }
}

/// 256 random bits for a secret; `None` if the OS provides none.
pub fn secret() -> Option<[u8; 32]> {
    SystemEntropy.draw()
}

pub(crate) fn u128() -> u128 {
    u128::from_ne_bytes(bytes())
}

/// A seed for the generator of a deterministic crate.
pub fn seed() -> [u64; 4] {
    [0; 4].map(|_: u64| u64::from_ne_bytes(bytes()))
}

fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // These values are not secrets, so the hasher's keys are good enough as a fallback.
    if SystemRandom::new().fill(&mut bytes).is_err() {
        for chunk in bytes.chunks_mut(8) {
            use std::hash::{BuildHasher, Hasher, RandomState};
            let word = RandomState::new().build_hasher().finish().to_ne_bytes();
            for (byte, drawn) in chunk.iter_mut().zip(word) {
                *byte = drawn;
            }
        }
    }
    bytes
}

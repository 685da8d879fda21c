//! API key secrets: generated from supplied entropy, shown once and never stored.

use core::fmt;

use tanda_model::ApiKeyHash;

/// The prefix of every secret, so that secret scanners can find leaked keys.
pub const SECRET_PREFIX: &str = "tanda_";

/// Whether a secret has the form of an API key's. It is then checked even with authentication off,
/// so that a key's grants, virtual host and revocation always apply.
pub(crate) fn is_api_key(secret: &str) -> bool {
    secret.starts_with(SECRET_PREFIX)
}

/// Digits of 256 bits in base 62.
const DIGITS: usize = 43;
const ALPHABET: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// A source of random bytes.
pub trait Entropy: fmt::Debug + Send + Sync {
    /// 256 unpredictable bits; `None` if the source fails.
    fn draw(&self) -> Option<[u8; 32]>;
}

/// An API key secret. `Debug` output redacts it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Encodes 256 random bits as the prefix and 43 alphanumeric characters.
    #[must_use]
    pub fn of(mut bits: [u8; 32]) -> Self {
        let mut digits = [b'0'; DIGITS];
        for digit in digits.iter_mut().rev() {
            // Long division by 62, most significant byte first.
            let mut rest = 0_u32;
            for byte in &mut bits {
                let value = rest << 8 | u32::from(*byte);
                *byte = u8::try_from(value / 62).unwrap_or(u8::MAX);
                rest = value % 62;
            }
            *digit = ALPHABET.get(rest as usize).copied().unwrap_or(b'0');
        }
        let digits = digits.iter().copied().map(char::from);
        Self(SECRET_PREFIX.chars().chain(digits).collect())
    }

    /// The hash that the broker stores.
    #[must_use]
    pub fn hash(&self) -> ApiKeyHash {
        ApiKeyHash::of(self.0.as_bytes())
    }

    /// The secret text. Show it only to the client that created the key.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_its_bits_in_base_62() {
        let text = |bits| Secret::of(bits).reveal().to_owned();
        assert_eq!(text([0; 32]), format!("tanda_{}", "0".repeat(43)));
        let mut bits = [0; 32];
        bits[31] = 61;
        assert!(text(bits).ends_with("00z"));
        bits[31] = 62;
        assert!(text(bits).ends_with("010"));
        // Computed with Python: 2**256 - 1 in base 62.
        let most = "tanda_yhjskwdA6OZ1AL1YmHWZWm8LLG7HjnuCA2j5rOw8Xp1";
        assert_eq!(text([0xff; 32]), most);
    }

    #[test]
    fn debug_output_redacts_the_secret() {
        let secret = Secret::of([7; 32]);
        assert_eq!(format!("{secret:?}"), "Secret(..)");
        assert_eq!(secret.hash(), ApiKeyHash::of(secret.reveal().as_bytes()));
    }
}

//! The refresh token of a session of the web UI, and its encrypted form.

use data_encoding::BASE64;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::host::random;

/// A session with its refresh token must fit into a call to another node.
const BYTES_MAX: usize = 8 << 10;

/// A provider's refresh token. It has no `Debug`, so that no log line can contain it.
#[derive(Serialize, Deserialize)]
pub struct RefreshToken {
    pub(super) secret: String,
    /// The scopes that the provider reported at the login.
    pub(super) scope: Option<String>,
}

/// A refresh token that only a request with the session's cookie can decrypt. Nodes store and
/// exchange only this form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SealedRefreshToken {
    nonce: [u8; NONCE_LEN],
    ciphertext: String,
}

impl RefreshToken {
    /// Encrypts the token. `None` if it is too long.
    pub fn seal(self, cookie: &str) -> Option<SealedRefreshToken> {
        let mut bytes = serde_json::to_vec(&self).ok()?;
        if bytes.len() > BYTES_MAX {
            tracing::warn!(
                bytes = bytes.len(),
                bytes_max = BYTES_MAX,
                "the provider's refresh token is too long, so the session cannot use it"
            );
            return None;
        }
        let nonce = *random::secret()?.first_chunk()?;
        key(cookie)?
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::empty(),
                &mut bytes,
            )
            .ok()?;
        let ciphertext = BASE64.encode(&bytes);
        Some(SealedRefreshToken { nonce, ciphertext })
    }
}

impl SealedRefreshToken {
    /// `None` for another session's cookie.
    pub fn open(&self, cookie: &str) -> Option<RefreshToken> {
        let mut bytes = BASE64.decode(self.ciphertext.as_bytes()).ok()?;
        let nonce = Nonce::assume_unique_for_key(self.nonce);
        let opened = key(cookie)?.open_in_place(nonce, Aad::empty(), &mut bytes);
        serde_json::from_slice(opened.ok()?).ok()
    }
}

/// The prefix keeps the key from being the hash by which nodes know the session.
fn key(cookie: &str) -> Option<LessSafeKey> {
    let bytes = Sha256::digest(format!("refresh {cookie}"));
    let key = UnboundKey::new(&CHACHA20_POLY1305, &bytes).ok()?;
    Some(LessSafeKey::new(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sessions_cookie_opens_a_refresh_token_of_limited_length() {
        let seal = |bytes| {
            let (secret, scope) = ("r".repeat(bytes), None);
            RefreshToken { secret, scope }.seal("cookie")
        };
        let sealed = seal(3).unwrap();
        assert_eq!(sealed.open("cookie").unwrap().secret, "rrr");
        assert!(sealed.open("other").is_none());
        assert!(seal(BYTES_MAX).is_none());
    }
}

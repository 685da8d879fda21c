//! What a session needs to replace its access token.

use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tanda_runtime::login::oauth::{RefreshToken, SealedRefreshToken, Token};

/// The pause after an attempt that could not reach the provider.
const RETRY_MS: u64 = 1_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Refresh {
    /// `None` if the provider's last one was too long. The session then ends with its access token.
    pub(crate) token: Option<SealedRefreshToken>,
    /// When the next attempt may start, by the wall clock.
    pub(crate) due_at: Millis,
    pub(crate) version: Version,
}

/// Counts attempts. The failures on one node never outrank a success on another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) successes: u64,
    pub(crate) failures: u64,
}

impl Refresh {
    pub(crate) fn new(token: SealedRefreshToken, access: &Token, now: Millis) -> Self {
        Self {
            token: Some(token),
            due_at: due_at(access, now),
            version: Version::default(),
        }
    }

    /// The provider has issued tokens. Without a new refresh token, the old one stays valid.
    pub(crate) fn on_issued(&mut self, rotated: Option<RefreshToken>, cookie: &str) {
        self.version.successes += 1;
        if let Some(token) = rotated {
            self.token = token.seal(cookie);
        }
    }

    pub(crate) fn on_verified(&mut self, access: &Token, now: Millis) {
        self.due_at = due_at(access, now);
    }

    pub(crate) fn on_failed(&mut self, now: Millis) {
        self.version.failures += 1;
        self.due_at = now.after_ms(RETRY_MS);
    }
}

/// The second half of a token's lifetime covers a short outage of the provider.
fn due_at(access: &Token, now: Millis) -> Millis {
    now.after_ms(now.until(access.expires_at()) / 2)
}

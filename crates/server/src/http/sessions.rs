//! The table of browser sessions. It is kept in memory, so a restart ends all sessions.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use sha2::{Digest, Sha256};
use tanda_engine::Millis;

use super::principal::Principal;

pub(super) const LIFETIME_SECONDS: u64 = 12 * 60 * 60;
const SESSIONS_MAX: usize = 4_096;
/// Keeps one account from evicting the sessions of the others.
const PER_ACCOUNT_MAX: usize = 32;

/// Sessions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<VecDeque<Session>>);

#[derive(Debug)]
struct Session {
    /// Hashed, so that the time of a comparison reveals nothing about the token.
    token_hash: [u8; 32],
    expires_at: Millis,
    login: Login,
}

#[derive(Clone, Debug)]
pub(super) struct Login {
    /// As it was at the login.
    pub(super) principal: Principal,
    /// Whether the client was on this machine, which some users are restricted to.
    pub(super) is_loopback: bool,
}

impl Sessions {
    /// Adds a session, and evicts the oldest one if a limit is reached.
    pub(super) fn insert(&self, token: &str, login: Login, now: Millis) {
        let mut sessions = self.lock();
        sessions.retain(|it| it.expires_at > now);
        let is_own = |it: &Session| it.login.principal.is_same_account(&login.principal);
        if sessions.iter().filter(|it| is_own(it)).count() >= PER_ACCOUNT_MAX
            && let Some(oldest) = sessions.iter().position(is_own)
        {
            sessions.remove(oldest);
        }
        if sessions.len() >= SESSIONS_MAX {
            sessions.pop_front();
        }
        sessions.push_back(Session {
            token_hash: hash(token),
            expires_at: now.after_ms(LIFETIME_SECONDS * 1000),
            login,
        });
    }

    pub(super) fn find(&self, token: &str, now: Millis) -> Option<Login> {
        let token_hash = hash(token);
        let sessions = self.lock();
        let session = sessions.iter().find(|it| it.token_hash == token_hash)?;
        (session.expires_at > now).then(|| session.login.clone())
    }

    pub(super) fn remove(&self, token: &str) {
        let token_hash = hash(token);
        self.lock().retain(|it| it.token_hash != token_hash);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Session>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

#[cfg(test)]
mod tests {
    use tanda_engine::Caller;

    use super::*;

    fn login() -> Login {
        Login {
            principal: Principal::Caller(Caller::Anyone, "/".into()),
            is_loopback: true,
        }
    }

    #[test]
    fn a_session_expires() {
        let sessions = Sessions::default();
        sessions.insert("token", login(), Millis(0));
        let end = LIFETIME_SECONDS * 1000;
        assert!(sessions.find("token", Millis(end - 1)).is_some());
        assert!(sessions.find("other", Millis(end - 1)).is_none());
        assert!(sessions.find("token", Millis(end)).is_none());
    }

    #[test]
    fn an_account_over_its_limit_loses_its_oldest_session() {
        let sessions = Sessions::default();
        for token in 0..=PER_ACCOUNT_MAX {
            sessions.insert(&token.to_string(), login(), Millis(0));
        }
        assert_eq!(sessions.lock().len(), PER_ACCOUNT_MAX);
        assert!(sessions.find("0", Millis(0)).is_none());
        assert!(sessions.find("1", Millis(0)).is_some());
    }
}

//! One node's table of browser sessions.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tokio::sync::Semaphore;

use crate::http::principal::credential::SessionCredential;

pub(crate) const LIFETIME_SECONDS: u64 = 12 * 60 * 60;
const SESSIONS_MAX: usize = 4_096;
/// Keeps one account from evicting the sessions of the others.
const PER_ACCOUNT_MAX: usize = 32;
/// Copies may expire this far apart. Otherwise rounding would shorten a session at each exchange.
const EXPIRY_TOLERANCE_MS: u64 = 1_000;

/// The time of a comparison of hashes reveals nothing about the token.
pub(crate) type TokenHash = [u8; 32];

/// Sessions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Table(Mutex<Vec<Session>>);

#[derive(Debug)]
struct Session {
    expires_at: Millis,
    record: Record,
}

/// A session as nodes exchange it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    token: TokenHash,
    /// A duration does not depend on the nodes' clocks agreeing.
    pub(crate) remaining_ms: u64,
    pub(crate) login: Login,
    /// An ended session keeps its place in the table, so that no outdated copy can restore it.
    pub(crate) is_ended: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) credential: SessionCredential,
    /// Whether the session is valid only for clients on the broker's machine.
    pub(crate) is_loopback_only: bool,
}

impl Record {
    pub(crate) const fn new(token: TokenHash, login: Login) -> Self {
        Self {
            token,
            remaining_ms: LIFETIME_SECONDS * 1000,
            login,
            is_ended: false,
        }
    }
}

impl Table {
    /// Adds or updates a session, and evicts the oldest one if a limit is exceeded.
    pub(crate) fn merge(&self, record: &Record, now: Millis) {
        let mut new = Session {
            expires_at: now.after_ms(record.remaining_ms.min(LIFETIME_SECONDS * 1000)),
            record: record.clone(),
        };
        let mut sessions = self.0.lock();
        sessions.retain(|it| it.expires_at > now);
        if let Some(index) = sessions
            .iter()
            .position(|it| it.record.token == record.token)
        {
            let known = sessions.remove(index);
            new.record.is_ended |= known.record.is_ended;
            if known.expires_at <= new.expires_at.after_ms(EXPIRY_TOLERANCE_MS) {
                new.expires_at = known.expires_at;
            }
        }
        let index = sessions.partition_point(|it| it.expires_at <= new.expires_at);
        sessions.insert(index, new);
        let account = &record.login.credential;
        let is_own = |it: &Session| it.record.login.credential.is_same_account(account);
        if sessions.iter().filter(|it| is_own(it)).count() > PER_ACCOUNT_MAX
            && let Some(oldest) = sessions.iter().position(is_own)
        {
            sessions.remove(oldest);
        }
        if sessions.len() > SESSIONS_MAX {
            sessions.remove(0);
        }
    }

    pub(crate) fn find(&self, token: TokenHash, now: Millis) -> Option<Record> {
        let sessions = self.0.lock();
        sessions.iter().find(|it| it.record.token == token)?.at(now)
    }

    pub(crate) fn records(&self, now: Millis) -> Vec<Record> {
        self.0.lock().iter().filter_map(|it| it.at(now)).collect()
    }

    pub(crate) fn remove(&self, token: TokenHash) {
        self.0.lock().retain(|it| it.record.token != token);
    }
}

impl Session {
    /// `None` once the session has expired.
    fn at(&self, now: Millis) -> Option<Record> {
        (self.expires_at > now).then(|| Record {
            remaining_ms: now.until(self.expires_at),
            ..self.record.clone()
        })
    }
}

/// Concurrent searches for tokens that this node does not know. They need no credentials.
const SEARCHES_MAX: usize = 32;

#[derive(Debug)]
pub(crate) struct Sessions {
    pub(crate) table: Table,
    pub(crate) searches: Semaphore,
}

impl Default for Sessions {
    fn default() -> Self {
        Self {
            table: Table::default(),
            searches: Semaphore::new(SEARCHES_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::ApiKeyId;

    use super::*;

    const END: u64 = LIFETIME_SECONDS * 1000;

    fn record(token: u8) -> Record {
        let login = Login {
            credential: SessionCredential::Key(ApiKeyId(1)),
            is_loopback_only: false,
        };
        Record::new([token; 32], login)
    }

    fn is_valid(table: &Table, token: u8, now: u64) -> bool {
        let found = table.find([token; 32], Millis(now));
        found.is_some_and(|it| !it.is_ended)
    }

    #[test]
    fn a_session_expires_on_time_on_a_node_with_another_clock() {
        let (first, second, skew) = (Table::default(), Table::default(), 5 * END);
        first.merge(&record(0), Millis(0));
        // A delayed packet extends no session for good.
        second.merge(&record(0), Millis(skew + 5000));
        first.merge(&record(0), Millis(5000));
        second.merge(&first.records(Millis(9000))[0], Millis(skew + 9000));
        for (table, end) in [(&first, END), (&second, skew + END)] {
            assert!(is_valid(table, 0, end - 1));
            assert!(!is_valid(table, 1, end - 1) && !is_valid(table, 0, end));
        }
    }

    #[test]
    fn an_account_over_its_limit_loses_its_oldest_session() {
        let table = Table::default();
        (0..=32).for_each(|token| table.merge(&record(token), Millis(0)));
        assert_eq!(table.0.lock().len(), PER_ACCOUNT_MAX);
        assert!(!is_valid(&table, 0, 0) && is_valid(&table, 1, 0));
    }

    #[test]
    fn an_outdated_copy_restores_no_ended_session_even_after_its_eviction() {
        let (table, outdated, mut session) = (Table::default(), Table::default(), record(0));
        outdated.merge(&session, Millis(0));
        session.is_ended = true;
        table.merge(&session, Millis(0));
        for token in 1..40 {
            let now = Millis(token.into());
            table.merge(&record(token), now);
            table.merge(&outdated.records(now)[0], now);
            assert!(!is_valid(&table, 0, now.0));
        }
    }
}

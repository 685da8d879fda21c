//! One node's table of browser sessions.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tokio::sync::Semaphore;

use super::refresh::{Refresh, Version};
use crate::http::principal::credential::SessionCredential;

pub(crate) const LIFETIME_SECONDS: u64 = 12 * 60 * 60;
const SESSIONS_MAX: usize = 4_096;
/// Keeps one account from evicting the sessions of the others.
const PER_ACCOUNT_MAX: usize = 32;
/// Copies may expire this far apart. Otherwise rounding would shorten a session at each exchange.
const EXPIRY_TOLERANCE_MS: u64 = 1_000;
/// After this time, another request may repeat a refresh whose node has failed.
pub(crate) const CLAIM_MS: u64 = 30_000;

/// The time of a comparison of hashes reveals nothing about the token.
pub(crate) type TokenHash = [u8; 32];

/// Sessions, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Table(Mutex<Vec<Session>>);

#[derive(Debug)]
struct Session {
    expires_at: Millis,
    record: Record,
    /// The refresh that a request has claimed, and when the claim expires.
    claim: Option<(Version, Millis)>,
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
    pub(crate) refresh: Option<Refresh>,
}

impl Login {
    fn version(&self) -> Option<Version> {
        self.refresh.as_ref().map(|it| it.version)
    }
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
            claim: None,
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
            if known.record.login.version() >= new.record.login.version() {
                new.record.login = known.record.login;
            }
            new.claim = known.claim;
        }
        new.record.login.refresh.take_if(|_| new.record.is_ended);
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

    /// Whether the caller is the first to refresh this version. `None` for an unknown session.
    pub(crate) fn claim(&self, token: TokenHash, version: Version, now: Millis) -> Option<bool> {
        let mut sessions = self.0.lock();
        let session = sessions.iter_mut().find(|it| it.record.token == token)?;
        let is_claimed = |(claimed, end): (Version, Millis)| claimed >= version && now < end;
        let is_free = !session.record.is_ended
            && session.record.login.version() <= Some(version)
            && !session.claim.is_some_and(is_claimed);
        if is_free {
            session.claim = Some((version, now.after_ms(CLAIM_MS)));
        }
        Some(is_free)
    }

    /// Stores the result of a refresh, unless the session has ended or has a newer one.
    pub(crate) fn update(&self, token: TokenHash, credential: SessionCredential, new: Refresh) {
        let mut sessions = self.0.lock();
        let mut records = sessions.iter_mut().map(|it| &mut it.record);
        if let Some(Record { login, .. }) = records.find(|it| it.token == token && !it.is_ended)
            && login.version() < Some(new.version)
        {
            (login.credential, login.refresh) = (credential, Some(new));
        }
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
            refresh: None,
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

    fn refresh(successes: u64, failures: u64) -> Refresh {
        let token = serde_json::json!({"nonce": vec![0; 12], "ciphertext": ""});
        Refresh {
            token: serde_json::from_value(token).unwrap(),
            due_at: Millis(0),
            version: Version {
                successes,
                failures,
            },
        }
    }

    fn refreshed(successes: u64, failures: u64) -> Record {
        let mut session = record(0);
        session.login.refresh = Some(refresh(successes, failures));
        session
    }

    #[test]
    fn a_refresh_is_claimed_once_until_the_claim_expires() {
        let table = Table::default();
        let claim = |n, now| table.claim([0; 32], refresh(n, 0).version, Millis(now));
        assert_eq!(claim(0, 0), None);
        table.merge(&refreshed(0, 0), Millis(0));
        assert_eq!(claim(0, 0), Some(true));
        table.merge(&refreshed(0, 0), Millis(1));
        assert_eq!(claim(0, CLAIM_MS - 1), Some(false));
        assert_eq!(claim(0, CLAIM_MS), Some(true));
        table.merge(&refreshed(1, 0), Millis(CLAIM_MS));
        assert_eq!(claim(0, 9 * CLAIM_MS), Some(false));
        assert_eq!(claim(1, CLAIM_MS), Some(true));
    }

    #[test]
    fn the_last_successful_refresh_wins_and_restores_no_ended_session() {
        let (table, now) = (Table::default(), Millis(0));
        let version = || table.find([0; 32], now)?.login.version();
        let update = |n| table.update([0; 32], record(0).login.credential, refresh(n, 0));
        for copy in [record(0), refreshed(1, 0), refreshed(0, 5), record(0)] {
            table.merge(&copy, now);
        }
        update(0);
        assert_eq!(version(), Some(refresh(1, 0).version));
        let mut ended = refreshed(2, 0);
        ended.is_ended = true;
        table.merge(&ended, now);
        update(3);
        assert_eq!(version(), None);
        table.remove([0; 32]);
        update(4);
        assert!(table.records(now).is_empty());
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

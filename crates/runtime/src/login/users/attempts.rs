//! Counts authentication attempts.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tanda_api::broker::AuthAttempts;

/// The attempts since startup, by protocol.
#[derive(Debug, Default)]
pub struct Attempts(Mutex<BTreeMap<&'static str, AuthAttempts>>);

impl Attempts {
    /// Counts a successful or a failed login.
    pub fn count<T, E>(&self, protocol: &'static str, outcome: &Result<T, E>) {
        let mut all = self.0.lock();
        let counts = all.entry(protocol).or_insert_with(|| AuthAttempts {
            // RabbitMQ writes `amqp091`.
            protocol: protocol.to_ascii_lowercase().replace([' ', '-'], ""),
            ..AuthAttempts::default()
        });
        counts.auth_attempts += 1;
        counts.auth_attempts_succeeded += u64::from(outcome.is_ok());
        counts.auth_attempts_failed += u64::from(outcome.is_err());
    }

    /// The counts of each protocol.
    pub fn list(&self) -> Vec<AuthAttempts> {
        let all = self.0.lock();
        all.values().cloned().collect()
    }

    /// Discards all counts.
    pub fn reset(&self) {
        let mut all = self.0.lock();
        all.clear();
    }
}

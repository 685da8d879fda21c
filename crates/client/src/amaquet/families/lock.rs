//! `lock.*`.

use std::time::Duration;

use super::{family, on};
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::Command;
use crate::amaquet::error::RequestError;
use crate::amaquet::reply::Reply;
use crate::message::whole_ms;

family! {
    /// Commands on locks. A lock has one holder at a time and expires after its TTL.
    Locks
}

/// An acquired lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Locked {
    /// A fencing token, larger than that of every previous holder. The protected resource can
    /// reject requests that carry a smaller one.
    pub token: u64,
    /// The expiry time, in Unix milliseconds.
    pub expires_at_ms: u64,
}

impl Locks<'_> {
    /// Acquires a lock for `ttl`.
    ///
    /// # Errors
    /// `CONFLICT` if the lock is held.
    pub async fn acquire(self, key: &str, ttl: Duration) -> Result<Locked, RequestError> {
        self.acquire_by(on("lock.acquire", key).arg("ttl_ms", whole_ms(ttl)))
            .await
    }

    /// Acquires a lock for `ttl`, waiting up to `wait` for it.
    ///
    /// # Errors
    /// `TIMEOUT` if the lock is still held after `wait`.
    pub async fn acquire_wait(
        self,
        key: &str,
        ttl: Duration,
        wait: Duration,
    ) -> Result<Locked, RequestError> {
        let command = on("lock.acquire", key).arg("ttl_ms", whole_ms(ttl));
        self.acquire_by(command.arg("wait_ms", whole_ms(wait)))
            .await
    }

    async fn acquire_by(self, command: Command) -> Result<Locked, RequestError> {
        let reply = self.run(command).await?;
        Ok(Locked {
            token: reply.u64("token")?,
            expires_at_ms: reply.u64("expires_at")?,
        })
    }

    /// Extends a lock to `ttl` from now and returns its expiry time, in Unix milliseconds.
    ///
    /// # Errors
    /// `CONFLICT` if the lock has another holder, `NOT_FOUND` if it is not held.
    pub async fn renew(self, key: &str, token: u64, ttl: Duration) -> Result<u64, RequestError> {
        let command = on("lock.renew", key).arg("token", token);
        let command = command.arg("ttl_ms", whole_ms(ttl));
        self.run(command).await?.u64("expires_at")
    }

    /// Releases a lock. Disconnecting does not release it.
    ///
    /// # Errors
    /// Same as [`renew`](Self::renew).
    pub async fn release(self, key: &str, token: u64) -> Result<(), RequestError> {
        let command = on("lock.release", key).arg("token", token);
        self.run(command).await.map(drop)
    }
}

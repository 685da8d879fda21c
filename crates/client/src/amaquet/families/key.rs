//! `key.*`.

use std::time::Duration;

use tanda_wire::amaquet::json::Json;

use super::{family, if_present, on};
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::Command;
use crate::amaquet::error::RequestError;
use crate::amaquet::reply::Reply;
use crate::message::whole_ms;

family! {
    /// Commands on keys of any kind.
    Keys
}

/// One page of a key scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scanned {
    /// The keys.
    pub keys: Vec<String>,
    /// The cursor for the next page; `None` on the last page.
    pub cursor: Option<String>,
}

impl Keys<'_> {
    /// Whether a key exists.
    ///
    /// # Errors
    /// `FORBIDDEN` without permission for the key.
    pub async fn exists(self, key: &str) -> Result<bool, RequestError> {
        self.run(on("key.exists", key)).await?.bool("exists")
    }

    /// Returns the kind of a key (`value`, `counter`, `map`, `list`, `set`, `ranking` or `lock`),
    /// or `None` if it does not exist.
    ///
    /// # Errors
    /// Same as [`exists`](Self::exists).
    pub async fn kind(self, key: &str) -> Result<Option<String>, RequestError> {
        let reply = if_present(self.run(on("key.kind", key)).await)?;
        reply.map(|reply| reply.string("kind")).transpose()
    }

    /// Deletes a key. Returns `false` if it did not exist.
    ///
    /// # Errors
    /// Same as [`exists`](Self::exists).
    pub async fn delete(self, key: &str) -> Result<bool, RequestError> {
        self.run(on("key.delete", key)).await?.bool("deleted")
    }

    /// Sets a key's TTL and returns its expiry time, in Unix milliseconds.
    ///
    /// # Errors
    /// `NOT_FOUND` if the key does not exist.
    pub async fn expire(self, key: &str, ttl: Duration) -> Result<u64, RequestError> {
        let command = on("key.expire", key).arg("ttl_ms", whole_ms(ttl));
        self.run(command).await?.u64("expires_at")
    }

    /// Returns a key's remaining TTL, or `None` if it never expires.
    ///
    /// # Errors
    /// `NOT_FOUND` if the key does not exist.
    pub async fn ttl(self, key: &str) -> Result<Option<Duration>, RequestError> {
        let reply = self.run(on("key.ttl", key)).await?;
        match reply.field("ttl_ms").map(Json::text) {
            Some("null") => Ok(None),
            _ => Ok(Some(Duration::from_millis(reply.u64("ttl_ms")?))),
        }
    }

    /// Removes a key's TTL. Returns `false` if it had none.
    ///
    /// # Errors
    /// `NOT_FOUND` if the key does not exist.
    pub async fn persist(self, key: &str) -> Result<bool, RequestError> {
        self.run(on("key.persist", key)).await?.bool("persisted")
    }

    /// Renames a key.
    ///
    /// # Errors
    /// `NOT_FOUND` if the key does not exist, `EXISTS` if the new name is taken.
    pub async fn rename(self, key: &str, to: &str) -> Result<(), RequestError> {
        self.run(on("key.rename", key).arg("to", to))
            .await
            .map(drop)
    }

    /// Returns a page of the keys that match a glob (`*` any characters, `?` one). Pass no cursor
    /// for the first page. A key that exists throughout the scan is returned at least once.
    ///
    /// # Errors
    /// `BAD_REQUEST` if the cursor is invalid.
    pub async fn scan(self, glob: &str, cursor: Option<&str>) -> Result<Scanned, RequestError> {
        let command = Command::new("key.scan").arg("glob", glob);
        let reply = self.run(command.maybe("cursor", cursor)).await?;
        Ok(Scanned {
            keys: reply.strings("keys")?,
            cursor: match reply.field("cursor").map(Json::text) {
                None | Some("null") => None,
                Some(_) => Some(reply.string("cursor")?),
            },
        })
    }
}

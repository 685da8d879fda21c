//! `value.*` and `counter.*`.

use super::{family, if_present, on};
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::Command;
use crate::amaquet::error::RequestError;
use crate::amaquet::payload::Payload;
use crate::amaquet::reply::{Reply, field};
use tanda_wire::amaquet::json::Json;

family! {
    /// Commands on versioned values.
    Values makes keys
}
family! {
    /// Commands on integer counters.
    Counters makes keys
}

/// A value and its version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned {
    /// The value.
    pub value: Payload,
    /// The version.
    pub version: u64,
}

/// The condition for setting a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SetCondition {
    /// Unconditionally.
    #[default]
    Always,
    /// Only if the key does not exist; fails with `EXISTS` otherwise.
    IfAbsent,
    /// Only if the key has this version; fails with `CONFLICT` otherwise.
    IfVersion(u64),
}

impl Versioned {
    fn of(value: Json<'_>) -> Option<Self> {
        Some(Self {
            value: Payload::of(field(value, "value")?).ok()?,
            version: field(value, "version")?.as_u64()?,
        })
    }

    fn read(reply: &Reply) -> Result<Self, RequestError> {
        Ok(Self {
            value: reply.payload("value")?,
            version: reply.u64("version")?,
        })
    }
}

impl Values<'_> {
    /// Returns a key's value, or `None` if it does not exist.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is of another kind.
    pub async fn get(self, key: &str) -> Result<Option<Versioned>, RequestError> {
        let reply = if_present(self.run(on("value.get", key)).await)?;
        reply.as_ref().map(Versioned::read).transpose()
    }

    /// Returns the values of several keys, in order.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn get_many(self, keys: &[&str]) -> Result<Vec<Option<Versioned>>, RequestError> {
        let command = Command::new("value.get_many").arg("keys", keys);
        self.run(command).await?.read("values", |values| {
            let values = values.as_array()?;
            let value = |it: Json<'_>| match it.text() {
                "null" => Some(None),
                _ => Versioned::of(it).map(Some),
            };
            values.map(value).collect()
        })
    }

    /// Sets a value and returns its version. The key does not expire unless
    /// [`expiring_after`](Self::expiring_after) was called.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn set(self, key: &str, value: impl Into<Payload>) -> Result<u64, RequestError> {
        self.set_if(key, value, SetCondition::Always).await
    }

    /// Sets a value if `condition` holds.
    ///
    /// # Errors
    /// `EXISTS` or `CONFLICT` if it does not.
    pub async fn set_if(
        self,
        key: &str,
        value: impl Into<Payload>,
        condition: SetCondition,
    ) -> Result<u64, RequestError> {
        let command = self.creating("value.set", key).arg("value", value.into());
        let command = match condition {
            SetCondition::Always => command,
            SetCondition::IfAbsent => command.arg("if_absent", true),
            SetCondition::IfVersion(version) => command.arg("if_version", version),
        };
        self.run(command).await?.u64("version")
    }

    /// Sets a value and returns the previous value, if any, and the new version.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn swap(
        self,
        key: &str,
        value: impl Into<Payload>,
    ) -> Result<(Option<Payload>, u64), RequestError> {
        let command = self.creating("value.swap", key).arg("value", value.into());
        let reply = self.run(command).await?;
        let previous = match reply.field("previous").map(Json::text) {
            None | Some("null") => None,
            Some(_) => Some(reply.payload("previous")?),
        };
        Ok((previous, reply.u64("version")?))
    }

    /// Deletes a value. Returns `false` if it did not exist.
    ///
    /// # Errors
    /// Same as [`get`](Self::get).
    pub async fn delete(self, key: &str) -> Result<bool, RequestError> {
        self.run(on("value.delete", key)).await?.bool("deleted")
    }

    /// Deletes a value if it has this version.
    ///
    /// # Errors
    /// `CONFLICT` if the version differs.
    pub async fn delete_version(self, key: &str, version: u64) -> Result<bool, RequestError> {
        let command = on("value.delete", key).arg("if_version", version);
        self.run(command).await?.bool("deleted")
    }
}

impl Counters<'_> {
    /// Adds to a counter and returns the new value. A missing counter starts at 0.
    ///
    /// # Errors
    /// `CONFLICT` on overflow; the counter is unchanged.
    pub async fn add(self, key: &str, by: i64) -> Result<i64, RequestError> {
        let command = self.creating("counter.add", key).arg("by", by);
        self.run(command).await?.i64("value")
    }

    /// Returns a counter's value, or `None` if it does not exist.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is not a counter.
    pub async fn get(self, key: &str) -> Result<Option<i64>, RequestError> {
        let reply = if_present(self.run(on("counter.get", key)).await)?;
        reply.map(|reply| reply.i64("value")).transpose()
    }

    /// Sets a counter.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is not a counter.
    pub async fn set(self, key: &str, value: i64) -> Result<(), RequestError> {
        let command = self.creating("counter.set", key).arg("value", value);
        self.run(command).await.map(drop)
    }
}

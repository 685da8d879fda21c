//! `map.*` and `set.*`.

use std::collections::BTreeMap;

use super::{family, if_present, on};
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::Command;
use crate::amaquet::error::RequestError;
use crate::amaquet::payload::Payload;
use crate::amaquet::reply::Reply;

family! {
    /// Commands on maps.
    Maps makes keys
}
family! {
    /// Commands on unordered sets.
    Sets makes keys
}

impl Maps<'_> {
    /// Sets a field. Returns `true` if the field is new.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is not a map.
    pub async fn set(
        self,
        key: &str,
        field: &str,
        value: impl Into<Payload>,
    ) -> Result<bool, RequestError> {
        let command = self.creating("map.set", key).arg("field", field);
        let command = command.arg("value", value.into());
        self.run(command).await?.bool("created")
    }

    /// Returns a field, or `None` if the field or key does not exist.
    ///
    /// # Errors
    /// Same as [`set`](Self::set).
    pub async fn get(self, key: &str, field: &str) -> Result<Option<Payload>, RequestError> {
        let command = on("map.get", key).arg("field", field);
        let reply = if_present(self.run(command).await)?;
        reply.map(|reply| reply.payload("value")).transpose()
    }

    /// Removes a field. Returns `false` if it did not exist.
    ///
    /// # Errors
    /// Same as [`set`](Self::set), plus `NOT_FOUND` if the key does not exist.
    pub async fn remove(self, key: &str, field: &str) -> Result<bool, RequestError> {
        let command = on("map.remove", key).arg("field", field);
        self.run(command).await?.bool("removed")
    }

    /// Returns all fields; empty if the key does not exist.
    ///
    /// # Errors
    /// Same as [`set`](Self::set).
    pub async fn all(self, key: &str) -> Result<BTreeMap<String, Payload>, RequestError> {
        let Some(reply) = if_present(self.run(on("map.all", key)).await)? else {
            return Ok(BTreeMap::new());
        };
        reply.read("fields", |fields| {
            let fields = fields.as_object()?;
            fields
                .map(|(name, value)| Some((name.into_owned(), Payload::of(value).ok()?)))
                .collect()
        })
    }

    /// Returns the number of fields; 0 if the key does not exist.
    ///
    /// # Errors
    /// Same as [`set`](Self::set).
    pub async fn length(self, key: &str) -> Result<u64, RequestError> {
        let reply = if_present(self.run(on("map.length", key)).await)?;
        reply.map_or(Ok(0), |reply| reply.u64("length"))
    }

    /// Adds to an integer field and returns the new value.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the field is not an integer, `CONFLICT` on overflow.
    pub async fn add(self, key: &str, field: &str, by: i64) -> Result<i64, RequestError> {
        let command = self.creating("map.add", key).arg("field", field);
        self.run(command.arg("by", by)).await?.i64("value")
    }
}

impl Sets<'_> {
    /// Adds members and returns how many were new.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is not a set.
    pub async fn add(self, key: &str, members: &[&str]) -> Result<u64, RequestError> {
        let command = self.creating("set.add", key).arg("members", members);
        self.run(command).await?.u64("added")
    }

    /// Removes members and returns how many were removed.
    ///
    /// # Errors
    /// Same as [`add`](Self::add), plus `NOT_FOUND` if the key does not exist.
    pub async fn remove(self, key: &str, members: &[&str]) -> Result<u64, RequestError> {
        let command = on("set.remove", key).arg("members", members);
        self.run(command).await?.u64("removed")
    }

    /// Whether the set contains `member`; `false` if the key does not exist.
    ///
    /// # Errors
    /// Same as [`add`](Self::add).
    pub async fn contains(self, key: &str, member: &str) -> Result<bool, RequestError> {
        let command = on("set.contains", key).arg("member", member);
        let reply = if_present(self.run(command).await)?;
        reply.map_or(Ok(false), |reply| reply.bool("contains"))
    }

    /// Returns all members, sorted; empty if the key does not exist.
    ///
    /// # Errors
    /// Same as [`add`](Self::add).
    pub async fn members(self, key: &str) -> Result<Vec<String>, RequestError> {
        let reply = if_present(self.run(on("set.members", key)).await)?;
        reply.map_or(Ok(Vec::new()), |reply| reply.strings("members"))
    }

    /// Returns the number of members; 0 if the key does not exist.
    ///
    /// # Errors
    /// Same as [`add`](Self::add).
    pub async fn length(self, key: &str) -> Result<u64, RequestError> {
        let reply = if_present(self.run(on("set.length", key)).await)?;
        reply.map_or(Ok(0), |reply| reply.u64("length"))
    }
}

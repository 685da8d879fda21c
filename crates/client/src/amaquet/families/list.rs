//! `list.*`.

use std::time::Duration;

use super::{family, if_any, if_present, on};
use crate::amaquet::client::AmaquetClient;
use crate::amaquet::command::Command;
use crate::amaquet::error::RequestError;
use crate::amaquet::payload::Payload;
use crate::amaquet::reply::Reply;
use crate::message::whole_ms;

family! {
    /// Commands on lists.
    Lists makes keys
}

/// An end of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The head of the list.
    Front,
    /// The tail of the list.
    Back,
}

impl Side {
    const fn name(self) -> &'static str {
        match self {
            Self::Front => "front",
            Self::Back => "back",
        }
    }
}

impl Lists<'_> {
    /// Appends items and returns the new length.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is not a list.
    pub async fn push(self, key: &str, values: Vec<Payload>) -> Result<u64, RequestError> {
        self.push_at(Side::Back, key, values).await
    }

    /// Adds items at the given end.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn push_at(
        self,
        side: Side,
        key: &str,
        values: Vec<Payload>,
    ) -> Result<u64, RequestError> {
        let command = self.creating("list.push", key).arg("values", values);
        let command = command.arg("side", side.name());
        self.run(command).await?.u64("length")
    }

    /// Removes and returns the first item, if any.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn pop(self, key: &str) -> Result<Option<Payload>, RequestError> {
        self.pop_at(Side::Front, key, Duration::ZERO).await
    }

    /// Removes and returns the first item, waiting up to `wait` for one. Dropping the future
    /// cancels the wait; an item already in flight is put back.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn pop_wait(
        self,
        key: &str,
        wait: Duration,
    ) -> Result<Option<Payload>, RequestError> {
        self.pop_at(Side::Front, key, wait).await
    }

    /// Removes and returns an item from the given end, waiting up to `wait` for one.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn pop_at(
        self,
        side: Side,
        key: &str,
        wait: Duration,
    ) -> Result<Option<Payload>, RequestError> {
        let command = on("list.pop", key).arg("side", side.name());
        let command = command.arg("wait_ms", whole_ms(wait));
        let reply = if_any(self.run(command).await)?;
        reply.map(|reply| reply.payload("value")).transpose()
    }

    /// Returns the items from `start` to `stop` inclusive; empty if the key does not exist. Indexes
    /// are zero-based; negative ones count from the end.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn range(
        self,
        key: &str,
        start: i64,
        stop: i64,
    ) -> Result<Vec<Payload>, RequestError> {
        let command = on("list.range", key).arg("start", start).arg("stop", stop);
        let reply = if_present(self.run(command).await)?;
        reply.map_or(Ok(Vec::new()), |reply| reply.payloads("values"))
    }

    /// Returns the number of items; 0 if the key does not exist.
    ///
    /// # Errors
    /// Same as [`push`](Self::push).
    pub async fn length(self, key: &str) -> Result<u64, RequestError> {
        let reply = if_present(self.run(on("list.length", key)).await)?;
        reply.map_or(Ok(0), |reply| reply.u64("length"))
    }

    /// Keeps only the items from `start` to `stop` and returns the new length.
    ///
    /// # Errors
    /// Same as [`push`](Self::push), plus `NOT_FOUND` if the key does not exist.
    pub async fn trim(self, key: &str, start: i64, stop: i64) -> Result<u64, RequestError> {
        let command = on("list.trim", key).arg("start", start).arg("stop", stop);
        self.run(command).await?.u64("length")
    }
}

//! Typed wrappers for each command family.

mod collections;
mod key;
mod list;
mod lock;
mod queue;
mod ranking;
mod value;

use tanda_wire::amaquet::ErrorCode;

use super::client::AmaquetClient;
use super::command::Command;
use super::error::RequestError;
use super::payload::Payload;
use super::reply::Reply;

pub use collections::{Maps, Sets};
pub use key::{Keys, Scanned};
pub use list::{Lists, Side};
pub use lock::{Locked, Locks};
pub use queue::{Popped, PushMessage, Pushed, QueueCounts, QueueOptions, Queues, Settled};
pub use ranking::{Ranked, Rankings};
pub use value::{Counters, SetCondition, Values, Versioned};

/// Defines a family's handle. `makes keys` adds a TTL for the keys its commands create.
macro_rules! family {
    ($(#[$meta:meta])* $Name:ident) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy)]
        pub struct $Name<'a> {
            client: &'a AmaquetClient,
        }

        impl<'a> $Name<'a> {
            pub(super) const fn new(client: &'a AmaquetClient) -> Self {
                Self { client }
            }

            async fn run(self, command: Command) -> Result<Reply, RequestError> {
                self.client.run(command).await
            }
        }
    };
    ($(#[$meta:meta])* $Name:ident makes keys) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy)]
        pub struct $Name<'a> {
            client: &'a AmaquetClient,
            ttl: Option<std::time::Duration>,
        }

        impl<'a> $Name<'a> {
            pub(super) const fn new(client: &'a AmaquetClient) -> Self {
                Self { client, ttl: None }
            }

            /// Sets the TTL of keys created through this handle.
            #[must_use]
            pub const fn expiring_after(mut self, ttl: std::time::Duration) -> Self {
                self.ttl = Some(ttl);
                self
            }

            async fn run(self, command: Command) -> Result<Reply, RequestError> {
                self.client.run(command).await
            }

            /// Builds a command that creates the key if it does not exist.
            fn creating(self, name: &str, key: &str) -> Command {
                on(name, key).ms("ttl_ms", self.ttl)
            }
        }
    };
}

use family;

fn on(name: &str, key: &str) -> Command {
    Command::new(name).arg("key", key)
}

/// Maps `NOT_FOUND` to `None`.
fn if_present(result: Result<Reply, RequestError>) -> Result<Option<Reply>, RequestError> {
    match result {
        Ok(reply) => Ok(Some(reply)),
        Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Maps `NOT_FOUND` and `TIMEOUT` to `None`.
fn if_any(result: Result<Reply, RequestError>) -> Result<Option<Reply>, RequestError> {
    match result {
        Err(error) if error.code() == Some(ErrorCode::Timeout) => Ok(None),
        result => if_present(result),
    }
}

impl AmaquetClient {
    /// `value.*`: versioned values.
    #[must_use]
    pub const fn values(&self) -> Values<'_> {
        Values::new(self)
    }

    /// `counter.*`: integers.
    #[must_use]
    pub const fn counters(&self) -> Counters<'_> {
        Counters::new(self)
    }

    /// `map.*`: maps of fields to values.
    #[must_use]
    pub const fn maps(&self) -> Maps<'_> {
        Maps::new(self)
    }

    /// `list.*`: ordered lists.
    #[must_use]
    pub const fn lists(&self) -> Lists<'_> {
        Lists::new(self)
    }

    /// `set.*`: unordered sets.
    #[must_use]
    pub const fn sets(&self) -> Sets<'_> {
        Sets::new(self)
    }

    /// `ranking.*`: sets sorted by score.
    #[must_use]
    pub const fn rankings(&self) -> Rankings<'_> {
        Rankings::new(self)
    }

    /// `lock.*`: locks with fencing tokens.
    #[must_use]
    pub const fn locks(&self) -> Locks<'_> {
        Locks::new(self)
    }

    /// `key.*`: keys of any kind.
    #[must_use]
    pub const fn keys(&self) -> Keys<'_> {
        Keys::new(self)
    }

    /// `queue.*`: the broker's queues.
    #[must_use]
    pub const fn queues(&self) -> Queues<'_> {
        Queues::new(self)
    }

    /// Publishes to a channel of a key and returns the number of receivers: current subscribers,
    /// and queues bound to the topic exchange of that name. Creates the key if it does not exist.
    ///
    /// # Errors
    /// `WRONG_TYPE` if the key is an exchange other than a topic exchange.
    pub async fn publish(
        &self,
        key: &str,
        channel: &str,
        payload: impl Into<Payload>,
    ) -> Result<u64, RequestError> {
        let command = on("pubsub.publish", key)
            .arg("channel", channel)
            .arg("payload", payload.into());
        self.run(command).await?.u64("receivers")
    }

    /// Lists a key's currently subscribed channels and patterns, sorted.
    ///
    /// # Errors
    /// `NOT_FOUND` if the key does not exist.
    pub async fn channels(&self, key: &str) -> Result<Vec<String>, RequestError> {
        self.run(on("pubsub.channels", key))
            .await?
            .strings("channels")
    }

    /// Checks that the server responds.
    ///
    /// # Errors
    /// Fails if there is no connection.
    pub async fn ping(&self) -> Result<(), RequestError> {
        self.run(Command::new("server.ping")).await.map(drop)
    }
}

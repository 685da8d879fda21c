//! The Amaquet client: values, counters, maps, lists, sets, rankings, locks, queues and
//! publish/subscribe.
//!
//! An [`AmaquetClient`] is one connection and is cheap to clone. Each command family has a handle:
//!
//! | family | handle |
//! |---|---|
//! | `value.*` | [`values`](AmaquetClient::values) |
//! | `counter.*` | [`counters`](AmaquetClient::counters) |
//! | `key.*` | [`keys`](AmaquetClient::keys) |
//! | `map.*` | [`maps`](AmaquetClient::maps) |
//! | `list.*` | [`lists`](AmaquetClient::lists) |
//! | `set.*` | [`sets`](AmaquetClient::sets) |
//! | `ranking.*` | [`rankings`](AmaquetClient::rankings) |
//! | `lock.*` | [`locks`](AmaquetClient::locks) |
//! | `queue.*` | [`queues`](AmaquetClient::queues) |
//! | `pubsub.*` | [`publish`](AmaquetClient::publish), [`subscribe`](AmaquetClient::subscribe) |
//!
//! [`run`](AmaquetClient::run) runs any command by name.
//!
//! ```no_run
//! use std::time::Duration;
//! use tanda_client::amaquet::{AmaquetClient, Command};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let amaquet = AmaquetClient::connect("127.0.0.1:7272").await?;
//! let version = amaquet.values().set("greeting", "hello").await?;
//! if let Some(value) = amaquet.values().get("greeting").await? {
//!     assert_eq!(value.version, version);
//! }
//! // Dropping the future, as a timeout does, cancels the command on the server.
//! let pop = amaquet.lists().pop_wait("jobs", Duration::from_secs(30));
//! let job = tokio::time::timeout(Duration::from_secs(5), pop).await;
//! # drop(job);
//! let mut news = amaquet.subscribe("bus", "news.#").await?;
//! amaquet.publish("bus", "news.sport", "a goal").await?;
//! if let Some(event) = news.next().await {
//!     println!("{}", event?.channel);
//! }
//! let info = amaquet.run(Command::new("server.info")).await?;
//! println!("{} keys", info.u64("keys")?);
//! amaquet.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Errors and reconnection
//! Requests fail with a [`RequestError`], which reports whether a retry may succeed
//! ([`retryable`](RequestError::retryable)) and whether the request may have taken effect
//! ([`outcome_unknown`](RequestError::outcome_unknown)).
//!
//! After a disconnect the client reconnects according to its
//! [`ReconnectPolicy`](crate::ReconnectPolicy) and resubscribes; events published in between are
//! lost. In-flight commands are retried if they are read-only, and otherwise fail with an unknown
//! outcome. Amaquet has no heartbeat, so a silently broken connection is detected only on the next
//! send.
//!
//! # Server authentication
//! On each connection the server signs a nonce chosen by the client.
//! [`server_key`](AmaquetClientBuilder::server_key) pins the server's public key; the API key is
//! sent only after verification. Only TLS protects against eavesdropping and tampering.
//!
//! # Limits
//! At most 256 commands ([`commands_max`](AmaquetClientBuilder::commands_max)) or 64 MiB are in
//! flight; further commands wait. Events that overflow a subscription's buffer are dropped and
//! counted.

mod client;
mod command;
mod core;
mod error;
mod families;
mod payload;
mod reply;
mod shell;
mod subscription;
mod watch;

pub use client::{AmaquetClient, AmaquetClientBuilder, Running};
pub use command::{Argument, Command, CommandError};
pub use core::{Hello, Login, parse_server_key};
pub use error::{ConnectError, Rejection, RequestError, SubscriptionError};
pub use families::*;
pub use payload::{JsonText, Payload};
pub use reply::Reply;
pub use subscription::{Event, Subscription};
pub use tanda_wire::amaquet::ErrorCode;
pub use tanda_wire::amaquet::command::{
    ArgumentSpec, COMMANDS, Permission, ResultSpec, Spec, ValueType,
};
pub use tanda_wire::amaquet::json::{Json, JsonError, Number};
pub use watch::{ConnectionState, ConnectionWatch};

//! The Rust client for Tanda, a message broker.
//!
//! For background jobs, start with the module `jobs`, which needs the feature `management`. The
//! clients below it move messages, in three protocols:
//!
//! - the Fila Binary Protocol, described on this page;
//! - FireMQ ([`fire`]): exchanges, bindings and queues, as in AMQP;
//! - Amaquet ([`amaquet`]): typed keys, locks, queues and publish/subscribe.
//!
//! A [`Client`] is one Fila connection. It provides three handles, each cheap to clone:
//!
//! | handle | purpose |
//! |---|---|
//! | [`Producer`] | sends messages, singly, in batches or pipelined |
//! | [`Consumer`] | subscribes to queues and settles deliveries |
//! | [`admin::Admin`] | manages queues, configuration, API keys, throttles and the cluster |
//!
//! ```no_run
//! use tanda_client::admin::QueueSettings;
//! use tanda_client::{Client, Message};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect("127.0.0.1:5555").await?;
//! client.admin().create_queue(&QueueSettings::new("greetings")).await?;
//!
//! let message = Message::to("greetings").header("lang", "en").payload("hello");
//! let receipt = client.producer().send(message).await?;
//!
//! let mut greetings = client.consumer().subscribe("greetings").open().await?;
//! if let Some(delivery) = greetings.next().await {
//!     let delivery = delivery?;
//!     assert_eq!(delivery.id(), receipt.id);
//!     delivery.ack().await?;
//! }
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Workers
//! A [`Worker`] runs a handler for each message of a queue. It limits concurrency and time, renews
//! leases, settles each message by the handler's result, and shuts down gracefully.
//!
//! # Cargo features
//! | feature | adds |
//! |---|---|
//! | `json` | `Message::json` and `Delivery::json` |
//! | `management` | `json`, and the modules `jobs` and `management` |
//! | `opentelemetry` | `jobs::Tracing` and `ClientBuilder::tracer_provider` |
//!
//! # Delivery guarantees
//! A confirmed message is on the broker's disk. A delivered message is leased, and is redelivered
//! unless it is acknowledged before the lease expires, so consumers must tolerate duplicates.
//! Leases outlive connections. A [`Delivery`] whose lease has ended fails with `MessageNotFound`,
//! and leaves a later delivery of its message alone.
//!
//! # Logging
//! A client writes outages, and a worker's failures, to standard error. [`ClientBuilder::log`]
//! redirects or discards these lines.
//!
//! # Errors and reconnection
//! Requests fail with a [`RequestError`], which reports whether a retry may succeed
//! ([`retryable`](RequestError::retryable)) and whether the request may have taken effect
//! ([`outcome_unknown`](RequestError::outcome_unknown)).
//!
//! If the server is overloaded, the client retries according to [`OverloadRetry`]. After a
//! disconnect it reconnects according to [`ReconnectPolicy`] and restores its subscriptions.
//! In-flight settlements, lease extensions and read-only requests are retried; other requests fail
//! with an unknown outcome. A producer can also resend messages that have an idempotency key
//! ([`resend_after_loss`](Producer::resend_after_loss)).
//! [`ClientBuilder::on_state_change`] reports disconnects and reconnects.
//!
//! # Clusters
//! [`ClientBuilder::address`] takes several nodes. The client moves its connection to a queue's
//! leader when a node names it, with the same API key and TLS verification. A subscription that
//! would take others away from their leader gets a connection of its own. The client retries
//! a request that the cluster has not executed for
//! [`failover_wait`](ClientBuilder::failover_wait). A request that may have taken effect fails with
//! [`RequestError::OutcomeUnknown`], unless it would be resent after a disconnect.
//!
//! # Authentication and TLS
//! [`ClientBuilder::api_key`] sets the API key. If the key is revoked, requests fail and
//! subscriptions end with `Unauthorized`. [`ClientBuilder::tls`] encrypts the connection and
//! verifies the server.
//!
//! # Throttling
//! A subscription can declare [`Throttle`]s: delivery rate limits that the server enforces exactly,
//! optionally per value of a key. Waiting on a throttle does not use a delivery attempt.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use tanda_client::{Client, KeyPart, Throttle};
//! # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
//! let api = Throttle::new("api")
//!     .at_most(100).per(Duration::from_secs(1))
//!     .keyed_by([KeyPart::header("customer")]);
//! let calls = client.consumer().subscribe("calls").throttle(api).open().await?;
//! # drop(calls);
//! # Ok(())
//! # }
//! ```
//!
//! # Limits
//! At most 64 Ki requests or 64 MiB are in flight; further requests wait. A subscription's prefetch
//! limits its unsettled deliveries. [`body_bytes_max`](ClientBuilder::body_bytes_max) limits
//! partially received responses and deliveries.
//!
//! # Without tokio
//! [`core`] provides the connection as a sans-I/O state machine.

pub mod admin;
pub mod amaquet;
pub mod fire;
#[cfg(feature = "management")]
pub mod jobs;
#[cfg(feature = "management")]
pub mod management;

mod client;
mod consumer;
mod default_name;
mod delivery;
mod driver;
mod error;
mod fila;
mod lease;
mod log;
mod message;
mod message_id;
mod outbox;
mod panic;
mod policy;
mod producer;
mod property_key;
mod settle;
mod shared_error;
mod state;
mod subscription;
mod throttle;
mod tls;
mod token;
mod trace;
mod worker;

pub use client::{Client, ClientBuilder};
pub use consumer::{Consumer, Subscribe};
pub use delivery::Delivery;
pub use driver::dial::Dial;
pub use error::{ConnectError, Rejection, RequestError, SubscriptionError};
pub use fila::core;
pub use message::Message;
pub use message_id::{MessageId, ParseMessageIdError};
pub use policy::{OverloadRetry, ReconnectPolicy};
pub use producer::{BatchConfirm, Confirm, Producer, Receipt};
pub use property_key::{KeyPart, PropertyKey};
pub use settle::Settled;
pub use state::ConnectionState;
pub use subscription::Subscription;
pub use tanda_wire::fila::{EncodeError, ErrorCode, Headers};
pub use throttle::{AtMost, InvalidThrottle, Throttle, ThrottleProblem, WhenThrottleKeyMissing};
pub use tls::{Tls, TlsBuilder, TlsError, TlsProblem};
pub use token::TokenError;
pub use worker::{
    CancelCause, HandlerError, JobOutcome, PermanentError, Shutdown, TestJob, Worker, WorkerError,
    WorkerGroup,
};

/// Compiles the Rust samples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/reference/fila.md")]
#[doc = include_str!("../../../docs/reference/firemq.md")]
mod manual {}

#[cfg(all(doctest, feature = "management"))]
#[doc = include_str!("../README.md")]
mod readme {}

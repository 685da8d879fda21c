//! The FireMQ client: AMQP's exchanges, queues, acknowledgements and confirms over a compact
//! protocol.
//!
//! A [`FireClient`] is one connection and is cheap to clone.
//!
//! | task | method |
//! |---|---|
//! | declare an exchange | [`declare_exchange`](FireClient::declare_exchange) |
//! | declare a queue | [`declare_queue`](FireClient::declare_queue) |
//! | add a binding | [`bind`](FireClient::bind) |
//! | publish and wait for the confirm | [`publish`](FireClient::publish) |
//! | publish with pipelined confirms | [`submit`](FireClient::submit) |
//! | publish without a confirm | [`post`](FireClient::post) |
//! | consume | [`subscribe`](FireClient::subscribe) |
//! | fetch one message | [`get`](FireClient::get) |
//!
//! ```no_run
//! use tanda_client::fire::{Binding, Exchange, ExchangeKind, FireClient, Message, Queue};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let fire = FireClient::connect("fire://guest:guest@127.0.0.1:5673/").await?;
//! fire.declare_exchange(Exchange::new("events", ExchangeKind::Topic)).await?;
//! fire.declare_queue(Queue::named("orders")).await?;
//! fire.bind(Binding::to_queue("events", "orders").key("order.*")).await?;
//!
//! let message = Message::to("events", "order.new").mandatory().body("42");
//! let published = fire.publish(message).await?;
//! assert!(published.returned().is_none(), "a queue has received it");
//!
//! let mut orders = fire.subscribe("orders").open().await?;
//! if let Some(delivery) = orders.next().await {
//!     let delivery = delivery?;
//!     println!("{}: {:?}", delivery.key(), delivery.body());
//!     delivery.ack()?;
//! }
//! fire.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Delivery guarantees
//! Queues and exchanges are durable by default, and messages persistent, so a confirmed message is
//! on the broker's disk. The client holds a delivery until it is settled ([`Delivery::ack`],
//! [`Delivery::nack`]). If the connection closes first, the broker requeues the message, so
//! consumers must tolerate duplicates. The server does not reply to settlements.
//!
//! # Errors
//! Requests fail with a [`RequestError`], which reports whether a retry may succeed
//! ([`retryable`](RequestError::retryable)) and whether the request may have taken effect
//! ([`outcome_unknown`](RequestError::outcome_unknown)).
//!
//! # Reconnection
//! After a disconnect the client reconnects according to its
//! [`ReconnectPolicy`](crate::ReconnectPolicy) and restores its exchanges, queues, bindings and
//! subscriptions, in that order, before it sends other requests. A server-named queue gets a new
//! name, but this client still accepts the original one. If a redeclaration conflicts with existing
//! settings, the subscriptions that would miss messages end.
//!
//! Until the broker notices the loss, the old connection keeps its exclusive queues and
//! subscriptions. The client retries those for two heartbeat intervals plus 15 s, or for 105 s
//! without heartbeats. Other subscriptions and requests continue meanwhile.
//!
//! Unconfirmed publishes fail with an unknown outcome, unless they are marked for
//! [resending](Message::resend_after_loss). Pending declarations, bindings and subscriptions are
//! retried; other requests fail with an unknown outcome. Messages sent with
//! [`post`](FireClient::post) may be lost. Deliveries from the old connection are stale and will be
//! redelivered: unread ones are dropped, and settling one fails with
//! [`StaleDelivery`](RequestError::StaleDelivery) and sends nothing.
//!
//! # Limits
//! At most 1,024 publishes ([`publishes_max`](FireClientBuilder::publishes_max)) are in flight, and
//! at most 64 Ki requests or 64 MiB of requests and messages. Further ones wait, as do publishes
//! while the server has paused publishers. A subscription's prefetch limits the deliveries that are
//! neither settled nor dropped.
//!
//! # Without tokio
//! [`core`] provides the connection as a sans-I/O state machine.

pub mod core;

mod client;
mod consume;
mod delivery;
pub(crate) mod error;
mod fields;
mod hosts;
mod message;
mod shell;
mod subscription;
mod topology;

pub use client::{Confirm, FireClient, FireClientBuilder};
pub use consume::Subscribe;
pub use core::{Content, Returned};
pub use delivery::Delivery;
pub use error::{ConnectError, Rejection, RequestError, SubscriptionError};
pub use fields::Fields;
pub use message::{Message, Published};
pub use subscription::Subscription;
pub use tanda_wire::firemq::{Properties, RawMap, ReplyCode, UrlError, Value};
pub use topology::{Binding, DeclaredQueue, Exchange, ExchangeKind, Queue};

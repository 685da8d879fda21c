//! One AMQP 0-9-1 connection.
//!
//! ```text
//!                 on_bytes
//!  socket ──────► frames ─► Handshake, Open ─► publish, settle, consume, topology, tx
//!                                                 │ one batch per read
//!                                                 ▼
//!                              engine ◄─────── Requests ◄─ next_request
//!                                 │ on_event
//!                                 ▼
//!  socket ◄────── Outbound ◄─ events, deliver
//!         output
//! ```
//!
//! The session follows RabbitMQ where the specification leaves a choice or RabbitMQ deviates from
//! it. Drive it as described in [`crate::Session`].
//!
//! While a channel waits for the engine, its next frame and all frames behind it stay in the input.
//! Each channel therefore runs its methods sequentially, as clients expect.

mod alarm;
mod barrier;
mod channel;
mod checks;
mod config;
mod confirms;
mod consume;
mod deliver;
mod events;
mod fault;
mod handshake;
mod import;
mod input;
mod link;
mod methods;
mod names;
mod open;
mod outbound;
mod pending;
mod protocol;
mod publish;
mod published;
mod renewal;
mod repeat;
mod replies;
mod sasl;
mod settle;
mod single;
mod topology;
mod tx;
mod unavailable;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_model::{ConnId, Millis};
use tanda_wire::amqp::frame::FRAME_MIN_SIZE;

use crate::amqp_family::Opening;
use crate::lifecycle::{Lifecycle, Limits};
pub use config::AmqpConfig;
pub use import::ImportBatch;
pub use link::Amqp;
use link::Link;
pub use single::{MessageRefused, SingleMessage};

/// Maximum frame size during the handshake. The specification says 4096, but some clients send
/// larger properties.
const HANDSHAKE_FRAME_MAX: u32 = 4 * FRAME_MIN_SIZE;

/// The state of one connection. It uses no I/O, clock or threads.
pub type AmqpSession = Lifecycle<Amqp>;

impl AmqpSession {
    /// Creates the session for a newly accepted connection. `certificate` is the name in the peer's
    /// verified TLS certificate.
    #[must_use]
    pub fn new(
        conn: ConnId,
        config: Arc<AmqpConfig>,
        certificate: Option<String>,
        now: Millis,
    ) -> Self {
        let limits = Limits {
            handshake_timeout_ms: config.handshake_timeout_ms,
            handshake_frame_max: HANDSHAKE_FRAME_MAX,
            close_timeout_ms: config.close_timeout_ms,
            outbound_bytes_max: config.outbound_bytes_max,
            reply_bytes_max: config.reply_bytes_max,
            subscriptions_max: config.consumers_max,
            requests_in_flight_max: config.requests_in_flight_max,
            publish_bytes_in_flight_max: config.publish_bytes_in_flight_max,
        };
        let protocol = Amqp {
            certificate: certificate.filter(|_| config.external),
            ..Amqp::default()
        };
        let link = Link::new(protocol, outbound::Encoder, conn, config, limits, now);
        Self::start(link, Some(Opening(None)))
    }
}

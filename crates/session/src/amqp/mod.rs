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
//! RabbitMQ's behaviour is followed where the specification leaves a choice or RabbitMQ differs
//! from it. A driver treats it as [`crate::Session`] says.
//!
//! Frames of a channel whose method the engine has not answered stay in the input, and so does
//! everything behind them: a channel does one thing after the other, as clients expect.

mod alarm;
mod channel;
mod checks;
mod config;
mod confirms;
mod consume;
mod deliver;
mod events;
mod fault;
mod handshake;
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
mod repeat;
mod replies;
mod sasl;
mod settle;
mod topology;
mod tx;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_engine::{ConnId, Millis};
use tanda_wire::amqp::frame::FRAME_MIN_SIZE;

use crate::lifecycle::{Lifecycle, Limits};
pub use config::AmqpConfig;
pub use link::Amqp;
use link::Link;

/// No frame of a handshake is larger. The specification says 4096; some clients have much to say
/// of themselves.
const HANDSHAKE_FRAME_MAX: u32 = 4 * FRAME_MIN_SIZE;

/// One connection's state. Without I/O, clock and threads.
pub type AmqpSession = Lifecycle<Amqp>;

impl AmqpSession {
    /// A connection that was just accepted. `certificate` is the name in the certificate that the
    /// peer proved in its TLS handshake.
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
        Self::start(Link::new(protocol, conn, config, limits, now), None)
    }
}

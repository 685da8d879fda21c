//! One FireMQ connection.
//!
//! ```text
//!                 on_bytes
//!  socket ──────► frames ─► Handshake, Open ─► publish, settle, subscribe, topology
//!                                                 │ one batch per read
//!                                                 ▼
//!                              engine ◄─────── Requests ◄─ next_request
//!                                 │ on_event
//!                                 ▼
//!  socket ◄────── Outbound ◄─ events, published, deliver
//!         output
//! ```
//!
//! Drive it as described in [`crate::Session`]. Input and output are streams of length-prefixed
//! frames; the listener of a message-based transport adds and strips the prefixes.
//!
//! Requests go to the engine in arrival order without waiting for earlier replies, which the peer
//! matches by `rid`. Where the specification is silent:
//!
//! - Before `welcome` every error is fatal.
//! - The peer's `close` is answered after all earlier requests.
//! - A request or `ping` waits for the results of earlier publishes without confirms.
//! - Every frame waits for the reply to an earlier declaration with a script.
//! - A second `hello` or a server-only op is a non-fatal 503.
//! - A `publish` with an out-of-sequence `seq` is a fatal 503, because the two sides would count
//!   differently. A malformed one is nacked with 502 if its `seq` is readable, and gets an `error`
//!   otherwise.
//! - `credit` for an unknown subscription is ignored, since it may cross `cancelled`. `unsubscribe`
//!   for one succeeds.
//! - A duplicate subscription id, or too many subscriptions, is 530.
//! - A name or key over 255 bytes, or a binding with both or neither of a queue and an exchange, is
//!   406.
//! - Subscriptions and `get` skip a message that exceeds the frame size; it stays in the queue for
//!   other consumers.

mod alarm;
mod config;
mod confirms;
mod deliver;
mod delivery_size;
mod events;
mod fault;
mod handshake;
mod link;
mod open;
mod outbound;
mod pending;
mod protocol;
mod publish;
mod published;
mod renewal;
mod replies;
mod settle;
mod subscribe;
mod topology;
mod unavailable;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_model::{ConnId, Millis};
use tanda_wire::firemq::frame::MAX_FRAME_BEFORE_WELCOME;

use crate::amqp_family::Opening;
use crate::lifecycle::{Lifecycle, Limits};
pub use config::FireConfig;
use handshake::Handshake;
pub use link::Fire;
use link::Link;

/// The state of one connection. It uses no I/O, clock or threads.
pub type FireSession = Lifecycle<Fire>;

impl FireSession {
    /// Creates the session for a newly accepted connection. With `preamble`, the stream starts with
    /// `FMQ1`, as over TCP. `certificate` is the name in the peer's verified TLS certificate.
    #[must_use]
    pub fn new(
        conn: ConnId,
        config: Arc<FireConfig>,
        preamble: bool,
        certificate: Option<String>,
        now: Millis,
    ) -> Self {
        let limits = Limits {
            handshake_timeout_ms: config.handshake_timeout_ms,
            handshake_frame_max: MAX_FRAME_BEFORE_WELCOME,
            close_timeout_ms: config.close_timeout_ms,
            outbound_bytes_max: config.outbound_bytes_max,
            reply_bytes_max: config.reply_bytes_max,
            subscriptions_max: config.subscriptions_max,
            requests_in_flight_max: config.requests_in_flight_max,
            publish_bytes_in_flight_max: config.publish_bytes_in_flight_max,
        };
        let protocol = Fire {
            certificate: certificate.filter(|_| config.external),
            vhost: None,
            name: conn.0.to_string(),
        };
        let link = Link::new(protocol, outbound::Encoder, conn, config, limits, now);
        Self::start(link, Some(Opening((!preamble).then(Handshake::new))))
    }

    /// Sets the connection's name in the management API, which `welcome` reports.
    #[must_use]
    pub fn with_name(mut self, name: String) -> Self {
        self.link.protocol.name = name;
        self
    }

    /// Sets the virtual host from the WebSocket URL, which applies if `hello` names none.
    #[must_use]
    pub fn with_vhost(mut self, vhost: Option<String>) -> Self {
        self.link.protocol.vhost = vhost;
        self
    }
}

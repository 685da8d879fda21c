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
//! A driver treats it as [`crate::Session`] says. Input and output are a byte stream in which each
//! frame stands behind its length; the door of a transport that frames messages itself adds these
//! lengths to what it reads and cuts the output at them.
//!
//! Requests are sent to the engine in the order in which they came, and do not wait for each
//! other's answers: the peer knows those by their `rid`. What the document does not say:
//!
//! - Before `welcome` every error is fatal.
//! - The peer's `close` is answered when everything is answered that came before it.
//! - A second `hello`, and an op that only servers send, are 503 and not fatal.
//! - A `publish` whose `seq` is not the last one and 1 is 503 and fatal: both sides would count
//!   differently from then on. One that cannot be read is nacked with 502 when its `seq` can be
//!   read; else there is an `error`.
//! - `credit` for a subscription that is not there is ignored, since it may cross `cancelled`, and
//!   `unsubscribe` is ok, since nothing comes any more.
//! - A subscription id that is in use, and more subscriptions than allowed: 530.
//! - Names and keys longer than 255 bytes, and a binding of both a queue and an exchange, or of
//!   neither: 406.
//! - A message that is larger than a frame ends an acknowledging subscription with `cancelled` 406
//!   and is a 406 for `get`; others get it. Without acknowledgements it is gone from the queue
//!   already, so it is sent all the same.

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
mod replies;
mod settle;
mod subscribe;
mod topology;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_engine::{ConnId, Millis};
use tanda_wire::firemq::frame::MAX_FRAME_BEFORE_WELCOME;

use crate::lifecycle::{Lifecycle, Limits};
pub use config::FireConfig;
use handshake::Handshake;
pub use link::Fire;
use link::Link;

/// One connection's state. Without I/O, clock and threads.
pub type FireSession = Lifecycle<Fire>;

impl FireSession {
    /// A connection that was just accepted. With a `preamble` its stream begins with `FMQ1`, as
    /// over TCP. `certificate` is the name in the certificate that the peer proved in its TLS
    /// handshake.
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
        };
        let link = Link::new(protocol, conn, config, limits, now);
        Self::start(link, (!preamble).then(Handshake::new))
    }

    /// The virtual host in the URL by which the peer came; an empty one in its `hello` means this.
    #[must_use]
    pub fn with_vhost(mut self, vhost: Option<String>) -> Self {
        self.link.protocol.vhost = vhost;
        self
    }
}

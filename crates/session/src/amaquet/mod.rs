//! One Amaquet connection.
//!
//! ```text
//!                 on_bytes
//!  socket ──────► frames ─► Link::serve ─► hello, authority, command, ..
//!                               │ immediate replies │
//!                               ▼                   ▼ next_request
//!  socket ◄────── Outbound ◄─ replies ◄─────────  engine
//!         output                        on_event
//! ```
//!
//! Drive it as described in [`crate::Session`]. Commands are identified by request id and answered
//! in the engine's order. Other frames complete before the next one is read.
//!
//! A listener speaks one [`Dialect`]. Framing, limits, cancellation and subscriptions are shared.
//!
//! Where the specification is silent:
//!
//! - Checks run in this order: framing, authentication (UNAUTHENTICATED), opcode, duplicate request
//!   id, capacity (OVERLOADED), payload, permissions.
//! - A frame's timeout starts at its first byte and grows by one second per 64 KiB received, so
//!   that slow links can send large payloads. It does not run while the server is not reading.
//! - A payload stays reserved until its command is answered or starts blocking; small ones are
//!   exempt (`claims`). If the reservation fails, the connection closes without a reply to that
//!   frame.
//! - On a framing error or end of input, earlier commands are answered, and blocking ones are
//!   cancelled and their results returned. A closed connection looks like a half-closed one, so
//!   anything taken for it could be lost.
//! - CANCEL finds any in-flight command; one that neither blocks nor searches completes normally.
//! - If the connection ends before a reply is fully written, what the reply carried is returned: an
//!   item to its list, a lock to the next waiter, messages to their queue. Events after
//!   [`crate::Session::close`] count as unwritten; the driver returns those it no longer offers to
//!   the session.
//! - When the server ends a subscription (exchange deleted, permission revoked), it sends a second
//!   reply with the error.
//! - When an operator closes the connection, the last frame is CANCELLED with request id 0.
//! - Omitted queue settings use the broker's defaults, `max_attempts` 0 is unlimited, and a message
//!   that lacks part of the ordering key is rejected. A push to a missing or dead-letter queue
//!   fails as a whole; an invalid id fails individually.
//! - `queue.stats` reports the age of the oldest deliverable message. `left` of `queue.redrive` is
//!   the dead-letter queue's size afterwards.
//! - Messages that do not fit in a reply are requeued, and a pop skips one that fits no reply. An
//!   event that exceeds the frame size counts as dropped.
//! - A reply may exceed `max_payload`, up to the hard limit, because of text escapes and base64.

mod active;
mod authority;
mod claims;
mod command;
mod config;
mod events;
mod fields;
mod hello;
mod input;
mod key_ops;
mod key_replies;
mod link;
mod long_work;
mod message;
mod on_pubsub;
mod on_queue;
mod on_server;
mod outbound;
mod payloads;
mod popped;
mod protocol;
mod published;
mod queue_replies;
mod queue_settings;
mod subs;
mod time;
mod undelivered;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_model::{ConnId, Millis, VhostInfo};

use crate::lifecycle::{Lifecycle, Limits};
use crate::login::Authentication;
pub use claims::AmaquetShared;
pub use config::{AmaquetConfig, AmaquetLimits, Dialect, NodeIdentity, ServerFacts};
pub use link::Amaquet;
use link::Link;

use crate::Actor;

/// The state of one connection. It uses no I/O, clock or threads.
pub type AmaquetSession = Lifecycle<Amaquet>;

impl AmaquetSession {
    /// Creates the session for a newly accepted connection.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<AmaquetConfig>, now: Millis) -> Self {
        let limits = Limits {
            handshake_frame_max: config.limits.max_payload,
            close_timeout_ms: config.limits.close_timeout_ms,
            outbound_bytes_max: config.limits.outbound_bytes_max,
            ..Limits::NONE
        };
        let amaquet = Amaquet {
            caller: (config.authentication == Authentication::Off).then_some(Actor::ANYONE),
            ..Amaquet::default()
        };
        let link = Link::new(amaquet, config.dialect, conn, config, limits, now);
        Self::start(link, None)
    }

    /// Continues an HTTP connection of `actor`, and ignores any API key in AUTH.
    #[must_use]
    pub fn upgraded(mut self, actor: Actor) -> Self {
        self.link.access.watched = actor.key().cloned();
        self.link.token_expiry = actor.token().and_then(|it| it.token_expiry());
        self.link.protocol.caller = Some(actor);
        self.link.protocol.is_upgraded = true;
        // Until its first frame, the connection counts against no quota, and cannot be evicted.
        self.link.timer = Some(input::PartialFrame::expected(self.link.now));
        self
    }

    /// Replaces the listener's virtual host. An API key in AUTH overrides this, unless it is a
    /// superadmin key.
    #[must_use]
    pub fn in_vhost(mut self, vhost: VhostInfo) -> Self {
        self.link.protocol.initial_vhost = Some(vhost.clone());
        self.link.protocol.selected_vhost = Some(vhost);
        self
    }
}

//! One Fila connection.
//!
//! ```text
//!                 on_bytes                       next_request
//!  socket ──────► frames ─► Open ─► on_*.rs ───► Requests ──────► engine
//!                             │ immediate replies
//!                             ▼
//!  socket ◄────── Outbound ◄─ events.rs, replies.rs ◄──────────── engine
//!         output                                    on_event
//! ```
//!
//! Drive it as described in [`crate::Session`].

mod access_token;
mod authority;
mod closing;
mod cluster;
mod cluster_replies;
mod config;
mod errors;
mod events;
mod fence;
mod handshake;
mod input;
mod keepalive;
mod key_replies;
mod link;
mod merged;
mod name;
mod on_admin;
mod on_cluster;
mod on_keys;
mod on_publish;
mod on_settle;
mod on_subscribe;
mod open;
mod outbound;
mod permissions;
mod protocol;
mod queue_settings;
mod replies;
mod resume;
mod slots;
mod throttles;
mod unsent;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_model::{ConnId, Millis, VhostInfo};

use crate::lifecycle::{Lifecycle, Limits};
use crate::reasons::PendingReasons;
use crate::requests::Retry;
pub use config::{Authentication, SessionConfig};
use handshake::AwaitHandshake;
pub use link::Fila;
use link::Link;
use outbound::Encoder;

use crate::Actor;

/// Maximum handshake size. The API key has at most 65,535 bytes; the rest allows for future fields.
const HANDSHAKE_BYTES_MAX: u32 = 128 << 10;

/// The state of one connection. It uses no I/O, clock or threads.
pub type FilaSession = Lifecycle<Fila>;

impl FilaSession {
    /// Creates the session for a newly accepted connection.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<SessionConfig>, now: Millis) -> Self {
        let max_frame_size = config.max_frame_size.max(SessionConfig::MAX_FRAME_SIZE_MIN);
        let limits = Limits {
            handshake_timeout_ms: config.handshake_timeout_ms,
            handshake_frame_max: max_frame_size.min(HANDSHAKE_BYTES_MAX),
            close_timeout_ms: config.pong_timeout_ms,
            outbound_bytes_max: config.outbound_bytes_max,
            subscriptions_max: config.subscriptions_max,
            ..Limits::NONE
        };
        let fila = Fila {
            listener: "fila",
            caller: Actor::ANYONE,
            is_upgraded: false,
            is_messaging: false,
            vhost: config.default_vhost(),
            token_request: None,
            lost: None,
            cluster: None,
            reasons: PendingReasons::default(),
            has_credit: false,
            can_resume: false,
            has_http_hints: false,
            fence: fence::Fence::default(),
        };
        let mut link = Link::new(fila, Encoder { max_frame_size }, conn, config, limits, now);
        link.requests.retry = Retry::Unordered;
        Self::start(link, Some(AwaitHandshake))
    }

    /// Replaces the listener's virtual host. An API key in the handshake overrides this, unless it
    /// is a superadmin key.
    #[must_use]
    pub fn in_vhost(mut self, vhost: VhostInfo) -> Self {
        self.link.protocol.vhost = vhost;
        self
    }

    /// Continues an HTTP connection of `actor`, and ignores any API key in the handshake.
    #[must_use]
    pub fn upgraded(mut self, actor: Actor) -> Self {
        self.link.access.watched = actor.key().cloned();
        self.link.token_expiry = actor.token().and_then(|it| it.token_expiry());
        self.link.protocol.caller = actor;
        self.link.protocol.is_upgraded = true;
        self
    }

    /// Names the connection's listener, as in [`tanda_model::NodeInfo`]; `fila` by default.
    #[must_use]
    pub const fn at_listener(mut self, name: &'static str) -> Self {
        self.link.protocol.listener = name;
        self
    }
}

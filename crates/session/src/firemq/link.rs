//! The FireMQ part of the state that all phases of a connection use.

use tanda_model::FrameLimit;

use crate::lifecycle;

pub(super) type Link = lifecycle::Link<Fire>;

/// The protocol of a [`FireSession`](super::FireSession).
#[derive(Debug)]
pub struct Fire {
    /// The name in the peer's certificate.
    pub(super) certificate: Option<String>,
    /// The virtual host in the URL of a WebSocket.
    pub(super) vhost: Option<String>,
    /// `conn_id` of `welcome`.
    pub(super) name: String,
}

impl Link {
    pub(super) const fn frame_limit(&self) -> FrameLimit {
        FrameLimit::fire(self.frame_max)
    }
}

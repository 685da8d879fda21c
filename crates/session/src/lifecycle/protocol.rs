//! What a protocol provides to the [`Lifecycle`](super::Lifecycle) in every state.

use std::fmt::Debug;
use std::sync::Arc;

use tanda_model::{ApiKey, ClusterView, CredentialError, Event, Millis, Request, VhostId};

use super::{Access, CloseReason, ClosingState, HandshakeState, Link, OpenState};
use crate::login::Identity;
use crate::status::Status;
use crate::{Actor, Buffers, Work};

/// A protocol's types. The value is its own per-connection state.
///
/// A function with the name of a [`Session`](crate::Session) method is the protocol's part of it.
pub(crate) trait Protocol: Debug + Sized {
    type Config: Debug;
    type Access: Access;
    /// The requests that the engine has not answered.
    type Pending: Debug + Default;
    /// What returns to the engine if a delivery is not written.
    type Undelivered: Debug;
    /// The settings for encoding frames.
    type Encoder: Debug;
    /// An error that is reported as part of a close.
    type Fault: Debug;
    type Timer: PeerTimer<Self>;
    type Handshake: HandshakeState<Self>;
    type Open: OpenState<Self>;
    type Closing: ClosingState<Self>;
    /// What [`Stall::Engine`](super::Stall::Engine) waits for.
    type Blocker: Copy + Debug + Eq;

    /// Whether frames wait in the input for an alarm, the publish rate or an earlier request. A
    /// protocol that refuses such requests instead never stalls or drains, and skips those checks.
    const STALLS: bool;
    /// Whether an open connection can take back subscriptions and their unwritten deliveries, as a
    /// change of the API keys or of the cluster may require.
    const WITHDRAWS: bool = false;

    /// Whether another frame may be decoded.
    fn has_capacity(link: &Link<Self>) -> bool;

    fn announced_bytes(link: &Link<Self>, input: &[u8]) -> Option<usize>;

    /// By default, the request is offered again after a delay.
    fn on_refused(link: &mut Link<Self>, request: Request) {
        link.requests.keep(link.now, request);
    }

    fn on_written(_link: &mut Link<Self>) {}

    /// The deadline of work that does not depend on the connection's state.
    fn next_deadline(_link: &Link<Self>) -> Option<Millis> {
        None
    }

    fn on_timer(_link: &mut Link<Self>) {}

    /// The connection's API key has new permissions, or is no longer valid.
    fn on_key_changed(_link: &mut Link<Self>, _key: Result<Arc<ApiKey>, CredentialError>) {}

    /// The token has expired. Returns whether the connection must close now.
    fn on_token_expired(_link: &mut Link<Self>) -> bool {
        true
    }

    /// The user of an upgraded HTTP connection has new permissions.
    fn on_user_changed(_link: &mut Link<Self>, _identity: &Arc<dyn Identity>) {}

    /// See [`crate::Session::subscriber`].
    fn subscriber(link: &mut Link<Self>) -> Option<Actor> {
        let user = link.access.user()?;
        Some(Actor::User(
            Arc::clone(&user.identity),
            user.vhost_name.as_str().into(),
        ))
    }

    fn on_cluster(_link: &mut Link<Self>, _view: &Arc<ClusterView>) {}

    fn is_administrative(_link: &Link<Self>) -> bool {
        false
    }

    fn withdraw_deliveries(_link: &mut Link<Self>) {}

    /// Runs before the output is discarded and the engine is told of the disconnect.
    fn close(_link: &mut Link<Self>) {}

    fn on_event_after_close(_link: &mut Link<Self>, _event: Event) {}

    fn is_long(_link: &Link<Self>, _work: Work<'_>) -> bool {
        false
    }

    /// Excludes the output.
    fn held_bytes(link: &Link<Self>, open: Option<&Self::Open>) -> usize;

    /// Excludes the deliveries.
    fn buffers(link: &Link<Self>, open: Option<&Self::Open>) -> Buffers;

    fn status(link: &Link<Self>, open: Option<&Self::Open>) -> Status;

    fn vhost<'a>(link: &'a Link<Self>, open: Option<&Self::Open>) -> Option<(VhostId, &'a str)> {
        open.and_then(|_| link.access.vhost())
    }

    fn assert_invariants(link: &Link<Self>, open: Option<&Self::Open>);
}

/// Detects an unresponsive peer, until the connection begins to close.
pub(crate) trait PeerTimer<P: Protocol>: Debug + Default {
    /// An open connection has received bytes.
    fn on_received(_link: &mut Link<P>) {}

    /// Runs after every input. Silence counts only while an open connection reads its socket.
    fn update(link: &mut Link<P>, is_reading: bool);

    fn deadline(link: &Link<P>) -> Option<Millis>;

    /// Does what is due, and returns a reason if the connection must close.
    fn on_timer(link: &mut Link<P>) -> Option<CloseReason<P>>;

    /// See [`crate::Session::probe`].
    fn probe(_link: &mut Link<P>) {}
}

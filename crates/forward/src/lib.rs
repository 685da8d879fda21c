//! Forwards the requests of a node's connections to the leader of a cluster, and the leader's
//! events back (docs/development/internals/forwarding.md).
//!
//! ```text
//!  connections ─ Request ─► Forwarder ─ Upstream ───► Gateway ─ Request ─► Engine
//!  connections ◄─ Event ─── Forwarder ◄─ Downstream ─ Gateway ◄─ Event ─── Engine
//!                           (every node)              (the leader)
//! ```
//!
//! A *session* in this crate is the stream between a forwarder and a gateway. Each new session
//! *attaches* the node's connections, which restores their state in the engine. When a queue moves,
//! its consumers *migrate*: the old group *releases* them, and the new group *adopts* them.
//!
//! The crate performs no I/O and reads no clock. Every `now` is the node's own monotonic time.

mod event;
mod forwarder;
mod gateway;
mod multiplexer;
mod packet;
mod request_kind;
mod stream;
mod undo;

pub use forwarder::{Forwarder, Leader, is_ambiguous};
pub use gateway::Gateway;
pub use multiplexer::{CallOrigin, CurrentRoutes, MetaReplica, Multiplexer};
pub use packet::{Downstream, ForwarderMessage, GatewayMessage, Upstream};

//! The views through which a node reads and sets the engine's state between steps.

use super::Engine;
use crate::leader::host::conditions::Conditions;
use crate::leader::host::pickup::Pickup;
use crate::leader::host::routes::RouteState;
use crate::leader::host::status::Status;

impl Engine {
    /// Read-only counters and lookups.
    #[must_use]
    pub fn status(&self) -> Status<'_> {
        Status {
            store: &self.core,
            consumers: &self.core.consumers,
            inbound: &self.inbound,
            routes: &self.routes,
            grace: &self.grace,
            deleted_queues: &self.deleted_queues,
        }
    }

    /// The state that routes depend on.
    #[must_use]
    pub fn route_state(&self) -> RouteState<'_> {
        RouteState {
            store: &self.core,
            watches: &self.watches,
            policies: &self.policies,
        }
    }

    /// Tells the engine about its node: free space, the clock and the cluster version.
    #[must_use]
    pub const fn conditions(&mut self) -> Conditions<'_> {
        Conditions {
            core: &mut self.core,
            is_preparing: &mut self.is_preparing,
        }
    }

    /// Hands over what the engine has produced for its node, rather than for a connection.
    #[must_use]
    pub const fn pickup(&mut self) -> Pickup<'_> {
        Pickup {
            core: &mut self.core,
            scripts: &mut self.scripts,
            deleted_queues: &mut self.deleted_queues,
            taken: &mut self.taken,
        }
    }
}

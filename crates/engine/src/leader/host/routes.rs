//! What a node needs from the meta leader to route publishes.

use tanda_model::cluster::local_routes::LeaderRoutes;
use tanda_routing::RouteTables;

use crate::leader::policy::Policies;
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;

/// The engine's routing state, which includes uncommitted changes.
#[derive(Clone, Copy)]
pub struct RouteState<'a> {
    pub(crate) store: &'a QueueStore,
    pub(crate) watches: &'a Watches,
    pub(crate) policies: &'a Policies,
}

impl<'a> RouteState<'a> {
    /// A number that grows with every change that can affect a route.
    #[must_use]
    pub const fn revision(self) -> u64 {
        self.store.topology().revision() + self.watches.revision()
    }

    /// The part that followers have too.
    #[must_use]
    pub fn tables(self) -> &'a dyn RouteTables {
        self.store.state()
    }

    /// The routes that [`Self::tables`] alone do not determine.
    #[must_use]
    pub fn leader_routes(self) -> LeaderRoutes {
        let vhosts = self
            .policies
            .by_vhost
            .iter()
            .filter(|it| it.1.sets_alternate());
        LeaderRoutes::new(self.watches.exchanges(), vhosts.map(|it| *it.0))
    }
}

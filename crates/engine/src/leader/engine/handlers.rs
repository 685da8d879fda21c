//! The parts of the state that each handler borrows.

use super::Engine;
use crate::leader::activate::Activator;
use crate::leader::admin::create::Creator;
use crate::leader::admin::declare::Declarer;
use crate::leader::admin::policies::PolicyAdmin;
use crate::leader::admin::remove::Remover;
use crate::leader::admin::update::Updater;
use crate::leader::attach::Connections;
use crate::leader::attach::graces::Graces;
use crate::leader::catalog::Catalog;
use crate::leader::catalog::watches::WatchAdmin;
use crate::leader::dead_letter::sender::DeadLetterSender;
use crate::leader::enqueue::admission::Admitter;
use crate::leader::groups::catalog_sync::orders::Orders;
use crate::leader::groups::catalog_sync::sharing::Sharer;
use crate::leader::groups::dead_letters::arrivals::Arrivals;
use crate::leader::groups::dead_letters::batch_router::BatchRouter;
use crate::leader::groups::dead_letters::departures::DepartureSender;
use crate::leader::groups::moves::coordinator::Mover;
use crate::leader::groups::placement::locate::Locator;
use crate::leader::groups::throttle_grants::Granting;
use crate::leader::host::conditions::Conditions;
use crate::leader::host::pickup::Pickup;
use crate::leader::host::routes::RouteState;
use crate::leader::host::status::Status;
use crate::leader::inspect::Inspector;
use crate::leader::jobs::JobRunner;
use crate::leader::jobs::explain::Explainer;
use crate::leader::jobs::start::JobStarter;
use crate::leader::kv::Kv;
use crate::leader::publish::Publisher;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::runner::ScriptRunner;
use crate::leader::timers::Timers;
use crate::leader::transaction::Transaction;

impl Engine {
    /// Read-only counters and lookups.
    #[must_use]
    pub const fn status(&self) -> Status<'_> {
        Status::new(
            &self.core.store,
            &self.core.consumers,
            &self.inbound,
            &self.routes,
            &self.grace,
            &self.deleted_queues,
        )
    }

    /// The state that routes depend on.
    #[must_use]
    pub const fn route_state(&self) -> RouteState<'_> {
        RouteState {
            store: &self.core.store,
            watches: &self.watches,
            policies: &self.policies,
        }
    }

    /// Tells the engine about its node: free space, the clock and the cluster version.
    #[must_use]
    pub const fn conditions(&mut self) -> Conditions<'_> {
        Conditions::new(
            &mut self.core.store,
            &mut self.core.throttles,
            &mut self.is_preparing,
        )
    }

    /// Hands over what the engine has produced for its node, rather than for a connection.
    #[must_use]
    pub const fn pickup(&mut self) -> Pickup<'_> {
        Pickup::new(
            &mut self.core.store,
            &mut self.scripts,
            &mut self.deleted_queues,
            &mut self.taken,
        )
    }

    pub(super) fn dead_letters(&mut self) -> DeadLetterSender<'_> {
        DeadLetterSender {
            core: &mut self.core,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            departures: &mut self.departures,
        }
    }

    pub(super) fn script_runner(&mut self) -> ScriptRunner<'_> {
        ScriptRunner::new(
            &mut self.core,
            &mut self.inbound,
            &mut self.scripts,
            &mut self.replies,
        )
    }

    pub(super) fn reconfigurer(&mut self) -> Reconfigurer<'_> {
        Reconfigurer::new(&mut self.core, &mut self.policies)
    }

    pub(super) fn admitter(&mut self) -> Admitter<'_> {
        Admitter::new(&mut self.core, &mut self.inbound)
    }

    pub(super) fn graces(&mut self) -> Graces<'_> {
        Graces::new(&mut self.core, &mut self.grace)
    }

    pub(super) fn kv(&mut self) -> Kv<'_> {
        Kv::new(&mut self.core, &self.routes, &self.watches)
    }

    pub(super) fn remover(&mut self) -> Remover<'_> {
        Remover::new(&mut self.core, &mut self.inbound, &mut self.deleted_queues)
    }

    pub(super) fn publisher(&mut self) -> Publisher<'_> {
        Publisher {
            core: &mut self.core,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            policies: &mut self.policies,
            replies: &mut self.replies,
        }
    }

    pub(super) fn transaction(&mut self) -> Transaction<'_> {
        Transaction {
            core: &mut self.core,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            departures: &mut self.departures,
        }
    }

    pub(super) fn creator(&mut self) -> Creator<'_> {
        Creator::new(
            &mut self.core,
            &mut self.policies,
            &mut self.scripts,
            &mut self.directory,
        )
    }

    pub(super) fn connections(&mut self) -> Connections<'_> {
        Connections::new(
            &mut self.core,
            &mut self.inbound,
            &mut self.watches,
            &mut self.grace,
        )
    }

    pub(super) fn timers(&mut self) -> Timers<'_> {
        Timers::new(
            &mut self.core,
            &mut self.replies,
            &mut self.settle_scratch,
            &self.is_preparing,
        )
    }

    pub(super) fn granting(&mut self) -> Granting<'_> {
        Granting::new(
            &mut self.core.store,
            &mut self.core.throttles,
            &mut self.calls,
            &mut self.grantor,
        )
    }

    pub(super) fn activator(&mut self) -> Activator<'_> {
        Activator::new(
            &mut self.core,
            &mut self.policies,
            &mut self.scripts,
            &mut self.grace,
        )
    }

    pub(super) fn job_starter(&mut self) -> JobStarter<'_> {
        JobStarter::new(&mut self.core, &mut self.jobs)
    }

    pub(super) fn inspector(&self) -> Inspector<'_> {
        Inspector::new(
            &self.core,
            &self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn catalog(&mut self) -> Catalog<'_> {
        Catalog::new(
            &mut self.core,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }

    pub(super) fn declarer(&mut self) -> Declarer<'_> {
        Declarer {
            core: &mut self.core,
            policies: &mut self.policies,
            scripts: &mut self.scripts,
            names_generated: &mut self.names_generated,
            waiting: &mut self.declarations,
            directory: &mut self.directory,
        }
    }

    pub(super) fn updater(&mut self) -> Updater<'_> {
        Updater::new(
            &mut self.core,
            &mut self.policies,
            &mut self.scripts,
            &mut self.sharing.reports,
        )
    }

    pub(super) fn locator(&mut self) -> Locator<'_> {
        Locator::new(&mut self.core, &mut self.calls, &mut self.directory)
    }

    pub(super) fn mover(&mut self) -> Mover<'_> {
        Mover::new(
            &mut self.core,
            &mut self.calls,
            &mut self.directory,
            &mut self.moves,
            &mut self.sharing,
            &self.grantor,
        )
    }

    pub(super) fn arrivals(&mut self) -> Arrivals<'_> {
        Arrivals::new(&mut self.core, &mut self.inbound, &mut self.policies)
    }

    pub(super) fn sharer(&mut self) -> Sharer<'_> {
        Sharer::new(
            &mut self.core,
            &mut self.calls,
            &mut self.directory,
            &mut self.sharing,
            &self.grantor,
        )
    }

    pub(super) fn departure_sender(&mut self) -> DepartureSender<'_> {
        DepartureSender::new(&mut self.core, &mut self.calls, &mut self.departures)
    }

    pub(super) fn orders(&mut self) -> Orders<'_> {
        Orders::new(
            &mut self.core.store,
            &mut self.core.throttles,
            &mut self.policies,
            &mut self.sharing,
            &mut self.calls,
        )
    }

    pub(super) fn batch_router(&mut self) -> BatchRouter<'_> {
        BatchRouter {
            core: &mut self.core,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            policies: &mut self.policies,
        }
    }

    pub(super) fn explainer(&mut self) -> Explainer<'_> {
        Explainer::new(
            &mut self.core,
            &self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn policy_admin(&mut self) -> PolicyAdmin<'_> {
        PolicyAdmin::new(
            &mut self.core,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }

    pub(super) fn job_runner(&mut self) -> JobRunner<'_> {
        JobRunner::new(
            &mut self.core,
            &mut self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn watch_admin(&mut self) -> WatchAdmin<'_> {
        WatchAdmin::new(
            &mut self.core.store,
            &mut self.core.consumers,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }
}

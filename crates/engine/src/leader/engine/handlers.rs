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
use crate::leader::consumers::flow::FlowControl;
use crate::leader::dead_letter::sender::DeadLetterSender;
use crate::leader::delivery::Scheduler;
use crate::leader::delivery::trim::Trimmer;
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
use crate::leader::settle::Settlements;
use crate::leader::settle::returns::Requeuer;
use crate::leader::timers::Timers;
use crate::leader::transaction::Transaction;

impl Engine {
    /// Read-only counters and lookups.
    #[must_use]
    pub const fn status(&self) -> Status<'_> {
        Status::new(
            &self.store,
            &self.consumers,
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
            store: &self.store,
            watches: &self.watches,
            policies: &self.policies,
        }
    }

    /// Tells the engine about its node: free space, the clock and the cluster version.
    #[must_use]
    pub const fn conditions(&mut self) -> Conditions<'_> {
        Conditions::new(&mut self.store, &mut self.throttles, &mut self.is_preparing)
    }

    /// Hands over what the engine has produced for its node, rather than for a connection.
    #[must_use]
    pub const fn pickup(&mut self) -> Pickup<'_> {
        Pickup::new(
            &mut self.store,
            &mut self.scripts,
            &mut self.deleted_queues,
            &mut self.taken,
        )
    }

    pub(super) fn flow(&mut self) -> FlowControl<'_> {
        FlowControl::new(&mut self.store, &mut self.consumers)
    }

    pub(super) fn dead_letters(&mut self) -> DeadLetterSender<'_> {
        DeadLetterSender {
            store: &mut self.store,
            consumers: &mut self.consumers,
            throttles: &mut self.throttles,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            departures: &mut self.departures,
        }
    }

    pub(super) fn scheduler(&mut self) -> Scheduler<'_> {
        Scheduler::new(&mut self.store, &mut self.consumers, &mut self.throttles)
    }

    pub(super) fn script_runner(&mut self) -> ScriptRunner<'_> {
        ScriptRunner::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.inbound,
            &mut self.scripts,
            &mut self.replies,
        )
    }

    pub(super) fn reconfigurer(&mut self) -> Reconfigurer<'_> {
        Reconfigurer::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.policies,
        )
    }

    pub(super) fn admitter(&mut self) -> Admitter<'_> {
        Admitter::new(&mut self.store, &mut self.inbound)
    }

    pub(super) fn requeuer(&mut self) -> Requeuer<'_> {
        Requeuer::new(&mut self.store, &mut self.consumers, &mut self.throttles)
    }

    pub(super) fn graces(&mut self) -> Graces<'_> {
        Graces::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.grace,
        )
    }

    pub(super) fn kv(&mut self) -> Kv<'_> {
        Kv::new(&mut self.store, &self.routes, &self.watches)
    }

    pub(super) fn remover(&mut self) -> Remover<'_> {
        Remover::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.inbound,
            &mut self.deleted_queues,
        )
    }

    pub(super) fn trimmer(&mut self) -> Trimmer<'_> {
        Trimmer::new(&mut self.store, &mut self.consumers, &mut self.throttles)
    }

    pub(super) fn publisher(&mut self) -> Publisher<'_> {
        Publisher {
            store: &mut self.store,
            consumers: &mut self.consumers,
            throttles: &mut self.throttles,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            policies: &mut self.policies,
            replies: &mut self.replies,
        }
    }

    pub(super) fn settlements(&mut self) -> Settlements<'_> {
        Settlements::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.replies,
            &mut self.settle_scratch,
        )
    }

    pub(super) fn transaction(&mut self) -> Transaction<'_> {
        Transaction {
            store: &mut self.store,
            consumers: &mut self.consumers,
            throttles: &mut self.throttles,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            departures: &mut self.departures,
        }
    }

    pub(super) fn watch_admin(&mut self) -> WatchAdmin<'_> {
        WatchAdmin::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }

    pub(super) fn creator(&mut self) -> Creator<'_> {
        Creator::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.policies,
            &mut self.scripts,
            &mut self.directory,
        )
    }

    pub(super) fn connections(&mut self) -> Connections<'_> {
        Connections::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.inbound,
            &mut self.watches,
            &mut self.grace,
        )
    }

    pub(super) fn timers(&mut self) -> Timers<'_> {
        Timers::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.replies,
            &mut self.settle_scratch,
            &self.is_preparing,
        )
    }

    pub(super) fn granting(&mut self) -> Granting<'_> {
        Granting::new(
            &mut self.store,
            &mut self.throttles,
            &mut self.calls,
            &mut self.grantor,
        )
    }

    pub(super) fn activator(&mut self) -> Activator<'_> {
        Activator::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.policies,
            &mut self.scripts,
            &mut self.grace,
        )
    }

    pub(super) fn job_starter(&mut self) -> JobStarter<'_> {
        JobStarter::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.jobs,
        )
    }

    pub(super) fn explainer(&mut self) -> Explainer<'_> {
        Explainer::new(
            &mut self.store,
            &self.consumers,
            &self.throttles,
            &self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn inspector(&self) -> Inspector<'_> {
        Inspector::new(
            &self.store,
            &self.consumers,
            &self.throttles,
            &self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn catalog(&mut self) -> Catalog<'_> {
        Catalog::new(
            &mut self.store,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }

    pub(super) fn declarer(&mut self) -> Declarer<'_> {
        Declarer {
            store: &mut self.store,
            consumers: &mut self.consumers,
            throttles: &mut self.throttles,
            policies: &mut self.policies,
            scripts: &mut self.scripts,
            names_generated: &mut self.names_generated,
            waiting: &mut self.declarations,
            directory: &mut self.directory,
        }
    }

    pub(super) fn updater(&mut self) -> Updater<'_> {
        Updater::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.policies,
            &mut self.scripts,
            &mut self.sharing.reports,
        )
    }

    pub(super) fn policy_admin(&mut self) -> PolicyAdmin<'_> {
        PolicyAdmin::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.routes,
            &mut self.watches,
            &mut self.policies,
        )
    }

    pub(super) fn job_runner(&mut self) -> JobRunner<'_> {
        JobRunner::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.inbound,
            &self.routes,
            &self.deleted_queues,
        )
    }

    pub(super) fn locator(&mut self) -> Locator<'_> {
        Locator::new(&mut self.store, &mut self.calls, &mut self.directory)
    }

    pub(super) fn mover(&mut self) -> Mover<'_> {
        Mover::new(
            &mut self.store,
            &mut self.calls,
            &mut self.directory,
            &mut self.moves,
            &mut self.sharing,
            &self.grantor,
        )
    }

    pub(super) fn arrivals(&mut self) -> Arrivals<'_> {
        Arrivals::new(
            &mut self.store,
            &mut self.consumers,
            &mut self.throttles,
            &mut self.inbound,
            &mut self.policies,
        )
    }

    pub(super) fn sharer(&mut self) -> Sharer<'_> {
        Sharer::new(
            &mut self.store,
            &mut self.calls,
            &mut self.directory,
            &mut self.sharing,
            &self.grantor,
        )
    }

    pub(super) fn departure_sender(&mut self) -> DepartureSender<'_> {
        DepartureSender::new(&mut self.store, &mut self.calls, &mut self.departures)
    }

    pub(super) fn orders(&mut self) -> Orders<'_> {
        Orders::new(
            &mut self.store,
            &mut self.throttles,
            &mut self.policies,
            &mut self.sharing,
            &mut self.calls,
        )
    }

    pub(super) fn batch_router(&mut self) -> BatchRouter<'_> {
        BatchRouter {
            store: &mut self.store,
            consumers: &mut self.consumers,
            throttles: &mut self.throttles,
            inbound: &mut self.inbound,
            routes: &mut self.routes,
            watches: &mut self.watches,
            policies: &mut self.policies,
        }
    }
}

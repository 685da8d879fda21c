//! The parts of the engine that each handler borrows.

/// Defines a macro for each `name = Handler(parts of the core; other fields of the engine)`.
///
/// `name!(engine)` constructs the handler under a guard, which does the bookkeeping at the end of
/// the statement. A method could not return both the guard and a handler that borrows it.
macro_rules! handlers {
    ($($name:ident = $($path:ident)::+(
        $(core $(.$part:ident)?),+; $($($field:ident).+),*
    );)*) => {$(
        macro_rules! $name {
            ($engine:expr) => {
                match &mut *$engine.core.change() {
                    core => $crate::leader::$($path)::+::new(
                        $(&mut (*core)$(.$part)?,)+
                        $(&mut $engine.$($field).+,)*
                    ),
                }
            };
        }
    )*};
}

handlers! {
    activator = activate::Activator(core; policies, scripts, grace);
    admitter = enqueue::admission::Admitter(core; inbound);
    arrivals = groups::dead_letters::arrivals::Arrivals(core; inbound, policies);
    batch_router = groups::dead_letters::batch_router::BatchRouter(
        core; inbound, routes, watches, policies
    );
    catalog = catalog::Catalog(core; routes, watches, policies);
    client_log = attach::client_log::ClientLog(core.store, core.consumers;);
    connections = attach::Connections(core; inbound, watches, grace);
    copy_source = groups::moves::copy::source::CopySource(core; transfers.outgoing);
    creator = admin::create::Creator(core; policies, scripts, directory);
    dead_letters = dead_letter::sender::DeadLetterSender(
        core; inbound, routes, watches, departures
    );
    declarer = admin::declare::Declarer(
        core; policies, names_generated, scripts, directory, declarations
    );
    departure_sender = groups::dead_letters::departures::DepartureSender(core; calls, departures);
    explainer = jobs::explain::Explainer(core; inbound, routes, deleted_queues);
    graces = attach::graces::Graces(core; grace);
    granting = groups::throttle_grants::Granting(core.store, core.throttles; calls, grantor);
    job_runner = jobs::JobRunner(core; inbound, routes, deleted_queues);
    job_starter = jobs::start::JobStarter(core; jobs);
    kv = kv::Kv(core; routes, watches);
    locator = groups::placement::locate::Locator(core; calls, directory);
    message_importer = enqueue::import::MessageImporter(core; inbound);
    metric_queries = inspect::metrics::MetricQueries(core.store, core.consumers;);
    mover = groups::moves::coordinator::Mover(core; calls, directory, moves, sharing, grantor);
    orders = groups::catalog_sync::orders::Orders(
        core.store, core.throttles; policies, sharing, calls
    );
    orphan_keeper = groups::dead_letters::orphans::OrphanKeeper(core; orphans);
    placements = groups::placement::directory::Placements(core; directory);
    policy_admin = admin::policies::PolicyAdmin(core; routes, watches, policies);
    publisher = publish::Publisher(core; inbound, routes, watches, policies, replies);
    receipt_checker = groups::dead_letters::receipts::ReceiptChecker(
        core; calls, orphans, directory.hints
    );
    reconfigurer = reconfigure::Reconfigurer(core; policies);
    remover = admin::remove::Remover(core; inbound, deleted_queues);
    script_jobs = script::ScriptJobs(core; scripts);
    script_runner = script::runner::ScriptRunner(core; inbound, scripts, replies);
    settlements = settle::Settlements(core; replies, settle_scratch);
    sharer = groups::catalog_sync::sharing::Sharer(core; calls, directory, sharing, grantor);
    timers = timers::Timers(core; replies, settle_scratch, is_preparing);
    transaction = transaction::Transaction(core; inbound, routes, watches, departures);
    updater = admin::update::Updater(core; policies, scripts, sharing.reports);
    watch_admin = catalog::watches::WatchAdmin(
        core.store, core.consumers; routes, watches, policies
    );
}

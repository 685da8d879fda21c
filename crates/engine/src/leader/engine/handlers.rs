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
                    core => $($path)::+::new(
                        $(&mut (*core)$(.$part)?,)+
                        $(&mut $engine.$($field).+,)*
                    ),
                }
            };
        }
    )*};
}

handlers! {
    activator = crate::leader::activate::Activator(core; policies, scripts, grace);
    admitter = crate::leader::enqueue::admission::Admitter(core; inbound);
    arrivals = crate::leader::groups::dead_letters::arrivals::Arrivals(core; inbound, policies);
    letter_batch_router =
        crate::leader::groups::dead_letters::letter_batch_router::LetterBatchRouter(
            core; inbound, routes, watches, policies
        );
    catalog = crate::leader::catalog::Catalog(core; routes, watches, policies);
    client_log = crate::leader::attach::client_log::ClientLog(core.store, core.consumers;);
    connections = crate::leader::attach::Connections(core; inbound, watches, grace);
    copy_source = crate::leader::groups::moves::copy::source::CopySource(core; transfers.outgoing);
    creator = crate::leader::admin::create::Creator(core; policies, scripts, directory);
    dead_letters = crate::leader::dead_letter::sender::DeadLetterSender(
        core; inbound, routes, watches, departures
    );
    declarer = crate::leader::admin::declare::Declarer(
        core; policies, names_generated, scripts, directory, declarations
    );
    departure_sender = crate::leader::groups::dead_letters::departures::DepartureSender(
        core; calls, departures
    );
    explainer = crate::leader::inspect::operations::explain::Explainer(
        core; inbound, routes
    );
    graces = crate::leader::attach::graces::Graces(core; grace);
    throttle_calls = crate::leader::groups::throttle_calls::ThrottleCalls(
        core.store, core.throttles; calls, grantor
    );
    job_batch_admin = crate::leader::job_batches::admin::JobBatchAdmin(core; operations);
    job_batch_runner = crate::leader::job_batches::runner::JobBatchRunner(
        core; inbound, calls, operations
    );
    operation_runner = crate::leader::inspect::operations::OperationRunner(
        core; inbound, routes
    );
    operation_starter =
        crate::leader::inspect::operations::start::OperationStarter(core; operations);
    kv = crate::leader::kv::Kv(core; routes, watches);
    locator = crate::leader::groups::placement::locate::Locator(core; calls, directory);
    message_importer = crate::leader::enqueue::import::MessageImporter(core; inbound);
    metric_queries = crate::leader::inspect::metrics::MetricQueries(
        core.store, core.consumers; sample_digests
    );
    mover = crate::leader::groups::moves::coordinator::Mover(
        core.store, core.throttles; calls, directory, moves, sharing
    );
    orders = crate::leader::groups::catalog_sync::orders::Orders(
        core.store, core.throttles; policies, sharing, calls
    );
    orphan_keeper = crate::leader::groups::dead_letters::orphans::OrphanKeeper(core; orphans);
    placements = crate::leader::groups::placement::directory::Placements(core; directory);
    tenant_pauses = crate::leader::admin::tenant_pauses::TenantPauses(core; policies);
    policy_admin = crate::leader::admin::policies::PolicyAdmin(core; routes, watches, policies);
    publisher = crate::leader::publish::Publisher(
        core; inbound, routes, watches, policies, replies
    );
    receipt_checker = crate::leader::groups::dead_letters::receipts::ReceiptChecker(
        core; calls, orphans, directory.hints
    );
    reconfigurer = crate::leader::reconfigure::Reconfigurer(core; policies);
    remover = crate::leader::admin::remove::Remover(core; inbound, deleted_queues);
    report_admin = crate::leader::reports::admin::ReportAdmin(core;);
    report_runner = crate::leader::reports::runner::ReportRunner(core; inbound);
    schedule_admin = crate::leader::schedules::admin::ScheduleAdmin(core; inbound, schedules);
    schedule_runner = crate::leader::schedules::runner::ScheduleRunner(core; inbound, schedules);
    script_runs = crate::leader::script::ScriptRuns(core; scripts);
    script_runner = crate::leader::script::runner::ScriptRunner(core; inbound, scripts, replies);
    settlements = crate::leader::settle::Settlements(core; replies, settle_scratch);
    sharer = crate::leader::groups::catalog_sync::sharing::Sharer(
        core.store, core.throttles; calls, directory, sharing
    );
    timers = crate::leader::timers::Timers(core; replies, settle_scratch, is_preparing);
    transaction = crate::leader::transaction::Transaction(
        core; inbound, routes, watches, departures
    );
    updater = crate::leader::admin::update::Updater(core; policies, scripts, sharing.reports);
    watch_admin = crate::leader::catalog::watches::WatchAdmin(
        core.store, core.consumers; routes, watches, policies
    );
}

//! Passes each request and timer to the handler that is responsible for it, and each handler's
//! result to the next one.

#[macro_use]
mod handlers;

mod admin;
#[cfg(test)]
mod atomic_tests;
mod connections;
#[cfg(test)]
mod dead_letter_tests;
mod deletion;
mod groups;
mod host;
mod start;

use std::collections::VecDeque;

use tanda_model::{
    ConnId, DeliveryBatch, KvInput, Millis, Output, PublishBatch, PublishItem, QueueRequest,
    ReplyTo, Request, WatchRequest,
};

use crate::Journal;
use crate::leader::admin::closing::{ClosedQueues, closed_exchanges};
use crate::leader::admin::vhost_deletion::VhostDeletions;
use crate::leader::admin::waiting::WaitingDeclarations;
use crate::leader::attach::graces::Abandoned;
use crate::leader::attach::timers::Grace;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::departures::Departures;
use crate::leader::deferred::DeferredReplies;
use crate::leader::delivery::Scheduler;
use crate::leader::delivery::get::Gets;
use crate::leader::delivery::resume::Resumer;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::delivery::wake::ThrottleWaker;
use crate::leader::enqueue::Inbound;
use crate::leader::groups::calls::Calls;
use crate::leader::groups::catalog_sync::sharing::Sharing;
use crate::leader::groups::dead_letters::orphans::OrphanSchedule;
use crate::leader::groups::dead_letters::relay::Relays;
use crate::leader::groups::moves::copy::Transfers;
use crate::leader::groups::moves::table::Moves;
use crate::leader::groups::placement::directory::Directory;
use crate::leader::host::pickup::TakenVersions;
use crate::leader::inspect::Inspector;
use crate::leader::inspect::operations::{Operation, SliceResult};
use crate::leader::inspect::sample_changes::SampleDigests;
use crate::leader::paging::WRITES_MAX;
use crate::leader::policy::Policies;
use crate::leader::publish::refuse_overloaded;
use crate::leader::routing::{RouteScratch, Router};
use crate::leader::schedules::ScheduleScratch;
use crate::leader::schedules::runner::ScheduleRunner;
use crate::leader::script::Scripts;
use crate::leader::script::runner::AfterScript;
use crate::leader::settle::outcome::SettleScratch;
use crate::leader::settle::returns::Requeuer;
use crate::leader::store::guard::Guarded;
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::watch::Watches;
use crate::state::snapshot::SnapshotProgress;
use crate::throttle::groups::grantor::Grantor;
use crate::throttle::permits::Outcome;

/// Acknowledgement timeouts, and graces, that end in one pass.
const CLIENT_TIMERS_MAX: usize = 64;

/// One shard of the broker, as its leader. It owns the state, and lends parts of it to handlers.
pub struct Engine {
    core: Guarded<LeaderCore>,
    inbound: Inbound,
    routes: RouteScratch,
    watches: Watches,
    policies: Policies,
    schedules: ScheduleScratch,
    scripts: Scripts,
    replies: DeferredReplies,
    settle_scratch: SettleScratch,
    grace: Grace,
    declarations: WaitingDeclarations,
    operations: VecDeque<Operation>,
    sample_digests: SampleDigests,
    closed: ClosedQueues,
    vhost_deletions: VhostDeletions,
    deleted_queues: DeletedQueues,
    snapshot: Option<SnapshotProgress>,
    taken: TakenVersions,
    /// The number of queue names generated so far.
    names_generated: u64,
    /// See `Conditions::on_preparing`.
    is_preparing: bool,

    // The work across groups.
    calls: Calls,
    directory: Directory,
    moves: Moves,
    transfers: Transfers,
    sharing: Sharing,
    relays: Relays,
    grantor: Grantor,
    departures: Departures,
    orphans: OrphanSchedule,
}

impl Engine {
    /// Takes one request. Answers go to `out`, each with the log position it waits for.
    pub fn handle(
        &mut self,
        now: Millis,
        journal: &mut dyn Journal,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        let cx = &mut Cx { now, journal, out };
        self.core.change().begin_step(now);
        if self.core.config().has_groups && self.core.lookup().refuse_misdirected(cx, &request) {
            return;
        }
        if !self.closed.is_empty() {
            let queues = self.closed.conflicts(&self.core, &request);
            self.delete_queues(cx, queues);
            let exchanges = closed_exchanges(&self.core, &request).unwrap_or_default();
            catalog!(self).delete_exchanges(cx, exchanges);
        }
        self.dispatch(cx, request);
        self.routes.end_step();
        if self.core.is_suspended(now) {
            return;
        }
        self.core.change().flow().run_handovers();
        if !self.core.agenda().are_dead_letters_costly {
            dead_letters!(self).run_dead_letters(cx);
        }
        self.run_urgent(cx);
        self.end_step(cx);
    }

    /// Runs one bounded pass: due timers, slices of long operations, then deliveries. Returns true
    /// if more work is ready.
    #[must_use]
    pub fn run(&mut self, now: Millis, journal: &mut dyn Journal, out: &mut Vec<Output>) -> bool {
        let cx = &mut Cx { now, journal, out };
        self.core.change().begin_step(now);
        self.routes.end_step();
        if self.core.is_suspended(now) {
            ThrottleWaker::new(&mut self.core.change()).drain_queues();
            // A walk waits for these scans, and the next policy lease may wait for the walk.
            LeaseLog::new(&mut self.core.change()).continue_scans(cx);
            // A data group's walks have no replies.
            drop(reconfigurer!(self).walk_slice(cx));
            orders!(self).answer_applied(cx);
            orders!(self).renew_lease(cx);
            return self.core.agenda().policies.is_walking();
        }
        Resumer::new(&mut self.core.change()).resume_fetched(cx);
        self.run_timers(cx);
        schedule_runner!(self).run(cx);
        self.delete_closed(cx);
        if let Some(slice) = self.vhost_deletions.next_slice(&self.core) {
            self.delete_in_vhost(cx, slice);
        }
        declarer!(self).retry_waiting(cx);
        kv!(self).run_kv(cx);
        ThrottleWaker::new(&mut self.core.change()).run_throttles(cx);
        remover!(self).clean_up_deleted(cx);
        Requeuer::new(&mut self.core.change()).run_returns(cx);
        self.core.change().flow().run_handovers();
        let operation = self
            .operations
            .iter()
            .position(|operation| operation.can_run(&self.core));
        let operation = operation.and_then(|at| self.operations.remove(at));
        self.run_operation(cx, operation);
        updater!(self).continue_committing(cx);
        policy_admin!(self).add_override_units(cx);
        let applied = reconfigurer!(self).walk_slice(cx);
        if let Some((to, reply)) = applied {
            self.answer(cx, to, reply.into());
        }
        Trimmer::new(&mut self.core.change()).scan_backlog(cx);
        dead_letters!(self).run_dead_letters(cx);
        job_batch_runner!(self).run(cx);
        report_runner!(self).run(cx);
        self.run_urgent(cx);
        self.core.change().flow().run_waiters(now);
        Gets::new(&mut self.core.change()).retry_waiting(cx);
        Scheduler::new(&mut self.core.change()).deliver(cx);
        self.run_groups(cx);
        self.core.change().agenda_mut().reports.feeds.run(cx);
        self.end_step(cx);
        self.core.has_work(now)
            || self.core.throttles.has_work(now)
            || self.core.state().keyspaces.has_work(now)
            || ScheduleRunner::next_time(&self.core).is_some_and(|at| at <= now)
            || !self.inbound.refused.is_empty()
            || self
                .operations
                .iter()
                .any(|operation| operation.can_run(&self.core))
            || !self.closed.is_empty()
            || !self.vhost_deletions.is_empty()
            || !self.deleted_queues.is_empty()
            || self.transfers.outgoing.has_work()
    }

    /// When `run` must next be called if no request arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let renewal = self.core.policy_lease().next_time(self.core.config());
        if self.core.is_suspended(self.core.metrics().now) {
            return renewal;
        }
        let times = [
            renewal,
            self.core.agenda().next_timer(),
            self.core.state().keyspaces.next_time(),
            self.core.consumers.budgets.waiters.next_deadline(),
            self.core.throttles.next_time(),
            self.core
                .throttles
                .tokens
                .as_ref()
                .and_then(|it| it.next_time()),
            ScheduleRunner::next_time(&self.core),
            self.grace.next_time(),
            self.declarations.next_time(),
            self.directory.next_time(),
            self.moves.next_time(),
            self.transfers.outgoing.next_time(),
            self.transfers.discarder.next_time(&self.core),
            self.sharing.next_time(),
            self.grantor.next_time(),
            self.orphans.next_time(),
        ];
        times.into_iter().flatten().min()
    }

    /// Reverts a delivery that the node has withheld, or whose subscription is ending. The messages
    /// are requeued without counting the attempt; credit and outbound budget are refunded. Call
    /// before handling the `Disconnect` or `Unsubscribe`.
    pub fn undelivered(
        &mut self,
        now: Millis,
        journal: &mut dyn Journal,
        conn: ConnId,
        batch: &DeliveryBatch,
    ) {
        let cx = &mut Cx {
            now,
            journal,
            out: &mut Vec::new(),
        };
        Requeuer::new(&mut self.core.change()).on_undelivered(cx, conn, batch);
        debug_assert!(
            cx.out.is_empty(),
            "a requeue has outputs that nothing sends"
        );
        self.core.change().flow().run_handovers();
    }

    /// Reports that a delivery is being sent, which is when its throttles count it. Call once for
    /// every batch with [`DeliveryBatch::throttled`] set, unless it goes to
    /// [`Self::undelivered`].
    pub fn released(&mut self, now: Millis, batch: &mut DeliveryBatch) {
        if core::mem::replace(&mut batch.throttled, false) {
            let permits = batch.items.iter_mut();
            let permits = permits.map(|item| core::mem::take(&mut item.permit));
            let throttles = &mut self.core.change().throttles;
            let buckets = throttles.end_permits(now, permits, Outcome::Sent);
            throttles.follow_buckets(now, buckets.iter().map(|it| it.0));
        }
    }

    /// Reports the memory to set aside for everything but `Status::vhost_memory_bytes`, and
    /// updates the restrictions. Call it periodically.
    pub fn on_memory_measured(
        &mut self,
        now: Millis,
        journal: &mut dyn Journal,
        shared_bytes: u64,
        out: &mut Vec<Output>,
    ) {
        self.core.change().pressure_mut().shared_bytes =
            usize::try_from(shared_bytes).unwrap_or(usize::MAX);
        admitter!(self).update_pressure(&mut Cx { now, journal, out });
    }

    /// How many of `items`, from the first, can be routed and copied to their queues within
    /// `steps_max` steps. Takes no more steps than that itself, so the answer can be 0.
    ///
    /// If the next call is [`Self::handle`] with these items of `batch`, it reuses the routes.
    #[must_use]
    pub fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[PublishItem],
        steps_max: usize,
    ) -> usize {
        Router::new(self.core.state(), &self.watches, &mut self.routes)
            .items_within(batch, items, steps_max)
    }

    /// The destinations of replies that wait for a script or a long operation. They will never be
    /// sent if the log has failed.
    pub fn waiting_replies(&self) -> impl Iterator<Item = ReplyTo> {
        let of_scripts = self.scripts.waiting_replies();
        let requested = self
            .operations
            .iter()
            .filter(|operation| !operation.is_background());
        let of_operations = requested.map(|operation| operation.reply);
        let deferred = self.replies.replies().chain(self.declarations.replies());
        let of_deletions = self.closed.replies().chain(self.vhost_deletions.replies());
        deferred
            .chain(of_scripts)
            .chain(of_operations)
            .chain(of_deletions)
            .chain(self.core.agenda().job_batches.replies())
            .chain(self.core.agenda().reports.feeds.replies())
            .chain(self.core.agenda().gets.replies())
    }

    /// Approximate memory used by queues and messages. Cheap.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        let config = self.core.state().catalog_bytes() + self.watches.memory_bytes();
        let records = self.core.record().capacity() + self.inbound.open.record.capacity();
        let scratch = records + self.core.atomic().memory_bytes();
        let statistics = self.routes.traffic.memory_bytes() + self.core.histories().memory_bytes();
        let throttles = self.core.throttles.memory_bytes() + self.policies.memory_bytes();
        let parts = self.core.queue_bytes() + config + scratch + self.replies.memory_bytes();
        let others = self.orphans.memory_bytes() + self.core.agenda().reports.memory_bytes();
        (parts + throttles + statistics + others) as u64
    }

    /// Runs one slice of an operation, and passes it to the part that it then waits for.
    fn run_operation(&mut self, cx: &mut Cx<'_>, next: Option<Operation>) {
        let Some(mut operation) = next else { return };
        let result = operation_runner!(self).slice(cx, &mut operation);
        match result {
            SliceResult::Done(_) if operation.is_background() => {}
            SliceResult::Done(reply) => cx.answer(operation.reply, *reply),
            SliceResult::Ask(candidates) => {
                script_runs!(self).classify_dead_letters(operation, candidates)
            }
            SliceResult::Relay(letters) => self.calls.relay_redrive(cx, operation, letters),
            SliceResult::More => self.operations.push_back(operation),
        }
    }

    #[inline]
    fn dispatch(&mut self, cx: &mut Cx<'_>, request: Request) {
        match request {
            Request::Conn(conn, request) => self.on_connection(cx, conn, request),
            Request::Queue(reply, request) => match request {
                QueueRequest::Publish(batch)
                    if self.scripts.are_used() && !publisher!(self).has_script_capacity(&batch) =>
                {
                    // Nothing is stored, so the producer can retry the whole batch.
                    refuse_overloaded(cx, reply, batch.items.len());
                }
                QueueRequest::Publish(batch) => publisher!(self).on_publish(cx, reply, &batch),
                QueueRequest::Settle(batch) => settlements!(self).on_settle(cx, reply, &batch),
                QueueRequest::Get(spec) => {
                    Gets::new(&mut self.core.change()).on_get(cx, reply, spec)
                }
                QueueRequest::Transaction(publish, settle) => {
                    transaction!(self).on_transaction(cx, reply, (&publish, &settle));
                }
            },
            Request::Sub(sub, request) => self.on_subscription(cx, sub, request),
            Request::Kv(reply, input) => match input {
                KvInput::Command(request) => kv!(self).on_kv(cx, reply, request),
                KvInput::Undelivered(vhost, answer) => {
                    kv!(self).on_kv_undelivered(cx, reply, vhost, *answer);
                }
            },
            Request::Watch(sub, request) => match request {
                WatchRequest::Start(spec) => watch_admin!(self).on_watch(cx, sub, &spec),
                WatchRequest::Stop => self.watches.unwatch(&mut self.core.change().consumers, sub),
                WatchRequest::Drained(events) => self.watches.on_drained(sub, events),
            },
            Request::Admin { reply, request } => self.on_admin(cx, reply, request),
            Request::ScriptDone { run, outcome } => {
                let next = script_runner!(self).on_script_done(cx, *run, outcome);
                match next {
                    Some(AfterScript::Checked(to, then)) => self.on_scripts_checked(cx, to, then),
                    Some(AfterScript::UpdateRefused(it)) => updater!(self).continue_after(cx, &it),
                    Some(AfterScript::Resume(operation)) => self.operations.push_back(*operation),
                    None => {}
                }
            }
        }
    }

    /// Does the work that a request may cause and that cannot wait for the next pass.
    #[inline]
    fn run_urgent(&mut self, cx: &mut Cx<'_>) {
        let after = self.core.catalog_lsn();
        self.watches
            .end_orphaned(cx, &mut self.core.change().consumers, after);
        Scheduler::new(&mut self.core.change()).deliver_instant(cx);
        script_runner!(self).run_scripts(cx);
    }

    #[inline]
    fn end_step(&mut self, cx: &mut Cx<'_>) {
        reconfigurer!(self).apply_pending_policies(cx);
        client_log!(self).write_clients(cx);
        self.core.change().run_paging(cx, WRITES_MAX);
        admitter!(self).follow_pressure(cx);
    }

    fn inspector(&self) -> Inspector<'_> {
        Inspector::new(&self.core, &self.inbound, &self.routes)
    }

    fn run_timers(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..CLIENT_TIMERS_MAX {
            let Some(consumer) = self.core.change().agenda_mut().pop_ack_timer(cx.now) else {
                break;
            };
            let abandoned = Requeuer::new(&mut self.core.change()).on_ack_timer(cx, consumer);
            self.delete_queues(cx, abandoned);
        }
        let due = timers!(self).take_due(cx);
        for index in due {
            let unused = timers!(self).run_queue_timers(cx, index);
            self.delete_queues(cx, unused);
            self.core.change().flow().run_handovers();
        }
        timers!(self).trim_emptied(cx);
        timers!(self).log_earlier_expiries(cx);
        tenant_pauses!(self).end_due(cx);
        Ledgers::new(&mut self.core.change()).write_due(cx);
        for _ in 0..CLIENT_TIMERS_MAX {
            let abandoned = graces!(self).end_next_grace(cx);
            match abandoned {
                Some(Abandoned::Exclusive(ids)) => {
                    self.closed
                        .close(&mut self.core.change(), ids.into_iter().collect(), None)
                }
                Some(Abandoned::AutoDelete(queue)) => _ = self.delete_queues(cx, queue),
                None => break,
            }
        }
    }
}

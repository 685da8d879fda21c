//! Atomic publishes and settlements.
//!
//! Everything is validated first, then applied in one atomic step. A transaction fails if its
//! consumer has lost a message that it settles, because another delivery repeats that work.

use std::collections::BTreeSet;

use tanda_model::content::bcc;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{
    Event, Lsn, MessageId, PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget,
    QueueEvent, Reasons, ReplyTo, SettleBatch, SettleError, SettleItem, SettleQueue, SettleResult,
    Settlement,
};
use tanda_routing::budget::COPY_STEPS;
use tanda_routing::{LastRoute, WatchMatch};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::departures::Departures;
use crate::leader::dead_letter::sender::DeadLetterSender;
use crate::leader::deferred::{DIVERTED, emit_reasons};
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::{Admitter, Planned, Target};
use crate::leader::enqueue::writer::Writer;
use crate::leader::inspect::activity::tally::JobEnd;
use crate::leader::publish::effects::RouteEffects;
use crate::leader::publish::fanout::watched;
use crate::leader::publish::last_target::LastTarget;
use crate::leader::publish::{PublishBatchItem, routes_of};
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::routing::{RouteScratch, Router};
use crate::leader::settle::outcome::{LeaseOutcomes, SettleScratch};
use crate::leader::store::atomic::AtomicBudget;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::watch::Watches;
use crate::record::POSITIONS_MAX;

/// The result of valid messages in a transaction that failed for another reason.
const NOT_STORED: PublishResult = PublishResult::Stored(MessageId::NIL);

/// Routing budget of a transaction, which cannot yield: a fixed part plus a part per message.
/// Copies to queues are limited by [`AtomicBudget`] instead.
const ROUTING_STEPS_MAX: u64 = 8 << 20;
const ROUTING_STEPS_PER_MESSAGE: u64 = 32;

type Checked = Result<Receivers, PublishError>;

/// The validated targets and watches of one message.
struct Receivers {
    targets: Vec<Target>,
    watches: Vec<WatchMatch>,
    /// The exchange that counts the message.
    exchange: Option<ExchangeId>,
    /// The number of targets in other groups.
    diverted: usize,
}

/// Whether this settlement fails the transaction.
fn is_refusal(result: &SettleResult) -> bool {
    !matches!(result, Ok(_) | Err(SettleError::MessageNotFound))
}

/// Whether a consumer relies on still holding the message.
const fn needs_lease(item: &SettleItem) -> bool {
    matches!(
        item.queue,
        SettleQueue::Held { .. } | SettleQueue::Delivered { .. }
    ) && !item.settlement.is_requeue()
}

/// What the check of one message leaves for the next.
#[derive(Default)]
struct CheckProgress {
    /// The index of the next message.
    at: usize,
    last: LastTarget,
    route: LastRoute,
    planned: Planned,
}

/// Checks all items of a transaction, and then applies them in one atomic step.
#[derive(derive_more::Constructor)]
pub(crate) struct Transaction<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    departures: &'a mut Departures,
}

impl Transaction<'_> {
    pub(crate) fn on_transaction(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (publish, settle): (&PublishBatch, &SettleBatch),
    ) {
        Writer::new(self.core, self.inbound).finish_store(cx);
        let mut room = self.core.atomic_budget();
        let checked = match room.take_settlements(settle.items.len()) {
            Ok(()) => self.check_publishes(cx, publish, &mut room),
            // Errors are reported as message results, even if there are no messages.
            Err(error) => vec![Err(error)],
        };
        let settled = self.check_settlements(settle);
        let is_refused = checked.iter().any(Result::is_err) || settled.iter().any(is_refusal);
        let (published, settled, after): (Vec<_>, _, _) = if is_refused {
            self.routes.diverted.clear();
            let published = checked.into_iter().map(|result| match result {
                Ok(_) => NOT_STORED,
                Err(error) => PublishResult::Refused(error),
            });
            (published.collect(), settled, self.core.catalog_lsn())
        } else {
            let mut step = Writer::new(self.core, self.inbound).begin_atomic(cx);
            let published = self.publish_checked(&mut step.cx(), publish, checked);
            // A message is settled only once every group has what the transaction publishes.
            let settled = match self.routes.diverted.is_empty() {
                true => self.settle_checked(&mut step.cx(), settle, &mut room),
                false => vec![Err(SettleError::Elsewhere); settle.items.len()],
            };
            Writer::new(self.core, self.inbound).commit_atomic(step);
            self.core.metrics_mut().on_publish(publish, &published);
            (published, settled, cx.journal.end())
        };
        let after = if publish.confirm { after } else { Lsn::ZERO };
        let mut reasons = Reasons::default();
        for result in &published {
            Admitter::new(self.core, self.inbound).add_reason(&mut reasons, *result);
        }
        RouteEffects::new(self.core, self.routes, self.watches).emit_diverted(cx, reply);
        emit_reasons(cx, reply, after, reasons);
        let event = Event::Queue(reply.token, QueueEvent::Committed(published, settled));
        cx.emit(reply.conn, after, event);
    }

    fn check_publishes(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        room: &mut AtomicBudget,
    ) -> Vec<Checked> {
        let mut progress = CheckProgress::default();
        let mut checked: Vec<Checked> = Vec::with_capacity(batch.items.len());
        let mut steps_limit = self.routes.steps + ROUTING_STEPS_MAX;
        for item in &batch.items {
            checked.push(match checked.last() {
                // Skip routing the rest, which would only block other clients.
                Some(Err(error @ (PublishError::TooLarge | PublishError::RouteTooCostly))) => {
                    Err(*error)
                }
                _ if self.routes.steps > steps_limit => Err(PublishError::RouteTooCostly),
                _ => self.check_publish(cx, item, batch, &mut progress, room),
            });
            progress.at += 1;
            let stored = checked.last().and_then(|it| it.as_ref().ok());
            let copies = stored.map_or(0, |it| it.targets.len());
            steps_limit += ROUTING_STEPS_PER_MESSAGE + (COPY_STEPS * copies) as u64;
        }
        checked
    }

    fn check_publish(
        &mut self,
        cx: &mut Cx<'_>,
        item: &PublishItem,
        batch: &PublishBatch,
        CheckProgress {
            at,
            last,
            route,
            planned,
        }: &mut CheckProgress,
        room: &mut AtomicBudget,
    ) -> Checked {
        let mut indexes = self.transaction_targets(item, batch, last, route)?;
        let all = indexes.len();
        indexes.retain(|index| {
            !RouteEffects::new(self.core, self.routes, self.watches).divert(batch, *at, *index)
        });
        let diverted = all - indexes.len();
        Admitter::new(self.core, self.inbound)
            .check_pressure(cx, batch, &indexes)
            .inspect_err(|it| Ledgers::new(self.core).on_refused(&indexes, 1, *it))?;
        let is_routed = matches!(item.target, PublishTarget::Route | PublishTarget::Topic);
        let watches = if is_routed { &*route.watches } else { &[] };
        self.routes.charge_copies(indexes.len() + watches.len());
        let bcc = bcc::attributes_of(batch, item);
        let new = Incoming::sent(item, batch, &bcc);
        room.take_message(&new, self.core.queues(), indexes.iter().copied())
            .inspect_err(|it| Ledgers::new(self.core).on_refused(&indexes, 1, *it))?;
        let targets = indexes.into_iter().map(|index| {
            Admitter::new(self.core, self.inbound)
                .target(cx, index, &new, planned)
                .inspect_err(|it| Ledgers::new(self.core).on_refused(&[index], 1, *it))
        });
        Ok(Receivers {
            targets: targets.collect::<Result<_, _>>()?,
            watches: watches.to_vec(),
            diverted,
            exchange: route.exchange.filter(|_| is_routed),
        })
    }

    /// An item's distinct target queues.
    fn transaction_targets(
        &mut self,
        item: &PublishItem,
        batch: &PublishBatch,
        last: &mut LastTarget,
        route: &mut LastRoute,
    ) -> Result<Vec<QueueIndex>, PublishError> {
        let mut indexes = match item.target {
            PublishTarget::Refused(error) => return Err(error),
            PublishTarget::Route | PublishTarget::Topic => {
                Router::new(self.core.state(), self.watches, self.routes)
                    .find_route(batch, item, route);
                route.queues()?.to_vec()
            }
            PublishTarget::Name(name) => vec![last.admit(self.core, name, batch)?],
            PublishTarget::Queues(routes) => {
                let ids = routes_of(batch, routes).iter();
                let found = ids.map(|id| {
                    if let Some(as_of) = batch.as_of {
                        return self.core.lookup().placed(*id, as_of);
                    }
                    self.core.index_of(*id).ok_or(PublishError::QueueNotFound)
                });
                found.collect::<Result<Vec<_>, _>>()?
            }
        };
        indexes.sort_unstable();
        indexes.dedup();
        Ok(indexes)
    }

    fn publish_checked(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        checked: Vec<Checked>,
    ) -> Vec<PublishResult> {
        let checked = batch.items.iter().zip(checked).enumerate();
        let results = checked.map(|(at, (item, checked))| {
            let (targets, seen, exchange, diverted) = match checked {
                Ok(it) => (it.targets, it.watches, it.exchange, it.diverted),
                Err(error) => return PublishResult::Refused(error),
            };
            if let Some(exchange) = exchange {
                let new = PublishBatchItem { item, batch, at };
                RouteEffects::new(self.core, self.routes, self.watches).count_publish(
                    cx,
                    new,
                    exchange,
                    targets.len() + seen.len() + diverted,
                );
            }
            let placed = Writer::new(self.core, self.inbound).put_in_all(
                cx,
                &Incoming::sent(item, batch, &bcc::attributes_of(batch, item)),
                targets,
            );
            let stored = placed.stored.map(PublishResult::Stored);
            let duplicate = placed.duplicate.map(PublishResult::Duplicate);
            let result = stored.or(duplicate).unwrap_or(if diverted > 0 {
                DIVERTED
            } else {
                PublishResult::Unroutable
            });
            if seen.is_empty() {
                return result;
            }
            let receivers = RouteEffects::new(self.core, self.routes, self.watches)
                .notify_watches_of(cx, item, batch, &seen);
            watched(result, receivers)
        });
        results.collect()
    }

    fn check_settlements(&self, batch: &SettleBatch) -> Vec<SettleResult> {
        let mut seen = BTreeSet::new();
        let results = batch.items.iter().map(|item| {
            if let Settlement::Refused(error) = item.settlement {
                return Err(error);
            }
            let index = self.core.lookup().settle_queue(item, batch);
            let missing = self.core.lookup().missing_lease(index);
            let index = index
                .filter(|_| missing != SettleError::Elsewhere)
                .ok_or(missing)?;
            let queue = self.core.queue(index);
            let lease = queue.leases.settled_by(&queue.state, item);
            let is_new = seen.insert((index, item.id));
            match lease.filter(|_| is_new) {
                Some(_) => Ok(Default::default()),
                None if needs_lease(item) => Err(SettleError::Superseded),
                None => Err(SettleError::MessageNotFound),
            }
        });
        results.collect()
    }

    fn settle_checked(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &SettleBatch,
        room: &mut AtomicBudget,
    ) -> Vec<SettleResult> {
        let mut results = Vec::with_capacity(batch.items.len());
        let mut scratch = SettleScratch::default();
        let items = batch.items.iter();
        let items = items.map(|item| (self.core.lookup().settle_queue(item, batch), item));
        let items: Vec<_> = items.collect();
        let runs = items.chunk_by(|a, b| a.0 == b.0);
        for run in runs.flat_map(|run| run.chunks(POSITIONS_MAX)) {
            let Some((Some(index), _)) = run.first() else {
                results.extend(run.iter().map(|_| Err(SettleError::MessageNotFound)));
                continue;
            };
            for (_, item) in run {
                // `on_failure` is skipped, because its result would arrive after the commit.
                let end = JobEnd::of(item.settlement);
                let item = &RetryRules(self.core.queue(*index)).interpret(item);
                results.push(LeaseOutcomes::new(self.core).settle_one(
                    cx.now,
                    *index,
                    (item, end),
                    &batch.data,
                    &mut scratch,
                ));
            }
            LeaseOutcomes::new(self.core).finish_settle(cx, *index, &mut scratch);
            self.core.atomic_mut().note_touched(*index);
            let trims = self.core.queue(*index).settings().always_checks_overflow;
            if core::mem::take(&mut scratch.any_requeued) && trims {
                // Requeued messages count against the maximum length again.
                self.core.atomic_mut().note_stored(*index);
            }
            DeadLetterSender::new(
                self.core,
                self.inbound,
                self.routes,
                self.watches,
                self.departures,
            )
            .send_dead_letters_in_transaction(cx, *index, room);
            if let Some(dead_letters) = self.core.dead_letters_of(*index) {
                self.core.atomic_mut().note_touched(dead_letters);
            }
        }

        results
    }
}

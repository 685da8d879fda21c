//! A client that behaves as an SDK's worker with the capability `RESUME`, and also sends jobs.

mod requests;

use std::collections::BTreeMap;

use tanda_model::Millis;
use tanda_wire::fila::batch::Batch;
use tanda_wire::fila::consume::Credit;
use tanda_wire::fila::delivery::DeliveryMessage;
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::resume::{DeliveryName, Resumption};
use tanda_wire::fila::{ErrorCode, Opcode};

use self::requests::Request;
use super::{Cx, Incoming, Peer, is_of_cluster, is_refusal, redirect};
use crate::coverage::Skippable;
use crate::failure::{Check, Violation, ensure};
use crate::history::workers::{Delivery, DeliveryKey, Job, Outcome, QUEUE, Send};
use crate::invariants::protocol;
use crate::invariants::workers::named_deliveries;
use crate::random::Random;

/// The deliveries that a worker holds or has credit for.
const WINDOW: usize = 4;
/// More jobs would make a run long.
const BACKLOG_MAX: usize = 10;
const JOBS_MAX: usize = 150;

pub(crate) struct Worker {
    pub(crate) phase: Phase,
    /// The worker upgrades an HTTP connection, so its node forwards the subscription.
    pub(crate) is_upgraded: bool,
    /// The next delivery is lost, and the connection with it.
    pub(crate) drops_delivery: bool,
    /// The worker has stopped reading, and connects to this node, or to any if it is empty.
    pub(super) leaves_for: Option<String>,
    id: u64,
    epoch: u32,
    subscription: Option<Subscription>,
    /// The worker has received or given up all of its leases that began earlier.
    informed_until: Millis,
    /// The deliveries whose settlement the broker has not answered, by job.
    held: BTreeMap<u128, DeliveryKey>,
    pending: BTreeMap<u32, Request>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Faults,
    /// The worker stays subscribed, and only repeats its settlements.
    Hold,
    /// The worker acknowledges everything.
    Drain,
}

struct Subscription {
    request_id: u32,
    sent_at: Millis,
    is_confirmed: bool,
    credit: usize,
}

impl Worker {
    pub(crate) fn new(random: &mut Random, now: Millis) -> Self {
        Self {
            phase: Phase::Faults,
            is_upgraded: random.percent(60),
            drops_delivery: false,
            leaves_for: None,
            id: random.draw().max(1),
            epoch: 0,
            subscription: None,
            informed_until: now,
            held: BTreeMap::new(),
            pending: BTreeMap::new(),
        }
    }

    /// Whether the worker has a subscription, and waits for no reply.
    pub(crate) fn is_idle(&self) -> bool {
        let is_subscribed = self.subscription.as_ref().is_some_and(|it| it.is_confirmed);
        is_subscribed && self.pending.is_empty() && self.leaves_for.is_none()
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = u128> {
        self.held.keys().copied()
    }

    pub(crate) const fn informed_until(&self) -> Millis {
        self.informed_until
    }

    pub(super) fn act(&mut self, random: &mut Random, peer: &mut Peer, cx: &mut Cx<'_>) {
        let is_random = self.phase == Phase::Faults;
        // A settlement can also precede the new subscription.
        if self.subscription.is_none() && !(is_random && random.one_in(4)) {
            self.subscribe(peer, cx);
        }
        let is_pending = |key| self.pending.values().any(|it| it.delivery() == Some(key));
        let free = Vec::from_iter(self.held.values().copied().filter(|it| !is_pending(*it)));
        if !is_random {
            for key in free {
                self.settle(
                    key,
                    (self.phase == Phase::Drain).then_some(Outcome::Ack),
                    peer,
                    cx,
                );
            }
        } else if let Some(key) = random.pick(&free).copied().filter(|_| !random.one_in(3)) {
            self.finish_or_renew(key, random, peer, cx);
        } else if cx.history.workers.sends.len() < JOBS_MAX {
            self.enqueue(peer, cx);
        }
        self.grant(peer);
        self.drops_delivery |= is_random && random.one_in(25);
    }

    /// Sends a job, unless many wait.
    pub(crate) fn enqueue(&mut self, peer: &mut Peer, cx: &mut Cx<'_>) {
        let history = &mut cx.history.workers;
        if self.pending.len() < WINDOW && history.backlog() < BACKLOG_MAX {
            let request = Request::Enqueue(history.sends.len());
            history.sends.push(Send::Unknown);
            self.send(request, peer, cx);
        }
    }

    fn subscribe(&mut self, peer: &mut Peer, cx: &mut Cx<'_>) {
        self.epoch += 1;
        let held = self.held.values();
        let held = held.filter_map(|it| requests::held(&cx.history.workers, *it));
        let resumption = Resumption {
            worker: self.id,
            epoch: self.epoch,
            held: held.collect(),
        };
        cx.trace.note(cx.now, || {
            let id = self.id;
            let epoch = self.epoch;
            let held = self.held.keys();
            format!(
                "  {QUEUE}: {id} begins epoch {epoch} on c{} with {held:032x?}",
                peer.conn
            )
        });
        self.subscription = Some(Subscription {
            request_id: requests::consume(peer, 1, &resumption),
            sent_at: cx.now,
            is_confirmed: false,
            credit: 1,
        });
    }

    fn grant(&mut self, peer: &mut Peer) {
        let Some(it) = self.subscription.as_mut().filter(|it| it.is_confirmed) else {
            return;
        };
        let room = WINDOW.saturating_sub(self.held.len() + it.credit);
        if let Ok(additional_credit @ 1..) = u32::try_from(room) {
            it.credit += room;
            peer.body(it.request_id, &Credit { additional_credit });
        }
    }

    fn finish_or_renew(
        &mut self,
        key: DeliveryKey,
        random: &mut Random,
        peer: &mut Peer,
        cx: &mut Cx<'_>,
    ) {
        let is_repeat = (cx.history.workers.delivery(key)).is_some_and(|it| it.outcome.is_some());
        let outcome = match random.below(8) {
            // A late repeat may find that another worker has the job.
            ..5 if is_repeat => return,
            _ if is_repeat => None,
            0 => return self.send(Request::Renew(key), peer, cx),
            1 => Some(Outcome::Fail),
            2 => Some(Outcome::Requeue),
            3 | 4 => Some(Outcome::Postpone),
            _ => Some(Outcome::Ack),
        };
        self.settle(key, outcome, peer, cx);
    }

    /// Repeats the delivery's settlement if it has one, and otherwise sends `outcome`.
    fn settle(
        &mut self,
        key: DeliveryKey,
        outcome: Option<Outcome>,
        peer: &mut Peer,
        cx: &mut Cx<'_>,
    ) {
        let Some(delivery) = cx.history.workers.delivery_mut(key) else {
            return;
        };
        let is_repeat = delivery.settlements > 0;
        delivery.outcome = delivery.outcome.or(outcome);
        if delivery.outcome.is_some() {
            if is_repeat {
                cx.history.checks.skips(Skippable::WORKERS_REPEATS, false);
            }
            self.send(Request::Settle(key), peer, cx);
        }
    }

    fn send(&mut self, request: Request, peer: &mut Peer, cx: &mut Cx<'_>) {
        let id = request.send(peer, &mut cx.history.workers);
        cx.trace.note(cx.now, || {
            let delivery = request.delivery().map(|it| cx.history.workers.delivery(it));
            format!("  {QUEUE}: c{} sends {request:x?} {delivery:?}", peer.conn)
        });
        self.pending.extend(id.map(|it| (it, request)));
    }

    pub(super) fn on_frame(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "every other frame is the result of a request"
        )]
        match frame.opcode {
            _ if self.leaves_for.is_some() => Ok(()),
            Opcode::Error => self.on_error(frame, cx),
            Opcode::Disconnect => self.on_disconnect(cx),
            Opcode::ConsumeOk => self.on_subscribed(frame, cx),
            Opcode::Delivery => self.on_deliveries(frame, cx),
            _ => self.on_result(frame, cx),
        }
    }

    fn on_error(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let error = ErrorFrame::decode(&frame.body)
            .map_err(|error| protocol::bad_body(frame.opcode, error))?;
        let id = frame.request_id;
        cx.trace
            .note(cx.now, || format!("  {QUEUE}: {error:?} for {id}"));
        let is_expected = id == 0
            || is_of_cluster(&error)
            || matches!(
                error.error_code,
                ErrorCode::ChannelFull | ErrorCode::StorageError
            );
        if !is_expected {
            return Err(protocol::unexpected(error.message, error.error_code));
        }
        if self
            .subscription
            .take_if(|it| it.request_id == id)
            .is_some()
        {
            self.leaves_for = redirect(&error).map(str::to_owned);
        }
        match self.pending.remove(&id) {
            Some(request) if is_refusal(&error) => request.on_refused(&mut cx.history.workers),
            Some(_) | None => Ok(()),
        }
    }

    fn on_disconnect(&mut self, cx: &mut Cx<'_>) -> Check {
        self.leaves_for = Some(String::new());
        for request in core::mem::take(&mut self.pending).into_values() {
            cx.trace
                .note(cx.now, || format!("  {QUEUE}: {request:x?} is unanswered"));
            cx.history
                .checks
                .skips(Skippable::WORKERS_UNANSWERED, false);
            request.on_refused(&mut cx.history.workers)?;
        }
        Ok(())
    }

    fn on_subscribed(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let subscription = self.subscription_of(frame)?;
        subscription.is_confirmed = true;
        let sent_at = subscription.sent_at;
        self.on_informed(sent_at, cx);
        Ok(())
    }

    fn on_deliveries(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let bad = |error| protocol::bad_body(frame.opcode, error);
        for message in Batch::<DeliveryMessage<'_>>::decode_header(&frame.body).map_err(bad)? {
            let (message, subscription) = (message.map_err(bad)?, self.subscription_of(frame)?);
            ensure(subscription.credit > 0, protocol::NAME, || {
                format!("{:?} exceeds the credit", message.meta)
            })?;
            subscription.credit -= 1;
            if self.drops_delivery {
                let id = u128::from_be_bytes(message.meta.message_id);
                cx.trace
                    .note(cx.now, || format!("  {QUEUE}: {id:032x} is dropped"));
                cx.history.workers.dropped.insert(id);
                self.leaves_for = Some(String::new());
            } else {
                self.on_delivery(&message, cx)?;
            }
        }
        self.drops_delivery = false;
        Ok(())
    }

    fn on_delivery(&mut self, message: &DeliveryMessage<'_>, cx: &mut Cx<'_>) -> Check {
        let (meta, history) = (message.meta, &mut cx.history.workers);
        let id = u128::from_be_bytes(meta.message_id);
        let delivery = Delivery {
            name: DeliveryName {
                worker: self.id,
                epoch: self.epoch,
                attempt_count: meta.attempt_count,
                redrive_count: meta.redrive_count,
            },
            leased_at: Millis(meta.leased_at_ms),
            expires_at: Millis(meta.lease_expires_at_ms),
            outcome: None,
            settlements: 0,
            is_confirmed: false,
        };
        cx.trace
            .note(cx.now, || format!("  {QUEUE}: {id:032x} {delivery:?}"));
        let job = history.jobs.entry(id).or_insert_with(|| Job {
            tag: (message.payload.try_into()).map_or(usize::MAX, usize::from_be_bytes),
            enqueued_at: Millis(meta.enqueued_at_ms),
            deliveries: Vec::new(),
        });
        let index = job.deliveries.len();
        let key = DeliveryKey { id, index };
        job.deliveries.push(delivery);
        self.held.insert(id, key);
        // Deliveries arrive in the order of their leases.
        self.on_informed(Millis(meta.leased_at_ms), cx);
        named_deliveries::on_change(&cx.history.workers, key)
    }

    fn on_informed(&mut self, until: Millis, cx: &mut Cx<'_>) {
        cx.history.workers.note_gap(self.informed_until, cx.now);
        self.informed_until = until;
    }

    fn subscription_of(&mut self, frame: &Incoming) -> Result<&mut Subscription, Violation> {
        let found = (self.subscription.as_mut()).filter(|it| it.request_id == frame.request_id);
        found.ok_or_else(|| protocol::stray(frame.opcode, frame.request_id))
    }

    fn on_result(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let request = self.pending.remove(&frame.request_id);
        let request = request.ok_or_else(|| protocol::stray(frame.opcode, frame.request_id))?;
        if request.on_result(frame, cx)? {
            self.held.retain(|_, it| Some(*it) != request.delivery());
        }
        Ok(())
    }

    pub(super) fn on_lost(&mut self) {
        self.subscription = None;
        self.leaves_for = None;
        self.pending.clear();
    }
}

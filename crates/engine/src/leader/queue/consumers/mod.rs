//! What a queue knows about its consumers.

pub(crate) mod awaited;
pub(crate) mod turns;

use core::num::NonZeroU32;

use tanda_model::cluster::attach::RemainingGrace;
use tanda_model::settings::QueueDefinition;
use tanda_model::settings::QueueSettings;
use tanda_model::{ConnId, Millis, SubscribeSpec, ThrottleSpec};

use self::awaited::{Awaited, CLOSED};
use self::turns::Turns;
use crate::record::clients::SoleConsumer;
use crate::record::declared_throttles::DeclaredThrottles;
use crate::state::lazy::{Lazy, part};

/// The consumers of one queue, by their index in the engine, and the queue's owner.
#[derive(Debug, Default)]
pub(crate) struct QueueConsumers {
    /// Subscriptions and blocked pops, in subscription order.
    live: Lazy<Vec<u32>>,
    /// Cancelled consumers with unacknowledged messages.
    cancelled: Lazy<Vec<u32>>,
    /// Consumers able to take a message, in scheduling order.
    pub(crate) turns: Lazy<Turns>,
    /// The consumers of detached connections.
    awaited: Option<Box<Awaited>>,
    /// The exclusive consumer.
    exclusive: Sole,
    /// The single active consumer; it remains active until its messages are settled.
    active: Sole,
    /// The previous active consumer left timed leases, which must end before the next is activated.
    awaits_handover: bool,
    /// The owning connection of an exclusive queue. Boxed because few queues have one.
    owner: Option<Box<ConnId>>,
    /// Ended consumers whose messages are still being requeued. Delivery pauses meanwhile to
    /// preserve order.
    returning: u32,
}

/// An optional consumer in four bytes, which keeps a queue within its size class.
#[derive(Clone, Copy, Debug, Default)]
struct Sole(Option<NonZeroU32>);

impl Sole {
    const fn of(consumer: u32) -> Self {
        Self(NonZeroU32::new(!consumer))
    }

    fn get(self) -> Option<u32> {
        self.0.map(|it| !it.get())
    }

    fn remove(&mut self, consumer: u32) {
        self.0.take_if(|it| it.get() == !consumer);
    }
}

part!(Vec<u32>);

impl QueueConsumers {
    #[inline]
    pub(crate) fn live(&self) -> &[u32] {
        &self.live
    }

    pub(crate) fn cancelled(&self) -> &[u32] {
        &self.cancelled
    }

    pub(crate) fn exclusive(&self) -> Option<u32> {
        self.exclusive.get()
    }

    pub(crate) fn active(&self) -> Option<u32> {
        self.active.get()
    }

    /// The exclusive or single active consumer.
    pub(crate) fn sole(&self) -> Option<u32> {
        self.exclusive().or_else(|| self.active())
    }

    pub(crate) const fn awaits_handover(&self) -> bool {
        self.awaits_handover
    }

    /// Whether the queue has a subscription or a blocked pop, or waits for a subscription.
    pub(crate) fn has_any(&self) -> bool {
        !self.live.is_empty() || self.awaited_subscriptions() > 0
    }

    /// Whether an auto-delete queue must be deleted: it has no consumers, and its deletion has not
    /// begun.
    pub(crate) fn has_abandoned(&self, queue: &QueueDefinition) -> bool {
        !self.has_any() && queue.auto_delete && !self.is_closed()
    }

    /// Whether the consumer is eligible under the single active consumer rule.
    pub(crate) fn may_serve(&self, settings: &QueueSettings, consumer: u32) -> bool {
        !settings.single_active_consumer || self.active() == Some(consumer)
    }

    /// Adds a subscription at this index of [`Self::live`].
    pub(crate) fn subscribe(&mut self, at: usize, consumer: u32, spec: &SubscribeSpec) {
        self.live.insert(at, consumer);
        self.set_redeclared(false);
        if spec.exclusive {
            self.exclusive = Sole::of(consumer);
        }
    }

    pub(crate) fn add_pop(&mut self, consumer: u32) {
        self.live.push(consumer);
    }

    pub(crate) fn add_cancelled(&mut self, consumer: u32) {
        self.cancelled.push(consumer);
    }

    /// Removes a live consumer. It stays the active one until [`Self::forget`].
    pub(crate) fn leave(&mut self, consumer: u32) {
        if let Some(at) = self.live.iter().position(|other| *other == consumer) {
            self.live.remove(at);
        }
        self.exclusive.remove(consumer);
    }

    pub(crate) fn forget(&mut self, consumer: u32) {
        self.active.remove(consumer);
        if let Some(at) = self.cancelled.iter().position(|other| *other == consumer) {
            self.cancelled.swap_remove(at);
        }
    }

    pub(crate) fn take_all(&mut self) -> Vec<u32> {
        let mut all = core::mem::take(&mut *self.live);
        all.append(&mut self.cancelled);
        all
    }

    pub(crate) const fn activate(&mut self, consumer: u32) {
        self.active = Sole::of(consumer);
    }

    pub(crate) const fn deactivate(&mut self) {
        (self.active, self.awaits_handover) = (Sole(None), false);
    }

    /// Whether the place of the single active consumer is free.
    pub(crate) fn may_activate(&self) -> bool {
        self.active().is_none() && !self.awaits_handover && self.awaited_sole().is_none()
    }

    /// Call when a consumer ends whose timed leases remain.
    pub(crate) fn begin_handover(&mut self, consumer: u32) {
        self.awaits_handover |= self.active() == Some(consumer) && self.awaited_sole().is_none();
    }

    /// Call when the queue has no lease.
    pub(crate) const fn end_handover(&mut self) {
        self.awaits_handover = false;
    }

    pub(crate) fn owner(&self) -> Option<ConnId> {
        self.owner.as_deref().copied()
    }

    /// Whether this is an exclusive queue that only waits for its deletion.
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        self.owner() == Some(CLOSED)
    }

    pub(crate) fn set_owner(&mut self, owner: ConnId) {
        self.owner = Some(Box::new(owner));
    }

    pub(crate) fn take_owner(&mut self) -> Option<ConnId> {
        self.owner.take().map(|owner| *owner)
    }

    pub(crate) const fn begin_return(&mut self) {
        self.returning += 1;
    }

    pub(crate) const fn end_return(&mut self) {
        self.returning -= 1;
    }

    pub(crate) const fn is_returning(&self) -> bool {
        self.returning > 0
    }

    pub(crate) fn await_subscriptions(&mut self, count: u32, until: Millis) {
        let awaited = self.awaited.get_or_insert_default();
        awaited.subscriptions = awaited.subscriptions.saturating_add(count);
        awaited.subscriptions_until = until;
    }

    pub(crate) fn await_sole(&mut self, sole: SoleConsumer, until: Millis) {
        let awaited = self.awaited.get_or_insert_default();
        (awaited.sole, awaited.sole_until) = (Some(sole), until);
    }

    pub(crate) fn await_throttles(&mut self, until: Millis) {
        self.awaited.get_or_insert_default().throttles_until = until;
    }

    /// Shortens the graces to what remained of them, and reports each new end to `arm`.
    pub(crate) fn resume_grace(
        &mut self,
        now: Millis,
        left: &RemainingGrace,
        mut arm: impl FnMut(Millis),
    ) {
        let Some(it) = &mut self.awaited else {
            return;
        };
        for (until, ms) in [
            (&mut it.subscriptions_until, left.subscriptions_ms),
            (&mut it.sole_until, left.sole_ms),
        ] {
            if let Some(ms) = ms {
                *until = now.after_ms(ms).min(*until);
                arm(*until);
            }
        }
    }

    /// Keeps the graces of a frozen queue.
    pub(crate) fn suspend_grace(&mut self, left: RemainingGrace) {
        self.awaited.get_or_insert_default().suspended = left;
    }

    pub(crate) fn forget_awaited(&mut self) {
        self.awaited = None;
    }

    /// The subscriptions of detached connections.
    pub(crate) fn awaited_subscriptions(&self) -> u32 {
        self.awaited.as_ref().map_or(0, |it| it.subscriptions)
    }

    /// Whether an auto-delete queue outlasts the subscriptions of detached connections.
    pub(crate) fn is_redeclared(&self) -> bool {
        self.awaited.as_ref().is_some_and(|it| it.is_redeclared)
    }

    pub(crate) fn set_redeclared(&mut self, is_redeclared: bool) {
        if let Some(awaited) = &mut self.awaited {
            awaited.is_redeclared = is_redeclared;
        }
    }

    /// The exclusive or single active consumer, if its connection is detached.
    pub(crate) fn awaited_sole(&self) -> Option<SoleConsumer> {
        self.awaited.as_ref()?.sole
    }

    pub(crate) fn kept_throttles(&self) -> impl Iterator<Item = &ThrottleSpec> {
        let kept = self.awaited.iter().flat_map(|it| it.throttles.iter());
        kept.map(|(spec, _)| spec)
    }

    pub(crate) fn kept_declarations(&self) -> Option<&DeclaredThrottles> {
        Some(&self.awaited.as_ref()?.throttles)
    }

    /// Returns whether the declaration is new.
    pub(crate) fn keep_throttle(&mut self, spec: &ThrottleSpec, consumers: u32) -> bool {
        self.awaited
            .get_or_insert_default()
            .throttles
            .add(spec, consumers)
    }

    /// Returns whether no detached consumer has the declaration any more.
    pub(crate) fn on_throttle_attached(&mut self, spec: &ThrottleSpec) -> bool {
        let awaited = self.awaited.as_mut();
        awaited.is_some_and(|it| it.throttles.remove_consumer(spec))
    }

    /// Takes the kept declarations if their grace ends by `by`.
    pub(crate) fn take_throttles(&mut self, by: Millis) -> DeclaredThrottles {
        let ended = self.awaited.as_mut().filter(|it| it.throttles_until <= by);
        ended
            .map(|it| core::mem::take(&mut it.throttles))
            .unwrap_or_default()
    }

    pub(crate) fn on_subscription_attached(&mut self) {
        if let Some(awaited) = &mut self.awaited {
            awaited.subscriptions = awaited.subscriptions.saturating_sub(1);
        }
    }

    pub(crate) fn take_awaited_sole(&mut self) -> Option<SoleConsumer> {
        self.awaited.as_mut()?.sole.take()
    }

    /// Stops waiting for the consumers whose grace has ended. Returns whether a subscription was
    /// among them.
    pub(crate) fn end_grace(&mut self, now: Millis) -> bool {
        let Some(awaited) = &mut self.awaited else {
            return false;
        };
        // The leases of a single active consumer must end before the next one is activated.
        self.awaits_handover |= awaited
            .sole
            .take_if(|_| awaited.sole_until <= now)
            .is_some();
        let has_ended = awaited.subscriptions_until <= now;
        let had_any = has_ended && core::mem::take(&mut awaited.subscriptions) > 0;
        awaited.is_redeclared &= !has_ended;
        if has_ended && awaited.sole.is_none() && awaited.throttles.is_empty() {
            self.awaited = None;
        }
        had_any
    }

    pub(super) fn trim(&mut self) {
        self.live.free_if(Vec::is_empty);
        self.cancelled.free_if(Vec::is_empty);
        if self.live.is_empty() {
            self.turns.free_if(|it| it.front(|_| true).is_none());
        }
    }
}

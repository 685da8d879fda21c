//! A queue's policies, and the change from one effective configuration to the next.

use std::sync::Arc;

use super::backlog::BacklogScan;
use super::overlay::{Overlay, sets_retry, wanted_ordering};
use super::set::Matched;
use crate::leader::Cx;
use crate::leader::queue::Queue;
use crate::leader::throttle::namespace;
use crate::record::queue::QueueRecord;
use crate::{
    AppliedPolicy, Engine, Millis, QueueChanges, QueueConfig, ThrottleSpec, UpdateQueueError,
};
use tanda_model::ids::QueueIndex;

/// What the leader keeps about a queue's policies.
#[derive(Debug, Default)]
pub(crate) struct QueuePolicy {
    overlay: Option<Box<Overlay>>,
    /// The definition whose throttles are declared for the queue.
    throttled_by: Option<Arc<Matched>>,
    /// The work that brings existing messages under a new TTL or limit.
    pub(super) backlog: Option<Box<BacklogScan>>,
}

impl QueuePolicy {
    pub(crate) fn config(&self) -> Option<&QueueConfig> {
        self.overlay.as_ref().map(|it| &it.config)
    }

    /// Whether the queue may be far over a new limit.
    pub(crate) const fn is_catching_up(&self) -> bool {
        self.backlog.is_some()
    }

    pub(crate) fn fairness_key(&self) -> Option<&String> {
        self.matched()?.definition.fairness_key.as_ref()
    }

    #[inline]
    pub(crate) fn max_key_messages(&self) -> Option<u64> {
        self.matched()?.definition.max_key_messages
    }

    /// Whether the policy has a `retry-*` key.
    pub(crate) fn sets_retry(&self) -> bool {
        self.matched().is_some_and(|it| sets_retry(&it.definition))
    }

    pub(crate) fn describe(&self, awaits_empty: bool) -> AppliedPolicy {
        let overlay = self.overlay.as_ref();
        let applied = overlay.map(|it| it.matched.describe(&it.without_effect));
        let pending = [
            awaits_empty.then_some("ordering-key"),
            self.lacks_throttles().then_some("throttles"),
        ];
        AppliedPolicy {
            pending: pending.into_iter().flatten().map(str::to_owned).collect(),
            ..applied.unwrap_or_default()
        }
    }

    /// Rejects a change to a setting that the policy would override.
    pub(crate) fn check_changes(&self, changes: &QueueChanges) -> Result<(), UpdateQueueError> {
        let Some(overlay) = &self.overlay else {
            return Ok(());
        };
        let is_set =
            |key| overlay.matched.definition.has(key) && !overlay.without_effect.contains(&key);
        let settings = [
            (
                "dedup_window_ms",
                "dedup-window",
                changes.dedup_window_ms.is_some(),
            ),
            ("backoff", "retry-backoff", changes.backoff.is_some()),
            (
                "backoff_initial_ms",
                "retry-initial-ms",
                changes.backoff_initial_ms.is_some(),
            ),
            (
                "backoff_max_ms",
                "retry-max-ms",
                changes.backoff_max_ms.is_some(),
            ),
        ];
        let Some((setting, key, _)) = settings.into_iter().find(|it| it.2 && is_set(it.1)) else {
            return Ok(());
        };
        let name = self.describe(false).policy.unwrap_or_default();
        let problem = format!("policy '{name}' sets {setting}; change its key '{key}' instead");
        let setting = setting.to_owned();
        Err(UpdateQueueError::InvalidSetting { setting, problem })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.overlay
            .as_ref()
            .map_or(0, |_| 2 * size_of::<Overlay>())
    }

    fn matched(&self) -> Option<&Arc<Matched>> {
        self.overlay.as_ref().map(|it| &it.matched)
    }

    /// The throttles that the policy has declared.
    pub(crate) fn throttles(&self) -> &[ThrottleSpec] {
        throttles_of(self.throttled_by.as_ref())
    }

    fn lacks_throttles(&self) -> bool {
        throttles_of(self.matched()) != throttles_of(self.throttled_by.as_ref())
    }
}

fn throttles_of(matched: Option<&Arc<Matched>>) -> &[ThrottleSpec] {
    matched.map_or(&[], |it| &it.definition.throttles)
}

impl Queue {
    /// Replaces the effective configuration and adapts the schedule to it.
    fn set_overlay(&mut self, overlay: Option<Overlay>, now: Millis) {
        let expires_ms = |queue: &Self| queue.config().amqp.as_ref()?.expires_ms;
        let before = (expires_ms(self), self.expiry.ttl_ms, self.limits_bytes());
        self.policy.overlay = overlay.map(Box::new);
        self.set_lane_rules();
        if before.0 != expires_ms(self) {
            self.used_at = now;
        }
        let (has_new_ttl, has_new_byte_limit) = (
            self.expiry.ttl_ms.is_some() && before.1 != self.expiry.ttl_ms,
            self.limits_bytes() && !before.2,
        );
        if before.2 != self.limits_bytes() {
            self.forget_body_lens();
        }
        if self.messages() > 0 && (has_new_ttl || self.overflow().is_some()) {
            let scan = self.policy.backlog.get_or_insert_default();
            if has_new_byte_limit {
                scan.measure_bodies();
            }
            if has_new_ttl {
                self.expiry.start_indexing();
            }
        }
    }
}

impl Engine {
    /// Gives a queue these policies. The caller touches it.
    pub(super) fn set_policies(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        matched: Option<Arc<Matched>>,
    ) {
        let is_reordered = self.set_ordering(cx, index, matched.as_deref());
        let queue = self.state.queues.at_mut(index);
        let own = queue.state.config();
        let overlay = matched.map(|it| Overlay::new(own, it, &self.config.defaults));
        if is_reordered || queue.policy.overlay.as_deref() != overlay.as_ref() {
            let timeout_ms = |queue: &Queue| queue.config().amqp.as_ref()?.consumer_timeout_ms;
            let (was_listed, timeout_before) = (queue.policy.is_catching_up(), timeout_ms(queue));
            queue.set_overlay(overlay, cx.now);
            if queue.policy.is_catching_up() && !was_listed {
                self.policies.backlogs.push_back(queue.identity().id);
            }
            if timeout_before != timeout_ms(queue) {
                self.reset_ack_timeouts(cx.now, index);
            }
        }
        if self.placement(index).is_here() {
            self.set_throttles(cx.now, index);
        }
    }

    /// Call before a queue is deleted.
    pub(crate) fn withdraw_policy_throttles(&mut self, now: Millis, index: QueueIndex) {
        let old = self.state.queues.at_mut(index).policy.throttled_by.take();
        self.gate().withdraw(now, index, throttles_of(old.as_ref()));
    }

    /// Changes the ordering if the queue is empty, and returns whether it did. The change is
    /// logged, because a replica cannot tell when the queue was empty.
    fn set_ordering(&mut self, cx: &mut Cx<'_>, index: QueueIndex, new: Option<&Matched>) -> bool {
        let queue = self.state.queues.at_mut(index);
        let own = queue.state.config();
        let wanted = wanted_ordering(own, new).filter(|it| *it != own.ordering);
        queue.awaits_empty = wanted.is_some() && queue.messages() > 0;
        let Some(ordering) = wanted.filter(|_| queue.messages() == 0) else {
            return false;
        };
        let mut record: QueueRecord = self.state.queues.record(index);
        record.config.ordering = ordering;
        self.write_queue(cx, record);
        true
    }

    /// Declares the policy's throttles as a subscriber that never leaves.
    fn set_throttles(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at(index);
        if !queue.policy.lacks_throttles() {
            return;
        }
        let (vhost, new) = (queue.identity().vhost, queue.policy.matched().cloned());
        let specs = throttles_of(new.as_ref());
        // The old declarations stay until the new ones exist, so that the buckets keep their
        // history. They go first only if they are in the way.
        if namespace::check(self, index, specs).is_err() {
            self.withdraw_policy_throttles(now, index);
        }
        if namespace::check(self, index, specs).is_err() {
            self.policies.conflicts.insert(vhost);
            return;
        }
        self.gate().declare(now, index, specs);
        self.withdraw_policy_throttles(now, index);
        self.state.queues.at_mut(index).policy.throttled_by = new;
    }

    /// Gives existing consumers the queue's new acknowledgement timeout.
    fn reset_ack_timeouts(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at(index);
        for consumer in [queue.consumers.as_slice(), &queue.cancelled].concat() {
            let it = self.consumers.at(consumer);
            let Some(default_ms) = it.and_then(|it| it.options.default_ack_timeout_ms) else {
                continue;
            };
            let timeout_ms = self.ack_timeout_ms(index, default_ms);
            let Some(it) = self.consumers.at_mut(consumer) else {
                continue;
            };
            it.options.ack_timeout_ms = timeout_ms;
            if let Some(at) = it.ack_timer.take() {
                self.agenda.ack_timers.remove(&(at, consumer));
            }
            // The timer fires early and is rearmed.
            self.arm_ack_timer(consumer, now);
        }
    }
}

//! A queue's policies, and the change from one effective configuration to the next.

use std::sync::Arc;

use super::Queue;
use crate::leader::policy::overlay::{Overlay, sets_retry};
use crate::leader::policy::set::Matched;
use crate::state::queue::entries::Slot;
use crate::{AppliedPolicy, Millis, QueueChanges, QueueConfig, ThrottleSpec, UpdateQueueError};

/// What the leader keeps about a queue's policies.
#[derive(Debug, Default)]
pub(crate) struct QueuePolicy {
    pub(crate) overlay: Option<Box<Overlay>>,
    /// The definition whose throttles are declared for the queue.
    pub(crate) throttled_by: Option<Arc<Matched>>,
    /// The work that brings existing messages under a new TTL or limit.
    pub(crate) backlog: Option<Box<BacklogScan>>,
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

    pub(crate) fn matched(&self) -> Option<&Arc<Matched>> {
        self.overlay.as_ref().map(|it| &it.matched)
    }

    /// The throttles that the policy has declared.
    pub(crate) fn throttles(&self) -> &[ThrottleSpec] {
        throttles_of(self.throttled_by.as_ref())
    }

    pub(crate) fn lacks_throttles(&self) -> bool {
        throttles_of(self.matched()) != throttles_of(self.throttled_by.as_ref())
    }
}

pub(crate) fn throttles_of(matched: Option<&Arc<Matched>>) -> &[ThrottleSpec] {
    matched.map_or(&[], |it| &it.definition.throttles)
}

impl Queue {
    /// Replaces the effective configuration and adapts the schedule to it.
    pub(crate) fn set_overlay(&mut self, overlay: Option<Overlay>, now: Millis) {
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

/// Progress on one queue.
#[derive(Debug, Default)]
pub(crate) struct BacklogScan {
    /// Set while messages that were stored without a byte limit are measured.
    pub(crate) measuring: Option<MeasureCursor>,
}

impl BacklogScan {
    pub(super) const fn measure_bodies(&mut self) {
        self.measuring = Some(MeasureCursor::Pages {
            lane: 0,
            position: 0,
        });
    }
}

/// Pages go first, because a page that is loaded meanwhile moves its messages into slots.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MeasureCursor {
    /// The messages of a lane from this position on.
    Pages {
        lane: u32,
        position: u64,
    },
    /// The mixed pages from this id on, without the first messages of that page.
    MixedPages {
        id: u64,
        skipped: usize,
    },
    Slots(Slot),
}

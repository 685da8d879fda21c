//! A queue's policies, and the change from one effective configuration to the next.

use std::sync::Arc;

use tanda_model::settings::{PolicyValues, QueueSettings, Resolver};
use tanda_model::{AppliedPolicy, Defaults, Millis, Ordering, Overflow, ThrottleSpec};

use super::Queue;
use super::dead_letters::rules::DeadLetterRules;
use super::lanes::oldest::Subset;
use super::retention::limits::BodyLens;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::inspect::activity::timing::TimingWatch;
use crate::leader::policy::overlay::Overlay;
use crate::state::queue::entries::Slot;

/// What the leader keeps about a queue's policies.
#[derive(Debug, Default)]
pub(crate) struct QueuePolicy {
    overlay: Option<Box<Overlay>>,
    throttled_by: Option<Box<QueueThrottles>>,
    /// The work that brings existing messages under a new TTL or limit.
    backlog: Option<Box<BacklogScan>>,
}

#[derive(Debug)]
struct QueueThrottles {
    declared: Arc<Vec<ThrottleSpec>>,
    /// The same throttles with the keys that the settings give them.
    configured: Arc<Vec<ThrottleSpec>>,
}

impl QueuePolicy {
    pub(crate) fn settings(&self) -> Option<&QueueSettings> {
        self.overlay.as_ref().map(|it| &it.settings)
    }

    /// The values that the policies give.
    pub(crate) fn values(&self) -> Option<&PolicyValues> {
        self.overlay.as_ref().map(|it| &it.matched.values)
    }

    pub(crate) fn has_overlay(&self, overlay: Option<&Overlay>) -> bool {
        self.overlay.as_deref() == overlay
    }

    pub(crate) fn set_overlay(&mut self, overlay: Option<Overlay>) {
        self.overlay = overlay.map(Box::new);
    }

    /// Returns false if a scan of the backlog is in progress already.
    pub(crate) fn begin_scan(&mut self) -> bool {
        let is_new = self.backlog.is_none();
        self.backlog.get_or_insert_default();
        is_new
    }

    pub(crate) fn measure_bodies(&mut self) {
        self.backlog.get_or_insert_default().measure_bodies();
    }

    pub(crate) fn measuring(&self) -> Option<MeasureCursor> {
        self.backlog.as_ref()?.measuring
    }

    pub(crate) fn end_scan_slice(&mut self, is_done: bool, measuring: Option<MeasureCursor>) {
        self.backlog = (!is_done).then(|| Box::new(BacklogScan { measuring }));
    }

    pub(crate) fn set_throttles(
        &mut self,
        declared: Arc<Vec<ThrottleSpec>>,
        configured: Arc<Vec<ThrottleSpec>>,
    ) {
        self.throttled_by = Some(Box::new(QueueThrottles {
            declared,
            configured,
        }));
    }

    /// Returns the throttles that were declared.
    pub(crate) fn take_throttles(&mut self) -> Option<Arc<Vec<ThrottleSpec>>> {
        Some(self.throttled_by.take()?.declared)
    }

    /// Whether the queue may be far over a new limit.
    pub(crate) const fn is_catching_up(&self) -> bool {
        self.backlog.is_some()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.overlay.as_ref().map_or(0, |_| size_of::<Overlay>())
    }

    /// The throttles that the queue's settings have declared.
    pub(crate) fn throttles(&self) -> &[ThrottleSpec] {
        self.throttled_by
            .as_ref()
            .map_or(&[], |it| it.declared.as_slice())
    }

    pub(crate) fn configured_throttles(&self) -> Option<&Arc<Vec<ThrottleSpec>>> {
        self.throttled_by.as_ref().map(|it| &it.configured)
    }

    /// Gives each unchanged throttle the key with which it is declared.
    pub(crate) fn as_declared(&self, specs: &[ThrottleSpec]) -> Vec<ThrottleSpec> {
        let declared = |spec: &ThrottleSpec| {
            let position = self
                .configured_throttles()?
                .iter()
                .position(|it| it == spec);
            self.throttles().get(position?)
        };
        Vec::from_iter(specs.iter().map(|it| declared(it).unwrap_or(it).clone()))
    }
}

impl Queue {
    pub(crate) fn resolver<'a>(&'a self, defaults: &'a Defaults) -> Resolver<'a> {
        Resolver::new(self.definition(), self.policy.values(), defaults)
    }

    pub(crate) fn applied_policy(&self) -> AppliedPolicy {
        let overlay = self.policy.overlay.as_ref();
        let applied = overlay.map(|it| it.matched.describe(&it.without_effect));
        let debounce_waits =
            self.awaits_empty && self.resolver(&Defaults::default()).is_debounce_pending();
        let pending = [
            (self.awaits_empty && !self.is_dead_letter()).then_some("ordering-key"),
            debounce_waits.then_some("debounce"),
        ];
        AppliedPolicy {
            pending: pending.into_iter().flatten().map(str::to_owned).collect(),
            ..applied.unwrap_or_default()
        }
    }

    /// Adapts the schedule to the settings that have replaced `before`.
    pub(crate) fn follow_settings(&mut self, before: &QueueSettings, now: Millis) {
        self.set_lane_rules();
        self.follow_durability();
        if before.expires_ms != self.settings().expires_ms {
            self.used_at = now;
        }
        if before.due_header != self.settings().due_header {
            TimingWatch::on_due_header_changed(self);
        }
        if before.type_header != self.settings().type_header {
            JobTypes::on_header_changed(self);
        }
        if self.pending_dead_letters.is_allocated() {
            let settings = self.settings().clone();
            let waiting = &mut self.pending_dead_letters.waiting;
            waiting.on_settings_changed(&settings);
        }
        let has_new_ttl =
            self.expiry.ttl_ms.is_some() && before.message_ttl_ms != self.expiry.ttl_ms;
        let has_new_byte_limit = self.limits().counts_bytes() && before.max_bytes.is_none();
        if before.max_bytes.is_some() != self.limits().counts_bytes() {
            *self.body_lens = BodyLens::starting_at(self.next_position());
        }
        let needs_tenant_sizes = self.limits().needs_tenant_sizes() && !before.drops_largest;
        let limits = |it: &QueueSettings| {
            (
                it.max_messages,
                it.max_bytes,
                it.overflow(),
                it.always_checks_overflow,
            )
        };
        let has_new_limit =
            self.settings().overflow().is_some() && limits(before) != limits(self.settings());
        let needs_scan = has_new_ttl || has_new_limit || needs_tenant_sizes;
        if self.messages() > 0 && self.placement().is_here() && needs_scan {
            if needs_tenant_sizes {
                BodyLens::forget_all(self);
            }
            let scan = self.policy.backlog.get_or_insert_default();
            if has_new_byte_limit || needs_tenant_sizes {
                scan.measure_bodies();
            }
            if has_new_ttl {
                self.expiry.start_indexing();
            }
        }
    }

    /// Call when the effective settings have changed, or a pending update has failed.
    pub(crate) fn follow_durability(&mut self) {
        self.state.is_committed_by_leader = self
            .policy
            .settings()
            .is_some_and(|it| self.logs_leases(it));
    }

    /// Applies the configuration to the lanes. Ordered queues have no lane pages; redrives,
    /// drop-head and TTLs need the oldest message.
    pub(super) fn set_lane_rules(&mut self) {
        let ttl_ms = self.settings().message_ttl_ms;
        self.dead_letters = DeadLetterRules::of(self.settings());
        self.expiry.set_ttl(ttl_ms);
        let drops_head = self.settings().overflow() == Some(Overflow::DropHead);
        let oldest = [
            (self.is_dead_letter() || drops_head).then_some(Subset::All),
            self.expiry.ttl_ms.map(|_| Subset::QueueTtl),
        ];
        self.delayed.track_oldest(drops_head);
        // Lane pages do not store body lengths, which a byte limit needs.
        let is_paged = self.settings().ordering == Ordering::None && !self.limits().counts_bytes();
        let lane_hot = if is_paged { self.lane_hot } else { u32::MAX };
        let drops_largest = drops_head && self.settings().drops_largest;
        match drops_largest {
            true => _ = self.state.entries.index_unready(0),
            false => self.state.entries.unready = None,
        }
        (self.lanes).set_rules(&self.state.entries, lane_hot, oldest, drops_largest);
    }
}

/// Progress on one queue.
#[derive(Debug, Default)]
struct BacklogScan {
    /// Set while messages that were stored without a byte limit are measured.
    measuring: Option<MeasureCursor>,
}

impl BacklogScan {
    const fn measure_bodies(&mut self) {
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

//! The leader's view of one queue: its replicated state, and the schedule that decides which
//! message goes next.
//!
//! Each folder holds one part of the queue. [`Queue`] itself does only what involves several
//! parts: it moves messages between them, and adds up their counts, deadlines and memory.

mod behind_due;
pub(crate) mod browse;
pub(crate) mod consumers;
mod counts;
pub(crate) mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod incoming;
pub(crate) mod invariants;
pub(crate) mod lanes;
pub(crate) mod leases;
pub(crate) mod locations;
pub(crate) mod memory;
mod options;
pub(crate) mod ordering;
pub(crate) mod pages;
pub(crate) mod policy;
pub(crate) mod retention;
pub(crate) mod scripts;
pub(crate) mod tenants;
pub(crate) mod throttled;

use core::ops::Deref;
use std::sync::Arc;

use tanda_base::collections::IncrementalMap;
use tanda_model::settings::QueueSettings;
use tanda_model::{EngineConfig, Lsn, Millis};

use self::behind_due::BehindDue;
use self::browse::windows::Windows;
use self::consumers::QueueConsumers;
use self::dead_letters::backlog::PendingDeadLetters;
use self::dead_letters::rules::DeadLetterRules;
use self::delayed::Delayed;
use self::lanes::{LaneRules, Lanes};
use self::leases::Leases;
use self::memory::Charge;
use self::ordering::OrderingGroups;
use self::pages::index::PageIndex;
use self::policy::QueuePolicy;
use self::retention::expiry::{Expirer, Expiry};
use self::retention::limits::{BodyLens, LengthLimits};
use self::scripts::hooks::Hooks;
use self::scripts::parking::Parking;
use self::throttled::Throttled;
use crate::ContentRead;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::state::lazy::{Lazy, Seed};
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Flags, Location, Slot};
use crate::state::queues::QueueRole;
use crate::storage::fetches::Read;
use crate::throttle::entry::Scope;

#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) state: QueueState,
    pub(crate) policy: QueuePolicy,
    /// The ordering changes once the queue and its dead-letter queue are empty.
    pub(crate) awaits_empty: bool,
    /// The end of the queue's newest record; replies about the queue wait for it.
    pub(crate) last_lsn: Lsn,
    /// The end of the newest record that stores a message in this queue.
    pub(crate) stored_lsn: Lsn,
    pub(crate) lanes: Lazy<Lanes>,
    pub(crate) groups: Lazy<OrderingGroups>,
    pub(crate) leases: Lazy<Leases>,
    pub(crate) tenants: Option<Box<tenants::Tenants>>,
    pub(crate) expiry: Lazy<Expiry>,
    /// The dead-letter exchange settings, if any.
    pub(crate) dead_letters: Option<Arc<DeadLetterRules>>,
    /// Messages being sent to the dead-letter exchange.
    pub(crate) pending_dead_letters: Lazy<PendingDeadLetters>,
    pub(crate) delayed: Lazy<Delayed>,
    pub(crate) paged: Lazy<PageIndex>,
    /// The messages eligible for mixed pages that the engine has counted, in smallest pages.
    pub(crate) pageable_counted: u32,
    /// Memory is scarce, so new messages must be eligible for pages.
    pub(crate) saves_memory: bool,
    /// Memory is short; see [`EngineConfig::is_hot`].
    pub(crate) is_hot: bool,
    /// Unclassified messages and those stopped behind them.
    pub(crate) parking: Lazy<Parking>,
    /// Messages awaiting an `on_failure` decision, with the end of their logged lease.
    pub(crate) deciding: Lazy<IncrementalMap<Slot, Option<Millis>>>,
    /// Messages held by a redrive.
    pub(crate) held_for_redrive: u32,
    /// The next messages of the peeks and redrives in progress.
    pub(crate) windows: Lazy<Windows>,
    /// The queue's scripts and their pending work.
    pub(crate) hooks: Option<Box<Hooks>>,
    /// Not-before times of messages that are behind a group head, parked, stopped or held by a
    /// redrive.
    pub(crate) behind_due: Lazy<BehindDue>,
    pub(crate) consumers: QueueConsumers,
    /// The end of the last use, for `x-expires`; [`Millis::NEVER`] while a message is in flight or
    /// delayed.
    pub(crate) used_at: Millis,
    /// Whether the queue is scheduled for delivery.
    pub(crate) runnable: bool,
    /// Whether the queue is scheduled for paging.
    pub(crate) fills_pages: bool,
    /// Whether the queue is scheduled to load a page for an ordering group.
    pub(crate) awaits_page: bool,
    /// Whether the queue is in the list of emptied queues.
    pub(crate) awaits_trim: bool,
    /// Messages and lanes waiting for throttles.
    pub(crate) throttled: Lazy<Throttled>,
    /// The value of [`Queue::memory_bytes`] included in the engine's total.
    pub(crate) memory_counted: usize,
    /// Whether `memory_counted` is included in the occupied memory of the virtual host.
    pub(crate) is_counted_occupied: bool,
    pub(crate) charge: Charge,
    /// The number of leases included in the budget of unacknowledged messages.
    pub(crate) leases_counted: u32,
    lane_hot: u32,
    /// The deadline registered with the engine's timers, or [`Millis::NEVER`].
    pub(crate) armed: Millis,
    pub(super) body_lens: Lazy<BodyLens>,
    pub(crate) activity: Option<Box<Activity>>,
    /// The last counted event, or the queue's creation.
    pub(crate) active_at: Millis,
}

impl QueueRole for Queue {
    fn new(state: QueueState, engine: &EngineConfig) -> Self {
        let seed = Seed::of(&engine.hasher());
        let mut queue = Self {
            state,
            policy: QueuePolicy::default(),
            last_lsn: Lsn::ZERO,
            stored_lsn: Lsn::ZERO,
            lanes: Lazy::new(LaneRules::of(engine)),
            groups: Lazy::new(seed),
            leases: Lazy::new(seed),
            expiry: Lazy::default(),
            dead_letters: None,
            pending_dead_letters: Lazy::default(),
            delayed: Lazy::default(),
            paged: Lazy::default(),
            pageable_counted: 0,
            saves_memory: false,
            is_hot: false,
            parking: Lazy::default(),
            deciding: Lazy::default(),
            held_for_redrive: 0,
            windows: Lazy::default(),
            tenants: None,
            hooks: None,
            behind_due: Lazy::default(),
            consumers: QueueConsumers::default(),
            awaits_empty: false,
            used_at: Millis(0),
            runnable: false,
            fills_pages: false,
            awaits_page: false,
            awaits_trim: false,
            throttled: Lazy::default(),
            memory_counted: 0,
            leases_counted: 0,
            is_counted_occupied: false,
            charge: Charge::NONE,
            lane_hot: engine.lane_hot.max(1),
            armed: Millis::NEVER,
            body_lens: Lazy::default(),
            activity: None,
            active_at: Millis(0),
        };
        queue.set_lane_rules();
        queue
    }

    fn state(&self) -> &QueueState {
        &self.state
    }

    fn state_mut(&mut self) -> &mut QueueState {
        &mut self.state
    }

    fn into_state(self) -> QueueState {
        self.state
    }
}

impl Deref for Queue {
    type Target = QueueState;

    fn deref(&self) -> &QueueState {
        &self.state
    }
}

impl Queue {
    /// The effective settings: the queue's own under its policies.
    #[inline]
    pub(crate) fn settings(&self) -> &QueueSettings {
        self.policy
            .settings()
            .unwrap_or_else(|| self.own_settings())
    }

    pub(crate) const fn limits(&self) -> LengthLimits<'_> {
        LengthLimits(self)
    }

    /// Makes replies and all deliveries wait for the record that ends at `end`.
    pub(crate) const fn wait_for(&mut self, end: Lsn) {
        (self.last_lsn, self.stored_lsn) = (end, end);
    }

    /// Whether deliveries do not wait for the log, which then lacks some changes of leases.
    #[inline]
    pub(crate) fn is_fast(&self) -> bool {
        !self.logs_leases(self.settings()) && !self.is_committed_by_leader
    }

    /// Whether deliveries are logged, so that leases or the redelivered flag survive a restart.
    /// A fast queue with a reclaim grace holds back all its messages instead.
    pub(crate) fn remembers_deliveries(&self) -> bool {
        !self.is_fast() || self.settings().reclaim_grace_ms == 0
    }

    /// Whether new messages must wait for a script, or behind others that do.
    pub(crate) fn holds_publishes(&self) -> bool {
        let hooks = self.hooks.as_ref();
        hooks.is_some_and(|hooks| hooks.holds_publishes())
    }

    /// Whether the queue has an `on_failure` script.
    pub(crate) fn decides_failures(&self) -> bool {
        let hooks = self.hooks.as_ref();
        hooks.is_some_and(|hooks| hooks.decides_failures())
    }

    /// Whether a message must be in memory before its throttles are checked.
    pub(crate) fn throttles_each_message(&self) -> bool {
        let mut applying = self.throttled.applying().enumerate();
        self.settings().costs.is_some() || applying.any(|(n, it)| n > 0 || it.1 == Scope::Message)
    }

    pub(crate) fn oldest_ready(&mut self) -> Option<(u32, Option<Slot>)> {
        self.lanes.oldest_ready(&self.state.entries)
    }

    /// What [`Self::read_whole`] needs from the log.
    pub(crate) fn content_read(&self, slot: Slot) -> Option<Read> {
        let entry = self.entries.live(slot)?;
        (!entry.flags.has(Flags::TRANSIENT)).then_some(Read::Content(entry.at, entry.len))
    }

    /// Appends a message's content, with its attributes, to `into`.
    pub(crate) fn read_whole(
        &self,
        cx: &mut Cx<'_>,
        slot: Slot,
        into: &mut Vec<u8>,
    ) -> ContentRead {
        let entry = self.entries.at(slot);
        if !entry.flags.has(Flags::TRANSIENT) {
            return cx.journal.read_content(entry.at, entry.len, into);
        }
        self.transient
            .of(entry)
            .map_or(ContentRead::Unavailable, |body| {
                into.extend_from_slice(body);
                ContentRead::Cached
            })
    }

    /// Counts a message that was stored without the limit. A paged one has no slot.
    pub(crate) fn note_body_len(&mut self, lane: u32, position: u64, len: u32, slot: Option<Slot>) {
        use Location::{DeadLettering, Deciding, Leased};
        let location = slot.map(|slot| self.entries.at(slot).location);
        let is_pending = !matches!(location, Some(Leased | Deciding | DeadLettering));
        if self.body_lens.insert(position, len) && is_pending {
            self.body_lens.add_pending(len.into());
            self.lanes.add_pending_bytes(lane, len.into());
        }
        if location == Some(DeadLettering) {
            self.pending_dead_letters
                .waiting
                .set_body_bytes(position, len.into());
        }
    }

    /// Drops stale lease entries and refreshes the oldest expiry time.
    pub(crate) fn sweep(&mut self) {
        if let Some(leases) = self.leases.allocated_mut() {
            leases.sweep(&self.state.entries);
        }
        Expirer(self).refresh_oldest();
    }

    /// Call after a change, so that `x-expires` counts from the end of the last lease or delay.
    #[inline]
    pub(crate) fn follow_work(&mut self, now: Millis) {
        if self.settings().expires_ms.is_none() {
            return;
        }
        if self.groups.waiting() == 0
            && let Some(it) = self.behind_due.allocated_mut()
        {
            it.forget_if_empty();
        }
        if self.in_flight() + self.delayed_len() > 0 {
            self.used_at = Millis::NEVER;
        } else if self.used_at == Millis::NEVER {
            self.used_at = now;
        }
    }
}

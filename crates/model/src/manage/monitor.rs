//! Statistics of queues and of the broker. Counters start at zero with the process.

use core::ops::{Add, AddAssign, Index};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::browse::Load;
use super::outcomes::Outcomes;
use super::sample_changes::{ChangedSamples, SampleRevision};
use crate::{
    DeadLetterReason, Ledger, Millis, QueueCounts, QueueId, QueueKind, QueueLedger, Reading,
    VhostId,
};

family! { Monitor:
    /// Reads the counters of the whole broker, which include deleted queues.
    ReadBroker {} -> Box<BrokerReadings>;
    /// Sums the depths of one slice of the queues.
    SumQueues {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Depths>;
    /// Samples one slice of the queues.
    SampleQueues {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<QueueSample>>;
    /// Samples one queue, if it exists.
    SampleQueue {
        /// Its virtual host.
        vhost: VhostId,
        /// Its name.
        name: String,
    } -> Option<Box<QueueSample>>;
    /// Lists the fairness keys that each queue served most, in the order of `queues`.
    ServedKeys {
        /// At most [`SERVED_QUEUES_MAX`]; a deleted queue has no keys.
        queues: Vec<QueueId>,
        /// Keys per queue.
        top: usize,
    } -> Vec<Served>;
    /// Like [`SampleQueues`], for the meta group's entries of the queues that data groups hold.
    /// Only their settings are meaningful.
    SampleDirectory {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<QueueSample>>;
    /// Like [`SampleQueues`], for the queues with a pause or held messages.
    SampleControls {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<ControlSample>>;
    /// Like [`SampleQueues`], for the queues that would lose messages if connections closed.
    SampleTemporary {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<TemporaryQueue>>;
    /// Reads the ledger of one queue, if it exists.
    ReadLedger {
        /// Its virtual host.
        vhost: VhostId,
        /// Its name.
        name: String,
    } -> Option<QueueLedger>;
    /// Like [`SampleQueues`], for the ledgers that are not empty.
    SampleLedgers {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<LedgerSample>>;
    /// Reads the broker's counts since its start, which include deleted queues.
    ReadLedgerTotals {} -> Ledger;
    /// Like [`SampleQueues`], for the samples that have changed since a revision. A queue with
    /// messages also counts as changed with its settings and pauses.
    SampleChanges {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// With `None` or a revision of another epoch, every sample counts as changed.
        known: Option<SampleRevision>,
    } -> Slice<ChangedSamples>;
}

/// A queue's virtual host and name, with its controls.
pub type ControlSample = ((VhostId, Arc<str>), super::controls::ControlSummary);

/// A queue's virtual host and name, with its ledger.
pub type LedgerSample = ((VhostId, Arc<str>), QueueLedger);

/// In a cluster, the bits of a list's cursor from here on are the group.
pub const GROUP_SHIFT: u32 = 26;

/// The most queues in one [`ServedKeys`].
pub const SERVED_QUEUES_MAX: usize = 32;

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::SampleQueues(slice) | Self::SampleDirectory(slice) => {
                size_of_val(slice.part.as_slice())
            }
            Self::SampleControls(slice) => size_of_val(slice.part.as_slice()),
            Self::SampleTemporary(slice) => {
                let size = |it: &TemporaryQueue| size_of_val(it) + size_of_val(it.conns.as_slice());
                slice.part.iter().map(size).sum()
            }
            Self::ServedKeys(queues) => queues.iter().map(|it| it.keys.len() * 64).sum(),
            Self::SampleLedgers(slice) => size_of_val(slice.part.as_slice()),
            Self::SampleChanges(slice) => slice.part.weight_bytes(),
            Self::ReadLedger(_)
            | Self::ReadLedgerTotals(_)
            | Self::ReadBroker(_)
            | Self::SumQueues(_)
            | Self::SampleQueue(_) => size_of::<QueueSample>(),
        }
    }
}

/// One step of a walk over all queues. A queue that exists throughout is in exactly one slice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Slice<T> {
    /// The result for the queues of this slice.
    pub part: T,
    /// Where the next slice starts; `None` after the last.
    pub next: Option<u32>,
}

/// An event that is counted for each queue and for the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Counter {
    /// A message entered the queue.
    Enqueue,
    /// A delivery to a subscription that acknowledges.
    Deliver,
    /// A delivery to a subscription that does not.
    DeliverNoAck,
    /// A fetched message that must be acknowledged.
    Get,
    /// A fetched message that need not be.
    GetNoAck,
    /// A fetch that found no message.
    GetEmpty,
    /// An acknowledgement.
    Ack,
    /// A delivery of any kind that is not the message's first.
    Redeliver,
    /// A message left for a dead-letter queue or exchange.
    DeadLetter,
    /// A message reached its TTL.
    Expire,
}

impl Counter {
    /// The number of counters.
    pub const COUNT: usize = Self::Expire as usize + 1;
}

/// The value of every [`Counter`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readings {
    /// Indexed by [`Counter`].
    pub counters: [Reading; Counter::COUNT],
    /// The dead letters, in the order of [`DeadLetterReason::ALL`].
    pub by_reason: [u64; DeadLetterReason::ALL.len()],
}

impl Readings {
    /// The readings of a queue in which nothing has happened.
    pub const ZERO: Self = Self {
        counters: [Reading::ZERO; Counter::COUNT],
        by_reason: [0; DeadLetterReason::ALL.len()],
    };

    /// Deliveries of all kinds.
    #[must_use]
    pub fn deliver_get(&self) -> Reading {
        let pushed = self[Counter::Deliver] + self[Counter::DeliverNoAck];
        pushed + self[Counter::Get] + self[Counter::GetNoAck]
    }

    /// The total of [`Counter::DeadLetter`] for each reason.
    pub fn dead_letters(&self) -> impl Iterator<Item = (DeadLetterReason, u64)> {
        DeadLetterReason::ALL.into_iter().zip(self.by_reason)
    }
}

impl Index<Counter> for Readings {
    type Output = Reading;

    fn index(&self, counter: Counter) -> &Reading {
        let reading = self.counters.get(counter as usize);
        reading.unwrap_or(&Reading::ZERO)
    }
}

impl AddAssign<&Self> for Readings {
    fn add_assign(&mut self, other: &Self) {
        let counters = self.counters.iter_mut().zip(other.counters);
        counters.for_each(|(sum, it)| *sum += it);
        let reasons = self.by_reason.iter_mut().zip(other.by_reason);
        reasons.for_each(|(sum, it)| *sum += it);
    }
}

/// The counters of the whole broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReadings {
    /// The sums over all queues.
    pub queues: Readings,
    /// Messages received from publishers, whether or not a queue took them.
    pub publish: Reading,
    /// Of `publish`: accepted for a publisher that waits for confirms.
    pub confirm: Reading,
    /// Unroutable messages that were dropped.
    pub dropped: Reading,
    /// Unroutable messages that were returned to their publisher.
    pub returned: Reading,
    /// Queue declarations, including those of a queue that exists.
    pub queues_declared: Reading,
    /// Queues created.
    pub queues_created: Reading,
    /// Queues deleted.
    pub queues_deleted: Reading,
}

impl BrokerReadings {
    /// Adds the counters of an engine of `group`.
    pub fn add_group(&mut self, group: crate::GroupId, other: &Self) {
        self.queues += &other.queues;
        self.publish += other.publish;
        self.confirm += other.confirm;
        self.queues_declared += other.queues_declared;
        // The meta group routes every message, and creates and deletes every queue.
        if group.is_meta() {
            self.dropped += other.dropped;
            self.returned += other.returned;
            self.queues_created += other.queues_created;
            self.queues_deleted += other.queues_deleted;
        }
    }
}

/// The depths of one queue, or their sums over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Depths {
    /// Queues in the sum.
    pub queues: u64,
    /// Live subscriptions.
    pub consumers: u64,
    /// All messages that an operator can still expect to be delivered.
    pub messages: u64,
    /// Deliverable now.
    pub ready: u64,
    /// Leased.
    pub unacked: u64,
    /// Waiting for their due time.
    pub delayed: u64,
    /// Waiting for a throttle.
    pub throttled: u64,
    /// Waiting for their ordering group.
    pub behind: u64,
    /// Unclassified, or stopped behind an unclassified message.
    pub parked: u64,
    /// Content bytes, or body bytes with [`crate::EngineConfig::samples_body_bytes`].
    pub bytes: u64,
    /// The change per second of `messages`, `ready` and `unacked`.
    pub rates: [f64; 3],
}

impl Depths {
    /// The totals of a single queue.
    pub fn of(counts: &QueueCounts, rates: [f64; 3]) -> Self {
        Self {
            queues: 1,
            consumers: counts.active_consumers.into(),
            messages: counts.depth + counts.in_flight + counts.dead_letters_waiting,
            ready: counts.ready,
            unacked: counts.in_flight,
            delayed: counts.delayed,
            throttled: counts.throttled,
            behind: counts.behind,
            parked: counts.unclassified + counts.stopped,
            bytes: counts.bytes,
            rates,
        }
    }
}

impl Add for Depths {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let ([a, b, c], [x, y, z]) = (self.rates, other.rates);
        Self {
            queues: self.queues + other.queues,
            consumers: self.consumers + other.consumers,
            messages: self.messages + other.messages,
            ready: self.ready + other.ready,
            unacked: self.unacked + other.unacked,
            delayed: self.delayed + other.delayed,
            throttled: self.throttled + other.throttled,
            behind: self.behind + other.behind,
            parked: self.parked + other.parked,
            bytes: self.bytes + other.bytes,
            rates: [a + x, b + y, c + z],
        }
    }
}

/// An exclusive or auto-delete queue with messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemporaryQueue {
    /// Including those of its automatic dead-letter queue.
    pub messages: u64,
    /// The queue is deleted once all of these have closed. Never empty.
    pub conns: Vec<crate::ConnId>,
}

/// One queue at one time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueueSample {
    /// Its group.
    pub group: crate::GroupId,
    /// Its id.
    pub id: QueueId,
    /// Its virtual host.
    pub vhost: VhostId,
    /// Its name.
    pub name: Arc<str>,
    /// It survives a restart.
    pub durable: bool,
    /// It belongs to one connection.
    pub exclusive: bool,
    /// It is deleted when its last consumer ends.
    pub auto_delete: bool,
    /// `x-queue-type`.
    pub kind: QueueKind,
    /// The declared arguments: an AMQP field table without its length prefix.
    pub args: Bytes,
    /// Its policies.
    pub policy: crate::AppliedPolicy,
    /// Its depths.
    pub depths: Depths,
    /// The leased messages' part of [`Depths::bytes`]; extrapolated if there are many.
    pub unacked_bytes: u64,
    /// The transient messages that are only in memory. A cluster has none.
    #[serde(skip)]
    pub in_memory: Load,
    /// The transient messages that were written to the log to save memory. A cluster has none.
    #[serde(skip)]
    pub spilled: Load,
    /// Estimated memory.
    pub memory_bytes: u64,
    /// When the oldest ready or throttled message was enqueued.
    pub oldest_at: Option<Millis>,
    /// The last counted event, or else the queue's creation or the broker's start.
    pub active_at: Millis,
    /// When the sample was taken.
    pub at: Millis,
    /// The share of recent time, 0 to 1, in which no ready message waited for a consumer.
    pub utilisation: f64,
    /// It has delivered a message with a fairness key.
    pub has_served_keys: bool,
    /// `None` stands for [`Readings::ZERO`].
    pub readings: Option<Box<Readings>>,
    /// `None` stands for [`Outcomes::NONE`]. In a cluster, only [`SampleChanges`] has them.
    #[serde(skip)]
    pub outcomes: Option<Box<Outcomes>>,
}

impl QueueSample {
    /// A durable queue of which only the name and the group are known.
    #[must_use]
    pub fn named(group: crate::GroupId, vhost: VhostId, name: Arc<str>) -> Self {
        Self {
            group,
            id: QueueId::default(),
            vhost,
            name,
            durable: true,
            exclusive: false,
            auto_delete: false,
            kind: QueueKind::Classic,
            args: Bytes::new(),
            policy: crate::AppliedPolicy::default(),
            depths: Depths {
                queues: 1,
                ..Depths::default()
            },
            unacked_bytes: 0,
            in_memory: Load::default(),
            spilled: Load::default(),
            memory_bytes: 0,
            oldest_at: None,
            active_at: Millis(0),
            at: Millis(0),
            utilisation: 0.0,
            has_served_keys: false,
            readings: None,
            outcomes: None,
        }
    }

    /// The messages that survive a restart.
    #[must_use]
    pub fn persistent(&self) -> Load {
        if !self.durable {
            return Load::default();
        }
        let (depths, in_memory, spilled) = (self.depths, self.in_memory, self.spilled);
        Load {
            messages: depths
                .messages
                .saturating_sub(in_memory.messages + spilled.messages),
            bytes: depths.bytes.saturating_sub(in_memory.bytes + spilled.bytes),
        }
    }

    /// Its counters.
    #[must_use]
    pub fn readings(&self) -> &Readings {
        self.readings.as_deref().unwrap_or(&Readings::ZERO)
    }

    /// Its outcomes.
    #[must_use]
    pub fn outcomes(&self) -> &Outcomes {
        static NONE: Outcomes = Outcomes::NONE;
        self.outcomes.as_deref().unwrap_or(&NONE)
    }
}

/// The deliveries of one queue by fairness key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The keys with the highest recent rate first. The empty key stands for messages without one.
    pub keys: Vec<(String, Reading)>,
    /// Counted keys that `keys` leaves out.
    pub omitted: usize,
    /// All deliveries of the queue.
    pub all: Reading,
}

impl Served {
    /// A key's part of the recent deliveries, 0 to 1.
    #[must_use]
    pub fn share(&self, key: Reading) -> f64 {
        (key.rate_milli as f64 / self.all.rate_milli.max(1) as f64).min(1.0)
    }
}

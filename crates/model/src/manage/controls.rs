//! Pauses a queue or one fairness key, and overrides a key's limit and weight. These requests
//! state times relative to the reply.

use serde::{Deserialize, Serialize};

use crate::{QueueNotFound, TopologyError, VhostId};

/// Fairness keys with a pause or an override, in one queue.
pub const CONTROLLED_KEYS_MAX: usize = 10_000;
/// The longest fairness key that can have one.
pub const CONTROLLED_KEY_BYTES_MAX: usize = 255;

family! { Controls:
    /// Applies all changes or none. The reply waits until they are durable.
    SetControl {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The fairness key; `None` for the whole queue, which can only be paused and resumed.
        key: Option<String>,
        /// The changes.
        changes: Vec<ControlChange>,
    } -> Result<(), TopologyError>;
    /// Reports what pauses and limits hold back.
    ShowControls {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// A fairness key to report even if it has no control and no lease.
        key: Option<String>,
    } -> Result<ControlReport, QueueNotFound>;
}

/// A change of a control.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ControlChange {
    /// Stops deliveries, for this many milliseconds or until a resume.
    Pause(Option<u64>),
    /// Ends a pause, and a key's cooldown. Resuming a queue leaves those of its keys.
    Resume,
    /// Replaces `max-in-flight-per-key`, or with `None` restores it.
    Limit(Option<u32>),
    /// Replaces the weight of the key's messages, or with `None` restores it.
    Weight(Option<u32>),
}

/// A pause in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseReport {
    /// The time since it began.
    pub elapsed_ms: u64,
    /// The time until it ends by itself.
    pub remaining_ms: Option<u64>,
}

/// The controls of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControlReport {
    /// The pause of the whole queue.
    pub pause: Option<PauseReport>,
    /// The leases.
    pub in_flight: u64,
    /// The effective `max-in-flight`.
    pub max_in_flight: Option<u32>,
    /// The effective `max-in-flight-per-key`.
    pub max_key_in_flight: Option<u32>,
    /// See [`ControlSummary::held`].
    pub held: u64,
    /// See [`ControlSummary::cancelled`].
    pub cancelled: u64,
    /// By name: the keys with a control, and those of up to 1,024 leases.
    pub keys: Vec<KeyReport>,
}

impl ControlReport {
    /// What a list shows of this report.
    #[must_use]
    pub fn summary(&self) -> ControlSummary {
        ControlSummary {
            is_paused: self.pause.is_some(),
            paused_keys: self.keys.iter().filter(|it| it.pause.is_some()).count() as u64,
            held: self.held,
            cancelled: self.cancelled,
        }
    }
}

/// What lists and metrics show of a queue's controls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControlSummary {
    /// The whole queue is paused.
    pub is_paused: bool,
    /// Fairness keys with a pause of their own.
    pub paused_keys: u64,
    /// Ready messages that a pause or limit holds back. Those of a single key count once the
    /// scheduler has passed over the key.
    pub held: u64,
    /// Messages that were cancelled or removed under this leader.
    pub cancelled: u64,
}

/// The controls of a fairness key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyReport {
    /// The key.
    pub key: String,
    /// Its pause.
    pub pause: Option<PauseReport>,
    /// Its own limit.
    pub limit: Option<u32>,
    /// Its own weight.
    pub weight: Option<u32>,
    /// The limit in effect.
    pub max_in_flight: Option<u32>,
    /// Its leases.
    pub in_flight: u64,
    /// Its other messages.
    pub waiting: u64,
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let Self::ShowControls(Ok(report)) = self else {
            return 0;
        };
        report
            .keys
            .iter()
            .map(|it| size_of::<KeyReport>() + it.key.len())
            .sum()
    }
}

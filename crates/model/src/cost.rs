//! The cost of a job, and what the engine reports about costs
//! (`docs/development/internals/throttles.md#costs`).

use serde::{Deserialize, Serialize};

use crate::MessageId;

/// The highest limit of a throttle that counts cost. A saturated cost exceeds it.
pub const COST_LIMIT_MAX: u64 = 4_000_000_000;
/// The most that `fairness: cost` charges for a job, so that a key recovers from a wrong cost.
pub const FAIRNESS_COST_MAX: u32 = 1_000_000;

/// The value of a message's cost header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// A number from 0, which is rounded up and saturates.
    Valid(u32),
    /// The message lacks the header.
    Missing,
    /// The header has another value.
    Invalid,
}

impl Cost {
    /// Parses the text of a header. Some clients send every number as a float.
    pub fn parse(header: Option<&[u8]>) -> Self {
        let Some(header) = header else {
            return Self::Missing;
        };
        let text = core::str::from_utf8(header).unwrap_or_default();
        if let Ok(cost) = text.parse() {
            return Self::Valid(cost);
        }
        match text.parse::<f64>() {
            _ if !text.starts_with(|it: char| it.is_ascii_digit() || it == '.') => Self::Invalid,
            Ok(it) if it > u32::MAX.into() => Self::Valid(u32::MAX),
            Ok(it) => it
                .ceil()
                .to_string()
                .parse()
                .map_or(Self::Invalid, Self::Valid),
            Err(_) => Self::Invalid,
        }
    }

    /// What the job costs.
    pub const fn amount(self) -> u32 {
        match self {
            Self::Valid(cost) => cost,
            Self::Missing | Self::Invalid => 1,
        }
    }
}

/// The signs that a queue does not count costs as intended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostFaults {
    /// A policy makes the queue count costs, but the queue has no `cost-header`.
    pub lacks_header: bool,
    /// Always `None`. It keeps the encoding between nodes.
    pub retired: Option<crate::cluster::call::Retired>,
    /// Deliveries without the header.
    pub missing: Option<CostFault>,
    /// Deliveries whose header was no number from 0.
    pub invalid: Option<CostFault>,
    /// Deliveries that cost more than a limit, and the throttle of the last.
    pub above_limit: Option<(CostFault, String)>,
}

/// The deliveries with one kind of fault, under this leader and the present `cost-header`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostFault {
    /// Their number.
    pub deliveries: u64,
    /// The time since the last of them.
    pub ago_ms: u64,
    /// The last message.
    pub message: MessageId,
    /// The cost of that message.
    pub cost: u32,
}

/// The costs of a queue's recent deliveries, as `fairness: cost` charges them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostReport {
    /// The queue has `fairness: cost`.
    pub shares_cost: bool,
    /// The cost per 1,000 seconds.
    pub rate_milli: u64,
    /// The same for each key whose jobs the queue counts.
    pub keys: Vec<(String, u64)>,
    /// Some of the jobs for which the buckets that hold this queue back are saving their capacity.
    pub turns: Vec<CostTurn>,
}

/// The job that goes next in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostTurn {
    /// The throttle's declared name.
    pub throttle: String,
    /// [`crate::BucketStats::values`]
    pub values: Vec<String>,
    /// `None` if the job is in another queue.
    pub message: Option<MessageId>,
    /// The job's cost.
    pub cost: u32,
}

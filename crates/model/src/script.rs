//! The runs that the engine sends to the script host, and their results.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::{Form, Lsn, MessageId, QueueId};

/// One version of a queue's scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueScripts {
    /// Unique across all queues within the process, so a host may use it as a cache key.
    pub version: u64,
    /// The script whose global function `on_enqueue` classifies messages.
    pub on_enqueue: Option<Arc<str>>,
    /// The script whose global function `on_failure` handles failed deliveries.
    pub on_failure: Option<Arc<str>>,
}

/// A list of calls to one queue's scripts. The host returns it unchanged, with one result per
/// call, in [`crate::Request::ScriptDone`]; runs may complete in any order. A queue has at most one
/// run of each kind in flight, so a slow script delays only its own queue.
#[derive(Clone, Debug)]
pub struct ScriptRun {
    /// The engine's id for the run.
    pub ticket: u64,
    /// The queue, for the host's fair scheduling; `QueueId(0)` if it is not yet created.
    pub queue_id: QueueId,
    /// The queue's name, which scripts see as `msg.queue`.
    pub queue: Arc<str>,
    /// The scripts to run.
    pub scripts: Arc<QueueScripts>,
    /// The runtime configuration when the run was created, for `fila.get`.
    pub runtime: Arc<BTreeMap<String, String>>,
    /// The work to do.
    pub task: ScriptTask,
}

/// The work of a [`ScriptRun`].
#[derive(Clone, Debug)]
pub enum ScriptTask {
    /// Load both scripts and check that each defines its hook. Uses a version that no other run
    /// has.
    Check,
    /// Call `on_enqueue` for each of these, in order.
    Enqueue(Vec<EnqueueCall>),
    /// Call `on_failure` for each of these, in order.
    Failure(Vec<FailureCall>),
}

/// A message's headers and payload in the layout of [`crate::Content`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallContent {
    /// The bytes, possibly sharing the receive buffer. Anything after the payload was added by the
    /// broker.
    Here(Bytes),
    /// The bytes are in the log. The node resolves this before the run reaches the host.
    Log {
        /// The log position.
        at: Lsn,
        /// The length.
        len: u32,
    },
    /// The bytes are unreadable. The call must return [`ScriptFault::Unreadable`] without running.
    Unreadable,
}

impl CallContent {
    /// The bytes; empty unless this is `Here`.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Here(bytes) => bytes,
            Self::Log { .. } | Self::Unreadable => &[],
        }
    }
}

/// One call of `on_enqueue`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnqueueCall {
    /// Headers and payload.
    pub content: CallContent,
    /// The content layout.
    pub form: Form,
    /// The current fairness key; the script sees the one from [`Self::claims`].
    pub fairness_key: Box<str>,
    /// The current weight; the script sees the one from [`Self::claims`].
    pub weight: u32,
}

/// One call of `on_failure`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureCall {
    /// Headers and payload.
    pub content: CallContent,
    /// The content layout.
    pub form: Form,
    /// The message id.
    pub id: MessageId,
    /// Failed deliveries, including this one.
    pub attempts: u32,
    /// Number of redrives.
    pub redrives: u32,
    /// How the delivery failed.
    pub reason: FailureReason,
    /// The consumer's UTF-8 error text; empty if the lease expired.
    pub error: Bytes,
}

/// How a delivery failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureReason {
    /// The consumer nacked the message.
    Nack,
    /// The lease expired.
    LeaseExpired,
}

/// The results of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptOutcome {
    /// For [`ScriptTask::Check`]. An error names the script, the line and the problem.
    Checked(Result<(), String>),
    /// For [`ScriptTask::Enqueue`]: one result per call, in order.
    Enqueue(Vec<Result<Classification, ScriptFault>>),
    /// For [`ScriptTask::Failure`]: one result per call, in order; `None` = apply the retry policy.
    Failure(Vec<Result<Option<Decision>, ScriptFault>>),
}

/// The result of `on_enqueue`. Omitted fields keep the producer's values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classification {
    /// The fairness key, at most 65,535 bytes; `Some("")` = the unkeyed group.
    pub fairness_key: Option<String>,
    /// The weight; 0 counts as 1.
    pub weight: Option<u32>,
    /// Names and values, each name once. Together at most [`Classification::ATTRIBUTE_BYTES_MAX`]
    /// bytes.
    pub attributes: Vec<(String, String)>,
}

impl Classification {
    /// Maximum total size of attribute names and values, counting 4 extra bytes per attribute.
    pub const ATTRIBUTE_BYTES_MAX: usize = 65_535;
}

/// The result of `on_failure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// `action = "retry"`
    Retry {
        /// The retry delay; `None` = the retry policy's.
        delay_ms: Option<u64>,
    },
    /// `action = "dlq"`
    DeadLetter,
}

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptFault {
    /// The script raised an error, exceeded its memory limit or returned an invalid value. Retrying
    /// the same message would fail again.
    Failed(String),
    /// The script timed out.
    TimedOut,
    /// The call's content could not be read ([`CallContent::Unreadable`]).
    Unreadable,
}

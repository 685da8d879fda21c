//! The ledger of a queue.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Numbers of messages over a queue's life. `arrived` equals `length` plus the sum of `departed`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ledger {
    /// Stored in the queue, including those that it held when the ledger began.
    pub arrived: u64,
    /// Still in the queue, in any state.
    pub length: u64,
    /// By reason, such as `acknowledged` or `dropped_expired`. A reason without messages is absent.
    pub departed: BTreeMap<String, u64>,
    /// Publishes that the queue refused.
    pub refused: u64,
    /// Publishes that were not stored because the queue knew their deduplication key.
    pub duplicates: u64,
}

//! Moving dead letters back: `Redrive`, `RedriveResult`.

use super::error_code::ErrorCode;
use super::table::named_values;
use super::wire_struct::wire_struct;

named_values! {
    /// Which dead letters run through the parent's `on_enqueue` script again.
    pub enum Reclassify {
        /// All messages.
        All = 0,
        /// Only messages that were never classified.
        UnclassifiedOnly = 1,
        /// None; unclassified messages are not moved.
        None = 2,
    }
}

wire_struct! {
    /// Moves messages from a dead-letter queue to its parent.
    pub struct Redrive<'a>: Redrive {
        /// The dead-letter queue.
        dlq_queue: &'a str,
        /// The maximum number of messages; 0 = all.
        count: u64,
        /// A [`Reclassify`].
        reclassify: u8,
    }

    /// Answers `Redrive`.
    pub struct RedriveResult: RedriveResult {
        /// `Ok`, or why nothing moved.
        error_code: ErrorCode,
        /// Messages moved.
        redriven: u64,
        /// Messages not moved because they are unclassified and no script was run.
        left_unclassified: u64,
        /// Messages not moved because the script failed on them.
        rejected_by_script: u64,
    }
}

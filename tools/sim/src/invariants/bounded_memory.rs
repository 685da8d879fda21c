//! A client that reads slowly or not at all uses a bounded amount of memory.
//!
//! Source: `docs/operations/configuration.md`, `limits`. A connection's deliveries stay within its
//! budget plus one oversized message, and its responses within theirs.

use crate::failure::{Check, ensure};
use crate::host::Load;

pub(crate) const NAME: &str = "a slow reader costs bounded memory";

/// The limits of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) outbound_bytes: u64,
    pub(crate) reply_bytes: u64,
    pub(crate) requests: u64,
}

/// Maximum size of a response without its items, and of one item.
const ANSWER_BYTES: u64 = 2048;
const ANSWER_ITEM_BYTES: u64 = 32;

/// Checks the deliveries released to a connection and its buffered output. Each group has
/// the whole budget.
pub(crate) fn of_connection(bounds: Bounds, load: Load, waiting_bytes: u64, groups: u64) -> Check {
    let deliveries = groups * (bounds.outbound_bytes + load.heaviest_bytes + load.got_bytes);
    ensure(load.budget_bytes <= deliveries, NAME, || {
        format!("{load:?} is in flight, {deliveries} bytes at most")
    })?;
    let answer = ANSWER_BYTES + ANSWER_ITEM_BYTES * load.items_max as u64;
    let answers = bounds.reply_bytes + (bounds.requests + 1) * answer;
    // The framing of a delivery is no larger than its messages.
    let most = 2 * load.budget_bytes + answers;
    ensure(waiting_bytes <= most, NAME, || {
        format!("{waiting_bytes} bytes wait for the network, {most} at most: {load:?}, {bounds:?}")
    })
}

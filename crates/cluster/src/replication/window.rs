//! Limits the bytes in flight to each member. `raft` only counts messages, and one message may hold
//! an entry of any size.

use std::collections::BTreeMap;

use tanda_consensus::{Body, Message};
use tanda_model::Millis;
use tanda_node::Entries;

/// Above what `raft` keeps in flight with entries of the usual size, and below a link's queue
/// limit.
const UNCONFIRMED_BYTES_MAX: u64 = 48 << 20;
/// An append of this size or more is resent only after its transfer time at `BYTES_PER_MS`.
const LARGE_BYTES: u64 = 4 << 20;
const BYTES_PER_MS: u64 = 32 << 10;

/// Each member's newest large append: the index before it, and when it may be resent.
#[derive(Debug, Default)]
pub(super) struct AppendWindows(BTreeMap<u64, (u64, Millis)>);

impl AppendWindows {
    /// Returns whether to send a message to a member that has confirmed the entry `matched`.
    pub(super) fn admit(
        &mut self,
        now: Millis,
        (to, matched): (u64, u64),
        message: &mut Message,
        log: &Entries,
    ) -> bool {
        let Body::Append {
            previous, entries, ..
        } = &mut message.body
        else {
            return true;
        };
        let unconfirmed = log.bytes_from(matched.max(log.base().1) + 1);
        if unconfirmed.saturating_sub(log.bytes_from(previous.index + 1)) > UNCONFIRMED_BYTES_MAX {
            // Send the append empty. The member then rejects the next one, and `raft` resends from
            // the gap.
            entries.clear();
        }
        let bytes: u64 = entries.iter().map(|head| u64::from(head.len)).sum();
        if bytes < LARGE_BYTES {
            return true;
        }
        self.0.retain(|_, (_, until)| now < *until);
        if self.0.get(&to).is_some_and(|it| it.0 == previous.index) {
            return false;
        }
        self.0
            .insert(to, (previous.index, now.after_ms(bytes / BYTES_PER_MS)));
        true
    }
}

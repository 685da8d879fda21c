//! Limits the bytes in flight to each member. `raft` only counts messages, and one message may hold
//! an entry of any size.

use std::collections::BTreeMap;

use tanda_consensus::{Body, Message};
use tanda_engine::Millis;
use tanda_node::Entries;

/// More than `raft` sends in messages of the usual size, and less than a link queues.
const UNCONFIRMED_BYTES_MAX: u64 = 48 << 20;
/// A larger append is repeated only once it may have arrived at this rate.
const LARGE_BYTES: u64 = 4 << 20;
const BYTES_PER_MS: u64 = 32 << 10;

/// For each member, its newest large append: the entry before it, and when it may be repeated.
#[derive(Debug, Default)]
pub(super) struct Windows(BTreeMap<u64, (u64, Millis)>);

impl Windows {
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
            // The member rejects the append after this one, and `raft` then resumes from there.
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

//! Prepares the content from which a dead letter is built.
//!
//! Another group may build the dead letter, even after its queue was deleted, so the attributes
//! must say all that it needs.

use tanda_model::claims::{claimed_key, with_claimed_key};
use tanda_model::dead_letter_cause::StoredCause;

use crate::Content;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// Reads the messages that leave a queue as dead letters.
pub(crate) struct Outgoing<'a>(pub(crate) &'a Queue);

impl Outgoing<'_> {
    /// The content with its fairness key and without a stale cause; `None` if it is unreadable.
    pub(crate) fn read(&self, cx: &mut Cx<'_>, slot: Slot) -> Option<Vec<u8>> {
        let (queue, mut bytes) = (self.0, Vec::new());
        if !queue.read_whole(cx, slot, &mut bytes).is_read() {
            return None;
        }
        let entry = queue.entries.at(slot);
        let form = entry.flags.form();
        let content = Content::new(form, &bytes);
        let cause = StoredCause::of(content);
        if cause.is_some_and(|it| it.is_stale(&queue.identity().name, entry.redrives)) {
            bytes = StoredCause::replace(content, None);
        }
        let key = &queue.keys.at(entry.lane).name;
        Some(
            self.with_key(Content::new(form, &bytes), key)
                .unwrap_or(bytes),
        )
    }

    /// A copy that records the message's `key`, if the dead letter needs it. A key that the queue
    /// read from a header does not follow the message, and a script's yields to the producer's.
    pub(crate) fn with_key(&self, content: Content<'_>, key: &str) -> Option<Vec<u8>> {
        let headers = [
            Some("x-fairness-key"),
            self.0.settings().fairness_key.as_deref(),
        ];
        let is_in = |name: &str| content.header(name.as_bytes()).as_deref() == Some(key.as_bytes());
        let is_needed = !key.is_empty()
            && claimed_key(content).is_empty()
            && !headers.into_iter().flatten().any(is_in);
        is_needed.then(|| with_claimed_key(content, key))
    }
}

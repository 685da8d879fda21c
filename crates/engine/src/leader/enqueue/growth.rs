//! The room that a message needs if it replaces others by debounce.

use std::collections::BTreeMap;

use tanda_model::ids::QueueIndex;

use super::replacements::Replacements;
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::ordering::debounce::Successor;
use crate::leader::queue::retention::limits::body_bytes;

/// A size as `max-length-bytes` and as quotas count it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    /// A difference is negative if the message is smaller than those that it replaces.
    pub(super) body_bytes: i64,
    pub(super) stored_bytes: u64,
}

/// The debounced messages of a step that were checked but are not stored yet.
#[derive(Debug, Default)]
pub(crate) struct PlannedSuccessors {
    /// The latest message of each fairness key in each ordering group.
    groups: BTreeMap<(QueueIndex, u128), BTreeMap<String, Latest>>,
    pub(super) replaced: Replacements,
}

#[derive(Debug)]
struct Latest {
    size: Size,
    is_transient: bool,
    is_replaceable: bool,
}

impl PlannedSuccessors {
    /// Adds a message, and returns by how much it exceeds those that it replaces; `None` if it
    /// replaces none.
    pub(super) fn add(
        &mut self,
        index: QueueIndex,
        successor: &Successor<'_>,
        new: &Incoming<'_>,
    ) -> Option<Size> {
        let queue = successor.queue;
        if queue.is_stopped(queue.next_position()) {
            return None;
        }
        let size = Size {
            body_bytes: body_bytes(new.form, new.content).cast_signed(),
            stored_bytes: new.stored_bytes(),
        };
        let group = self.groups.entry((index, successor.group)).or_default();
        let is_behind = !group.is_empty() || queue.groups.find(successor.group).is_some();
        let latest = Latest {
            size,
            is_transient: successor.is_transient,
            is_replaceable: is_behind || successor.rule.wait_ms > 0 || new.delay_ms > 0,
        };
        if let Some(old) = group.insert(successor.fairness_key.to_string(), latest) {
            let replaces = old.is_replaceable && (old.is_transient || !successor.is_transient);
            return replaces.then(|| size.without(old.size));
        }
        let slots = successor.replaced();
        self.replaced.insert(index, queue, &slots);
        let sizes = slots.iter().map(|slot| Size {
            body_bytes: queue.limits().body_bytes(*slot).cast_signed(),
            stored_bytes: queue.entries.at(*slot).len.into(),
        });
        (!slots.is_empty()).then(|| sizes.fold(size, Size::without))
    }
}

impl Size {
    const fn without(self, other: Self) -> Self {
        Self {
            body_bytes: self.body_bytes - other.body_bytes,
            stored_bytes: self.stored_bytes.saturating_sub(other.stored_bytes),
        }
    }
}

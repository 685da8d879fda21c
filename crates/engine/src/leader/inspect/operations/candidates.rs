//! The dead letters that one slice of a redrive holds.

use tanda_model::manage::browse::Load;
use tanda_model::{Content, MessageId, Reclassify};

use crate::leader::queue::Queue;
use crate::leader::queue::scripts::hooks::{Hooks, RUN_BYTES, RUN_CALLS};
use crate::state::queue::entries::{Flags, Slot};

/// A dead letter held by a redrive.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) slot: Slot,
    pub(super) id: MessageId,
    /// A script must classify it first.
    pub(crate) needs_script: bool,
}

/// Dead letters held until a script has run.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    pub(crate) list: Vec<Candidate>,
    /// The script calls that they need, and the content bytes of those.
    pub(super) calls: usize,
    bytes: usize,
    /// The bytes of their bodies, if the source queue has a byte limit.
    pub(crate) body_bytes: u64,
}

impl Candidates {
    /// Adds a held dead letter of `from`, whose source queue is `to`.
    pub(crate) fn push(&mut self, from: &Queue, to: &Queue, slot: Slot, reclassify: Reclassify) {
        let entry = from.entries.at(slot);
        let needs_script = Hooks::on_enqueue(to).is_some()
            && match reclassify {
                Reclassify::All => true,
                Reclassify::Unclassified => entry.flags.has(Flags::UNCLASSIFIED),
                Reclassify::None => false,
            };
        if needs_script {
            self.calls += 1;
            self.bytes += entry.len as usize;
        }

        self.list.push(Candidate {
            slot,
            id: entry.id,
            needs_script,
        });
    }

    pub(crate) const fn len(&self) -> u64 {
        self.list.len() as u64
    }

    /// Whether they fill a script run.
    pub(crate) const fn is_full(&self) -> bool {
        self.calls >= RUN_CALLS || self.bytes >= RUN_BYTES || self.body_bytes >= RUN_BYTES as u64
    }
}

/// What one message adds to its destination.
pub(super) fn load_of(content: Content<'_>) -> Load {
    Load {
        messages: 1,
        bytes: content.payload().map_or(0, |it| it.len() as u64),
    }
}

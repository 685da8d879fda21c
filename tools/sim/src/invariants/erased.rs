//! After a compaction, no file holds a message whose acks were confirmed before it began.
//!
//! Source: `docs/operations/reclaim.md`.

use std::collections::BTreeMap;

use tanda_wal::mem_disk::MemDisk;

use crate::failure::{Check, ensure};
use crate::history::History;

pub(crate) const NAME: &str = "a compaction erases what has gone";

/// A producer's payload begins with this text, the message's tag and a space.
const PREFIX: &[u8] = b"message ";

/// The tags of the messages that have gone, each with its number of sends.
pub(crate) struct Gone(BTreeMap<usize, usize>);

impl Gone {
    pub(crate) fn of(history: &History) -> Self {
        let is_acked = |id| {
            history
                .messages
                .get(id)
                .is_some_and(|it| it.ack_ok.is_some())
        };
        let gone = history.sent.iter().enumerate().filter(|(_, it)| {
            it.open + it.unknown == 0 && !it.ids.is_empty() && it.ids.iter().all(is_acked)
        });
        Self(gone.map(|(tag, it)| (tag, it.rights.len())).collect())
    }

    pub(crate) fn when_compacted(&self, history: &History, disk: &MemDisk) -> Check {
        for name in disk.names_containing(PREFIX) {
            let content = disk.content(&name).unwrap_or_default();
            for tag in (0..content.len()).filter_map(|at| tag_at(content.get(at..)?)) {
                // A later send may have stored the message again.
                let sends = self.0.get(&tag).zip(history.sent.get(tag));
                let is_gone = sends.is_some_and(|(sends, it)| *sends == it.rights.len());
                ensure(!is_gone, NAME, || format!("{name} holds message {tag}"))?;
            }
        }
        Ok(())
    }
}

fn tag_at(bytes: &[u8]) -> Option<usize> {
    let digits = bytes.strip_prefix(PREFIX)?.split(|it| *it == b' ').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

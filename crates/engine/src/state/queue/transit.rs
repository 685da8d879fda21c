//! What a queue remembers about letters that may be in two queues at once (ADR 26).

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::dead_letter::relay::LetterBatchStamp;
use tanda_model::{MessageId, Millis, QueueId};

use crate::record::relay::{Receipt, RelayRecord};

/// The most receipts in one record.
pub(crate) const RECORD_RECEIPTS: usize = 8192;
/// Approximate memory, with tree nodes that are half full.
const ENTRY_BYTES: usize = 48;
const SOURCE_BYTES: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct Transit {
    sources: BTreeMap<QueueId, Received>,
    receipt_count: usize,
    /// The destinations of this queue's unfinished redrives, by position.
    redrives: BTreeMap<u64, Arc<str>>,
    /// The [generation](super::snapshot::Generation) of the last snapshot that has this state.
    pub(super) is_odd: bool,
}

/// What this queue has received from one source.
#[derive(Debug, Default)]
struct Received {
    newest: LetterBatchStamp,
    /// The position of each stored letter that the source may send again.
    receipts: BTreeMap<MessageId, u64>,
}

impl Transit {
    pub(super) fn apply(&mut self, record: &RelayRecord) {
        match record {
            RelayRecord::Received {
                source,
                stamp,
                receipts,
            } => {
                let source = self.sources.entry(*source).or_default();
                source.newest = source.newest.max(*stamp);
                for &Receipt { id, position } in receipts {
                    self.receipt_count +=
                        usize::from(source.receipts.insert(id, position).is_none());
                }
            }
            RelayRecord::Released { source, ids } => {
                if let Some(source) = self.sources.get_mut(source) {
                    let released = ids.iter().filter_map(|id| source.receipts.remove(id));
                    self.receipt_count -= released.count();
                }
            }
            RelayRecord::Forgotten { source } => {
                let removed = self.sources.remove(source);
                self.receipt_count -= removed.map_or(0, |it| it.receipts.len());
            }
            RelayRecord::RedrivesBegun { to, positions } => {
                let begun = positions.iter().map(|it| (*it, Arc::clone(to)));
                self.redrives.extend(begun);
            }
            RelayRecord::RedrivesEnded { positions } => {
                for position in positions {
                    self.redrives.remove(position);
                }
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sources.is_empty() && self.redrives.is_empty()
    }

    pub(crate) const fn receipt_count(&self) -> usize {
        self.receipt_count
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = QueueId> {
        self.sources.keys().copied()
    }

    /// The newest batch of a source that this queue has answered.
    pub(crate) fn newest_stamp(&self, source: QueueId) -> LetterBatchStamp {
        self.sources
            .get(&source)
            .map(|it| it.newest)
            .unwrap_or_default()
    }

    /// A restored message has its old ID, but a new position.
    pub(crate) fn has_receipt(&self, source: QueueId, receipt: Receipt) -> bool {
        let position = self
            .sources
            .get(&source)
            .and_then(|it| it.receipts.get(&receipt.id));
        position == Some(&receipt.position)
    }

    /// Up to [`RECORD_RECEIPTS`] receipts of a source, in the order of their IDs.
    pub(crate) fn receipts(&self, source: QueueId, after: Option<MessageId>) -> Vec<Receipt> {
        let range = (after.map_or(Unbounded, Excluded), Unbounded);
        let source = self.sources.get(&source).into_iter();
        let receipts = source.flat_map(|it| it.receipts.range(range));
        let receipts = receipts.map(|(&id, &position)| Receipt { id, position });
        receipts.take(RECORD_RECEIPTS).collect()
    }

    pub(crate) fn redrive_destination(&self, position: u64) -> Option<&str> {
        self.redrives.get(&position).map(|it| &**it)
    }

    /// The encoded records that restore this state.
    pub(crate) fn records(&self, queue: QueueId) -> Vec<Vec<u8>> {
        let mut records = Vec::new();
        let mut push = |record: RelayRecord| {
            let mut bytes = Vec::new();
            record.encode(&mut bytes, queue, Millis(0));
            records.push(bytes);
        };
        for source in self.sources() {
            let mut after = None;
            loop {
                let (stamp, receipts) = (self.newest_stamp(source), self.receipts(source, after));
                after = receipts.get(RECORD_RECEIPTS - 1).map(|it| it.id);
                push(RelayRecord::Received {
                    source,
                    stamp,
                    receipts,
                });
                if after.is_none() {
                    break;
                }
            }
        }
        for (position, to) in &self.redrives {
            let (to, positions) = (Arc::clone(to), vec![*position]);
            push(RelayRecord::RedrivesBegun { to, positions });
        }
        records
    }

    /// The records that leave this state empty.
    pub(crate) fn clearing_records(&self) -> Vec<RelayRecord> {
        let positions: Vec<_> = self.redrives.keys().copied().collect();
        let ended = (!positions.is_empty()).then_some(RelayRecord::RedrivesEnded { positions });
        let forgotten = self
            .sources()
            .map(|source| RelayRecord::Forgotten { source });
        forgotten.chain(ended).collect()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.receipt_count + self.redrives.len()) * ENTRY_BYTES + self.sources.len() * SOURCE_BYTES
    }
}

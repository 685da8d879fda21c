//! Backs up a queue's group, and cuts its jobs into the batches of `tanda queue restore`.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_engine::{QueueFinder, SavedItem, SavedMessageBatch};
use tanda_model::{GroupId, WallOffset};

use crate::faultless::{Client, TICK_MS};

const BATCH_JOBS: usize = 40;
const READY_MS_MAX: u64 = 60_000;

/// `None` if the backup fails. The first node must have a replica of the group.
pub(crate) fn records_of(client: &mut Client<'_>, group: GroupId) -> Option<Vec<Vec<u8>>> {
    client.broker.wake((0, group))?.begin_backup().ok()?;
    for _ in 0..READY_MS_MAX / TICK_MS {
        client.pass(TICK_MS).ok()?;
        if let Some(taken) = client.broker.wake((0, group))?.take_backup() {
            let mut source = taken.ok()??;
            let records = core::iter::from_fn(|| source.next_record().transpose());
            return records.map(Result::ok).collect();
        }
    }
    None
}

/// `None` if the records are invalid or lack the queue.
pub(super) fn batches_of(records: &[Vec<u8>], name: &str) -> Option<Vec<Bytes>> {
    let mut finder = QueueFinder::new("/", name);
    let queue = records.iter().find_map(|it| finder.push(it).ok()?)?;
    let mut images = BTreeMap::new();
    for record in records {
        for item in queue.items(record).ok()? {
            if let SavedItem::Message {
                position, image, ..
            } = item
            {
                images.insert(position, record.get(image)?);
            }
        }
    }
    let mut batches = Vec::new();
    for images in Vec::from_iter(images.into_values()).chunks(BATCH_JOBS) {
        let mut batch = SavedMessageBatch::new(WallOffset::ZERO);
        for image in images {
            batch.push(image, |_| None).ok()?;
        }
        batches.push(batch.into_bytes().into());
    }
    Some(batches)
}

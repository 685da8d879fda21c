//! Copies a throttle's history between the meta group and the throttle's owner.
//!
//! One of the two always has all deliveries, so the receiver keeps the greater count for every
//! age. A chunk can therefore be repeated.

use tanda_model::cluster::throttle::{HistoryChunk, HistoryCursor};
use tanda_model::{Millis, ReplayError};

use crate::record::RecordWriter;
use crate::record::reader::Reader;
use crate::throttle::log::{put_merged, put_state_head};
use crate::throttle::registry::Throttles;
use crate::throttle::replay::{read_bucket, read_history, read_limited_throttle};

const CHUNK_BYTES: usize = 32 << 10;
/// The buckets, of any throttle, that one chunk visits.
const VISITS_MAX: u32 = 16 << 10;

#[derive(derive_more::Constructor)]
pub(crate) struct HistoryTransfer<'a> {
    pub(crate) throttles: &'a mut Throttles,
    pub(crate) now: Millis,
}

impl HistoryTransfer<'_> {
    /// Reads a throttle that gets no more charges. The chunk ends before a bucket with an open
    /// charge, whose time is not known yet.
    pub(crate) fn read(&self, throttle: u32, epoch: u64, from: HistoryCursor) -> HistoryChunk {
        let Some(entry) = self.throttles.at(throttle).filter(|it| it.buckets > 0) else {
            return HistoryChunk::default();
        };
        let buckets = &self.throttles.buckets;
        let mut bucket = if from.epoch == epoch { from.bucket } else { 0 };
        let end = buckets.end().min(bucket.saturating_add(VISITS_MAX));
        let mut states = Vec::new();
        let mut count = 0;
        while bucket < end && states.len() < CHUNK_BYTES {
            if let Some(it) = buckets.live(bucket).filter(|it| it.throttle == throttle) {
                if it.history.reserved() > 0 {
                    break;
                }
                self.throttles.put_state(&mut states, bucket);
                count += 1;
            }
            bucket += 1;
        }
        let mut fields = Vec::new();
        if count > 0 {
            fields.extend_from_slice(&self.now.0.to_be_bytes());
            put_state_head(&mut fields, entry, count);
            fields.append(&mut states);
        }
        HistoryChunk {
            fields: fields.into(),
            next: (bucket < buckets.end()).then_some(HistoryCursor { epoch, bucket }),
        }
    }

    /// Merges and logs a chunk.
    pub(crate) fn store(
        &mut self,
        log: &mut RecordWriter<'_>,
        chunk: &HistoryChunk,
    ) -> Result<(), ReplayError> {
        if !chunk.fields.is_empty() {
            let buckets = self.merge(&mut Reader::new(&chunk.fields))?;
            put_merged(log.record, self.now, &chunk.fields);
            log.journal.append(log.record);
            self.throttles.follow_buckets(self.now, buckets);
        }
        Ok(())
    }

    /// Applies the fields of a *merged* record, and returns its buckets.
    pub(crate) fn merge(&mut self, reader: &mut Reader<'_>) -> Result<Vec<u32>, ReplayError> {
        let now = self.now;
        // The clocks of groups differ. A delivery keeps the age that it had when it was read, so it
        // counts for longer by the time that the chunk was in transit.
        let read_at = reader.millis()?;
        let convert = |at: Millis| Millis(at.after_ms(now.0).0.saturating_sub(read_at.0));
        let throttle = read_limited_throttle(self.throttles, reader, now)?;
        let mut buckets = Vec::new();
        for _ in 0..reader.u32()? {
            let (bucket, unsent) = read_bucket(self.throttles, throttle, reader)?;
            let mut other = read_history(reader)?;
            other.convert_times(convert);
            self.throttles.change_history(bucket, |it, rules| {
                if unsent > 0 {
                    other.add(rules, now, unsent);
                }
                it.merge(other, rules, now);
            });
            buckets.push(bucket);
        }
        Ok(buckets)
    }
}

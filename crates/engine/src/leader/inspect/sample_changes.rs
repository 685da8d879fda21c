//! Finds the samples that have changed since a revision, so that an idle queue is sent only once.
//!
//! It compares digests of the samples, so code that changes a queue need not report the change. It
//! keeps nothing for a requester, and a lost reply does no harm.

use ahash::RandomState;
use bytes::Bytes;
use tanda_model::Millis;
use tanda_model::manage::monitor::{QueueSample, SampleChanges, Slice};
use tanda_model::manage::sample_changes::{ChangedSamples, SampleRevision};

use super::sampler::{QUEUE_COST, SLICE_BUDGET, Sampler};
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::KeyPauses;

/// Encoded bytes that cost one unit of a slice's budget.
const BYTES_PER_COST: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct SampleDigests {
    newest: Option<SampleRevision>,
    /// By queue index.
    slots: Vec<Slot>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// 0 while the index has no listed queue.
    digest: u64,
    /// The number of the revision that found this digest first.
    changed_in: u64,
}

impl SampleDigests {
    pub(super) fn changes(
        &mut self,
        sampler: &mut Sampler<'_>,
        hasher: &RandomState,
        request: &SampleChanges,
    ) -> Slice<ChangedSamples> {
        let revision = self.next_revision(sampler);
        let known = request.known.filter(|it| it.epoch == revision.epoch);
        let known = known.map_or(0, |it| it.number);
        let queues = sampler.queues;
        let len = self.slots.len().max(queues.end() as usize);
        self.slots.resize(len, Slot::default());

        let (mut samples, mut bytes) = (Vec::new(), Vec::new());
        let slots = self.slots.get_mut(request.from as usize..);
        let mut slots = slots.unwrap_or_default().iter_mut().zip(request.from..);
        while sampler.spent < SLICE_BUDGET
            && let Some((slot, index)) = slots.next()
        {
            sampler.spent += 1;
            let queue = queues.get(index).filter(|it| it.is_listed());
            let sample_len = queue.map(|it| encode(sampler, it, &mut bytes));
            let digest = sample_len.map_or(0, |_| hasher.hash_one(&bytes).max(1));
            if digest != slot.digest {
                (slot.digest, slot.changed_in) = (digest, revision.number);
            }
            if slot.changed_in > known {
                let sample = sample_len.and_then(|len| bytes.get(..len));
                samples.push((index, sample.map(Bytes::copy_from_slice)));
            }
        }
        Slice {
            part: ChangedSamples {
                revision,
                at: sampler.monitor.now,
                samples,
            },
            next: slots.next().map(|(_, index)| index),
        }
    }

    fn next_revision(&mut self, sampler: &Sampler<'_>) -> SampleRevision {
        let newest = self.newest.get_or_insert_with(|| SampleRevision {
            epoch: (sampler.monitor.started_at, sampler.journal.order().0),
            number: 0,
        });
        newest.number += 1;
        *newest
    }
}

/// Replaces `bytes` with what the digest covers, and returns the length of the sample at its start.
fn encode(sampler: &mut Sampler<'_>, queue: &Queue, bytes: &mut Vec<u8>) -> usize {
    bytes.clear();
    let sample = QueueSample {
        at: Millis(0),
        ..sampler.sample(queue)
    };
    // Writing to a vector cannot fail.
    drop(postcard::to_extend(
        &(&sample, &sample.outcomes),
        &mut *bytes,
    ));
    let sample_len = bytes.len();
    // Settings and pauses decide whether waiting messages need attention.
    if sample.depths.messages > 0 {
        let paused_keys = KeyPauses(queue).count(&mut sampler.spent);
        let is_paused = queue.control(None).pause.is_some();
        let rest = (&queue.definition().values, is_paused, paused_keys);
        drop(postcard::to_extend(&rest, &mut *bytes));
    }
    sampler.spent += QUEUE_COST - 1 + bytes.len() / BYTES_PER_COST;
    sample_len
}

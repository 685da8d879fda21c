//! This node's copy of one group's samples. The group sends only the samples that have changed, and
//! the copy supplies the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tanda_model::{
    QueueId,
    ids::QueueIndex,
    manage::{
        monitor::{GROUP_SHIFT, QueueSample, SampleChanges, Slice},
        sample_changes::{ChangedSamples, SampleRevision},
    },
};

#[derive(Debug, Default)]
pub(super) struct SampleCopy {
    /// That of the last reply.
    revision: Option<SampleRevision>,
    /// They stay encoded, which takes less than half the memory.
    samples: BTreeMap<QueueIndex, Bytes>,
    /// The start and the revision of each slice of the last complete round. Both ascend.
    complete: Vec<(u32, SampleRevision)>,
    /// The same for the round in progress.
    partial: Vec<(u32, SampleRevision)>,
}

impl SampleCopy {
    pub(super) fn begin_round(&mut self) {
        self.partial.clear();
    }

    /// The bounds of slices vary, but a slice that starts at `from` covers no older revision than
    /// that of `from` itself.
    pub(super) fn request(&self, from: u32) -> SampleChanges {
        let slice = self.complete.iter().rfind(|(start, _)| *start <= from);
        let known = slice.map(|(_, revision)| *revision);
        SampleChanges { from, known }
    }

    /// Returns all samples of the slice, and the IDs of those that have not changed.
    pub(super) fn on_reply(
        &mut self,
        from: u32,
        Slice { part, next }: Slice<ChangedSamples>,
    ) -> Option<(Vec<QueueSample>, BTreeSet<QueueId>)> {
        if self.revision.map(|it| it.epoch) != Some(part.revision.epoch) {
            *self = Self::default();
        }
        self.revision = Some(part.revision);
        self.partial.push((from, part.revision));
        if next.is_none() {
            self.complete = std::mem::take(&mut self.partial);
        }
        let mut changed = BTreeSet::new();
        for (index, sample) in part.samples {
            changed.insert(index);
            match sample {
                Some(sample) => self.samples.insert(index, sample),
                None => self.samples.remove(&index),
            };
        }

        let index_of = |cursor: u32| cursor & ((1 << GROUP_SHIFT) - 1);
        let end = next.map_or(QueueIndex::MAX, index_of);
        let encoded = self.samples.range(index_of(from)..);
        let (mut samples, mut unchanged) = (Vec::new(), BTreeSet::new());
        for (index, bytes) in encoded.take_while(|(index, _)| **index < end) {
            let (sample, outcomes) = postcard::from_bytes(bytes).ok()?;
            let sample = QueueSample {
                at: part.at,
                outcomes,
                ..sample
            };
            if !changed.contains(index) {
                unchanged.insert(sample.id);
            }
            samples.push(sample);
        }
        Some((samples, unchanged))
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::{GroupId, Millis, VhostId};

    use super::*;

    const START: u32 = 2 << GROUP_SHIFT;

    const fn revision(engine: u64, number: u64) -> SampleRevision {
        let epoch = (Millis(0), engine);
        SampleRevision { epoch, number }
    }

    /// Applies changes, in which an empty name is a removal, and returns the names in the slice.
    fn apply(
        copy: &mut SampleCopy,
        (from, next): (u32, Option<u32>),
        revision: SampleRevision,
        changes: &[(QueueIndex, &str)],
    ) -> String {
        let encode = |name: &str| {
            let sample = QueueSample::named(GroupId(2), VhostId::DEFAULT, name.into());
            let bytes = postcard::to_vec(&(&sample, &sample.outcomes)).unwrap();
            (!name.is_empty()).then(|| bytes.into())
        };
        let part = ChangedSamples {
            revision,
            at: Millis(revision.number),
            samples: changes.iter().map(|it| (it.0, encode(it.1))).collect(),
        };
        let next = next.map(|it| START + it);
        let (samples, _) = copy.on_reply(START + from, Slice { part, next }).unwrap();
        assert!(samples.iter().all(|it| it.at == Millis(revision.number)));
        samples.iter().map(|it| &*it.name).collect()
    }

    fn with_one_round() -> SampleCopy {
        let mut copy = SampleCopy::default();
        let first = [(0, "a"), (1, "b")];
        assert_eq!(apply(&mut copy, (0, Some(2)), revision(1, 1), &first), "ab");
        let second = [(2, "c"), (3, "d")];
        assert_eq!(apply(&mut copy, (2, None), revision(1, 2), &second), "cd");
        copy.begin_round();
        copy
    }

    fn known(copy: &SampleCopy) -> [Option<u64>; 4] {
        [0, 1, 2, 3].map(|it| copy.request(START + it).known.map(|it| it.number))
    }

    #[test]
    fn unchanged_samples_are_repeated_in_slices_with_other_bounds() {
        let mut copy = with_one_round();
        assert_eq!(known(&copy), [1, 1, 2, 2].map(Some));
        assert_eq!(apply(&mut copy, (0, Some(1)), revision(1, 3), &[]), "a");
        let changes = [(2, ""), (3, "e")];
        assert_eq!(apply(&mut copy, (1, None), revision(1, 4), &changes), "be");
        assert_eq!(known(&copy), [3, 4, 4, 4].map(Some));
    }

    #[test]
    fn an_incomplete_round_advances_no_revision() {
        let mut copy = with_one_round();
        assert_eq!(apply(&mut copy, (0, Some(1)), revision(1, 3), &[]), "a");
        copy.begin_round();
        assert_eq!(known(&copy), [1, 1, 2, 2].map(Some));
    }

    #[test]
    fn a_new_leader_in_the_middle_of_a_round_replaces_the_whole_copy() {
        let mut copy = with_one_round();
        assert_eq!(apply(&mut copy, (0, Some(2)), revision(1, 3), &[]), "ab");
        assert_eq!(
            apply(&mut copy, (2, None), revision(2, 1), &[(2, "c")]),
            "c"
        );
        copy.begin_round();
        assert_eq!(known(&copy), [None, None, Some(1), Some(1)]);
        assert_eq!(
            apply(&mut copy, (0, None), revision(2, 2), &[(0, "d")]),
            "dc"
        );
    }
}

//! Checks the counters of the throttles against their buckets and permits.

use std::collections::BTreeMap;

use super::registry::Throttles;

impl Throttles {
    pub(crate) fn assert_invariants(&self) {
        self.buckets.assert_invariants();
        for &bucket in &self.reviews.buckets {
            let tickets = self.buckets.at(bucket).tickets();
            assert!(
                !tickets.is_empty(),
                "bucket {bucket} is reviewed without a ticket"
            );
        }
        let mut reserved = vec![0_u64; self.buckets.end() as usize];
        for (bucket, amount) in self.permits.charged() {
            if let Some(count) = reserved.get_mut(bucket as usize) {
                *count += u64::from(amount);
            }
        }
        let mut buckets = BTreeMap::<u32, u32>::new();
        for (at, reserved) in (0..).zip(reserved) {
            let Some(it) = self.buckets.live(at) else {
                assert_eq!(reserved, 0, "permits of removed bucket {at}");
                continue;
            };
            assert_eq!(reserved, it.history.reserved(), "permits of bucket {at}");
            *buckets.entry(it.throttle).or_default() += 1;
        }
        for (at, it) in self.iter() {
            let name = &it.name;
            let is_mutual = |other: &u32| {
                self.at(*other)
                    .is_some_and(|it| it.overlapping.contains(&at))
            };
            assert!(it.overlapping.iter().all(is_mutual), "overlaps of {name}");
            assert_eq!(
                buckets.remove(&at).unwrap_or(0),
                it.buckets,
                "buckets of {name}"
            );
            assert_eq!(
                it.queues.values().sum::<u32>(),
                it.subscribers,
                "subscribers of {name}"
            );
            assert!(
                it.is_declared() || it.buckets > 0 || it.owner().is_some(),
                "idle throttle {name} was not dropped"
            );
        }
        assert!(buckets.is_empty(), "buckets without a throttle");
    }
}

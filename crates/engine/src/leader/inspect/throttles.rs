//! Throttle and bucket statistics, gathered in slices.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::Inspector;
use crate::api::ids::QueueIndex;
use crate::leader::queue::throttled::BucketRef;
use crate::throttle::buckets::{Bucket, BucketKey};
use crate::throttle::history::NextAvailable;
use crate::throttle::registry::Throttle;
use crate::throttle::values;
use crate::{AdminReply, BucketStats, Millis, ThrottleNotFound, ThrottleStats, ThrottleSummary};

/// Progress of collecting a throttle's statistics.
#[derive(Debug, Default)]
pub(crate) struct BucketWalk {
    name: String,
    top: usize,
    next: u32,
    active: u64,
    at_limit: u64,
    waiting: u64,
    /// A min-heap of the buckets with the most waiting messages.
    most: BinaryHeap<Reverse<(u64, Reverse<u32>)>>,
    /// Top buckets not yet reported in `shown`, in descending order.
    rest: VecDeque<u32>,
    shown: Vec<BucketStats>,
}

/// Maximum buckets reported.
const TOP_MAX: usize = 10_000;
/// Buckets visited per slice.
const SLICE_BUCKETS: u32 = 4096;
/// Buckets reported per slice.
const SLICE_SHOWN: usize = 256;

impl BucketWalk {
    pub(crate) fn new(name: String, top: u32) -> Self {
        let top = usize::try_from(top).unwrap_or(TOP_MAX).min(TOP_MAX);
        Self {
            name,
            top,
            ..Self::default()
        }
    }
}

impl Inspector<'_> {
    /// Visits one slice of buckets; returns the reply when done.
    pub(crate) fn bucket_slice(&self, now: Millis, walk: &mut BucketWalk) -> Option<AdminReply> {
        let declared = self.throttles.declared(&walk.name);
        let found = declared.and_then(|at| Some((at, self.throttles.at(at)?)));
        let Some((at, throttle)) = found else {
            return Some(AdminReply::Throttle(Err(ThrottleNotFound)));
        };
        let end = self.throttles.buckets.end();
        let to = walk.next.saturating_add(SLICE_BUCKETS).min(end);
        for number in walk.next..to {
            let live = self.throttles.buckets.live(number);
            let Some(bucket) = live.filter(|it| it.throttle == at) else {
                continue;
            };
            let limits = throttle.rules.limits().iter();
            let counted = limits.map(|limit| bucket.history.counted(*limit, now));
            let active = counted.max().unwrap_or(0) > 0;
            let waiting = self.waiting_for(number, bucket);
            walk.active += u64::from(active);
            walk.at_limit += u64::from(bucket.history.available(&throttle.rules, now) == 0);
            walk.waiting += waiting;
            if active || waiting > 0 {
                walk.most.push(Reverse((waiting, Reverse(number))));
                if walk.most.len() > walk.top {
                    walk.most.pop();
                }
            }
        }
        walk.next = to;
        if to < end {
            return None;
        }
        if !walk.most.is_empty() {
            let most = core::mem::take(&mut walk.most).into_sorted_vec();
            let most = most.into_iter().map(|Reverse((_, Reverse(at)))| at);
            walk.rest = most.collect();
        }
        let some = walk.rest.len().min(SLICE_SHOWN);
        for number in walk.rest.drain(..some) {
            let bucket = self.throttles.buckets.live(number);
            if bucket.is_some_and(|bucket| bucket.throttle == at) {
                walk.shown.push(self.bucket_stats(now, number));
            }
        }
        if !walk.rest.is_empty() {
            return None;
        }
        let names = throttle.queues.keys().filter_map(|it| self.queues.get(*it));
        let mut queues: Vec<_> = names.map(|it| it.identity().name.to_string()).collect();
        queues.sort_unstable();
        Some(AdminReply::Throttle(Ok(ThrottleStats {
            summary: throttle.summary(throttle.subscribers),
            queues,
            active_buckets: walk.active,
            buckets_at_limit: walk.at_limit,
            waiting: walk.waiting,
            buckets: core::mem::take(&mut walk.shown),
        })))
    }

    /// The state of the bucket with these values; a missing bucket is reported as empty.
    pub(crate) fn throttle_bucket(
        &self,
        now: Millis,
        (name, shared, texts): (&str, bool, &[String]),
    ) -> Result<BucketStats, ThrottleNotFound> {
        let at = self.throttles.declared(name).ok_or(ThrottleNotFound)?;
        let throttle = self.throttles.at(at).ok_or(ThrottleNotFound)?;
        let mut bytes = Vec::new();
        for text in texts.iter().filter(|_| !shared) {
            values::push(&mut bytes, text.as_bytes());
        }
        let key = BucketKey {
            throttle: at,
            shared,
            values: &bytes,
        };
        Ok(match self.throttles.buckets.find(key) {
            Some(bucket) => self.bucket_stats(now, bucket),
            None => BucketStats {
                shared,
                values: values::texts(&bytes),
                counted: vec![0; throttle.rules.limits().len()],
                waiting: 0,
                next_room_at: Millis(0),
            },
        })
    }

    pub(crate) fn bucket_stats(&self, now: Millis, number: u32) -> BucketStats {
        let bucket = self.throttles.buckets.at(number);
        let rules = self.throttles.at(bucket.throttle).map(|it| &it.rules);
        let limits = rules.map_or(&[][..], |rules| rules.limits());
        let counted = limits.iter().map(|it| bucket.history.counted(*it, now));
        let next = rules.map_or(NextAvailable::Now, |rules| {
            let next = bucket.history.next_available(rules, now);
            if next != NextAvailable::OnRelease {
                return next;
            }
            // Estimate as if all outstanding deliveries were sent now.
            let mut history = bucket.history.clone();
            for _ in 0..history.reserved() {
                history.release(rules, now);
            }
            history.next_available(rules, now)
        });
        BucketStats {
            shared: bucket.shared,
            values: values::texts(&bucket.values),
            counted: counted.collect(),
            waiting: self.waiting_for(number, bucket),
            next_room_at: match next {
                NextAvailable::At(at) => at,
                NextAvailable::Now | NextAvailable::OnRelease => Millis(0),
            },
        }
    }

    fn waiting_for(&self, number: u32, bucket: &Bucket) -> u64 {
        let hold = BucketRef {
            throttle: bucket.throttle,
            bucket: number,
        };
        let waiting = bucket.waiters.iter().filter_map(|(index, priority)| {
            let queue = self.queues.get(*index)?;
            Some(queue.waiting_for(hold, *priority))
        });
        waiting.sum()
    }

    /// At most `limit` declared throttles whose names follow `after`, by name.
    pub(crate) fn throttles_after(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<ThrottleSummary> {
        let all = self.throttles.iter().map(|(_, it)| it);
        let wanted = all.filter(|it| it.is_declared() && Some(&*it.name) > after);
        let mut page: Vec<_> = wanted.collect();
        if page.len() > limit {
            page.select_nth_unstable_by(limit, |a, b| a.name.cmp(&b.name));
            page.truncate(limit);
        }
        page.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        page.iter().map(|it| it.summary(it.subscribers)).collect()
    }

    /// Throttles that apply to a queue, by name.
    pub(crate) fn queue_throttles(&self, index: QueueIndex) -> Vec<ThrottleSummary> {
        let applying = self.queues.at(index).throttled.applying();
        let mut summaries: Vec<_> = applying
            .filter_map(|(at, _)| {
                let it = self.throttles.at(at)?;
                let subscribers = it.queues.get(&index).copied();
                Some(it.summary(subscribers.unwrap_or(0)))
            })
            .collect();
        summaries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        summaries
    }
}

impl Throttle {
    fn summary(&self, subscribers: u32) -> ThrottleSummary {
        ThrottleSummary {
            name: self.name.to_string(),
            limits: self.rules.limits().to_vec(),
            key: self.key.to_vec(),
            missing: self.rules.missing(),
            subscribers,
        }
    }
}

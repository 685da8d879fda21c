//! Throttle and bucket statistics, gathered in slices.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use tanda_model::ids::QueueIndex;
use tanda_model::manage::throttles::{ReadOverriddenBuckets, Reply, Variant};
use tanda_model::{
    AdminReply, BucketStats, Millis, ThrottleLimit, ThrottleNotFound, ThrottleStats,
    ThrottleSummary,
};

use super::Inspector;
use super::throttle_backlog::ThrottleBacklog;
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::BucketRef;
use crate::throttle::availability::Availability;
use crate::throttle::buckets::{Bucket, BucketKey};
use crate::throttle::capacity::Capacity;
use crate::throttle::declarations::Variants;
use crate::throttle::entry::Throttle;
use crate::throttle::history::NextAvailable;
use crate::throttle::registry::Throttles;
use crate::throttle::values;

/// Progress of collecting a throttle's statistics.
#[derive(Debug, Default)]
pub(crate) struct BucketWalk {
    name: String,
    variant: Option<Variant>,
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
    pub(crate) fn new(name: String, variant: Option<Variant>, top: u32) -> Self {
        let top = usize::try_from(top).unwrap_or(TOP_MAX).min(TOP_MAX);
        Self {
            name,
            variant,
            top,
            ..Self::default()
        }
    }

    pub(crate) fn reply(&self, stats: Result<ThrottleStats, ThrottleNotFound>) -> AdminReply {
        match self.variant {
            Some(_) => Reply::ShowThrottleVariant(stats).into(),
            None => AdminReply::Throttle(stats),
        }
    }

    fn throttle(&self, throttles: &Throttles) -> Option<u32> {
        let variants = Variants::new(throttles, &self.name);
        let Some(variant) = &self.variant else {
            return variants.chosen();
        };
        let mut all = variants.declared();
        Some(all.find(|(_, it)| variant.is(&it.key, it.counts))?.0)
    }
}

impl Inspector<'_> {
    /// Visits one slice of buckets; returns the reply when done.
    pub(crate) fn bucket_slice(&self, now: Millis, walk: &mut BucketWalk) -> Option<AdminReply> {
        let declared = walk.throttle(self.throttles);
        let found = declared.and_then(|at| Some((at, self.throttles.at(at)?)));
        let Some((at, throttle)) = found else {
            return Some(walk.reply(Err(ThrottleNotFound)));
        };
        let backlog = self.backlog_of(at);
        let end = self.throttles.buckets.end();
        let to = walk.next.saturating_add(SLICE_BUCKETS).min(end);
        for number in walk.next..to {
            let Some((bucket, capacity)) = self.listed(at, number) else {
                continue;
            };
            let mut limits = capacity.limits().iter();
            let active = limits.any(|limit| capacity.counted(*limit, now) > 0);
            let beyond = backlog.beyond(capacity, bucket.key(), now);
            let waiting = self.waiting_for(number, bucket).max(beyond);
            walk.active += u64::from(active);
            let next = capacity.next_available(self.next_amount(now, number).into(), now);
            walk.at_limit += u64::from(next != NextAvailable::Now);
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
            if let Some((bucket, _)) = self.listed(at, number) {
                let key = BucketKey {
                    throttle: at,
                    ..bucket.key()
                };
                walk.shown.push(self.stats_of_key(now, key, 1, &backlog));
            }
        }
        if !walk.rest.is_empty() {
            return None;
        }
        let names = throttle.queues.keys().filter_map(|it| self.queues.get(*it));
        let mut queues: Vec<_> = names.map(|it| it.identity().name.to_string()).collect();
        queues.sort_unstable();
        let stats = ThrottleStats {
            summary: throttle.summary(throttle.subscribers),
            queues,
            active_buckets: walk.active,
            buckets_at_limit: walk.at_limit,
            waiting: walk.waiting,
            buckets: core::mem::take(&mut walk.shown),
        };
        Some(walk.reply(Ok(stats)))
    }

    fn backlog_of(&self, throttle: u32) -> ThrottleBacklog<'_> {
        let throttle = self.throttles.at(throttle).into_iter();
        let queues = throttle.flat_map(|it| it.queues.keys());
        ThrottleBacklog::of(queues.filter_map(|it| self.queues.get(*it)))
    }

    /// A bucket, if it is the throttle's own or the first overlapping one for a missing bucket.
    fn listed(&self, throttle: u32, number: u32) -> Option<(&Bucket, Capacity<'_>)> {
        let bucket = self.throttles.buckets.live(number)?;
        if bucket.throttle == throttle {
            return Some((bucket, Capacity::of_bucket(self.throttles, number)?));
        }
        let key = BucketKey {
            throttle,
            ..bucket.key()
        };
        let capacity = Capacity::of_missing(self.throttles, key)?;
        let is_first = capacity.overlapping().next() == Some(number);
        (is_first && self.throttles.buckets.find(key).is_none()).then_some((bucket, capacity))
    }

    /// The state of the bucket with these values, which need not exist.
    pub(crate) fn throttle_bucket(
        &self,
        now: Millis,
        (name, shared, texts): (&str, bool, &[String]),
    ) -> Result<BucketStats, ThrottleNotFound> {
        let chosen = Variants::new(self.throttles, name).chosen();
        let at = chosen.ok_or(ThrottleNotFound)?;
        let bytes = values::encode(if shared { &[] } else { texts });
        let key = BucketKey {
            throttle: at,
            shared,
            values: &bytes,
        };
        Ok(self.stats_of_key(now, key, 1, &self.backlog_of(at)))
    }

    /// The amount that a bucket's next job needs, or 1 if that is unknown.
    fn next_amount(&self, now: Millis, bucket: u32) -> u32 {
        Availability::new(self.throttles, bucket, now)
            .first()
            .map_or(1, |it| it.1)
    }

    /// The state of a bucket for a job of this amount.
    pub(crate) fn bucket_stats(&self, now: Millis, number: u32, amount: u32) -> BucketStats {
        let key = self.throttles.buckets.at(number).key();
        self.stats_of_key(now, key, amount, &ThrottleBacklog::default())
    }

    fn stats_of_key(
        &self,
        now: Millis,
        key: BucketKey<'_>,
        amount: u32,
        backlog: &ThrottleBacklog<'_>,
    ) -> BucketStats {
        let buckets = &self.throttles.buckets;
        let found = buckets.find(key).map(|number| (number, buckets.at(number)));
        let capacity = match found {
            Some((number, _)) => Capacity::of_bucket(self.throttles, number),
            None => Capacity::of_missing(self.throttles, key),
        };
        let counted = capacity.iter().flat_map(|it| {
            let limits = it.throttle.rules.limits().iter();
            limits.map(|limit| it.counted(*limit, now))
        });
        let amount = u64::from(
            found
                .map_or(1, |it| self.next_amount(now, it.0))
                .max(amount),
        );
        let next = capacity.map_or(NextAvailable::Now, |it| {
            let (rules, next) = (&it.throttle.rules, it.next_available(amount, now));
            let Some((_, bucket)) = found.filter(|_| next == NextAvailable::OnRelease) else {
                return next;
            };
            // Estimate as if all outstanding deliveries were sent now.
            let mut history = bucket.history.clone();
            history.release(rules, now, history.reserved());
            history.next_available(it.limits(), amount, now)
        });
        let blocked = found.map_or(0, |(number, it)| self.waiting_for(number, it));
        BucketStats {
            shared: key.shared,
            values: values::texts(key.values),
            counted: counted.collect(),
            waiting: blocked.max(capacity.map_or(0, |it| backlog.beyond(it, key, now))),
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
        let queues = BTreeSet::from_iter(bucket.tickets().iter().map(|it| it.job.queue));
        let waiting = (queues.into_iter().filter_map(|it| self.queues.get(it))).flat_map(|queue| {
            let priorities = queue.throttled.priorities(hold);
            priorities.map(move |it| queue.throttled.waiting_for(&queue.lanes, hold, it))
        });
        waiting.sum()
    }

    /// The first `limit` declared throttles whose names follow `after`, and the namesakes of the
    /// last one.
    pub(crate) fn throttles_after(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<ThrottleSummary> {
        let all = self.throttles.iter().map(|(_, it)| it);
        let follows = |it: &Throttle| Some(&*it.name) > after && Some(it.declared_name()) != after;
        let wanted = all.filter(|it| it.is_declared() && follows(it));
        let mut page: Vec<_> = wanted.collect();
        if page.len() > limit {
            let next = page.select_nth_unstable_by_key(limit, |it| &it.name).1;
            let next = &next.name;
            page.retain(|it| it.name <= *next);
        }
        page.sort_unstable_by_key(|it| (&it.name, it.counts, it.key.len()));
        let mut page = Vec::from_iter(page.iter().map(|it| it.summary(it.subscribers)));
        ThrottleSummary::truncate(&mut page, limit);
        page
    }

    pub(crate) fn overridden_buckets(&self, now: Millis, request: &ReadOverriddenBuckets) -> Reply {
        let usage = (request.buckets.iter())
            .map(|texts| overridden_usage(self.throttles, now, &request.throttle, texts));
        Reply::ReadOverriddenBuckets(usage.map(Option::unwrap_or_default).collect())
    }
}

/// Throttles that apply to a queue, by name.
pub(super) fn queue_throttles(
    throttles: &Throttles,
    index: QueueIndex,
    queue: &Queue,
) -> Vec<ThrottleSummary> {
    let applying = queue.throttled.applying();
    let mut summaries: Vec<_> = applying
        .filter_map(|(at, _)| {
            let it = throttles.at(at)?;
            let subscribers = it.queues.get(&index).copied();
            Some(ThrottleSummary {
                name: it.declared_name().to_owned(),
                ..it.summary(subscribers.unwrap_or(0))
            })
        })
        .collect();
    summaries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    summaries
}

/// The amount in the window of each limit of a bucket; `None` unless the bucket has an override.
fn overridden_usage(
    throttles: &Throttles,
    now: Millis,
    name: &str,
    texts: &[String],
) -> Option<BTreeMap<ThrottleLimit, u64>> {
    let values = &values::encode(texts);
    let all = Variants::new(throttles, name).declared();
    let mut fitting = all.filter(|it| it.1.key.len() == texts.len());
    fitting.find_map(|(throttle, _)| {
        let key = BucketKey {
            throttle,
            shared: false,
            values,
        };
        let capacity = match throttles.buckets.find(key) {
            Some(bucket) => Capacity::of_bucket(throttles, bucket)?,
            None => Capacity::of_missing(throttles, key)?,
        };
        let limits = capacity.limits();
        let usage = limits.iter().map(|it| (*it, capacity.counted(*it, now)));
        limits.is_overridden().then(|| usage.collect())
    })
}

impl Throttle {
    fn summary(&self, subscribers: u32) -> ThrottleSummary {
        ThrottleSummary {
            name: self.name.to_string(),
            limits: self.rules.limits().to_vec(),
            key: self.key.to_vec(),
            missing: self.rules.missing(),
            counts: self.counts,
            subscribers,
        }
    }
}

//! Counts the jobs of a queue with a `type-header` by their types.
//!
//! The engine reads no content for a delivery. The node shows it the contents that it is about to
//! send, and the type then stays known by slot until the lease ends.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_base::collections::{ShrinkIfSparse, SparseVec};
use tanda_model::manage::times::{OTHER_TYPE, TYPES_MAX, TypeCounts, TypeTimes};
use tanda_model::{Content, DeliveryBatch, Millis};

use super::jobs::Jobs;
use super::recent::RecentTimes;
use super::tally::JobEnd;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::state::queue::entries::{Flags, Location, Slot};

const NAME_BYTES_MAX: usize = 128;
/// A longer dead letter without a lease is not copied for its type.
const READ_BYTES_MAX: u32 = 16 << 10;
/// A name's share of a half-full tree.
const INDEX_BYTES: usize = 64;

#[derive(Debug)]
pub(crate) struct JobTypes {
    header: Arc<str>,
    types: Vec<JobType>,
    numbers: BTreeMap<Box<[u8]>, u8>,
    /// By slot. A lease that is older than the count has no entry.
    deliveries: SparseVec<Delivery>,
    type_bytes: usize,
}

#[derive(Debug, Default)]
struct JobType {
    name: Box<str>,
    counts: TypeCounts,
    wait: RecentTimes,
    run: RecentTimes,
}

#[derive(Clone, Copy, Debug)]
enum Delivery {
    /// The node has not read the content yet. The value is the wait of a first delivery.
    Unread(Option<u32>),
    Typed(u8),
}

impl JobTypes {
    /// `None` if the queue has no `type-header`.
    fn start(queue: &mut Queue) -> Option<&mut Self> {
        if Self::of(queue).is_none() {
            let header = queue.settings().type_header.clone()?;
            Jobs::start(queue)?.types = Some(Box::new(Self {
                header,
                types: Vec::new(),
                numbers: BTreeMap::new(),
                deliveries: SparseVec::new(),
                type_bytes: 0,
            }));
        }
        Self::of_mut(queue)
    }

    #[inline]
    fn of_mut(queue: &mut Queue) -> Option<&mut Self> {
        queue.activity.as_mut()?.jobs.as_mut()?.types.as_deref_mut()
    }

    pub(crate) fn of(queue: &Queue) -> Option<&Self> {
        Jobs::of(queue)?.types.as_deref()
    }

    pub(crate) fn on_header_changed(queue: &mut Queue) {
        if let Some(jobs) = queue.activity.as_mut().and_then(|it| it.jobs.as_mut()) {
            jobs.types = None;
        }
    }

    #[inline(never)]
    pub(super) fn on_taken(queue: &mut Queue, slot: Slot, wait_ms: Option<u64>) {
        let is_leased = queue.entries.at(slot).location == Location::Leased;
        if let Some(this) = Self::start(queue).filter(|_| is_leased) {
            let wait_ms = wait_ms.map(|it| it.try_into().unwrap_or(u32::MAX));
            this.deliveries.insert(slot, Delivery::Unread(wait_ms));
        }
    }

    /// Forgets the type of a job that is no longer leased, and awaits no decision of a script.
    #[inline]
    pub(crate) fn forget(queue: &mut Queue, slot: Slot) {
        if let Some(this) = Self::of_mut(queue) {
            this.deliveries.remove(slot);
        }
    }

    /// Counts the deliveries of a batch that has its contents. Beyond `bytes_max`, new types count
    /// as [`OTHER_TYPE`].
    pub(crate) fn on_contents(queue: &mut Queue, batch: &DeliveryBatch, bytes_max: usize) {
        let jobs = queue.activity.as_mut().and_then(|it| it.jobs.as_mut());
        let Some(this) = jobs.and_then(|it| it.types.as_deref_mut()) else {
            return;
        };
        for item in &batch.items {
            let content = Content::new(item.form, batch.stored_content(item));
            let name = content.text_header(&this.header).unwrap_or_default();
            let number = this.number_of(&name, bytes_max);
            let lease = queue.leases.find(item.id);
            let lease = lease.filter(|it| it.since == batch.leased_at);
            let delivery = lease.and_then(|it| this.deliveries.get_mut(it.slot));
            let before = delivery.map(|it| core::mem::replace(it, Delivery::Typed(number)));
            let Some(it) = this.types.get_mut(usize::from(number)) else {
                continue;
            };
            it.counts.delivered += 1;
            it.counts.completed += u64::from(!item.is_leased);
            if let Some(Delivery::Unread(Some(ms))) = before {
                (it.wait).add(batch.leased_at, ms.into(), &mut this.type_bytes);
            }
        }
    }

    #[inline(never)]
    pub(super) fn on_end(&mut self, now: Millis, slot: Slot, end: JobEnd, run_ms: Option<u64>) {
        let number = self.leased(slot);
        if let Some(it) = self.types.get_mut(usize::from(number)) {
            it.counts.completed += u64::from(end == JobEnd::Completed);
            it.counts.failed += u64::from(end == JobEnd::Failed);
            if let Some(ms) = run_ms {
                it.run.add(now, ms, &mut self.type_bytes);
            }
        }
    }

    /// Call when a leased job was sent to a consumer that acknowledges nothing.
    pub(crate) fn on_sent(queue: &mut Queue, now: Millis, slot: Slot) {
        if let Some(this) = Self::start(queue) {
            this.on_end(now, slot, JobEnd::Completed, None);
        }
    }

    /// Counts a dead letter whose delivery has just ended.
    pub(crate) fn on_failed_for_good(queue: &mut Queue, slot: Slot) {
        if let Some(this) = Self::start(queue) {
            let number = this.leased(slot);
            this.count_dead_letter(number);
        }
    }

    /// Counts dead letters in any location. It reads only contents that are in memory.
    pub(crate) fn on_dead_letters(
        queue: &mut Queue,
        cx: &mut Cx<'_>,
        slots: &[Slot],
        bytes_max: usize,
    ) {
        let Some(header) = queue.settings().type_header.clone() else {
            return;
        };
        let mut bytes = Vec::new();
        for &slot in slots {
            let entry = *queue.entries.at(slot);
            if matches!(entry.location, Location::Leased | Location::Deciding) {
                Self::on_failed_for_good(queue, slot);
                continue;
            }
            bytes.clear();
            let is_read = entry.len <= READ_BYTES_MAX
                && (entry.flags.has(Flags::TRANSIENT)
                    || cx.journal.cached_range(entry.at, entry.len).is_some())
                && queue.read_whole(cx, slot, &mut bytes).is_read();
            let name = match is_read {
                true => Content::new(entry.flags.form(), &bytes).text_header(&header),
                false => Some(Cow::Borrowed(OTHER_TYPE.as_bytes())),
            };
            if let Some(this) = Self::start(queue) {
                let number = this.number_of(&name.unwrap_or_default(), bytes_max);
                this.count_dead_letter(number);
            }
        }
    }

    fn count_dead_letter(&mut self, number: u8) {
        if let Some(it) = self.types.get_mut(usize::from(number)) {
            it.counts.dead_lettered += 1;
        }
    }

    fn leased(&mut self, slot: Slot) -> u8 {
        match self.deliveries.get(slot) {
            Some(Delivery::Typed(number)) => *number,
            Some(Delivery::Unread(_)) | None => self.number_of(OTHER_TYPE.as_bytes(), 0),
        }
    }

    #[inline]
    fn number_of(&mut self, name: &[u8], bytes_max: usize) -> u8 {
        match self.numbers.get(name) {
            Some(number) => *number,
            None => self.add(name, bytes_max),
        }
    }

    #[cold]
    fn add(&mut self, name: &[u8], bytes_max: usize) -> u8 {
        let has_other = self.numbers.contains_key(OTHER_TYPE.as_bytes());
        let fits = self.types.len() < TYPES_MAX + usize::from(has_other)
            && name.len() <= NAME_BYTES_MAX
            && self.type_bytes < bytes_max;
        let name = str::from_utf8(name).ok().filter(|_| fits);
        let name = name.unwrap_or(OTHER_TYPE);
        *self
            .numbers
            .entry(name.as_bytes().into())
            .or_insert_with(|| {
                self.type_bytes += 2 * size_of::<JobType>() + INDEX_BYTES + 2 * name.len();
                self.types.push(JobType {
                    name: name.into(),
                    ..JobType::default()
                });
                u8::try_from(self.types.len() - 1).unwrap_or(u8::MAX)
            })
    }

    pub(super) fn counts(&self, name: &str) -> Option<TypeCounts> {
        let number = self.numbers.get(name.as_bytes())?;
        Some(self.types.get(usize::from(*number))?.counts)
    }

    /// The type of a leased job.
    pub(crate) fn name_at(&self, slot: Slot) -> Option<&str> {
        let Delivery::Typed(number) = self.deliveries.get(slot)? else {
            return None;
        };
        Some(&self.types.get(usize::from(*number))?.name)
    }

    /// The most delivered first.
    pub(crate) fn read(&self, now: Millis) -> Vec<TypeTimes> {
        let mut all: Vec<_> = self.types.iter().collect();
        all.sort_by_key(|it| (core::cmp::Reverse(it.counts.delivered), &it.name));
        let all = all.iter().map(|it| TypeTimes {
            name: it.name.to_string(),
            counts: it.counts,
            wait: it.wait.read(now),
            run: it.run.read(now),
        });
        all.collect()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.types.iter().map(|it| &*it.name)
    }

    pub(crate) fn shrink(queue: &mut Queue) {
        if let Some(this) = Self::of_mut(queue) {
            this.deliveries.shrink_if_sparse();
        }
    }

    pub(crate) fn assert_invariants(queue: &Queue) {
        for (slot, _) in Self::of(queue).iter().flat_map(|it| it.deliveries.iter()) {
            let location = queue.entries.live(slot).map(|it| it.location);
            assert!(
                matches!(location, Some(Location::Leased | Location::Deciding)),
                "slot {slot} has a type, but is {location:?}"
            );
        }
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.type_bytes + self.deliveries.memory_bytes()
    }
}

//! Determines the buckets a message needs: by queue, by lane and by its own properties.

use core::hash::{BuildHasher, Hash, Hasher};
use core::ops::Range;
use std::sync::Arc;

use tanda_model::content::fila::Pairs;
use tanda_model::cost::{Cost, FAIRNESS_COST_MAX};
use tanda_model::{Content, Form, KeyKind, KeyPart, Lsn, MissingThrottleKey};

use super::above_limit::AboveLimit;
use crate::ContentRead;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::key_matches::KeyMatches;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::throttled::BucketRef;
use crate::state::queue::entries::{Entry, Flags, Slot};
use crate::throttle::availability::Availability;
use crate::throttle::buckets::{BucketKey, Buckets};
use crate::throttle::capacity::Capacity;
use crate::throttle::entry::Scope;
use crate::throttle::history::NextAvailable;
use crate::throttle::permits::BucketAmount;
use crate::throttle::registry::Throttles;
use crate::throttle::values;

/// Size of the content prefix read first to find the headers.
const HEADER_BYTES: u32 = 4096;

/// Throttle buffers reused across passes.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    /// The current message's buckets.
    pub(crate) wanted: Vec<Wanted>,
    /// The encoded key values of `wanted`.
    pub(crate) bytes: Vec<u8>,
    /// The message's content, or a prefix of it.
    pub(crate) content: Vec<u8>,
    /// The message's script attributes, in the header layout.
    pub(crate) attributes: Vec<u8>,
    /// Remaining disk reads in this pass.
    pub(crate) reads: u32,
    /// `None` unless the queue has a `cost-header`, and the message is readable.
    pub(super) header_cost: Option<Cost>,
    /// The message's headers were corrupt, so `wanted` is incomplete.
    pub(crate) is_unchecked: bool,
    /// The charges of this turn.
    pub(crate) charged: Vec<BucketAmount>,
    /// The jobs that this turn dead-letters.
    pub(crate) above_limit: Vec<AboveLimit>,
    /// Permits granted in this turn.
    pub(crate) permits: u32,
}

/// One bucket that a message needs.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) throttle: u32,
    pub(crate) scope: Scope,
    /// The message lacks the throttle's key.
    pub(super) shared: bool,
    values: Range<usize>,
    /// `None` if the bucket does not exist yet.
    pub(crate) bucket: Option<u32>,
    pub(super) counts_cost: bool,
    /// What the delivery is charged.
    pub(super) amount: u32,
}

/// The message whose buckets are wanted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject {
    lane: u32,
    flags: Flags,
    at: Lsn,
    len: u32,
    /// `None` for a message in a page.
    slot: Option<Slot>,
}

impl Subject {
    pub(crate) fn in_memory(queue: &Queue, slot: Slot) -> Self {
        let Entry {
            lane,
            flags,
            at,
            len,
            ..
        } = *queue.entries.at(slot);
        Self {
            lane,
            flags,
            at,
            len,
            slot: Some(slot),
        }
    }
}

impl From<&Found> for Subject {
    fn from(found: &Found) -> Self {
        Self {
            lane: found.lane,
            flags: Flags::from_bits(found.message.flags),
            at: found.message.at,
            len: found.message.len,
            slot: found.slot,
        }
    }
}

pub(super) fn cost_header(queue: &Queue) -> Option<&Arc<str>> {
    queue.settings().costs.as_ref()?.header.as_ref()
}

/// Finds the buckets that apply to the messages of one queue.
pub(crate) struct BucketFinder<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) throttles: &'a Throttles,
}

impl BucketFinder<'_> {
    /// Of the buckets that lack capacity for a message, the last to regain it, and the amount that
    /// the message needs of that bucket.
    pub(crate) fn waits_for(&self, cx: &mut Cx<'_>, message: Subject) -> Option<BucketAmount> {
        let wanted = self.all(cx, message).wanted;
        let next = |it: &Wanted| {
            let bucket = it.bucket?;
            let availability = Availability::new(self.throttles, bucket, cx.now);
            let next = availability.next_turn(it.amount);
            (next != NextAvailable::Now).then_some((next, (bucket, it.amount)))
        };
        Some(wanted.iter().filter_map(next).max()?.1)
    }

    /// Reads a message's buckets and cost outside of a pass.
    pub(crate) fn all(&self, cx: &mut Cx<'_>, message: Subject) -> Scratch {
        let mut scratch = Scratch {
            reads: 1,
            ..Scratch::default()
        };
        self.want_queue(&mut scratch);
        self.want_lane(message.lane, &mut scratch);
        if self
            .read_headers(cx, message, &mut scratch)
            .is_some_and(ContentRead::is_read)
        {
            self.want_message(message, &mut scratch);
            self.read_cost(message, &mut scratch);
        }
        scratch
    }

    /// Sets the cost of a message whose headers have been read, and the amounts of its buckets.
    pub(super) fn read_cost(&self, message: Subject, scratch: &mut Scratch) {
        let content = Content::new(message.flags.form(), &scratch.content);
        let parse = |name: &Arc<str>| Cost::parse(content.header(name.as_bytes()).as_deref());
        scratch.header_cost = cost_header(self.queue).map(parse);
        self.set_amounts(scratch);
    }

    pub(super) fn set_amounts(&self, scratch: &mut Scratch) {
        let cost = scratch.cost();
        let has_costs = self.queue.settings().costs.is_some();
        for wanted in scratch.wanted.iter_mut().filter(|_| has_costs) {
            if let Some(it) = Capacity::of_missing(self.throttles, wanted.key(&scratch.bytes)) {
                wanted.counts_cost = it.throttle.counts_cost();
                wanted.amount = it.amount_of(cost);
            }
        }
    }

    pub(crate) fn want_queue(&self, scratch: &mut Scratch) {
        let applying = self.queue.throttled.applying();
        for (throttle, scope) in applying.filter(|it| it.1 == Scope::Queue) {
            let values = scratch.bytes.len()..scratch.bytes.len();
            scratch.want(&self.throttles.buckets, throttle, scope, false, values);
        }
    }

    pub(crate) fn want_lane(&self, lane: u32, scratch: &mut Scratch) {
        let queue = self.queue;
        let key = queue.keys.at(lane).name.as_bytes();
        let shared = key.is_empty();
        let applying = queue.throttled.applying();
        for (throttle, scope) in applying.filter(|it| it.1 == Scope::Lane) {
            let Some(it) = self.throttles.at(throttle) else {
                continue;
            };
            let start = scratch.bytes.len();
            if shared {
                if it.rules.missing() == MissingThrottleKey::Unthrottled {
                    continue;
                }
            } else {
                for _ in it.key.iter() {
                    values::push(&mut scratch.bytes, key);
                }
            }
            let values = start..scratch.bytes.len();
            scratch.want(&self.throttles.buckets, throttle, scope, shared, values);
        }
    }

    pub(super) fn needs_content(&self, message: Subject) -> bool {
        self.key_parts().any(|it| it.header_name().is_some())
            || cost_header(self.queue).is_some()
            || self.needs_attributes(message)
    }

    fn needs_attributes(&self, message: Subject) -> bool {
        let may_have_returned =
            || cost_header(self.queue).is_some() && !self.queue.settings().moves_dead_letters();
        message.flags.has(Flags::ATTRIBUTES)
            && (may_have_returned() || self.key_parts().any(|it| it.kind == KeyKind::Attribute))
    }

    fn key_parts(&self) -> impl Iterator<Item = &KeyPart> {
        let applying = self.queue.throttled.applying();
        applying
            .filter_map(|(throttle, _)| self.throttles.at(throttle))
            .flat_map(|it| it.key.iter())
    }

    /// Reads the headers and attributes that the keys and the cost need; `None` if the read budget
    /// is exhausted.
    pub(crate) fn read_headers(
        &self,
        cx: &mut Cx<'_>,
        message: Subject,
        scratch: &mut Scratch,
    ) -> Option<ContentRead> {
        let queue = self.queue;
        let form = message.flags.form();
        let attributes = self.needs_attributes(message);
        scratch.content.clear();
        scratch.attributes.clear();
        if !self.needs_content(message) {
            return Some(ContentRead::Cached);
        }
        if let Some(slot) = message.slot.filter(|_| message.flags.has(Flags::TRANSIENT)) {
            let body = queue
                .transient
                .of(queue.entries.at(slot))
                .unwrap_or_default();
            scratch.content.extend_from_slice(body);
            scratch.split_attributes(form);
            return Some(ContentRead::Cached);
        }
        if scratch.reads == 0 {
            return None;
        }
        let first = message.len.min(HEADER_BYTES);
        let mut read = cx
            .journal
            .read_content(message.at, first, &mut scratch.content);
        let payload = Content::new(form, &scratch.content).payload_range();
        if let Some(payload) = payload.as_ref().filter(|_| first < message.len) {
            // An envelope has no headers unless it is whole, so give the prefix an empty payload.
            scratch.content.truncate(payload.start - size_of::<u32>());
            scratch.content.extend(0_u32.to_be_bytes());
        } else if first < message.len && read.is_read() {
            scratch.content.clear();
            let all = (message.at, message.len);
            read = cx.journal.read_content(all.0, all.1, &mut scratch.content);
        }
        if !attributes || !read.is_read() {
            return Some(read);
        }
        if scratch.content.len() == message.len as usize {
            scratch.split_attributes(form);
        } else if let Some(behind) = payload.and_then(|it| u32::try_from(it.end).ok()) {
            let at = Lsn(message.at.0 + u64::from(behind));
            let left = message.len.saturating_sub(behind);
            read = cx.journal.read_content(at, left, &mut scratch.attributes);
        }
        Some(read)
    }

    /// Adds the buckets keyed by the message's headers or attributes.
    pub(crate) fn want_message(&self, message: Subject, scratch: &mut Scratch) {
        let queue = self.queue;
        let (lane, form) = (queue.keys.at(message.lane), message.flags.form());
        let content = core::mem::take(&mut scratch.content);
        let attributes = core::mem::take(&mut scratch.attributes);
        let applying = queue.throttled.applying();
        for (throttle, scope) in applying.filter(|it| it.1 == Scope::Message) {
            let Some(it) = self.throttles.at(throttle) else {
                continue;
            };
            let start = scratch.bytes.len();
            let complete = it.key.iter().all(|part| {
                let header = part
                    .header_name()
                    .and_then(|it| Content::new(form, &content).header(it.as_bytes()));
                let value = match part.kind {
                    KeyKind::Header => header,
                    KeyKind::FairnessKey => {
                        let key = Some(lane.name.as_bytes()).filter(|it| !it.is_empty());
                        header.or_else(|| key.map(Into::into))
                    }
                    KeyKind::Attribute => {
                        let value = Pairs::new(&attributes).named(part.name.as_bytes());
                        value.map(Into::into)
                    }
                    KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders => None,
                };
                if let Some(value) = &value {
                    values::push(&mut scratch.bytes, value);
                }
                value.is_some()
            });
            if !complete {
                scratch.bytes.truncate(start);
                if it.rules.missing() == MissingThrottleKey::Unthrottled {
                    continue;
                }
            }
            let values = start..scratch.bytes.len();
            scratch.want(&self.throttles.buckets, throttle, scope, !complete, values);
        }
        (scratch.content, scratch.attributes) = (content, attributes);
    }
}

impl Scratch {
    /// Forgets the buckets of the previous message.
    pub(super) fn clear(&mut self) {
        self.wanted.clear();
        self.bytes.clear();
        self.header_cost = None;
        self.is_unchecked = false;
    }

    pub(crate) fn cost(&self) -> u32 {
        self.header_cost.map_or(1, Cost::amount)
    }

    /// What `fairness: cost` charges: no more than the message's buckets do.
    pub(crate) fn fairness_cost(&self) -> u32 {
        let amounts = self
            .wanted
            .iter()
            .filter(|it| it.counts_cost)
            .map(|it| it.amount);
        amounts
            .max()
            .unwrap_or_else(|| self.cost())
            .clamp(1, FAIRNESS_COST_MAX)
    }

    /// Notes for each throttle with a key whether the admitted message has had that key.
    pub(super) fn count_keys(&self, queue: &mut Queue, throttles: &Throttles) {
        for position in 0.. {
            let Some((number, scope)) = queue.throttled.applying().nth(position) else {
                break;
            };
            if let Some(it) = throttles.at(number).filter(|_| scope != Scope::Queue) {
                let has_key = self
                    .wanted
                    .iter()
                    .any(|it| it.throttle == number && !it.shared);
                KeyMatches::on_throttled(queue, number, it.declared_name(), has_key);
            }
        }
    }

    /// A hash of the message's buckets with wait lists, if there are several.
    pub(super) fn signature(&self, hasher: &impl BuildHasher) -> Option<u64> {
        let first = self.wanted.partition_point(|it| it.scope != Scope::Message);
        let wanted = self.wanted.get(first..).filter(|it| it.len() > 1)?;
        let mut hasher = hasher.build_hasher();
        for key in wanted.iter().map(|it| it.key(&self.bytes)) {
            (key.throttle, key.shared, key.values).hash(&mut hasher);
        }
        Some(hasher.finish())
    }

    /// Copies the attributes out of a complete content.
    fn split_attributes(&mut self, form: Form) {
        let behind = Content::new(form, &self.content).attributes_at();
        let behind = behind.and_then(|at| self.content.get(at..));
        self.attributes
            .extend_from_slice(behind.unwrap_or_default());
    }

    fn want(
        &mut self,
        buckets: &Buckets,
        throttle: u32,
        scope: Scope,
        shared: bool,
        values: Range<usize>,
    ) {
        let mut wanted = Wanted {
            throttle,
            scope,
            shared,
            values,
            bucket: None,
            counts_cost: false,
            amount: 1,
        };
        wanted.bucket = buckets.find(wanted.key(&self.bytes));
        self.wanted.push(wanted);
    }
}

impl Wanted {
    pub(super) fn hold(&self) -> Option<BucketRef> {
        Some(BucketRef {
            throttle: self.throttle,
            bucket: self.bucket?,
        })
    }

    pub(crate) fn key<'a>(&self, bytes: &'a [u8]) -> BucketKey<'a> {
        BucketKey {
            throttle: self.throttle,
            shared: self.shared,
            values: bytes.get(self.values.clone()).unwrap_or_default(),
        }
    }
}

//! Determines the buckets a message needs: by queue, by lane and by its own properties.

use core::ops::Range;

use tanda_model::content::fila::Pairs;

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::BucketRef;
use crate::state::queue::entries::{Flags, Slot};
use crate::throttle::buckets::{BucketKey, Buckets};
use crate::throttle::history::NextAvailable;
use crate::throttle::registry::{Scope, Throttles};
use crate::throttle::values;
use crate::{Content, ContentRead, Form, KeyKind, Lsn, MissingThrottleKey};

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
    /// Buckets charged in this turn, once per charge.
    pub(crate) charged: Vec<u32>,
    /// Permits granted in this turn.
    pub(crate) permits: u32,
    pub(crate) holds: Vec<BucketRef>,
}

/// One bucket that a message needs.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) throttle: u32,
    pub(crate) scope: Scope,
    shared: bool,
    values: Range<usize>,
    /// `None` if the bucket does not exist yet.
    pub(crate) bucket: Option<u32>,
}

/// Finds the buckets that apply to the messages of one queue.
pub(crate) struct BucketFinder<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) throttles: &'a Throttles,
}

impl BucketFinder<'_> {
    /// Of a message's exhausted buckets, the last to regain capacity. For a paged message only lane
    /// and queue throttles are considered.
    pub(crate) fn waits_for(&self, cx: &mut Cx<'_>, lane: u32, slot: Option<Slot>) -> Option<u32> {
        let wanted = self.all(cx, lane, slot);
        let next = |it: &Wanted| {
            let bucket = it.bucket?;
            let next = self.throttles.next_available(bucket, cx.now);
            (next != NextAvailable::Now).then_some((next, bucket))
        };
        let latest = wanted.iter().filter_map(next).max();
        latest.map(|(_, bucket)| bucket)
    }

    pub(crate) fn all(&self, cx: &mut Cx<'_>, lane: u32, slot: Option<Slot>) -> Vec<Wanted> {
        let mut scratch = Scratch {
            reads: 1,
            ..Scratch::default()
        };
        self.want_queue(&mut scratch);
        self.want_lane(lane, &mut scratch);
        if let Some(slot) = slot {
            let read = self.read_headers(cx, slot, &mut scratch);
            if read.is_some_and(ContentRead::is_read) {
                self.want_message(slot, &mut scratch);
            }
        }
        scratch.wanted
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

    /// Reads the headers and attributes that the throttle keys need; `None` if the read budget is
    /// exhausted.
    pub(crate) fn read_headers(
        &self,
        cx: &mut Cx<'_>,
        slot: Slot,
        scratch: &mut Scratch,
    ) -> Option<ContentRead> {
        let queue = self.queue;
        let entry = queue.entries.at(slot);
        let form = entry.flags.form();
        let asks = |needs: fn(&crate::KeyPart) -> bool| {
            let applying = queue.throttled.applying();
            let mut keys = applying.filter_map(|(throttle, _)| self.throttles.at(throttle));
            keys.any(|it| it.key.iter().any(needs))
        };
        let attributes =
            entry.flags.has(Flags::ATTRIBUTES) && asks(|it| it.kind == KeyKind::Attribute);
        scratch.content.clear();
        scratch.attributes.clear();
        if !attributes && !asks(|it| it.header_name().is_some()) {
            return Some(ContentRead::Cached);
        }
        if entry.flags.has(Flags::TRANSIENT) {
            let body = queue.transient.of(entry).unwrap_or_default();
            scratch.content.extend_from_slice(body);
            scratch.split_attributes(form);
            return Some(ContentRead::Cached);
        }
        if scratch.reads == 0 {
            return None;
        }
        let first = entry.len.min(HEADER_BYTES);
        let mut read = cx
            .journal
            .read_content(entry.at, first, &mut scratch.content);
        let behind = Content::new(form, &scratch.content).attributes_at();
        let cut = first < entry.len && behind.is_none();
        if cut && read.is_read() {
            scratch.content.clear();
            let all = (entry.at, entry.len);
            read = cx.journal.read_content(all.0, all.1, &mut scratch.content);
        }
        if !attributes || !read.is_read() {
            return Some(read);
        }
        if scratch.content.len() == entry.len as usize {
            scratch.split_attributes(form);
        } else if let Some(behind) = behind.and_then(|at| u32::try_from(at).ok()) {
            let at = Lsn(entry.at.0 + u64::from(behind));
            let left = entry.len.saturating_sub(behind);
            read = cx.journal.read_content(at, left, &mut scratch.attributes);
        }
        Some(read)
    }

    /// Adds the buckets keyed by the message's headers or attributes.
    pub(crate) fn want_message(&self, slot: Slot, scratch: &mut Scratch) {
        let queue = self.queue;
        let entry = queue.entries.at(slot);
        let (lane, form) = (queue.keys.at(entry.lane), entry.flags.form());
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
        };
        wanted.bucket = buckets.find(wanted.key(&self.bytes));
        self.wanted.push(wanted);
    }
}

impl Wanted {
    pub(crate) fn key<'a>(&self, bytes: &'a [u8]) -> BucketKey<'a> {
        BucketKey {
            throttle: self.throttle,
            shared: self.shared,
            values: bytes.get(self.values.clone()).unwrap_or_default(),
        }
    }
}

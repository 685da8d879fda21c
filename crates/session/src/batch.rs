//! Collects the messages of one read into one publish request.

use bytes::Bytes;
use tanda_model::{ConnId, Envelope, PublishBatch, PublishItem, Span, VhostId};

/// The text for [`tanda_model::PublishError::RouteTooCostly`].
pub(crate) const ROUTE_TOO_COSTLY: &str =
    "routing the message takes too much work: use fewer routing keys, or fewer or simpler bindings";

/// Messages that are sent together and share one buffer.
#[derive(Debug)]
pub(crate) struct Batch<K> {
    /// Consecutive envelopes; the last may be partial. See [`crate::envelope`].
    pub(crate) data: Vec<u8>,
    /// The complete messages.
    pub(crate) items: Vec<PublishItem>,
    /// Additional routing keys of the items.
    pub(crate) extra_keys: Vec<Span>,
    /// Runs of items of one kind.
    pub(crate) segments: Vec<Segment<K>>,
    /// Whether any message needs a publisher confirm.
    pub(crate) confirm: bool,
}

/// A run of messages of one kind with contiguous envelopes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Segment<K> {
    /// The protocol-specific grouping key.
    pub(crate) kind: K,
    /// The confirm tag of the first message, when they are confirmed.
    pub(crate) first_tag: Option<u64>,
    /// Return the messages if they are unroutable.
    pub(crate) mandatory: bool,
    /// Offset of the first envelope.
    pub(crate) start: usize,
    pub(crate) count: usize,
    /// Other data follows the last envelope, so the run cannot grow.
    pub(crate) is_closed: bool,
}

impl<K> Default for Batch<K> {
    fn default() -> Self {
        Self {
            data: Vec::new(),
            items: Vec::new(),
            extra_keys: Vec::new(),
            segments: Vec::new(),
            confirm: false,
        }
    }
}

impl<K: Copy + PartialEq> Batch<K> {
    /// Whether there is no message, complete or partial.
    pub(crate) fn is_empty(&self) -> bool {
        self.data.is_empty() && self.items.is_empty()
    }

    /// The segment that a message of this kind can join.
    pub(crate) fn joins(&self, kind: K, mandatory: bool) -> Option<&Segment<K>> {
        self.segments
            .last()
            .filter(|last| last.kind == kind && last.mandatory == mandatory && !last.is_closed)
    }

    /// Adds a complete message, extending the last segment if possible.
    pub(crate) fn push(&mut self, mut item: PublishItem, segment: Segment<K>) {
        item.mandatory = segment.mandatory;
        item.ignores_queues = segment.first_tag.is_none();
        self.confirm |= segment.first_tag.is_some();
        let joins = self.joins(segment.kind, segment.mandatory).is_some();
        match self.segments.last_mut() {
            Some(last) if joins => {
                last.count += 1;
                last.is_closed = segment.is_closed;
            }
            _ => self.segments.push(segment),
        }
        self.items.push(item);
    }
}

impl<K> Batch<K> {
    /// Splits the batch into the state to keep and the request to send.
    pub(crate) fn into_request(
        self,
        vhost: VhostId,
        blockable: Option<ConnId>,
    ) -> (Published<K>, PublishBatch) {
        let data = Bytes::from(self.data);
        let published = Published {
            data: data.clone(),
            segments: self.segments,
        };
        let request = PublishBatch {
            as_of: None,
            vhost,
            data,
            items: self.items,
            routes: Vec::new(),
            extra_keys: self.extra_keys,
            confirm: self.confirm,
            blockable,
        };
        (published, request)
    }

    /// Appends bytes after the last envelope and returns their span.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> Span {
        let start = position(self.data.len());
        self.data.extend_from_slice(bytes);
        Span {
            start,
            len: position(bytes.len()),
        }
    }
}

/// A batch that awaits the engine's reply.
#[derive(Debug)]
pub(crate) struct Published<K> {
    /// The envelopes.
    pub(crate) data: Bytes,
    pub(crate) segments: Vec<Segment<K>>,
}

impl<K> Default for Published<K> {
    fn default() -> Self {
        Self {
            data: Bytes::new(),
            segments: Vec::new(),
        }
    }
}

impl<K> Published<K> {
    /// The envelopes of a run.
    pub(crate) fn envelopes(&self, segment: &Segment<K>) -> impl Iterator<Item = Envelope<'_>> {
        let mut rest = self.data.get(segment.start..).unwrap_or_default();
        core::iter::from_fn(move || {
            let envelope = Envelope::read(rest)?;
            rest = rest.get(envelope.len..).unwrap_or_default();
            Some(envelope)
        })
        .take(segment.count)
    }
}

#[inline]
pub(crate) fn shifted(span: Span, base: u32) -> Span {
    Span {
        start: span.start.saturating_add(base),
        len: span.len,
    }
}

/// A length or position in a buffer of less than 4 GiB.
#[inline]
pub(crate) fn position(len: usize) -> u32 {
    debug_assert!(u32::try_from(len).is_ok(), "{len} bytes in one request");
    u32::try_from(len).unwrap_or(u32::MAX)
}

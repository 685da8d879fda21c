//! Watches: best-effort subscriptions to topic exchanges.
//!
//! A watch is notified in the step that routes a message; nothing is queued, logged or awaited for
//! it. Watches are leader state and end with their connection or their exchange.

mod eviction;

use std::collections::BTreeMap;

use ahash::RandomState;
use bytes::Bytes;
use tanda_base::collections::Slab;
use tanda_model::ids::ExchangeId;
use tanda_model::{
    ConnId, Content, Event, Limits, Lsn, Millis, SubId, TopologyCode, TopologyError, VhostId,
    WatchEvent, WatchSpec, WatchedMessage,
};
use tanda_routing::exchange::NAME_BYTES_MAX;
use tanda_routing::topic::check_pattern;
use tanda_routing::{Topology, WatchId, WatchIndex, WatchMatch};

use self::eviction::TopicEviction;
use crate::leader::consumers::Consumers;
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::consumers::conn::Conn;
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;

#[derive(Debug)]
struct Watch {
    sub: SubId,
    exchange: ExchangeId,
    pattern: Box<str>,
    /// The only routing key that the watch takes, if its pattern matches others too.
    literal: Option<Box<str>>,
    /// Maximum events in flight; at least one.
    buffer: u32,
    /// Events not yet sent.
    in_flight: u32,
    /// Messages dropped since the last event.
    dropped: u64,
    events: EventCounts,
}

/// The events of a watch or an exchange since this engine started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EventCounts {
    pub(crate) delivered: u64,
    pub(crate) dropped: u64,
}

impl EventCounts {
    const fn add(&mut self, other: Self) {
        self.delivered += other.delivered;
        self.dropped += other.dropped;
    }
}

/// The pattern for the index. In a literal one, `*` stands in for the costlier `#`.
fn indexed_pattern(spec: &WatchSpec) -> String {
    let word = |it| {
        if spec.is_literal && it == "#" {
            "*"
        } else {
            it
        }
    };
    let words: Vec<_> = spec.pattern.split('.').map(word).collect();
    words.join(".")
}

impl Watch {
    /// Approximate memory usage, including the watch's nodes in the exchange's tree.
    fn memory_bytes(&self) -> usize {
        512 + 4 * self.pattern.len() + 160 * self.pattern.matches('.').count()
    }
}

/// All watches.
#[derive(Debug)]
pub(crate) struct Watches {
    hasher: RandomState,
    slots: Slab<Watch>,
    by_sub: BTreeMap<SubId, WatchId>,
    /// Holds only exchanges that have a watch.
    by_exchange: BTreeMap<ExchangeId, WatchIndex>,
    /// The events of the watches that have ended.
    ended: BTreeMap<ExchangeId, EventCounts>,
    /// Watches of exchanges that were deleted in this step.
    orphaned: Vec<WatchId>,
    /// Grows when an exchange gets its first watch or loses its last.
    revision: u64,
    /// Approximate memory usage.
    bytes: usize,
    pub(crate) eviction: TopicEviction,
}

impl Watches {
    pub(crate) const fn new(hasher: RandomState) -> Self {
        Self {
            hasher,
            slots: Slab::new(),
            by_sub: BTreeMap::new(),
            by_exchange: BTreeMap::new(),
            ended: BTreeMap::new(),
            orphaned: Vec::new(),
            revision: 0,
            bytes: 0,
            eviction: TopicEviction::NEW,
        }
    }

    /// The watches of an exchange, if it has any.
    #[inline]
    pub(crate) fn of(&self, exchange: ExchangeId) -> Option<&WatchIndex> {
        self.by_exchange.get(&exchange)
    }

    /// The exchanges that have watches, in order.
    pub(crate) fn exchanges(&self) -> impl Iterator<Item = ExchangeId> {
        self.by_exchange.keys().copied()
    }

    /// See [`TopicEviction::select`].
    pub(crate) fn select_evictions(
        &mut self,
        now: Millis,
        store: &QueueStore,
        vhost: VhostId,
    ) -> Vec<ExchangeId> {
        self.eviction.select(now, store, &self.by_exchange, vhost)
    }

    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }

    /// The channel or pattern of each watch of an exchange.
    pub(crate) fn channels(&self, exchange: ExchangeId) -> impl Iterator<Item = &str> {
        (self.watches_of(exchange)).map(|it| it.literal.as_deref().unwrap_or(&it.pattern))
    }

    pub(crate) fn events(&self, exchange: ExchangeId) -> EventCounts {
        let mut sum = self.ended.get(&exchange).copied().unwrap_or_default();
        self.watches_of(exchange).for_each(|it| sum.add(it.events));
        sum
    }

    fn watches_of(&self, exchange: ExchangeId) -> impl Iterator<Item = &Watch> {
        let ids = self.of(exchange).into_iter().flat_map(|it| &it.ids);
        ids.filter_map(|id| self.slots.get(id.0))
    }

    /// Checks a new watch. All watches are in Amaquet's virtual host, and count as its bindings.
    pub(crate) fn check(
        &self,
        spec: &WatchSpec,
        conn: Option<&Conn>,
        topology: &Topology,
        limits: &Limits,
    ) -> Result<(), TopologyError> {
        let refused = |code, text| Err(TopologyError::new(code, text));
        let len = spec.pattern.len();
        if len > NAME_BYTES_MAX {
            let text = format!("a pattern has at most {NAME_BYTES_MAX} bytes, not {len}");
            return refused(TopologyCode::PreconditionFailed, text);
        }
        check_pattern(&indexed_pattern(spec))?;
        let Some(conn) = conn else {
            let text = "the connection is closed".to_owned();
            return refused(TopologyCode::NotFound, text);
        };
        let max = conn.limits.subscriptions_max;
        if conn.watches >= max {
            let text = format!("a connection may watch at most {max} patterns");
            return refused(TopologyCode::ResourceError, text);
        }
        let max = limits.bindings_max;
        let (limit, watches) = (topology.shared_limit(max), self.by_sub.len() + 1);
        if let Err(reached) = limit.check(topology.binding_counts(), &spec.vhost, watches) {
            let text = reached.describe("binding", max);
            return refused(TopologyCode::ResourceError, text);
        }
        Ok(())
    }

    pub(crate) fn add(
        &mut self,
        consumers: &mut Consumers,
        sub: SubId,
        exchange: ExchangeId,
        spec: &WatchSpec,
        in_flight: u32,
    ) {
        let pattern = indexed_pattern(spec);
        let has_wildcard = spec.is_literal && pattern.contains('*');
        let watch = Watch {
            sub,
            exchange,
            pattern: pattern.as_str().into(),
            literal: has_wildcard.then(|| spec.pattern.as_str().into()),
            events: EventCounts::default(),
            buffer: spec.buffer.max(1),
            in_flight: in_flight.min(spec.buffer.max(1)),
            dropped: 0,
        };
        self.bytes += watch.memory_bytes();
        let id = WatchId(self.slots.insert(watch));
        self.by_sub.insert(sub, id);
        let index = self.by_exchange.entry(exchange);
        let index = index.or_insert_with(|| WatchIndex::new(&self.hasher));
        self.revision += u64::from(index.ids.is_empty());
        index.add(&pattern, id);
        if let Some(conn) = consumers.conn_mut(sub.conn) {
            conn.watches += 1;
        }
    }

    pub(crate) fn unwatch(&mut self, consumers: &mut Consumers, sub: SubId) {
        if let Some(id) = self.by_sub.get(&sub) {
            self.remove(consumers, *id);
        }
    }

    pub(crate) fn on_drained(&mut self, sub: SubId, events: u32) {
        let id = self.by_sub.get(&sub).copied();
        if let Some(watch) = id.and_then(|id| self.at_mut(id)) {
            watch.in_flight = watch.in_flight.saturating_sub(events);
        }
    }

    pub(crate) fn on_disconnect(&mut self, consumers: &mut Consumers, conn: ConnId) {
        let sub = |token| SubId { conn, token };
        while let Some((_, id)) = self.by_sub.range(sub(0)..=sub(u32::MAX)).next() {
            self.remove(consumers, *id);
        }
    }

    /// Stops matching the exchanges' watches. [`Self::end_orphaned`] tells their clients.
    pub(crate) fn on_exchanges_deleted(&mut self, exchanges: impl Iterator<Item = ExchangeId>) {
        let indexes = exchanges.filter_map(|id| {
            self.ended.remove(&id);
            self.by_exchange.remove(&id)
        });
        self.orphaned.extend(indexes.flat_map(|index| index.ids));
    }

    /// Ends the watches of deleted exchanges. The events wait until `after` is durable.
    pub(crate) fn end_orphaned(&mut self, cx: &mut Cx<'_>, consumers: &mut Consumers, after: Lsn) {
        if self.orphaned.is_empty() {
            return;
        }
        for id in core::mem::take(&mut self.orphaned) {
            if let Some(SubId { conn, token }) = self.remove(consumers, id) {
                cx.emit(conn, after, Event::Watch(token, WatchEvent::Ended));
            }
        }
    }

    /// Sends a message to watches, dropping it for those that are full. Returns how many received
    /// it.
    pub(crate) fn notify(
        &mut self,
        cx: &mut Cx<'_>,
        consumers: &mut Consumers,
        content: Content<'_>,
        keys: &[&str],
        matches: &[WatchMatch],
    ) -> u32 {
        // Share one copy, which also avoids pinning the receive buffer.
        let mut shared: Option<Bytes> = None;
        let mut taken = 0;
        for WatchMatch { watch: id, key } in matches {
            let channel = keys.get(*key as usize).copied().unwrap_or_default();
            let is_wanted = |it: &&mut Watch| it.literal.as_deref().is_none_or(|it| it == channel);
            let Some(watch) = self.at_mut(*id).filter(is_wanted) else {
                continue;
            };
            let (conn, outbound) = (consumers.conn(watch.sub.conn), &consumers.budgets.outbound);
            let has_room = conn.is_some_and(|it| it.has_room() && outbound.has_room(&it.outbound));
            let copy = || Bytes::copy_from_slice(content.without_attributes());
            let bytes = (has_room && watch.in_flight < watch.buffer)
                .then(|| &*shared.get_or_insert_with(copy));
            let Some(bytes) = bytes.filter(|it| outbound.admits(Body::in_memory(it))) else {
                watch.dropped = watch.dropped.saturating_add(1);
                watch.events.dropped += 1;
                continue;
            };
            watch.events.delivered += 1;
            let message = WatchedMessage {
                content: bytes.clone(),
                form: content.form(),
                channel: channel.into(),
                published_at: cx.now,
                dropped: core::mem::take(&mut watch.dropped),
            };
            consumers.charge(
                watch.sub.conn,
                message.budget_bytes(),
                Body::in_memory(bytes),
            );
            watch.in_flight += 1;
            taken += 1;
            let event = Event::Watch(watch.sub.token, WatchEvent::Message(Box::new(message)));
            cx.emit(watch.sub.conn, Lsn::ZERO, event);
        }
        taken
    }

    fn remove(&mut self, consumers: &mut Consumers, id: WatchId) -> Option<SubId> {
        let watch = self.slots.remove(id.0)?;
        self.by_sub.remove(&watch.sub);
        self.bytes = self.bytes.saturating_sub(watch.memory_bytes());
        if let Some(index) = self.by_exchange.get_mut(&watch.exchange) {
            index.remove(&watch.pattern, id);
            let ended = self.ended.entry(watch.exchange).or_default();
            ended.add(watch.events);
            if index.ids.is_empty() {
                self.by_exchange.remove(&watch.exchange);
                self.revision += 1;
            }
        }
        if let Some(conn) = consumers.conn_mut(watch.sub.conn) {
            conn.watches -= 1;
        }
        Some(watch.sub)
    }

    fn at_mut(&mut self, id: WatchId) -> Option<&mut Watch> {
        self.slots.get_mut(id.0)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn assert_invariants(&self, topology: &Topology) {
        for (id, index) in &self.by_exchange {
            assert!(topology.at(*id).is_some(), "watched {id:?} does not exist");
            index.assert_invariants();
        }
        let in_exchanges: usize = self.by_exchange.values().map(WatchIndex::len).sum();
        let live = self.slots.values();
        assert_eq!(live.clone().count(), self.by_sub.len(), "watches");
        assert_eq!(self.by_sub.len(), in_exchanges, "watches of exchanges");
        let bytes = live.map(Watch::memory_bytes);
        assert_eq!(bytes.sum::<usize>(), self.bytes, "bytes of watches");
        for (sub, id) in &self.by_sub {
            let watch = self.slots.get(id.0);
            let Some(watch) = watch else {
                unreachable!("{sub:?} does not exist");
            };
            assert_eq!(watch.sub, *sub, "owner of the watch");
            assert!(
                watch.in_flight <= watch.buffer,
                "{sub:?} is over its buffer"
            );
            assert!(
                self.of(watch.exchange)
                    .is_some_and(|index| index.contains(&watch.pattern, *id)),
                "{sub:?} is not in its exchange's index"
            );
        }
    }
}

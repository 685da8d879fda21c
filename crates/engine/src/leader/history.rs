//! The recent events of messages, in bounded memory. They are leader state and never logged.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::messages::HistoryEvent;
use tanda_model::{MessageId, Millis, QueueId};

const EVENTS_MAX: usize = 16;
const MESSAGES_MAX: usize = 10_000;
/// All histories together use at most this fraction of the memory limit.
const MEMORY_DIVISOR: u64 = 64;
/// The first nodes of a queue's trees, and a message's share of half-full ones.
const QUEUE_BYTES: usize = 1024;
const MESSAGE_BYTES: usize = 192;

/// The histories of all queues. The largest one makes room for new events.
#[derive(Debug)]
pub(crate) struct Histories {
    queues: BTreeMap<QueueId, QueueHistory>,
    by_size: BTreeSet<(usize, QueueId)>,
    bytes: usize,
    bytes_max: u64,
}

#[derive(Debug, Default)]
struct QueueHistory {
    messages: BTreeMap<MessageId, Timeline>,
    /// By the time of the last event.
    by_age: BTreeSet<(Millis, MessageId)>,
    bytes: usize,
}

/// The events of one message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    pub(crate) events: Vec<HistoryEvent>,
    pub(crate) omitted: u32,
}

impl Histories {
    pub(crate) const fn new(memory_limit_bytes: u64) -> Self {
        Self {
            queues: BTreeMap::new(),
            by_size: BTreeSet::new(),
            bytes: 0,
            bytes_max: memory_limit_bytes / MEMORY_DIVISOR,
        }
    }

    pub(crate) fn of(&self, queue: QueueId, id: MessageId) -> Option<&Timeline> {
        self.queues.get(&queue)?.messages.get(&id)
    }

    /// Adds an event. `on_evicted` gets the queue and the last time of each message that is
    /// forgotten for it.
    pub(crate) fn push(
        &mut self,
        queue: QueueId,
        id: MessageId,
        event: HistoryEvent,
        mut on_evicted: impl FnMut(QueueId, Millis),
    ) {
        if let Some(at) = self.change(queue, |it| it.push(id, event)) {
            on_evicted(queue, at);
        }
        while self.bytes as u64 > self.bytes_max
            && let Some(&(_, largest)) = self.by_size.last()
            && let Some(at) = self.change(largest, QueueHistory::evict)
        {
            on_evicted(largest, at);
        }
    }

    pub(crate) fn clear(&mut self, queue: QueueId) {
        if let Some(it) = self.queues.remove(&queue) {
            self.by_size.remove(&(it.memory_bytes(), queue));
            self.bytes -= it.memory_bytes();
        }
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    fn change<T>(&mut self, queue: QueueId, change: impl FnOnce(&mut QueueHistory) -> T) -> T {
        let history = self.queues.entry(queue).or_default();
        let before = history.memory_bytes();
        let result = change(history);
        let after = history.memory_bytes();
        if after != before {
            self.bytes = self.bytes + after - before;
            self.by_size.remove(&(before, queue));
            self.by_size.insert((after, queue));
        }
        if after == 0 {
            self.clear(queue);
        }
        result
    }
}

impl QueueHistory {
    /// Returns the result of an eviction.
    fn push(&mut self, id: MessageId, event: HistoryEvent) -> Option<Millis> {
        let timeline = self.messages.entry(id).or_default();
        match timeline.events.last() {
            Some(last) => _ = self.by_age.remove(&(last.at, id)),
            None => self.bytes += MESSAGE_BYTES,
        }
        if timeline.events.len() == EVENTS_MAX {
            self.bytes -= event_bytes(&timeline.events.remove(0));
            timeline.omitted = timeline.omitted.saturating_add(1);
        }
        self.by_age.insert((event.at, id));
        self.bytes += event_bytes(&event);
        timeline.events.reserve_exact(1);
        timeline.events.push(event);
        (self.messages.len() > MESSAGES_MAX).then(|| self.evict())?
    }

    /// Forgets the message whose last event is the oldest, and returns the time of that.
    fn evict(&mut self) -> Option<Millis> {
        let (at, id) = self.by_age.pop_first()?;
        let events = self.messages.remove(&id)?.events;
        self.bytes -= MESSAGE_BYTES + events.iter().map(event_bytes).sum::<usize>();
        Some(at)
    }

    const fn memory_bytes(&self) -> usize {
        if self.bytes == 0 {
            0
        } else {
            QUEUE_BYTES + self.bytes
        }
    }
}

fn event_bytes(event: &HistoryEvent) -> usize {
    let tag = event.consumer.as_ref().and_then(|it| it.tag.as_deref());
    size_of::<HistoryEvent>() + tag.map_or(0, str::len) + event.error.as_deref().map_or(0, str::len)
}

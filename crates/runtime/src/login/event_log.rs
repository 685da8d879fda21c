//! The recent events of this node, in bounded memory.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use tanda_api::event::{Event, EventKind};

/// Of one virtual host, or of the whole broker.
const EVENTS_MAX: usize = 1000;
/// Programs cancel jobs at any rate, so those events have a short list that evicts no others.
const JOB_EVENTS_MAX: usize = 100;
const BYTES_MAX: u64 = 16 << 20;
const MEMORY_LIMIT_DIVISOR: u64 = 128;
const CHANGES_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 255;

/// Each virtual host has its own lists. When all are full, the largest loses its oldest event.
#[derive(Debug)]
pub struct EventLog {
    bytes_max: usize,
    lists: Mutex<Lists>,
}

#[derive(Debug, Default)]
struct Lists {
    by_vhost: BTreeMap<ListKey, List>,
    bytes: usize,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ListKey {
    vhost: Option<String>,
    events_max: usize,
}

impl ListKey {
    fn of(event: &Event) -> Self {
        let is_of_job = matches!(event.kind, EventKind::Cancellation | EventKind::Release);
        Self {
            vhost: event.vhost.clone(),
            events_max: if is_of_job {
                JOB_EVENTS_MAX
            } else {
                EVENTS_MAX
            },
        }
    }
}

#[derive(Debug, Default)]
struct List {
    events: VecDeque<Event>,
    bytes: usize,
    /// The time of the last event that was forgotten.
    forgotten_at_ms: u64,
}

impl EventLog {
    /// A limit of 0 is none.
    pub(crate) fn new(memory_limit_bytes: u64) -> Self {
        let bytes_max = match memory_limit_bytes {
            0 => BYTES_MAX,
            limit => BYTES_MAX.min(limit / MEMORY_LIMIT_DIVISOR),
        };
        Self {
            bytes_max: bytes_max.try_into().unwrap_or(usize::MAX),
            lists: Mutex::default(),
        }
    }

    /// Adds an event, and shortens its texts.
    pub fn push(&self, event: Event) {
        let event = shortened(event);
        let Lists { by_vhost, bytes } = &mut *self.lists.lock();
        let key = ListKey::of(&event);
        let events_max = key.events_max;
        let list = by_vhost.entry(key).or_default();
        list.bytes += bytes_of(&event);
        *bytes += bytes_of(&event);
        list.events.push_back(event);
        if list.events.len() > events_max {
            *bytes -= list.forget_oldest();
        }
        while *bytes > self.bytes_max
            && let Some(largest) = by_vhost.values_mut().max_by_key(|it| it.bytes)
        {
            *bytes -= largest.forget_oldest();
        }
    }

    /// The wanted events of the selected lists, and the time until which they may lack some.
    pub fn read(
        &self,
        is_selected: impl Fn(Option<&str>) -> bool,
        is_wanted: impl Fn(&Event) -> bool,
    ) -> (Vec<Event>, u64) {
        let lists = self.lists.lock();
        let selected = (lists.by_vhost.iter()).filter(|(key, _)| is_selected(key.vhost.as_deref()));
        // Regular cancellations would otherwise cast doubt on all other events.
        let long = selected
            .clone()
            .filter(|(key, _)| key.events_max == EVENTS_MAX);
        let forgotten_at_ms = long.map(|(_, it)| it.forgotten_at_ms).max();
        let events = selected.flat_map(|(_, it)| &it.events);
        let events = events.filter(|it| is_wanted(it)).cloned();
        (events.collect(), forgotten_at_ms.unwrap_or(0))
    }

    /// Forgets the virtual hosts that did not exist at a time, and have had no event since.
    pub fn forget_deleted(&self, at_ms: u64, exists: impl Fn(&str) -> bool) {
        let Lists { by_vhost, bytes } = &mut *self.lists.lock();
        by_vhost.retain(|key, list| {
            key.vhost.as_deref().is_none_or(&exists)
                || list.events.back().is_some_and(|it| it.at_ms >= at_ms)
        });
        *bytes = by_vhost.values().map(|it| it.bytes).sum();
    }
}

impl List {
    /// Returns the freed bytes.
    fn forget_oldest(&mut self) -> usize {
        let Some(event) = self.events.pop_front() else {
            return 0;
        };
        if self.events.len() < self.events.capacity() / 4 {
            self.events.shrink_to_fit();
        }
        self.forgotten_at_ms = event.at_ms;
        self.bytes -= bytes_of(&event);
        bytes_of(&event)
    }
}

pub(super) fn shortened(mut event: Event) -> Event {
    event.changes.truncate(CHANGES_MAX);
    let values = (event.changes.iter_mut()).flat_map(|it| [&mut it.before, &mut it.after]);
    let texts = values.chain([&mut event.fairness_key, &mut event.actor]);
    for text in texts.flatten().chain([&mut event.summary]) {
        if text.len() > TEXT_BYTES_MAX {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            text.push('…');
            text.shrink_to_fit();
        }
    }
    event
}

fn bytes_of(event: &Event) -> usize {
    let len = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let changes = (event.changes.iter())
        .map(|it| size_of_val(it) + it.name.len() + len(&it.before) + len(&it.after));
    let names = [
        &event.vhost,
        &event.queue,
        &event.fairness_key,
        &event.actor,
    ]
    .map(len);
    size_of::<Event>() + event.summary.len() + changes.chain(names).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cancellations_evict_no_other_events() {
        let log = EventLog::new(0);
        log.push(Event::new(EventKind::Purge, ""));
        let cancellation = |at_ms| Event {
            at_ms,
            ..Event::new(EventKind::Cancellation, "")
        };
        (0..5000).for_each(|it| log.push(cancellation(it)));
        assert_eq!(log.read(|_| true, |_| true).1, 0);
        let count = |kind| log.read(|_| true, |it| it.kind == kind).0.len();
        let counts = [EventKind::Purge, EventKind::Cancellation].map(count);
        assert_eq!(counts, [1, JOB_EVENTS_MAX]);
    }

    #[test]
    fn a_flood_in_one_virtual_host_evicts_only_its_own_events() {
        for limit in [0, 4 << 20] {
            let log = EventLog::new(limit);
            let event = |vhost, at_ms| Event {
                at_ms,
                ..Event::new(EventKind::Purge, "x".repeat(9000)).of_queue(vhost, "q")
            };
            (0..10).for_each(|it| log.push(event("quiet", it)));
            (10..5000).for_each(|it| log.push(event("loud", it)));
            let read = |vhost| log.read(|it| it == Some(vhost), |_| true);
            assert_eq!((read("quiet").0.len(), read("quiet").1), (10, 0));
            let (loud, forgotten_at_ms) = read("loud");
            assert!((1..=EVENTS_MAX).contains(&loud.len()));
            assert_eq!(forgotten_at_ms + 1, loud[0].at_ms);
            assert!(log.lists.lock().bytes <= log.bytes_max);
            log.forget_deleted(100, |_| false);
            assert_eq!((read("quiet").0.len(), read("loud").0), (0, loud));
        }
    }
}

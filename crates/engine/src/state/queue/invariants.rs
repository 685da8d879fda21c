//! Checks that the counts of a queue match its messages.

use std::collections::BTreeMap;

use super::QueueState;
use super::entries::Flags;

pub(in crate::state) fn assert_all(queue: &QueueState) {
    let name = &queue.identity.name;
    queue.dedup.assert_invariants();
    queue.reports.iter().for_each(|it| it.assert_invariants());
    let ledger = queue.ledger();
    let explained = queue.messages() + ledger.departed_total();
    assert_eq!(ledger.arrived, explained, "{name}: {ledger:?}");
    let (mut bytes, mut expiring, mut timed, mut grouped) = (0, 0, 0, 0);
    let (mut in_memory, mut spilled) = (0, 0);
    let mut held = BTreeMap::<u32, u32>::new();
    for slot in queue.entries.live_slots(0, queue.entries.slots()) {
        let entry = queue.entries.at(slot);
        assert!(
            entry.position < queue.next_position,
            "{} has a position beyond the end of the queue",
            entry.id
        );
        bytes += u64::from(entry.len);
        in_memory += u64::from(entry.len) * u64::from(entry.flags.has(Flags::TRANSIENT));
        spilled += u64::from(entry.len) * u64::from(queue.is_spilled(slot));
        expiring += usize::from(entry.flags.has(Flags::EXPIRES));
        timed += usize::from(queue.timings.get(slot).is_some());
        grouped += usize::from(queue.groups.get(slot).is_some());
        *held.entry(entry.lane).or_default() += 1;
    }
    for (lane, page) in queue.keys.pages() {
        bytes += page.bytes;
        *held.entry(lane).or_default() += page.count;
    }
    let mixed: u64 = queue.mixed.after(0).map(|page| page.bytes).sum();
    assert_eq!(
        in_memory,
        queue.transient.total().bytes,
        "{name}: transient bytes"
    );
    assert!(
        (spilled..=spilled + mixed).contains(&queue.spilled().bytes),
        "{name}: spilled bytes"
    );
    assert_eq!(bytes + mixed, queue.bytes, "{name}: content bytes");
    let columns = (
        queue.expiries.len(),
        queue.timings.len(),
        queue.groups.len(),
    );
    assert_eq!(
        (expiring, timed, grouped),
        columns,
        "{name}: values in columns"
    );
    let (mut lanes, mut in_mixed_pages) = (0, 0);
    for (lane, key) in (0..).map_while(|lane| Some((lane, queue.keys.get(lane)?))) {
        let elsewhere = held.get(&lane).copied().unwrap_or(0);
        assert_eq!(
            key.held,
            elsewhere + key.mixed,
            "{name}: messages of lane {lane}"
        );
        in_mixed_pages += u64::from(key.mixed);
        lanes += usize::from(key.held > 0);
    }
    assert_eq!(lanes, queue.keys.len(), "{name}: lanes");
    assert_eq!(
        in_mixed_pages,
        queue.mixed.messages(),
        "{name}: mixed pages"
    );
}

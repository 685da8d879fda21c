//! Compares a leader with a replica that has only applied its records.

use tanda_engine::{Engine, Journal, PageStore, Replica, describe_snapshot, expand_state};
use tanda_model::{EngineConfig, Millis, PageSlot};

use super::MemJournal;

/// For most seeds, a configuration that writes mixed pages early. Odd seeds are short of memory,
/// and spill transient messages too.
pub(crate) fn saving_memory(seed: u64, config: EngineConfig) -> EngineConfig {
    if seed.is_multiple_of(4) {
        return config;
    }
    if seed.is_multiple_of(2) {
        return EngineConfig {
            queue_hot: seed / 4 % 4,
            ..config
        };
    }
    EngineConfig {
        hot_bytes: 0,
        pageable_hot: seed / 2 % 8,
        ..config
    }
}

/// The pages of a journal, for replay.
pub(super) struct ReplayPages<'a> {
    pub(super) journal: &'a mut MemJournal,
    pub(super) may_write: bool,
}

impl PageStore for ReplayPages<'_> {
    fn read(&mut self, slot: PageSlot, into: &mut Vec<u8>) -> bool {
        let page = self
            .journal
            .pages
            .get(slot.0 as usize)
            .and_then(Option::as_ref);
        page.inspect(|page| page.as_slice().clone_into(into))
            .is_some()
    }

    fn write(&mut self, page: &[u8]) -> Option<PageSlot> {
        self.may_write.then(|| self.journal.write_page(page))?
    }

    fn free(&mut self, slot: PageSlot) {
        self.journal.free_page(slot);
    }
}

/// Panics unless both hold the same replicated state. Completes a snapshot in progress.
pub(crate) fn assert_same_state(
    leader: &mut Engine,
    replica: &mut Replica,
    journal: &mut dyn Journal,
    now: Millis,
    is_logged: impl Fn(&String) -> bool,
) {
    while !leader.snapshot_slice(1 << 20, &mut Vec::new()) {}
    let position = leader.begin_snapshot(now, journal);
    let mut decided = Vec::new();
    while !leader.snapshot_slice(1 << 20, &mut decided) {}
    let [decided, applied] = [decided, replica.snapshot(position)].map(|snapshot| {
        let mut records = Vec::new();
        let read = &mut |slot, into: &mut Vec<u8>| journal.read_page(slot, into);
        for record in snapshot {
            expand_state(&record, read, &mut records).unwrap();
        }
        let mut lines = describe_snapshot(&records, now).unwrap();
        lines.retain(&is_logged);
        lines
    });
    let only_in = |a: &[String], b: &[String]| -> Vec<String> {
        let missing = a.iter().filter(|line| b.binary_search(line).is_err());
        missing.take(5).cloned().collect()
    };
    assert!(
        decided == applied,
        "only the leader has {:#?}\nonly the replica has {:#?}",
        only_in(&decided, &applied),
        only_in(&applied, &decided),
    );
}

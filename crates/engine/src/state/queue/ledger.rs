//! A queue's ledger in the replicated state.

use tanda_model::{DepartureReason, Ledger};

use super::snapshot::Generation;

/// The memory of the departures of a typical queue.
const DEPARTURES_BYTES: usize = 16;

/// A change of a ledger.
#[derive(Debug)]
pub(crate) enum LedgerChange {
    Arrived(u64),
    /// Without a reason, the arrivals are taken back: the messages left before the ledger began,
    /// or were the spare copies of a moving queue.
    Departed(Option<DepartureReason>, u64),
    Refused(u64),
    Duplicate,
}

/// Allocated at the first change, so that an unused queue pays only for the pointer.
#[derive(Debug, Default)]
pub(crate) struct LedgerState(Option<Box<Versions>>);

#[derive(Debug)]
struct Versions {
    current: Ledger,
    /// The counts when the running snapshot began. Replay adds the later records to them.
    preserved: Option<Box<Ledger>>,
    /// The last snapshot generation for which the counts were preserved.
    is_odd: bool,
}

impl LedgerState {
    pub(crate) fn current(&self) -> &Ledger {
        static EMPTY: Ledger = Ledger::EMPTY;
        self.0.as_ref().map_or(&EMPTY, |it| &it.current)
    }

    #[inline(always)]
    pub(super) fn apply(&mut self, change: LedgerChange, generation: &Generation) {
        let ledger = self.edit(generation);
        match change {
            LedgerChange::Arrived(count) => ledger.arrived += count,
            LedgerChange::Departed(Some(reason), count) => ledger.add_departures(reason, count),
            LedgerChange::Departed(None, count) => {
                ledger.arrived = ledger.arrived.saturating_sub(count);
            }
            LedgerChange::Refused(count) => ledger.refused += count,
            LedgerChange::Duplicate => ledger.duplicates += 1,
        }
    }

    /// Takes the counts of a record. Its writer may have held transient messages, and a salvage
    /// may have lost messages or brought removed ones back.
    pub(super) fn replace(&mut self, recorded: &Ledger, length: u64, generation: &Generation) {
        let ledger = self.edit(generation);
        ledger.clone_from(recorded);
        let explained = length + ledger.departed_total();
        let missing = ledger.arrived.saturating_sub(explained);
        ledger.add_departures(DepartureReason::NotRecovered, missing);
        ledger.arrived = explained + missing;
    }

    /// The counts when the running snapshot began.
    pub(super) fn take_preserved(&mut self, generation: &Generation) -> Option<Box<Ledger>> {
        let versions = self.0.as_mut()?;
        versions.preserve(generation);
        versions.preserved.take()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        usize::from(self.0.is_some()) * (size_of::<Versions>() + DEPARTURES_BYTES)
    }

    #[inline(always)]
    fn edit(&mut self, generation: &Generation) -> &mut Ledger {
        let versions = self.0.get_or_insert_with(|| Versions::new(generation));
        versions.preserve(generation);
        &mut versions.current
    }
}

impl Versions {
    #[cold]
    fn new(generation: &Generation) -> Box<Self> {
        Box::new(Self {
            current: Ledger::EMPTY,
            preserved: None,
            is_odd: generation.is_odd(),
        })
    }

    #[inline(always)]
    fn preserve(&mut self, generation: &Generation) {
        if self.is_odd != generation.is_odd() {
            self.copy_current();
        }
    }

    #[cold]
    fn copy_current(&mut self) {
        self.is_odd = !self.is_odd;
        self.preserved = Some(Box::new(self.current.clone()));
    }
}

//! The reports of a queue, with indexes by key and by the ID of their job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::{IncrementalTable, Slab};
use tanda_model::manage::browse::Load;
use tanda_model::report::{Link, ReportKey};
use tanda_model::{DepartureReason, MessageId, Millis};

use super::accounts::Accounts;
use crate::record::report::{ReportImage, Role, Row};
use crate::state::timers::Timers;
use crate::storage::segments::SegmentRefs;

/// The approximate memory of an ended report.
pub(crate) const REPORT_BYTES: u64 = 110;
/// The nodes of the trees that hold a link, and the node of a failed part.
const LINK_BYTES: usize = 192;
const FAILED_BYTES: usize = 32;

#[derive(Debug)]
pub(crate) struct ReportTable {
    rows: Slab<Row>,
    by_key: IncrementalTable<u32>,
    /// Only the reports of held jobs.
    by_id: IncrementalTable<u32>,
    hasher: RandomState,
    links: BTreeMap<ReportKey, Arc<Link>>,
    link_bytes: usize,
    failed_parts: BTreeSet<ReportKey>,
    values: u64,
    pub(crate) accounts: Accounts,
    /// When each pinned link is checked, and each notice is sent. Neither time is logged.
    pub(crate) link_checks: Timers<ReportKey>,
    pub(crate) notices: Timers<ReportKey>,
    /// The record with the reports that a running snapshot has not collected yet.
    pub(super) saved: Vec<u8>,
}

impl ReportTable {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            rows: Slab::new(),
            by_key: IncrementalTable::new(),
            by_id: IncrementalTable::new(),
            hasher,
            links: BTreeMap::new(),
            link_bytes: 0,
            failed_parts: BTreeSet::new(),
            values: 0,
            accounts: Accounts::default(),
            link_checks: Timers::default(),
            notices: Timers::default(),
            saved: Vec::new(),
        }
    }

    pub(crate) fn get(&self, key: ReportKey) -> Option<&Row> {
        self.rows.get(self.slot_of(key)?)
    }

    /// The report of a job that is in the queue or its dead-letter queue.
    pub(crate) fn of_job(&self, id: MessageId) -> Option<&Row> {
        let is_match = |slot: &u32| self.rows.at(*slot).id == id;
        self.rows
            .get(*self.by_id.find(self.hasher.hash_one(id), is_match)?)
    }

    pub(crate) fn at(&self, slot: u32) -> Option<&Row> {
        self.rows.get(slot)
    }

    /// The upper bound for a scan of all slots.
    pub(crate) fn slots(&self) -> u32 {
        self.rows.end()
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// The number of values in the log.
    pub(crate) const fn values(&self) -> u64 {
        self.values
    }

    pub(crate) fn link(&self, key: ReportKey) -> Option<&Arc<Link>> {
        self.links.get(&key)
    }

    pub(crate) fn image(&self, row: &Row) -> ReportImage<'_> {
        ReportImage {
            row: *row,
            tenant: self.accounts.tenant(row.account),
            link: self.link(row.key).cloned(),
            inline: None,
        }
    }

    /// The first part of a batch that has failed or was removed.
    pub(crate) fn failed_part(&self, batch: ReportKey) -> Option<ReportKey> {
        let parts = batch.part(0)..batch.batch();
        self.failed_parts.range(parts).next().copied()
    }

    /// The report that has ended first.
    pub(crate) fn oldest(&self) -> Option<&Row> {
        self.rows.get(self.accounts.oldest()?.1)
    }

    /// The report that must go next, if those that have ended exceed the budget.
    pub(crate) fn surplus(&self, budget: Load) -> Option<&Row> {
        let load = self.accounts.ended();
        let is_by_bytes = load.bytes > budget.bytes;
        let is_over = is_by_bytes || load.messages > budget.messages;
        let slot = is_over.then(|| self.accounts.oldest_of_largest(is_by_bytes))??;
        self.rows.get(slot)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.rows.memory_bytes()
            + (self.by_key.capacity() + self.by_id.capacity()) * (size_of::<u32>() + 1)
            + self.accounts.memory_bytes()
            + self.link_bytes
            + self.failed_parts.len() * FAILED_BYTES
            + self.saved.capacity()
    }

    pub(in crate::state) fn is_unused(&self) -> bool {
        self.rows.is_empty() && self.saved.is_empty()
    }

    pub(super) fn slot_of(&self, key: ReportKey) -> Option<u32> {
        let is_match = |slot: &u32| self.rows.at(*slot).key == key;
        self.by_key
            .find(self.hasher.hash_one(key), is_match)
            .copied()
    }

    /// The caller may change only the fields that differ between nodes.
    pub(super) fn at_mut(&mut self, slot: u32) -> Option<&mut Row> {
        self.rows.get_mut(slot)
    }

    /// Adds a report, or replaces the one with its key. `image.row` has the value's position.
    pub(super) fn set(&mut self, image: ReportImage<'_>, segments: &mut SegmentRefs) {
        let mut row = image.row;
        if row.value.is_some() {
            segments.add(row.at, row.len);
            self.values += 1;
        }
        let slot = match self.slot_of(row.key) {
            Some(slot) => {
                self.unlist(slot, segments);
                slot
            }
            None => {
                let slot = self.rows.insert(row);
                let hash = |slot: &u32| self.hasher.hash_one(self.rows.at(*slot).key);
                self.by_key.insert_unique(hash(&slot), slot, hash);
                slot
            }
        };
        row.account = self.accounts.open(image.tenant);
        *self.rows.at_mut(slot) = row;
        if row.is_held {
            let hash = |slot: &u32| self.hasher.hash_one(self.rows.at(*slot).id);
            self.by_id.insert_unique(hash(&slot), slot, hash);
        }
        if let Some(link) = image.link {
            self.link_bytes += LINK_BYTES + link.memory_bytes();
            self.links.insert(row.key, link);
            if row.is_pinned {
                self.link_checks.set(row.key, row.since);
            }
        }
        if row.role == Role::Notice {
            self.notices.set(row.key, Millis(0));
        } else if is_failed_part(&row) {
            self.failed_parts.insert(row.key);
        }
        self.accounts.add(slot, &row, self.weight(&row));
    }

    pub(in crate::state) fn remove(&mut self, slot: u32, segments: &mut SegmentRefs) {
        if self.rows.get(slot).is_some() {
            self.unlist(slot, segments);
            let hash = |slot: &u32| self.hasher.hash_one(self.rows.at(*slot).key);
            self.by_key.remove(hash(&slot), |it| *it == slot, hash);
            self.rows.remove(slot);
        }
    }

    /// Takes a report out of everything but `rows` and `by_key`.
    fn unlist(&mut self, slot: u32, segments: &mut SegmentRefs) {
        let row = *self.rows.at(slot);
        self.accounts.remove(slot, &row, self.weight(&row));
        if row.value.is_some() {
            segments.remove(row.at, row.len);
            self.values -= 1;
        }
        if row.is_held {
            let hash = |slot: &u32| self.hasher.hash_one(self.rows.at(*slot).id);
            self.by_id.remove(hash(&slot), |it| *it == slot, hash);
        }
        if let Some(link) = self.links.remove(&row.key) {
            self.link_bytes -= LINK_BYTES + link.memory_bytes();
            self.link_checks.remove(row.key);
        }
        self.notices.remove(row.key);
        self.failed_parts.remove(&row.key);
    }

    /// A batch reserves the room for all its parts.
    fn weight(&self, row: &Row) -> u64 {
        match row.role {
            Role::Part => 0,
            Role::Batch => 1 + self.link(row.key).map_or(0, |it| u64::from(it.parts)),
            Role::Job | Role::Untracked | Role::Notice => 1,
        }
    }

    pub(in crate::state) fn assert_invariants(&self) {
        let (mut rebuilt, mut segments) = (Self::new(self.hasher.clone()), SegmentRefs::new(32));
        for row in self.rows.values() {
            assert_eq!(self.get(row.key), Some(row), "a report is not found");
            let by_id = self.of_job(row.id).filter(|it| it.key == row.key);
            assert_eq!(by_id.is_some(), row.is_held, "{row:?} by its ID");
            rebuilt.set(self.image(row), &mut segments);
        }
        let totals = |it: &Self| {
            let loads = (it.accounts.ended(), it.accounts.pinned());
            let sizes = (it.by_key.len(), it.by_id.len(), it.accounts.memory_bytes());
            (loads, sizes, it.values, it.link_bytes)
        };
        assert_eq!(totals(self), totals(&rebuilt), "totals of reports");
        assert_eq!(self.failed_parts, rebuilt.failed_parts);
    }
}

fn is_failed_part(row: &Row) -> bool {
    use DepartureReason::{Acknowledged, DeliveredNoAck, Replaced};
    row.role == Role::Part
        && !matches!(
            row.reason,
            None | Some(Acknowledged | DeliveredNoAck | Replaced)
        )
}

//! When each page of a queue must be loaded because of the time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::Millis;

use super::sweep::Cursors;
use crate::leader::queue::delayed::DueKey;
use crate::state::queue::mixed::MixedPages;
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;
use crate::storage::summary::Times;

/// Approximate memory per page, in half-full tree nodes.
const PAGE_BYTES: usize = 200;

#[derive(Debug, Default)]
pub(crate) struct PageIndex {
    pages: BTreeMap<u64, Times>,
    by_due: BTreeSet<(DueKey, u64)>,
    by_expiry: BTreeSet<(Millis, u64)>,
    by_age: BTreeSet<(Millis, u64)>,
    /// The pages of delayed messages, by their first position.
    delayed_pages: BTreeSet<(u64, u64)>,
    delayed: u64,
    retrying: u64,
    /// No page is loaded for expiry before this time.
    expiry_resumes_at: Millis,
    /// The last page that could not be read, and the time of its retry.
    unreadable: Option<(u64, Millis)>,
    /// Lanes with an unreadable page, with their retry times.
    pub(crate) stalled: VecDeque<(Millis, u32)>,
    /// The size of the page that consumers loaded last.
    pub(super) last_loaded: u32,
    pub(super) cursors: Cursors,
}

impl PageIndex {
    pub(in crate::leader::queue) fn insert(&mut self, page: &PageRef) {
        self.list(
            page.id,
            page.summary.as_ref().map_or(Times::NEVER, |it| it.times),
        );
        if page.kind == PageKind::Delayed {
            self.delayed += u64::from(page.count);
            self.retrying += retrying_in(page);
            self.delayed_pages.insert((page.first, page.id));
        }
    }

    pub(in crate::leader::queue) fn remove(&mut self, page: &PageRef) {
        self.unlist(page.id);
        self.unreadable.take_if(|(id, _)| *id == page.id);
        if self.delayed_pages.remove(&(page.first, page.id)) {
            self.delayed -= u64::from(page.count);
            self.retrying -= retrying_in(page);
        }
    }

    /// Replaces the times of an unreadable page by that of a retry.
    pub(crate) fn retry_at(&mut self, page: u64, at: Millis) {
        self.unlist(page);
        self.list(
            page,
            Times {
                due: (at, 0),
                ..Times::NEVER
            },
        );
        self.unreadable = Some((page, at));
    }

    /// Loads a page when a message from this time reaches the queue's TTL.
    pub(in crate::leader::queue) fn add_enqueued(&mut self, page: u64, enqueued: Millis) {
        if let Some(&times) = self.pages.get(&page).filter(|it| enqueued < it.enqueued) {
            self.unlist(page);
            self.list(page, Times { enqueued, ..times });
        }
    }

    pub(crate) fn unreadable_until(&self) -> Option<Millis> {
        self.unreadable.map(|(_, at)| at)
    }

    /// Delayed messages in pages.
    pub(in crate::leader::queue) const fn delayed(&self) -> u64 {
        self.delayed
    }

    /// Those of them that have used an attempt.
    pub(crate) const fn retrying(&self) -> u64 {
        self.retrying
    }

    /// The page that is due first.
    pub(crate) fn next_due(&self) -> Option<(DueKey, u64)> {
        self.by_due.first().copied()
    }

    /// The pages that are due by `until`, earliest first.
    pub(crate) fn due_by(&self, until: Millis) -> impl Iterator<Item = u64> {
        (self.by_due.iter()).map_while(move |((due, _), page)| (*due <= until).then_some(*page))
    }

    /// The first position and the id of the page with the oldest delayed message.
    pub(crate) fn oldest_delayed(&self) -> Option<(u64, u64)> {
        self.delayed_pages.first().copied()
    }

    /// When to load which page because a message in it expires.
    #[inline]
    pub(in crate::leader::queue) fn next_expiry(
        &self,
        ttl_ms: Option<u64>,
    ) -> Option<(Millis, u64)> {
        let aged = self.by_age.first().zip(ttl_ms);
        let aged = aged.map(|((at, page), ttl_ms)| (at.after_ms(ttl_ms), *page));
        let (at, page) = self
            .by_expiry
            .first()
            .copied()
            .into_iter()
            .chain(aged)
            .min()?;
        Some((at.max(self.expiry_resumes_at), page))
    }

    pub(crate) const fn pause_expiry(&mut self, until: Millis) {
        self.expiry_resumes_at = until;
    }

    pub(in crate::leader::queue) fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.stalled.is_empty()
    }

    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        self.pages.len() * PAGE_BYTES + self.cursors.memory_bytes()
    }

    pub(in crate::leader::queue) fn assert_invariants(&self, pages: &MixedPages) {
        let ids = pages.after(0).map(|page| page.id);
        assert!(ids.eq(self.pages.keys().copied()), "index of mixed pages");
        let delayed = pages.after(0).filter(|page| page.kind == PageKind::Delayed);
        let mut count = 0;
        for page in delayed {
            let is_listed = self.by_due.iter().any(|(_, id)| *id == page.id);
            assert!(is_listed, "page {} is never due", page.id);
            count += u64::from(page.count);
        }
        assert_eq!(count, self.delayed, "delayed messages in pages");
        let retrying: u64 = pages.after(0).map(retrying_in).sum();
        assert_eq!(retrying, self.retrying, "retries in pages");
    }

    fn list(&mut self, page: u64, times: Times) {
        self.pages.insert(page, times);
        if times.due != Times::NEVER.due {
            self.by_due.insert((times.due, page));
        }
        if times.expires != Millis::NEVER {
            self.by_expiry.insert((times.expires, page));
        }
        if times.enqueued != Millis::NEVER {
            self.by_age.insert((times.enqueued, page));
        }
    }

    fn unlist(&mut self, page: u64) {
        if let Some(times) = self.pages.remove(&page) {
            self.by_due.remove(&(times.due, page));
            self.by_expiry.remove(&(times.expires, page));
            self.by_age.remove(&(times.enqueued, page));
        }
    }
}

fn retrying_in(page: &PageRef) -> u64 {
    let summary = page.summary.as_ref();
    summary.map_or(0, |it| {
        it.retrying * u64::from(page.kind == PageKind::Delayed)
    })
}

//! Reads contents and pages on other threads, so that the shard never waits for them (ADR 31).
//!
//! ```text
//!  deliveries, script jobs ─► claim ─┐                                    ┌─► Claims
//!                                    ├─► Requests ─► FetchJob ─► outcome ─┤
//!  engine, follower ─► fetch, hint ──┘                                    └─► Cache
//! ```

mod cache;
mod claims;
mod job;
mod requests;
mod schedule;

use bytes::BytesMut;
use tanda_model::{DeliveryItem, Lsn, Millis, PageSlot};
use tanda_wal::{Disk, Log};

use self::cache::Cache;
use self::claims::Claims;
pub(crate) use self::claims::{Claim, Claimant};
pub use self::job::{FetchJob, FetchOutcome, ReadFailure};
use self::job::{Fetched, Ticket};
pub(crate) use self::job::{PageVersion, Target};
use self::requests::Requests;
use self::schedule::Account;
use crate::NodeConfig;
use crate::delivery::LogChunk;
use crate::pages::{PageError, PageFile};
use crate::shared_bodies::SharedBodies;

/// The cache has half the size of the log's read cache, or this minimum.
const CACHE_BYTES_MIN: usize = 64 << 10;
/// Queued hints may amount to 1/N of the cache.
const HINTS_OF_CACHE: usize = 4;
/// The disk is slow if the caller asks for jobs of fewer reads than this. On a faster one, finding
/// the contents of later deliveries costs more than it saves.
const SLOW_READS_PER_JOB: usize = 16;
/// How long after a read hints are worth their cost.
const HINTS_WANTED_MS: u64 = 1_000;

/// The contents that a claim reads from the page cache share buffers of up to this size.
const RESIDENT_BUFFER_BYTES: usize = 32 << 10;
/// More neighbouring contents than this cost less in one read on another thread.
const RESIDENT_NEIGHBOURS_MAX: usize = 3;

/// Counters of the disk reads of contents and pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCounts {
    /// Reads on other threads.
    pub background: u64,
    /// Reads that the shard's thread waited for.
    pub blocking: u64,
}

pub(crate) struct Fetcher {
    requests: Requests,
    claims: Claims,
    cache: Cache,
    shared_bodies: SharedBodies,
    hints_wanted_until: Option<Millis>,
    pub(crate) counts: ReadCounts,
    /// Why the last blocking read of a page has failed. The engine learns only that it has.
    pub(crate) page_error: Option<PageError>,
}

/// The waiters that can continue after a job.
#[derive(Default)]
pub(crate) struct Woken {
    pub(crate) claimants: Vec<Claimant>,
    pub(crate) has_engine: bool,
}

impl Fetcher {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        Self {
            requests: Requests::new(config.readers, config.engine.seed),
            claims: Claims::default(),
            cache: Cache::new((config.log.read_cache_bytes / 2).max(CACHE_BYTES_MIN)),
            shared_bodies: SharedBodies::default(),
            hints_wanted_until: None,
            counts: ReadCounts::default(),
            page_error: None,
        }
    }

    /// Whether [`Self::read_claimed`] would return all these contents without blocking. Otherwise
    /// the missing ones are fetched. Ask again when the claimant is woken, since a cache may have
    /// evicted others by then.
    pub(crate) fn claim<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        claimant: Claimant,
        contents: impl Iterator<Item = (Lsn, u32)>,
    ) -> bool {
        if !self.requests.schedule.has_readers() {
            return true;
        }
        let claim = self.claims.find(claimant);
        if claim.is_some_and(|it| !it.is_complete()) {
            return false;
        }
        let (mut missing, mut covered, durable) = (Vec::new(), 0..0, log.durable());
        for (at, len) in contents {
            let is_unwritten = at >= durable && !at.is_cold();
            if is_unwritten || covered.contains(&at.0) && u64::from(len) <= covered.end - at.0 {
                continue;
            }
            let target = Target::Content { at, len };
            if claim.is_some_and(|it| it.find(at).is_some())
                || self.shared_bodies.find(at, len).is_some()
                || self.cache.find(target).is_some()
            {
                continue;
            }
            match log.cached_range(at, len) {
                Some(range) => covered = range,
                None => missing.push(target),
            }
        }
        if missing.is_empty() {
            return true;
        }
        missing.sort_unstable();
        self.read_missing(log, claimant, &missing)
    }

    /// Reads scattered contents from the page cache, and requests the others, because neighbours
    /// share one read. `missing` is sorted. Returns whether the claim is complete.
    fn read_missing<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        claimant: Claimant,
        missing: &[Target],
    ) -> bool {
        let id = self.claims.wait_for(claimant, missing.len());
        let mut bytes_left: usize = missing.iter().map(|it| it.bytes()).sum();
        let mut buffer = BytesMut::new();
        let mut is_complete = true;
        for neighbours in missing.chunk_by(|previous, next| next.follows(*previous)) {
            for &target in neighbours {
                if neighbours.len() <= RESIDENT_NEIGHBOURS_MAX
                    && let Target::Content { at, len } = target
                    && let Some(content) = log.read_resident(at, len)
                {
                    if buffer.capacity() < content.len() {
                        buffer = BytesMut::with_capacity(bytes_left.min(RESIDENT_BUFFER_BYTES));
                    }
                    buffer.extend_from_slice(content);
                    self.claims
                        .add(id, at, len, Ok((at, buffer.split().freeze()).into()));
                } else {
                    self.requests
                        .add_for_claim(target, Account::Queue(claimant.queue), id);
                    is_complete = false;
                }
                bytes_left -= target.bytes();
            }
        }
        is_complete
    }

    /// Whether the read of one of these contents has failed, and may succeed later.
    pub(crate) fn has_failed(
        &self,
        claimant: Claimant,
        mut contents: impl Iterator<Item = Lsn>,
    ) -> bool {
        self.claims.find(claimant).is_some_and(|claim| {
            contents.any(|at| matches!(claim.find(at), Some(Err(it)) if !it.is_damage))
        })
    }

    /// Ends a claim. Its reads that have not started are cancelled.
    pub(crate) fn take_claim(&mut self, claimant: Claimant) -> Claim {
        self.claims.take(claimant).unwrap_or_default()
    }

    pub(crate) fn drop_claims(&mut self) {
        self.claims = Claims::default();
    }

    pub(crate) fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }

    /// Returns a chunk that covers a content. All deliveries of a large content share one buffer.
    #[inline]
    pub(crate) fn read_claimed<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        claim: &Claim,
        at: Lsn,
        len: u32,
    ) -> Fetched {
        if let Some(result) = claim.find(at) {
            return result.clone();
        }
        if let Some(chunk) = self.shared_bodies.find(at, len) {
            return Ok(chunk);
        }
        let cached = self.read_cached(log, at, len);
        let chunk = cached.unwrap_or_else(|| self.read_blocking(log, at, len))?;
        if len < DeliveryItem::SHARED_BYTES_MIN {
            return Ok(chunk);
        }
        log.trim_read_cache();
        Ok(self.shared_bodies.share(chunk, at, len))
    }

    /// See [`tanda_engine::Journal::fetch_page`].
    pub(crate) fn fetch<D: Disk>(&mut self, log: &mut Log<D>, target: Target) -> bool {
        let is_ready = self.is_ready(log, target);
        if !is_ready {
            self.requests.add_for_engine(target);
        }
        is_ready
    }

    /// Fetches a target that nothing waits for yet. Returns `false` if there is no room for it.
    pub(crate) fn hint<D: Disk>(&mut self, log: &mut Log<D>, target: Target) -> bool {
        let bytes_max = self.cache.bytes_max;
        let has_room = self.requests.hinted_bytes() < bytes_max / HINTS_OF_CACHE
            && target.bytes() <= bytes_max / 2;
        if has_room && !self.is_ready(log, target) {
            self.requests.add_hint(target);
        }
        has_room
    }

    pub(crate) const fn wants_hints(&self) -> bool {
        self.hints_wanted_until.is_some()
    }

    fn is_ready<D: Disk>(&self, log: &mut Log<D>, target: Target) -> bool {
        !self.requests.schedule.has_readers()
            || self.cache.find(target).is_some()
            || matches!(target, Target::Content { at, len } if log.is_cached(at, len))
    }

    #[inline]
    pub(crate) fn read_cached<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        at: Lsn,
        len: u32,
    ) -> Option<Fetched> {
        let fetched = self.cache.read(Target::Content { at, len });
        let cached = log.read_chunk_cached(at, len);
        cached.map(|chunk| Ok(chunk.into())).or(fetched)
    }

    pub(crate) fn read_blocking<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        at: Lsn,
        len: u32,
    ) -> Fetched {
        self.counts.blocking += 1;
        Ok(log.read_chunk(at, len)?.into())
    }

    /// See [`tanda_engine::Journal::read_page`]. It blocks unless the page was fetched.
    pub(crate) fn read_page<D: Disk>(
        &mut self,
        pages: &mut PageFile<D>,
        slot: PageSlot,
        into: &mut Vec<u8>,
    ) -> bool {
        let Some(result) = self.cache.read(pages.target(slot)) else {
            self.counts.blocking += 1;
            self.page_error = pages.read(slot, into).err();
            return self.page_error.is_none();
        };
        into.clear();
        let read = result.map(|page| into.extend_from_slice(&page.bytes));
        read.map_err(|failure| pages.on_read_failed(failure))
            .is_ok()
    }

    pub(crate) fn free_page<D: Disk>(&mut self, pages: &mut PageFile<D>, slot: PageSlot) {
        self.cache.remove(pages.target(slot));
        pages.free(slot);
    }

    /// See [`crate::Store::take_fetch`].
    pub(crate) fn take_job<D: Disk>(
        &mut self,
        now: Millis,
        log: &mut Log<D>,
        pages: &PageFile<D>,
        reads_max: usize,
    ) -> Option<FetchJob<D>> {
        let cache_bytes = self.cache.bytes().max(self.requests.schedule.cache_bytes());
        let has_room = cache_bytes <= self.cache.bytes_max;
        let Some((ticket, selection)) = self.requests.select(&self.claims, reads_max, has_room)
        else {
            return self.take_read_ahead(log, pages);
        };
        let mut contents = Vec::with_capacity(selection.targets.len());
        let mut versions = Vec::new();
        for target in selection.targets {
            match target {
                Target::Content { at, len } => contents.push((at, len)),
                Target::Page(version) => versions.push(version),
            }
        }
        let is_slow = reads_max < SLOW_READS_PER_JOB && !contents.is_empty();
        if is_slow || ticket.account == Account::Contents {
            self.hints_wanted_until = Some(now.after_ms(HINTS_WANTED_MS));
        }
        Some(self.start(FetchJob {
            ticket,
            reads: selection.reads,
            log: (!contents.is_empty()).then(|| log.plan_reads(contents)),
            pages: versions,
            page_reader: pages.reader(),
        }))
    }

    fn take_read_ahead<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        pages: &PageFile<D>,
    ) -> Option<FetchJob<D>> {
        let account = Account::ReadAhead;
        if !self.requests.schedule.may_start(account) {
            return None;
        }
        let job = log.plan_read_ahead()?;
        let bytes = job.bytes();
        Some(self.start(FetchJob {
            ticket: Ticket { account, bytes },
            reads: 1,
            log: Some(job),
            pages: Vec::new(),
            page_reader: pages.reader(),
        }))
    }

    fn start<D: Disk>(&mut self, job: FetchJob<D>) -> FetchJob<D> {
        self.requests.schedule.on_started(job.ticket);
        self.counts.background += job.reads as u64;
        job
    }

    pub(crate) fn on_outcome<D: Disk>(
        &mut self,
        now: Millis,
        log: &mut Log<D>,
        outcome: FetchOutcome,
    ) -> Woken {
        self.requests.schedule.on_finished(outcome.ticket);
        let mut woken = Woken::default();
        for (version, result) in outcome.pages {
            self.on_result(now, Target::Page(version), result, &mut woken);
        }
        let reads = outcome.log.map(|it| log.complete_reads(it));
        for read in reads.unwrap_or_default() {
            let (at, len) = (read.at, read.len);
            let mut result = read.result.map(LogChunk::from).map_err(ReadFailure::from);
            if len >= DeliveryItem::SHARED_BYTES_MIN {
                result = result.map(|chunk| self.shared_bodies.share(chunk, at, len));
                log.trim_read_cache();
            }
            self.on_result(now, Target::Content { at, len }, result, &mut woken);
        }
        woken
    }

    fn on_result(&mut self, now: Millis, target: Target, result: Fetched, woken: &mut Woken) {
        let waiters = self.requests.finish(target);
        if waiters.has_engine || waiters.is_hinted && result.is_ok() {
            self.cache.insert(now, target, result.clone());
        }
        if waiters.has_engine {
            self.cache.reserve(target);
            woken.has_engine = true;
        }
        if let (Target::Content { at, len }, Some(last)) = (target, waiters.claim) {
            for id in waiters.other_claims {
                woken
                    .claimants
                    .extend(self.claims.add(id, at, len, result.clone()));
            }
            woken
                .claimants
                .extend(self.claims.add(last, at, len, result));
        }
    }

    /// Evicts results. Call it only after the engine or the follower had a pass to read them.
    pub(crate) fn evict(&mut self, now: Millis) {
        self.cache.evict(now);
        self.hints_wanted_until.take_if(|until| *until <= now);
    }

    pub(crate) fn next_eviction(&self) -> Option<Millis> {
        self.cache.next_eviction()
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.requests.schedule.is_running()
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.cache.bytes() + self.claims.bytes()
    }
}

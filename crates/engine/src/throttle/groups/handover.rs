//! Hands a throttle to the only group that declares it, and recalls it when that changes.
//!
//! The meta group logs the owner before it sends the history, and grants nothing until the history
//! is back. The owner's right is not logged: each of its leaders asks for it again.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::throttle::{
    GrantRequest, HistoryChunk, HistoryCursor, TenantCost, ThrottleId,
};
use tanda_model::{GroupId, Millis};

use super::grantor::Granting;
use super::history_transfer::HistoryTransfer;
use crate::throttle::entry::Ownership;

/// An owner keeps a throttle that no group declares for this long, since consumers reconnect.
const UNDECLARED_MS: u64 = 10_000;
/// The pause while the owner has an unsent delivery.
const POLL_MS: u64 = 20;
const FAILED_MS: u64 = 250;
/// The histories that one request may read.
const READS_MAX: usize = 8;
const RECALLS_PER_PASS: usize = 64;

/// The throttles that the meta group takes back.
#[derive(Debug, Default)]
pub(super) struct Recalls {
    /// When to begin or continue the recall of a throttle.
    timers: BTreeSet<(Millis, u32)>,
    /// The next chunk of each recall; `None` while a call is in flight.
    cursors: BTreeMap<u32, Option<HistoryCursor>>,
}

impl Recalls {
    pub(super) fn next_time(&self) -> Option<Millis> {
        self.timers.first().map(|(at, _)| *at)
    }
}

/// Asks an owner for a chunk of a throttle's history.
pub(crate) struct Recall {
    pub(crate) throttle: u32,
    pub(crate) id: ThrottleId,
    pub(crate) owner: GroupId,
    pub(crate) from: HistoryCursor,
}

/// The meta group's side.
pub(crate) struct Delegator<'a>(pub(crate) Granting<'a>);

impl Delegator<'_> {
    /// Answers with the throttles that the group may own, and with tokens of the others.
    pub(crate) fn on_request(
        &mut self,
        mut request: GrantRequest,
        costs: &[TenantCost],
    ) -> ReturnKind {
        let is_unknown = self.0.take_reports(&mut request);
        let chunks = self.delegate(&request);
        ReturnKind::Delegated(self.0.grant_all(&request, costs), is_unknown, chunks)
    }

    fn delegate(&mut self, request: &GrantRequest) -> Vec<(ThrottleId, HistoryChunk)> {
        let group = request.tokens.group;
        let asks = request.tokens.asks.iter();
        let asked: BTreeSet<_> = asks.filter_map(|it| self.0.declared(it)).collect();
        let mut chunks = Vec::new();
        let mut reads = 0;
        for throttle in asked {
            let Some(it) = self.0.throttles.at(throttle).filter(|it| {
                it.is_only_for(group)
                    && it.owner().is_none_or(|owner| owner == group)
                    && !self.0.grantor.recalls.cursors.contains_key(&throttle)
                    && (it.buckets == 0 || reads < READS_MAX)
            }) else {
                continue;
            };
            reads += usize::from(it.buckets > 0);
            let id = it.id();
            if it.owner().is_none() {
                self.set_owner(throttle, group);
            }
            let cursor = request.cursors.iter().find(|it| it.0 == id);
            let from = cursor.map(|it| it.1).unwrap_or_default();
            chunks.push((id, read(&mut self.0, throttle, from)));
        }
        chunks
    }

    pub(crate) fn due_recalls(&mut self) -> Vec<Recall> {
        let mut due = Vec::new();
        let recalls = &mut self.0.grantor.recalls;
        while let Some(throttle) = self.0.throttles.redeclared.pop_first() {
            if let Some(it) = self.0.throttles.at(throttle)
                && it.owner().is_some_and(|owner| !it.is_only_for(owner))
            {
                let is_needed = it.is_declared() || !it.overlapping.is_empty();
                let at = self
                    .0
                    .log
                    .now
                    .after_ms(if is_needed { 0 } else { UNDECLARED_MS });
                recalls.timers.insert((at, throttle));
            }
        }
        for _ in 0..RECALLS_PER_PASS {
            if recalls.next_time().is_none_or(|at| self.0.log.now < at) {
                break;
            }
            if let Some((_, throttle)) = recalls.timers.pop_first()
                && let Some(it) = self.0.throttles.at(throttle)
                && let Some(owner) = it.owner()
                && (recalls.cursors.contains_key(&throttle) || !it.is_only_for(owner))
            {
                let from = match recalls.cursors.insert(throttle, None) {
                    None => HistoryCursor::default(),
                    Some(Some(from)) => from,
                    Some(None) => continue,
                };
                let id = it.id();
                due.push(Recall {
                    throttle,
                    id,
                    owner,
                    from,
                });
            }
        }
        due
    }

    pub(crate) fn on_recalled(
        &mut self,
        throttle: u32,
        from: HistoryCursor,
        result: Option<ReturnKind>,
    ) {
        let (next, pause_ms) = match result {
            Some(ReturnKind::Recalled(chunk)) if store(&mut self.0, &chunk) => (
                chunk.next,
                if chunk.next == Some(from) { POLL_MS } else { 0 },
            ),
            _ => (Some(from), FAILED_MS),
        };
        let recalls = &mut self.0.grantor.recalls;
        if next.is_some() {
            recalls.cursors.insert(throttle, next);
            recalls
                .timers
                .insert((self.0.log.now.after_ms(pause_ms), throttle));
        } else {
            recalls.cursors.remove(&throttle);
            self.set_owner(throttle, GroupId::META);
        }
    }

    fn set_owner(&mut self, throttle: u32, owner: GroupId) {
        self.0
            .throttles
            .write_owner(&mut self.0.log, throttle, owner);
        self.0
            .throttles
            .set_ownership(throttle, Ownership::of(owner));
    }
}

/// A data group's side.
pub(crate) struct Owner<'a>(pub(crate) Granting<'a>);

impl Owner<'_> {
    /// Takes the answer to a request for tokens.
    pub(crate) fn on_granted(&mut self, result: Option<ReturnKind>) {
        let answer = match result {
            Some(ReturnKind::Delegated(grants, is_unknown, chunks)) => {
                for (id, chunk) in &chunks {
                    self.on_chunk(id, chunk);
                }
                Some((grants, is_unknown))
            }
            _ => None,
        };
        self.0.throttles.on_granted(self.0.log.now, answer);
    }

    fn on_chunk(&mut self, id: &ThrottleId, chunk: &HistoryChunk) {
        let throttles = &self.0.throttles;
        if let Some(throttle) = throttles.find(&id.name, &id.key)
            && throttles
                .at(throttle)
                .is_some_and(|it| it.owned_since().is_none())
            && throttles
                .tokens
                .as_ref()
                .is_some_and(|it| !it.was_recalled(throttle))
            && store(&mut self.0, chunk)
        {
            let ownership = match chunk.next {
                Some(next) => Ownership::Receiving(next),
                None => Ownership::Owned {
                    since: self.0.log.now,
                },
            };
            self.0.throttles.set_ownership(throttle, ownership);
        }
    }

    pub(crate) fn on_recall(&mut self, id: &ThrottleId, from: HistoryCursor) -> ReturnKind {
        let Some(throttle) = self.0.throttles.find(&id.name, &id.key) else {
            return ReturnKind::Recalled(HistoryChunk::default());
        };
        if let Some(tokens) = &mut self.0.throttles.tokens {
            tokens.on_recalled(throttle);
        }
        self.0.throttles.set_ownership(throttle, Ownership::Meta);
        ReturnKind::Recalled(read(&mut self.0, throttle, from))
    }
}

fn read(parts: &mut Granting<'_>, throttle: u32, from: HistoryCursor) -> HistoryChunk {
    HistoryTransfer::new(parts.throttles, parts.log.now).read(throttle, parts.epoch, from)
}

/// Returns false for a malformed chunk, which is then requested again.
fn store(parts: &mut Granting<'_>, chunk: &HistoryChunk) -> bool {
    let mut transfer = HistoryTransfer::new(parts.throttles, parts.log.now);
    transfer.store(&mut parts.log, chunk).is_ok()
}

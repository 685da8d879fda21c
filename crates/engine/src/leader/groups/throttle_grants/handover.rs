//! Hands a throttle to the only group that declares it, and recalls it when that changes.
//!
//! The meta group logs the owner before it sends the history, and grants nothing until the history
//! is back. The owner's right is not logged: each of its leaders asks for it again.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::call::{Order, ReturnKind};
use tanda_model::cluster::throttle::{GrantRequest, HistoryChunk, HistoryCursor, ThrottleId};
use tanda_model::{GroupId, Millis};

use super::Granting;
use crate::leader::context::Cx;
use crate::leader::groups::calls::CallPurpose;
use crate::throttle::entry::Ownership;
use crate::throttle::transfer::HistoryTransfer;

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

/// The meta group's side.
pub(crate) struct Delegator<'a>(pub(crate) Granting<'a>);

impl Delegator<'_> {
    /// Answers with the throttles that the group may own, and with tokens of the others.
    pub(crate) fn on_request(&mut self, cx: &mut Cx<'_>, mut request: GrantRequest) -> ReturnKind {
        let is_unknown = self.0.take_reports(cx, &mut request);
        let chunks = self.delegate(cx, &request);
        ReturnKind::Delegated(self.0.grant_all(cx, &request), is_unknown, chunks)
    }

    fn delegate(
        &mut self,
        cx: &mut Cx<'_>,
        request: &GrantRequest,
    ) -> Vec<(ThrottleId, HistoryChunk)> {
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
                self.set_owner(cx, throttle, group);
            }
            let cursor = request.cursors.iter().find(|it| it.0 == id);
            let from = cursor.map(|it| it.1).unwrap_or_default();
            chunks.push((id, read(&mut self.0, cx.now, throttle, from)));
        }
        chunks
    }

    pub(crate) fn run_recalls(&mut self, cx: &mut Cx<'_>) {
        let recalls = &mut self.0.grantor.recalls;
        while let Some(throttle) = self.0.throttles.redeclared.pop_first() {
            if let Some(it) = self.0.throttles.at(throttle)
                && it.owner().is_some_and(|owner| !it.is_only_for(owner))
            {
                let is_needed = it.is_declared() || !it.overlapping.is_empty();
                let at = cx.now.after_ms(if is_needed { 0 } else { UNDECLARED_MS });
                recalls.timers.insert((at, throttle));
            }
        }
        for _ in 0..RECALLS_PER_PASS {
            if recalls.next_time().is_none_or(|at| cx.now < at) {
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
                let order = Order::RecallThrottle(it.id(), from);
                let purpose = CallPurpose::Recall(throttle, from);
                self.0.calls.order(cx, owner, order, purpose);
            }
        }
    }

    pub(crate) fn on_recalled(
        &mut self,
        cx: &mut Cx<'_>,
        throttle: u32,
        from: HistoryCursor,
        result: Option<ReturnKind>,
    ) {
        let (next, pause_ms) = match result {
            Some(ReturnKind::Recalled(chunk)) if store(&mut self.0, cx, &chunk) => (
                chunk.next,
                if chunk.next == Some(from) { POLL_MS } else { 0 },
            ),
            _ => (Some(from), FAILED_MS),
        };
        let recalls = &mut self.0.grantor.recalls;
        if next.is_some() {
            recalls.cursors.insert(throttle, next);
            recalls.timers.insert((cx.now.after_ms(pause_ms), throttle));
        } else {
            recalls.cursors.remove(&throttle);
            self.set_owner(cx, throttle, GroupId::META);
        }
    }

    fn set_owner(&mut self, cx: &mut Cx<'_>, throttle: u32, owner: GroupId) {
        let log = &mut cx.writer(self.0.store.record_mut());
        self.0.throttles.write_owner(log, throttle, owner);
        self.0
            .throttles
            .set_ownership(throttle, Ownership::of(owner));
    }
}

/// A data group's side.
pub(crate) struct Owner<'a>(pub(crate) Granting<'a>);

impl Owner<'_> {
    /// Takes the answer to a request for tokens.
    pub(crate) fn on_granted(&mut self, cx: &mut Cx<'_>, result: Option<ReturnKind>) {
        let answer = match result {
            Some(ReturnKind::Delegated(grants, is_unknown, chunks)) => {
                for (id, chunk) in &chunks {
                    self.on_chunk(cx, id, chunk);
                }
                Some((grants, is_unknown))
            }
            _ => None,
        };
        self.0.throttles.on_granted(cx.now, answer);
        self.0.store.agenda_mut().gets.on_tokens();
    }

    fn on_chunk(&mut self, cx: &mut Cx<'_>, id: &ThrottleId, chunk: &HistoryChunk) {
        let throttles = &self.0.throttles;
        if let Some(throttle) = throttles.find(&id.name, &id.key)
            && throttles
                .at(throttle)
                .is_some_and(|it| it.owned_since().is_none())
            && throttles
                .tokens
                .as_ref()
                .is_some_and(|it| !it.was_recalled(throttle))
            && store(&mut self.0, cx, chunk)
        {
            let ownership = match chunk.next {
                Some(next) => Ownership::Receiving(next),
                None => Ownership::Owned { since: cx.now },
            };
            self.0.throttles.set_ownership(throttle, ownership);
        }
    }

    pub(crate) fn on_recall(
        &mut self,
        now: Millis,
        id: &ThrottleId,
        from: HistoryCursor,
    ) -> ReturnKind {
        let Some(throttle) = self.0.throttles.find(&id.name, &id.key) else {
            return ReturnKind::Recalled(HistoryChunk::default());
        };
        if let Some(tokens) = &mut self.0.throttles.tokens {
            tokens.on_recalled(throttle);
        }
        self.0.throttles.set_ownership(throttle, Ownership::Meta);
        ReturnKind::Recalled(read(&mut self.0, now, throttle, from))
    }
}

fn read(parts: &mut Granting<'_>, now: Millis, throttle: u32, from: HistoryCursor) -> HistoryChunk {
    let throttles = &mut *parts.throttles;
    HistoryTransfer { throttles, now }.read(throttle, parts.calls.epoch, from)
}

/// Returns false for a malformed chunk, which is then requested again.
fn store(parts: &mut Granting<'_>, cx: &mut Cx<'_>, chunk: &HistoryChunk) -> bool {
    let mut transfer = HistoryTransfer {
        throttles: parts.throttles,
        now: cx.now,
    };
    transfer
        .store(&mut cx.writer(parts.store.record_mut()), chunk)
        .is_ok()
}

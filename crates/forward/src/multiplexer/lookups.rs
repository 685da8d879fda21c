//! A connection's questions to the meta leader, about the queues that the replica cannot place.

use std::collections::BTreeMap;

use tanda_model::{GroupId, GroupRequest, Located, Millis, QueueKey};

use super::forwarders::{Cx, Requester};
use super::operation::Operation;
use super::places::{FoundQueue, Places};

/// The most keys in one lookup.
pub(super) const KEYS_MAX: usize = 4096;
/// The delay before a failed lookup is retried.
const RETRY_MS: u64 = 100;
/// How long an operation waits for its queue while a group has no leader.
const OUTAGE_MS: u64 = 5_000;
/// How long the first waiting operation repeats its lookup while all groups have leaders. The last
/// lookup may take 5 seconds more.
const STALL_MS: u64 = 55_000;

/// The operations that a lookup serves. The meta leader answers only once none of a lookup's queues
/// is moving, so the operation whose turn it is has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    First,
    Later,
}

#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// The sequence number and the keys of each unanswered lookup.
    pending: BTreeMap<Scope, (u64, Vec<QueueKey>)>,
    /// The answers, each with the sequence number of its lookup.
    answers: BTreeMap<QueueKey, (u64, FoundQueue)>,
    /// When the connection last found that waiting does not help.
    gave_up_at: Millis,
}

impl Lookups {
    pub(super) fn is_pending(&self, scope: Scope) -> bool {
        self.pending.contains_key(&scope)
    }

    /// The answer of a lookup that was sent after the sequence number `since`. An earlier one may
    /// lack a queue that has been declared in between.
    pub(super) fn answer(&self, key: &QueueKey, since: u64) -> Option<FoundQueue> {
        let (asked_at, found) = self.answers.get(key)?;
        (*asked_at > since).then_some(*found)
    }

    /// Whether the operation must fail if it needs a lookup.
    pub(super) fn is_overdue(&self, operation: &Operation) -> bool {
        operation.accepted_at.after_ms(OUTAGE_MS) <= self.gave_up_at
    }

    /// Call whenever the first waiting operation needs a lookup.
    pub(super) fn on_stalled(&mut self, now: Millis, operation: &mut Operation) {
        if operation.stalled_at.get_or_insert(now).after_ms(STALL_MS) <= now {
            self.gave_up_at = now;
        }
    }

    pub(super) fn ask(
        &mut self,
        cx: &mut Cx<'_>,
        (scope, sequence): (Scope, u64),
        mut keys: Vec<QueueKey>,
        places: &mut Places,
    ) {
        keys.sort_unstable();
        keys.dedup();
        keys.truncate(KEYS_MAX);
        if keys.is_empty() {
            return;
        }
        let with_suspects = keys.iter().map(|key| (key.clone(), places.suspect(key)));
        let request = GroupRequest::Locate(with_suspects.collect());
        self.pending.insert(scope, (sequence, keys));
        let requester = Requester::Lookup(cx.conn, scope);
        cx.forwarders.ask(cx.now, GroupId::META, request, requester);
    }

    pub(super) fn on_located(&mut self, scope: Scope, located: Located, places: &mut Places) {
        let Some((asked_at, keys)) = self.pending.remove(&scope) else {
            return;
        };
        for (key, place) in keys.into_iter().zip(located.places) {
            let answer = (asked_at, place.as_ref().map(|it| (it.id, it.group)));
            let known = self.answers.entry(key).or_insert(answer);
            *known = answer.max(*known);
            if let Some(place) = place {
                places.on_located(place, located.as_of, asked_at);
            }
        }
    }

    /// The meta group has no leader, or a queue is still being created or moved.
    pub(super) fn on_failed(&mut self, cx: &mut Cx<'_>, scope: Scope) {
        self.pending.remove(&scope);
        if scope == Scope::First {
            cx.retries.insert((cx.now.after_ms(RETRY_MS), cx.conn));
            if cx.forwarders.has_outage() {
                self.gave_up_at = cx.now;
            }
        }
    }

    /// Discards the answers. Call it when no operation waits.
    pub(super) fn expire(&mut self, places: &mut Places) {
        while let Some((key, (_, found))) = self.answers.pop_first() {
            places.on_expired(&key, found);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.answers.len()
    }
}

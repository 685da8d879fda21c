//! The meta leader's side of [`crate::leases::routes`]: notifies the nodes of changed routes, and
//! holds the reply to a change until no node can use the old routes.

use std::collections::{BTreeMap, VecDeque};

use tanda_consensus::ReadId;
use tanda_model::manage::{self, policy};
use tanda_model::{AdminReply, ConnId, Event, GroupReply, Millis, NodeId, WatchEvent};
use tanda_node::{Entries, Node};
use tanda_wal::Disk;

use crate::leases::routes::{ROUTE_LEASE_MS, RouteNotice, RouteRevision};
use crate::network::packet::{Body, Outbox};
use crate::network::peers::Peers;

/// The least time before an unacknowledged notice is repeated.
const RESEND_MS: u64 = 50;

#[derive(Debug, Default)]
pub(crate) struct RouteNotifier {
    /// The term of its revision is 0 until the first [`Self::follow`].
    notice: RouteNotice,
    /// When this leader sent its first notice, and its latest.
    since: Millis,
    changed_at: Millis,
    resend_at: Millis,
    held: VecDeque<HeldEvent>,
    /// The number of held events of each sequence, which its later events must follow.
    sequences: BTreeMap<Sequence, usize>,
}

/// Events that keep their order: a connection's replies to admin requests, or one of its watches.
type Sequence = (ConnId, Option<u32>);

#[derive(Debug)]
struct HeldEvent {
    revision: RouteRevision,
    changed_at: Millis,
    sequence: Sequence,
    event: Event,
}

impl RouteNotifier {
    pub(crate) const fn notice(&self) -> &RouteNotice {
        &self.notice
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.held.is_empty()
    }

    /// Sends a notice if the engine's routes have changed. It travels while the change is being
    /// replicated, so the reply seldom waits for it.
    pub(crate) fn follow<D: Disk>(
        &mut self,
        now: Millis,
        term: u32,
        node: &Node<D>,
        peers: &Peers,
        out: &mut Outbox,
    ) {
        let state = node.engine().route_state();
        let revision = RouteRevision {
            term,
            number: state.revision(),
        };
        if revision != self.notice.revision {
            if self.notice.revision.term == 0 {
                self.since = now;
            }
            let index = node.store().entries().map_or(0, Entries::last);
            self.notice = RouteNotice {
                revision,
                index,
                of_leader: state.leader_routes(),
            };
            self.changed_at = now;
        } else if self.is_idle() || now < self.resend_at {
            return;
        }
        self.resend_at = now.after_ms(RESEND_MS);
        for id in peers
            .ids()
            .filter(|id| peers.get(*id).is_some_and(|it| it.routes < revision))
        {
            peers.send(out, id, Body::Routes(None, self.notice.clone()));
        }
    }

    pub(crate) fn on_lease_request(
        &self,
        from: NodeId,
        id: ReadId,
        peers: &Peers,
        out: &mut Outbox,
    ) {
        if self.notice.revision.term > 0 {
            peers.send(out, from, Body::Routes(Some(id), self.notice.clone()));
        }
    }

    /// Takes the events that must wait out of `events`, and puts those that have waited enough at
    /// its front. Call [`Self::follow`] first.
    pub(crate) fn hold(&mut self, now: Millis, events: &mut Vec<(ConnId, Event)>, peers: &Peers) {
        let has_spread = |revision, changed_at| {
            peers.all_know(now, self.since..changed_at, ROUTE_LEASE_MS, |it| {
                it.routes >= revision
            })
        };
        let mut ready = Vec::new();
        while let Some(it) = self
            .held
            .pop_front_if(|it| has_spread(it.revision, it.changed_at))
        {
            if let Some(count) = self
                .sequences
                .remove(&it.sequence)
                .filter(|count| *count > 1)
            {
                self.sequences.insert(it.sequence, count - 1);
            }
            ready.push((it.sequence.0, it.event));
        }
        let (revision, changed_at) = (self.notice.revision, self.changed_at);
        if self.held.is_empty() && has_spread(revision, changed_at) {
            events.splice(..0, ready);
            return;
        }
        for (conn, event) in core::mem::replace(events, ready) {
            let waits = |it: &Sequence| self.sequences.contains_key(it) || confirms_change(&event);
            let Some(sequence) = sequence_of(conn, &event).filter(waits) else {
                events.push((conn, event));
                continue;
            };
            *self.sequences.entry(sequence).or_default() += 1;
            self.held.push_back(HeldEvent {
                revision,
                changed_at,
                sequence,
                event,
            });
        }
    }
}

const fn sequence_of(conn: ConnId, event: &Event) -> Option<Sequence> {
    match event {
        Event::Watch(token, _) => Some((conn, Some(*token))),
        Event::Admin { .. } | Event::Unavailable { .. } | Event::StorageFailed { .. } => {
            Some((conn, None))
        }
        Event::Queue(..) | Event::Kv { .. } | Event::Blocked(_) => None,
    }
}

/// A repeated change counts too: its first reply may have been lost.
fn confirms_change(event: &Event) -> bool {
    use AdminReply::{
        Bound, Deleted, ExchangeDeclared, ExchangeDeleted, QueueRemoved, Unbound, VhostDeleted,
    };
    use policy::Reply::{ClearPolicy, SetPolicies, SetPolicy};
    let Event::Admin { reply, .. } = event else {
        return matches!(event, Event::Watch(_, WatchEvent::Started(_)));
    };
    if let AdminReply::Group(it) = &**reply {
        return **it == GroupReply::RoutesCurrent;
    }
    if let AdminReply::Manage(it) = &**reply {
        return matches!(
            **it,
            manage::Reply::Policy(SetPolicy(_) | SetPolicies(_) | ClearPolicy(_))
        );
    }
    matches!(
        **reply,
        Bound(_)
            | Unbound(_)
            | ExchangeDeclared(_)
            | ExchangeDeleted(_)
            | Deleted(_)
            | QueueRemoved(_)
            | VhostDeleted(_)
    )
}

//! Defers requests that are too expensive to handle in arrival order.
//!
//! A large batch, or one whose routing costs more than its size suggests, is deferred together with
//! all later requests of its connection, which preserves their order. Each shard round gives one
//! virtual host a turn of [`TURN_STEPS`], shared among its deferred connections. A virtual host
//! that overruns its turn, with a message or transaction that cannot be split, skips turns until
//! the debt is paid.
//!
//! A small batch can take much memory if it fans out. The deferred publishes of a connection that
//! the engine has blocked are therefore paused, since the engine would soon have to refuse them.

use std::collections::{BTreeMap, HashMap, VecDeque};

use tanda_model::{ConnId, Event, PublishBatch, PublishItem, QueueRequest, Request, VhostId};

use super::{
    inbox::InboxLimits,
    pieces::{Pieces, Split},
};

/// Routing steps (`Status::routing_steps`) of a turn: a few milliseconds of work.
const TURN_STEPS: usize = 256 << 10;
/// Maximum number of items passed to the node at once.
const PIECE_ITEMS: usize = 4096;
/// The most that a request, and each of its items, may cost without being deferred.
const REQUEST_STEPS_MAX: usize = 1024;
const ITEM_STEPS_MAX: usize = 128;
/// The minimum charge for a deferred request, and for each of its items.
const REQUEST_STEPS_MIN: usize = 256;
const ITEM_STEPS_MIN: usize = TURN_STEPS / PIECE_ITEMS;

/// The part of the node's interface that this module uses.
pub(super) trait Handler {
    /// See [`tanda_engine::Engine::items_within`].
    fn items_within(&mut self, batch: &PublishBatch, items: &[PublishItem], steps: usize) -> usize;
    /// See `Status::routing_steps`.
    fn routing_steps(&self) -> u64;
    fn handle(&mut self, request: Request);
    /// See `Status::is_blocked`.
    fn is_blocked(&self, conn: ConnId) -> bool;
    /// Whether the turn has run out of time, regardless of its steps.
    fn is_late(&self) -> bool;
    /// Begins the time of a turn.
    fn restart_clock(&mut self) {}
}

#[derive(Debug, Default)]
pub(super) struct Deferred {
    conns: HashMap<ConnId, Backlog>,
    /// In the order of their turns.
    tenants: VecDeque<Tenant>,
    pieces: Pieces,
    /// Blocked connections that get no turn.
    paused: BTreeMap<ConnId, (VhostId, Size)>,
    /// The most that paused connections may hold of the inbox, in total.
    paused_max: Size,
}

/// The size of some requests.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) requests: usize,
    pub(super) bytes: usize,
}

/// The deferred requests of a connection; never empty.
#[derive(Debug, Default)]
struct Backlog {
    /// A partly handled batch, which precedes `requests`.
    split: Option<Split>,
    requests: VecDeque<Request>,
}

/// A virtual host with deferred connections, or with a debt.
#[derive(Debug)]
struct Tenant {
    vhost: VhostId,
    conns: VecDeque<ConnId>,
    /// Steps used beyond its turns.
    debt: usize,
}

impl Deferred {
    pub(super) fn new(paused_max: Size) -> Self {
        Self {
            paused_max,
            ..Self::default()
        }
    }

    /// Whether no connection waits for a turn.
    pub(super) fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    /// The unsplit deferred requests, which count against the inbox limits.
    pub(super) fn requests(&self) -> impl Iterator<Item = &Request> {
        self.conns.values().flat_map(|backlog| &backlog.requests)
    }

    /// The size in bytes of each partly handled batch.
    pub(super) fn split_bytes(&self) -> impl Iterator<Item = usize> {
        let splits = self.conns.values().filter_map(|it| it.split.as_ref());
        splits.map(Split::weight_bytes)
    }

    /// The virtual hosts with deferred requests.
    pub(super) fn vhosts(&self) -> impl Iterator<Item = VhostId> {
        self.tenants.iter().map(|tenant| tenant.vhost)
    }

    /// The virtual hosts that have more deferred than an inbox would admit.
    pub(super) fn overloaded(&self, limits: InboxLimits) -> Vec<VhostId> {
        let is_overloaded = |tenant: &&Tenant| {
            let backlogs = tenant.conns.iter().filter_map(|conn| self.conns.get(conn));
            let requests = backlogs.flat_map(|it| &it.requests);
            requests.clone().count() >= limits.requests_max
                || requests.map(Request::weight_bytes).sum::<usize>() >= limits.bytes_max
        };
        let overloaded = self.tenants.iter().filter(is_overloaded);
        overloaded.map(|tenant| tenant.vhost).collect()
    }

    pub(super) fn handle_or_defer(&mut self, request: Request, node: &mut impl Handler) {
        let Some(conn) = request.conn() else {
            return node.handle(request);
        };
        if let Some(backlog) = self.conns.get_mut(&conn) {
            backlog.requests.push_back(request);
            // Its next turn decides whether it can stay paused with this request.
            if let Some((vhost, _)) = self.paused.remove(&conn) {
                self.schedule(vhost, conn);
            }
            return;
        }
        let Some(vhost) = vhost_of(&request).filter(|_| !is_cheap(&request, node)) else {
            return node.handle(request);
        };
        let backlog = self.conns.entry(conn).or_default();
        backlog.requests.push_back(request);
        self.schedule(vhost, conn);
    }

    /// Schedules the paused connections that are no longer blocked.
    pub(super) fn resume(&mut self, is_blocked: impl Fn(ConnId) -> bool) {
        let resumed = self.paused.extract_if(.., |conn, _| !is_blocked(*conn));
        for (conn, (vhost, _)) in resumed.collect::<Vec<_>>() {
            self.schedule(vhost, conn);
        }
    }

    fn schedule(&mut self, vhost: VhostId, conn: ConnId) {
        match self.tenants.iter_mut().find(|it| it.vhost == vhost) {
            Some(tenant) => tenant.conns.push_back(conn),
            None => self.tenants.push_back(Tenant {
                vhost,
                conns: [conn].into(),
                debt: 0,
            }),
        }
    }

    /// Gives the next virtual host its turn.
    pub(super) fn run_turn(&mut self, node: &mut impl Handler) {
        let Some(mut tenant) = self.tenants.pop_front() else {
            return;
        };
        while tenant.debt < TURN_STEPS
            && let Some(conn) = tenant.conns.pop_front()
        {
            if node.is_blocked(conn) && self.pause(tenant.vhost, conn) {
                continue;
            }
            tenant.debt += self.handle_next(conn, node);
            if self.conns.contains_key(&conn) {
                tenant.conns.push_back(conn);
            }
            if node.is_late() {
                break;
            }
        }
        tenant.debt = tenant.debt.saturating_sub(TURN_STEPS);
        if tenant.debt > 0 || !tenant.conns.is_empty() {
            self.tenants.push_back(tenant);
        }
    }

    /// See [`Pieces::join`].
    pub(super) fn join(&mut self, released: &mut Vec<(ConnId, Event)>) {
        self.pieces.join(released);
    }

    /// Pauses a connection if its backlog has only publishes and fits. Any other request, such as
    /// an acknowledgement or a disconnect, must not wait for memory.
    fn pause(&mut self, vhost: VhostId, conn: ConnId) -> bool {
        let Some(own) = self.conns.get(&conn).and_then(Backlog::size_of_publishes) else {
            return false;
        };
        let all = || self.paused.values().map(|(_, size)| size).chain([&own]);
        let fits = all().map(|it| it.requests).sum::<usize>() <= self.paused_max.requests
            && all().map(|it| it.bytes).sum::<usize>() <= self.paused_max.bytes;
        if fits {
            self.paused.insert(conn, (vhost, own));
        }
        fits
    }

    /// Handles a connection's next request or piece, and returns its cost in steps.
    fn handle_next(&mut self, conn: ConnId, node: &mut impl Handler) -> usize {
        let Some(backlog) = self.conns.get_mut(&conn) else {
            return 0;
        };
        let before = node.routing_steps();
        let next = backlog.next(&mut self.pieces, node);
        if backlog.split.is_none() && backlog.requests.is_empty() {
            self.conns.remove(&conn);
        }
        let Some(request) = next else {
            return 0;
        };
        let steps_min = REQUEST_STEPS_MIN + ITEM_STEPS_MIN * item_count(&request);
        node.handle(request);
        let steps = usize::try_from(node.routing_steps() - before);
        steps.unwrap_or(TURN_STEPS).max(steps_min)
    }
}

impl Backlog {
    /// `None` if the backlog has a request that is not a publish.
    fn size_of_publishes(&self) -> Option<Size> {
        let mut size = Size::default();
        if let Some(split) = &self.split {
            split.messages()?;
            (size.requests, size.bytes) = (1, split.weight_bytes());
        }
        for request in &self.requests {
            let Request::Queue(_, QueueRequest::Publish(_)) = request else {
                return None;
            };
            size.requests += 1;
            size.bytes += request.weight_bytes();
        }
        Some(size)
    }

    /// The next request, or as much of it as fits in a turn.
    fn next(&mut self, pieces: &mut Pieces, node: &mut impl Handler) -> Option<Request> {
        let (mut split, count) = if let Some(split) = self.split.take() {
            let count = piece_items(split.messages(), node);
            (split, count)
        } else {
            let request = self.requests.pop_front()?;
            let messages = if let Request::Queue(_, QueueRequest::Publish(batch)) = &request {
                Some((batch, batch.items.as_slice()))
            } else {
                None
            };
            let count = piece_items(messages, node);
            if count >= item_count(&request) {
                return Some(request);
            }
            let mut whole = Some(request);
            match pieces.split(&mut whole) {
                Some(split) => (split, count),
                None => return whole,
            }
        };
        let piece = pieces.cut(&mut split, count);
        self.split = (!split.is_empty()).then_some(split);
        Some(piece)
    }
}

/// The virtual host of a request that can be deferred.
pub(super) const fn vhost_of(request: &Request) -> Option<VhostId> {
    if let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    {
        Some(batch.vhost)
    } else if let Request::Queue(_, QueueRequest::Settle(batch)) = request {
        Some(batch.vhost)
    } else {
        None
    }
}

fn item_count(request: &Request) -> usize {
    if let Request::Queue(_, QueueRequest::Publish(batch)) = request {
        batch.items.len()
    } else if let Request::Queue(_, QueueRequest::Settle(batch)) = request {
        batch.items.len()
    } else if let Request::Queue(_, QueueRequest::Transaction(publish, settle)) = request {
        publish.items.len() + settle.items.len()
    } else {
        0
    }
}

fn is_cheap(request: &Request, node: &mut impl Handler) -> bool {
    if item_count(request) > PIECE_ITEMS {
        return false;
    }
    let Request::Queue(_, QueueRequest::Publish(batch) | QueueRequest::Transaction(batch, _)) =
        request
    else {
        return true;
    };
    let items = batch.items.as_slice();
    let steps = (REQUEST_STEPS_MAX + ITEM_STEPS_MAX * items.len()).min(TURN_STEPS);
    node.items_within(batch, items, steps) == items.len()
}

/// The number of items in the next piece; at least one. `messages` is `None` for settlements.
fn piece_items(
    messages: Option<(&PublishBatch, &[PublishItem])>,
    node: &mut impl Handler,
) -> usize {
    let Some((batch, items)) = messages else {
        return PIECE_ITEMS;
    };
    let items = items.get(..PIECE_ITEMS).unwrap_or(items);
    node.items_within(batch, items, TURN_STEPS).max(1)
}

#[cfg(test)]
mod tests;

//! Flow control of one connection across its groups: prefetch pools, the outbound budget and
//! publisher blocking.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{ConnLimits, ConnRequest, Event, GroupId, PoolChange, QueueEvent, Request};

use super::forwarders::Cx;
use super::pools::{Charges, Delivery, Pool};
use crate::event::outbound_bytes;
use crate::undo::undo_request;

#[derive(Debug)]
pub(super) struct ConnectionFlow {
    limits: ConnLimits,
    attached: BTreeSet<GroupId>,
    pools: BTreeMap<u32, Pool>,
    outbound: Charges,
    blocked_by: BTreeSet<GroupId>,
    /// The client has disconnected, so events are undone instead of delivered.
    pub(super) is_closed: bool,
}

impl ConnectionFlow {
    pub(super) fn new(limits: ConnLimits) -> Self {
        Self {
            limits,
            attached: BTreeSet::new(),
            pools: BTreeMap::new(),
            outbound: Charges::default(),
            blocked_by: BTreeSet::new(),
            is_closed: false,
        }
    }

    /// Opens the connection in a group on first use.
    pub(super) fn attach(&mut self, cx: &mut Cx<'_>, group: GroupId) {
        if self.attached.insert(group) {
            tell(cx, group, ConnRequest::Connect(self.limits));
            for (number, pool) in &self.pools {
                tell(cx, group, ConnRequest::Pool(*number, pool.setting()));
            }
        }
    }

    pub(super) fn send(&mut self, cx: &mut Cx<'_>, group: GroupId, request: Request) {
        self.attach(cx, group);
        cx.forwarders.send(cx.now, group, request);
    }

    pub(super) fn tell_all(&self, cx: &mut Cx<'_>, request: &ConnRequest) {
        for group in &self.attached {
            tell(cx, *group, request.clone());
        }
    }

    pub(super) fn on_drained(&mut self, cx: &mut Cx<'_>, bytes: u64) {
        for (group, bytes) in self.outbound.take(bytes) {
            tell(cx, group, ConnRequest::Drained(bytes));
        }
    }

    pub(super) fn on_pool(&mut self, cx: &mut Cx<'_>, number: u32, change: PoolChange) {
        let add = |credit: u64| ConnRequest::Pool(number, PoolChange::Add(credit.cast_signed()));
        match (change, self.pools.remove(&number)) {
            (PoolChange::Set { limit, left }, old) => {
                self.pools.insert(number, Pool::new(limit, left, old));
                self.tell_all(cx, &ConnRequest::Pool(number, change));
            }
            (PoolChange::Unlimited, Some(mut pool)) => {
                pool.take_all(None)
                    .into_iter()
                    .for_each(|it| self.deliver(cx, it));
                self.tell_all(cx, &ConnRequest::Pool(number, change));
            }
            (PoolChange::Add(credit), Some(mut pool)) => {
                let (for_all, by_group) = pool.on_credit(credit);
                if for_all > 0 {
                    self.tell_all(cx, &add(for_all));
                }
                for (group, credit) in by_group {
                    tell(cx, group, add(credit));
                }
                self.pools.insert(number, pool);
            }
            (PoolChange::Unlimited | PoolChange::Add(_), None) => {}
        }
        self.release(cx, number, None);
    }

    /// `pool` holds the subscription's prefetch pool and whether the subscription has ended.
    pub(super) fn on_delivery(&mut self, cx: &mut Cx<'_>, it: Delivery, pool: Option<(u32, bool)>) {
        let Some((number, has_ended)) = pool else {
            return self.deliver(cx, it);
        };
        let ended = has_ended.then_some(it.1);
        match self.pools.get_mut(&number) {
            Some(pool) => pool.hold(it),
            None => self.deliver(cx, it),
        }
        self.release(cx, number, ended);
    }

    /// Delivers what fits in the pool's limit. Deliveries for the subscription `ended` are released
    /// regardless of the limit.
    pub(super) fn release(&mut self, cx: &mut Cx<'_>, number: u32, ended: Option<u32>) {
        let pool = self.pools.get_mut(&number).filter(|_| ended.is_some());
        for it in pool.map(|it| it.take_all(ended)).unwrap_or_default() {
            self.deliver(cx, it);
        }
        while let Some(it) = self.pools.get_mut(&number).and_then(Pool::take_next) {
            self.deliver(cx, it);
        }
    }

    fn deliver(&mut self, cx: &mut Cx<'_>, (group, token, batch): Delivery) {
        self.emit(cx, group, Event::Queue(token, QueueEvent::Delivery(batch)));
    }

    /// Passes a group's event to the client.
    pub(super) fn emit(&mut self, cx: &mut Cx<'_>, group: GroupId, event: Event) {
        if self.is_closed {
            if let Some(request) = undo_request(cx.conn, &event) {
                cx.forwarders.send(cx.now, group, request);
            }
            return;
        }
        if let Some(bytes) = outbound_bytes(&event) {
            self.outbound.add(group, bytes);
        } else if let Event::Blocked(reason) = &event {
            match reason {
                Some(_) => self.blocked_by.insert(group),
                None => self.blocked_by.remove(&group),
            };
            if reason.is_none() && !self.blocked_by.is_empty() {
                return;
            }
        }
        cx.events.push((cx.conn, event));
    }

    /// Undoes the deliveries that the pools still hold, and closes the connection in every group.
    pub(super) fn disconnect(&mut self, cx: &mut Cx<'_>) {
        for mut pool in core::mem::take(&mut self.pools).into_values() {
            pool.take_all(None)
                .into_iter()
                .for_each(|it| self.deliver(cx, it));
        }
        self.tell_all(cx, &ConnRequest::Disconnect);
    }
}

fn tell(cx: &mut Cx<'_>, group: GroupId, request: ConnRequest) {
    cx.forwarders
        .send(cx.now, group, Request::Conn(cx.conn, request));
}

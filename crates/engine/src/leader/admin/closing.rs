//! Deletes the exclusive queues of closed connections in slices.
//!
//! The queues are *closed* at once: no message is routed to them, and a request that would notice
//! one has it deleted first. Closing needs no record, because a restart deletes exclusive queues,
//! and so does a new leader when their owner does not attach.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::topology::binding::Target;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, Destination, Lsn, QueueId, ReplyTo, Request, Subject,
    VhostId, manage,
};
use tanda_routing::Cascade;

use super::remove::slice_queues;
use crate::leader::context::{Cx, reply_after};
use crate::leader::core::LeaderCore;
use crate::leader::queue::consumers::awaited::CLOSED;
use crate::leader::store::QueueStore;
use crate::record::queue::DEAD_LETTER_SUFFIX;

/// The closed connections that still have queues.
#[derive(Default)]
pub(crate) struct ClosedQueues {
    owners: BTreeMap<u64, ClosedOwner>,
    last_number: u64,
    /// The numbers of the owners, in the order of their next slices.
    turns: VecDeque<u64>,
    /// The owners that may have a queue left, so that a declaration need not visit them all.
    by_scope: BTreeSet<(LimitScope, u64)>,
}

/// The queues that share a limit or a quota. `None` matches any.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LimitScope {
    vhost: Option<VhostId>,
    creator: Option<Subject>,
}

impl LimitScope {
    /// The scopes of a queue, narrowest first.
    fn all_of(vhost: VhostId, creator: Option<&Subject>) -> [Self; 4] {
        let vhost = Some(vhost);
        [
            (vhost, creator),
            (vhost, None),
            (None, creator),
            (None, None),
        ]
        .map(|(vhost, creator)| Self {
            vhost,
            creator: creator.cloned(),
        })
    }
}

struct ClosedOwner {
    scopes: Vec<LimitScope>,
    /// Some may be deleted already.
    queues: BTreeSet<QueueId>,
    reply: Option<ReplyTo>,
    messages: u64,
}

impl ClosedQueues {
    /// Like [`Self::close`], for the queues that a connection owns.
    pub(crate) fn close_owned(
        &mut self,
        core: &mut LeaderCore,
        conn: ConnId,
        reply: Option<ReplyTo>,
    ) {
        let owned = core
            .consumers
            .conn_mut(conn)
            .map(|it| core::mem::take(&mut it.owned));
        self.close(core, owned.unwrap_or_default(), reply);
    }

    /// Closes queues and gives them the next slice. `reply` is answered after their last slice.
    pub(crate) fn close(
        &mut self,
        store: &mut QueueStore,
        queues: BTreeSet<QueueId>,
        reply: Option<ReplyTo>,
    ) {
        for id in &queues {
            if let Some(index) = store.index_of(*id)
                && store.queue(index).consumers.owner().is_some()
            {
                store.queue_mut(index).consumers.set_owner(CLOSED);
            }
        }
        let mut owner = ClosedOwner {
            scopes: Vec::new(),
            queues,
            reply,
            messages: 0,
        };
        if let Some(index) = owner.peek(store) {
            let queue = store.queue(index).identity();
            owner.scopes = LimitScope::all_of(queue.vhost, queue.creator.as_deref()).into();
        }
        self.last_number += 1;
        let number = self.last_number;
        self.by_scope
            .extend(owner.scopes.iter().map(|it| (it.clone(), number)));
        self.owners.insert(number, owner);
        self.turns.push_front(number);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.owners.values().filter_map(|it| it.reply)
    }

    /// The queues that the caller must delete before [`Self::end_slice`].
    pub(crate) fn begin_slice(&mut self, store: &QueueStore) -> Vec<QueueIndex> {
        let next = core::iter::from_fn(|| self.owners.get_mut(self.turns.front()?)?.pop(store));
        next.take(slice_queues(store.config())).collect()
    }

    pub(crate) fn end_slice(&mut self, cx: &mut Cx<'_>, after: Lsn) {
        let Some(number) = self.turns.pop_front() else {
            return;
        };
        if self
            .owners
            .get(&number)
            .is_some_and(|it| !it.queues.is_empty())
        {
            return self.turns.push_back(number);
        }
        let Some(owner) = self.owners.remove(&number) else {
            return;
        };
        for scope in owner.scopes {
            self.by_scope.remove(&(scope, number));
        }
        if let Some(to) = owner.reply {
            reply_after(cx, to, after, AdminReply::QueueRemoved(Ok(owner.messages)));
        }
    }

    /// The closed queues that must be deleted before a request: those that it names. A declaration
    /// also deletes one of its client's, so that they do not count against a limit or a quota.
    pub(crate) fn conflicts(
        &mut self,
        store: &QueueStore,
        request: &Request,
    ) -> BTreeSet<QueueIndex> {
        let mut found = vec![
            request
                .queue()
                .and_then(|it| store.lookup().find_by_key(&it)),
        ];
        if let Some(Declared {
            vhost,
            name,
            creator,
        }) = Declared::of(request)
        {
            found.push(store.find_in(vhost, name));
            found.push(store.find_in(vhost, &format!("{name}{DEAD_LETTER_SUFFIX}")));
            let scopes = LimitScope::all_of(vhost, creator);
            found.push(scopes.iter().find_map(|it| self.pop_in(store, it)));
        }
        let sources = found
            .into_iter()
            .flatten()
            .map(|it| store.queues().dedup_owner(it));
        sources
            .filter(|it| store.queue(*it).consumers.is_closed())
            .collect()
    }

    fn pop_in(&mut self, store: &QueueStore, scope: &LimitScope) -> Option<QueueIndex> {
        loop {
            let range = (scope.clone(), 0)..=(scope.clone(), u64::MAX);
            let &(_, number) = self.by_scope.range(range).next()?;
            if let Some(index) = self.owners.get_mut(&number)?.pop(store) {
                return Some(index);
            }
            self.by_scope.remove(&(scope.clone(), number));
        }
    }
}

impl ClosedOwner {
    /// The newest queue goes first, because an exchange finds its newest bindings fastest.
    fn peek(&mut self, store: &QueueStore) -> Option<QueueIndex> {
        loop {
            if let Some(index) = store.index_of(*self.queues.last()?) {
                return Some(index);
            }
            self.queues.pop_last();
        }
    }

    fn pop(&mut self, store: &QueueStore) -> Option<QueueIndex> {
        let index = self.peek(store)?;
        self.queues.pop_last();
        self.messages += store.queue(index).depth();
        Some(index)
    }
}

/// The queue that a request creates or binds.
#[derive(derive_more::Constructor)]
struct Declared<'a> {
    vhost: VhostId,
    name: &'a str,
    creator: Option<&'a Subject>,
}

impl<'a> Declared<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`Request::queue` covers the others"
    )]
    fn of(request: &'a Request) -> Option<Self> {
        let Request::Admin { request, .. } = request else {
            return None;
        };
        Some(match request {
            AdminRequest::DeclareQueue(it) => Self::new(it.vhost, &it.name, it.creator.as_ref()),
            AdminRequest::CreateQueue(it) => Self::new(it.vhost, &it.name, it.creator.as_ref()),
            AdminRequest::Bind(it) | AdminRequest::Unbind(it) => match &it.destination {
                Destination::Queue(name) => Self::new(it.vhost, name, None),
                Destination::Exchange(_) => return None,
            },
            AdminRequest::Manage(it) => match &**it {
                manage::Request::ImportQueue(it) => Self::new(it.queue().0, it.queue().1, None),
                manage::Request::DefineQueue(it) => {
                    Self::new(it.vhost, &it.name, it.creator.as_ref())
                }
                _ => return None,
            },
            _ => return None,
        })
    }
}

/// The auto-delete exchanges that must be deleted before a request declares one of them, because
/// they lead only to closed queues. A later slice would delete the exchange before it is bound.
pub(crate) fn closed_exchanges(store: &QueueStore, request: &Request) -> Option<Vec<ExchangeId>> {
    let Request::Admin {
        request: AdminRequest::DeclareExchange(spec),
        ..
    } = request
    else {
        return None;
    };
    let topology = store.topology();
    let mut pending = vec![topology.find(spec.vhost, &spec.name)?.id()];
    let (mut exchanges, mut queues) = (BTreeSet::new(), BTreeSet::new());
    while let Some(id) = pending.pop() {
        let exchange = topology.at(id).filter(|it| it.declaration.auto_delete)?;
        // The newest queue is the most likely to be open.
        for (binding, _) in exchange.bindings().rev() {
            match binding.target {
                Target::Exchange(id) => pending.extend(exchanges.insert(id).then_some(id)),
                Target::Queue(id) if store.queue(store.index_of(id)?).consumers.is_closed() => {
                    _ = queues.insert(id)
                }
                Target::Queue(_) => return None,
            }
        }
    }
    Some(Cascade(topology).of_queues(queues.into_iter()))
}

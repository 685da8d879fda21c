//! Deletes the exclusive queues of closed connections in slices.
//!
//! The queues are *closed* at once: no message is routed to them, and a request that would notice
//! one has it deleted first. Closing needs no record, because a restart deletes exclusive queues,
//! and so does a new leader when their owner does not attach.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::binding::Target;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_routing::Cascade;

use super::remove::slice_queues;
use crate::leader::consumers::conn::Conn;
use crate::leader::context::{Cx, reply_after};
use crate::leader::queue::awaited::CLOSED;
use crate::leader::store::QueueStore;
use crate::record::queue::DEAD_LETTER_SUFFIX;
use crate::{
    AdminReply, AdminRequest, Destination, Lsn, QueueId, ReplyTo, Request, Subject, VhostId, manage,
};

/// The closed connections that still have queues, in the order of their next slices.
#[derive(Default)]
pub(crate) struct ClosedQueues(VecDeque<ClosedOwner>);

struct ClosedOwner {
    /// Some may be deleted already.
    queues: BTreeSet<QueueId>,
    reply: Option<ReplyTo>,
    messages: u64,
}

impl ClosedQueues {
    /// Like [`Self::close`], for the queues that a connection owns.
    pub(crate) fn close_owned(
        &mut self,
        store: &mut QueueStore,
        conn: Option<&mut Conn>,
        reply: Option<ReplyTo>,
    ) {
        let owned = conn.map(|it| core::mem::take(&mut it.owned));
        self.close(store, owned.unwrap_or_default(), reply);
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
                && let Some(owner) = &mut store.queue_mut(index).owner
            {
                **owner = CLOSED;
            }
        }
        self.0.push_front(ClosedOwner {
            queues,
            reply,
            messages: 0,
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().filter_map(|it| it.reply)
    }

    /// The queues that the caller must delete before [`Self::end_slice`].
    pub(crate) fn begin_slice(&mut self, store: &QueueStore) -> Vec<QueueIndex> {
        let next = core::iter::from_fn(|| self.0.front_mut()?.pop(store));
        next.take(slice_queues(&store.config)).collect()
    }

    pub(crate) fn end_slice(&mut self, cx: &mut Cx<'_>, after: Lsn) {
        let Some(owner) = self.0.pop_front() else {
            return;
        };
        if !owner.queues.is_empty() {
            self.0.push_back(owner);
        } else if let Some(to) = owner.reply {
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
            let likeness = |owner: &mut ClosedOwner| {
                let it = store.queue(owner.peek(store)?).identity();
                Some((it.vhost == vhost, it.creator.as_deref() == creator))
            };
            let owners = self.0.iter_mut().map(|it| (likeness(it), it));
            found.push(owners.max_by_key(|it| it.0).and_then(|it| it.1.pop(store)));
        }
        let sources = found
            .into_iter()
            .flatten()
            .map(|it| store.state.queues.dedup_owner(it));
        sources.filter(|it| store.queue(*it).is_closed()).collect()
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
    let topology = &store.state.topology;
    let mut pending = vec![topology.find(spec.vhost, &spec.name)?.id()];
    let (mut exchanges, mut queues) = (BTreeSet::new(), BTreeSet::new());
    while let Some(id) = pending.pop() {
        let exchange = topology.at(id).filter(|it| it.declaration.auto_delete)?;
        // The newest queue is the most likely to be open.
        for (binding, _) in exchange.bindings().rev() {
            match binding.target {
                Target::Exchange(id) => pending.extend(exchanges.insert(id).then_some(id)),
                Target::Queue(id) if store.queue(store.index_of(id)?).is_closed() => {
                    _ = queues.insert(id)
                }
                Target::Queue(_) => return None,
            }
        }
    }
    Some(Cascade(topology).of_queues(queues.into_iter()))
}

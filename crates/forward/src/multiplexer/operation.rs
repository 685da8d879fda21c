//! A connection's request, from its arrival until the client gets the reply.

use std::collections::BTreeMap;

use tanda_model::{
    AdminReply, AdminRequest, AttachedConsumer, Event, GroupId, Millis, QueueKey, Request,
    SubRequest, manage,
};

use super::batch::SplitBatch;
use super::deletion_check::DeletionCheck;
use super::forwarders::Forwarders;
use super::places::FoundQueue;
use super::resolver::Resolver;
use crate::request_kind::RequestKind;

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) token: u32,
    pub(super) accepted_at: Millis,
    /// When the operation first held up the connection, because it needed a lookup.
    pub(super) stalled_at: Option<Millis>,
    /// The sequence number of the operation's arrival or of its last reply. Earlier lookups cannot
    /// tell it that a queue is missing.
    pub(super) since: u64,
    pub(super) work: Work,
}

#[derive(Debug)]
pub(super) enum Work {
    Batch(Box<SplitBatch>),
    Single(Box<Single>),
    Gather(Box<Gather>),
    /// One page of a list that visits the groups in turn.
    Slice,
    /// A credit grant or a cancellation, which must not overtake earlier settlements.
    Change(SubRequest),
    /// A consumer that must migrate to its queue's new group.
    Adopt(Box<AttachedConsumer>),
    /// The reply to a deletion, which waits until the meta group has removed the bindings. If
    /// `AwaitDeletion` fails, a lookup of the queue proves that.
    Deleted(QueueKey, Box<AdminReply>),
    /// After that lookup, the reply waits until no node routes with those bindings.
    Unbinding(Box<AdminReply>),
}

/// A request about one queue.
#[derive(Debug)]
pub(super) struct Single {
    pub(super) kind: RequestKind,
    pub(super) key: QueueKey,
    pub(super) request: Request,
    /// Later requests that refer to this one, and must be sent to the same group.
    pub(super) dependents: Vec<Request>,
    pub(super) sent_to: Option<GroupId>,
    pub(super) check: Option<Box<DeletionCheck>>,
}

/// A request that every group answers.
#[derive(Debug)]
pub(super) struct Gather {
    pub(super) request: AdminRequest,
    /// The request fails if any group does not answer.
    pub(super) needs_all: bool,
    pub(super) replies: BTreeMap<GroupId, AdminReply>,
    pub(super) unanswered: usize,
    pub(super) failure: Option<Event>,
}

impl Work {
    /// The queues for which something is left to send.
    pub(super) fn unsent_keys(&self) -> Vec<QueueKey> {
        match self {
            Self::Batch(it) => it.unsent_keys(),
            Self::Single(it) => vec![it.key.clone()],
            Self::Adopt(it) => vec![consumer_key(it)],
            Self::Deleted(key, _) => vec![key.clone()],
            Self::Gather(_) | Self::Slice | Self::Change(_) | Self::Unbinding(_) => Vec::new(),
        }
    }
}

impl Gather {
    /// Returns the event for the client once every group has answered.
    pub(super) fn on_reply(&mut self, group: GroupId, event: Event) -> Option<Event> {
        let token = RequestKind::answered_by(&event)?.0;
        if let Event::Admin { reply, .. } = event {
            self.replies.insert(group, *reply);
        } else if self.needs_all || group.is_meta() {
            self.failure = Some(event);
        }
        self.unanswered -= 1;
        if self.unanswered > 0 {
            return None;
        }
        self.failure.take().or_else(|| {
            let reply = super::gather::join(&self.request, core::mem::take(&mut self.replies))?;
            Some(Event::Admin {
                token,
                reply: Box::new(reply),
            })
        })
    }
}

impl Single {
    pub(super) fn new(key: QueueKey, request: Request) -> Self {
        let kind = if let Request::Admin { .. } = request {
            RequestKind::Admin
        } else if let Request::Sub(..) = request {
            RequestKind::Subscribe
        } else {
            RequestKind::Get
        };
        Self {
            kind,
            key,
            request,
            dependents: Vec::new(),
            sent_to: None,
            check: None,
        }
    }

    /// Whether the request may create or delete a queue, in which case later requests must wait.
    pub(super) const fn changes_name(&self, is_in_data_group: bool) -> bool {
        is_declaration(&self.request) && is_in_data_group || is_deletion(&self.request)
    }

    /// `None` if the queue must be looked up.
    pub(super) fn find(
        &self,
        resolver: &mut Resolver<'_>,
        forwarders: &Forwarders,
    ) -> Option<FoundQueue> {
        let found = resolver.resolve(&self.key);
        let leader = found.flatten().and_then(|it| forwarders.leader(it.1));
        // No refusal would correct a stale place if the client is redirected to another node.
        match self.needs_leader() && !leader.is_some_and(|it| it.is_local) {
            true => resolver.looked_up(&self.key),
            false => found,
        }
    }

    pub(super) const fn needs_leader(&self) -> bool {
        matches!(
            &self.request,
            Request::Sub(_, SubRequest::Subscribe(it) | SubRequest::Resume(it, _))
                if it.needs_leader
        )
    }
}

pub(super) fn consumer_key(it: &AttachedConsumer) -> QueueKey {
    let name = || QueueKey::Name(it.spec.vhost, it.spec.queue.as_str().into());
    it.queue.map_or_else(name, QueueKey::Id)
}

pub(super) const fn is_declaration(request: &Request) -> bool {
    matches!(
        request,
        Request::Admin {
            request: AdminRequest::DeclareQueue(_),
            ..
        }
    )
}

const fn is_deletion(request: &Request) -> bool {
    matches!(
        request,
        Request::Admin {
            request: AdminRequest::DeleteQueue { .. }
                | AdminRequest::RemoveQueue { .. }
                | AdminRequest::RemoveIdleQueue { .. },
            ..
        }
    )
}

/// Whether the event confirms a deletion. A refused deletion has changed nothing.
pub(super) fn confirms_deletion(event: &Event) -> bool {
    matches!(event, Event::Admin { reply, .. }
        if matches!(**reply, AdminReply::Deleted(Ok(())) | AdminReply::QueueRemoved(Ok(_))))
}

pub(super) fn is_update(request: &Request) -> bool {
    let Request::Admin { request, .. } = request else {
        return false;
    };
    if let AdminRequest::Manage(request) = request {
        return matches!(**request, manage::Request::ChangeSettings(_));
    }
    matches!(request, AdminRequest::UpdateQueue { .. })
}

//! A connection's request, from its arrival until the client gets the reply.

use std::collections::BTreeMap;

use tanda_model::{
    AdminReply, AdminRequest, AttachedConsumer, Event, GroupId, Millis, QueueKey, Request,
    SubRequest, manage,
};

use super::batch::SplitBatch;
use crate::request_kind::RequestKind;

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) token: u32,
    /// When the operation stops waiting for its queue to be located.
    pub(super) deadline: Millis,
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
    /// The reply to a deletion, which waits until the meta group has removed the bindings.
    Deleted(QueueKey, Box<AdminReply>),
    /// The same reply, which then waits until no node routes with those bindings.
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
        }
    }

    /// Whether the request may create or delete a queue, in which case later requests must wait.
    pub(super) const fn changes_name(&self, group: GroupId) -> bool {
        let is_declaration = matches!(
            self.request,
            Request::Admin {
                request: AdminRequest::DeclareQueue(_),
                ..
            }
        );
        is_declaration && !group.is_meta() || is_deletion(&self.request)
    }

    pub(super) const fn needs_leader(&self) -> bool {
        matches!(&self.request, Request::Sub(_, SubRequest::Subscribe(it)) if it.needs_leader)
    }
}

pub(super) const fn is_deletion(request: &Request) -> bool {
    matches!(
        request,
        Request::Admin {
            request: AdminRequest::DeleteQueue { .. } | AdminRequest::RemoveQueue { .. },
            ..
        }
    )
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

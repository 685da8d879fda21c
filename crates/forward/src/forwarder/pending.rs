//! A connection's requests that were sent and are not answered yet.

use std::collections::BTreeMap;

use tanda_model::{ConnId, Event, Millis, QueueRequest, ReplyTo, Request, SettleItem};

use super::backlog::Unsent;
use super::retry::{Ending, RetrySafety};
use crate::request_kind::RequestKind;

#[derive(Debug)]
pub(super) struct PendingRequest {
    /// A copy of the request, if it may be resent or it may lead to leases.
    pub(super) copy: Option<Unsent>,
    /// The settlements of a transaction.
    pub(super) settlements: Vec<SettleItem>,
    /// Later requests that refer to this one, with their sequence numbers. They are resent with it.
    pub(super) dependents: Vec<(u64, Request)>,
    retry: RetrySafety,
}

/// The requests that were unanswered when a session ended, each with its sequence number.
#[derive(Debug, Default)]
pub(super) struct Unanswered {
    pub(super) resent: Vec<(u64, Unsent)>,
    pub(super) unknown: Vec<(u64, ReplyTo)>,
}

#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    /// By token, kind and sequence number. Tokens are not unique: a connection uses one token for
    /// all requests whose replies it ignores.
    all: BTreeMap<(u32, RequestKind, u64), PendingRequest>,
    /// The sequence number of the newest key-value write.
    last_kv_write: u64,
}

impl PendingRequests {
    /// Adds a request, unless it has no reply.
    pub(super) fn insert(&mut self, order: u64, unsent: &Unsent) {
        let request = &unsent.request;
        let Some((reply, kind)) = request.reply_to().zip(RequestKind::of_request(request)) else {
            return;
        };
        let retry = RetrySafety::of(request);
        if kind == RequestKind::Kv && !retry.is_harmless {
            self.last_kv_write = order;
        }
        let mut settlements = Vec::new();
        if let Request::Queue(_, QueueRequest::Transaction(_, settle)) = request {
            settlements.clone_from(&settle.items);
        }
        // Even a get without acknowledgements leases a message that may exceed its frame size.
        let may_lease = matches!(kind, RequestKind::Get | RequestKind::Subscribe);
        let pending = PendingRequest {
            copy: (retry.is_harmless || retry.is_blocking || may_lease).then(|| Unsent {
                request: request.clone(),
                ..*unsent
            }),
            settlements,
            dependents: Vec::new(),
            retry,
        };
        self.all.insert((reply.token, kind, order), pending);
    }

    /// Links a request to the newest pending one with this token and kind. False if there is none.
    pub(super) fn add_dependent(
        &mut self,
        token: u32,
        kind: RequestKind,
        order: u64,
        request: &Request,
    ) -> bool {
        let mut found = (self.all).range_mut((token, kind, 0)..=(token, kind, u64::MAX));
        let newest = found.next_back();
        (newest.map(|(_, it)| it.dependents.push((order, request.clone())))).is_some()
    }

    /// Removes the oldest request with this token and kind.
    pub(super) fn remove(&mut self, token: u32, kind: RequestKind) -> Option<PendingRequest> {
        self.remove_first(token, kind, kind)
    }

    /// Removes the request that the event answers.
    pub(super) fn remove_answered(&mut self, event: &Event) -> Option<PendingRequest> {
        let (token, first, last) = RequestKind::answered_by(event)?;
        self.remove_first(token, first, last)
    }

    fn remove_first(
        &mut self,
        token: u32,
        first: RequestKind,
        last: RequestKind,
    ) -> Option<PendingRequest> {
        let range = (token, first, 0)..=(token, last, u64::MAX);
        let (_, pending) = self.all.extract_if(range, |_, _| true).next()?;
        Some(pending)
    }

    /// Removes all requests, and decides which of them the next session resends.
    pub(super) fn end(&mut self, conn: ConnId, ending: Ending, unanswered: &mut Unanswered) {
        for ((token, kind, order), pending) in core::mem::take(&mut self.all) {
            let is_unexecuted = ending == Ending::Handover && pending.retry.is_blocking;
            // A read must not see a write that the connection sent after it.
            let is_overtaken = kind == RequestKind::Kv && order < self.last_kv_write;
            let is_resent = is_unexecuted || pending.retry.is_harmless && !is_overtaken;
            let Some(mut copy) = pending.copy.filter(|_| is_resent) else {
                unanswered.unknown.push((order, ReplyTo { conn, token }));
                continue;
            };
            copy.is_uncertain |= !is_unexecuted || kind == RequestKind::Admin;
            unanswered.resent.push((order, copy));
            let dependents = pending.dependents.into_iter();
            (unanswered.resent)
                .extend(dependents.map(|(order, it)| (order, Unsent::new(Millis(0), it))));
        }
    }

    /// The settlements of all pending transactions.
    pub(super) fn settlements(&self) -> Vec<SettleItem> {
        let all = self.all.values().flat_map(|it| &it.settlements);
        all.copied().collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn may_change_routes(&self) -> bool {
        self.all.keys().any(|it| it.1.may_change_routes())
    }

    pub(super) fn only_blocks(&self) -> bool {
        self.all.values().all(|it| it.retry.is_blocking)
    }
}

//! The requests that wait for a session, or for its window.

use std::collections::VecDeque;
use tanda_model::{AttachedConsumer, ConnRequest, SubId, SubRequest};

use tanda_model::{Millis, Request};

use crate::request_kind::RequestKind;

/// From this size on, the node takes no more requests from its connections.
const BYTES_MAX: usize = 8 << 20;

#[derive(Debug)]
pub(super) struct Unsent {
    pub(super) request: Request,
    /// The start of a blocking request's remaining wait time.
    pub(super) since: Millis,
    /// An earlier session may have executed the request.
    pub(super) is_uncertain: bool,
}

impl Unsent {
    pub(super) const fn new(now: Millis, request: Request) -> Self {
        Self {
            request,
            since: now,
            is_uncertain: false,
        }
    }

    fn may_change_routes(&self) -> bool {
        RequestKind::of_request(&self.request).is_some_and(RequestKind::may_change_routes)
    }
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    requests: VecDeque<Unsent>,
    bytes: usize,
    /// The number of requests that may change routes.
    route_changes: usize,
}

impl Backlog {
    pub(super) fn push_back(&mut self, unsent: Unsent) {
        self.bytes += unsent.request.weight_bytes();
        self.route_changes += usize::from(unsent.may_change_routes());
        self.requests.push_back(unsent);
    }

    pub(super) fn push_front(&mut self, unsent: Unsent) {
        self.bytes += unsent.request.weight_bytes();
        self.route_changes += usize::from(unsent.may_change_routes());
        self.requests.push_front(unsent);
    }

    pub(super) fn pop_front(&mut self) -> Option<Unsent> {
        let unsent = self.requests.pop_front()?;
        self.bytes -= unsent.request.weight_bytes();
        self.route_changes -= usize::from(unsent.may_change_routes());
        Some(unsent)
    }

    /// Removes and returns a subscription's credit grants and cancellation.
    pub(super) fn take_changes(&mut self, of: Option<SubId>) -> Vec<SubRequest> {
        let mut changes = Vec::new();
        self.requests.retain(|it| {
            let Request::Sub(sub, change @ (SubRequest::Grant(_) | SubRequest::Unsubscribe(_))) =
                &it.request
            else {
                return true;
            };
            if Some(*sub) == of {
                self.bytes -= it.request.weight_bytes();
                changes.push(change.clone());
            }
            Some(*sub) != of
        });
        changes
    }

    /// The consumers that wait to be adopted.
    pub(super) fn adopted(&self) -> impl Iterator<Item = AttachedConsumer> {
        self.requests.iter().filter_map(|it| {
            let Request::Conn(_, ConnRequest::Adopt(consumer)) = &it.request else {
                return None;
            };
            Some(AttachedConsumer::clone(consumer))
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) const fn may_change_routes(&self) -> bool {
        self.route_changes > 0
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }
}

//! The handovers of throttles during the faults, which show what the window check has covered.

use core::ops::Range;
use std::collections::BTreeMap;

use tanda_model::cluster::call::{Call, CallKind, Order, Return, ReturnKind};
use tanda_model::cluster::throttle::ThrottleId;
use tanda_model::{
    AdminReply, AdminRequest, Event, GroupReply, GroupRequest, Millis, Request, ThrottleName,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handover {
    Delegation,
    Recall,
}

/// By the throttle's declared name.
#[derive(Debug, Default)]
pub(crate) struct Handovers(BTreeMap<String, Vec<(Millis, Handover)>>);

impl Handovers {
    pub(crate) fn on_request(&mut self, now: Millis, request: &Request) {
        let Request::Admin {
            request: AdminRequest::Group(request),
            ..
        } = request
        else {
            return;
        };
        if let GroupRequest::Call(Call(CallKind::Order { order, .. })) = &**request
            && let Order::RecallThrottle(id, _) = order
        {
            self.of(id).push((now, Handover::Recall));
        }
    }

    pub(crate) fn on_meta_committed(&mut self, now: Millis, event: &Event) {
        if let Event::Admin { reply, .. } = event
            && let AdminReply::Group(reply) = &**reply
            && let GroupReply::Return(Return(ReturnKind::Delegated(.., chunks))) = &**reply
        {
            for (id, _) in chunks.iter().filter(|it| it.1.next.is_none()) {
                self.of(id).push((now, Handover::Delegation));
            }
        }
    }

    pub(crate) fn has(&self, name: &str, kind: Handover, span: &Range<u64>) -> bool {
        let mut all = self.0.get(name).into_iter().flatten();
        all.any(|(at, it)| *it == kind && span.contains(&at.0))
    }

    fn of(&mut self, id: &ThrottleId) -> &mut Vec<(Millis, Handover)> {
        let name = ThrottleName::parse(&id.name).name;
        self.0.entry(name.to_owned()).or_default()
    }
}

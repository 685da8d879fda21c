//! Keeps a consumer from slowing down queues on which it has no grant, by naming their throttle.
//!
//! A session cannot decide that, because the queues can be in any group.

use std::{
    collections::VecDeque,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tanda_model::{Request, SubId, SubRequest, SubscribeSpec, ThrottleName};
use tanda_runtime::client::{ClientError, ThrottleQueues};
use tanda_session::{
    Actor, Session,
    audit::{AuditEvent, AuditOutcome},
};

use super::protocol::SharedContext;

/// `None` if the subscription is permitted.
pub(super) type CheckResult = Result<Option<Denial>, ClientError>;
type Check = Pin<Box<dyn Future<Output = CheckResult> + Send>>;

/// A refused subscription.
#[derive(Debug)]
pub(super) struct Denial {
    pub(super) sub: SubId,
    pub(super) text: String,
    pub(super) event: Box<AuditEvent>,
}

/// The checks of a connection's subscriptions, which run in their order.
#[derive(Default)]
pub(super) struct ThrottleChecks(VecDeque<(SubId, Check)>);

impl ThrottleChecks {
    /// Adds a check if the request names a throttle that its client may not configure.
    pub(super) fn note(
        &mut self,
        request: &Request,
        session: &mut impl Session,
        context: &SharedContext,
    ) {
        let Some((sub, spec)) = subscription(request).filter(|it| !it.1.throttles.is_empty())
        else {
            return;
        };
        let Some(actor) = session.subscriber() else {
            return;
        };
        if !spec
            .throttles
            .iter()
            .all(|it| actor.may_configure(&it.name))
        {
            let check = check(context.clone(), actor, sub, spec.clone());
            self.0.push_back((sub, Box::pin(check)));
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn poll_result(&mut self, cx: &mut Context<'_>) -> Poll<CheckResult> {
        let Some((_, check)) = self.0.front_mut() else {
            return Poll::Pending;
        };
        let result = ready!(check.as_mut().poll(cx));
        self.0.pop_front();
        Poll::Ready(result)
    }

    /// Ends the checks, and returns their subscriptions.
    pub(super) fn cancel(&mut self) -> Vec<SubId> {
        self.0.drain(..).map(|it| it.0).collect()
    }
}

/// Removes the request that starts a subscription.
pub(super) fn withdraw(requests: &mut Vec<Request>, sub: SubId) {
    requests.retain(|it| subscription(it).is_none_or(|it| it.0 != sub));
}

const fn subscription(request: &Request) -> Option<(SubId, &SubscribeSpec)> {
    if let Request::Sub(sub, SubRequest::Subscribe(spec) | SubRequest::Resume(spec, _)) = request {
        return Some((*sub, spec));
    }
    None
}

async fn check(
    context: SharedContext,
    actor: Actor,
    sub: SubId,
    spec: SubscribeSpec,
) -> CheckResult {
    let vhost = (!context.has_broker_wide_throttles).then_some(spec.vhost);
    for throttle in &spec.throttles {
        let name = &throttle.name;
        let queues = ThrottleQueues {
            client: &context.client,
            throttle: ThrottleName { name, vhost },
        };
        let has_grant = |queue: &str| actor.has_grant_on(queue);
        if actor.may_configure(name) || queues.are_permitted(spec.vhost, has_grant).await? {
            continue;
        }
        let text = format!(
            "the throttle {name:?} also limits a queue on which this login has no grant; use \
             another name, or ask for the admin grant or the configure permission on this one"
        );
        let object = format!("throttle {name}");
        let event = Box::new(actor.audit_event("Consume", &object, AuditOutcome::Forbidden));
        return Ok(Some(Denial { sub, text, event }));
    }
    Ok(None)
}

//! Canaries: deliberate bugs between the sessions and the node.

pub(super) mod timing;
pub(crate) mod workers;

use tanda_model::manage::browse::Filter;
use tanda_model::manage::controls::{self, ControlChange};
use tanda_model::manage::messages::{self, Action};
use tanda_model::{
    AdminReply, AdminRequest, ApiKeyId, ApiKeyInfo, CallProbe, ConnId, DeliveryItem, Event, Form,
    GroupRequest, KvInput, KvOp, KvWrite, MessageId, Millis, PublishResult, QueueEvent,
    QueueRequest, ReplyTo, Request, SettleQueue, Settlement, SubRequest, manage,
};
use tanda_node::Node;
use tanda_wal::Disk;
use tanda_wal::mem_disk::MemDisk;

use crate::Canary;
use crate::disk::SimDisk;
use crate::history::leaders::is_removal;
use crate::invariants::commit_first::CONN_BITS;

/// One request in this many is dropped.
const FORGOTTEN_OF: u64 = 20;

/// Counts the requests and deliveries that a canary could affect.
#[derive(Default)]
pub(super) struct CanaryCounters {
    requests: u64,
    deliveries: u64,
}

impl CanaryCounters {
    /// Returns a fake response if the request is to be dropped.
    pub(super) fn forget(
        &mut self,
        canary: Canary,
        now: Millis,
        request: &Request,
    ) -> Option<(u64, Event)> {
        let (reply, event) = match request {
            Request::Queue(reply, QueueRequest::Settle(batch))
                if canary == Canary::ForgottenAcks =>
            {
                let is_ack = |item: &tanda_model::SettleItem| item.settlement == Settlement::Ack;
                if !batch.items.iter().all(is_ack) {
                    return None;
                }
                let results = batch.items.iter().map(|_| Ok(Millis(0))).collect();
                let token = reply.token;
                (reply, Event::Queue(token, QueueEvent::Settled(results)))
            }
            Request::Queue(reply, QueueRequest::Publish(batch))
                if canary == Canary::ForgottenMessages =>
            {
                let id = |n: usize| MessageId((u128::from(now.0) << 80) | n as u128);
                let ids = (0..batch.items.len()).map(|n| PublishResult::Stored(id(n)));
                let token = reply.token;
                let results = ids.collect();
                (reply, Event::Queue(token, QueueEvent::Published(results)))
            }
            Request::Admin {
                reply,
                request: AdminRequest::PurgeQueue { .. },
            } if canary == Canary::ForgottenPurges => {
                let (token, answer) = (reply.token, AdminReply::Purged(Ok(0)));
                let reply = Box::new(answer);
                return Some((u64::MAX, Event::Admin { token, reply }));
            }
            Request::Admin {
                reply,
                request: AdminRequest::RevokeApiKey { id },
            } if canary == Canary::ForgottenRevocations => {
                let info = ApiKeyInfo {
                    id: ApiKeyId::parse(id)?,
                    name: "forgotten".into(),
                    created_at: now,
                    expires_at: None,
                    is_superadmin: false,
                };
                let (token, answer) = (
                    reply.token,
                    AdminReply::ApiKeyRevoked(tanda_model::Removal::Done(info)),
                );
                let reply_of = Box::new(answer);
                return Some((
                    reply.conn.0,
                    Event::Admin {
                        token,
                        reply: reply_of,
                    },
                ));
            }
            Request::Queue(..)
            | Request::Conn(..)
            | Request::Sub(..)
            | Request::Admin { .. }
            | Request::Kv(..)
            | Request::Watch(..)
            | Request::ScriptDone { .. } => return None,
        };
        self.requests += 1;
        let is_struck = self.requests.is_multiple_of(FORGOTTEN_OF);
        is_struck.then_some((reply.conn.0, event))
    }

    /// Returns a fake response if the binding is to be dropped.
    pub(super) fn forget_binding(
        &mut self,
        canary: Canary,
        request: &Request,
    ) -> Option<(u64, Event)> {
        let Request::Admin {
            reply,
            request: AdminRequest::Bind(_),
        } = request
        else {
            return None;
        };
        if canary != Canary::ForgottenBindings {
            return None;
        }
        self.requests += 1;
        let (token, answer) = (reply.token, Box::new(AdminReply::Bound(Ok(()))));
        let event = Event::Admin {
            token,
            reply: answer,
        };
        let is_struck = self.requests.is_multiple_of(3);
        is_struck.then_some((reply.conn.0, event))
    }

    /// Whether to deliver the event twice.
    pub(super) fn repeats(&mut self, canary: Canary, event: &Event) -> bool {
        let Event::Queue(_, QueueEvent::Delivery(batch)) = event else {
            return false;
        };
        let comes_again = |item: &DeliveryItem| item.deliveries > 1 && item.form == Form::Amqp;
        let comes_again = batch.items.iter().any(comes_again);
        let of = if canary == Canary::RepeatedDelivery {
            50
        } else if canary == Canary::DoubleRequeues && comes_again {
            5
        } else {
            return false;
        };
        self.deliveries += 1;
        self.deliveries.is_multiple_of(of)
    }
}

/// Applies the canaries that corrupt deliveries.
pub(super) fn spoil(canary: Canary, event: &mut Event) {
    if let Event::Admin { reply, .. } = event
        && canary == Canary::EarlyUnbinds
        && **reply == DISGUISE
    {
        **reply = AdminReply::Unbound(Ok(()));
    }
    let Event::Queue(_, QueueEvent::Delivery(batch)) = event else {
        return;
    };
    if canary == Canary::FreshFire {
        for item in &mut batch.items {
            if item.form == Form::Fire {
                item.deliveries = 1;
            }
        }
    }
    if canary == Canary::SortedDeliveries {
        let mut items = core::mem::take(&mut batch.items);
        items.sort_by_key(|item| batch.fairness_key(item).to_owned());
        batch.items = items;
    }
    if canary == Canary::TurnedBits
        && let Some(chunk) = batch.chunks.first_mut()
    {
        let mut bytes = chunk.to_vec();
        let middle = bytes.len() / 2;
        if let Some(byte) = bytes.get_mut(middle) {
            *byte ^= 1;
        }
        *chunk = bytes.into();
    }
}

/// Returns a leader's reply to a publish that has not been committed yet.
pub(super) fn confirm_early(canary: Canary, request: &Request) -> Option<(ConnId, Event)> {
    let Request::Queue(reply, QueueRequest::Publish(batch)) = request else {
        return None;
    };
    (canary == Canary::UncommittedConfirms).then(|| {
        let results = batch
            .items
            .iter()
            .map(|_| PublishResult::Stored(MessageId(0)));
        let event = Event::Queue(reply.token, QueueEvent::Published(results.collect()));
        (ConnId(reply.conn.0 & CONN_BITS), event)
    })
}

/// Applies the canaries that affect an engine, or the call that it is about to handle.
pub(crate) fn before_request(canary: Canary, node: &Node<SimDisk>, request: &mut Request) {
    if canary == Canary::LateSettlements
        && let Request::Queue(_, QueueRequest::Settle(batch)) = request
    {
        // A settlement by the queue's ID does not say which delivery it means.
        for item in &mut batch.items {
            let name = item.queue.name().map(|it| it.text(&batch.data));
            let id = name.and_then(|it| node.engine().status().find_queue(batch.vhost, it));
            item.queue = id.map_or(item.queue, SettleQueue::Id);
        }
    }
    if let Request::Admin {
        request: AdminRequest::Group(request),
        ..
    } = request
        && let GroupRequest::Call(call) = &mut **request
    {
        if canary == Canary::DroppedPart {
            CallProbe(call).truncate_part();
        } else if canary == Canary::DroppedChanges
            && let Some(chunk) = CallProbe(call).chunk()
        {
            chunk.records.retain(|it| !is_removal(it));
        } else if canary == Canary::RepeatedRelay {
            CallProbe(call).repeat_arrivals();
        } else if canary == Canary::LostRelay {
            CallProbe(call).lose_arrivals();
        }
    }
}

/// The `UnrecordedOutcomes` canary.
pub(crate) fn forget_outcome(canary: Canary, mut reply: AdminReply) -> AdminReply {
    if canary == Canary::UnrecordedOutcomes
        && let AdminReply::Manage(reply) = &mut reply
        && let manage::Reply::Messages(messages::Reply::ShowOutcome(Some(it))) = &mut **reply
    {
        it.reason_code = None;
    }
    reply
}

/// The `FreedSegment` canary: removes the oldest segment file, even if it is needed.
pub(super) fn free_oldest_segment(disk: &MemDisk) {
    let names = disk.names();
    let segments: Vec<&String> = names.iter().filter(|it| it.ends_with(".seg")).collect();
    if let [oldest, _, _, ..] = segments.as_slice() {
        let removed = disk.remove(oldest).and_then(|()| disk.sync_dir());
        debug_assert!(
            removed.is_ok(),
            "a freshly restarted disk cannot fail: {removed:?}"
        );
    }
}

/// Returns a request that puts back an item that the client also receives.
pub(super) fn taken_back(canary: Canary, conn: u64, event: &Event) -> Option<Request> {
    let Event::Kv {
        token,
        vhost,
        result,
    } = event
    else {
        return None;
    };
    let answer = result.as_ref().ok()?;
    let is_struck = canary == Canary::DoubleItems && answer.is_taken() && token % 5 == 0;
    is_struck.then(|| {
        Request::Kv(
            ReplyTo {
                conn: ConnId(conn),
                token: *token,
            },
            KvInput::Undelivered(*vhost, Box::new(answer.clone())),
        )
    })
}

/// Applies the canaries that modify requests.
pub(crate) fn strip(canary: Canary, request: &mut Request) {
    strip_settings(canary, request);
    strip_job_controls(canary, request);
    if canary == Canary::LostDeadLetters
        && let Request::Queue(_, QueueRequest::Settle(batch)) = request
    {
        for item in &mut batch.items {
            if item.settlement == (Settlement::Nack { requeue: false }) {
                item.settlement = Settlement::Ack;
            }
        }
    }
    if canary == Canary::EarlyConfirms
        && let Request::Queue(_, QueueRequest::Publish(batch)) = request
        && batch.items.iter().any(|item| item.form == Form::Amqp)
    {
        batch.confirm = false;
    }
    if canary == Canary::ForgottenAlternates
        && let Request::Admin {
            request: AdminRequest::DeclareExchange(spec),
            ..
        } = request
    {
        spec.args = bytes::Bytes::new();
    }
    if canary == Canary::ImmortalQueues
        && let Request::Admin {
            request: AdminRequest::DeclareQueue(declare),
            ..
        } = request
    {
        (declare.exclusive, declare.auto_delete) = (false, false);
    }
    if canary == Canary::TransientFire
        && let Request::Queue(_, QueueRequest::Publish(batch)) = request
    {
        for item in &mut batch.items {
            item.transient |= item.form == Form::Fire;
        }
    }
    if canary == Canary::ForgottenAdditions
        && let Request::Kv(reply, KvInput::Command(request)) = request
        && reply.token % 5 == 0
        && let KvOp::Write {
            write: KvWrite::AddCounter { by, .. },
            ..
        } = &mut request.op
    {
        *by = 0;
    }
    if canary == Canary::ForgottenThrottles
        && let Request::Sub(_, SubRequest::Subscribe(spec)) = request
    {
        spec.throttles.clear();
    }
}

fn strip_settings(canary: Canary, request: &mut Request) {
    if canary == Canary::ForgottenSettings
        && let Request::Admin {
            request: AdminRequest::Manage(request),
            ..
        } = request
        && let manage::Request::ChangeSettings(update) = &mut **request
    {
        update.changes.0.pop();
    }
    if canary == Canary::DiscardedFailures
        && let Request::Queue(_, QueueRequest::Settle(batch)) = request
    {
        for item in &mut batch.items {
            if let (SettleQueue::Held { .. }, Settlement::Fail { .. }) =
                (item.queue, item.settlement)
            {
                item.settlement = Settlement::Ack;
            }
        }
    }
}

fn strip_job_controls(canary: Canary, request: &mut Request) {
    if canary == Canary::UnusedSlots
        && let Request::Sub(_, SubRequest::Subscribe(spec)) = request
        && spec.queue.starts_with("family")
    {
        spec.credit.get_or_insert(2);
    }
    let Request::Admin {
        request: AdminRequest::Manage(request),
        ..
    } = request
    else {
        return;
    };
    if let manage::Request::Controls(controls::Request::SetControl(it)) = &mut **request {
        match (canary, it.changes.as_mut_slice()) {
            (Canary::RaisedLimits, [ControlChange::Limit(Some(limit))]) => *limit += 1,
            (Canary::ForgottenPauses, [ControlChange::Pause(_)]) => it.changes.clear(),
            _ => {}
        }
    }
    let manage::Request::Messages(request) = &mut **request else {
        return;
    };
    if let messages::Request::OnMessage(it) = request
        && let (
            Canary::ForgottenCancellations,
            Action::Cancel { .. } | Action::CancelAndForget { .. },
        )
        | (Canary::ForgottenReleases, Action::Release) = (canary, it.action)
    {
        it.action = Action::Show {
            payload_bytes_max: 0,
        };
    }
    if canary == Canary::UnfilteredRemovals
        && let messages::Request::RemovalStep(it)
        | messages::Request::ForgettingStep(messages::ForgettingStep { step: it }) = request
    {
        it.filter = Filter::default();
    }
}

/// The reply that stands for `Unbound` on its way from the engine to the client, so that the leader
/// does not hold it. No simulated client causes it otherwise.
const DISGUISE: AdminReply = AdminReply::VhostChanged(Ok(()));

pub(super) fn disguise_unbinds(canary: Canary, events: &mut [(ConnId, Event)]) {
    for (_, event) in events.iter_mut().filter(|_| canary == Canary::EarlyUnbinds) {
        if let Event::Admin { reply, .. } = event
            && **reply == AdminReply::Unbound(Ok(()))
        {
            **reply = DISGUISE;
        }
    }
}

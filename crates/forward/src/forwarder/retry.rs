//! Which requests may be resent when their session ends without a reply.

use tanda_model::manage::{self, browse, messages, policy, quotas, reports};
use tanda_model::{
    AdminRequest, GroupRequest, KvInput, KvOp, Millis, QueueRequest, Request, SettleError,
    SettleItem, SettleQueue, SettleResult, Settlement, SubRequest, Take,
};

use super::backlog::Unsent;

/// How a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Any unanswered request may have taken effect.
    Lost,
    /// The leader has sent every event, so no unanswered blocking request has taken effect.
    Handover,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RetrySafety {
    /// Executing the request twice does no harm.
    pub(super) is_harmless: bool,
    /// The request may stay unanswered for long, so a handover does not wait for it.
    pub(super) is_blocking: bool,
}

impl RetrySafety {
    pub(super) fn of(request: &Request) -> Self {
        let (is_harmless, is_blocking) = match request {
            Request::Queue(_, QueueRequest::Publish(_) | QueueRequest::Transaction(..)) => {
                (false, false)
            }
            // Repeating a get is safe if it leases: the first attempt's message is requeued when
            // its lease ends.
            Request::Queue(_, QueueRequest::Get(get)) => (
                get.take != Take::NoAck,
                matches!(get.take, Take::Leased { .. }),
            ),
            Request::Kv(_, KvInput::Command(command)) => match command.op {
                KvOp::Read { .. } | KvOp::GetMany { .. } | KvOp::Scan(_) => (true, false),
                KvOp::Write { .. } => (false, false),
                KvOp::Pop { wait_ms, .. } | KvOp::Acquire { wait_ms, .. } => (false, wait_ms > 0),
                KvOp::Typed(ref it) => (it.is_read(), it.may_wait()),
            },
            Request::Admin { request, .. } => (
                is_idempotent(request),
                // A change that moves the leadership is answered by the next leader.
                matches!(request, AdminRequest::ChangeCluster(_))
                    // It may wait for the grace of the queue's previous owner.
                    || matches!(request, AdminRequest::DeclareQueue(it)
                        if it.exclusive && !it.name.is_empty())
                    || matches!(request, AdminRequest::Manage(it) if matches!(**it,
                        manage::Request::Reports(reports::Request::AwaitReports(_))))
                    || matches!(request, AdminRequest::Group(it)
                        if matches!(**it, GroupRequest::Move { .. }
                            | GroupRequest::Locate(_)
                            | GroupRequest::AwaitDeletion(..))),
            ),
            // A repeat would not requeue the lost deliveries of its own epoch.
            Request::Sub(_, SubRequest::Resume(..)) => (false, false),
            Request::Queue(_, QueueRequest::Settle(_)) | Request::Sub(..) | Request::Watch(..) => {
                (true, false)
            }
            Request::Conn(..) | Request::Kv(..) | Request::ScriptDone { .. } => (false, false),
        };
        Self {
            is_harmless,
            is_blocking,
        }
    }
}

/// Shortens a request's wait by the time that has passed.
pub(super) fn shorten_wait(now: Millis, unsent: &mut Unsent) {
    let waited_ms = core::mem::replace(&mut unsent.since, now).until(now);
    // Keep at least 1 ms: a wait of zero means non-blocking, which reports different errors.
    let shorten = |ms: &mut u64| *ms = ms.saturating_sub(waited_ms).max((*ms).min(1));
    if let Request::Queue(_, QueueRequest::Get(get)) = &mut unsent.request
        && let Take::Leased { wait_ms, .. } = &mut get.take
    {
        shorten(wait_ms);
    } else if let Request::Kv(_, KvInput::Command(command)) = &mut unsent.request
        && let KvOp::Pop { wait_ms, .. } | KvOp::Acquire { wait_ms, .. } = &mut command.op
    {
        shorten(wait_ms);
    } else if let Request::Kv(_, KvInput::Command(command)) = &mut unsent.request
        && let KvOp::Typed(command) = &mut command.op
    {
        command.wait_ms_mut().map(shorten);
    }
}

/// Whether a resent settlement's failure leaves its outcome unknown: the lease is gone, possibly
/// because of the first attempt, or the queue has moved. This matters only for settlements by queue
/// name, since other clients are not told the result.
pub fn is_ambiguous(items: &[SettleItem], results: &[SettleResult]) -> bool {
    items.iter().zip(results).any(|(item, result)| {
        item.queue.name().is_some()
            && matches!(
                result,
                Err(SettleError::MessageNotFound | SettleError::Elsewhere)
            )
    })
}

/// Restricts a resent settlement to the delivery count `deliveries`. Its first attempt may have
/// requeued the message, and it must not end the lease of a later delivery.
pub(super) const fn restrict(item: &mut SettleItem, deliveries: Option<u32>) {
    match (item.settlement.without_value(), item.queue, deliveries) {
        (
            Settlement::Ack
            | Settlement::Extend { .. }
            | Settlement::Unsent { .. }
            | Settlement::Refused(_),
            ..,
        )
        | (_, SettleQueue::Owned { .. }, _) => {}
        (_, SettleQueue::Held { .. } | SettleQueue::Delivered { .. }, Some(deliveries)) => {
            item.queue.restrict(deliveries);
        }
        _ => item.settlement = Settlement::Refused(SettleError::MessageNotFound),
    }
}

/// Reports a settlement's restriction in its error, so that the multiplexer, which has only the
/// unrestricted original, keeps the restriction when it resends.
pub(super) fn report_restriction(item: &SettleItem, result: &mut SettleResult) {
    if let SettleQueue::Delivered { deliveries, .. } = item.queue
        && let Err(error @ (SettleError::MessageNotFound | SettleError::Elsewhere)) = result
    {
        let is_elsewhere = *error == SettleError::Elsewhere;
        *error = SettleError::Restricted {
            deliveries,
            is_elsewhere,
        };
    }
}

fn is_idempotent(request: &AdminRequest) -> bool {
    match request {
        // A repeat with a generated name creates a second queue, which is harmless only if the
        // first is deleted with the connection.
        AdminRequest::DeclareQueue(it) => !it.name.is_empty() || it.exclusive || it.passive,
        // An import compares the queue with its entry if the name is taken.
        AdminRequest::Manage(it) => is_read(it) || matches!(**it, manage::Request::ImportQueue(_)),
        AdminRequest::Group(request) => !matches!(
            **request,
            GroupRequest::Call(_) | GroupRequest::Return(_) | GroupRequest::CountRouted(_)
        ),
        AdminRequest::VhostConfig(_, request) => request.is_read(),
        AdminRequest::CheckScripts { .. }
        | AdminRequest::CheckVhostScripts { .. }
        | AdminRequest::QueueStats { .. }
        | AdminRequest::InspectQueue { .. }
        | AdminRequest::ThrottleStats { .. }
        | AdminRequest::ThrottleBucket { .. }
        | AdminRequest::ListQueues(_)
        | AdminRequest::GetConfig { .. }
        | AdminRequest::ListConfig { .. }
        | AdminRequest::ClusterStatus
        | AdminRequest::ChangeCluster(_)
        | AdminRequest::Explain { .. }
        | AdminRequest::Bootstrap { .. }
        | AdminRequest::ListApiKeys
        | AdminRequest::GetAcl { .. }
        | AdminRequest::OpenVhost { .. }
        | AdminRequest::CreateVhost { .. }
        | AdminRequest::ListVhosts
        | AdminRequest::DeclareExchange(_)
        | AdminRequest::Bind(_)
        | AdminRequest::Unbind(_)
        | AdminRequest::ListExchanges { .. }
        | AdminRequest::ListQueuesOf { .. }
        | AdminRequest::ListBindings { .. }
        | AdminRequest::CountVhost { .. }
        | AdminRequest::ListChannels { .. }
        | AdminRequest::RemoveOwnQueues => true,
        AdminRequest::CreateQueue(_)
        | AdminRequest::UpdateQueue { .. }
        | AdminRequest::DeleteQueue { .. }
        | AdminRequest::PurgeQueue { .. }
        | AdminRequest::Redrive { .. }
        | AdminRequest::SetConfig { .. }
        | AdminRequest::SetRebalancing(_)
        | AdminRequest::CreateApiKey(_)
        | AdminRequest::CreateBoundApiKey { .. }
        | AdminRequest::RevokeApiKey { .. }
        | AdminRequest::SetAcl { .. }
        | AdminRequest::User(_)
        | AdminRequest::DeleteVhost { .. }
        | AdminRequest::DeleteExchange { .. }
        | AdminRequest::RemoveQueue { .. }
        | AdminRequest::RemoveIdleQueue { .. }
        | AdminRequest::Purge { .. } => false,
    }
}

const fn is_read(request: &manage::Request) -> bool {
    match request {
        manage::Request::Browse(request) => !matches!(request, browse::Request::RedriveStep(_)),
        manage::Request::Policy(request) => matches!(
            request,
            policy::Request::ListPolicies(_)
                | policy::Request::ListPolicyEntries(_)
                | policy::Request::ListThrottleOverrides(_)
                | policy::Request::ListVhostMetadata(_)
                | policy::Request::ListParameters(_)
                | policy::Request::ShowTenantPause(_)
        ),
        manage::Request::Quotas(request) => matches!(request, quotas::Request::ListQuotas(_)),
        manage::Request::Controls(it) => !matches!(it, manage::controls::Request::SetControl(_)),
        manage::Request::Messages(messages::Request::OnMessage(it)) => {
            matches!(it.action, messages::Action::Show { .. })
        }
        manage::Request::Messages(messages::Request::RemovalStep(it)) => it.dry_run,
        manage::Request::Messages(messages::Request::ForgettingStep(it)) => it.step.dry_run,
        manage::Request::Messages(messages::Request::ForcedStep(it)) => it.step.dry_run,
        manage::Request::Messages(
            messages::Request::ForgettingPurge(_) | messages::Request::BoundedPurge(_),
        ) => false,
        manage::Request::Messages(messages::Request::ShowOutcome(_)) => true,
        manage::Request::Messages(messages::Request::ForgetTenant(it)) => it.dry_run,
        manage::Request::Schedules(it) => it.is_read(),
        manage::Request::JobBatches(it) => it.is_read(),
        // Its changes can be repeated.
        manage::Request::Reports(_) => true,
        manage::Request::Import(it) => !matches!(
            it,
            manage::import::Request::ImportMessages(_)
                | manage::import::Request::RestoreMessages(_)
        ),
        manage::Request::DefineQueue(_)
        | manage::Request::ImportQueue(_)
        | manage::Request::ChangeSettings(_) => false,
        manage::Request::Catalog(_)
        | manage::Request::Consumers(_)
        | manage::Request::Settings(_)
        | manage::Request::Monitor(_)
        | manage::Request::Routing(_)
        | manage::Request::Throttles(_)
        | manage::Request::Work(_) => true,
    }
}

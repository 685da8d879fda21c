//! Requests that go to all groups, and paged lists that visit one group after another.

use std::collections::BTreeMap;

use tanda_model::manage::monitor::GROUP_SHIFT;
use tanda_model::manage::{self, catalog, consumers, monitor, throttles, work};
use tanda_model::{
    AdminReply, AdminRequest, BucketStats, GroupId, GroupReply, GroupRequest, ThrottleStats,
    ThrottleSummary,
};

/// `None` if only the meta group gets the request. Otherwise all groups get it, and the flag says
/// whether it fails if any of them does not answer.
pub(super) fn needs_all(request: &AdminRequest) -> Option<bool> {
    use manage::Request::{Consumers, Monitor, Throttles, Work};
    if let AdminRequest::Manage(request) = request {
        if let Work(work::Request::ListFinalJobQueues(_)) = **request {
            return Some(true);
        }
        let is_gathered = matches!(
            **request,
            Monitor(
                monitor::Request::ReadBroker(_)
                    | monitor::Request::ReadLedgerTotals(_)
                    | monitor::Request::ServedKeys(_)
            ) | Consumers(consumers::Request::ConsumersOfConnection(_))
                | Throttles(_)
        );
        return is_gathered.then_some(false);
    }
    if let AdminRequest::Group(request) = request {
        use GroupRequest::{PauseEvents, ResumeEvents};
        return matches!(**request, PauseEvents(_) | ResumeEvents(_)).then_some(true);
    }
    if let AdminRequest::ThrottleStats { .. } | AdminRequest::ThrottleBucket { .. } = request {
        return Some(false);
    }
    matches!(
        request,
        AdminRequest::ListQueues(_) | AdminRequest::ListQueuesOf { .. }
    )
    .then_some(true)
}

/// Merges the replies of the data groups into that of the meta group.
pub(super) fn join(
    request: &AdminRequest,
    replies: BTreeMap<GroupId, AdminReply>,
) -> Option<AdminReply> {
    let mut replies = replies.into_iter();
    let (_, mut joined) = replies.next()?;
    replies.for_each(|(group, reply)| add(&mut joined, group, reply));
    match (&mut joined, request) {
        (AdminReply::Queues(all), _) => {
            all.sort_by(|a, b| a.name.cmp(&b.name));
            all.dedup_by(|a, b| a.name == b.name);
        }
        (AdminReply::QueuesOf(Ok(all)), _) => {
            all.sort_by(|a, b| a.name.cmp(&b.name));
            all.dedup_by(|a, b| a.name == b.name);
        }
        (AdminReply::Throttle(Ok(it)), AdminRequest::ThrottleStats { top_buckets, .. }) => {
            sort_throttle(it, *top_buckets);
        }
        (AdminReply::Manage(reply), AdminRequest::Manage(request)) => {
            if let manage::Reply::Throttles(reply) = &mut **reply
                && let manage::Request::Throttles(request) = &**request
            {
                sort_throttles(request, reply);
            }
        }
        _ => {}
    }
    Some(joined)
}

fn sort_throttles(request: &throttles::Request, reply: &mut throttles::Reply) {
    use throttles::{Reply, Request};
    match (request, reply) {
        (Request::ListThrottles(it), Reply::ListThrottles(all)) => {
            all.sort_by(|a, b| a.name.cmp(&b.name));
            ThrottleSummary::truncate(all, it.limit);
        }
        (Request::ShowThrottleVariant(it), Reply::ShowThrottleVariant(Ok(stats))) => {
            sort_throttle(stats, it.top_buckets);
        }
        _ => {}
    }
}

fn sort_throttle(stats: &mut ThrottleStats, top_buckets: u32) {
    stats.queues.sort_unstable();
    stats
        .buckets
        .sort_by_key(|it| core::cmp::Reverse(it.waiting));
    stats.buckets.truncate(top_buckets as usize);
}

fn add(sum: &mut AdminReply, group: GroupId, reply: AdminReply) {
    match (sum, reply) {
        (AdminReply::Queues(all), AdminReply::Queues(more)) => all.extend(more),
        (AdminReply::QueuesOf(Ok(all)), AdminReply::QueuesOf(Ok(more))) => all.extend(more),
        (AdminReply::Throttle(Ok(sum)), AdminReply::Throttle(Ok(more))) => add_throttle(sum, more),
        (AdminReply::Throttle(sum @ Err(_)), AdminReply::Throttle(other)) => *sum = other,
        (AdminReply::ThrottleBucket(Ok(sum)), AdminReply::ThrottleBucket(Ok(it))) => {
            add_bucket(sum, &it)
        }
        (AdminReply::ThrottleBucket(sum @ Err(_)), AdminReply::ThrottleBucket(other)) => {
            *sum = other
        }
        (AdminReply::Manage(sum), AdminReply::Manage(more)) => add_managed(sum, group, *more),
        (AdminReply::Group(sum), AdminReply::Group(it))
            if *it != GroupReply::EventsPaused(true) =>
        {
            *sum = it
        }
        _ => {}
    }
}

fn add_managed(sum: &mut manage::Reply, group: GroupId, reply: manage::Reply) {
    use consumers::Reply::ConsumersOfConnection;
    use manage::Reply::{Consumers, Monitor, Throttles, Work};
    use monitor::Reply::{ReadBroker, ReadLedgerTotals, ServedKeys};
    use throttles::Reply::{ListThrottles, ReadOverriddenBuckets, ShowThrottleVariant};
    use work::Reply::ListFinalJobQueues;
    match (sum, reply) {
        (Work(ListFinalJobQueues(all)), Work(ListFinalJobQueues(more))) => all.extend(more),
        (Monitor(ReadLedgerTotals(sum)), Monitor(ReadLedgerTotals(more))) => *sum += &more,
        (Monitor(ReadBroker(sum)), Monitor(ReadBroker(it))) => sum.add_group(group, &it),
        (Monitor(ServedKeys(all)), Monitor(ServedKeys(more))) => {
            let served = all.iter_mut().zip(more).filter(|(_, it)| it.all.total > 0);
            served.for_each(|(known, it)| *known = it);
        }
        (Consumers(ConsumersOfConnection(all)), Consumers(ConsumersOfConnection(more))) => {
            all.extend(more);
            all.truncate(consumers::CONSUMERS_MAX);
        }
        (Throttles(ReadOverriddenBuckets(all)), Throttles(ReadOverriddenBuckets(more))) => {
            for (known, more) in all.iter_mut().zip(more) {
                for (limit, counted) in more {
                    let most = known.entry(limit).or_default();
                    *most = counted.max(*most);
                }
            }
        }
        (Throttles(ShowThrottleVariant(sum)), Throttles(ShowThrottleVariant(Ok(more)))) => {
            match sum {
                Ok(sum) => add_throttle(sum, more),
                Err(_) => *sum = Ok(more),
            }
        }
        (Throttles(ListThrottles(all)), Throttles(ListThrottles(more))) => {
            for it in more {
                match all.iter_mut().find(|known| known.is_same(&it)) {
                    Some(known) => add_summary(known, it),
                    None => all.push(it),
                }
            }
        }
        _ => {}
    }
}

fn add_summary(sum: &mut ThrottleSummary, more: ThrottleSummary) {
    sum.subscribers += more.subscribers;
    sum.limits.extend(more.limits);
    sum.limits.sort_unstable();
    sum.limits.dedup();
}

/// Delivery counts are not added, because the meta group's or the owner's cover all groups.
fn add_throttle(sum: &mut ThrottleStats, more: ThrottleStats) {
    // A group may have found the name in another virtual host, or with another key or unit.
    if !more.summary.is_same(&sum.summary) {
        return;
    }
    add_summary(&mut sum.summary, more.summary);
    sum.queues.extend(more.queues);
    sum.active_buckets = sum.active_buckets.max(more.active_buckets);
    sum.buckets_at_limit = sum.buckets_at_limit.max(more.buckets_at_limit);
    sum.waiting += more.waiting;
    for it in more.buckets {
        let mut known = sum.buckets.iter_mut();
        match known.find(|known| (known.shared, &known.values) == (it.shared, &it.values)) {
            Some(known) => add_bucket(known, &it),
            None => sum.buckets.push(it),
        }
    }
}

fn add_bucket(sum: &mut BucketStats, more: &BucketStats) {
    // Another group may declare only some of the limits, but an owner declares all.
    if sum.counted.len() == more.counted.len() {
        for (sum, more) in sum.counted.iter_mut().zip(&more.counted) {
            *sum = (*sum).max(*more);
        }
    }
    sum.waiting += more.waiting;
    sum.next_room_at = sum.next_room_at.max(more.next_room_at);
}

fn cursor(request: &mut AdminRequest) -> Option<&mut u32> {
    use manage::Request::{Catalog, Consumers, Monitor, Reports, Work};
    let AdminRequest::Manage(request) = request else {
        return None;
    };
    if let Monitor(monitor::Request::SumQueues(monitor::SumQueues { from }))
    | Catalog(catalog::Request::SliceCounts(catalog::SliceCounts { from, .. }))
    | Catalog(catalog::Request::SliceDefinitions(catalog::SliceDefinitions { from, .. }))
    | Monitor(monitor::Request::SampleChanges(monitor::SampleChanges { from, .. }))
    | Monitor(monitor::Request::SampleControls(monitor::SampleControls { from, .. }))
    | Monitor(monitor::Request::SampleLedgers(monitor::SampleLedgers { from, .. }))
    | Monitor(monitor::Request::SampleTemporary(monitor::SampleTemporary { from }))
    | Monitor(monitor::Request::SampleQueues(monitor::SampleQueues { from, .. }))
    | Reports(manage::reports::Request::TakeDueLinks(manage::reports::TakeDueLinks { from }))
    | Work(work::Request::SampleTimingFaults(work::SampleTimingFaults { from }))
    | Work(work::Request::SampleJobBatches(work::SampleJobBatches { from }))
    | Work(work::Request::SampleFailedJobBatches(work::SampleFailedJobBatches { from }))
    | Work(work::Request::SampleThrottleFaults(work::SampleThrottleFaults { from }))
    | Work(work::Request::SampleVhostMemory(work::SampleVhostMemory { from }))
    | Work(work::Request::SampleLargeQueues(work::SampleLargeQueues { from }))
    | Work(work::Request::SampleTenant(work::SampleTenant { from, .. }))
    | Work(work::Request::SampleTimes(work::SampleTimes { from, .. }))
    | Work(work::Request::SampleRunning(work::SampleRunning { from, .. }))
    | Work(work::Request::SampleResets(work::SampleResets { from, .. }))
    | Work(work::Request::SamplePausedTenants(work::SamplePausedTenants { from, .. }))
    | Work(work::Request::SampleNamedJobs(work::SampleNamedJobs { from, .. }))
    | Work(work::Request::SampleTenants(work::SampleTenants { from, .. }))
    | Work(work::Request::SampleLateAcks(work::SampleLateAcks { from }))
    | Work(work::Request::SampleStarvation(work::SampleStarvation { from }))
    | Work(work::Request::SampleFailures(work::SampleFailures { from }))
    | Work(work::Request::SampleWork(work::SampleWork { from, .. }))
    | Consumers(consumers::Request::ListConsumers(consumers::ListConsumers {
        from: consumers::Cursor { queue: from, .. },
        ..
    })) = &mut **request
    {
        return Some(from);
    }
    None
}

/// Extracts the group number from the high bits of a list request's cursor, and clears them.
pub(super) fn take_group(request: &mut AdminRequest) -> Option<GroupId> {
    let from = cursor(request)?;
    let group = u8::try_from(*from >> GROUP_SHIFT).ok()?;
    *from &= (1 << GROUP_SHIFT) - 1;
    Some(GroupId(group))
}

/// Adds the group number to the cursor in a reply from `group`. If that group has no more items,
/// the cursor points to the start of the group `next`.
pub(super) fn continue_list(reply: &mut AdminReply, group: GroupId, next: Option<GroupId>) {
    use manage::Reply::{Catalog, Consumers, Monitor, Reports, Work};
    let start = |group: GroupId| u32::from(group.0) << GROUP_SHIFT;
    let advance = |from: Option<u32>| from.map(|it| it | start(group)).or_else(|| next.map(start));
    let AdminReply::Manage(reply) = reply else {
        return;
    };
    if let Monitor(monitor::Reply::SumQueues(monitor::Slice { next, .. }))
    | Catalog(catalog::Reply::SliceCounts(monitor::Slice { next, .. }))
    | Catalog(catalog::Reply::SliceDefinitions(monitor::Slice { next, .. }))
    | Monitor(monitor::Reply::SampleChanges(monitor::Slice { next, .. }))
    | Monitor(monitor::Reply::SampleControls(monitor::Slice { next, .. }))
    | Monitor(monitor::Reply::SampleLedgers(monitor::Slice { next, .. }))
    | Monitor(monitor::Reply::SampleTemporary(monitor::Slice { next, .. }))
    | Reports(manage::reports::Reply::TakeDueLinks(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleTimingFaults(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleThrottleFaults(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleVhostMemory(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleLargeQueues(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleJobBatches(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleFailedJobBatches(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleTenant(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleTimes(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleRunning(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleResets(monitor::Slice { next, .. }))
    | Work(work::Reply::SamplePausedTenants(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleNamedJobs(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleTenants(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleLateAcks(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleStarvation(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleFailures(monitor::Slice { next, .. }))
    | Work(work::Reply::SampleWork(monitor::Slice { next, .. }))
    | Monitor(monitor::Reply::SampleQueues(monitor::Slice { next, .. })) = &mut **reply
    {
        *next = advance(*next);
    } else if let Consumers(consumers::Reply::ListConsumers(it)) = &mut **reply {
        let mut cursor = it.next.unwrap_or_default();
        it.next = advance(it.next.map(|it| it.queue)).map(|queue| {
            cursor.queue = queue;
            cursor
        });
    }
}

//! Reads what an export needs of virtual hosts. The number of requests follows the number of
//! objects, and not that of virtual hosts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tanda_model::{
    BindingInfo, ExchangeInfo, Outcome, Quota, Subject, VhostId, VhostInfo,
    manage::{
        catalog::{NamedQueue, SliceDefinitions},
        policy::{PolicyEntry, ThrottleOverride},
        quotas::ListQuotas,
        schedules::{ListSchedules, PAGE_SCHEDULES_MAX, ScheduleError, ScheduleReport},
        work::{SampleWork, Selection},
    },
    settings::QueueDefinition,
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::task::coop::consume_budget;

use crate::listing::{self, ByVhost};
use crate::{collections::CollectTree, settings};

pub(super) struct Contents {
    pub(super) policies: ByVhost<PolicyEntry>,
    pub(super) overrides: ByVhost<ThrottleOverride>,
    /// Those of all subjects.
    pub(super) quotas: BTreeMap<Subject, Quota>,
    pub(super) exchanges: ByVhost<ExchangeInfo>,
    pub(super) bindings: ByVhost<BindingInfo>,
    pub(super) queues: ByVhost<NamedQueue<QueueDefinition>>,
    pub(super) schedules: ByVhost<NamedQueue<ScheduleReport>>,
}

impl Contents {
    /// It fails rather than omit an object. The result may also cover other virtual hosts.
    pub(super) async fn read(
        client: &LocalClient,
        vhosts: &[VhostInfo],
    ) -> Result<Self, ClientError> {
        let quotas = client.ask(ListQuotas { subject: None }).await?.into_iter();
        let queues = queues(client, vhosts).await?;
        Ok(Self {
            policies: listing::policies_by_vhost(client, vhosts).await?,
            overrides: super::overrides::list(client, listing::only(vhosts), None).await?,
            quotas: quotas.map(|it| (it.subject, it.quota)).collect_tree(),
            exchanges: listing::exchanges(client, vhosts).await?,
            bindings: listing::bindings(client, vhosts).await?,
            schedules: schedules(client, vhosts, &queues).await?,
            queues,
        })
    }
}

pub(super) async fn queues(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<ByVhost<NamedQueue<QueueDefinition>>, ClientError> {
    let vhost = listing::only(vhosts);
    let all = listing::slices(client, |from| SliceDefinitions { vhost, from }).await?;
    let mut all = listing::grouped(all, |a, b| a.0.cmp(&b.0)).await?;
    if client.cluster().is_none() {
        return Ok(all);
    }
    // A queue that no slice had is moving, or its group has no leader. A request for the queue
    // itself finds it, or fails.
    for (vhost, homes) in listing::homes_by_vhost(client, vhosts).await? {
        let known = all.entry(vhost).or_default();
        for (name, _) in homes {
            if let Err(at) = known.binary_search_by(|it| it.0.cmp(&name))
                && let Some(own) = settings::definition(&mut client.clone(), vhost, &name).await?
            {
                known.insert(at, (name, own));
            }
        }
    }
    Ok(all)
}

async fn schedules(
    client: &LocalClient,
    vhosts: &[VhostInfo],
    queues: &ByVhost<NamedQueue<QueueDefinition>>,
) -> Result<ByVhost<NamedQueue<ScheduleReport>>, ClientError> {
    let scheduled = scheduled_queues(client, vhosts).await?;
    let mut all = ByVhost::new();
    for (vhost, queues) in queues {
        for (name, _) in queues {
            consume_budget().await;
            if scheduled.contains(&(*vhost, Arc::clone(name))) {
                let found: &mut Vec<_> = all.entry(*vhost).or_default();
                let start = found.len();
                let add = |it| {
                    found.push((Arc::clone(name), it));
                    Ok::<_, ClientError>(())
                };
                if !visit_schedules(client, *vhost, name, add).await? {
                    found.truncate(start);
                }
            }
        }
    }
    Ok(all)
}

/// The queues that may have a schedule, in at least these virtual hosts.
pub(crate) async fn scheduled_queues(
    client: &LocalClient,
    vhosts: &[VhostInfo],
) -> Result<BTreeSet<(VhostId, Arc<str>)>, ClientError> {
    // A cluster's slices can lack a queue that moves or has no leader. Only a sample from the group
    // that serves a queue proves that it has no schedule, and only such a sample has a demand.
    let (vhost, is_cluster) = (listing::only(vhosts), client.cluster().is_some());
    let selection = if is_cluster {
        Selection::All
    } else {
        Selection::Scheduled
    };
    let samples = listing::slices(client, |from| SampleWork {
        vhost,
        from,
        selection,
    })
    .await?;
    let (mut scheduled, mut unscheduled) = (BTreeSet::new(), BTreeSet::new());
    for (queue, stats) in samples {
        consume_budget().await;
        if stats.schedules > 0 {
            scheduled.insert(queue);
        } else if stats.demand.is_some() {
            unscheduled.insert(queue);
        }
    }
    if is_cluster {
        for (vhost, homes) in listing::homes_by_vhost(client, vhosts).await? {
            for (name, _) in homes {
                consume_budget().await;
                let queue = (vhost, name);
                if !unscheduled.contains(&queue) {
                    scheduled.insert(queue);
                }
            }
        }
    }
    Ok(scheduled)
}

/// Reads a queue's schedules one page at a time. Returns whether the queue exists.
pub(crate) async fn visit_schedules<E: From<ClientError>>(
    client: &LocalClient,
    vhost: VhostId,
    queue: &str,
    mut visit: impl FnMut(ScheduleReport) -> Result<(), E>,
) -> Result<bool, E> {
    let mut after = None;
    loop {
        let request = ListSchedules {
            vhost,
            queue: queue.to_owned(),
            after,
            fairness_key: None,
            only_missed: false,
            limit: PAGE_SCHEDULES_MAX,
        };
        let page = match client.ask(request).await? {
            Ok(page) => page,
            Err(ScheduleError::QueueNotFound) => return Ok(false),
            Err(_) => return Err(ClientError::Unavailable(Outcome::NotExecuted).into()),
        };
        page.schedules.into_iter().try_for_each(&mut visit)?;
        after = page.next;
        if after.is_none() {
            return Ok(true);
        }
    }
}

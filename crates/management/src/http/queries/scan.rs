//! One scan over the groups. The meta group describes the queues of a group that does not answer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tanda_model::{
    AdminCall, ClusterView, GroupId, GroupReply, GroupRequest, QueueCounts, QueueLedger, VhostId,
    manage::{
        catalog::SliceCounts,
        controls::ControlSummary,
        monitor::{
            Depths, GROUP_SHIFT, QueueSample, SampleControls, SampleDirectory, SampleLedgers,
            SampleQueues, SampleTemporary, Slice, SumQueues, TemporaryQueue,
        },
        work::{SampleWork, Selection, WorkStats},
    },
};
use tanda_runtime::client::{ClientError, LocalClient};
use tokio::time::timeout;

use crate::collections::CollectTree;
use crate::http::cluster::quorum;

/// Longer than the election after a leader has failed, and well within a scrape's 10 seconds.
const GROUP_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct QueueScan<'a> {
    client: &'a LocalClient,
    /// The view at the start; `None` on a single node.
    pub(crate) view: Option<Arc<ClusterView>>,
    /// The data groups that have no leader or did not answer.
    unavailable: BTreeSet<GroupId>,
}

impl<'a> QueueScan<'a> {
    pub(crate) async fn begin(client: &'a LocalClient) -> Self {
        let view = quorum::settled_view(client).await;
        let unavailable = view.iter().flat_map(|it| without_leader(it)).collect_tree();
        Self {
            client,
            view,
            unavailable,
        }
    }

    pub(crate) fn available_groups(&self) -> Vec<GroupId> {
        let data = self.view.iter().flat_map(|it| &it.groups).map(|it| it.id);
        let all = std::iter::once(GroupId::META).chain(data);
        all.filter(|it| !self.unavailable.contains(it)).collect()
    }

    /// The `from` of a group's first slice.
    pub(crate) fn start_of(group: GroupId) -> u32 {
        u32::from(group.0) << GROUP_SHIFT
    }

    /// One slice of a group; the group's last has no `next`.
    pub(crate) async fn slice<T, C>(
        &self,
        group: GroupId,
        request: C,
    ) -> Result<Slice<T>, ClientError>
    where
        C: AdminCall<Reply = Slice<T>>,
    {
        let asked = self.client.ask(request);
        let mut slice = if group.is_meta() {
            asked.await?
        } else {
            let silent = ClientError::Unavailable(tanda_model::Outcome::NotExecuted);
            timeout(GROUP_TIMEOUT, asked).await.unwrap_or(Err(silent))?
        };
        slice
            .next
            .take_if(|it| *it >> GROUP_SHIFT != u32::from(group.0));
        Ok(slice)
    }

    /// The depths of the available queues. It costs less than their samples and holds no memory.
    pub(crate) async fn sum(&mut self) -> Result<Depths, ClientError> {
        let parts = self.visit(|from| SumQueues { from }).await?;
        Ok(parts
            .into_iter()
            .fold(Depths::default(), |sum, it| sum + it))
    }

    /// The available queues. One that is moving may appear twice.
    pub(crate) async fn sample(
        &mut self,
        vhost: Option<VhostId>,
    ) -> Result<Vec<Vec<QueueSample>>, ClientError> {
        self.visit_despite_moves(move |from| SampleQueues { vhost, from })
            .await
    }

    /// The available queues that have a pause, or held or cancelled messages.
    pub(crate) async fn controls(
        &mut self,
        vhost: Option<VhostId>,
    ) -> Result<BTreeMap<(VhostId, Arc<str>), ControlSummary>, ClientError> {
        let slices = self
            .visit_despite_moves(move |from| SampleControls { vhost, from })
            .await?;
        Ok(slices.into_iter().flatten().collect_tree())
    }

    /// The ledgers of the available queues, unless empty.
    pub(crate) async fn ledgers(
        &mut self,
        vhost: Option<VhostId>,
    ) -> Result<BTreeMap<(VhostId, Arc<str>), QueueLedger>, ClientError> {
        let slices = self.visit_despite_moves(move |from| SampleLedgers { vhost, from });
        Ok(slices.await?.into_iter().flatten().collect_tree())
    }

    /// The counts of one virtual host's available queues, by name. It may lack moving queues.
    pub(crate) async fn counts(
        &mut self,
        vhost: VhostId,
    ) -> Result<BTreeMap<Arc<str>, QueueCounts>, ClientError> {
        let vhost = Some(vhost);
        let slices = self.visit(move |from| SliceCounts { vhost, from }).await?;
        Ok(slices.into_iter().flatten().map(|it| it.1).collect_tree())
    }

    /// The selected queues among the available ones. It may lack moving queues.
    pub(crate) async fn work(
        &mut self,
        vhost: Option<VhostId>,
        selection: Selection,
    ) -> Result<BTreeMap<(VhostId, Arc<str>), WorkStats>, ClientError> {
        let mut all = BTreeMap::<_, WorkStats>::new();
        let request = move |from| SampleWork {
            vhost,
            from,
            selection,
        };
        for (queue, stats) in self.visit(request).await?.into_iter().flatten() {
            // Both groups list a moving queue, and only the one that serves it knows the demand.
            let known = all.entry(queue).or_insert(stats);
            if stats.demand.is_some() {
                *known = stats;
            }
        }
        Ok(all)
    }

    /// The entries of all slices.
    pub(crate) async fn list<T, C>(
        &mut self,
        request: impl Fn(u32) -> C + Copy,
    ) -> Result<Vec<T>, ClientError>
    where
        C: AdminCall<Reply = Slice<Vec<T>>>,
    {
        Ok(self.visit(request).await?.into_iter().flatten().collect())
    }

    /// The available queues that would lose messages if connections closed.
    pub(crate) async fn temporary(&mut self) -> Result<Vec<TemporaryQueue>, ClientError> {
        let slices = self.visit_despite_moves(|from| SampleTemporary { from });
        Ok(slices.await?.into_iter().flatten().collect())
    }

    /// The slices of all available groups. A queue that is moving may appear twice.
    pub(crate) async fn visit_despite_moves<T, C>(
        &mut self,
        request: impl Fn(u32) -> C + Copy,
    ) -> Result<Vec<T>, ClientError>
    where
        C: AdminCall<Reply = Slice<T>>,
    {
        let before = self.queues_by_group().await?;
        let slices = self.visit(request).await?;
        if self.queues_by_group().await? == before {
            return Ok(slices);
        }
        // A queue may have moved to a group that the scan had passed.
        drop(slices);
        self.visit(request).await
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.unavailable.is_empty()
    }

    /// The queues of the groups that were unavailable so far.
    pub(crate) async fn unavailable_queues(
        &self,
        vhost: Option<VhostId>,
    ) -> Result<Vec<QueueSample>, ClientError> {
        if self.is_complete() {
            return Ok(Vec::new());
        }
        let request = |from| SampleDirectory { vhost, from };
        let all = self
            .slices(GroupId::META, request)
            .await?
            .into_iter()
            .flatten();
        Ok(all
            .filter(|it| self.unavailable.contains(&it.group))
            .collect())
    }

    /// The number of queues in each data group.
    async fn queues_by_group(&self) -> Result<Vec<u32>, ClientError> {
        if self.view.is_some()
            && let GroupReply::QueuesByGroup(it) =
                self.client.ask(GroupRequest::QueuesByGroup).await?
        {
            return Ok(it.queues.into_iter().skip(1).collect());
        }
        Ok(Vec::new())
    }

    async fn visit<T, C>(
        &mut self,
        request: impl Fn(u32) -> C + Copy,
    ) -> Result<Vec<T>, ClientError>
    where
        C: AdminCall<Reply = Slice<T>>,
    {
        let mut parts = self.slices(GroupId::META, request).await?;
        let view = self.view.clone().unwrap_or_default();
        for group in &view.groups {
            if self.unavailable.contains(&group.id) {
                continue;
            }
            match self.slices(group.id, request).await {
                Ok(more) => parts.extend(more),
                Err(ClientError::Unavailable(_)) => {
                    self.unavailable.insert(group.id);
                    // One failure often affects several groups, and their timeouts would add up.
                    if let Some(views) = self.client.cluster() {
                        let newest = Arc::clone(&views.borrow());
                        self.unavailable
                            .extend(without_leader(&newest).filter(|it| *it > group.id));
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(parts)
    }

    async fn slices<T, C>(
        &self,
        group: GroupId,
        request: impl Fn(u32) -> C,
    ) -> Result<Vec<T>, ClientError>
    where
        C: AdminCall<Reply = Slice<T>>,
    {
        let (mut parts, mut next) = (Vec::new(), Some(Self::start_of(group)));
        while let Some(from) = next {
            let slice = self.slice(group, request(from)).await?;
            parts.push(slice.part);
            next = slice.next;
        }
        Ok(parts)
    }
}

fn without_leader(view: &ClusterView) -> impl Iterator<Item = GroupId> {
    view.groups
        .iter()
        .filter(|it| it.leader.is_none())
        .map(|it| it.id)
}

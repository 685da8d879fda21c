//! Takes the backups of all groups while no queue and no dead letter passes between them.

use std::{collections::BTreeMap, time::Duration};

use tanda_model::{ClusterView, GroupId, GroupReply, GroupRequest, NodeId};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Backup, GroupBackup, RemoteBackup, in_group};
use crate::{client::LocalClient, shard::Shard};

/// How long a backup waits for a move to end, or for a group to have a free and current replica.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Well below the minute that a hold lasts.
const RENEW_EVERY: Duration = Duration::from_secs(15);

/// A backup of everything confirmed so far, or the reason why there is none. Run it to its end,
/// or dead letters wait for a minute.
pub(super) async fn capture(shard: Shard, client: LocalClient) -> Result<Backup, String> {
    let Some(view) = shard.cluster() else {
        let source = GroupBackup::Local(Box::new(shard.backup(GroupId::META).await?));
        return Ok(Backup::new([(GroupId::META, source)].into()));
    };
    let held = async {
        let stamp = hold(&client).await?;
        let groups = view.borrow().groups.iter().map(|it| it.id).collect();
        let sources = tokio::select! {
            sources = capture_all(&shard, groups) => sources?,
            problem = keep_holding(&client, stamp) => return Err(problem),
        };
        renew(&client, stamp).await?;
        Ok(Backup::new(sources))
    };
    let backup = held.await;
    // Without an answer, the hold expires by itself.
    tokio::spawn(async move { client.ask(GroupRequest::Hold(false)).await });
    backup
}

async fn hold(client: &LocalClient) -> Result<u64, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match client.ask(GroupRequest::Hold(true)).await {
            Ok(GroupReply::Held(Some(stamp))) => return Ok(stamp),
            Ok(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            Ok(_) => {
                return Err(
                    "a queue is still being created or moved, or dead letters are \
                            on their way to a group that does not answer; see `tanda cluster \
                            status`"
                        .to_owned(),
                );
            }
            Err(_) => return Err("the node lags or reaches no leader; back up another node".into()),
        }
    }
}

async fn renew(client: &LocalClient, stamp: u64) -> Result<(), String> {
    let problem = "the cluster changed its leader, or another backup ran at the same time";
    let is_unchanged = hold(client).await? == stamp;
    is_unchanged.then_some(()).ok_or_else(|| problem.to_owned())
}

async fn keep_holding(client: &LocalClient, stamp: u64) -> String {
    loop {
        sleep(RENEW_EVERY).await;
        if let Err(problem) = renew(client, stamp).await {
            return problem;
        }
    }
}

async fn capture_all(
    shard: &Shard,
    groups: Vec<GroupId>,
) -> Result<BTreeMap<GroupId, GroupBackup>, String> {
    // The merge omits a queue that the meta group has forgotten, so the queue's group must be
    // captured later, when it holds the queue's dead letters separately.
    let meta = capture_group(shard, GroupId::META).await?;
    let (mut tasks, mut sources) = (JoinSet::new(), BTreeMap::from([(GroupId::META, meta)]));
    for group in groups {
        let shard = shard.clone();
        tasks.spawn(async move { (group, capture_group(&shard, group).await) });
    }
    while let Some(joined) = tasks.join_next().await {
        let (group, source) = joined.map_err(|error| error.to_string())?;
        sources.insert(group, source.map_err(|problem| in_group(group, problem))?);
    }
    Ok(sources)
}

/// Tries this node's replica, and then the others.
async fn capture_group(shard: &Shard, group: GroupId) -> Result<GroupBackup, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut problem = "no node with a replica is reachable; see `tanda cluster status`".into();
        if shard.has_member(group) {
            match shard.backup(group).await {
                Ok(source) => return Ok(GroupBackup::Local(Box::new(source))),
                Err(refused) => problem = refused,
            }
        }
        if let Some(transfers) = shard.transfers() {
            for node in other_replicas(&transfers.view(), group) {
                match RemoteBackup::capture(transfers, node, group).await {
                    Ok(source) => return Ok(GroupBackup::Remote(source)),
                    Err(refused) => problem = refused,
                }
            }
        }
        if deadline <= Instant::now() {
            return Err(problem);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// The leader comes last, because it has the most work.
fn other_replicas(view: &ClusterView, group: GroupId) -> Vec<NodeId> {
    let Some(group) = view.groups.iter().find(|it| it.id == group) else {
        return Vec::new();
    };
    let is_usable =
        |id: &NodeId| Some(*id) != view.own_id && view.node(*id).is_some_and(|it| it.is_reachable);
    let up = group.replicas.iter().filter(|it| it.is_up);
    let mut nodes: Vec<_> = up.map(|it| it.node).filter(is_usable).collect();
    nodes.sort_by_key(|id| Some(*id) == group.leader);
    nodes
}

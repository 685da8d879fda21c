//! Takes the backups of all groups while no queue and no dead letter passes between them.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::try_join_all;
use tanda_cluster::BackupPhase;
use tanda_model::{ClusterView, GroupId, GroupReply, GroupRequest};
use tokio::time::{Instant, sleep};

use super::{
    Backup,
    group::{GroupBackup, PATIENCE, RETRY_PAUSE},
};
use crate::{client::LocalClient, host::random, shard::Shard};

type Sources = BTreeMap<GroupId, GroupBackup>;

/// Each attempt pauses the clients, so there are few, with time between them.
const CUT_ATTEMPTS: u32 = 3;
const CUT_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Well below the minute that a hold lasts.
const RENEW_EVERY: Duration = Duration::from_secs(15);

/// A backup of everything confirmed so far, or the reason why there is none. Run it to its end,
/// or dead letters wait for a minute.
pub(super) async fn capture(shard: Shard, client: LocalClient) -> Result<Backup, String> {
    let Some(view) = shard.cluster() else {
        let mut source = GroupBackup::local();
        source
            .run(&shard, GroupId::META, BackupPhase::Whole)
            .await?;
        return Ok(Backup::new([(GroupId::META, source)].into()));
    };
    let held = async {
        let stamp = hold(&client).await?;
        let view = view.borrow().clone();
        let sources = tokio::select! {
            sources = capture_all(&shard, &client, &view) => sources?,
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
    is_unchanged.ok_or_else(|| problem.to_owned())
}

async fn keep_holding(client: &LocalClient, stamp: u64) -> String {
    loop {
        sleep(RENEW_EVERY).await;
        if let Err(problem) = renew(client, stamp).await {
            return problem;
        }
    }
}

/// The merge omits a queue that the meta group has forgotten, so the queue's group must be written
/// later, when it holds the queue's dead letters separately.
async fn capture_all(
    shard: &Shard,
    client: &LocalClient,
    view: &ClusterView,
) -> Result<Sources, String> {
    let mut groups: Vec<_> = view.groups.iter().map(|it| it.id).collect();
    if groups.is_empty() {
        return begin(shard, &[GroupId::META], BackupPhase::Whole, false).await;
    }
    groups.push(GroupId::META);
    let mut sources = cut(shard, client, &groups).await?;
    run(shard, &mut sources, BackupPhase::Write, GroupId::is_meta).await?;
    run(shard, &mut sources, BackupPhase::Write, |it| !it.is_meta()).await?;
    Ok(sources)
}

/// Fixes the log positions of all groups while no leader answers a client (ADR 41).
async fn cut(shard: &Shard, client: &LocalClient, groups: &[GroupId]) -> Result<Sources, String> {
    let mut attempts = 0;
    loop {
        let mut sources = begin(shard, groups, BackupPhase::Reserve, attempts > 0).await?;
        let id = random::u128();
        let mut result = expect_paused(client, GroupRequest::PauseEvents(id)).await;
        if result.is_ok() {
            result = run(shard, &mut sources, BackupPhase::Cut, |_| true).await;
        }
        let resumed = expect_paused(client, GroupRequest::ResumeEvents(id)).await;
        attempts += 1;
        match result.and(resumed) {
            Ok(()) => return Ok(sources),
            Err(problem) if attempts == CUT_ATTEMPTS => return Err(problem),
            Err(_) => drop(sources),
        }
        sleep(CUT_RETRY_PAUSE).await;
    }
}

async fn expect_paused(client: &LocalClient, request: GroupRequest) -> Result<(), String> {
    let problem = "the groups could not be saved as of one moment, because this node lags or a \
                   leader changed; see `tanda cluster status`, or back up another node";
    let is_paused = matches!(
        client.ask(request).await,
        Ok(GroupReply::EventsPaused(true))
    );
    is_paused.ok_or_else(|| problem.to_owned())
}

async fn begin(
    shard: &Shard,
    groups: &[GroupId],
    phase: BackupPhase,
    prefers_leaders: bool,
) -> Result<Sources, String> {
    let all = groups
        .iter()
        .map(|it| GroupBackup::begin(shard, *it, phase, prefers_leaders));
    let sources = try_join_all(all).await?;
    Ok(groups.iter().copied().zip(sources).collect())
}

async fn run(
    shard: &Shard,
    sources: &mut Sources,
    phase: BackupPhase,
    is_selected: fn(GroupId) -> bool,
) -> Result<(), String> {
    let selected = sources.iter_mut().filter(|it| is_selected(*it.0));
    let all: Vec<_> = selected
        .map(|(group, it)| it.run(shard, *group, phase))
        .collect();
    try_join_all(all).await.map(drop)
}

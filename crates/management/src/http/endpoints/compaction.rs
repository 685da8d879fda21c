//! `/api/tanda/compaction`: erases finished messages and schedules from the files of all nodes.

use std::time::Duration;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use tanda_api::compaction::{Compaction, CompactionStage, NodeCompaction};
use tanda_model::{GroupReply, GroupRequest};
use tanda_node::CompactionStage as Stage;
use tokio::time::{Instant, sleep};

use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::peers::{Call, Nodes};
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const PATH: &str = "/api/tanda/compaction";
/// Longer than the moves of the balancer take.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);
const MOVE_POLL: Duration = Duration::from_millis(100);

pub(super) fn routes(routes: &mut Routes) {
    routes.post(PATH, "Start a compaction on all nodes", start);
    routes.get(PATH, "Show the progress of the newest compaction", show);
}

async fn start(state: Api, auth: AuthContext) -> Answer<Compaction> {
    auth.require_superadmin("compact")?;
    // No node should copy its data for a compaction that another cannot take part in.
    ask(&state, Compact::Show, "the compaction has not started").await?;
    await_moves(&state).await?;
    auth.audit_success("compact", "");
    let consequence = "the compaction has not started on all nodes";
    ask(&state, Compact::Start, consequence).await.map(Json)
}

async fn show(state: Api, auth: AuthContext) -> Answer<Compaction> {
    auth.require_superadmin("compact")?;
    let consequence = "the compaction may be incomplete";
    ask(&state, Compact::Show, consequence).await.map(Json)
}

async fn ask(state: &ApiState, call: Compact, consequence: &str) -> Result<Compaction, Problem> {
    let (nodes, missing) = Nodes::All.ask(state, call).await?.into_parts();
    missing.check(consequence)?;
    Ok(Compaction {
        nodes: nodes.collect(),
    })
}

/// Waits for the running moves, whose chunks could bring a finished message to a new file.
async fn await_moves(state: &ApiState) -> Result<(), Problem> {
    let deadline = Instant::now() + MOVE_TIMEOUT;
    let mut awaited = moving_queues(state).await?;
    while let Some(queue) = awaited.first() {
        if deadline <= Instant::now() {
            return Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "busy",
                format!("the compaction has not started, because {queue} is moving"),
                "try again when the move has ended",
            ));
        }
        sleep(MOVE_POLL).await;
        let moving = moving_queues(state).await?;
        awaited.retain(|it| moving.contains(it));
    }
    Ok(())
}

async fn moving_queues(state: &ApiState) -> Result<Vec<String>, Problem> {
    if cluster::view(state).is_none() {
        return Ok(Vec::new());
    }
    let GroupReply::QueuesByGroup(scan) = state.client.ask(GroupRequest::QueuesByGroup).await?
    else {
        return Err(Problem::stopped());
    };
    let moves = scan.moves.iter();
    let names = moves.map(|it| format!("queue {:?} in virtual host {:?}", it.queue, it.vhost));
    Ok(names.collect())
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Compact {
    Start,
    Show,
}

impl Call for Compact {
    const METHOD: &str = "node.compact";
    type Reply = NodeCompaction;

    async fn answer(self, state: &ApiState) -> Result<NodeCompaction, Problem> {
        if self == Self::Start {
            state.compaction.begin().await;
        }
        let mut reply = NodeCompaction {
            node: cluster::own_name(state),
            ..NodeCompaction::default()
        };
        reply.stage = match state.compaction.status().await {
            None => CompactionStage::NotStarted,
            Some(Ok(progress)) => {
                reply.remaining_bytes = progress.remaining_bytes;
                stage_of(progress.stage)
            }
            Some(Err(error)) => {
                reply.error = Some(error);
                CompactionStage::Failed
            }
        };
        Ok(reply)
    }
}

const fn stage_of(stage: Stage) -> CompactionStage {
    match stage {
        Stage::AwaitingBackup => CompactionStage::AwaitingBackup,
        Stage::AwaitingMove => CompactionStage::AwaitingMove,
        Stage::AwaitingPeers => CompactionStage::AwaitingPeers,
        Stage::Starting => CompactionStage::Starting,
        Stage::Copying => CompactionStage::Copying,
        Stage::Erasing => CompactionStage::Erasing,
        Stage::Done => CompactionStage::Done,
    }
}

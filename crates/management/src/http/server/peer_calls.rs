//! Answers the calls of other nodes.

use std::sync::Arc;

use bytes::Bytes;
use tanda_runtime::cluster::rpc::Request;
use tokio::task::JoinSet;

use crate::blocking;
use crate::http::endpoints::{
    compaction, connections, events, history, node_metrics, nodes, overview::node_totals, queues,
};
use crate::http::peers::{
    Call,
    compatibility::{self, ReadCompatibility},
    sessions, tasks,
};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::http::views::{attention::quotas::ListRefusingRates, clients};

/// Runs until it is dropped. Returns at once on a single node.
pub(crate) async fn serve_peers(state: Arc<ApiState>) {
    let Some(mut calls) = state.rpc.as_ref().map(|it| it.listen()) else {
        return;
    };
    let mut tasks = JoinSet::new();
    tasks.spawn(sessions::copy_from_peers(Arc::clone(&state)));
    tasks.spawn(compatibility::run(Arc::clone(&state)));
    while let Some(call) = calls.recv().await {
        while tasks.try_join_next().is_some() {}
        let work = Box::pin(dispatch(Arc::clone(&state), call.request.clone()));
        tasks.spawn(call.answer(work));
    }
}

async fn dispatch(state: Arc<ApiState>, request: Request) -> Result<Bytes, String> {
    macro_rules! calls {
        ($($call:ty,)*) => {
            match request.method.as_str() {
                $(<$call>::METHOD => answer::<$call>(&state, &request.body).await,)*
                other => Err(format!("its release lacks the call {other:?}; upgrade it")),
            }
        };
    }
    calls! {
        ListRefusingRates,
        ReadCompatibility,
        compaction::Compact,
        connections::CloseConnections,
        clients::DescribeClients,
        connections::FindConnection,
        connections::ListRows,
        connections::ShowChannel,
        events::ReadEvents,
        history::ReadHistory,
        tasks::FindTask,
        tasks::ListTasks,
        node_metrics::ReadMetrics,
        node_totals::ReadTotals,
        nodes::DescribeNode,
        queues::history::ReadQueueHistory,
        sessions::ClaimRefresh,
        sessions::ListSessions,
        sessions::SyncSession,
    }
}

async fn answer<C: Call>(state: &ApiState, body: &[u8]) -> Result<Bytes, String> {
    let call: Option<C> = serde_json::from_slice(body).ok();
    let call = call.ok_or("it cannot read the request; run the same release on all nodes")?;
    let reply = call.answer(state).await.map_err(|it| it.to_string())?;
    let encoded = blocking::run(move || serde_json::to_vec(&reply)).await;
    let encoded = encoded.map_err(|it| Problem::from(it).to_string())?;
    encoded.map(Bytes::from).map_err(|it| it.to_string())
}

//! Asks the nodes of a cluster about the state that each keeps for itself. A single node takes the
//! same path, and asks only itself.
//!
//! The node that received the HTTP request checks the permissions and writes the audit record.

pub(crate) mod compatibility;
pub(crate) mod jobs;
mod missing;
pub(crate) mod sessions;

use std::sync::Arc;

use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tanda_model::NodeId;
use tanda_runtime::cluster::rpc::{CallError, Request, Rpc};
use tokio::task::{JoinSet, spawn_blocking};

pub(crate) use self::missing::Missing;
use super::{cluster, protocol::problem::Problem, state::ApiState};

/// A longer reply is decoded on another thread, where it delays no connection's task.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// A request that every node answers. Requests and replies travel as JSON between releases, so a
/// new field needs a default.
pub(crate) trait Call: Serialize + DeserializeOwned + Send {
    const METHOD: &str;
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    fn answer(self, state: &ApiState) -> impl Future<Output = Result<Self::Reply, Problem>> + Send;
}

/// The nodes to ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nodes {
    All,
    Others,
    /// A single node has the ID 0. A node that is no member neither answers nor is missing.
    One(NodeId),
}

pub(crate) struct Replies<T> {
    /// Sorted by ID, so that every node merges them alike.
    pub(crate) by_node: Vec<(NodeId, T)>,
    pub(crate) missing: Missing,
}

impl Nodes {
    /// Asks the nodes concurrently. Fails only if this node's own answer does.
    pub(crate) async fn ask<C: Call>(
        self,
        state: &ApiState,
        call: C,
    ) -> Result<Replies<C::Reply>, Problem> {
        let view = cluster::view(state).unwrap_or_default();
        let (own, mut calls) = (view.own_id.unwrap_or_default(), JoinSet::new());
        let includes = |node| match self {
            Self::All => true,
            Self::Others => node != own,
            Self::One(only) => node == only,
        };
        if let Some(rpc) = state.rpc.as_ref() {
            let request = Request {
                method: C::METHOD.to_owned(),
                body: json!(call).to_string().into(),
            };
            let members = view.nodes.iter().map(|it| it.id);
            for node in members.filter(|it| *it != own && includes(*it)) {
                let reply = ask_peer::<C::Reply>(Arc::clone(rpc), node, request.clone());
                calls.spawn(async move { (node, reply.await) });
            }
        }
        let mut outcomes = Vec::new();
        if includes(own) {
            outcomes.push((own, Ok(call.answer(state).await?)));
        }
        while let Some(outcome) = calls.join_next().await {
            outcomes.push(outcome.ok().ok_or_else(Problem::stopped)?);
        }
        outcomes.sort_by_key(|it| it.0);
        let (mut by_node, mut missing) = (Vec::new(), Missing::default());
        for (node, outcome) in outcomes {
            match outcome {
                Ok(reply) => by_node.push((node, reply)),
                Err(error) => missing.add(node, &error),
            }
        }
        Ok(Replies { by_node, missing })
    }
}

impl<T> Replies<T> {
    pub(crate) fn into_parts(self) -> (impl Iterator<Item = T>, Missing) {
        (self.by_node.into_iter().map(|it| it.1), self.missing)
    }
}

impl<T> Replies<Option<T>> {
    /// The object that one of the nodes has. It is `None` only if all of them answered.
    pub(crate) fn found(self, what: &str) -> Result<Option<T>, Problem> {
        let found = self.by_node.into_iter().find_map(|it| it.1);
        if found.is_none() {
            self.missing
                .check(&format!("the state of {what} is unknown"))?;
        }
        Ok(found)
    }
}

async fn ask_peer<T: DeserializeOwned + Send + 'static>(
    rpc: Arc<Rpc>,
    node: NodeId,
    request: Request,
) -> Result<T, CallError> {
    let reply = rpc.call(node, request).await?;
    let is_short = reply.len() <= INLINE_BYTES_MAX;
    let decode = move || serde_json::from_slice(&reply).ok();
    let decoded = match is_short {
        true => decode(),
        false => spawn_blocking(decode).await.ok().flatten(),
    };
    let problem = "its reply is unreadable; run the same release on all nodes";
    decoded.ok_or_else(|| CallError::Failed(problem.to_owned()))
}

//! Asks the nodes of a cluster about the state that each keeps for itself. A single node takes the
//! same path, and asks only itself.
//!
//! The node that received the HTTP request checks the permissions and writes the audit record.

pub(crate) mod compatibility;
mod missing;
pub(crate) mod sessions;
pub(crate) mod tasks;

use std::{any::Any, pin::Pin, sync::Arc};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tanda_model::NodeId;
use tanda_runtime::cluster::rpc::{CallError, Request, Rpc};
use tokio::task::JoinSet;

pub(crate) use self::missing::Missing;
use super::{cluster, protocol::Problem, state::ApiState};
use crate::{blocking, collections};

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

type AnyReply = Box<dyn Any + Send>;
type OwnAnswer<'a> = Pin<Box<dyn Future<Output = Result<AnyReply, Problem>> + Send + 'a>>;
type Decode = fn(&[u8]) -> Option<AnyReply>;

impl Nodes {
    /// Asks the nodes concurrently. Fails only if this node's own answer does.
    pub(crate) async fn ask<C: Call>(
        self,
        state: &ApiState,
        call: C,
    ) -> Result<Replies<C::Reply>, Problem> {
        let request = state.rpc.as_ref().map(|_| Request {
            method: C::METHOD.to_owned(),
            body: json!(call).to_string().into(),
        });
        let answer: OwnAnswer<'_> =
            Box::pin(async move { Ok(Box::new(call.answer(state).await?) as AnyReply) });
        let decode: Decode =
            |bytes| Some(Box::new(serde_json::from_slice::<C::Reply>(bytes).ok()?));
        let Replies { by_node, missing } = self.ask_untyped(state, request, answer, decode).await?;
        // Both `answer` and `decode` return a `C::Reply`.
        let typed = |(node, reply): (NodeId, AnyReply)| Some((node, *reply.downcast().ok()?));
        let by_node = by_node.into_iter().filter_map(typed).collect();
        Ok(Replies { by_node, missing })
    }

    /// Not generic, so that its tasks are compiled once for all calls.
    async fn ask_untyped(
        self,
        state: &ApiState,
        request: Option<Request>,
        answer: OwnAnswer<'_>,
        decode: Decode,
    ) -> Result<Replies<AnyReply>, Problem> {
        let view = cluster::view(state).unwrap_or_default();
        let (own, mut calls) = (view.own_id.unwrap_or_default(), JoinSet::new());
        let includes = |node| match self {
            Self::All => true,
            Self::Others => node != own,
            Self::One(only) => node == only,
        };
        if let Some((rpc, request)) = state.rpc.as_ref().zip(request) {
            let members = view.nodes.iter().map(|it| it.id);
            for node in members.filter(|it| *it != own && includes(*it)) {
                let reply = ask_peer(Arc::clone(rpc), node, request.clone(), decode);
                calls.spawn(async move { (node, reply.await) });
            }
        }
        let mut outcomes = Vec::new();
        if includes(own) {
            outcomes.push((own, Ok(answer.await?)));
        }
        while let Some(outcome) = calls.join_next().await {
            outcomes.push(outcome.ok().ok_or_else(Problem::stopped)?);
        }
        collections::sort_by_key(&mut outcomes, |(node, _)| *node);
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
        (
            self.by_node.into_iter().map(|(_, reply)| reply),
            self.missing,
        )
    }
}

impl<T> Replies<Option<T>> {
    /// The object that one of the nodes has. It is `None` only if all of them answered.
    pub(crate) fn found(self, what: &str) -> Result<Option<T>, Problem> {
        let found = self.by_node.into_iter().find_map(|(_, reply)| reply);
        if found.is_none() {
            self.missing
                .check(&format!("the state of {what} is unknown"))?;
        }
        Ok(found)
    }
}

async fn ask_peer(
    rpc: Arc<Rpc>,
    node: NodeId,
    request: Request,
    decode: Decode,
) -> Result<AnyReply, CallError> {
    let reply = rpc.call(node, request).await?;
    let is_short = reply.len() <= INLINE_BYTES_MAX;
    let decode = move || decode(&reply);
    let decoded = match is_short {
        true => decode(),
        false => blocking::run(decode).await.ok().flatten(),
    };
    let problem = "its reply is unreadable; run the same release on all nodes";
    decoded.ok_or_else(|| CallError::Failed(problem.to_owned()))
}

//! The nodes and groups that an answer does not cover.

use std::convert::Infallible;

use axum::{
    http::{HeaderValue, StatusCode},
    response::{IntoResponseParts, ResponseParts},
};
use tanda_api::partial::{HEADER, MissingNode, MissingReason};
use tanda_model::{GroupId, NodeId};
use tanda_runtime::cluster::rpc::CallError;

use crate::collections;
use crate::http::cluster;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// Proxies limit the size of a response's head.
const HEADER_CHARS_MAX: usize = 2048;

/// As a part of a response, it sets [`HEADER`] unless it is empty.
#[derive(Debug, Default)]
pub(crate) struct Missing {
    nodes: Vec<MissingNode>,
    groups: Vec<GroupId>,
}

impl Missing {
    /// The data groups that have no leader, which a request to all groups leaves out. Call it
    /// before and after that request.
    pub(crate) fn leaderless_groups(state: &ApiState) -> Self {
        let view = cluster::view(state).unwrap_or_default();
        let groups = view.groups.iter().filter(|it| it.leader.is_none());
        Self {
            nodes: Vec::new(),
            groups: groups.map(|it| it.id).collect(),
        }
    }

    pub(super) fn add(&mut self, node: NodeId, error: &CallError) {
        let (reason, message) = if let CallError::Failed(text) = error {
            (MissingReason::Failed, format!("could not answer: {text}"))
        } else {
            (MissingReason::Unreachable, "did not answer".to_owned())
        };
        self.nodes.push(MissingNode {
            node: cluster::name(Some(node)),
            reason,
            message,
        });
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.groups.retain(|it| !other.groups.contains(it));
        self.groups.extend(other.groups);
        self.nodes.extend(other.nodes);
        collections::sort_by(&mut self.nodes, |a, b| a.node.cmp(&b.node));
        self.nodes.dedup_by(|a, b| a.node == b.node);
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.groups.is_empty()
    }

    /// The value of the field `missing_nodes`.
    pub(crate) fn nodes(&self) -> Vec<MissingNode> {
        self.nodes.clone()
    }

    /// Fails with 503 if a node is missing. The error starts with `consequence`.
    pub(crate) fn check(&self, consequence: &str) -> Result<(), Problem> {
        if self.nodes.is_empty() {
            return Ok(());
        }
        let hint = "check `tanda cluster status`, and try again";
        let message = format!("{consequence}, because {}", self.text());
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Err(Problem::new(status, "node_unreachable", message, hint))
    }

    /// For example, `tanda@2, tanda@3 did not answer`.
    fn text(&self) -> String {
        let chunks = self.nodes.chunk_by(|a, b| a.message == b.message);
        let of_nodes = chunks.filter_map(|chunk| {
            let nodes: Vec<_> = chunk.iter().map(|it| it.node.as_str()).collect();
            Some(format!("{} {}", nodes.join(", "), chunk.first()?.message))
        });
        let groups = self.groups.iter();
        let of_groups = groups.map(|it| format!("group {it} has no leader"));
        of_nodes.chain(of_groups).collect::<Vec<_>>().join("; ")
    }
}

impl IntoResponseParts for Missing {
    type Error = Infallible;

    fn into_response_parts(self, mut parts: ResponseParts) -> Result<ResponseParts, Infallible> {
        let mut text = self.text().replace(|it| !matches!(it, ' '..='~'), "?");
        text.truncate(HEADER_CHARS_MAX);
        if !self.is_empty()
            && let Ok(value) = HeaderValue::try_from(text)
        {
            parts.headers_mut().insert(HEADER, value);
        }
        Ok(parts)
    }
}

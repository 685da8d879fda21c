//! The nodes that an answer does not cover.

use std::convert::Infallible;

use axum::{
    http::{HeaderValue, StatusCode},
    response::{IntoResponseParts, ResponseParts},
};
use tanda_api::partial::{HEADER, MissingNode, MissingReason};
use tanda_model::NodeId;
use tanda_runtime::cluster::rpc::{CallError, Rpc};

use crate::collections;
use crate::http::cluster;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// Proxies limit the size of a response's head.
const HEADER_CHARS_MAX: usize = 2048;

/// As a part of a response, it sets [`HEADER`] unless it is empty.
#[derive(Debug, Default)]
pub(crate) struct Missing(Vec<MissingNode>);

impl Missing {
    /// All other nodes if the cluster's version has no calls, and otherwise none.
    pub(crate) fn until_finalized(state: &ApiState) -> Self {
        let mut missing = Self::default();
        if let Some(view) = cluster::view(state).filter(|it| !Rpc::is_supported(it)) {
            for node in view.nodes.iter().filter(|it| Some(it.id) != view.own_id) {
                missing.add(node.id, &CallError::NotFinalized);
            }
        }
        missing
    }

    pub(super) fn add(&mut self, node: NodeId, error: &CallError) {
        let (reason, message) = match error {
            CallError::Unreachable => (MissingReason::Unreachable, "did not answer".to_owned()),
            CallError::NotFinalized => (
                MissingReason::NotFinalized,
                "cannot be asked until `tanda cluster finalize` completes the upgrade".to_owned(),
            ),
            CallError::Failed(text) => (MissingReason::Failed, format!("could not answer: {text}")),
        };
        self.0.push(MissingNode {
            node: cluster::name(Some(node)),
            reason,
            message,
        });
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
        collections::sort_by(&mut self.0, |a, b| a.node.cmp(&b.node));
        self.0.dedup_by(|a, b| a.node == b.node);
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of the field `missing_nodes`.
    pub(crate) fn nodes(&self) -> Vec<MissingNode> {
        self.0.clone()
    }

    /// Fails with 503 if a node is missing. The error starts with `consequence`.
    pub(crate) fn check(&self, consequence: &str) -> Result<(), Problem> {
        let Some(first) = self.0.first() else {
            return Ok(());
        };
        let (code, hint) = match first.reason == MissingReason::NotFinalized {
            true => ("not_finalized", "until then, send the request to each node"),
            false => (
                "node_unreachable",
                "check `tanda cluster status`, and try again",
            ),
        };
        let message = format!("{consequence}, because {}", self.text());
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Err(Problem::new(status, code, message, hint))
    }

    /// For example, `tanda@2, tanda@3 did not answer`.
    fn text(&self) -> String {
        let groups = self.0.chunk_by(|a, b| a.message == b.message);
        let clauses = groups.filter_map(|group| {
            let nodes: Vec<_> = group.iter().map(|it| it.node.as_str()).collect();
            Some(format!("{} {}", nodes.join(", "), group.first()?.message))
        });
        clauses.collect::<Vec<_>>().join("; ")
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

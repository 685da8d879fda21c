//! Cluster requests.

use tanda_model::{AdminRequest, ClusterChange, NodeId, Rebalancing};
use tanda_wire::cursor::{DecodeError, Reader};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::cluster::{
    DrainNode, DrainNodeResult, GetClusterStatus, MoveQueueLeader, RebalancingMode, SetRebalancing,
    SetRebalancingResult,
};

use super::cluster_replies;
use super::link::{Link, RawRequest};
use super::slots::RequestKind;
use tanda_model::GroupRequest;

/// Validates the names now and parses them again when the engine's list arrives, so that millions
/// of names need no memory beyond their frame.
pub(super) fn on_routes(link: &mut Link, call: RawRequest) {
    for name in RouteNames::new(&call.body) {
        if let Err(error) = name {
            return link.bad_body(&call, error);
        }
    }
    if lacks_leader(link) {
        return cluster_replies::routes(link, call.request_id, &call.body, None);
    }
    link.ask(
        call.request_id,
        RequestKind::Routes(call.body),
        GroupRequest::ListHomes(link.protocol.vhost.id).into(),
    );
}

/// The queue names of a `GetRoutes` body; yields nothing after an error.
pub(super) struct RouteNames<'a> {
    reader: Reader<'a>,
    /// Names remaining, or the error from reading the count.
    left: Result<u32, Option<DecodeError>>,
}

impl<'a> RouteNames<'a> {
    pub(super) fn new(body: &'a [u8]) -> Self {
        let mut reader = Reader::new(body);
        let left = reader.u32_be().map_err(Some);
        Self { reader, left }
    }

    /// Whether the request is for all queues.
    pub(super) const fn is_all(&self) -> bool {
        matches!(self.left, Ok(0))
    }
}

impl<'a> Iterator for RouteNames<'a> {
    type Item = Result<&'a str, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        let left = match &mut self.left {
            Ok(left) => left,
            Err(error) => return error.take().map(Err),
        };
        *left = left.checked_sub(1)?;
        let name = self
            .reader
            .u16_be()
            .and_then(|len| self.reader.utf8(len.into(), "string"));
        if name.is_err() {
            *left = 0;
        }
        Some(name)
    }
}

pub(super) fn on_drain_node(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<DrainNode>(call) else {
        return;
    };
    if link.protocol.cluster.is_none() {
        // A single node has no ID.
        let error_code = ErrorCode::NodeNotFound;
        return link
            .outbound
            .body(call.request_id, &DrainNodeResult { error_code });
    }
    let change = if frame.drain {
        ClusterChange::Drain(NodeId(frame.node_id))
    } else {
        ClusterChange::CancelDrain(NodeId(frame.node_id))
    };
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::ChangeCluster(change),
    );
}

/// Looks up the queue first, because a missing queue is the more useful error.
pub(super) fn on_move_leader(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<MoveQueueLeader<'_>>(call) else {
        return;
    };
    let name = frame.queue.to_owned();
    link.ask(
        call.request_id,
        RequestKind::MoveLeader(NodeId(frame.target_node_id)),
        AdminRequest::InspectQueue {
            vhost: link.protocol.vhost.id,
            name,
        },
    );
}

pub(super) fn on_set_rebalancing(link: &mut Link, call: &RawRequest) {
    let Some(frame) = link.decode::<SetRebalancing>(call) else {
        return;
    };
    let rebalancing = match RebalancingMode::from_wire(frame.mode) {
        Some(RebalancingMode::Enabled) => Rebalancing::Enabled,
        Some(RebalancingMode::Paused) => Rebalancing::Paused {
            pause_ms: frame.pause_ms,
        },
        Some(RebalancingMode::Disabled) => Rebalancing::Disabled,
        None => {
            let error_code = ErrorCode::InvalidConfigValue;
            return link
                .outbound
                .body(call.request_id, &SetRebalancingResult { error_code });
        }
    };
    link.ask(
        call.request_id,
        RequestKind::Admin,
        AdminRequest::SetRebalancing(rebalancing),
    );
}

pub(super) fn on_cluster_status(link: &mut Link, call: &RawRequest) {
    if link.decode::<GetClusterStatus>(call).is_none() {
        return;
    }
    if lacks_leader(link) {
        return cluster_replies::status(link, call.request_id, None);
    }
    link.ask(
        call.request_id,
        RequestKind::ClusterStatus,
        AdminRequest::ClusterStatus,
    );
}

fn lacks_leader(link: &Link) -> bool {
    link.protocol
        .cluster
        .as_ref()
        .is_some_and(|it| !it.reaches_leader())
}

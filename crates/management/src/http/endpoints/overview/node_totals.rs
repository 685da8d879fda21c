//! The part of the overview that each node counts for itself.

use serde::{Deserialize, Serialize};
use tanda_api::overview::{Context, Listener};

use crate::http::peers::{Call, Missing, Nodes};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::http::views::nodes;

/// A counter and its rate.
type Rated = (u64, f64);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeTotals {
    pub(super) connections: usize,
    pub(super) channels: u64,
    pub(super) connections_opened: Rated,
    pub(super) connections_closed: Rated,
    pub(super) channels_opened: Rated,
    pub(super) channels_closed: Rated,
    pub(super) listeners: Vec<Listener>,
    pub(super) contexts: Vec<Context>,
}

impl NodeTotals {
    /// The sum over all nodes. This node's listeners come first.
    pub(super) async fn sum(state: &ApiState) -> Result<(Self, Missing), Problem> {
        let (others, missing) = Nodes::Others.ask(state, ReadTotals {}).await?.into_parts();
        let own = ReadTotals {}.answer(state).await?;
        Ok((others.fold(own, Self::plus), missing))
    }

    fn plus(self, other: Self) -> Self {
        let sum = |a: Rated, b: Rated| (a.0.saturating_add(b.0), a.1 + b.1);
        Self {
            connections: self.connections.saturating_add(other.connections),
            channels: self.channels.saturating_add(other.channels),
            connections_opened: sum(self.connections_opened, other.connections_opened),
            connections_closed: sum(self.connections_closed, other.connections_closed),
            channels_opened: sum(self.channels_opened, other.channels_opened),
            channels_closed: sum(self.channels_closed, other.channels_closed),
            listeners: self.listeners.into_iter().chain(other.listeners).collect(),
            contexts: self.contexts.into_iter().chain(other.contexts).collect(),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadTotals {}

impl Call for ReadTotals {
    const METHOD: &str = "node.totals";
    type Reply = NodeTotals;

    async fn answer(self, state: &ApiState) -> Result<NodeTotals, Problem> {
        let totals = state.registry.totals();
        let rated = |of| {
            state
                .monitor
                .broker_history
                .rated(state.clock.now(), &totals, of)
        };
        let all = || state.listeners.iter();
        Ok(NodeTotals {
            connections: state.messaging_limit.now(),
            channels: totals.channels,
            connections_opened: rated(|it| it.connections_opened),
            connections_closed: rated(|it| it.connections_closed),
            channels_opened: rated(|it| it.channels_opened),
            channels_closed: rated(|it| it.channels_closed),
            listeners: all().map(|it| nodes::listener(state, it)).collect(),
            contexts: all().filter_map(|it| nodes::context(state, it)).collect(),
        })
    }
}

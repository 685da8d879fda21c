//! Samples the broker in the background, and keeps its histories and the attention list.

pub(crate) mod attention;
pub(crate) mod broker_history;
mod link_sweeper;
mod observer;
pub(crate) mod queue_history;
mod sample_copy;
mod sampler;

use std::sync::Arc;

use tokio::task::JoinSet;

pub(crate) use self::sampler::QueueKey;
use self::{
    attention::{AttentionMonitor, Updater},
    broker_history::BrokerHistory,
    observer::Observer,
    queue_history::QueueHistory,
    sampler::Sampler,
};
use super::deps::ApiDeps;

#[derive(Debug)]
pub(crate) struct Monitor {
    deps: Arc<ApiDeps>,
    pub(crate) broker_history: BrokerHistory,
    pub(crate) queue_history: QueueHistory,
    pub(crate) attention: AttentionMonitor,
}

impl Monitor {
    pub(crate) fn new(deps: Arc<ApiDeps>) -> Self {
        Self {
            broker_history: BrokerHistory::default(),
            queue_history: QueueHistory::new(deps.config.memory_limit.0),
            attention: AttentionMonitor::new(deps.config.attention_threshold, deps.clock.now()),
            deps,
        }
    }

    pub(crate) fn start(self: &Arc<Self>, tasks: &mut JoinSet<()>) {
        tasks.spawn(sampler::sample_totals(Arc::clone(self)));
        tasks.spawn(Updater(Arc::clone(self)).run());
        tasks.spawn(Observer::new(Arc::clone(self)).run());
        tasks.spawn(Sampler::new(Arc::clone(self)).run());
        tasks.spawn(link_sweeper::LinkSweeper::run(Arc::clone(self)));
    }
}

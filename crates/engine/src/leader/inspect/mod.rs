//! Read-only views of the leader: statistics, listings, explanations and invariant checks.

pub(crate) mod details;
pub(crate) mod explain;
pub(crate) mod invariants;
pub(crate) mod listing;
pub(crate) mod stats;
pub(crate) mod throttles;

use super::agenda::Agenda;
use super::cleanup::DeletedQueues;
use super::delivery::consumers::Consumers;
use super::pressure::Pressure;
use super::publish::key_limits::KeyLimits;
use super::queue::Queue;
use super::quota::Quotas;
use super::routing::traffic::Traffic;
use crate::state::queues::Queues;
use crate::state::topology::Topology;
use crate::throttle::registry::Throttles;
use crate::{Engine, EngineConfig};

pub(crate) struct Inspector<'a> {
    config: &'a EngineConfig,
    queues: &'a Queues<Queue>,
    consumers: &'a Consumers,
    throttles: &'a Throttles,
    quotas: &'a Quotas,
    key_limits: &'a KeyLimits,
    topology: &'a Topology,
    traffic: &'a Traffic,
    agenda: &'a Agenda,
    pressure: &'a Pressure,
    deleted_queues: &'a DeletedQueues,
}

impl Engine {
    pub(crate) const fn inspector(&self) -> Inspector<'_> {
        Inspector {
            config: &self.config,
            queues: &self.state.queues,
            consumers: &self.consumers,
            throttles: &self.throttles,
            quotas: &self.quotas,
            key_limits: &self.key_limits,
            topology: &self.state.topology,
            traffic: &self.routes.traffic,
            agenda: &self.agenda,
            pressure: &self.pressure,
            deleted_queues: &self.deleted_queues,
        }
    }
}

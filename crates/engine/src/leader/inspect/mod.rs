//! Read-only views of the leader: statistics, listings, explanations and invariant checks.

pub(crate) mod consumers;
mod describe;
pub(crate) mod details;
mod exchanges;
mod explain;
mod invariants;
pub(crate) mod listing;
pub(crate) mod metrics;
pub(crate) mod routes;
mod sampler;
pub(crate) mod stats;
pub(crate) mod throttle_list;
pub(crate) mod throttles;

use tanda_routing::Topology;

use crate::leader::agenda::Agenda;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::enqueue::key_limits::KeyLimits;
use crate::leader::pressure::Pressure;
use crate::leader::queue::Queue;
use crate::leader::quota::Quotas;
use crate::leader::routing::traffic::Traffic;
use crate::state::queues::Queues;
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

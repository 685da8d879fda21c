//! What operators see and ask of the leader. No delivery depends on it.
//!
//! [`activity`] has the counters that a queue keeps for them, and [`operations`] their requests
//! that run in slices. The other modules are read-only views: statistics, listings, explanations
//! and invariant checks.

pub(crate) mod activity;
pub(crate) mod catalog;
pub(crate) mod consistency;
pub(crate) mod consumers;
mod costs;
mod demand;
mod describe;
pub(crate) mod details;
mod exchanges;
mod explain;
mod invariants;
pub(crate) mod job_batches;
mod jobs;
pub(crate) mod key_lookup;
mod lane_selection;
pub(crate) mod listing;
pub(crate) mod metrics;
pub(crate) mod move_size;
mod named_jobs;
pub(crate) mod operations;
pub(crate) mod routes;
pub(crate) mod sample_changes;
mod sampler;
mod shares;
mod starvation;
pub(crate) mod stats;
mod tenant;
mod tenant_backlog;
mod tenant_rows;
mod throttle_backlog;
mod throttle_faults;
pub(crate) mod throttles;
mod times;
mod vhost_memory;
pub(crate) mod work;

use tanda_model::EngineConfig;
use tanda_routing::Topology;

use crate::leader::agenda::Agenda;
use crate::leader::consumers::Consumers;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::key_limits::KeyLimits;
use crate::leader::pressure::Pressure;
use crate::leader::queue::Queue;
use crate::leader::quota::Quotas;
use crate::leader::routing::RouteScratch;
use crate::leader::routing::traffic::Traffic;
use crate::leader::store::lease_budget::LeaseBudget;
use crate::state::queues::Queues;
use crate::throttle::registry::Throttles;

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
    leases: &'a LeaseBudget,
}

impl<'a> Inspector<'a> {
    pub(crate) const fn new(
        core: &'a LeaderCore,
        inbound: &'a Inbound,
        routes: &'a RouteScratch,
    ) -> Self {
        let LeaderCore {
            store,
            consumers,
            throttles,
        } = core;
        Self {
            config: store.config(),
            queues: store.queues(),
            consumers,
            throttles,
            quotas: store.quotas(),
            key_limits: &inbound.key_limits,
            topology: store.topology(),
            traffic: &routes.traffic,
            agenda: store.agenda(),
            pressure: store.pressure(),
            leases: store.leases(),
        }
    }
}

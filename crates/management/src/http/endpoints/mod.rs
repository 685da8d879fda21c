//! The handlers, with one module for each resource. None of these modules imports from another.

mod attention;
mod backup;
mod broker;
pub(crate) mod cluster;
pub(crate) mod compaction;
pub(crate) mod connections;
mod definitions;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod history;
mod job_batches;
mod keys;
mod limits;
pub(crate) mod login;
mod messages;
mod metrics;
pub(crate) mod node_metrics;
pub(crate) mod nodes;
pub(crate) mod overview;
mod permissions;
mod policies;
pub(crate) mod queues;
mod quotas;
pub(crate) mod reports;
mod routing;
mod running;
mod runtime_config;
mod schedules;
mod scripts;
mod store;
mod tenant;
mod tenant_list;
mod tenant_pause;
mod throttle_limits;
mod throttles;
pub(crate) mod ui;
pub(crate) mod upgrade;
mod users;
mod vhosts;

use super::route_table::Routes;

/// The functions that add each module's routes.
const MODULES: &[fn(&mut Routes)] = &[
    health::routes,
    backup::routes,
    scripts::routes,
    attention::routes,
    broker::routes,
    cluster::routes,
    compaction::routes,
    connections::routes,
    queues::controls::routes,
    definitions::routes,
    events::routes,
    health::checks::routes,
    job_batches::routes,
    keys::routes,
    messages::routes,
    login::routes,
    limits::routes,
    quotas::routes,
    history::routes,
    metrics::routes,
    node_metrics::routes,
    nodes::routes,
    overview::routes,
    policies::parameters::routes,
    permissions::routes,
    policies::routes,
    queues::list::routes,
    queues::settings::routes,
    queues::routes,
    reports::routes,
    running::routes,
    runtime_config::routes,
    schedules::routes,
    store::routes,
    tenant::routes,
    tenant_list::routes,
    tenant_pause::routes,
    throttle_limits::routes,
    throttles::routes,
    routing::routes,
    upgrade::routes,
    users::routes,
    vhosts::routes,
];

pub(super) fn routes() -> Routes {
    let mut routes = Routes::default();
    for add in MODULES {
        add(&mut routes);
    }
    routes
}

//! Virtual hosts, exchanges and bindings: the behaviour that RabbitMQ clients depend on, and random
//! histories checked against a model across restarts and snapshots.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod auto_delete;
mod binding_identity;
mod cost;
mod declarations;
mod declared_queues;
mod deletion_slices;
mod eviction;
mod exchange_types;
mod limits;
mod listings;
mod model;
mod policies;
mod queues_of_vhosts;
mod random;
mod restarts;
mod routing;
mod throttles;
mod vhosts;
mod watches;
mod world;

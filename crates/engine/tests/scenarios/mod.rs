//! Engine behaviour, one file per subject. Tests send requests and compare the complete outputs;
//! invariants are checked after every step.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod administrators;
mod amqp_consumers;
mod amqp_queues;
mod broker;
mod cold_reads;
mod consumer_lists;
mod consumers;
mod dead_letter_causes;
mod dead_letters;
pub(crate) mod declared;
mod deduplication;
mod delays;
mod delivery_budgets;
mod detached_consumers;
mod durability;
mod empty_queues;
mod expiry;
mod fairness;
mod keys;
mod late_settlements;
mod leases;
mod log_release;
mod lookups;
mod many_tenants;
mod memory;
mod mixed_pages;
mod monitor;
mod oldest;
mod ordering;
mod oversized;
mod paging;
mod policies;
mod pops;
mod protocol_features;
mod quotas;
mod requeue_overflow;
mod resumed_workers;
mod retry;
mod sample_changes;
mod script_enqueue;
mod script_failures;
mod script_parking;
mod script_redrive;
pub(crate) mod scripted;
pub(crate) mod settings;
mod several_queues;
mod slices;
mod statistics;
mod storage_full;
mod throttle_backlog;
mod throttle_keys;
mod throttle_restarts;
mod throttle_stats;
pub(crate) mod throttles;
mod transactions;
mod undelivered;
mod users;
mod vhost_scopes;

//! The simulator's tests. None depends on the events of a particular seed.

mod ageing;
mod canaries;
mod cluster;
mod costs;
mod differential;
mod job_batches;
mod pairs;
mod reports;
mod restores;
mod round_trips;
mod search;
mod self_tests;
mod shares;
mod single_node;
mod situations;

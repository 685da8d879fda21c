//! The protocols between groups, over links with latency and on a simulated clock.

mod costs;
mod moves;
mod network;
mod policies;
mod throttle_owners;
mod throttles;

//! A broker without faults and a connection to it, for the tests that follow a script.

mod broker;
mod connection;
mod pair_canary;

pub(crate) use broker::{Broker, Latency, Layout, TICK_MS};
pub(crate) use connection::AmqpConnection;

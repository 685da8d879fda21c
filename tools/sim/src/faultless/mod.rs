//! A broker without faults and connections to it, for the tests that follow a script.

mod broker;
mod client;
mod connection;
mod pair_canary;

pub(crate) use broker::{Broker, Latency, Layout, TICK_MS};
pub(crate) use client::{Client, held_in};
pub(crate) use connection::AmqpConnection;

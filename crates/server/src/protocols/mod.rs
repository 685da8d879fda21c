//! The messaging protocols' connections: one task per connection, with the same code for every
//! protocol.

mod administrator;
mod admission;
mod amaquet;
mod amqp;
mod blocking;
mod connection;
mod fila;
mod fire;
mod fire_endpoint;
mod input;
mod login;
mod memory;
mod output;
mod protocol;
mod registration;
mod session_configs;
mod stream;
mod throttle_check;
mod upgrade;
mod web_socket;

pub(crate) use amaquet::{Amaquet, ServerStatistics};
pub(crate) use amqp::Amqp;
pub(crate) use fila::Fila;
pub(crate) use fire::Fire;
pub(crate) use fire_endpoint::FireEndpoint;
pub(crate) use memory::ConnectionMemory;
pub(crate) use protocol::{Protocol, ProtocolService, SharedContext};
pub(crate) use session_configs::SessionConfigs;
pub(crate) use upgrade::Upgrades;
pub(crate) use web_socket::MessageLimits;

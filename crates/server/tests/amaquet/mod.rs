//! Amaquet over real sockets.

mod abuse;
mod across;
mod contract;
mod families;
mod frames;
mod handshake;
mod keys;
pub(crate) mod other_protocols;
mod over_http;
pub(crate) mod peer;
mod pubsub;
mod queues;
mod requests;
mod tls;

//! Amaquet over real sockets.

mod abuse;
mod across;
mod contract;
mod families;
mod frames;
mod handshake;
mod keys;
mod pubsub;
mod queues;
mod requests;
mod tls;

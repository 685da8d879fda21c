//! Amaquet over real sockets.

mod abuse;
mod across;
mod contract;
mod door;
mod families;
mod frames;
mod keys;
mod neighbours;
mod peer;
mod pubsub;
mod queues;
mod requests;
mod tls;

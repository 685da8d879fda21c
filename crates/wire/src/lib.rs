//! Codecs for Tanda's protocols: Fila, AMQP 0-9-1, FireMQ and Amaquet, plus conversions between
//! their messages.
//!
//! The crate is pure: it does no I/O and holds no connection state, and no input can make it panic.

pub mod amaquet;
pub mod amqp;
pub mod base64;
mod code_table;
pub mod cursor;
pub mod fila;
pub mod firemq;
pub mod mapping;

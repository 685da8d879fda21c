//! The integration tests of the server. They are one binary, so that they link once and run
//! together.
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod amaquet;
mod embedded;
mod fila_admin;
mod fila_errors;
mod fila_evolution;
mod fila_listener;
mod fila_streams;
mod firemq_web;
mod keys;
mod scripts;
mod tls;
mod tls_files;

//! Finds the broker, logs in, and sends requests to it.

pub(crate) mod credentials;
pub(crate) mod encryption;
pub(crate) mod http_client;
pub(crate) mod login;
pub(crate) mod target;
pub(crate) mod token_file;

//! Finds the broker, logs in, and sends requests to it.

pub(crate) mod credentials;
pub(crate) mod encryption;
mod http_client;
pub(crate) mod login;
mod target;
pub(crate) mod token_file;

pub(crate) use http_client::{
    HttpAddress, HttpClient, UpgradeDial, decode, queue_path, refusal, segment,
};
pub(crate) use target::{
    Guard, Protocol, Target, TargetArgs, WhenLost, is_in_image, variable, variables,
};

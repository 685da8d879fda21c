//! The `tanda` binary from outside: a broker on free ports, and commands against it.

mod amaquet;
mod amaquet_client;
mod amqp_peer;
mod backup;
pub(crate) mod broker;
mod completions;
mod consume;
mod container;
mod deploy;
mod dist;
mod doctor;
mod escapes;
mod exchanges;
mod exit_codes;
mod format_1;
mod keys;
mod logins;
mod pages;
mod queues;
mod repair;
mod scripts;
mod secrets;
mod send;
mod text_files;
mod tls;
mod users;
mod vhosts;

//! Configuration: the options, their sources and their precedence.
//!
//! This module reads nothing from the process: arguments, environment and file are passed in as
//! [`Sources`].

mod address;
mod check;
mod cluster;
mod compatibility;
pub mod default_listener;
mod default_user;
mod document;
mod foreign;
mod load;
mod nearest;
mod networks;
pub(crate) mod oauth;
mod options;
mod rabbitmq;
mod setting;
mod users;

pub use crate::credentials::normalize_tag;
pub use cluster::PeerAddress;
pub use compatibility::{Behaviour, Compatibility};
pub use default_user::DefaultUser;
pub use document::markdown;
pub use load::{ConfigError, ConfigErrors, Loaded, Source, Sources, load};
pub use networks::Networks;
pub use options::{Config, OPTIONS, OptionSpec};
pub use rabbitmq::{RabbitMqEnvironment, RabbitMqFiles};
pub use setting::{
    Authenticate, BackoffShape, ByteSize, CertificateName, ClientAuth, ConfiguredSecret, Kind,
    LogFormat, LogLevel,
};
pub use tanda_model::QueueKind;
pub use users::{ConfiguredPassword, ConfiguredUser};

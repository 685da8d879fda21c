//! The brokers and their configurations that the comparison measures.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// A column of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Broker {
    Tanda,
    RabbitQuorum,
    RabbitClassic,
    Nats,
    NatsFsync,
    Redis,
}

impl Broker {
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Tanda => "Tanda",
            Self::RabbitQuorum => "RabbitMQ quorum",
            Self::RabbitClassic => "RabbitMQ classic",
            Self::Nats => "NATS",
            Self::NatsFsync => "NATS with fsync",
            Self::Redis => "Redis",
        }
    }

    /// What differs from the broker's defaults, in Markdown.
    pub(super) const fn settings(self) -> &'static str {
        match self {
            Self::Tanda => "AMQP, durable queues",
            Self::RabbitQuorum => "AMQP, `x-queue-type: quorum`, no plugins",
            Self::RabbitClassic => "AMQP, durable classic queues, no plugins",
            Self::Nats => "JetStream, file storage, work-queue retention, pull consumers",
            Self::NatsFsync => "The same with `sync_interval: always`",
            Self::Redis => "Streams with consumer groups, `appendfsync always`, no RDB snapshots",
        }
    }

    /// Whether a confirmed message survives a loss of power.
    pub(super) const fn syncs(self) -> bool {
        !matches!(self, Self::RabbitClassic | Self::Nats)
    }
}

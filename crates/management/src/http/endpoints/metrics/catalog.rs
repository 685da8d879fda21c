//! The metrics of RabbitMQ's Prometheus plugin that Tanda has, by the plugin's `family`. The names
//! lack their prefix, which depends on the endpoint.

use tanda_api::{broker::AuthAttempts, rabbit_queue::Queue};
use tanda_model::manage::routing::ExchangeSample;
use tanda_runtime::registry::Snapshot;
use tanda_session::status::ChannelStatus;

pub(super) struct Metric<T> {
    /// Any of these selects the metric.
    pub(super) families: &'static [&'static str],
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    /// `None` leaves an object's series out.
    pub(super) value: fn(&T) -> Option<f64>,
}

macro_rules! metrics {
    ($it:ident; $($families:expr => { $($name:ident $help:literal = $value:expr;)+ })+) => {
        &[$($(Metric {
            families: &$families,
            name: stringify!($name),
            help: $help,
            value: |$it| Some($value as f64),
        },)+)+]
    };
}

/// The families that also select `queue_info`.
pub(super) const QUEUE_INFO: &[&str] = &[
    "queue_coarse_metrics",
    "queue_consumer_count",
    "queue_metrics",
];
pub(super) const VHOST_STATUS: &str = "vhost_status";
pub(super) const EXCHANGE_NAMES: &str = "exchange_names";
pub(super) const EXCHANGE_BINDINGS: &str = "exchange_bindings";

/// Families of metrics that `/metrics` has too.
pub(super) const NODE: [(&str, &[&str]); 3] = [
    (
        "connection_churn_metrics",
        &[
            "connections_opened_total",
            "connections_closed_total",
            "channels_opened_total",
            "channels_closed_total",
            "queues_declared_total",
            "queues_created_total",
            "queues_deleted_total",
        ],
    ),
    (
        "node_coarse_metrics",
        &[
            "process_open_fds",
            "process_resident_memory_bytes",
            "disk_space_available_bytes",
        ],
    ),
    (
        "node_metrics",
        &[
            "process_max_fds",
            "resident_memory_limit_bytes",
            "disk_space_available_limit_bytes",
        ],
    ),
];

pub(super) const QUEUES: &[Metric<Queue>] = metrics! { it;
    ["queue_coarse_metrics"] => {
        queue_messages "Messages in any state" = it.messages;
        queue_messages_ready "Messages ready for delivery" = it.messages_ready;
        queue_messages_unacked "Unacknowledged messages" = it.messages_unacknowledged;
    }
    ["queue_consumer_count", "queue_metrics"] => {
        queue_consumers "Consumers" = it.consumers;
    }
    ["queue_metrics"] => {
        queue_consumer_capacity "Share of recent time in which a consumer could take a message"
            = it.consumer_capacity;
        queue_consumer_utilisation "Equals the consumer capacity" = it.consumer_utilisation;
        queue_process_memory_bytes "Estimated memory of the queue" = it.memory;
        queue_messages_bytes "Size of all messages" = it.message_bytes;
        queue_messages_ready_bytes "Size of the ready messages" = it.message_bytes_ready;
        queue_messages_unacked_bytes "Size of the unacknowledged messages"
            = it.message_bytes_unacknowledged;
        queue_messages_persistent "Persistent messages" = it.messages_persistent;
        queue_messages_persistent_bytes "Size of the persistent messages"
            = it.message_bytes_persistent;
        queue_messages_ram "Messages in memory" = it.messages_ram;
        queue_messages_paged_out "Messages that are paged out" = it.messages_paged_out;
        queue_head_message_timestamp "When the oldest ready message was enqueued"
            = it.head_message_timestamp?;
    }
    ["queue_delivery_metrics"] => {
        queue_get_ack_total "Messages fetched with acknowledgement" = it.message_stats.get?;
        queue_get_total "Messages fetched without acknowledgement" = it.message_stats.get_no_ack?;
        queue_get_empty_total "Fetches that found no message" = it.message_stats.get_empty?;
        queue_messages_delivered_ack_total "Deliveries to consumers that acknowledge"
            = it.message_stats.deliver?;
        queue_messages_delivered_total "Deliveries to consumers that do not acknowledge"
            = it.message_stats.deliver_no_ack?;
        queue_messages_redelivered_total "Repeated deliveries" = it.message_stats.redeliver?;
        queue_messages_acked_total "Acknowledgements" = it.message_stats.ack?;
    }
    ["channel_queue_exchange_metrics"] => {
        queue_messages_published_total "Messages enqueued" = it.message_stats.publish?;
    }
    ["queue_exchange_metrics"] => {
        queue_exchange_messages_published_total "Messages enqueued" = it.message_stats.publish?;
    }
};

pub(super) const EXCHANGES: &[Metric<ExchangeSample>] = metrics! { it;
    ["exchange_metrics"] => {
        exchange_messages_published_total "Messages published" = it.rates.publish_in.total;
        exchange_messages_unroutable_returned_total "Unroutable messages returned"
            = it.rates.returned.total;
        exchange_messages_unroutable_dropped_total "Unroutable messages dropped"
            = it.rates.dropped.total;
    }
};

pub(super) const CONNECTIONS: &[Metric<Snapshot>] = metrics! { it;
    ["connection_coarse_metrics"] => {
        connection_incoming_bytes_total "Bytes received" = it.received.total();
        connection_outgoing_bytes_total "Bytes sent" = it.sent.total();
    }
    ["connection_metrics"] => {
        connection_channels "Open channels" = it.session.channels.len();
    }
};

pub(super) const CHANNELS: &[Metric<ChannelStatus>] = metrics! { it;
    ["channel_metrics"] => {
        channel_consumers "Consumers" = it.consumers;
        channel_messages_unacked "Unacknowledged messages" = it.unacked;
        channel_messages_unconfirmed "Publishes that wait for their confirm" = it.unconfirmed;
        channel_messages_uncommitted "Publishes in the open transaction" = it.uncommitted;
        channel_acks_uncommitted "Settlements in the open transaction" = it.acks_uncommitted;
        consumer_prefetch "Prefetch count of each new consumer" = it.prefetch;
        channel_prefetch "Prefetch count that all consumers share" = it.shared_prefetch;
    }
    ["channel_exchange_metrics"] => {
        channel_messages_published_total "Messages published" = it.published;
        channel_messages_confirmed_total "Publishes answered with an ack or a nack" = it.confirmed;
    }
    ["channel_queue_metrics"] => {
        channel_messages_acked_total "Acknowledgements" = it.acked;
    }
};

pub(super) const LOGINS: &[Metric<AuthAttempts>] = metrics! { it;
    ["auth_attempt_metrics"] => {
        auth_attempts_total "Logins" = it.auth_attempts;
        auth_attempts_succeeded_total "Accepted logins" = it.auth_attempts_succeeded;
        auth_attempts_failed_total "Refused logins" = it.auth_attempts_failed;
    }
};

pub(super) fn has_family(name: &str) -> bool {
    fn is_in<T>(metrics: &[Metric<T>], name: &str) -> bool {
        metrics.iter().any(|it| it.families.contains(&name))
    }
    is_in(QUEUES, name)
        || is_in(EXCHANGES, name)
        || is_in(CONNECTIONS, name)
        || is_in(CHANNELS, name)
        || is_in(LOGINS, name)
        || NODE.iter().any(|(family, _)| *family == name)
        || [VHOST_STATUS, EXCHANGE_NAMES, EXCHANGE_BINDINGS].contains(&name)
}

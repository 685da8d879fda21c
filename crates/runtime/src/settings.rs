//! Converts the configuration, once fitted to the host, into the settings of the lower crates.

mod host;

use std::{sync::Arc, time::Duration};

use tanda_model::{Backoff, Defaults, EngineConfig, Limits, RetryPolicy, VhostId};
use tanda_node::NodeConfig;
use tanda_session::amaquet::{AmaquetLimits, Dialect};
use tanda_session::amqp::AmqpConfig;
use tanda_session::fila::{Authentication, SessionConfig};
use tanda_session::firemq::FireConfig;

pub use self::host::Host;
use crate::{
    config::{BackoffShape, ByteSize, Config},
    host::random,
    shard::InboxLimits,
};

/// Queues save memory once they take 1/N of the memory limit.
const HOT_OF_LIMIT: u64 = 4;

/// Messages that may move to mixed pages take about 1/N of the memory limit, at this size each.
const PAGEABLE_OF_LIMIT: u64 = 8;
const PAGEABLE_BYTES: u64 = 128;

/// An AMQP transaction takes at most 1/N of the memory limit.
const TRANSACTION_OF_LIMIT: usize = 4;

/// The log's read cache takes at most 1/N of the memory limit.
const READ_CACHE_OF_LIMIT: u64 = 16;
/// Throttle buckets can take three times this fraction, with the reserves of virtual hosts.
const BUCKETS_OF_LIMIT: u64 = 6;

/// The most reader threads of one shard, which is about the queue depth that saturates an SSD.
const READERS: usize = 32;

/// The script states of each of the two threads take at most this much memory, and at most
/// 1/`STATES_OF_LIMIT` of the memory limit.
const STATES_BYTES_MAX: usize = 64 << 20;
const STATES_OF_LIMIT: u64 = 16;

/// Memory of a throttled message that is alone in its bucket: its entry, its wait list and the
/// bucket.
const THROTTLED_BYTES: u64 = 512;

/// The settings of the engine and its log.
pub fn node(config: &Config, log_id: u128) -> NodeConfig {
    let mut node = NodeConfig::new(log_id);
    let behaviour = config.compatibility.behaviour();
    node.engine = EngineConfig {
        defaults: defaults(config),
        presets: behaviour.presets,
        default_queue_type: config.queue_default_type,
        samples_body_bytes: behaviour.samples_body_bytes,
        restricts_only_topic_exchanges: behaviour.restricts_only_topic_exchanges,
        continues_published_deaths: behaviour.continues_published_deaths,
        limits: Limits {
            queues_max: config.limits_queues_max,
            vhosts_max: config.limits_vhosts_max,
            exchanges_max: config.limits_exchanges_max,
            bindings_max: config.limits_bindings_max,
            message_bytes_max: u32_of(config.limits_max_message),
            weight_max: config.limits_weight_max,
            api_keys_max: config.limits_api_keys_max,
            users_max: config.limits_users_max,
            ..Limits::default()
        },
        quantum: config.queue_quantum,
        has_broker_wide_throttles: config.throttles_broker_wide,
        fila_vhost: config.fila_vhost.clone(),
        seed: random::seed(),
        has_script_host: true,
        connections_bytes_max: config.limits_connections_memory.0,
        ..EngineConfig::default()
    };
    let limit = config.memory_limit.0;
    node.memory_limit_bytes = limit;
    node.log.window_cache_bytes = usize_of(config.memory_log_cache);
    if limit > 0 {
        node.engine.hot_bytes = usize_of(ByteSize(limit / HOT_OF_LIMIT));
        let pageable = limit / PAGEABLE_OF_LIMIT / PAGEABLE_BYTES;
        node.engine.pageable_hot = node.engine.pageable_hot.min(pageable);
        let throttled = limit / HOT_OF_LIMIT / THROTTLED_BYTES;
        let throttled = u32::try_from(throttled).unwrap_or(u32::MAX);
        node.engine.throttled_hot = node.engine.throttled_hot.min(throttled);
        let buckets = &mut node.engine.limits.throttle_bytes_max;
        *buckets = usize_of(ByteSize(limit / BUCKETS_OF_LIMIT)).min(*buckets);
        let read_cache = usize_of(ByteSize(limit / READ_CACHE_OF_LIMIT));
        node.log.read_cache_bytes = node.log.read_cache_bytes.min(read_cache);
        node.log.window_cache_bytes = node.log.window_cache_bytes.min(read_cache / 2);
    }
    node.readers = READERS;
    node.snapshot_bytes = config.snapshot_bytes.0;
    node.reclaim_bytes_per_second = config.reclaim_rate.0;
    node.log.cache_bytes = usize_of(config.memory_log_cache);
    node.disk_alarm_bytes = config.disk_alarm.0;
    node.log.keep_free_bytes = config.disk_reserve.0;
    node
}

/// The configured defaults of queue settings.
pub fn defaults(config: &Config) -> Defaults {
    Defaults {
        lease_ms: ms(config.queue_visibility_timeout),
        dedup_window_ms: ms(config.queue_dedup_window),
        retry: RetryPolicy {
            max_attempts: config.queue_max_attempts,
            backoff: match config.queue_backoff {
                BackoffShape::None => Backoff::None,
                BackoffShape::Fixed => Backoff::Fixed,
                BackoffShape::Exponential => Backoff::Exponential,
            },
            initial_ms: ms(config.queue_backoff_initial),
            max_ms: ms(config.queue_backoff_max),
        },
        reclaim_grace_ms: ms(config.queue_reclaim_grace),
    }
}

/// Settings for Fila connections. `advertised_addr` is used if none is configured.
pub fn session(
    config: &Config,
    advertised_addr: String,
    authentication: Authentication,
    vhost: VhostId,
) -> SessionConfig {
    SessionConfig {
        vhost,
        vhost_name: config.fila_vhost.clone(),
        max_frame_size: u32_of(config.limits_max_frame),
        max_body_bytes: usize_of(config.limits_max_body),
        unfinished_max: count(config.limits_unfinished_max),
        max_message_bytes: u32_of(config.limits_max_message),
        outbound_bytes_max: config.limits_outbound.0,
        reply_bytes_max: config.limits_replies.0,
        subscriptions_max: config.limits_subscriptions_max,
        requests_in_flight_max: count(config.limits_requests_max),
        handshake_timeout_ms: ms(config.limits_handshake_timeout),
        ping_idle_ms: ms(config.limits_ping_idle),
        pong_timeout_ms: ms(config.limits_pong_timeout),
        retry_after_ms: ms(config.limits_retry_after),
        advertised_addr: if config.advertised_addr.is_empty() {
            advertised_addr
        } else {
            config.advertised_addr.clone()
        },
        authentication,
        restricts_throttles: config.throttles_require_permission,
        entropy: Some(Arc::new(random::SystemEntropy)),
        ..SessionConfig::default()
    }
}

/// The settings of AMQP sessions.
pub fn amqp(config: &Config) -> AmqpConfig {
    let heartbeat_s = config.limits_heartbeat.as_secs();
    let ack_timeout_ms = ms(config.limits_ack_timeout);
    let defaults = AmqpConfig::default();
    AmqpConfig {
        version: config.compatibility.behaviour().rabbitmq_version.to_owned(),
        channel_max: u16::try_from(config.limits_channels_max).unwrap_or(u16::MAX),
        frame_max: u32_of(config.limits_amqp_max_frame),
        heartbeat_s: u16::try_from(heartbeat_s).unwrap_or(u16::MAX),
        handshake_timeout_ms: ms(config.limits_handshake_timeout),
        max_message_bytes: config.limits_max_message.0,
        outbound_bytes_max: config.limits_outbound.0,
        reply_bytes_max: config.limits_replies.0,
        unacked_max: config.limits_unacked_max,
        ack_timeout_ms: (ack_timeout_ms > 0).then_some(ack_timeout_ms),
        requests_in_flight_max: count(config.limits_requests_max),
        external: config.tls_client_ca.is_some() && config.auth_certificate_logins,
        restricts_throttles: config.throttles_require_permission,
        entropy: Some(Arc::new(random::SystemEntropy)),
        // A larger transaction could raise the memory alarm, which would block its own commit.
        tx_bytes_max: match usize_of(config.memory_limit) {
            0 => defaults.tx_bytes_max,
            limit => defaults.tx_bytes_max.min(limit / TRANSACTION_OF_LIMIT),
        },
        ..defaults
    }
}

/// The settings of FireMQ sessions.
pub fn fire(config: &Config) -> FireConfig {
    let heartbeat_s = u16::try_from(config.limits_heartbeat.as_secs()).unwrap_or(u16::MAX);
    let ack_timeout_ms = ms(config.limits_ack_timeout);
    FireConfig {
        max_frame: u32_of(config.limits_firemq_max_frame),
        heartbeat_s,
        handshake_timeout_ms: ms(config.limits_handshake_timeout),
        max_message_bytes: config.limits_max_message.0,
        outbound_bytes_max: config.limits_outbound.0,
        reply_bytes_max: config.limits_replies.0,
        subscriptions_max: config.limits_subscriptions_max,
        unacked_max: config.limits_unacked_max,
        ack_timeout_ms: (ack_timeout_ms > 0).then_some(ack_timeout_ms),
        requests_in_flight_max: count(config.limits_requests_max),
        external: config.tls_client_ca.is_some() && config.auth_certificate_logins,
        restricts_throttles: config.throttles_require_permission,
        ..FireConfig::default()
    }
}

/// The limits of Amaquet sessions.
pub fn amaquet_limits(config: &Config, dialect: Dialect) -> AmaquetLimits {
    AmaquetLimits {
        max_payload: u32_of(match dialect {
            Dialect::Tanda => config.amaquet_max_payload,
            // Only a configured listener makes a smaller reservation an error.
            Dialect::Published => {
                (config.amaquet_native_max_payload).min(config.amaquet_payload_reservation)
            }
        }),
        memory_bytes_max: config.memory_limit.0,
        partial_frame_timeout_ms: ms(config.amaquet_partial_frame_timeout),
        active_per_connection: count(config.amaquet_active_per_connection),
        active_total: count(config.amaquet_active_total),
        payload_reservation: config.amaquet_payload_reservation.0,
        max_wait_ms: ms(config.amaquet_max_wait),
        max_message_bytes: config.limits_max_message.0,
        outbound_bytes_max: config.limits_outbound.0,
        reply_bytes_max: config.limits_replies.0,
        subscriptions_max: config.limits_subscriptions_max,
        retry_after_ms: ms(config.limits_retry_after),
        ..AmaquetLimits::default()
    }
}

/// Stall timeout after which an Amaquet connection is closed silently. It exceeds the session's own
/// timeout, so that the session can send its error first.
pub fn amaquet_frame_timeout(config: &Config) -> Duration {
    let session = config.amaquet_partial_frame_timeout;
    config
        .limits_frame_timeout
        .max(session + Duration::from_secs(1))
}

/// The limits of the shard's inbox.
pub fn inbox(config: &Config) -> InboxLimits {
    InboxLimits {
        requests_max: count(config.limits_waiting_max),
        bytes_max: usize_of(config.limits_waiting),
    }
}

/// The limits of each script.
pub fn scripts(config: &Config) -> tanda_script::Limits {
    tanda_script::Limits {
        time: config.script_time_limit,
        memory_bytes: usize_of(config.script_memory_limit),
        states_bytes_max: match config.memory_limit.0 {
            0 => STATES_BYTES_MAX,
            limit => usize::try_from(limit / STATES_OF_LIMIT).unwrap_or(usize::MAX),
        }
        .min(STATES_BYTES_MAX),
    }
}

/// Converts to milliseconds, saturating.
pub fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn u32_of(size: ByteSize) -> u32 {
    u32::try_from(size.0).unwrap_or(u32::MAX)
}

/// Converts to bytes, saturating.
pub fn usize_of(size: ByteSize) -> usize {
    usize::try_from(size.0).unwrap_or(usize::MAX)
}

/// Every supported target has a `usize` of at least 32 bits.
pub fn count(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

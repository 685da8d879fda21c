//! The entries for limits, timeouts and the log.

use super::translation::Translation;

/// Each key, its option, and the unit of its value.
const VALUES: [(&str, &str, &str); 15] = [
    ("channel_max", "limits.channels_max", ""),
    ("cluster_exchange_limit", "limits.exchanges_max", ""),
    ("cluster_queue_limit", "limits.queues_max", ""),
    ("connection_max", "limits.connections_max", ""),
    ("default_queue_type", "queue.default_type", ""),
    ("disk_free_limit", "disk.alarm", ""),
    ("disk_free_limit.absolute", "disk.alarm", ""),
    ("frame_max", "limits.amqp_max_frame", ""),
    ("handshake_timeout", "limits.handshake_timeout", "ms"),
    ("heartbeat", "limits.heartbeat", "s"),
    ("log.console.formatter", "log.format", ""),
    ("max_channels_per_connection", "limits.channels_max", ""),
    ("max_connections", "limits.connections_max", ""),
    ("vhost_max", "limits.vhosts_max", ""),
    ("vm_memory_high_watermark.absolute", "memory.limit", ""),
];

/// The keys whose number is a multiple of the machine's memory.
const RELATIVE: [(&str, &str); 2] = [
    ("disk_free_limit.relative", "disk.alarm"),
    ("vm_memory_high_watermark.relative", "memory.limit"),
];

/// The upper bound of `limits.max_message`.
const MESSAGE_BYTES_MAX: u64 = 192 << 20;
/// The upper bound of `limits.ack_timeout`.
const ACK_TIMEOUT_MS_MAX: u64 = 365 * 86_400_000;
/// RabbitMQ's default watermark, and that of `memory.limit`.
const WATERMARK: f64 = 0.6;

pub(super) fn translate(to: &mut Translation<'_>, memory_bytes: Option<u64>) {
    for (key, option, unit) in VALUES {
        if let Some(entry) = to.entries.take(key) {
            let text = match (key, entry.value.as_str()) {
                ("channel_max" | "max_channels_per_connection", "0") => "65535",
                ("default_queue_type", "rabbit_classic_queue") => "classic",
                ("default_queue_type", "rabbit_quorum_queue") => "quorum",
                ("log.console.formatter", "plaintext") => "text",
                (_, text) => text,
            };
            to.set(&entry, option, &format!("{text}{unit}"));
        }
    }
    memory(to, memory_bytes);
    consumer_timeout(to);
    if let Some(entry) = to.entries.take("max_message_size") {
        let mut text = entry.value.clone();
        if tanda_text::parse_size(&text).is_ok_and(|it| it > MESSAGE_BYTES_MAX) {
            to.warn(
                &entry,
                "is above Tanda's maximum of 192MiB, which applies; lower it",
            );
            text = MESSAGE_BYTES_MAX.to_string();
        }
        to.set(&entry, "limits.max_message", &text);
    }
    log(to);
}

fn memory(to: &mut Translation<'_>, machine_bytes: Option<u64>) {
    let total = to.entries.take("total_memory_available_override_value");
    let total = total.and_then(|entry| {
        let bytes = tanda_text::parse_size(&entry.value)
            .ok()
            .filter(|it| *it > 0);
        if bytes.is_none() {
            to.warn(
                &entry,
                "has no effect, because it is not a size; correct it",
            );
        }
        Some((bytes?, entry))
    });
    let base = total.as_ref().map(|it| it.0).or(machine_bytes);
    let share = |factor: Option<f64>| {
        let bytes = factor.zip(base).map(|(it, all)| it * all as f64);
        format!("{:.0}", bytes.unwrap_or(f64::NAN))
    };
    for (key, option) in RELATIVE {
        if let Some(entry) = to.entries.take(key) {
            to.set(&entry, option, &share(entry.value.parse().ok()));
        }
    }
    if let Some((_, entry)) = &total {
        to.set(entry, "memory.limit", &share(Some(WATERMARK)));
    }
}

fn consumer_timeout(to: &mut Translation<'_>) {
    let Some(entry) = to.entries.take("consumer_timeout") else {
        return;
    };
    let mut text = entry.value.clone();
    // Erlang's integers have no maximum.
    let is_integer = text.bytes().all(|it| it.is_ascii_digit());
    if is_integer
        && text
            .parse()
            .is_ok_and(|it: f64| it > ACK_TIMEOUT_MS_MAX as f64)
    {
        to.warn(
            &entry,
            "is above Tanda's maximum of 365 days, which applies; lower it",
        );
        text = ACK_TIMEOUT_MS_MAX.to_string();
    }
    to.set(&entry, "limits.ack_timeout", &format!("{text}ms"));
}

fn log(to: &mut Translation<'_>) {
    for key in ["log.console.level", "log.default.level"] {
        if let Some(entry) = to.entries.take(key) {
            let level = match entry.value.as_str() {
                "notice" => "info",
                "warning" => "warn",
                "critical" | "alert" | "emergency" | "none" => "error",
                level => level,
            };
            to.set(&entry, "log.level", level);
        }
    }
    for (key, is_honoured) in [("log.console", true), ("log.file", false)] {
        if let Some(entry) = to.entries.take(key)
            && tanda_text::parse_bool(&entry.value) != Some(is_honoured)
        {
            to.warn(
                &entry,
                "has no effect: Tanda logs to standard error; remove it",
            );
        }
    }
}

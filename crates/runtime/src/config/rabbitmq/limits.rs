//! The entries for limits, timeouts and the log.

use super::translation::Translation;

/// Each key, its option, and the unit of its number.
const NUMBERS: [(&str, &str, &str); 13] = [
    ("channel_max", "limits.channels_max", ""),
    ("cluster_exchange_limit", "limits.exchanges_max", ""),
    ("cluster_queue_limit", "limits.queues_max", ""),
    ("connection_max", "limits.connections_max", ""),
    ("consumer_timeout", "limits.ack_timeout", "ms"),
    ("disk_free_limit", "disk.alarm", ""),
    ("disk_free_limit.absolute", "disk.alarm", ""),
    ("frame_max", "limits.amqp_max_frame", ""),
    ("handshake_timeout", "limits.handshake_timeout", "ms"),
    ("heartbeat", "limits.heartbeat", "s"),
    ("log.console.formatter", "log.format", ""),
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

pub(super) fn translate(to: &mut Translation<'_>, memory_bytes: Option<u64>) {
    for (key, option, unit) in NUMBERS {
        if let Some(entry) = to.entries.take(key) {
            let text = match (key, entry.value.as_str()) {
                ("channel_max", "0") => "65535",
                ("log.console.formatter", "plaintext") => "text",
                (_, text) => text,
            };
            to.set(&entry, option, &format!("{text}{unit}"));
        }
    }
    for (key, option) in RELATIVE {
        if let Some(entry) = to.entries.take(key) {
            let factor = entry.value.parse::<f64>().ok();
            let bytes = factor.zip(memory_bytes).map(|(it, all)| it * all as f64);
            to.set(&entry, option, &format!("{:.0}", bytes.unwrap_or(f64::NAN)));
        }
    }
    if let Some(entry) = to.entries.take("max_message_size") {
        let mut text = entry.value.clone();
        if tanda_text::parse_size(&text).is_ok_and(|it| it > MESSAGE_BYTES_MAX) {
            to.warn(&entry, "is above Tanda's maximum of 192MiB, which applies");
            text = MESSAGE_BYTES_MAX.to_string();
        }
        to.set(&entry, "limits.max_message", &text);
    }
    log(to);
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
            to.warn(&entry, "has no effect: Tanda logs to standard error");
        }
    }
}

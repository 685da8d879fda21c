//! Recognises files that are given as the configuration but have another format.

/// The first segments of common keys of `rabbitmq.conf`. No option of Tanda starts with one.
const RABBITMQ_KEYS: &str = "listeners management loopback_users default_user default_pass \
    default_vhost default_permissions default_user_tags default_queue_type ssl_options \
    vm_memory_high_watermark disk_free_limit cluster_formation cluster_name \
    cluster_partition_handling auth_backends auth_mechanisms auth_ldap auth_oauth2 definitions \
    channel_max frame_max heartbeat consumer_timeout max_message_size tcp_listen_options \
    collect_statistics_interval mqtt stomp web_stomp web_mqtt prometheus";

/// Identifies the actual format of an invalid configuration file, if possible.
pub(super) fn identify(path: &str, text: &str) -> Option<&'static str> {
    let name = path.rsplit('/').next().unwrap_or(path);
    let lines = text.lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '%']));
    let start: String = lines
        .clone()
        .take(2)
        .flat_map(str::split_whitespace)
        .collect();
    if start.starts_with("[{") || start == "[]." {
        return Some(
            "this is an Erlang term file, like RabbitMQ's advanced.config or rabbitmq.config; \
             Tanda reads TOML with its own options, which `tanda serve --help` lists",
        );
    }
    if start.starts_with('{') {
        return Some(
            "this is JSON, but the configuration must be TOML; pass a definitions file with \
             --load-definitions",
        );
    }
    // A rabbitmq.conf has no sections.
    let mut keys = lines.by_ref().take_while(|line| !line.starts_with('['));
    (name == "rabbitmq.conf" || keys.any(is_rabbitmq_setting)).then_some(
        "this looks like a rabbitmq.conf; pass it with --rabbitmq-conf, or write TOML with the \
         options that `tanda serve --help` lists",
    )
}

fn is_rabbitmq_setting(line: &str) -> bool {
    let first = line.split(['.', '=', ' ', '\t']).next().unwrap_or(line);
    let is_log_output = line.starts_with("log.console") || line.starts_with("log.file");
    is_log_output || RABBITMQ_KEYS.split(' ').any(|key| key == first)
}

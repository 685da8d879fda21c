//! Metrics of the broker as a whole.

use tanda_api::node::Node;
use tanda_model::manage::monitor::{BrokerReadings, Counter};
use tanda_runtime::{registry::Totals, shard::ShardStatus};

use crate::http::principal::{self, Principal};
use crate::http::prometheus::families::Families;

pub(super) fn identity(out: &mut Families, node: String, cluster: String) {
    let labels = vec![("rabbitmq_node", node), ("rabbitmq_cluster", cluster)];
    out.family(
        "rabbitmq_identity_info",
        "Names of the node and the cluster",
    )
    .add(labels, 1.0);
}

pub(super) fn build(out: &mut Families, rabbitmq_version: &str) {
    let labels = vec![("rabbitmq_version", rabbitmq_version.to_owned())];
    out.family(
        "rabbitmq_build_info",
        "The RabbitMQ version that Tanda reports",
    )
    .add(labels, 1.0);
    let labels = vec![("version", env!("CARGO_PKG_VERSION").to_owned())];
    out.family("tanda_build_info", "Tanda's version")
        .add(labels, 1.0);
}

pub(super) fn requests(out: &mut Families, count: u64) {
    let help = "Requests of the HTTP API and its sampler to the shards";
    out.one("tanda_management_requests_total", help, count);
}

pub(super) fn node(out: &mut Families, node: &Node) {
    out.one(
        "tanda_uptime_seconds",
        "Time since startup",
        node.uptime / 1000,
    );
    out.one(
        "rabbitmq_process_resident_memory_bytes",
        "Resident memory",
        node.resident_bytes,
    );
    out.one(
        "tanda_memory_used_bytes",
        "Memory that counts against the limit",
        node.mem_used,
    );
    out.one(
        "rabbitmq_resident_memory_limit_bytes",
        "The memory limit",
        node.mem_limit,
    );
    out.one(
        "rabbitmq_disk_space_available_bytes",
        "Free disk space",
        node.disk_free,
    );
    out.one(
        "rabbitmq_disk_space_available_limit_bytes",
        "Free space that raises the disk alarm",
        node.disk_free_limit,
    );
    out.one(
        "rabbitmq_process_open_fds",
        "Open files",
        node.fd_used.map(|it| it as u64),
    );
    out.one(
        "rabbitmq_process_max_fds",
        "Limit of open files",
        u64::from(node.fd_total),
    );
    out.one(
        "rabbitmq_alarms_memory_used_watermark",
        "1 during the memory alarm",
        u64::from(node.mem_alarm),
    );
    out.one(
        "rabbitmq_alarms_free_disk_space_watermark",
        "1 during the disk alarm",
        u64::from(node.disk_free_alarm),
    );
}

pub(super) fn storage(out: &mut Families, status: &ShardStatus) {
    let (node, alarms) = (&status.node, status.local_alarms);
    let family = out.family("tanda_alarm", "1 while a resource is low or has failed");
    for (resource, is_raised) in [
        ("memory", alarms.memory || node.memory_full),
        ("disk", alarms.disk_low || alarms.disk_full),
        ("file_descriptors", alarms.descriptors),
        ("log", status.failed.is_some()),
    ] {
        family.add(
            vec![("resource", resource.to_owned())],
            u8::from(is_raised).into(),
        );
    }
    out.one(
        "rabbitmq_alarms_file_descriptor_limit",
        "1 while the log cannot open a file",
        u64::from(alarms.descriptors),
    );
    out.one(
        "tanda_log_bytes",
        "Size of the log on disk",
        node.log.bytes_on_disk,
    );
    out.one(
        "tanda_disk_reclaimable_bytes",
        "Bytes of the log and the page file that no message needs",
        node.reclaimable_bytes,
    );
    out.one(
        "tanda_background_reads_total",
        "Disk reads of messages and pages on reader threads",
        node.reads.background,
    );
    out.one(
        "tanda_blocking_reads_total",
        "Disk reads that a shard waited for",
        node.reads.blocking,
    );
    out.one(
        "tanda_log_read_errors_total",
        "Failed reads of messages",
        node.read_errors,
    );
    out.one(
        "tanda_snapshot_failures_total",
        "Failed snapshots",
        node.snapshot_failures,
    );
}

/// The parts of `tanda_memory_used_bytes`.
pub(super) fn memory_parts(out: &mut Families, status: &ShardStatus) {
    let node = &status.node;
    let unsynced = node.log.undurable_bytes + node.waiting_bytes;
    let parts = [
        ("log_cache", node.log.cached_bytes as u64),
        ("write_backlog", unsynced as u64),
        ("connections", node.connection_bytes),
        ("large_deliveries", node.outbound_bytes),
        ("scripts", node.script_bytes),
    ];
    let others: u64 = parts.iter().map(|(_, bytes)| bytes).sum();
    let state = ("state", node.memory_bytes.saturating_sub(others));
    let family = out.family("tanda_memory_part_bytes", "Memory in use, by part");
    for (part, bytes) in parts.into_iter().chain([state]) {
        family.add(vec![("part", part.to_owned())], bytes as f64);
    }
}

pub(super) fn restrictions(out: &mut Families, status: &ShardStatus, viewer: &Principal) {
    let all = &status.node.restrictions;
    let help = "Queues, keyspaces and virtual hosts that are over their share of memory";
    out.one("tanda_memory_restrictions", help, all.len() as u64);
    let help = "Memory of a queue, keyspace or virtual host that is over its share";
    let family = out.family("tanda_memory_restricted_bytes", help);
    if all.is_empty() {
        let labels = ["scope", "vhost", "queue"].map(|name| (name, String::new()));
        family.add(labels.to_vec(), 0.0);
    }
    for it in all
        .iter()
        .filter(|it| principal::can_see_restriction(viewer, it))
    {
        let labels = vec![
            ("scope", it.user.kind().to_owned()),
            ("vhost", it.vhost.to_string()),
            ("queue", it.queue().unwrap_or_default().to_owned()),
        ];
        family.add(labels, it.bytes as f64);
    }
}

pub(super) fn connections(out: &mut Families, totals: &Totals) {
    out.one(
        "rabbitmq_connections",
        "Open connections",
        totals.connections,
    );
    out.one(
        "rabbitmq_connections_opened_total",
        "Connections opened",
        totals.connections_opened,
    );
    out.one(
        "rabbitmq_connections_closed_total",
        "Connections closed",
        totals.connections_closed,
    );
    out.one(
        "tanda_connections_blocked",
        "Connections that an alarm or a memory restriction blocks",
        totals.blocked,
    );
    out.one("rabbitmq_channels", "Open channels", totals.channels);
    out.one(
        "rabbitmq_channels_opened_total",
        "Channels opened",
        totals.channels_opened,
    );
    out.one(
        "rabbitmq_channels_closed_total",
        "Channels closed",
        totals.channels_closed,
    );
}

pub(super) fn messages(out: &mut Families, broker: &BrokerReadings) {
    out.one(
        "rabbitmq_global_messages_received_total",
        "Messages received from publishers",
        broker.publish.total,
    );
    out.one(
        "rabbitmq_global_messages_confirmed_total",
        "Messages confirmed to publishers",
        broker.confirm.total,
    );
    out.one(
        "rabbitmq_global_messages_unroutable_dropped_total",
        "Unroutable messages dropped",
        broker.dropped.total,
    );
    out.one(
        "rabbitmq_global_messages_unroutable_returned_total",
        "Unroutable messages returned",
        broker.returned.total,
    );
    out.one(
        "rabbitmq_queues_declared_total",
        "Queue declarations",
        broker.queues_declared.total,
    );
    out.one(
        "rabbitmq_queues_created_total",
        "Queues created",
        broker.queues_created.total,
    );
    out.one(
        "rabbitmq_queues_deleted_total",
        "Queues deleted",
        broker.queues_deleted.total,
    );
    out.one(
        "rabbitmq_global_messages_delivered_total",
        "Deliveries of all kinds",
        broker.queues.deliver_get().total,
    );
    for (name, help, counter) in COUNTERS {
        out.one(name, help, broker.queues[counter].total);
    }
    let help = "Messages moved to a dead-letter queue or exchange";
    let family = out.family("tanda_messages_dead_lettered_total", help);
    for (reason, total) in broker.queues.dead_letters() {
        family.add(vec![("reason", reason.name().to_owned())], total as f64);
    }
}

const COUNTERS: [(&str, &str, Counter); 8] = [
    (
        "rabbitmq_global_messages_delivered_consume_manual_ack_total",
        "Deliveries to consumers that acknowledge",
        Counter::Deliver,
    ),
    (
        "rabbitmq_global_messages_delivered_consume_auto_ack_total",
        "Deliveries to consumers that do not acknowledge",
        Counter::DeliverNoAck,
    ),
    (
        "rabbitmq_global_messages_delivered_get_manual_ack_total",
        "Messages fetched with acknowledgement",
        Counter::Get,
    ),
    (
        "rabbitmq_global_messages_delivered_get_auto_ack_total",
        "Messages fetched without acknowledgement",
        Counter::GetNoAck,
    ),
    (
        "rabbitmq_global_messages_get_empty_total",
        "Fetches that found no message",
        Counter::GetEmpty,
    ),
    (
        "rabbitmq_global_messages_acknowledged_total",
        "Acknowledgements",
        Counter::Ack,
    ),
    (
        "rabbitmq_global_messages_redelivered_total",
        "Repeated deliveries",
        Counter::Redeliver,
    ),
    (
        "tanda_messages_expired_total",
        "Messages that reached their TTL",
        Counter::Expire,
    ),
];

//! What is wrong with the broker as a whole, and what an operator can do about it.

use tanda_api::health::Alert;

use crate::shard::ShardStatus;

/// The most severe first. The texts name no queue, since the health endpoint needs no login.
pub(super) fn of(status: &ShardStatus) -> Vec<Alert> {
    let (alarms, node) = (status.alarms, &status.node);
    let effect = |is_full| {
        if is_full {
            "New messages are rejected, and consumers keep running."
        } else {
            "AMQP and FireMQ publishers are blocked, and consumers keep running."
        }
    };
    let mut alerts = Vec::new();
    let mut add = |resource: &str, cause, advice: &str| {
        alerts.push(Alert {
            resource: resource.to_owned(),
            cause,
            advice: advice.to_owned(),
        });
    };
    if let Some(cause) = &status.failed {
        let cause = format!("The log failed, so nothing can be changed or confirmed: {cause}.");
        add("log", cause, "Repair the disk, then restart the broker.");
    }
    if alarms.disk_low || alarms.disk_full {
        let state = if alarms.disk_full {
            "is full"
        } else {
            "has less free space than `disk.alarm`"
        };
        let cause = format!(
            "The data directory's disk {state}. {}",
            effect(alarms.disk_full)
        );
        let advice = "Enlarge the volume, or add consumers to the longest queues.";
        add("disk", cause, advice);
    }
    if alarms.memory || node.memory_full {
        let state = if node.memory_full {
            "has reached"
        } else {
            "is close to"
        };
        let cause = format!(
            "Memory use {state} `memory.limit`. {}",
            effect(node.memory_full)
        );
        let advice = "Add consumers to the queues that use the most memory, or raise \
                      `memory.limit` and restart the broker.";
        add("memory", cause, advice);
    }
    if alarms.descriptors {
        let cause = format!("The log cannot open another file. {}", effect(true));
        let advice = "Raise the limit of open files (`ulimit -n`, `LimitNOFILE`) and restart the \
                      broker, or add consumers to the longest queues.";
        add("file_descriptors", cause, advice);
    }
    alerts
}

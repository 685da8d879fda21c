//! What is wrong with the broker, and what an operator can do about it.

use tanda_api::health::Alert;
use tanda_model::{ClusterView, Restriction};
use tanda_node::NodeStats;
use tanda_runtime::shard::ShardStatus;

use crate::http::cluster::outage;
use crate::http::principal::{Principal, can_see_restriction};
use crate::{collections, explain::memory};

/// The alerts of the broker as a whole, the most severe first. The texts name no queue.
pub(super) fn of(status: &ShardStatus, view: Option<&ClusterView>) -> Vec<Alert> {
    let (alarms, node) = (status.local_alarms, &status.node);
    // Behind a load balancer, the reader does not know which node has answered.
    let own_id = view
        .filter(|it| it.nodes.len() > 1)
        .and_then(|it| it.own_id);
    let place = own_id
        .map(|id| format!(" on node {id}"))
        .unwrap_or_default();
    let mut alerts = Vec::new();
    let mut add = |resource: &str, cause, advice: &str| {
        alerts.push(Alert {
            resource: resource.to_owned(),
            cause,
            advice: advice.to_owned(),
            ..Alert::default()
        });
    };
    if let Some(cause) = &status.failed {
        let cause =
            format!("The log{place} failed, so nothing can be changed or confirmed: {cause}.");
        add("log", cause, "Repair the disk, then restart the broker.");
    }
    if alarms.disk_low || alarms.disk_full {
        let state = if alarms.disk_full {
            "is full"
        } else {
            "has less free space than `disk.alarm`"
        };
        let cause = format!(
            "The data directory's disk{place} {state}. {}",
            effect(alarms.disk_full)
        );
        let (detail, advice) = disk_use(
            node.reclaimable_bytes,
            node.log.bytes_on_disk + node.page_file_bytes,
        );
        add("disk", cause + &detail, advice);
    }
    if alarms.memory || node.memory_full {
        let state = if node.memory_full {
            "has reached"
        } else {
            "is close to"
        };
        let cause = format!(
            "Memory use{place} {state} `memory.limit`. {}",
            effect(node.memory_full)
        );
        let advice = "Add consumers to the queues that use the most memory, or raise \
                      `memory.limit` and restart the broker.";
        add("memory", cause, advice);
    }
    if alarms.descriptors {
        let cause = format!("The log{place} cannot open another file. {}", effect(true));
        let advice = "Raise the limit of open files (`ulimit -n`, `LimitNOFILE`) and restart the \
                      broker, or add consumers to the longest queues.";
        add("file_descriptors", cause, advice);
    }
    alerts.extend(view.into_iter().flat_map(of_peers));
    for alert in view.into_iter().flat_map(outage::alerts) {
        let is_outage = alert.resource != "peer" && status.failed.is_none();
        alerts.insert(if is_outage { 0 } else { alerts.len() }, alert);
    }
    alerts.extend(view.into_iter().flat_map(outage::slow_disks));
    alerts.extend(slow_reclaim(node, &place));
    alerts
}

/// What to add to the cause of a disk alarm, and the advice.
fn disk_use(reclaimable_bytes: u64, used_bytes: u64) -> (String, &'static str) {
    if reclaimable_bytes <= used_bytes / 3 {
        let advice = "Enlarge the volume, or add consumers to the longest queues.";
        return (String::new(), advice);
    }
    let advice = "The broker is freeing that space, unless a backup is running or a node is down. \
                  If the alarm stays on, enlarge the volume, or run `tanda compact` before the \
                  disk is full.";
    (format!(" {}", reclaimable(reclaimable_bytes)), advice)
}

fn slow_reclaim(node: &NodeStats, place: &str) -> Option<Alert> {
    node.is_reclaim_behind.then(|| Alert {
        resource: "reclaim".to_owned(),
        cause: format!(
            "Disk reclaim{place} is behind. {}",
            reclaimable(node.reclaimable_bytes)
        ),
        advice: match &node.last_copy_error {
            Some(error) => format!(
                "Raise `reclaim.rate`, and check the disk, because a copy has failed: {error}."
            ),
            None => "Unless a backup is running, raise `reclaim.rate`.".to_owned(),
        },
        ..Alert::default()
    })
}

fn reclaimable(bytes: u64) -> String {
    let mib = bytes.div_ceil(1 << 20);
    format!("Finished jobs still take {mib} MiB.")
}

/// The alarms of the other nodes.
fn of_peers(view: &ClusterView) -> impl Iterator<Item = Alert> {
    let alert = |resource: &str, what: &str, advice: &str| {
        let short = outage::peer_alarms(view).filter(|(_, short)| *short == resource);
        let nodes = outage::names(short.map(|(node, _)| node))?;
        Some(Alert {
            resource: resource.to_owned(),
            cause: format!("{what} is short on {nodes}. {}", effect(false)),
            advice: advice.to_owned(),
            ..Alert::default()
        })
    };
    let disk = "Enlarge that volume, stop that node, or add consumers to the longest queues.";
    let memory = "Add consumers to the queues that it leads, or raise its `memory.limit`.";
    [
        alert("disk", "Disk space", disk),
        alert("memory", "Memory", memory),
    ]
    .into_iter()
    .flatten()
}

const fn effect(is_full: bool) -> &'static str {
    if is_full {
        "New jobs are rejected, and consumers keep running."
    } else {
        "AMQP and FireMQ publishers are blocked, and consumers keep running."
    }
}

/// One alert for each restriction that `viewer` may see, largest first, and one for all others.
pub(super) fn of_restrictions(
    restrictions: &[Restriction],
    viewer: Option<&Principal>,
    default_vhost: &str,
) -> Vec<Alert> {
    let alert = |cause, advice| Alert {
        resource: "memory_share".to_owned(),
        cause,
        advice,
        ..Alert::default()
    };
    let visible = restrictions
        .iter()
        .filter(|it| viewer.is_some_and(|viewer| can_see_restriction(viewer, it)));
    let mut visible: Vec<_> = visible.collect();
    collections::sort_by_key(&mut visible, |it| core::cmp::Reverse(it.bytes));
    let hidden = (visible.len() < restrictions.len()).then(|| {
        let cause = "A queue or virtual host uses more than its share of `memory.limit`. Its \
                     publishers are blocked or refused, and others keep working.";
        let advice = "Log in with the `monitoring` tag to see its name.";
        alert(cause.to_owned(), advice.to_owned())
    });
    let named = visible.into_iter().map(|it| Alert {
        vhost: Some(it.vhost.to_string()),
        queue: it.queue().map(str::to_owned),
        ..alert(
            memory::cause(it),
            memory::advice(it, *it.vhost == *default_vhost),
        )
    });
    named.chain(hidden).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_alarm_advises_consumers_only_if_live_messages_take_the_space() {
        let (detail, advice) = disk_use(20 << 20, 200 << 20);
        assert!(detail.is_empty() && advice.contains("consumers"));
        let (detail, advice) = disk_use(150 << 20, 200 << 20);
        assert_eq!(detail, " Finished jobs still take 150 MiB.");
        assert!(advice.contains("tanda compact") && !advice.contains("consumers"));
    }
}

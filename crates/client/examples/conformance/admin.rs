//! The Fila administration commands.

use serde_json::{Value, json};
use tanda_client::admin::{
    Admin, ApiKeyExpiry, Backoff, BucketId, BucketStats, ClusterStatus, DeliveryDurability,
    Ordering, Permission, PermissionKind, QueueChanges, QueueSettings, QueueStats, Rebalancing,
    Reclassify, ScriptFailure, SetRebalancingTo, ThrottleSummary,
};
use tanda_client::{KeyPart, PropertyKey};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply, done};
use crate::fila::key;

pub(crate) async fn execute(admin: &Admin, op: &str, command: Arguments<'_>) -> Reply {
    let (name, key) = (command.text("name"), command.text("key"));
    Ok(match op {
        "create_queue" => json!({ "queue_id": admin.create_queue(&settings(command)?).await? }),
        "update_queue" => admin
            .update_queue(name, &changes(command))
            .await
            .map(done)?,
        "delete_queue" => admin.delete_queue(name).await.map(done)?,
        "queue_stats" => stats(&admin.queue_stats(name).await?),
        "list_queues" => json!({ "queues": list(&admin.list_queues().await?, |it| json!({
            "name": it.name,
            "depth": it.depth,
            "in_flight": it.in_flight,
            "active_consumers": it.active_consumers,
            "leader_node_id": it.leader_node_id.to_string(),
        })) }),
        "redrive" => {
            let modes = [
                ("unclassified", Reclassify::UnclassifiedOnly),
                ("none", Reclassify::None),
            ];
            let mode = command
                .choice("reclassify", &modes)
                .unwrap_or(Reclassify::All);
            let result = admin
                .redrive(name, command.number("count").unwrap_or(0), mode)
                .await?;
            json!({
                "redriven": result.redriven,
                "left_unclassified": result.left_unclassified,
                "rejected_by_script": result.rejected_by_script,
            })
        }
        "set_config" => admin
            .set_config(key, command.text("value"))
            .await
            .map(done)?,
        "get_config" => json!({ "value": admin.config(key).await? }),
        "list_config" => {
            let entries = admin.list_config(command.text("prefix")).await?;
            json!({ "entries": entries.into_iter().collect::<Value>() })
        }
        "throttle_stats" | "throttle_bucket" => throttles(admin, op, command).await?,
        _ if op.contains("api_key") || op.ends_with("acl") => keys(admin, op, command).await?,
        _ => cluster(admin, op, command).await?,
    })
}

async fn throttles(admin: &Admin, op: &str, command: Arguments<'_>) -> Reply {
    let name = command.text("name");
    if op == "throttle_bucket" {
        let id = if command.flag("shared") {
            BucketId::Shared
        } else {
            BucketId::Values(
                command
                    .texts("values")
                    .into_iter()
                    .map(Into::into)
                    .collect(),
            )
        };
        return Ok(bucket(&admin.throttle_bucket(name, &id).await?));
    }
    let top_buckets = command.number("top_buckets").unwrap_or(0);
    let stats = admin.throttle_stats(name, top_buckets).await?;
    Ok(json!({
        "summary": summary(&stats.summary),
        "queues": stats.queues,
        "active_buckets": stats.active_buckets,
        "buckets_at_limit": stats.buckets_at_limit,
        "waiting": stats.waiting,
        "buckets": list(&stats.buckets, bucket),
    }))
}

async fn keys(admin: &Admin, op: &str, command: Arguments<'_>) -> Reply {
    let key_id = command.text("key_id");
    Ok(match op {
        "create_api_key" => {
            let expiry = command
                .number("expires_at_ms")
                .map_or(ApiKeyExpiry::Never, ApiKeyExpiry::AtMs);
            let (name, superadmin) = (command.text("name"), command.flag("superadmin"));
            let key = admin.create_api_key(name, expiry, superadmin).await?;
            json!({ "key_id": key.key_id, "key": key.key, "superadmin": key.is_superadmin })
        }
        "revoke_api_key" => admin.revoke_api_key(key_id).await.map(done)?,
        "list_api_keys" => json!({ "keys": list(&admin.list_api_keys().await?, |it| json!({
            "key_id": it.key_id,
            "name": it.name,
            "created_at_ms": it.created_at_ms,
            "expires_at_ms": if let ApiKeyExpiry::AtMs(at_ms) = it.expiry { at_ms } else { 0 },
            "superadmin": it.is_superadmin,
        })) }),
        "set_acl" => {
            let permissions: Vec<_> = command
                .list("permissions")
                .map(|it| {
                    Permission::new(
                        PermissionKind::from_name(it.text("kind")),
                        it.text("pattern"),
                    )
                })
                .collect();
            admin.set_acl(key_id, &permissions).await.map(done)?
        }
        "get_acl" => {
            let acl = admin.acl(key_id).await?;
            let permission =
                |it: &Permission| json!({ "kind": it.kind.name(), "pattern": it.pattern });
            json!({
                "key_id": acl.key_id,
                "superadmin": acl.is_superadmin,
                "permissions": list(&acl.permissions, permission),
            })
        }
        _ => return Err(Failure::unsupported(op)),
    })
}

async fn cluster(admin: &Admin, op: &str, command: Arguments<'_>) -> Reply {
    let node_id = || command.text("node_id").parse().map_err(Failure::other);
    Ok(match op {
        "routes" => {
            json!({ "routes": list(&admin.routes(&command.texts("queues")).await?, |it| json!({
            "queue": it.queue,
            "leader_node_id": it.leader_node_id.to_string(),
            "leader_addr": it.leader_addr,
        })) })
        }
        "cluster_status" => status(&admin.cluster_status().await?),
        "set_rebalancing" => {
            let mode = match command.text("mode") {
                "paused" => {
                    SetRebalancingTo::PausedFor(command.duration("pause_ms").unwrap_or_default())
                }
                "disabled" => SetRebalancingTo::Disabled,
                _ => SetRebalancingTo::Enabled,
            };
            admin.set_rebalancing(mode).await.map(done)?
        }
        "drain_node" if command.flag("drain") => admin.drain_node(node_id()?).await.map(done)?,
        "drain_node" => admin.cancel_drain(node_id()?).await.map(done)?,
        "move_queue_leader" => admin
            .move_queue_leader(command.text("name"), node_id()?)
            .await
            .map(done)?,
        _ => return Err(Failure::unsupported(op)),
    })
}

/// Applies the settings that `QueueSettings` and `QueueChanges` share.
macro_rules! mutable_settings {
    ($type:ident, $builder:expr, $command:ident) => {
        $builder
            .with($command.optional_text("on_enqueue"), $type::on_enqueue)
            .with($command.optional_text("on_failure"), $type::on_failure)
            .with(
                $command.duration("visibility_timeout_ms"),
                $type::visibility_timeout,
            )
            .with($command.duration("dedup_window_ms"), $type::dedup_window)
            .with($command.number("max_attempts"), $type::max_attempts)
            .with($command.choice("backoff", &BACKOFFS), $type::backoff)
            .with(
                $command.duration("backoff_initial_ms"),
                $type::backoff_initial,
            )
            .with($command.duration("backoff_max_ms"), $type::backoff_max)
            .with(
                $command.choice("delivery_durability", &DURABILITIES),
                $type::delivery_durability,
            )
            .with($command.duration("reclaim_grace_ms"), $type::reclaim_grace)
            .with(
                $command.number("park_dead_letter_after"),
                $type::park_dead_letter_after,
            )
    };
}

fn settings(command: Arguments<'_>) -> Result<QueueSettings, Failure> {
    let ordering_key = PropertyKey::of(key(command, "ordering_key")?);
    let ordering = match (
        command.text("ordering"),
        command.text("when_ordering_key_missing"),
    ) {
        ("queue", _) => Ordering::WholeQueue,
        ("key", "unordered") => Ordering::ByKeyIfPresent(ordering_key),
        ("key", _) => Ordering::ByKey(ordering_key),
        _ => Ordering::Unordered,
    };
    let park = command.choice("script_failure", &[("park", ScriptFailure::Park)]);
    let settings = QueueSettings::new(command.text("name"))
        .ordering(ordering)
        .dedup_key(PropertyKey::of(key(command, "dedup_key")?))
        .with(park, QueueSettings::script_failure);
    Ok(mutable_settings!(QueueSettings, settings, command))
}

fn changes(command: Arguments<'_>) -> QueueChanges {
    let removes = |hook| command.optional_text(hook) == Some("");
    mutable_settings!(QueueChanges, QueueChanges::new(), command)
        .when(removes("on_enqueue"), QueueChanges::remove_on_enqueue)
        .when(removes("on_failure"), QueueChanges::remove_on_failure)
}

fn stats(stats: &QueueStats) -> Value {
    json!({
        "depth": stats.depth,
        "in_flight": stats.in_flight,
        "delayed": stats.delayed,
        "unclassified": stats.unclassified,
        "oldest_unclassified_at_ms": stats.oldest_unclassified_at_ms,
        "throttled": stats.throttled,
        "active_fairness_keys": stats.active_fairness_keys,
        "active_consumers": stats.active_consumers,
        "quantum": stats.quantum,
        "leader_node_id": stats.leader_node_id.to_string(),
        "replication_count": stats.replication_count,
        "fairness_keys": list(&stats.fairness_keys, |it| json!({
            "key": it.key, "pending": it.pending, "deficit": it.deficit, "weight": it.weight,
        })),
        "throttles": list(&stats.throttles, summary),
    })
}

fn summary(summary: &ThrottleSummary) -> Value {
    let part = |part: &KeyPart| match part {
        KeyPart::Header(name) => json!({ "kind": "header", "name": name }),
        KeyPart::Attribute(name) => json!({ "kind": "attribute", "name": name }),
        KeyPart::FairnessKey => json!({ "kind": "fairness_key" }),
        // Throttles cannot have these.
        KeyPart::IdempotencyKey
        | KeyPart::PayloadHash
        | KeyPart::HeadersHash
        | KeyPart::Unknown { .. }
        | _ => Value::Null,
    };
    json!({
        "name": summary.name,
        "limits": list(&summary.limits, |it| json!({
            "max_deliveries": it.max_deliveries, "window_ms": it.window_ms,
        })),
        "key": list(&summary.key.parts, part),
        "when_key_missing": if summary.unthrottled_without_key { "unthrottled" } else { "shared" },
        "declaring_subscribers": summary.declaring_subscribers,
    })
}

fn bucket(bucket: &BucketStats) -> Value {
    json!({
        "shared": bucket.id == BucketId::Shared,
        "values": if let BucketId::Values(values) = &bucket.id { Some(values) } else { None },
        "counted": bucket.counted,
        "waiting": bucket.waiting,
        "next_room_at_ms": bucket.next_room_at_ms,
    })
}

fn status(status: &ClusterStatus) -> Value {
    let (rebalancing, pause_ends_at_ms) =
        if let Rebalancing::PausedUntilMs(at_ms) = status.rebalancing {
            ("paused".to_owned(), at_ms)
        } else {
            (format!("{:?}", status.rebalancing).to_lowercase(), 0)
        };
    json!({
        "meta_leader_node_id": status.meta_leader_node_id.to_string(),
        "rebalancing": rebalancing,
        "pause_ends_at_ms": pause_ends_at_ms,
        "nodes": list(&status.nodes, |it| json!({
            "node_id": it.node_id.to_string(),
            "addr": it.addr,
            "state": format!("{:?}", it.state).to_lowercase(),
            "queue_leaderships": it.queue_leaderships,
        })),
    })
}

fn list<T>(items: &[T], describe: impl Fn(&T) -> Value) -> Value {
    items.iter().map(describe).collect()
}

const BACKOFFS: [(&str, Backoff); 3] = [
    ("none", Backoff::None),
    ("fixed", Backoff::Fixed),
    ("exponential", Backoff::Exponential),
];
const DURABILITIES: [(&str, DeliveryDurability); 2] = [
    ("committed", DeliveryDurability::Committed),
    ("fast", DeliveryDurability::Fast),
];

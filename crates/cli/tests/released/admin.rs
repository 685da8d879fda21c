//! Administration over Fila. Do not adapt this file to API changes.

use tanda_client::admin::{
    Admin, ApiKeyExpiry, ApiKeyInfo, Backoff, BucketId, BucketStats, ClusterStatus, CreatedApiKey,
    DeliveryDurability, KeyAcl, NodeInfo, NodeState, Ordering, Permission, PermissionKind,
    QueueChanges, QueueInfo, QueueSettings, Rebalancing, Reclassify, Redriven, ScriptFailure,
    SetRebalancingTo,
};
use tanda_client::{Client, KeyPart, Message, PropertyKey};

use super::{MINUTE, Outcome};

pub(super) async fn program(address: &str) -> Outcome {
    let client = Client::connect(address).await?;
    let admin = client.admin();
    let settings = QueueSettings::new("orders")
        .visibility_timeout(MINUTE)
        .ordering(Ordering::ByKeyIfPresent(PropertyKey::header("account")))
        .dedup_key(PropertyKey::of([KeyPart::PayloadHash]))
        .dedup_window(MINUTE)
        .script_failure(ScriptFailure::Reject)
        .max_attempts(3)
        .backoff(Backoff::Exponential)
        .backoff_initial(MINUTE)
        .backoff_max(2 * MINUTE)
        .delivery_durability(DeliveryDurability::Committed);
    admin.create_queue(&settings).await?;
    let changes = QueueChanges::new().max_attempts(5).remove_on_enqueue();
    admin.update_queue("orders", &changes).await?;
    client
        .producer()
        .send(Message::to("orders").fairness_key("a"))
        .await?;

    let stats = admin.queue_stats("orders").await?;
    assert_eq!((stats.depth, stats.in_flight, stats.delayed), (1, 0, 0));
    assert_eq!(
        (
            stats.fairness_keys[0].key.as_str(),
            stats.fairness_keys[0].pending
        ),
        ("a", 1)
    );
    assert!(stats.throttles.is_empty() && stats.oldest_unclassified_at_ms.is_none());
    let queues = admin.list_queues().await?;
    let QueueInfo {
        name: _,
        depth,
        in_flight,
        active_consumers,
        leader_node_id: _,
    } = queues.iter().find(|queue| queue.name == "orders").unwrap();
    assert_eq!((*depth, *in_flight, *active_consumers), (1, 0, 0));
    let nothing = Redriven {
        redriven: 0,
        left_unclassified: 0,
        rejected_by_script: 0,
    };
    assert_eq!(
        admin.redrive("orders.dlq", 1, Reclassify::All).await?,
        nothing
    );

    admin.set_config("app.colour", "red").await?;
    assert_eq!(admin.config("app.colour").await?.as_deref(), Some("red"));
    assert_eq!(admin.list_config("app.").await?.len(), 1);
    admin.delete_queue("orders").await?;
    client.close().await;
    Ok(())
}

#[expect(dead_code, reason = "only compiled: it needs authentication")]
async fn api_keys(admin: &Admin) -> Outcome {
    let CreatedApiKey {
        key_id,
        key,
        is_superadmin: _,
    } = admin
        .create_api_key("worker", ApiKeyExpiry::Never, false)
        .await?;
    let permission = Permission {
        kind: PermissionKind::Produce,
        pattern: "orders.*".to_owned(),
    };
    admin
        .set_acl(
            &key_id,
            &[permission, Permission::new(PermissionKind::Consume, "*")],
        )
        .await?;
    let KeyAcl {
        key_id,
        is_superadmin: _,
        permissions: _,
    } = admin.acl(&key_id).await?;
    for info in admin.list_api_keys().await? {
        let ApiKeyInfo {
            key_id: _,
            name: _,
            created_at_ms: _,
            expiry,
            is_superadmin: _,
        } = info;
        let (ApiKeyExpiry::Never | ApiKeyExpiry::AtMs(_)) = expiry;
    }
    Client::builder().api_key(key).connect().await?;
    Ok(admin.revoke_api_key(&key_id).await?)
}

#[expect(dead_code, reason = "only compiled: it needs a cluster")]
async fn cluster_and_throttles(admin: &Admin) -> Outcome {
    let ClusterStatus {
        meta_leader_node_id: _,
        rebalancing,
        nodes,
    } = admin.cluster_status().await?;
    assert!(matches!(
        rebalancing,
        Rebalancing::Enabled | Rebalancing::PausedUntilMs(_)
    ));
    for NodeInfo {
        node_id,
        addr: _,
        state,
        queue_leaderships: _,
    } in nodes
    {
        assert!(matches!(state, NodeState::Up | NodeState::Draining));
        admin.drain_node(node_id).await?;
        admin.cancel_drain(node_id).await?;
    }
    admin
        .set_rebalancing(SetRebalancingTo::PausedFor(MINUTE))
        .await?;
    for route in admin.routes(&["orders"]).await? {
        admin
            .move_queue_leader(&route.queue, route.leader_node_id)
            .await?;
    }
    let stats = admin.throttle_stats("api", 10).await?;
    assert!(stats.summary.limits[0].max_deliveries > stats.buckets[0].waiting);
    let BucketStats {
        id: _,
        counted: _,
        waiting: _,
        next_room_at_ms: _,
    } = admin.throttle_bucket("api", &BucketId::Shared).await?;
    Ok(())
}

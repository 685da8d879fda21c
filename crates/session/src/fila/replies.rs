//! Converts admin replies to result frames.

use tanda_model::{
    AdminReply, QueueNotFound, QueueStats, QueueSummary, RedriveError, Redriven, RuntimeConfigError,
};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::cluster::SetRebalancingResult;
use tanda_wire::fila::config::{ConfigEntry, GetConfigResult, ListConfigResult, SetConfigResult};
use tanda_wire::fila::queue_admin::{
    CreateQueueResult, DeleteQueueResult, ListQueuesResult, QueueInfo, UpdateQueueResult,
};
use tanda_wire::fila::redrive::RedriveResult;
use tanda_wire::fila::stats::{FairnessKeyStats, GetStatsResult};

use super::cluster_replies;
use super::errors::{self, code_of};
use super::key_replies;
use super::link::Link;
use super::slots::{PendingRequest, RequestKind};
use super::throttles;
use tanda_model::GroupReply;

pub(super) fn on_reply(link: &mut Link, entry: &PendingRequest, reply: &AdminReply) {
    let id = entry.request_id;
    match reply {
        AdminReply::Created(result) => created(link, id, result),
        AdminReply::Updated(result) => {
            let error_code = code_of(result.as_ref(), errors::update_queue);
            link.outbound.body(id, &UpdateQueueResult { error_code });
        }
        AdminReply::Deleted(result) => {
            let error_code = code_of(*result, errors::delete_queue);
            link.outbound.body(id, &DeleteQueueResult { error_code });
        }
        AdminReply::Stats(result) => stats(link, id, result),
        AdminReply::Throttle(result) => throttles::stats(link, id, result),
        AdminReply::ThrottleBucket(result) => throttles::bucket(link, id, result),
        AdminReply::Queues(queues) => list_queues(link, id, queues),
        AdminReply::Group(reply) => {
            if let (RequestKind::Routes(body), GroupReply::Homes(homes)) = (&entry.kind, &**reply) {
                cluster_replies::routes(link, id, body, Some(homes));
            }
        }
        AdminReply::Redriven(result) => redriven(link, id, *result),
        AdminReply::ConfigSet(result) => config_set(link, id, *result),
        AdminReply::Config(value) => config(link, id, value.as_deref()),
        AdminReply::ConfigList(entries) => list_config(link, id, entries),
        AdminReply::RebalancingSet => {
            link.outbound.body(
                id,
                &SetRebalancingResult {
                    error_code: ErrorCode::Ok,
                },
            );
        }
        AdminReply::ClusterStatus(status) => cluster_replies::status(link, id, Some(status)),
        AdminReply::Inspected(result) => {
            cluster_replies::move_leader(link, entry, result.as_ref().ok().map(|it| &*it.name))
        }
        AdminReply::ClusterChanged(result) => cluster_replies::changed(link, entry, result),
        AdminReply::ApiKeyCreated(result) => key_replies::created(link, entry, result),
        AdminReply::ApiKeyRevoked(result) => key_replies::revoked(link, entry, result),
        AdminReply::ApiKeys(keys) => key_replies::list(link, id, keys),
        AdminReply::AclSet(result) => key_replies::acl_set(link, entry, result),
        AdminReply::Acl(result) => key_replies::acl(link, id, result),
        AdminReply::Purged(_)
        | AdminReply::Vhost(_)
        | AdminReply::VhostChanged(_)
        | AdminReply::VhostDeleted(_)
        | AdminReply::Vhosts(_)
        | AdminReply::ExchangeDeclared(_)
        | AdminReply::ExchangeDeleted(_)
        | AdminReply::Bound(_)
        | AdminReply::Unbound(_)
        | AdminReply::Exchanges(_)
        | AdminReply::Bindings(_)
        | AdminReply::Channels(_)
        | AdminReply::Manage(_)
        | AdminReply::VhostCounts(_)
        | AdminReply::QueuesOf(_)
        | AdminReply::QueueDeclared(_)
        | AdminReply::QueueRemoved(_)
        | AdminReply::QueuePurged(_)
        | AdminReply::User(_)
        | AdminReply::ScriptsChecked(_)
        | AdminReply::Explained(_)
        | AdminReply::Bootstrapped(_) => {
            let problem = "internal error: unexpected reply from the engine";
            link.outbound
                .error(id, ErrorCode::InternalError, problem, &[]);
        }
    }
}

fn created(link: &mut Link, id: u32, result: &Result<String, tanda_model::CreateQueueError>) {
    let (error_code, queue_id) = match result {
        Ok(queue_id) => (ErrorCode::Ok, queue_id.as_str()),
        // The result has no field for a text.
        Err(error @ tanda_model::CreateQueueError::OverQuota(exceeded)) => {
            let (code, text) = (errors::create_queue(error), exceeded.to_string());
            return link.outbound.error(id, code, &text, &[]);
        }
        Err(error) => (errors::create_queue(error), ""),
    };
    link.outbound.body(
        id,
        &CreateQueueResult {
            error_code,
            queue_id,
        },
    );
}

fn redriven(link: &mut Link, id: u32, result: Result<Redriven, RedriveError>) {
    let error_code = code_of(result, errors::redrive);
    let done = result.unwrap_or_default();
    let result = RedriveResult {
        error_code,
        redriven: done.redriven,
        left_unclassified: done.left_unclassified,
        rejected_by_script: done.rejected_by_script,
    };
    link.outbound.body(id, &result);
}

fn stats(link: &mut Link, id: u32, result: &Result<QueueStats, QueueNotFound>) {
    let stats = match result {
        Ok(stats) => stats,
        Err(QueueNotFound) => {
            let error_code = ErrorCode::QueueNotFound;
            let result = GetStatsResult {
                error_code,
                ..GetStatsResult::default()
            };
            return link.outbound.body(id, &result);
        }
    };
    let counts = &stats.counts;
    let per_key_stats = stats
        .keys
        .iter()
        .map(|key| FairnessKeyStats {
            key: &key.key,
            pending_count: key.pending,
            current_deficit: key.deficit,
            weight: key.weight,
        })
        .collect();
    let result = GetStatsResult {
        error_code: ErrorCode::Ok,
        depth: counts.depth,
        in_flight: counts.in_flight,
        delayed: counts.delayed,
        unclassified: counts.unclassified,
        oldest_unclassified_at_ms: counts.oldest_unclassified_at.map_or(0, |at| at.0),
        throttled: counts.throttled,
        active_fairness_keys: counts.active_fairness_keys,
        active_consumers: counts.active_consumers,
        quantum: stats.quantum,
        leader_node_id: link.leader_id(stats.group),
        replication_count: link
            .protocol
            .cluster
            .as_ref()
            .map_or(0, |it| u32::try_from(it.replicas(stats.group)).unwrap_or(0)),
        per_key_stats,
        active_throttles: stats.throttles.iter().map(throttles::summary).collect(),
    };
    link.outbound.body(id, &result);
}

fn list_queues(link: &mut Link, id: u32, queues: &[QueueSummary]) {
    let cluster_node_count = link.node_count();
    let caller = &link.protocol.caller;
    let queues = queues
        .iter()
        .filter(|queue| caller.may_touch(&queue.name))
        .map(|queue| QueueInfo {
            name: &queue.name,
            depth: queue.counts.depth,
            in_flight: queue.counts.in_flight,
            active_consumers: queue.counts.active_consumers,
            leader_node_id: link.leader_id(queue.group),
        })
        .collect();
    let error_code = ErrorCode::Ok;
    link.outbound.body(
        id,
        &ListQueuesResult {
            error_code,
            cluster_node_count,
            queues,
        },
    );
}

fn config(link: &mut Link, id: u32, value: Option<&str>) {
    let error_code = match value {
        Some(_) => ErrorCode::Ok,
        None => ErrorCode::InvalidConfigValue,
    };
    let value = value.unwrap_or_default();
    link.outbound
        .body(id, &GetConfigResult { error_code, value });
}

fn list_config(link: &mut Link, id: u32, entries: &[(String, String)]) {
    let entries = entries
        .iter()
        .map(|(key, value)| ConfigEntry { key, value })
        .collect();
    link.outbound.body(
        id,
        &ListConfigResult {
            error_code: ErrorCode::Ok,
            entries,
        },
    );
}

fn config_set(link: &mut Link, id: u32, result: Result<(), RuntimeConfigError>) {
    let error_code = code_of(result, errors::set_config);
    // The result has no field for a text.
    if let Err(RuntimeConfigError::TooManyBytes { max, total_max }) = result {
        let text = format!(
            "the runtime configuration is limited to {max} bytes for a virtual host, and \
             {total_max} for all; remove some entries first"
        );
        return link.outbound.error(id, error_code, &text, &[]);
    }
    link.outbound.body(id, &SetConfigResult { error_code });
}

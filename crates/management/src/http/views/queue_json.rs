//! Describes a queue with the fields of RabbitMQ's management API.

use std::cmp::Ordering;

use tanda_api::{
    rabbit_queue::{DOWN, DeadLetterQueue, DownQueue, ListedQueue, PAUSED, Queue, QueueSettings},
    rates::{MessageStats, SampledRate},
};
use tanda_model::{
    ClusterView, Millis, QueueKind,
    manage::monitor::{Counter, Readings},
};

use super::queue_rows::QueueRow;
use crate::http::cluster;
use crate::http::protocol::{Row, SortKey, timestamp};
use crate::http::views::dead_letter_target::TargetFilter;
use crate::{arguments, settings::json::hide_scripts};

/// A queue is idle once all its rates have fallen to 0.
const IDLE_MS: u64 = 10_000;

impl QueueRow<'_> {
    pub(crate) fn running(&self) -> Queue {
        let (it, depths) = (self.sample, &self.sample.depths);
        let node = cluster::name(self.cluster.and_then(|view| view.leader_of(it.group)));
        let [all, ready, unacked] = depths.rates.map(SampledRate::from);
        let [arguments, effective_policy_definition] = self.visible_tables();
        Queue {
            name: it.name.to_string(),
            vhost: self.vhost.to_owned(),
            kind: self.kind().to_owned(),
            durable: it.durable,
            auto_delete: it.auto_delete,
            exclusive: it.exclusive,
            arguments,
            policy: it.policy.policy.as_deref().map(str::to_owned),
            operator_policy: it.policy.operator_policy.as_deref().map(str::to_owned),
            effective_policy_definition,
            pending_policy_keys: it.policy.pending.clone(),
            delivery_limit: None,
            leader: self.cluster.map(|_| node.clone()),
            node,
            members: self.replicas(false),
            online: self.replicas(true),
            state: self.state().to_owned(),
            attention: self.attention.summary_of(it),
            dead_letter_queue: self.dead_letter_queue.map(|it| DeadLetterQueue {
                name: it.name.to_string(),
                messages: it.depths.messages,
            }),
            memory: it.memory_bytes,
            idle_since: self.idle_since().map(timestamp_with_offset),
            messages: depths.messages,
            messages_details: all,
            messages_ready: depths.ready,
            messages_ready_details: ready,
            messages_unacknowledged: depths.unacked,
            messages_unacknowledged_details: unacked,
            messages_delayed: depths.delayed,
            messages_retrying: self.retrying,
            messages_throttled: depths.throttled,
            messages_behind: depths.behind,
            messages_parked: depths.parked,
            messages_delayed_details: None,
            messages_throttled_details: None,
            messages_behind_details: None,
            messages_parked_details: None,
            messages_held: self.controls.held,
            paused_fairness_keys: self.controls.paused_keys,
            message_bytes: depths.bytes,
            message_bytes_ready: self.ready_bytes(),
            message_bytes_unacknowledged: it.unacked_bytes,
            messages_persistent: it.persistent().messages,
            message_bytes_persistent: it.persistent().bytes,
            messages_ram: it.in_memory.messages,
            message_bytes_ram: it.in_memory.bytes,
            messages_paged_out: it.spilled.messages,
            message_bytes_paged_out: it.spilled.bytes,
            head_message_timestamp: it.oldest_at.map(|at| at.0 / 1000),
            oldest_message_age_ms: self.oldest_age_ms(),
            consumers: u32::try_from(depths.consumers).unwrap_or(u32::MAX),
            consumer_details: None,
            tail: None,
            missing_nodes: Vec::new(),
            consumer_utilisation: it.utilisation,
            consumer_capacity: it.utilisation,
            message_stats: message_stats(it.readings()),
        }
    }

    /// The arguments and the policy's definition, without what the viewer may not see.
    fn visible_tables(&self) -> [serde_json::Value; 2] {
        let it = self.sample;
        let mut tables = [
            arguments::decode(&it.args),
            arguments::decode(&it.policy.definition),
        ];
        let objects = tables.iter_mut().filter_map(|it| it.as_object_mut());
        let mut objects = Vec::from_iter(objects.filter(|it| !it.is_empty()));
        if !objects.is_empty() && !self.viewer.can_inspect(self.vhost, &it.name) {
            objects.iter_mut().for_each(|it| hide_scripts(it));
        }
        let filter = TargetFilter {
            viewer: self.viewer,
            vhost: self.vhost,
            source: Some(&it.name),
        };
        filter.hide_in_tables(&mut objects);
        tables
    }

    fn down(&self, view: &ClusterView) -> DownQueue {
        let (id, it) = (self.sample.group, self.running());
        let group = view.groups.iter().find(|it| it.id == id);
        let reason = format!("group {id} has no leader, or its leader does not answer");
        DownQueue {
            name: it.name,
            vhost: it.vhost,
            state: DOWN.to_owned(),
            reason,
            durable: it.durable,
            exclusive: it.exclusive,
            node: cluster::name(group.map(|it| it.planned_leader)),
            members: it.members.unwrap_or_default(),
            online: it.online.unwrap_or_default(),
            settings: QueueSettings {
                kind: it.kind,
                auto_delete: it.auto_delete,
                arguments: it.arguments,
                policy: it.policy,
                operator_policy: it.operator_policy,
                effective_policy_definition: it.effective_policy_definition,
            },
        }
    }

    pub(crate) fn oldest_age_ms(&self) -> Option<u64> {
        self.sample.oldest_at.map(|it| it.until(self.sample.at))
    }

    /// The pending bytes are divided in proportion to the number of messages.
    fn ready_bytes(&self) -> u64 {
        let depths = &self.sample.depths;
        let pending_bytes = u128::from(depths.bytes - self.sample.unacked_bytes);
        let pending = (depths.messages - depths.unacked).max(1);
        let bytes = pending_bytes * u128::from(depths.ready) / u128::from(pending);
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    fn idle_since(&self) -> Option<Millis> {
        Some(self.sample.active_at).filter(|it| it.until(self.sample.at) >= IDLE_MS)
    }

    /// The names of the nodes that have a replica; `None` on a single node.
    fn replicas(&self, only_up: bool) -> Option<Vec<String>> {
        let view = self.cluster?;
        let all: Vec<_> = match view.groups.iter().find(|it| it.id == self.sample.group) {
            Some(group) => group
                .replicas
                .iter()
                .map(|it| (it.node, it.is_up))
                .collect(),
            None => view
                .nodes
                .iter()
                .map(|it| (it.id, it.is_reachable))
                .collect(),
        };
        let listed = all.into_iter().filter(|(_, is_up)| *is_up || !only_up);
        Some(listed.map(|(node, _)| cluster::name(Some(node))).collect())
    }

    const fn state(&self) -> &'static str {
        match (self.is_unavailable, self.controls.is_paused) {
            (true, _) => DOWN,
            (false, true) => PAUSED,
            (false, false) => "running",
        }
    }

    const fn kind(&self) -> &'static str {
        match self.sample.kind {
            QueueKind::Classic => "classic",
            QueueKind::Quorum => "quorum",
        }
    }

    /// The field at `message_stats.{path}`.
    fn stats_key(&self, path: &str) -> Option<SortKey<'static>> {
        let rated = path.strip_suffix("_details.rate");
        let readings = self.sample.readings();
        let reading = match rated.unwrap_or(path) {
            "deliver_get" => readings.deliver_get(),
            "publish" => readings[Counter::Enqueue],
            "deliver" => readings[Counter::Deliver],
            "ack" => readings[Counter::Ack],
            "redeliver" => readings[Counter::Redeliver],
            "dead_letter" => readings[Counter::DeadLetter],
            _ => return Some(SortKey::at(&message_stats(readings), path)),
        };
        Some(rated.map_or(reading.total, |_| reading.rate_milli).into())
    }
}

impl Row for QueueRow<'_> {
    type Json = ListedQueue;

    fn name(&self) -> &str {
        &self.sample.name
    }

    fn json(&self) -> ListedQueue {
        match self.cluster.filter(|_| self.is_unavailable) {
            Some(view) => ListedQueue::Down(Box::new(self.down(view))),
            None => ListedQueue::Running(Box::new(self.running())),
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let (it, depths) = (self.sample, &self.sample.depths);
        let optional = |it: Option<u64>| it.map_or(SortKey::Missing, SortKey::from);
        Some(match path {
            "vhost" => self.vhost.into(),
            "type" => self.kind().into(),
            "node" => SortKey::Missing,
            "state" => self.state().into(),
            "attention" => self.attention.rank_of(it).into(),
            "messages_held" => self.controls.held.into(),
            "paused_fairness_keys" => self.controls.paused_keys.into(),
            "policy" => it.policy.policy.as_deref().unwrap_or_default().into(),
            "durable" => u64::from(it.durable).into(),
            "messages_details.rate" => SortKey::Number(depths.rates[0]),
            "messages" => depths.messages.into(),
            "messages_ready" => depths.ready.into(),
            "messages_unacknowledged" => depths.unacked.into(),
            "messages_delayed" => depths.delayed.into(),
            "messages_throttled" => depths.throttled.into(),
            "messages_behind" => depths.behind.into(),
            "messages_parked" => depths.parked.into(),
            "message_bytes" => depths.bytes.into(),
            "message_bytes_ready" => self.ready_bytes().into(),
            "consumers" => depths.consumers.into(),
            "memory" => it.memory_bytes.into(),
            "consumer_utilisation" | "consumer_capacity" => SortKey::Number(it.utilisation),
            "oldest_message_age_ms" => optional(self.oldest_age_ms()),
            "head_message_timestamp" => optional(it.oldest_at.map(|at| at.0)),
            "idle_since" => optional(self.idle_since().map(|at| at.0)),
            _ => return self.stats_key(path.strip_prefix("message_stats.")?),
        })
    }

    fn default_order(&self, other: &Self) -> Ordering {
        (self.vhost, self.name()).cmp(&(other.vhost, other.name()))
    }
}

/// The counters of one queue, or their sums.
pub(crate) fn message_stats(readings: &Readings) -> MessageStats {
    MessageStats::default()
        .publish(readings[Counter::Enqueue])
        .deliver(readings[Counter::Deliver])
        .deliver_no_ack(readings[Counter::DeliverNoAck])
        .get(readings[Counter::Get])
        .get_no_ack(readings[Counter::GetNoAck])
        .get_empty(readings[Counter::GetEmpty])
        .deliver_get(readings.deliver_get())
        .ack(readings[Counter::Ack])
        .redeliver(readings[Counter::Redeliver])
        .dead_letter(readings[Counter::DeadLetter])
        .expire(readings[Counter::Expire])
}

/// The form that RabbitMQ writes. Some of its tools cannot read a `Z`.
fn timestamp_with_offset(at: Millis) -> String {
    timestamp(at).replace('Z', "+00:00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_since_has_a_numeric_offset() {
        let text = timestamp_with_offset(Millis(1_500));
        assert_eq!(text, "1970-01-01T00:00:01.500+00:00");
    }
}

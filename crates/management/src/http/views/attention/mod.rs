//! The part of the attention list that a caller may see.

mod costs;
mod memory;
pub(crate) mod quotas;
mod sentences;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde::Deserialize;
use tanda_api::attention::{
    Attention, AttentionCounts, AttentionItem, AttentionStatus, AttentionSubject, AttentionSummary,
};
use tanda_model::Permission;
use tanda_text::{counted, durations::rough};
use tokio::time::timeout;

use self::sentences::Sentences;
use super::clients::Clients;
use crate::http::cluster::{self, quorum};
use crate::http::monitor::attention::{
    Snapshot,
    condition::{Condition, State},
    offload,
    snapshot::{Entry, QueueName},
};
use crate::http::principal::{Principal, sees_all_queues};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::{collections::CollectTree, explain::text::Commands};

const LIMIT_DEFAULT: usize = 100;
/// The list matters most when a node does not answer, so it does not wait long for names.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// The counts of the queues that `principal` may see.
pub(crate) async fn counts(state: &ApiState, principal: &Principal) -> Option<AttentionCounts> {
    Some(
        Selection::of(state, principal, Options::default())
            .await?
            .counts,
    )
}

/// The list without its sentences and subjects.
pub(crate) struct Outline {
    /// The virtual host, name and summary of each queue.
    pub(crate) items: Vec<(String, String, AttentionSummary)>,
    pub(crate) omitted: u64,
    pub(crate) warnings: usize,
}

/// The worst `limit` queues that `principal` may see.
pub(crate) async fn outline(
    state: &ApiState,
    principal: &Principal,
    limit: usize,
) -> Option<Outline> {
    let options = Options {
        limit: Some(limit),
        ..Options::default()
    };
    let selection = Selection::of(state, principal, options).await?;
    let (snapshot, entries) = (&selection.snapshot, &selection.entries);
    let items = entries.iter().filter_map(|it| {
        let vhost = snapshot.vhosts.get(&it.queue.vhost)?.clone();
        Some((vhost, it.queue.name.to_string(), snapshot.summary(it)))
    });
    Some(Outline {
        items: items.collect(),
        omitted: selection.counts.total() - entries.len() as u64,
        warnings: selection.warnings(state).len(),
    })
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Options {
    pub(crate) vhost: Option<String>,
    queue: Option<String>,
    pub(crate) limit: Option<usize>,
}

pub(crate) async fn report(
    state: &ApiState,
    principal: &Principal,
    options: Options,
) -> Result<Attention, Problem> {
    let quotas = match options.queue {
        Some(_) => Vec::new(),
        None => {
            let vhost = options.vhost.as_deref();
            let mut all = quotas::refusing(state, principal, vhost).await?;
            all.extend(memory::full_vhosts(
                &state.monitor.attention.snapshot(),
                principal,
                vhost,
            ));
            all
        }
    };
    let selection = Selection::of(state, principal, options).await;
    let selection = selection.ok_or_else(Problem::stopped)?;
    let (clients, warnings) = (selection.clients(state).await, selection.warnings(state));
    let Selection {
        snapshot,
        counts,
        entries,
        ..
    } = &selection;
    let items = entries
        .iter()
        .filter_map(|it| selection.item(state, &clients, it));
    Ok(Attention {
        status: match counts.total() + quotas.len() as u64 {
            0 if warnings.is_empty() => AttentionStatus::Ok,
            0 => AttentionStatus::Unknown,
            _ => AttentionStatus::Attention,
        },
        counts: *counts,
        quotas,
        items: items.collect(),
        omitted: counts.total() - entries.len() as u64,
        warnings,
        sampled_at_ms: snapshot
            .sampled_at
            .map(|it| snapshot.wall_offset.to_wall(it).0),
        threshold_ms: state.monitor.attention.threshold_ms,
    })
}

struct Selection {
    snapshot: Arc<Snapshot>,
    principal: Principal,
    counts: AttentionCounts,
    undecided: u64,
    first_jobs: u64,
    uninspected: u64,
    /// Up to the limit.
    entries: Vec<Entry>,
}

impl Selection {
    async fn of(state: &ApiState, principal: &Principal, options: Options) -> Option<Self> {
        let (snapshot, principal) = (state.monitor.attention.snapshot(), principal.clone());
        let queues = snapshot.entries.len()
            + snapshot.undecided.len()
            + snapshot.first_jobs.len()
            + snapshot.uninspected.len();
        offload(queues, move || Self::new(snapshot, principal, &options)).await
    }

    fn new(snapshot: Arc<Snapshot>, principal: Principal, options: &Options) -> Self {
        let sees_all = sees_all_queues(&principal);
        let is_selected = |QueueName { vhost, name: queue }: &QueueName| {
            snapshot.vhosts.get(vhost).is_some_and(|vhost| {
                options.vhost.as_ref().is_none_or(|it| it == vhost)
                    && options.queue.as_deref().is_none_or(|it| it == &**queue)
                    && (sees_all || principal.has_any_permission(vhost, queue))
            })
        };
        let (mut counts, mut entries) = (AttentionCounts::default(), Vec::new());
        for entry in snapshot.entries.iter().filter(|it| is_selected(&it.queue)) {
            match entry.condition.cause.state() {
                State::Unavailable => counts.unavailable += 1,
                State::Stuck => counts.stuck += 1,
                State::Failing => counts.failing += 1,
                State::Slow => counts.slow += 1,
                State::Growing => counts.growing += 1,
            }
            if entries.len() < options.limit.unwrap_or(LIMIT_DEFAULT) {
                entries.push(entry.clone());
            }
        }
        let [undecided, first_jobs, uninspected] = [
            &snapshot.undecided,
            &snapshot.first_jobs,
            &snapshot.uninspected,
        ]
        .map(|queues| queues.iter().filter(|it| is_selected(it)).count() as u64);
        Self {
            snapshot,
            principal,
            counts,
            undecided,
            first_jobs,
            uninspected,
            entries,
        }
    }

    async fn clients(&self, state: &ApiState) -> Clients {
        let conns: BTreeSet<_> = self
            .entries
            .iter()
            .filter_map(|it| it.condition.subject.as_ref()?.conn)
            .collect_tree();
        if !conns.is_empty()
            && let Ok(Ok((clients, _))) =
                timeout(CLIENTS_TIMEOUT, Clients::find(state, conns)).await
        {
            return clients;
        }
        Clients::default()
    }

    fn warnings(&self, state: &ApiState) -> Vec<String> {
        let (snapshot, now) = (&self.snapshot, state.clock.now());
        let Some(sampled_at) = snapshot.sampled_at else {
            return vec!["This node has not sampled the queues yet.".to_owned()];
        };
        let mut warnings = Vec::new();
        if now > snapshot.stale_at {
            let age = rough(sampled_at.until(now));
            warnings.push(format!(
                "The list is out of date: the last sample is {age} old."
            ));
        }
        if let Some(cause) = cluster::view(state).and_then(|it| quorum::stalled_groups(&it)) {
            warnings.push(format!("Some queues are unavailable: {cause}."));
        } else {
            warnings.extend(snapshot.missing_groups.keys().map(|group| {
                format!("Group {group} did not answer, so the state of its queues is unknown.")
            }));
        }
        if self.uninspected > 0 {
            let queues = counted(self.uninspected, "queue");
            warnings.push(format!(
                "This node cannot inspect {queues}, so a cause may be missing."
            ));
        }
        if self.undecided > 0 {
            warnings.push(format!(
                "This node has just started, and has seen no progress in {} yet.",
                counted(self.undecided, "queue")
            ));
        }
        if self.first_jobs > 0 {
            warnings.push(format!(
                "The first jobs of {} are still running while others wait. They may be long \
                 jobs, or hang.",
                counted(self.first_jobs, "queue")
            ));
        }
        warnings
    }

    fn item(&self, state: &ApiState, clients: &Clients, entry: &Entry) -> Option<AttentionItem> {
        let vhost = self.snapshot.vhosts.get(&entry.queue.vhost)?;
        let describe = |condition| {
            let subject = self.subject(clients, vhost, &entry.queue.name, condition);
            let sentences = Sentences {
                entry,
                condition,
                subject: &subject,
                can_see: &|queue| self.principal.has_any_permission(vhost, queue),
                commands: Commands {
                    vhost,
                    is_default_vhost: *vhost == state.config.fila_vhost,
                },
            };
            (sentences.cause_and_advice(), subject)
        };
        let ((mut cause, mut advice), subject) = describe(&entry.condition);
        for ((other_cause, other_advice), _) in entry.others.iter().map(describe) {
            cause = format!("{cause} {other_cause}");
            advice = format!("{advice} {other_advice}");
        }
        Some(AttentionItem {
            vhost: vhost.clone(),
            queue: entry.queue.name.to_string(),
            summary: self.snapshot.summary(entry),
            other_codes: entry
                .others
                .iter()
                .map(|it| it.cause.code().to_owned())
                .collect(),
            cause,
            advice,
            messages: entry.depths.messages,
            subject,
        })
    }

    /// What the caller may see of a condition's subject.
    fn subject(
        &self,
        clients: &Clients,
        vhost: &str,
        queue: &str,
        condition: &Condition,
    ) -> AttentionSubject {
        let (principal, found) = (&self.principal, condition.subject.as_deref());
        // Tenants, consumers and messages need the same permission as an explanation.
        let visible = found.filter(|_| principal.can_inspect(vhost, queue));
        let conn = visible.and_then(|it| it.conn);
        let mut subject = AttentionSubject {
            connection: conn.and_then(|it| clients.name(it, principal)),
            client_name: conn.and_then(|it| clients.client_name(it, principal)),
            ..visible.map(|it| it.names.clone()).unwrap_or_default()
        };
        subject
            .source_queue
            .take_if(|it| !principal.has_any_permission(vhost, it));
        let may_read = principal.has_permission(Permission::Consume, vhost, queue);
        subject.error.take_if(|_| !may_read);
        if let Some(cooldown) = &mut subject.cooldown {
            cooldown.error.take_if(|_| !may_read);
        }
        subject
    }
}

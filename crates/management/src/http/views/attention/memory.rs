//! Describes the virtual hosts that have filled their share of memory.

use tanda_api::attention::{AttentionQuota, AttentionState, AttentionSummary};
use tanda_model::{Size, StateKind, Subject};

use crate::http::access::quotas::identify;
use crate::http::monitor::attention::Snapshot;
use crate::http::principal::Principal;

/// The entries that `principal` may see, in one virtual host or in all.
pub(super) fn full_vhosts(
    snapshot: &Snapshot,
    principal: &Principal,
    vhost: Option<&str>,
) -> Vec<AttentionQuota> {
    let entries = snapshot.full_vhosts.iter().filter_map(|(id, full)| {
        let name = snapshot.vhosts.get(id)?;
        let subject = Subject::Vhost(name.as_str().into());
        let &(largest, most) = full.parts.first()?;
        if vhost.is_some_and(|it| it != name) || !principal.can_see_quota(&subject) {
            return None;
        }
        let notable = full.parts.iter().filter(|it| it.1 > most / 20);
        let parts = Vec::from_iter(notable.map(|it| format!("{} {}", it.0.name(), Size(it.1))));
        let (kind, name) = identify(&subject);
        Some(AttentionQuota {
            kind,
            name,
            summary: AttentionSummary {
                state: AttentionState::Failing,
                code: "memory_share".to_owned(),
                since_ms: snapshot.wall_offset.to_wall(full.since).0,
            },
            cause: format!(
                "The virtual host has filled its share of memory.limit. The memory holds: {}.",
                parts.join(", ")
            ),
            advice: format!("{}, or raise `memory.limit`.", remedy(largest)),
        })
    });
    entries.collect()
}

const fn remedy(kind: StateKind) -> &'static str {
    match kind {
        StateKind::Messages => "Start more consumers",
        StateKind::DedupKeys => "Shorten dedup-window",
        StateKind::Reports => "Lower result-retention or max-results",
        StateKind::JobBatches => "Close or cancel the open batches, lower batch-retention",
        StateKind::EmptyQueues
        | StateKind::Routes
        | StateKind::Schedules
        | StateKind::TenantLimits
        | StateKind::Overrides
        | StateKind::Parameters
        | StateKind::RuntimeConfig
        | StateKind::Keyspace => "Delete what is no longer needed",
    }
}

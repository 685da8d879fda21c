//! `GET /api/tanda/events`: what has changed recently, merged from all nodes.

use std::cmp::Reverse;

use axum::extract::RawQuery;
use serde::{Deserialize, Serialize};
use tanda_api::event::{Event, EventKind, Events};

use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::principal::Principal;
use crate::http::protocol::{Json, Parameter, Problem, Query};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::queue_lists;

const PARAMETERS: &[Parameter] = &[
    (
        "vhost",
        "Only the events of this virtual host, and of the whole broker",
    ),
    ("queue", "Omits the events of other queues"),
    ("age", "Only the events of this many seconds"),
    (
        "limit",
        "The most events to return: 1 to 1000, by default 100",
    ),
];
/// The values of these settings can name objects that the caller may not see.
const NAMING_SETTINGS: [&str; 2] = ["dead-letter-", "throttles"];

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/tanda/events", "List recent changes", list)
        .query(PARAMETERS);
}

async fn list(
    state: Api,
    auth: AuthContext,
    query: RawQuery,
) -> Result<(Missing, Json<Events>), Problem> {
    auth.require_management("ListEvents")?;
    let query = Query::read_strictly(query.0.as_deref(), PARAMETERS)?;
    let (limit, queue) = (queue_lists::limit(&query)?, query.text("queue"));
    let vhost = (query.text("vhost")).or_else(|| queue.map(|_| auth.default_vhost()));
    if let Some(vhost) = vhost {
        auth.check(auth.principal.can_see_vhost(vhost), "ListEvents", vhost)?;
        vhosts::id_of(&state, vhost).await?;
    }
    let age_ms = query
        .number("age")?
        .map(|it| (it as u64).saturating_mul(1000));
    let mut call = ReadEvents {
        vhosts: vhost.map(|it| vec![it.to_owned()]),
        queue: queue.map(str::to_owned),
        from_ms: age_ms.map_or(0, |it| state.clock.wall_now().0.saturating_sub(it)),
    };
    if call.vhosts.is_none() && !auth.principal.is_superadmin() {
        let all = crate::listing::vhosts(&state.client).await?.into_iter();
        let visible = all.filter(|it| auth.principal.can_see_vhost(&it.name));
        call.vhosts = Some(visible.map(|it| it.name).collect());
    }
    let (nodes, missing) = Nodes::All.ask(&state, call).await?.into_parts();
    let nodes = nodes.collect();
    let mut events = blocking::run(move || merge(nodes, &auth.principal, limit)).await?;
    events.missing_nodes = missing.nodes();
    Ok((missing, Json(events)))
}

/// Every node observes all findings and leaders, so those come from the one that has run longest.
fn merge(mut nodes: Vec<NodeEvents>, principal: &Principal, limit: usize) -> Events {
    nodes.sort_by_key(|it| it.started_at_ms);
    let since = nodes
        .iter()
        .map(|it| it.started_at_ms.max(it.forgotten_at_ms));
    let since_ms = since.max().unwrap_or(0);
    let mut events = Vec::new();
    for (index, node) in nodes.into_iter().enumerate() {
        let own = node.events.into_iter().rev().filter(|it| {
            let is_shared = matches!(
                it.kind,
                EventKind::Leader | EventKind::FindingStart | EventKind::FindingEnd
            );
            index == 0 || !is_shared
        });
        events.extend(own.filter_map(|it| visible(it, principal)));
    }
    events.sort_by_key(|it| Reverse(it.at_ms));
    let omitted = events.len().saturating_sub(limit) as u64;
    events.truncate(limit);
    Events {
        events,
        omitted,
        since_ms,
        missing_nodes: Vec::new(),
    }
}

/// What the caller may see of an event.
fn visible(mut event: Event, principal: &Principal) -> Option<Event> {
    let Some(vhost) = event.vhost.as_deref() else {
        return principal.can_monitor().then_some(event);
    };
    if principal.can_monitor_vhost(vhost) {
        return Some(event);
    }
    let Some(queue) = event.queue.as_deref() else {
        return principal.can_set_policies(Some(vhost)).then_some(event);
    };
    if !principal.has_any_permission(vhost, queue) {
        return None;
    }
    if !principal.can_inspect(vhost, queue) {
        (event.actor, event.fairness_key, event.changes) = (None, None, Vec::new());
        if matches!(
            event.kind,
            EventKind::SchedulePause | EventKind::ScheduleResume
        ) {
            "changed a schedule".clone_into(&mut event.summary);
        }
    }
    for change in &mut event.changes {
        if NAMING_SETTINGS.iter().any(|it| change.name.contains(it)) {
            let values = [&mut change.before, &mut change.after];
            for value in values.into_iter().flatten() {
                "(hidden)".clone_into(value);
            }
        }
    }
    Some(event)
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadEvents {
    /// `None` selects all.
    vhosts: Option<Vec<String>>,
    queue: Option<String>,
    from_ms: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeEvents {
    started_at_ms: u64,
    forgotten_at_ms: u64,
    /// The oldest first in each virtual host.
    events: Vec<Event>,
}

impl Call for ReadEvents {
    const METHOD: &str = "node.events";
    type Reply = NodeEvents;

    async fn answer(self, state: &ApiState) -> Result<NodeEvents, Problem> {
        let (audit, clock) = (std::sync::Arc::clone(&state.audit), &state.clock);
        let started_at_ms = clock.wall_now().0.saturating_sub(clock.uptime_ms());
        let read = blocking::run(move || {
            let is_selected = |vhost: Option<&str>| {
                let both = vhost.zip(self.vhosts.as_ref());
                both.is_none_or(|(vhost, all)| all.iter().any(|it| it == vhost))
            };
            audit.events.read(is_selected, |it| {
                let both = it.queue.as_ref().zip(self.queue.as_ref());
                it.at_ms >= self.from_ms && both.is_none_or(|(own, wanted)| own == wanted)
            })
        });
        let (events, forgotten_at_ms) = read.await?;
        Ok(NodeEvents {
            started_at_ms,
            forgotten_at_ms,
            events,
        })
    }
}

//! `GET /api/tanda/tenants`: the tenants of a virtual host that have or have had jobs.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Path, RawQuery};
use tanda_api::times::{ListedTenant, TenantList};
use tanda_model::{
    Feature,
    manage::{
        times::{QueueRows, TenantOrder, TenantRow},
        work::{SamplePausedTenants, SampleResets, SampleTenants},
    },
};

use crate::blocking;
use crate::collections::CollectTree;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Parameter, Problem, Query, bad_query};
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::{
    queue_lists::{self, Collected, QueueLists},
    times,
};

const PARAMETERS: &[Parameter] = &[
    (
        "sort",
        "`backlog`, which is the default, `wait` or `failures`",
    ),
    ("queue", "Only this queue"),
    ("fairness_key", "Only this tenant"),
    (
        "limit",
        "The most tenants to return: 1 to 1000, by default 100",
    ),
];

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/tanda/tenants", "/api/tanda/vhosts/{vhost}/tenants"] {
        routes.get(path, "List tenants", list).query(PARAMETERS);
    }
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Answer<TenantList> {
    let query = Query::read_strictly(query.0.as_deref(), PARAMETERS)?;
    let limit = queue_lists::limit(&query)?;
    let order = match query.text("sort") {
        None | Some("backlog") => TenantOrder::Backlog,
        Some("wait") => TenantOrder::Wait,
        Some("failures") => TenantOrder::Failures,
        Some(other) => {
            let text = format!("sort is {other:?}; use backlog, wait or failures");
            return Err(bad_query(text));
        }
    };
    let vhost = vhost.map_or_else(|| auth.default_vhost().to_owned(), |it| it.0);
    let queue = query.text("queue");
    let lists = QueueLists::open(&state, &auth, "ListTenants", Some(&vhost), queue).await?;
    let request = |from| SampleTenants {
        from,
        scope: lists.scope.clone(),
        order,
        key: query.text("fairness_key").map(str::to_owned),
    };
    let Collected {
        queues,
        mut warnings,
    } = lists.collect(request).await?;
    let truncated = queues.iter().filter(|it| it.omitted > 0);
    let uncounted = queues.iter().filter(|it| it.is_partial && it.omitted == 0);
    warnings.extend(queue_lists::warning(
        truncated.map(|it| &*it.name),
        "has more tenants than it reports",
    ));
    warnings.extend(queue_lists::warning(
        uncounted.map(|it| &*it.name),
        "has not counted the deliveries of every tenant",
    ));
    let request = |from| SampleResets {
        from,
        scope: lists.scope.clone(),
    };
    let resets = lists.collect(request).await?.queues;
    let age_ms = resets.into_iter().flat_map(|it| it.rows).min();
    let mut tenants = blocking::run(move || merge(queues, order)).await?;
    let omitted = tenants.len().saturating_sub(limit) as u64;
    tenants.truncate(limit);
    if Feature::TenantPauses.is_in(state.client.cluster_version()) {
        let may_inspect = |queue: &str| auth.principal.can_inspect(&vhost, queue);
        mark_paused(&lists, &mut tenants, may_inspect).await?;
    }
    Ok(Json(TenantList {
        vhost,
        omitted,
        since_ms: age_ms.map(|it| state.clock.wall_now().0.saturating_sub(it)),
        tenants,
        warnings,
    }))
}

async fn mark_paused(
    lists: &QueueLists<'_>,
    tenants: &mut [ListedTenant],
    may_inspect: impl Fn(&str) -> bool,
) -> Result<(), Problem> {
    let keys = Vec::from_iter(tenants.iter().map(|it| it.key.clone()));
    let request = |from| SamplePausedTenants {
        from,
        scope: lists.scope.clone(),
        keys: keys.clone(),
    };
    let queues = lists.collect(request).await?.queues.into_iter();
    let queues = queues.filter(|it| may_inspect(&it.name));
    let paused: BTreeSet<_> = queues.flat_map(|it| it.rows).collect_tree();
    for it in tenants {
        it.paused = Some(paused.contains(&it.key));
    }
    Ok(())
}

/// Numbers of queues whose answers are partial.
#[derive(Clone, Copy, Default)]
struct PartialQueues {
    /// They have omitted some rows.
    backlog: usize,
    /// They have omitted some rows, or have not counted some deliveries.
    counts: usize,
}

/// A tenant's sum is complete if each partial queue has a complete row of it.
fn merge(queues: Vec<QueueRows<TenantRow>>, order: TenantOrder) -> Vec<ListedTenant> {
    let mut all = BTreeMap::<String, TenantRow>::new();
    let mut complete = BTreeMap::<String, PartialQueues>::new();
    let mut partial = PartialQueues::default();
    for queue in queues {
        let lacks_rows = queue.omitted > 0;
        let has_dead_letters = queue.rows.iter().any(|it| it.dead_letters > 0);
        let lacks_counts = (lacks_rows || queue.is_partial) && !has_dead_letters;
        partial.backlog += usize::from(lacks_rows);
        partial.counts += usize::from(lacks_counts);
        for row in queue.rows {
            if lacks_rows || lacks_counts {
                let own = complete.entry(row.key.clone()).or_default();
                own.backlog += usize::from(lacks_rows);
                own.counts += usize::from(lacks_counts && row.age_ms > 0);
            }
            all.entry(row.key.clone())
                .and_modify(|it| it.add(&row))
                .or_insert(row);
        }
    }
    let mut rows: Vec<_> = all.into_values().collect();
    order.sort(&mut rows);
    let tenants = rows.into_iter().map(|row| {
        let own = complete.get(&row.key).copied().unwrap_or_default();
        ListedTenant {
            wait: times::percentiles(&row.wait_last_hour, &row.wait_last_day),
            key: row.key,
            waiting: row.waiting,
            in_flight: row.in_flight,
            dead_letters: row.dead_letters,
            oldest_wait_ms: row.oldest_wait_ms,
            completed: row.completed,
            failed: row.failed,
            partial_backlog: own.backlog < partial.backlog,
            partial_counts: own.counts < partial.counts,
            paused: None,
        }
    });
    tenants.collect()
}

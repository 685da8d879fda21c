//! `GET /api/tanda/tenants`: the tenants of a virtual host that have or have had jobs.

use std::collections::BTreeMap;

use axum::extract::{Path, RawQuery};
use tanda_api::times::{ListedTenant, TenantList};
use tanda_model::manage::{
    times::{QueueRows, TenantOrder, TenantRow},
    work::SampleTenants,
};

use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Parameter, Query, bad_query};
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
    times::require(&state, "the list of tenants")?;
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
    let partial = queues.iter().filter(|it| it.is_partial || it.omitted > 0);
    let partial = partial.map(|it| &*it.name);
    warnings.extend(queue_lists::warning(
        partial,
        "has more tenants than it reports",
    ));
    let rows = blocking::run(move || merge(queues, order)).await?;
    let age_ms = rows.iter().map(|it| it.age_ms).max().filter(|it| *it > 0);
    Ok(Json(TenantList {
        vhost,
        omitted: rows.len().saturating_sub(limit) as u64,
        since_ms: age_ms.map(|it| state.clock.wall_now().0.saturating_sub(it)),
        tenants: rows.into_iter().take(limit).map(describe).collect(),
        warnings,
    }))
}

fn merge(queues: Vec<QueueRows<TenantRow>>, order: TenantOrder) -> Vec<TenantRow> {
    let mut all = BTreeMap::<String, TenantRow>::new();
    for row in queues.into_iter().flat_map(|it| it.rows) {
        all.entry(row.key.clone())
            .and_modify(|it| it.add(&row))
            .or_insert(row);
    }
    let mut rows: Vec<_> = all.into_values().collect();
    order.sort(&mut rows);
    rows
}

fn describe(row: TenantRow) -> ListedTenant {
    ListedTenant {
        wait: times::percentiles(&row.wait_last_hour, &row.wait_last_day),
        key: row.key,
        waiting: row.waiting,
        in_flight: row.in_flight,
        dead_letters: row.dead_letters,
        oldest_wait_ms: row.oldest_wait_ms,
        completed: row.completed,
        failed: row.failed,
    }
}

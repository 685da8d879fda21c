//! `GET /api/tanda/running`: the jobs that consumers hold, longest first.

use std::cmp::Reverse;

use axum::extract::RawQuery;
use tanda_api::times::{RunningJob, RunningJobs};
use tanda_model::manage::work::SampleRunning;

use crate::collections::CollectTree;
use crate::http::auth::AuthContext;
use crate::http::monitor::attention::{offload, overdue::OverdueJobs};
use crate::http::protocol::{Answer, Json, Parameter, Problem, Query};
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::{
    clients::Clients,
    queue_lists::{self, Collected, QueueLists},
};

const PARAMETERS: &[Parameter] = &[
    ("vhost", "Only the queues of this virtual host"),
    ("queue", "Only this queue"),
    (
        "limit",
        "The most jobs to return: 1 to 1000, by default 100",
    ),
];

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/tanda/running", "List the running jobs", list)
        .query(PARAMETERS);
}

async fn list(state: Api, auth: AuthContext, query: RawQuery) -> Answer<RunningJobs> {
    let query = Query::read_strictly(query.0.as_deref(), PARAMETERS)?;
    let limit = queue_lists::limit(&query)?;
    let (vhost, queue) = (query.text("vhost"), query.text("queue"));
    let lists = QueueLists::open(&state, &auth, "ListRunning", vhost, queue).await?;
    let request = |from| SampleRunning {
        from,
        scope: lists.scope.clone(),
        limit,
    };
    let Collected {
        queues,
        mut warnings,
    } = lists.collect(request).await?;
    let partial = queues.iter().filter(|it| it.is_partial).map(|it| &*it.name);
    warnings.extend(queue_lists::warning(
        partial,
        "has too many running jobs to examine",
    ));
    let total: u64 = queues
        .iter()
        .map(|it| it.rows.len() as u64 + it.omitted)
        .sum();
    let first = offload(queues.len(), move || {
        let mut all = Vec::new();
        for queue in queues {
            all.extend((queue.rows.into_iter()).map(|it| (queue.vhost, queue.name.clone(), it)));
        }
        all.sort_unstable_by_key(|(_, _, it)| (Reverse(it.age_ms), it.id));
        all.truncate(limit);
        all
    });
    let first = first.await.ok_or_else(Problem::stopped)?;
    let conns = first
        .iter()
        .filter_map(|(_, _, it)| it.consumer.as_ref()?.conn);
    let conns = conns.collect_tree();
    let (clients, _) = Clients::find(&state, conns).await?;
    let omitted = total - first.len() as u64;
    let mut overdue = OverdueJobs::default();
    let mut jobs = Vec::new();
    for (vhost, queue, it) in first {
        let conn = it.consumer.as_ref().and_then(|it| it.conn);
        jobs.push(RunningJob {
            overdue: overdue
                .includes(&state, &state.monitor, (vhost, queue.clone()), &it)
                .await,
            vhost: lists.vhosts.get(&vhost).cloned().unwrap_or_default(),
            queue: queue.to_string(),
            id: it.id.to_string(),
            job_type: it.job_type,
            fairness_key: it.key,
            attempt: it.attempt,
            running_ms: it.age_ms,
            consumer_tag: it.consumer.and_then(|it| Some(it.tag?.to_string())),
            connection: conn.and_then(|it| clients.name(it, &auth.principal)),
            client_name: conn.and_then(|it| clients.client_name(it, &auth.principal)),
        });
    }
    Ok(Json(RunningJobs {
        jobs,
        omitted,
        warnings,
    }))
}

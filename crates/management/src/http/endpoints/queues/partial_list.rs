//! `GET /api/tanda/queues` while a group is unavailable.

use tanda_api::queue::{List, Summary};
use tanda_model::{VhostId, admin::admin_call::InspectQueue};
use tanda_runtime::client::ClientError;
use tokio::task::JoinSet;

use super::{controls, json};
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::queries::scan::QueueScan;
use crate::http::state::ApiState;
use crate::http::views::queue_rows;
use crate::listing;

/// A small part of the requests that the API may have in flight.
const REQUESTS_MAX: usize = 8;

/// The engines' own list needs every group, so this reads the counts of the available groups, and
/// asks singly for the queues that they lack.
pub(super) async fn of(
    state: &ApiState,
    principal: &Principal,
    vhost: VhostId,
) -> Result<List, Problem> {
    let mut vhosts = listing::vhosts(&state.client).await?;
    vhosts.retain(|it| it.id == vhost);
    let counts = QueueScan::begin(&state.client).await.counts(vhost).await?;
    let all: Vec<_> = queue_rows::with_queues(state, principal, vhosts, move |rows| {
        rows.iter()
            .map(|row| Summary {
                name: row.sample.name.to_string(),
                counts: counts
                    .get(&row.sample.name)
                    .filter(|_| !row.is_unavailable)
                    .map(json::counts),
                controls: controls::summary_json(row.controls),
                unavailable: row.is_unavailable,
            })
            .collect()
    })
    .await?;
    let is_complete = |it: &Summary| it.unavailable || it.counts.is_some();
    let (mut queues, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(is_complete);
    let mut rest = rest.into_iter().peekable();
    while rest.peek().is_some() {
        let mut requests = JoinSet::new();
        for summary in rest.by_ref().take(REQUESTS_MAX) {
            let client = state.client.clone();
            requests.spawn(async move {
                let name = summary.name;
                let found = client.ask(InspectQueue { vhost, name }).await?;
                Ok::<_, ClientError>(found.ok().map(|it| Summary {
                    counts: Some(json::counts(&it.counts)),
                    name: it.name,
                    ..summary
                }))
            });
        }
        while let Some(summary) = requests.join_next().await {
            queues.extend(summary.ok().ok_or_else(Problem::stopped)??);
        }
    }
    queues.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok(List { queues })
}

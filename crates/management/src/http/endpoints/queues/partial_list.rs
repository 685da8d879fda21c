//! `GET /api/tanda/queues` while a group is unavailable.

use tanda_api::queue::{List, Summary};
use tanda_model::{VhostId, admin::admin_call::InspectQueue};
use tanda_runtime::client::ClientError;
use tokio::task::JoinSet;

use super::{controls, json};
use crate::{
    http::{principal::Principal, protocol::problem::Problem, state::ApiState, views::queue_rows},
    listing,
};

/// A small part of the requests that the API may have in flight.
const REQUESTS_MAX: usize = 8;

/// The engines' own list needs every group, so this asks for the counts of each available queue.
pub(super) async fn of(
    state: &ApiState,
    principal: &Principal,
    vhost: VhostId,
) -> Result<List, Problem> {
    let mut vhosts = listing::vhosts(&state.client).await?;
    vhosts.retain(|it| it.id == vhost);
    let all: Vec<_> = queue_rows::with_queues(state, principal, vhosts, |rows| {
        rows.iter()
            .map(|it| {
                (
                    it.sample.name.to_string(),
                    it.is_unavailable,
                    controls::summary_json(it.controls),
                )
            })
            .collect()
    })
    .await?;
    let mut queues = Vec::new();
    for chunk in all.chunks(REQUESTS_MAX) {
        let mut requests = JoinSet::new();
        for (name, unavailable, controls) in chunk.iter().cloned() {
            let client = state.client.clone();
            requests.spawn(async move {
                if unavailable {
                    return Ok(Some(Summary {
                        name,
                        counts: None,
                        controls,
                        unavailable,
                    }));
                }
                let found = client.ask(InspectQueue { vhost, name }).await?;
                Ok::<_, ClientError>(found.ok().map(|it| Summary {
                    counts: Some(json::counts(&it.counts)),
                    name: it.name,
                    controls,
                    unavailable,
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

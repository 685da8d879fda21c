//! `.../stats`: a queue's counts, and those of all its tenants or of some.

use axum::extract::{Path, RawQuery};
use tanda_api::queue::Stats;
use tanda_model::{
    Feature, QueueNotFound,
    admin::admin_call,
    manage::{
        monitor::ServedKeys,
        shares::{LaneSelection, SELECTED_LANES_MAX},
        work::SelectLanes,
    },
};

use super::{VhostAndQueue, fairness::KeyActivity, json, queue_ref::QueueRef, shares::Shares};
use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, Query, long_key};
use crate::http::queries::work;
use crate::http::state::{Api, ApiState};

pub(super) async fn stats(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<VhostAndQueue>,
    RawQuery(query): RawQuery,
    body: BufferedBody,
) -> Answer<Stats> {
    let query = Query::read(query.as_deref())?;
    let top = query.number("top")?;
    let key = long_key::resolve_filter(query.text("fairness_key"), &body)?;
    let queue = QueueRef::watch(&state, &auth, &vhost, &name, "stats").await?;
    let request = ServedKeys {
        queues: vec![queue.sample().await?.id],
        top: usize::MAX,
    };
    let served = state.client.ask(request).await?.pop().unwrap_or_default();
    let jobs = work::jobs(&state, queue.vhost, &name).await?;
    let activity = KeyActivity { served, jobs };
    let largest = if key.is_some() { Some(0) } else { top };
    let largest = largest.and_then(|it| u32::try_from(it).ok()).filter(|it| {
        *it <= SELECTED_LANES_MAX && Feature::LaneSelections.is_in(state.client.cluster_version())
    });
    let lanes = match largest {
        None => all_lanes(&state, &queue).await?,
        Some(largest) => {
            let request = SelectLanes {
                vhost: queue.vhost,
                name: name.clone(),
                largest,
                keys: activity.keys().chain(&key).cloned().collect(),
            };
            let reply = state.client.ask(request).await?;
            *reply.map_err(|QueueNotFound| queue.not_found())?
        }
    };
    // A queue may have a million keys.
    let stats = blocking::run(move || {
        let mut stats = json::stats(&lanes.stats);
        let shares = Shares::new(lanes.shares, &activity);
        let listed = stats.fairness_keys.len() as u64;
        match key {
            Some(key) => activity.select(&mut stats, &key),
            None => activity.add_to(&mut stats, top),
        }
        if largest.is_some_and(|it| it > 0) {
            stats.fairness_keys_omitted += stats.counts.active_fairness_keys.saturating_sub(listed);
        }
        shares.add_to(&mut stats);
        stats
    });
    Ok(Json(stats.await?))
}

async fn all_lanes(state: &ApiState, queue: &QueueRef<'_>) -> Result<LaneSelection, Problem> {
    let request = admin_call::QueueStats {
        vhost: queue.vhost,
        name: queue.name.to_owned(),
    };
    let stats = state.client.ask(request).await?;
    Ok(LaneSelection {
        stats: stats.map_err(|QueueNotFound| queue.not_found())?,
        shares: *work::shares(state, queue.vhost, queue.name).await?,
    })
}

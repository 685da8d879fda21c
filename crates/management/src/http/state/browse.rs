//! Requests that examine the messages of a queue.

use std::sync::Arc;

use axum::http::StatusCode;
use tanda_model::{AdminCall, manage::browse::BrowseError};

use super::ApiState;
use crate::http::protocol::Problem;

/// Sends a request that counts against the limit on concurrent peeks.
pub(crate) async fn browse<C>(state: &ApiState, request: C) -> Result<C::Reply, Problem>
where
    C: AdminCall<Reply: Send> + Send + 'static,
{
    let permit = Arc::clone(&state.browsing.peeks).acquire_owned().await;
    let client = state.client.clone();
    // The request runs to its end even if the client disconnects, so its permit does too.
    let task = tokio::spawn(async move { (client.ask(request).await, drop(permit)).0 });
    Ok(task.await.map_err(|_cancelled| Problem::stopped())??)
}

pub(crate) fn browse_problem(queue: &str, error: BrowseError) -> Problem {
    match error {
        BrowseError::NotFound => Problem::queue_not_found(queue),
        BrowseError::Exclusive => Problem::new(
            StatusCode::BAD_REQUEST,
            "queue_exclusive",
            format!("the queue {queue:?} is exclusive to a connection"),
            "only that connection can read or remove its messages",
        ),
        BrowseError::Storage => Problem::storage_full(),
        BrowseError::Unavailable => Problem::unavailable(tanda_model::Outcome::Unknown),
        BrowseError::Unreadable => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "unreadable",
            format!("a part of the queue {queue:?} cannot be read from the disk"),
            "GET /api/tanda/health names the cause; try again once the disk works",
        ),
    }
}

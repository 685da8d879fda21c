//! Shows a named job of one queue by the idempotency key that the application has passed.

use axum::http::StatusCode;
use tanda_model::{manage::work::QueueScope, settings::Setting};

use super::{
    Details, MessageRequest,
    named::NamedSearch,
    options::{Identifier, Options},
};
use crate::http::auth::AuthContext;
use crate::http::endpoints::messages::ReadableQueue;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::settings::{self, effective_value};

/// `None` unless the queue remembers such a job.
pub(super) async fn show(
    state: &ApiState,
    auth: AuthContext,
    queue: ReadableQueue,
    mut options: Options,
) -> Option<Details> {
    let (tenant, idempotency_key) = match options.identifier.clone() {
        Identifier::IdempotencyKey(key) => (String::new(), key),
        Identifier::Keys {
            fairness_key,
            idempotency_key,
        } => (fairness_key, idempotency_key),
        Identifier::Id(_) | Identifier::Property(_) => return None,
    };
    if !has_types(state, &queue).await {
        return None;
    }
    let search = NamedSearch {
        state,
        auth: &auth,
        scope: QueueScope {
            vhost: Some(queue.vhost),
            name: Some(queue.name.clone()),
        },
        tenant: &tenant,
        idempotency_key: &idempotency_key,
    };
    // After a failed search, a 404 would deny a job that may exist.
    let jobs = match search.run(&[&queue.name]).await {
        Ok(jobs) => jobs,
        Err(problem) => return Some(Err(problem)),
    };
    if jobs.len() > 1 {
        let keys: Vec<_> = jobs.iter().map(|it| &it.stored_key).collect();
        let names: Vec<_> = keys.iter().filter_map(|it| name_in(it)).collect();
        return Some(Err(Problem::new(
            StatusCode::CONFLICT,
            "message_ambiguous",
            format!("jobs of the types {names:?} have the idempotency key {idempotency_key:?}"),
            format!("pass one of the stored keys {keys:?}"),
        )));
    }
    options.identifier = search.identifier(jobs.first()?);
    let request = MessageRequest::new(state, auth, queue, options);
    Some(request.show().await)
}

fn name_in(stored_key: &str) -> Option<&str> {
    let (length, rest) = stored_key.split_once(':')?;
    rest.get(..length.parse().ok()?)
}

/// Programs poll for the 404 of a finished job, which must stay cheap in other queues.
async fn has_types(state: &ApiState, queue: &ReadableQueue) -> bool {
    let mut client = state.client.clone();
    let source = queue.name.strip_suffix(".dlq").unwrap_or(&queue.name);
    let report = settings::report(&mut client, queue.vhost, source).await;
    let report = report.ok().flatten();
    report.is_some_and(|it| effective_value(&it, Setting::TypeHeader).is_some())
}

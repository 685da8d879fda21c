//! `DELETE .../queues/{name}/tenants/{key}/history`: forgets a fairness key's finished messages.

use axum::extract::{Path, RawQuery};
use serde::Deserialize;
use tanda_api::tenant::ForgottenHistory;
use tanda_model::manage::messages::ForgetTenant;

use super::{QueuePath, ReadableQueue, browse, peek};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Parameter, Query, bad, long_key};
use crate::http::route_table::Routes;
use crate::http::state::Api;

const DRY_RUN: Parameter = ("dry_run", "`true` only counts");

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let summary = "Forget a tenant's history and the keys of its finished jobs";
    routes
        .delete(&format!("{queue}/tenants/{{key}}/history"), summary, forget)
        .query(&[DRY_RUN]);
}

#[derive(Deserialize)]
struct KeyPath {
    key: String,
}

async fn forget(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(KeyPath { key }): Path<KeyPath>,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<ForgottenHistory> {
    const ACTION: &str = "ForgetTenant";
    let queue = ReadableQueue::open(&state, &auth, path, ACTION).await?;
    let query = Query::read(query.0.as_deref())?;
    if let Some(name) = query.names().find(|it| *it != DRY_RUN.0) {
        return Err(peek::unknown_parameter(name, &[DRY_RUN]));
    }
    let dry_run = query.is(DRY_RUN.0)?;
    let key = long_key::resolve(&key, &body)?;
    if key.is_empty() {
        return Err(bad("the tenant is empty; name a tenant"));
    }
    let object = format!("{}, fairness key {key}", queue.audit_name());
    let request = ForgetTenant {
        vhost: queue.vhost,
        name: queue.name.clone(),
        fairness_key: key,
        dry_run,
    };
    let change = async { (browse(&state, request).await?).map_err(|it| queue.problem(it)) };
    let forgotten = match dry_run {
        true => change.await?,
        false => auth.audited(ACTION, &object, change).await?,
    };
    Ok(Json(ForgottenHistory {
        histories: forgotten.histories,
        keys: forgotten.keys,
        unattributed_keys: forgotten.unattributed_keys,
        batches: forgotten.job_batches,
    }))
}

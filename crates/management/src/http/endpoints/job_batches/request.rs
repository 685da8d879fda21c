//! Reads the query of a request about batches.

use axum::{body::Bytes, extract::RawQuery};
use serde_json::{Map, Value};
use tanda_model::manage::job_batches::{
    JobBatchRef, JobBatchState, ListJobBatches, PAGE_JOB_BATCHES_MAX,
};

use super::cursor::Cursor;
use crate::http::protocol::{Parameter, Problem, Query, bad_query, long_key};

const PAGE_JOB_BATCHES_DEFAULT: u32 = 100;
const KEY: &str = "fairness_key";
pub(super) const SINGLE: &[Parameter] = &[(KEY, "The tenant of the batch's jobs, if any")];
pub(super) const CANCEL: &[Parameter] = &[
    (KEY, "The tenant of the batch's jobs, if any"),
    (
        "block",
        "With true, later jobs of this name are removed too, even if the batch is unknown",
    ),
];
pub(super) const LIST: &[Parameter] = &[
    (KEY, "Only the batches of this tenant"),
    (
        "state",
        "`open`, `closed`, `finished`, `failed` or `cancelled`",
    ),
    (
        "limit",
        "The most batches to return; 100 by default, and up to 1,000",
    ),
    ("cursor", "The `next_cursor` of the previous page"),
];

pub(super) fn fairness_key(
    query: &Query<'_>,
    body: &mut Map<String, Value>,
) -> Result<String, Problem> {
    long_key::take(query.text(KEY).unwrap_or(""), body)
}

/// The request for the first page, and the cursor of a later one.
pub(super) fn list(
    of: &JobBatchRef,
    query: &RawQuery,
    body: &Bytes,
) -> Result<(ListJobBatches, Option<Cursor>), Problem> {
    let query = Query::read_strictly(query.0.as_deref(), LIST)?;
    let limit = query.number("limit")?;
    let limit = limit.map(|it| u32::try_from(it).unwrap_or(u32::MAX));
    let list = ListJobBatches {
        vhost: of.vhost,
        queue: of.queue.clone(),
        fairness_key: long_key::resolve_filter(query.text(KEY), body)?,
        state: query.text("state").map(parse_state).transpose()?,
        after: None,
        limit: limit
            .unwrap_or(PAGE_JOB_BATCHES_DEFAULT)
            .min(PAGE_JOB_BATCHES_MAX),
    };
    Ok((list, query.text("cursor").map(Cursor::decode).transpose()?))
}

fn parse_state(text: &str) -> Result<JobBatchState, Problem> {
    let state = JobBatchState::ALL.into_iter().find(|it| it.name() == text);
    state.ok_or_else(|| {
        bad_query(format!(
            "state is {text:?}, not open, closed, finished, failed or cancelled"
        ))
    })
}

//! Reads the query of a request about batches.

use axum::extract::RawQuery;
use data_encoding::BASE64URL_NOPAD;
use serde_json::json;
use tanda_model::manage::job_batches::{
    JobBatchName, JobBatchRef, JobBatchState, ListJobBatches, PAGE_JOB_BATCHES_MAX,
};

use crate::http::protocol::{Parameter, Problem, Query, bad_query};

const PAGE_JOB_BATCHES_DEFAULT: u32 = 100;
const KEY: &str = "fairness_key";
pub(super) const SINGLE: &[Parameter] = &[(KEY, "The fairness key of the batch's jobs, if any")];
pub(super) const LIST: &[Parameter] = &[
    (KEY, "Only the batches of this key"),
    ("state", "`open`, `closed`, `finished` or `cancelled`"),
    (
        "limit",
        "The most batches to return; 100 by default, and up to 1,000",
    ),
    ("cursor", "The `next_cursor` of the previous page"),
];

pub(super) fn fairness_key(query: &RawQuery) -> Result<String, Problem> {
    let query = Query::read_strictly(query.0.as_deref(), SINGLE)?;
    Ok(query.text(KEY).unwrap_or("").to_owned())
}

pub(super) fn list(of: &JobBatchRef, query: &RawQuery) -> Result<ListJobBatches, Problem> {
    let query = Query::read_strictly(query.0.as_deref(), LIST)?;
    let limit = query.number("limit")?;
    let limit = limit.map(|it| u32::try_from(it).unwrap_or(u32::MAX));
    Ok(ListJobBatches {
        vhost: of.vhost,
        queue: of.queue.clone(),
        fairness_key: query.text(KEY).map(str::to_owned),
        state: query.text("state").map(parse_state).transpose()?,
        after: query.text("cursor").map(parse_cursor).transpose()?,
        limit: limit
            .unwrap_or(PAGE_JOB_BATCHES_DEFAULT)
            .min(PAGE_JOB_BATCHES_MAX),
    })
}

pub(super) fn cursor(last: &JobBatchName) -> String {
    BASE64URL_NOPAD.encode(json!(last).to_string().as_bytes())
}

fn parse_cursor(text: &str) -> Result<JobBatchName, Problem> {
    let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).ok();
    let last = bytes.and_then(|it| serde_json::from_slice(&it).ok());
    last.ok_or_else(|| bad_query(format!("cursor is {text:?}, not the next_cursor of a page")))
}

fn parse_state(text: &str) -> Result<JobBatchState, Problem> {
    let state = JobBatchState::ALL.into_iter().find(|it| it.name() == text);
    state.ok_or_else(|| {
        bad_query(format!(
            "state is {text:?}, not open, closed, finished or cancelled"
        ))
    })
}

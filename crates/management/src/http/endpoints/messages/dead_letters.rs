//! `GET .../queues/{name}/dead-letters`: counts dead letters by reason and error.

use std::time::{Duration, Instant};

use axum::extract::{Query, rejection::QueryRejection};
use tanda_api::{
    dead_letters::{DeadLetterGroup, DeadLetterGroups, DeadLetterType},
    message::Filter,
};
use tanda_model::{
    error_pattern,
    manage::browse::{Peek, Peeked},
};

use super::{QueuePath, ReadableQueue, browse, filter, job_types::TypeHeaders, peek};
use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Parameter, bad};
use crate::http::state::Api;

pub(super) const PARAMETERS: &[Parameter] = &[
    ("cursor", "The `next_cursor` of the last response"),
    peek::HEADER,
    peek::DEAD_LETTERS,
    peek::ORIGIN,
];

const TYPE_BYTES_MAX: usize = 128;
const PAGE_MESSAGES: usize = 2000;
/// A request ends with the page that reaches one of these limits.
const PAGES_MAX: usize = 10;
const GROUPS_MAX: usize = 1000;
const TIME_MAX: Duration = Duration::from_secs(1);

pub(super) async fn groups(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: Result<Query<Vec<(String, String)>>, QueryRejection>,
) -> Answer<DeadLetterGroups> {
    let queue = ReadableQueue::open(&state, &auth, path, "peek").await?;
    let (mut next, mut filter) = (Some(0), Filter::default());
    for (name, value) in query.map_err(|error| bad(error.body_text()))?.0 {
        match name.as_str() {
            "cursor" => next = Some(peek::cursor(&value)?),
            "dead_letters" => filter.dead_letters = filter::dead_letters(&value)?,
            "origin" => filter.origin = Some(value),
            "header" => filter.header.push(value),
            _ => return Err(peek::unknown_parameter(&name, PARAMETERS)),
        }
    }
    let filter = filter::read(filter)?;
    let (mut tally, started) = (DeadLetterGroups::default(), Instant::now());
    let mut types = TypeHeaders::new(queue.vhost, &queue.name);
    for _ in 0..PAGES_MAX {
        let has_budget = tally.groups.len() < GROUPS_MAX && started.elapsed() < TIME_MAX;
        let Some(from) = next.filter(|_| has_budget) else {
            break;
        };
        let request = Peek {
            vhost: queue.vhost,
            name: queue.name.clone(),
            from,
            limit: PAGE_MESSAGES,
            filter: filter.clone(),
            payload_bytes_max: 0,
        };
        let page = browse(&state, request).await?;
        let page = page.map_err(|error| queue.problem(error))?;
        next = page.next;
        types.load(&state, &page.messages).await?;
        let types = types.clone();
        tally = blocking::run(move || count(tally, &types, page.messages)).await?;
    }
    tally.keep_largest();
    tally.next_cursor = next.map(|it| it.to_string());
    Ok(Json(tally))
}

fn count(
    mut tally: DeadLetterGroups,
    types: &TypeHeaders,
    messages: Vec<Peeked>,
) -> DeadLetterGroups {
    for message in messages {
        tally.examined += 1;
        let enqueued_at = message.enqueued_at();
        let job_type = types.of(&message).filter(|it| it.1.len() <= TYPE_BYTES_MAX);
        let job_type = job_type.map(|(header, name)| DeadLetterType {
            header: header.to_owned(),
            name,
            count: 1,
        });
        let Some(cause) = message.dead_letter else {
            continue;
        };
        tally.add(DeadLetterGroup {
            reason: cause.reason,
            error: error_pattern(cause.error.as_deref().unwrap_or_default()),
            count: 1,
            example_id: message.id.to_string(),
            example_error: cause.error,
            queues: vec![cause.queue],
            oldest_enqueued_at_ms: enqueued_at.0,
            types: Vec::from_iter(job_type),
        });
    }
    tally
}

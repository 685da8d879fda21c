//! `GET .../queues/{name}/messages`.

use std::ops::RangeInclusive;

use axum::{
    Json,
    body::Bytes,
    extract::{Query, rejection::QueryRejection},
};
use tanda_api::message::{self, DeadLetter, Encoding, Filter, Message, Page};
use tanda_model::{
    Content,
    manage::browse::{MessageState, Peek, Peeked},
};

use super::{
    QueuePath, ReadableQueue, browse, filter, job_types::TypeHeaders, selection::Selection,
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Parameter, Problem, bad, long_key};
use crate::http::queries::content::{self, properties_and_headers};
use crate::http::state::Api;

pub(super) const PARAMETERS: &[Parameter] = &[
    (
        "cursor",
        "The `next_cursor` of a page, or the `cursor` of a job",
    ),
    ("limit", "The most jobs to return: 1 to 1000, by default 20"),
    ("state", "Only jobs in this state"),
    (
        "retrying",
        "`true` selects the delayed jobs that wait for a retry, and `false` all other jobs",
    ),
    ("job_type", "Only jobs with this value of the `type-header`"),
    ("fairness_key", "Only jobs of this tenant"),
    HEADER,
    ("contains", "Only jobs with this text in the payload"),
    ("reason", "Only dead letters with this reason"),
    (
        "error",
        "Only dead letters with this error, apart from its IDs and numbers",
    ),
    DEAD_LETTERS,
    ORIGIN,
    PAYLOAD_BYTES,
    ENCODING,
];
pub(super) const HEADER: Parameter = (
    "header",
    "Only jobs with this header, as NAME:VALUE; may be repeated",
);
pub(super) const DEAD_LETTERS: Parameter = (
    "dead_letters",
    "`true` omits live jobs, including those that were dead letters before",
);
pub(super) const ORIGIN: Parameter = ("origin", "Only the dead letters that left this queue last");
pub(super) const PAYLOAD_BYTES: Parameter = (
    "payload_bytes",
    "The most bytes to return of each payload, by default 4096",
);
pub(super) const ENCODING: Parameter = ("encoding", "`auto` for text where possible, or `base64`");
pub(super) const PAYLOAD_BYTES_DEFAULT: usize = 4096;

struct Options {
    from: u64,
    limit: usize,
    payload_bytes: usize,
    encoding: Encoding,
    filter: Filter,
    selection: Selection,
}

pub(super) async fn peek(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: Result<Query<Vec<(String, String)>>, QueryRejection>,
    body: BufferedBody,
) -> Result<Json<Page>, Problem> {
    let queue = ReadableQueue::open(&state, &auth, path, "peek").await?;
    let Query(query) = query.map_err(|error| bad(error.body_text()))?;
    let options = Options::read(query, &body)?;
    let mut request = Peek {
        vhost: queue.vhost,
        name: queue.name.clone(),
        from: options.from,
        limit: options.limit,
        filter: filter::read(options.filter)?,
        payload_bytes_max: options.payload_bytes,
    };
    let selection = options.selection;
    let mut types = TypeHeaders::new(queue.vhost, &queue.name);
    selection.narrow(&state, &mut request, &mut types).await?;
    let page = browse(&state, request).await?;
    let mut page = page.map_err(|error| queue.problem(error))?;
    types.load(&state, &page.messages).await?;
    page.messages.retain(|it| selection.includes(it, &types));
    if let Some(omitted) = page.messages.get(options.limit) {
        page.next = Some(omitted.position);
        page.messages.truncate(options.limit);
    }
    let messages = page.messages.into_iter();
    Ok(Json(Page {
        messages: messages
            .map(|it| message(it, &types, &options.encoding))
            .collect(),
        next_cursor: page.next.map(|it| it.to_string()),
    }))
}

impl Options {
    fn read(query: Vec<(String, String)>, body: &Bytes) -> Result<Self, Problem> {
        let mut options = Self {
            from: 0,
            limit: 20,
            payload_bytes: PAYLOAD_BYTES_DEFAULT,
            encoding: Encoding::String,
            filter: Filter::default(),
            selection: Selection::default(),
        };
        for (name, value) in query {
            match name.as_str() {
                "cursor" => options.from = cursor(&value)?,
                "limit" => options.limit = number(&name, &value, 1..=1000)?,
                "payload_bytes" => options.payload_bytes = payload_bytes(&value)?,
                "encoding" => options.encoding = content::encoding(&value)?,
                "state" => options.filter.state = Some(message::State::Other(value)),
                "fairness_key" => {
                    options.filter.fairness_key = Some(long_key::resolve(&value, body)?)
                }
                "retrying" => options.selection.retrying = Some(filter::flag(&name, &value)?),
                "job_type" => options.selection.job_type = Some(value),
                "header" => options.filter.header.push(value),
                "contains" => options.filter.contains = Some(value),
                "reason" => options.filter.reason = Some(value),
                "dead_letters" => options.filter.dead_letters = filter::dead_letters(&value)?,
                "origin" => options.filter.origin = Some(value),
                "error" => options.filter.error = Some(value),
                _ => return Err(unknown_parameter(&name, PARAMETERS)),
            }
        }
        Ok(options)
    }
}

pub(super) fn unknown_parameter(name: &str, known: &[Parameter]) -> Problem {
    let known: Vec<_> = known.iter().map(|(name, _)| *name).collect();
    bad(format!(
        "{name:?} is not a parameter; use {}",
        known.join(", ")
    ))
}

pub(super) fn cursor(text: &str) -> Result<u64, Problem> {
    let invalid = |_| bad(format!("cursor is {text:?}; use a next_cursor"));
    text.parse().map_err(invalid)
}

pub(super) fn payload_bytes(text: &str) -> Result<usize, Problem> {
    number(PAYLOAD_BYTES.0, text, 0..=1 << 31)
}

fn number(name: &str, text: &str, range: RangeInclusive<usize>) -> Result<usize, Problem> {
    let (min, max) = (range.start(), range.end());
    let number = text.parse().ok().filter(|it| range.contains(it));
    number.ok_or_else(|| {
        bad(format!(
            "{name} is {text:?}; use a number from {min} to {max}"
        ))
    })
}

pub(super) fn message(peeked: Peeked, types: &TypeHeaders, encoding: &Encoding) -> Message {
    let content = Content::new(peeked.form, peeked.content.as_deref().unwrap_or_default());
    let shown = content.payload().unwrap_or_default();
    let truncated = (shown.len() as u64) < peeked.payload_bytes;
    let (payload, payload_encoding) = content::payload(shown, truncated, encoding);
    let job_type = types.of(&peeked).map(|it| it.1);
    let (properties, headers) = properties_and_headers(content, &peeked);
    Message {
        id: peeked.id.to_string(),
        cursor: (peeked.position + 1).to_string(),
        state: filter::api_state(peeked.state),
        job_type,
        fairness_key: peeked.fairness_key,
        weight: peeked.weight,
        priority: peeked.priority,
        attempts: peeked.failures,
        redelivered: peeked.deliveries > u32::from(peeked.state == MessageState::Leased),
        redrives: peeked.redrives,
        enqueued_at_ms: peeked.wall_offset.to_wall(peeked.id.enqueued_at()).0,
        due_at_ms: peeked.due_at.map(|at| peeked.wall_offset.to_wall(at).0),
        persistent: !peeked.is_transient,
        exchange: content.exchange().to_owned(),
        routing_key: content.routing_key().to_owned(),
        properties,
        headers,
        payload,
        payload_encoding,
        payload_bytes: peeked.payload_bytes,
        truncated,
        unreadable: peeked.content.is_none(),
        dead_letter: peeked.dead_letter.map(|it| DeadLetter {
            reason: it.reason,
            error: it.error,
            queue: it.queue,
        }),
    }
}

//! Reads the body of a request that closes a batch.

use std::collections::BTreeMap;

use axum::body::Bytes;
use serde::Deserialize;
use serde_json::{Value, value::RawValue};
use tanda_model::report::{TRACK_HEADER, is_reserved};
use tanda_model::{MessageId, manage::job_batches::FinalJob, schedule::FAIRNESS_HEADER};

use crate::definitions::entry::{Entry, Object};

/// Only a publish interprets these, so they would have no effect.
const PUBLISH_HEADERS: [&str; 7] = [
    "CC",
    "BCC",
    "x-delay",
    "x-opt-delivery-time",
    "x-weight",
    "x-idempotency-key",
    FAIRNESS_HEADER,
];

pub(super) struct Closing {
    pub(super) then: Option<Box<FinalJob>>,
    pub(super) is_strict: bool,
    pub(super) allow_empty: bool,
}

impl Closing {
    pub(super) fn parse(body: Object) -> Result<Self, String> {
        let mut body = Entry::new(body);
        let (then, is_strict) = match body.take("then") {
            None => (None, false),
            Some(Value::Object(job)) => {
                let mut job = Entry::new(job);
                let is_strict = job.flag("only_if_completed")?.unwrap_or(false);
                (Some(Box::new(final_job(job)?)), is_strict)
            }
            Some(_) => return Err("\"then\" must be an object with a \"queue\"".to_owned()),
        };
        let allow_empty = body.flag("allow_empty")?.unwrap_or(false);
        body.deny_unread("then, allow_empty and duplicates")?;
        Ok(Self {
            then,
            is_strict,
            allow_empty,
        })
    }
}

/// Returns the idempotency keys by the IDs of the originals, and the rest of the body. They can be
/// more than the JSON values that a body may have.
pub(super) fn take_duplicates(
    body: &Bytes,
) -> Result<(BTreeMap<MessageId, String>, Bytes), String> {
    #[derive(Deserialize)]
    struct Body<'a> {
        #[serde(borrow)]
        duplicates: &'a RawValue,
    }
    let Ok(Body { duplicates }) = serde_json::from_slice(body) else {
        return Ok((BTreeMap::new(), body.clone()));
    };
    let text = duplicates.get();
    let keys: Option<BTreeMap<Original, String>> =
        serde_json::from_str(text).map_err(|_quote| {
            "\"duplicates\" must be an object with an idempotency key for each job's ID".to_owned()
        })?;
    let keys = keys.into_iter().flatten().map(|(id, key)| (id.0, key));
    let (before, rest) = body.split_at(text.as_ptr().addr() - body.as_ptr().addr());
    let (_, after) = rest.split_at(text.len());
    Ok((keys.collect(), [before, b"null", after].concat().into()))
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "String")]
struct Original(MessageId);

impl TryFrom<String> for Original {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        MessageId::parse(&text).map(Self).ok_or("not an ID")
    }
}

pub(super) fn final_job(mut fields: Entry) -> Result<FinalJob, String> {
    let headers = fields.object("headers")?.into_iter().map(header);
    let job = FinalJob {
        queue: fields.text("queue")?,
        headers: headers.collect::<Result<_, _>>()?,
        content_type: fields.optional_text("content_type")?,
        payload: fields.payload()?.into(),
    };
    fields.deny_unread(
        "queue, payload, payload_encoding, headers, content_type and only_if_completed",
    )?;
    job.check()?;
    Ok(job)
}

fn header((name, value): (String, Value)) -> Result<(String, String), String> {
    if PUBLISH_HEADERS.contains(&name.as_str()) {
        return Err(format!(
            "the header {name:?} has no effect on a final job; remove it"
        ));
    }
    let Value::String(text) = value else {
        return Err(format!("the header {name:?} must be a string, not {value}"));
    };
    if name == TRACK_HEADER && is_reserved(text.as_bytes()) {
        return Err(format!(
            "the key {text:?} belongs to a continuation; use another {TRACK_HEADER}"
        ));
    }
    Ok((name, text))
}

//! Reads the body of a request that closes a batch.

use serde_json::Value;
use tanda_model::{manage::job_batches::FinalJob, schedule::FAIRNESS_HEADER};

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
    pub(super) allow_empty: bool,
}

impl Closing {
    pub(super) fn parse(body: Object) -> Result<Self, String> {
        let mut body = Entry::new(body);
        let then = match body.take("then") {
            None => None,
            Some(Value::Object(job)) => Some(Box::new(final_job(Entry::new(job))?)),
            Some(_) => return Err("\"then\" must be an object with a \"queue\"".to_owned()),
        };
        let allow_empty = body.flag("allow_empty")?.unwrap_or(false);
        body.deny_unread("then and allow_empty")?;
        Ok(Self { then, allow_empty })
    }
}

fn final_job(mut fields: Entry) -> Result<FinalJob, String> {
    let headers = fields.object("headers")?.into_iter().map(header);
    let job = FinalJob {
        queue: fields.text("queue")?,
        headers: headers.collect::<Result<_, _>>()?,
        content_type: fields.optional_text("content_type")?,
        payload: fields.payload()?.into(),
    };
    fields.deny_unread("queue, payload, payload_encoding, headers and content_type")?;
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
    Ok((name, text))
}

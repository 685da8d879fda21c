//! Converts results and progress to and from JSON. No error quotes a value.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::JobError;
use super::arguments::cause;
use super::fingerprint::Fingerprint;

const RESULT_BYTES_MAX: usize = 64 << 10;
const PROGRESS_BYTES_MAX: usize = 1 << 10;

/// Fails if a reader would get another value. The error is the report's `result_error`.
pub(super) fn encode_result<R: Serialize + DeserializeOwned>(value: &R) -> Result<String, String> {
    let Ok(json) = serde_json::to_string(value) else {
        return Err(format!(
            "the result cannot be serialized as JSON; check its type {}",
            type_name::<R>()
        ));
    };
    if json.len() > RESULT_BYTES_MAX {
        return Err(format!(
            "the result has {} bytes of JSON, and the limit is {RESULT_BYTES_MAX}; return a \
             reference to the data",
            json.len()
        ));
    }
    let fingerprint = |it: &R| it.serialize(Fingerprint).ok();
    let decoded = serde_json::from_str(&json).ok();
    let arrives = decoded.as_ref().and_then(fingerprint);
    if arrives.is_some() && arrives == fingerprint(value) {
        return Ok(json);
    }
    Err(
        "the result would arrive as another value; return only finite numbers, give each untagged \
         enum a tag, nest no Option, and skip no field"
            .to_owned(),
    )
}

/// Decodes the fields `result` and `result_error` of `subject`.
pub(super) fn decode_result<R: DeserializeOwned>(
    subject: &str,
    json: Option<&RawValue>,
    result_error: Option<&str>,
) -> Result<R, JobError> {
    if let Some(reason) = result_error {
        let problem = format!("{subject} has no result: {reason}");
        return Err(JobError::NoResult(problem));
    }
    serde_json::from_str(json.map_or("null", RawValue::get)).map_err(|error| {
        JobError::NoResult(format!(
            "the result of {subject} does not fit {}: {}",
            type_name::<R>(),
            cause(&error)
        ))
    })
}

pub(super) fn encode_progress(value: &(impl Serialize + ?Sized)) -> Result<String, JobError> {
    let problem = match serde_json::to_string(value) {
        Ok(json) if json.len() <= PROGRESS_BYTES_MAX => return Ok(json),
        Ok(json) => format!(
            "the progress has {} bytes of JSON; shorten it to {PROGRESS_BYTES_MAX}",
            json.len()
        ),
        Err(error) => format!("the progress cannot be serialized as JSON: {error}"),
    };
    Err(JobError::Invalid(problem))
}

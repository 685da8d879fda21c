//! Converts a job's arguments to and from JSON. Each error names the argument, if it can.

use std::io::sink;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Serializer, Value};
use serde_path_to_error::Segment;

use super::fingerprint::Fingerprint;
use super::ignored::field_path;
use crate::delivery::{TOO_DEEP, is_too_deep};

/// Compares the arguments of a send with those that a worker would get.
pub(super) type Verify<A> = fn(&A, &A) -> bool;

/// Why a worker does not run a job. It reaches logs and histories, so it has no value and no key
/// of a nested map.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("its type ignores the argument {0:?}")]
    Unknown(String),
    #[error("{0}")]
    Invalid(String),
}

/// Fails if the handler would get other arguments, as far as that can be known.
pub(super) fn encode<A: Serialize + DeserializeOwned>(
    args: &A,
    former: &[&str],
    verify: Option<Verify<A>>,
) -> Result<String, String> {
    let payload = serde_json::to_string(args).map_err(|error| {
        // Tracking the path takes time, so only a failed call does it.
        let tracked = serde_path_to_error::serialize(args, &mut Serializer::new(sink()));
        match tracked.err().filter(|it| it.path().iter().len() > 0) {
            Some(it) => format!("the argument \"{}\" is invalid: {error}", it.path()),
            None => error.to_string(),
        }
    })?;
    if !payload.starts_with('{') {
        return Err("its arguments are not a JSON object; use a struct with braces".to_owned());
    }
    let sent = fingerprint(args)?;
    let decoded: A = decode(payload.as_bytes(), former)
        .map_err(|problem| format!("a worker could not decode it: {problem}"))?;
    if fingerprint(&decoded) == Ok(sent) && verify.is_none_or(|equal| equal(args, &decoded)) {
        return Ok(payload);
    }
    let subject = changed_argument(args, &decoded).map(|it| format!("the argument {it:?}"));
    Err(format!(
        "{} would arrive as another value; give each untagged enum a tag, nest no Option, and \
         skip no field",
        subject.as_deref().unwrap_or("an argument")
    ))
}

fn fingerprint<A: Serialize>(args: &A) -> Result<u64, String> {
    args.serialize(Fingerprint).or_else(|_| {
        serde_path_to_error::serialize(args, Fingerprint)
            .map_err(|it| format!("the argument \"{}\" {}", it.path(), it.inner()))
    })
}

/// Returns `None` if both values have the same JSON, as two variants of an untagged enum can.
fn changed_argument<A: Serialize>(sent: &A, decoded: &A) -> Option<String> {
    let decoded = serde_json::to_value(decoded).ok()?;
    let Ok(Value::Object(sent)) = serde_json::to_value(sent) else {
        return None;
    };
    let mut sent = sent.into_iter();
    Some(sent.find(|(name, it)| decoded.get(name) != Some(it))?.0)
}

/// Ignores the unknown fields whose paths are in `former`.
pub(super) fn decode<A: DeserializeOwned>(
    payload: &[u8],
    former: &[&str],
) -> Result<A, DecodeError> {
    // serde would also fill a struct from an array.
    if !payload.trim_ascii_start().starts_with(b"{") {
        let problem = "the arguments are not a JSON object";
        return Err(DecodeError::Invalid(problem.to_owned()));
    }
    let mut unknown = None;
    let mut json = Deserializer::from_slice(payload);
    let decoded = serde_ignored::deserialize(&mut json, |field| {
        if unknown.is_none() {
            unknown = Some(field_path::<A>(&field)).filter(|it| !former.contains(&it.as_str()));
        }
    });
    match (decoded.and_then(|args| json.end().map(|()| args)), unknown) {
        (Err(error), _) if is_too_deep(&error) => Err(DecodeError::Invalid(TOO_DEEP.to_owned())),
        (Err(error), _) if !error.is_data() => Err(DecodeError::Invalid(format!(
            "the arguments are not valid JSON: {error}"
        ))),
        // A newer type may also lack a field that this one requires.
        (_, Some(path)) => Err(DecodeError::Unknown(path)),
        (Err(error), None) => Err(mismatch::<A>(payload, &error)),
        (Ok(args), None) => Ok(args),
    }
}

fn mismatch<A: DeserializeOwned>(payload: &[u8], error: &serde_json::Error) -> DecodeError {
    let tracked = serde_path_to_error::deserialize(&mut Deserializer::from_slice(payload));
    let path = tracked.map(drop::<A>).err().map(|it| it.path().clone());
    let subject = match path.iter().flatten().next() {
        Some(Segment::Map { key }) => format!("the argument {key:?} does not fit its type"),
        _ => format!("the arguments do not fit {}", std::any::type_name::<A>()),
    };
    DecodeError::Invalid(format!("{subject}: {}", cause(error)))
}

/// Returns the part of an error that quotes no value. `serde_json` has its kind only as text.
pub(super) fn cause(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let is_any = |kinds: &[&str]| kinds.iter().any(|it| text.starts_with(it));
    if is_any(&["missing field", "duplicate field", "data did not match"]) {
        return text;
    }
    match text.rsplit_once(", expected ") {
        Some((_, expected)) if is_any(&KINDS_WITH_EXPECTATION) => format!("expected {expected}"),
        _ => format!(
            "the value at line {} column {} was refused",
            error.line(),
            error.column()
        ),
    }
}

const KINDS_WITH_EXPECTATION: [&str; 5] = [
    "invalid type",
    "invalid value",
    "invalid length",
    "unknown variant",
    "unknown field",
];

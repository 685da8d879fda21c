//! Converts a job's arguments to and from JSON. Each error names the argument, if it can.

use std::io::sink;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Serializer, Value};
use serde_path_to_error::Segment;

use super::null_check::{NullCheck, NullError};

/// Checks that a payload decodes as the given arguments.
pub(super) type Verify<A> = fn(&A, &str) -> Result<(), String>;

/// Fails if the handler would get other arguments, as far as that can be known.
pub(super) fn encode<A: Serialize>(args: &A, verify: Option<Verify<A>>) -> Result<String, String> {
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
    let problem = match verify.map(|verify| verify(args, &payload)) {
        None => false_null(args, &payload),
        Some(result) => result
            .err()
            .map(|it| false_null(args, &payload).unwrap_or(it)),
    };
    problem.map_or(Ok(payload), Err)
}

fn false_null<A: Serialize>(args: &A, payload: &str) -> Option<String> {
    if !payload.contains("null") {
        return None;
    }
    let error = serde_path_to_error::serialize(args, NullCheck).err()?;
    let (path, cause) = (error.path(), error.inner());
    (!matches!(cause, NullError::Custom)).then(|| format!("the argument \"{path}\" {cause}"))
}

pub(super) fn verify<A>(args: &A, payload: &str) -> Result<(), String>
where
    A: Serialize + DeserializeOwned + PartialEq,
{
    let decoded: A = decode(payload.as_bytes())
        .map_err(|problem| format!("a worker could not decode it: {problem}"))?;
    if decoded == *args {
        return Ok(());
    }
    let subject = changed_argument(args, &decoded).map(|it| format!("the argument {it:?}"));
    Err(format!(
        "{} would arrive as another value; give each untagged enum a tag, and skip no field",
        subject.as_deref().unwrap_or("an argument")
    ))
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

/// The error reaches logs and histories, so it has no value and no key of a nested map.
pub(super) fn decode<A: DeserializeOwned>(payload: &[u8]) -> Result<A, String> {
    // serde would also fill a struct from an array.
    if !payload.trim_ascii_start().starts_with(b"{") {
        return Err("the arguments are not a JSON object".to_owned());
    }
    serde_json::from_slice(payload).map_err(|error| {
        if !error.is_data() {
            return format!("the arguments are not valid JSON: {error}");
        }
        let tracked = serde_path_to_error::deserialize(&mut Deserializer::from_slice(payload));
        let path = tracked.map(drop::<A>).err().map(|it| it.path().clone());
        let subject = match path.iter().flatten().next() {
            Some(Segment::Map { key }) => format!("the argument {key:?} does not fit its type"),
            _ => format!("the arguments do not fit {}", std::any::type_name::<A>()),
        };
        format!("{subject}: {}", cause(&error))
    })
}

/// Returns the part of an error that quotes no value. `serde_json` has its kind only as text.
fn cause(error: &serde_json::Error) -> String {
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

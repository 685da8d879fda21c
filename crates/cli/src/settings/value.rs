//! Converts the values of settings between the command line and JSON. The broker checks the ranges.

use serde_json::{Value, json};
use tanda_client::{KeyPart, Throttle, WhenThrottleKeyMissing};
use tanda_model::settings::{DefaultValue, QueueType};
use tanda_text::{counted, durations, grouped, parse_bool, parse_size};

use super::{Setting, ValueType};
use crate::{key_parts, queue::peek::plain};

const HEADERS: [Setting; 3] = [
    Setting::FairnessKey,
    Setting::TtlHeader,
    Setting::PriorityHeader,
];

/// As in Fila's requests, zero selects a default from the broker's configuration.
pub(super) fn of_queue(setting: Setting, text: &str) -> Result<Value, String> {
    let value = parse(setting, text)?;
    let is_configured = matches!(setting.default_in(QueueType::Fila), DefaultValue::Broker(_));
    Ok(if is_configured && value == 0 {
        Value::Null
    } else {
        value
    })
}

/// An ordering key of one header stays a string, the only form that release 0.1.1 reads.
pub(super) fn of_policy(setting: Setting, text: &str) -> Result<Value, String> {
    let has_parts = text.contains(',') || text.starts_with("attribute:");
    if setting == Setting::OrderingKey && !has_parts {
        return Ok(header(text));
    }
    parse(setting, text)
}

fn parse(setting: Setting, text: &str) -> Result<Value, String> {
    let count = |expected| {
        text.parse::<u64>()
            .map_err(|_error| format!("expected {expected}"))
    };
    let word = text.to_lowercase();
    Ok(match setting.spec().value_type {
        ValueType::Flag => parse_bool(text).ok_or("expected true or false")?.into(),
        ValueType::Integer { .. } => count("a whole number")?.into(),
        ValueType::Limit { .. } if word == "unlimited" || word == "-1" => json!(-1),
        ValueType::Limit { .. } => count("a whole number, or unlimited")?.into(),
        ValueType::Bytes => parse_size(text).map_err(|it| it.to_string())?.into(),
        ValueType::Duration { .. } => parse_ms(text)?.into(),
        ValueType::Queue => word.parse().map_or_else(|_error| text.into(), Value::Bool),
        ValueType::Key { is_dedup: true } => {
            key_parts::texts(&key_parts::parse_dedup(text)?).into()
        }
        ValueType::Key { .. } => key_parts::texts(&key_parts::parse_ordering(text)?).into(),
        ValueType::Text { .. } if HEADERS.contains(&setting) => header(text),
        ValueType::Text { .. }
        | ValueType::Choice(_)
        | ValueType::Throttles
        | ValueType::Script => text.into(),
    })
}

/// Keys have parts like `header:NAME`, so people write a header's name that way too.
fn header(text: &str) -> Value {
    text.strip_prefix("header:").unwrap_or(text).into()
}

/// `fairness_header` is the header for which the key part `fairness-key` stands.
pub(super) fn of_throttle(
    throttle: &Throttle,
    fairness_header: Option<&str>,
) -> Result<Value, String> {
    let header = |part: &KeyPart| match (part, fairness_header) {
        (KeyPart::Header(name), _) => Ok(name.clone()),
        (KeyPart::FairnessKey, Some(name)) => Ok(name.to_owned()),
        _ => Err(format!(
            "the key of throttle {:?} must be headers in a queue or policy: use key=header:NAME",
            throttle.name()
        )),
    };
    let key = throttle.key().parts.iter().map(header);
    let limits = throttle.limits().iter();
    let limits =
        limits.map(|it| json!({"max_deliveries": it.max_deliveries, "window_ms": it.window_ms}));
    let is_unthrottled = throttle.when_key_missing() == WhenThrottleKeyMissing::Unthrottled;
    Ok(json!({
        "name": throttle.name(),
        "limits": limits.collect::<Value>(),
        "key": key.collect::<Result<Vec<_>, _>>()?,
        "when_key_missing": if is_unthrottled { "unthrottled" } else { "shared" },
    }))
}

/// Parses a duration into milliseconds.
pub(crate) fn parse_ms(text: &str) -> Result<u64, String> {
    let duration = tanda_text::parse_duration(text).map_err(|error| error.to_string())?;
    Ok(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

/// Formats a value for people. Throttles and scripts are only summarized.
pub(crate) fn shown(setting: Option<Setting>, value: &Value) -> String {
    if let Some(items) = value.as_array() {
        let items = items.iter().map(|it| plain(it.get("name").unwrap_or(it)));
        return items.collect::<Vec<_>>().join(",");
    }
    match (setting.map(|it| it.spec().value_type), value.as_u64()) {
        _ if value.is_null() => "off".to_owned(),
        (Some(ValueType::Script), _) => counted(plain(value).len() as u64, "byte"),
        (Some(ValueType::Duration { .. }), Some(ms)) => durations::exact(ms),
        (Some(ValueType::Limit { .. }), None) => "unlimited".to_owned(),
        (_, Some(number)) => grouped(number),
        _ if value == "" => value.to_string(),
        _ => plain(value),
    }
}

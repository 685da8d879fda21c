//! Converts the values of settings between the command line and JSON. The broker checks the ranges.

use serde_json::{Value, json};
use tanda_client::WhenThrottleKeyMissing;
use tanda_model::keys::syntax::KeySyntax;
use tanda_model::settings::{DefaultValue, QueueType};
use tanda_text::{counted, durations, grouped, parse_bool, parse_size};

use super::{Setting, ValueType};
use crate::args::throttle::QueueThrottle;
use crate::text::{
    key_parts::{self, Purpose},
    parse_ms, plain,
};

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

pub(super) fn parse(setting: Setting, text: &str) -> Result<Value, String> {
    let count = |expected| {
        text.parse::<u64>()
            .map_err(|_error| format!("expected {expected}"))
    };
    let key = |purpose| key_parts::parse(text, purpose).map(|it| json!(key_parts::texts(&it)));
    let word = text.to_lowercase();
    Ok(match setting.spec().value_type {
        ValueType::Flag => parse_bool(text).ok_or("expected true or false")?.into(),
        ValueType::Integer { .. } => count("a whole number")?.into(),
        ValueType::Limit { .. } if word == "unlimited" || word == "-1" => json!(-1),
        ValueType::Limit { .. } => count("a whole number, or unlimited")?.into(),
        ValueType::Bytes => parse_size(text).map_err(|it| it.to_string())?.into(),
        ValueType::Duration { .. } => parse_ms(text)?.into(),
        ValueType::Queue => word.parse().map_or_else(|_error| text.into(), Value::Bool),
        ValueType::Key { is_dedup: true } => key(Purpose::Deduplication)?,
        ValueType::Key { .. } => key(Purpose::Grouping)?,
        ValueType::Header => header(text)?,
        ValueType::Text { .. }
        | ValueType::Choice(_)
        | ValueType::Throttles
        | ValueType::Script => text.into(),
    })
}

/// Only a name that would have another meaning as text needs the long form.
fn header(text: &str) -> Result<Value, String> {
    let syntax = KeySyntax::Header;
    if syntax.is_plain_name(text) {
        return Ok(text.into());
    }
    let part = syntax.parse(text).and_then(|mut it| it.pop());
    let name = part
        .ok_or("expected one header, as NAME or header:NAME")?
        .name;
    Ok(match syntax.is_plain_name(&name) {
        true => name.into(),
        false => json!([{"header": name}]),
    })
}

/// A broker that would take a part for the name of a header refuses its explicit form.
pub(super) fn of_throttle(given: &QueueThrottle) -> Value {
    let throttle = &given.throttle;
    let key = key_parts::texts(throttle.key()).into_iter();
    let key = key.map(|text| match text.strip_prefix("header:") {
        Some(name) if KeySyntax::Grouping.is_plain_name(name) => json!(name),
        Some(name) => json!({"header": name}),
        None => json!({"parts": text}),
    });
    let limits = throttle.limits().iter();
    let limits =
        limits.map(|it| json!({"max_deliveries": it.max_deliveries, "window_ms": it.window_ms}));
    let is_unthrottled = throttle.when_key_missing() == WhenThrottleKeyMissing::Unthrottled;
    let mut value = json!({
        "name": throttle.name(),
        "limits": limits.collect::<Value>(),
        "key": key.collect::<Value>(),
        "when_key_missing": if is_unthrottled { "unthrottled" } else { "shared" },
    });
    if given.counts_cost
        && let Some(fields) = value.as_object_mut()
    {
        fields.insert("counts".to_owned(), "cost".into());
    }
    value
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

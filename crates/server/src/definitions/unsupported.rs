//! Explains the settings of a document that have no effect here. Values are not quoted, except for
//! numeric limits: a parameter or an unknown field can hold a password.

use serde_json::Value;

use super::entry::Object;

/// One message for each setting in these fields.
pub(super) fn fields(fields: &Object) -> Vec<String> {
    let mut messages = Vec::new();
    for (key, value) in fields.iter().filter(|(_, value)| !is_empty(value)) {
        if key == "limits" {
            messages.extend(limits(value));
        } else {
            messages.push(format!("the field {key:?} is not supported and is ignored"));
        }
    }
    messages
}

/// One message for each limit of a user or virtual host.
pub(super) fn limits(limits: &Value) -> Vec<String> {
    match limits {
        Value::Object(limits) => {
            let message = |(name, value): (&String, &Value)| {
                let value = value
                    .as_i64()
                    .map(|n| format!(" ({n})"))
                    .unwrap_or_default();
                format!("the limit {name:?}{value} is not supported and is not enforced")
            };
            limits.iter().map(message).collect()
        }
        Value::Array(items) => items.iter().flat_map(self::limits).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            vec!["limits are not supported and are not enforced".to_owned()]
        }
    }
}

pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

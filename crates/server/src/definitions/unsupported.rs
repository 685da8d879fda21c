//! Explains the settings of a document that have no effect here. Values are not quoted, except for
//! numeric limits and the queue type: a parameter or an unknown field can hold a password.

use serde_json::Value;

use super::entry::Object;

/// One message for each setting in these fields.
pub(super) fn fields(fields: &Object) -> Vec<String> {
    let mut messages = Vec::new();
    for (key, value) in fields.iter().filter(|(_, value)| !is_empty(value)) {
        match (key.as_str(), value) {
            ("limits", _) => messages.extend(limits(value)),
            ("metadata", Value::Object(inner)) => messages.extend(self::fields(inner)),
            ("default_queue_type", Value::String(kind)) => {
                messages.extend(default_queue_type(kind));
            }
            _ => messages.push(format!("the field {key:?} is not supported and is ignored")),
        }
    }
    // RabbitMQ writes some virtual host fields both inside and outside `metadata`.
    messages.sort();
    messages.dedup();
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

fn default_queue_type(kind: &str) -> Option<String> {
    (!["classic", "undefined"].contains(&kind)).then(|| {
        format!(
            "default_queue_type {kind:?} is not supported: a declaration without x-queue-type \
             means a classic queue, and fails with 406 on a queue of another type; add \
             x-queue-type to the declarations"
        )
    })
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

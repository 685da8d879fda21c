//! Explains the settings of a document that have no effect here. Values are not quoted: an unknown
//! field can hold a password.

use serde_json::Value;

use super::entry::Object;

/// One message for each setting in these fields.
pub(super) fn fields(fields: &Object) -> Vec<String> {
    let set = fields.iter().filter(|(_, value)| !is_empty(value));
    set.map(|(key, _)| format!("the field {key:?} is not supported and is ignored"))
        .collect()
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

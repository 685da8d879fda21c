//! The old and new values of an event.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use tanda_api::event::EventChange;
use tanda_model::settings::Setting;

use crate::collections::CollectTree;

/// `None` if the value stays. It never includes a script.
pub(crate) fn change(name: &str, before: &Value, after: &Value) -> Option<EventChange> {
    let key = name.rsplit('.').next().unwrap_or(name);
    let setting = Setting::from_name(key.strip_prefix("x-").unwrap_or(key));
    let text = |value: &Value| match value {
        Value::Null => None,
        _ if setting.is_some_and(Setting::is_script) => Some("(hidden)".to_owned()),
        Value::String(text) => Some(text.clone()),
        Value::Object(fields) => {
            let mut fields = fields.clone();
            crate::settings::json::hide_scripts(&mut fields);
            Some(Value::Object(fields).to_string())
        }
        Value::Bool(_) | Value::Number(_) | Value::Array(_) => Some(value.to_string()),
    };
    (before != after).then(|| EventChange {
        name: name.to_owned(),
        before: text(before),
        after: text(after),
    })
}

/// The fields that differ.
pub(crate) fn between(before: &Map<String, Value>, after: &Map<String, Value>) -> Vec<EventChange> {
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect_tree();
    let changes = names.into_iter().filter_map(|name| {
        let [before, after] = [before, after].map(|it| it.get(name).unwrap_or(&Value::Null));
        change(name, before, after)
    });
    changes.collect()
}

//! Keeps the meaning of keys in an export and its import.

use serde_json::Value;
use tanda_model::settings::{KeyValue, Setting, SettingValue};

use super::entry::Object;
use crate::settings::json;

/// The releases in whose exports a string in a key always names a header.
const RELEASES_WITH_NAMES: [&str; 3] = ["0.1.0", "0.1.1", "0.1.2"];

/// Rewrites an export of such a release as this one would export it.
pub(super) fn upgrade(document: &mut Object) {
    let text = |key| {
        document
            .get(key)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    if text("product_name") != "Tanda" || !RELEASES_WITH_NAMES.contains(&text("product_version")) {
        return;
    }
    for (list, field, prefix) in [
        ("queues", "arguments", "x-"),
        ("queues", "settings", ""),
        ("queues", "dead_letter_queue_settings", ""),
        ("policies", "definition", ""),
        ("tanda_policies", "definition", ""),
    ] {
        let entries = document.get_mut(list).and_then(Value::as_array_mut);
        for entry in entries.into_iter().flatten() {
            if let Some(object) = entry.get_mut(field).and_then(Value::as_object_mut) {
                export(object, prefix, |_, _| true);
            }
        }
    }
}

/// Applies [`KeyValue::exported`] to the values that are in their stored form.
pub(super) fn export(
    object: &mut Object,
    prefix: &str,
    is_stored: impl Fn(Setting, &SettingValue) -> bool,
) {
    for (name, value) in object {
        if let Some(name) = name.strip_prefix(prefix)
            && let Some(setting) = Setting::from_name(name)
            && let Ok(changes) =
                json::changes(Object::from_iter([(name.to_owned(), value.clone())]))
            && let Some(stored) = changes
                .values()
                .get(setting)
                .filter(|it| is_stored(setting, it))
            && let exported = KeyValue(setting, stored).exported()
            && exported != *stored
        {
            *value = json::value(Some(&exported));
        }
    }
}

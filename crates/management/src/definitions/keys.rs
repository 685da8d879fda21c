//! Keeps the meaning of keys in an export and its import.

use serde_json::Value;
use tanda_model::Defaults;
use tanda_model::settings::{KeyValue, QueueDefinition, Setting, SettingValue, Values};

use super::entry::Object;
use super::fila::FilaQueue;
use crate::settings::json;

/// The releases in whose exports a string in a key always names a header.
const RELEASES_WITH_NAMES: [&str; 3] = ["0.1.0", "0.1.1", "0.1.2"];

/// Rewrites an entry in the export of an earlier release as this one would export it. `header` has
/// the document's descriptive keys.
pub(super) fn upgrade(header: &Object, list: &str, entry: &mut Object) {
    let text = |key| header.get(key).and_then(Value::as_str).unwrap_or_default();
    let has_names = RELEASES_WITH_NAMES.contains(&text("product_version"));
    if text("product_name") != "Tanda" || !has_names && text("product_version") != "0.1.3" {
        return;
    }
    let (own, others): (_, &[_]) = match list {
        "queues" => (
            "settings",
            &[("arguments", "x-"), ("dead_letter_queue_settings", "")],
        ),
        "policies" | "tanda_policies" => ("definition", &[]),
        _ => return,
    };
    if has_names {
        for (field, prefix) in others.iter().copied().chain([(own, "")]) {
            if let Some(object) = entry.get_mut(field).and_then(Value::as_object_mut) {
                export(object, prefix, |_, _| true);
            }
        }
    }
    keep_fairness_parts(entry, own);
}

/// Writes the keys with the part `fairness-key` into `field`, with their old meaning.
fn keep_fairness_parts(entry: &mut Object, field: &str) {
    for setting in [Setting::OrderingKey, Setting::DedupKey] {
        if let Some(given) = value_in(entry, field, setting)
            && let Ok(stored) =
                KeyValue(setting, &given).stored(&Values::default())
            && let mut key = json::value(Some(&stored))
            // Only a key with that part ends with a mark (ADR 29).
            && let Some(last) = key.as_array_mut().and_then(|it| it.last_mut())
            && let Some(mark) = last.get_mut("fairness-key")
            && let Value::Object(values) =
                entry.entry(field).or_insert_with(|| Object::new().into())
        {
            *mark = "publisher".into();
            values.insert(setting.name().to_owned(), key);
        }
    }
}

/// The value in `field`, or else the one with which the entry creates its queue.
fn value_in(entry: &Object, field: &str, setting: Setting) -> Option<SettingValue> {
    let own = entry.get(field).and_then(|it| it.get(setting.name()));
    let argument = || entry.get("arguments")?.get(format!("x-{}", setting.name()));
    if let Some(value) = own.or_else(argument) {
        return parse(setting, value);
    }
    let fila = FilaQueue::read(String::new(), entry.get("fila")?.clone()).ok()?;
    let queue = QueueDefinition::of_fila(&fila.spec.resolve(&Defaults::default()));
    queue.values.get(setting).cloned()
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
            && let Some(stored) = parse(setting, value).filter(|it| is_stored(setting, it))
            && let key = KeyValue(setting, &stored)
            // The argument stays as it was declared, and `settings` has such a key.
            && (prefix.is_empty() || !key.ignores_tenant_header())
            && let exported = key.exported()
            && exported != stored
        {
            *value = json::value(Some(&exported));
        }
    }
}

fn parse(setting: Setting, value: &Value) -> Option<SettingValue> {
    let object = Object::from_iter([(setting.name().to_owned(), value.clone())]);
    json::changes(object).ok()?.values().get(setting).cloned()
}

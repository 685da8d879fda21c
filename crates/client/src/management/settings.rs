//! Compares the settings that an application wants with those of an existing queue.

use serde_json::{Map, Value};
use tanda_api::settings::{EffectiveSetting, SettingSource, Settings};

use super::ManagementError;
use crate::message::HeaderNames;

/// What [`ensure_queue`](super::Management::ensure_queue) does if the queue has other settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfDifferent {
    /// Changes nothing, and fails with `settings_differ` unless the queue has had those values.
    Fail,
    /// Changes the settings that differ.
    Update,
}

pub(super) struct Wanted {
    pub(super) values: Map<String, Value>,
    /// The settings that the client added.
    defaults: Vec<&'static str>,
}

impl Wanted {
    pub(super) fn new(settings: Value) -> Result<Self, ManagementError> {
        let Value::Object(mut values) = settings else {
            let problem = "the settings are not a JSON object: pass json!({}) for the defaults";
            return Err(ManagementError::InvalidArgument(problem.to_owned()));
        };
        let HeaderNames { priority, ttl } = HeaderNames::default();
        let mut defaults = Vec::new();
        for (name, header) in [("priority-header", priority), ("ttl-header", ttl)] {
            if !values.contains_key(name) {
                values.insert(name.to_owned(), header.into());
                defaults.push(name);
            }
        }
        Ok(Self { values, defaults })
    }

    pub(super) fn changes(
        self,
        queue: &str,
        current: &Settings,
        if_different: IfDifferent,
    ) -> Result<Map<String, Value>, ManagementError> {
        let (mut changes, mut conflicts) = (Map::new(), Vec::new());
        for (name, wanted) in self.values {
            let setting = current.settings.get(&name);
            // An operator has changed the value since the application declared it.
            let is_replaced = if_different == IfDifferent::Fail
                && setting.is_some_and(|it| it.replaced.iter().any(|it| is_same(it, &wanted)));
            if is_replaced || setting.is_some_and(|it| matches(it, &wanted)) {
                continue;
            }
            let value = setting.map_or(&Value::Null, |it| &it.value);
            if name == "on-enqueue" || name == "on-failure" {
                // A script is long, and may hold a secret.
                conflicts.push(format!("{name} differs"));
            } else if !(value.is_null() && self.defaults.contains(&name.as_str())) {
                conflicts.push(format!("{name} is {value}, not {wanted}"));
            }
            changes.insert(name, wanted);
        }
        if conflicts.is_empty() || if_different == IfDifferent::Update {
            return Ok(changes);
        }
        let message = format!(
            "the queue {queue:?} has other settings: {}; pass IfDifferent::Update to change them",
            conflicts.join("; ")
        );
        Err(ManagementError::conflict("settings_differ", message))
    }
}

/// A wanted null means that the queue has no value of its own.
fn matches(setting: &EffectiveSetting, wanted: &Value) -> bool {
    is_same(wanted, &setting.value)
        || match &setting.queue_value {
            Some(own) => is_same(own, wanted),
            None => wanted.is_null() && setting.source != SettingSource::Queue,
        }
}

/// The broker takes `90000.0` for `90000`.
fn is_same(a: &Value, b: &Value) -> bool {
    a == b || (a.is_f64() || b.is_f64()) && a.as_f64() == b.as_f64()
}

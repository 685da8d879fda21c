//! Converts queue settings from and to JSON.

use serde_json::{Map, Value};
use tanda_model::settings::{Changes, Setting, SettingValue, TENANT_HEADER};

use crate::arguments;

/// Reads an object of names and values, in which `null` restores a default.
pub(crate) fn changes(mut object: Map<String, Value>) -> Result<Changes, String> {
    use_released_names(&mut object, "")?;
    object
        .values_mut()
        .for_each(arguments::whole_floats_to_integers);
    Changes::parse(&arguments::encode(&object)?)
}

/// Renames `tenant-header` to the name that is stored. `prefix` is `x-` for arguments.
pub(crate) fn use_released_names(
    object: &mut Map<String, Value>,
    prefix: &str,
) -> Result<(), String> {
    let [new, released] =
        [TENANT_HEADER, Setting::FairnessKey.name()].map(|it| format!("{prefix}{it}"));
    match object
        .remove(&new)
        .and_then(|it| object.insert(released.clone(), it))
    {
        Some(_) => Err(format!(
            "'{new}' and '{released}' are the same setting; remove one"
        )),
        None => Ok(()),
    }
}

pub(crate) fn value(value: Option<&SettingValue>) -> Value {
    value.map_or(Value::Null, |it| arguments::json_of(&it.to_amqp()))
}

/// Replaces the scripts among a queue's arguments or a policy's keys.
pub(crate) fn hide_scripts(object: &mut Map<String, Value>) {
    for (key, value) in object {
        if Setting::from_name(key.strip_prefix("x-").unwrap_or(key)).is_some_and(Setting::is_script)
        {
            *value = "(hidden)".into();
        }
    }
}

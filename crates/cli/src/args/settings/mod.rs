//! Queue settings on the command line. Their flags come from [`tanda_model::settings`].

mod flags;
mod value;

use std::collections::BTreeMap;

use serde_json::Value;
pub(crate) use tanda_model::settings::{Setting, ValueType};

pub(crate) use flags::{NewQueue, PolicyKeys, QueueChange, SettingFlags, parse_name};
pub(crate) use value::shown;

/// Values as the HTTP API takes them. Null restores the default.
pub(crate) type Given = BTreeMap<Setting, Value>;

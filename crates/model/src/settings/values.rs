//! Sets of values, and changes to them.

use core::fmt;

use serde::{Deserialize, Serialize};
use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use super::{KeyValue, Setting, SettingValue};
use crate::topology::args::quoted;

/// Settings with their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Values(pub(super) Vec<(Setting, SettingValue)>);

impl Values {
    /// Reads what [`Self::to_table`] wrote. It checks no range, since those of stored values differ
    /// between protocols.
    pub fn from_table(table: &[u8]) -> Option<Self> {
        let entries = Table::new(table).ok()?.iter().map(|entry| {
            let entry = entry.ok()?;
            let name = core::str::from_utf8(entry.key.as_bytes()).ok()?;
            Setting::from_name(name).zip(SettingValue::from_amqp(&entry.value))
        });
        entries.collect::<Option<_>>().map(Self)
    }

    /// An AMQP field table without its length, with `prefix` before each name.
    pub fn to_table(&self, prefix: &str) -> Vec<u8> {
        let mut out = Vec::new();
        for (setting, value) in self.iter() {
            if let Ok(key) = ShortStr::new([prefix, setting.name()].concat().as_bytes()) {
                TableWriter::new(&mut out).value(key, &value.to_amqp());
            }
        }
        out
    }

    /// The value of a setting.
    pub fn get(&self, setting: Setting) -> Option<&SettingValue> {
        let found = self.0.iter().find(|(own, _)| *own == setting);
        found.map(|(_, value)| value)
    }

    /// Whether the setting has a value.
    pub fn has(&self, setting: Setting) -> bool {
        self.get(setting).is_some()
    }

    /// Sets or removes a value, and returns the previous one.
    pub fn set(&mut self, setting: Setting, value: Option<SettingValue>) -> Option<SettingValue> {
        let old = self.0.iter().position(|(own, _)| *own == setting);
        let old = old.map(|at| self.0.remove(at).1);
        if let Some(value) = value {
            self.0.insert(
                self.0.partition_point(|(own, _)| *own < setting),
                (setting, value),
            );
        }
        old
    }

    /// The values, in the order of [`Setting::ALL`].
    pub fn iter(&self) -> impl Iterator<Item = (Setting, &SettingValue)> {
        self.0.iter().map(|(setting, value)| (*setting, value))
    }

    /// The values of the settings that `keep` accepts.
    #[must_use]
    pub fn filtered(&self, keep: impl Fn(Setting) -> bool) -> Self {
        Self(
            self.0
                .iter()
                .filter(|(own, _)| keep(*own))
                .cloned()
                .collect(),
        )
    }

    /// Without scripts, which the queue's hooks count.
    pub(super) fn memory_bytes(&self) -> usize {
        let values = self.iter().filter(|(setting, _)| !setting.is_script());
        let value_bytes: usize = values.map(|(_, value)| value.memory_bytes()).sum();
        size_of_val(self.0.as_slice()) + value_bytes
    }
}

/// Checked values for a new or existing queue. `None` restores a setting's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes(pub Vec<(Setting, Option<SettingValue>)>);

impl Changes {
    /// Parses an AMQP field table of names and values, in which a void value restores the default.
    ///
    /// # Errors
    /// A name is unknown or repeated, or a value is invalid.
    pub fn parse(table: &[u8]) -> Result<Self, String> {
        let mut changes = Self::default();
        let table = Table::new(table).map_err(|error| error.to_string())?;
        table.validate().map_err(|error| error.to_string())?;
        for entry in table.iter().map_while(Result::ok) {
            let name = String::from_utf8_lossy(entry.key.as_bytes());
            let setting = Setting::from_name(&name).ok_or_else(|| unknown(&name))?;
            if changes.has(setting) {
                return Err(format!("the setting '{name}' appears twice"));
            }
            let value = (entry.value != Value::Void).then(|| setting.parse(&entry.value));
            changes.0.push((setting, value.transpose()?));
        }
        super::conflicts::check_delays(&changes.values()).map_err(|it| it.problem)?;
        Ok(changes)
    }

    /// The changes with their keys as [`KeyValue::stored`], which is how requests hold them.
    ///
    /// # Errors
    /// As for that function.
    pub fn stored(&self, current: &Values) -> Result<Self, SettingError> {
        let all = self.0.iter().map(|(setting, value)| {
            let stored = |it| KeyValue(*setting, it).stored(current);
            Ok((*setting, value.as_ref().map(stored).transpose()?))
        });
        all.collect::<Result<_, _>>().map(Self)
    }

    /// Whether the setting is set or reset.
    pub fn has(&self, setting: Setting) -> bool {
        self.0.iter().any(|(own, _)| *own == setting)
    }

    /// The values that are set.
    pub fn values(&self) -> Values {
        let mut values = Values::default();
        for (setting, value) in &self.0 {
            values.set(*setting, value.clone());
        }
        values
    }
}

impl From<Values> for Changes {
    fn from(values: Values) -> Self {
        let all = values.0.into_iter();
        Self(all.map(|(setting, value)| (setting, Some(value))).collect())
    }
}

impl Setting {
    /// Checks a value.
    ///
    /// # Errors
    /// The text names the setting, the value and the valid values.
    pub fn parse(self, value: &Value<'_>) -> Result<SettingValue, String> {
        let invalid = |advice| {
            format!(
                "{} is not a valid '{}': {advice}",
                quoted(value),
                self.name()
            )
        };
        self.spec().value_type.parse(value).map_err(invalid)
    }
}

/// Why a queue cannot have a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingError {
    /// The setting.
    pub setting: Setting,
    /// What is wrong and what to do.
    pub problem: String,
}

impl Setting {
    /// Checks that every node of a cluster with this version knows the setting.
    ///
    /// # Errors
    /// The cluster must be finalized first.
    pub fn check_version(self, cluster_version: u16) -> Result<(), SettingError> {
        let since = self.spec().since;
        (since <= cluster_version).ok_or_else(|| {
            let advice = "upgrade every node and run `tanda cluster finalize`";
            SettingError::new(self, format!("needs cluster version {since}; {advice}"))
        })
    }
}

impl SettingError {
    /// An error whose text is the setting's name and then `rest`.
    pub fn new(setting: Setting, rest: impl fmt::Display) -> Self {
        let problem = format!("'{}' {rest}", setting.name());
        Self { setting, problem }
    }

    /// The text with `x-` before each setting that is an argument.
    pub(crate) fn with_argument_names(self) -> String {
        let names = Setting::ALL
            .iter()
            .filter(|it| !it.spec().is_property)
            .map(|it| it.name());
        names.fold(self.problem, |text, name| {
            text.replace(&format!("'{name}'"), &format!("'x-{name}'"))
        })
    }
}

impl From<SettingError> for crate::CreateQueueError {
    fn from(SettingError { setting, problem }: SettingError) -> Self {
        Self::InvalidSetting {
            setting: setting.into(),
            problem,
        }
    }
}

impl From<SettingError> for crate::UpdateQueueError {
    fn from(SettingError { setting, problem }: SettingError) -> Self {
        Self::InvalidSetting {
            setting: setting.into(),
            problem,
        }
    }
}

fn unknown(name: &str) -> String {
    let bare = name.strip_prefix("x-").unwrap_or(name).replace('_', "-");
    if Setting::from_name(&bare).is_some() {
        return format!("'{name}' is not a queue setting; use '{bare}'");
    }
    let known: Vec<_> = Setting::ALL.iter().map(|it| it.name()).collect();
    format!(
        "'{name}' is not a queue setting; use one of {}",
        known.join(", ")
    )
}

//! The value of a setting, and the check of its type and range.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tanda_wire::amqp::{Array, Value};

use super::fairness_mark::FairnessMark;
use super::key_text::KeyText;
use crate::keys::syntax::KeySyntax;
use crate::throttle::args::{check_throttle_fields, parse_throttles};
use crate::throttle::check_declarations;
use crate::{KeyPart, Limits, SubscribeError, ThrottleSpec};

/// The longest name that fits AMQP's fields.
const NAME_BYTES_MAX: usize = 255;

/// The valid values of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are inclusive bounds")]
pub enum ValueType {
    /// True or false.
    Flag,
    /// A count.
    Integer { min: i64, max: i64 },
    /// A count, or -1 for no limit.
    Limit { min: i64 },
    /// A size.
    Bytes,
    /// Milliseconds.
    Duration { min: i64, max: i64 },
    /// A name of at most 255 bytes.
    Text { bytes_min: usize },
    /// One of these words.
    Choice(&'static [&'static str]),
    /// True, false, or the name of a queue.
    Queue,
    /// The name of a header, or parts such as `header:NAME` and `fairness-key`.
    Key {
        /// The parts `idempotency-key`, `payload` and `headers` are valid too.
        is_dedup: bool,
    },
    /// An array of tables, as in [`crate::throttle::args`].
    Throttles,
    /// Lua source.
    Script,
    /// A key that is one header.
    Header,
}

impl ValueType {
    /// Checks a value.
    ///
    /// # Errors
    /// The advice for an invalid value.
    pub fn parse(self, value: &Value<'_>) -> Result<SettingValue, String> {
        if self == Self::Throttles {
            check_throttles(value)?;
        }
        let parsed = SettingValue::from_amqp(value).filter(|it| self.accepts(it));
        parsed.ok_or_else(|| format!("use {}", self.describe()))
    }

    /// The valid values, in words.
    pub fn describe(self) -> String {
        match self {
            Self::Flag => "true or false".to_owned(),
            Self::Integer { min, max: i64::MAX } => format!("an integer of {min} or more"),
            Self::Integer { min, max } => format!("an integer of {min} to {max}"),
            Self::Limit { min: 0 } => "an integer, or -1 for no limit".to_owned(),
            Self::Limit { min } => format!("an integer of {min} or more, or -1 for no limit"),
            Self::Bytes => "an integer of 0 or more".to_owned(),
            Self::Duration { min, max } => format!("an integer of {min} to {max} milliseconds"),
            Self::Text { bytes_min } => {
                format!("a string of {bytes_min} to {NAME_BYTES_MAX} bytes")
            }
            Self::Choice(words) => format!("one of {}", words.join(", ")),
            Self::Queue => "true, false or the name of a queue".to_owned(),
            Self::Header => format!("a string of 1 to {NAME_BYTES_MAX} bytes: NAME or header:NAME"),
            Self::Key { .. } => format!(
                "a string of 1 to {NAME_BYTES_MAX} bytes that names a header, or an array or a \
                 comma-separated list of {}",
                self.key_syntax()
                    .map(KeySyntax::describe)
                    .unwrap_or_default(),
            ),
            Self::Throttles => "an array of throttles".to_owned(),
            Self::Script => "the text of a Lua script".to_owned(),
        }
    }

    pub(super) fn key_syntax(self) -> Option<KeySyntax> {
        if let Self::Key { is_dedup } = self {
            return Some(if is_dedup {
                KeySyntax::Dedup
            } else {
                KeySyntax::Grouping
            });
        }
        (self == Self::Header).then_some(KeySyntax::Header)
    }

    fn accepts(self, value: &SettingValue) -> bool {
        let (number, text) = (value.as_integer(), value.as_text());
        let is_name = |min| text.is_some_and(|it| (min..=NAME_BYTES_MAX).contains(&it.len()));
        let is_flag = matches!(value, SettingValue::Flag(_));
        match self {
            Self::Flag => is_flag,
            Self::Integer { min, max } | Self::Duration { min, max } => {
                number.is_some_and(|it| (min..=max).contains(&it))
            }
            Self::Limit { min } => number.is_some_and(|it| it < 0 || it >= min),
            Self::Bytes => number >= Some(0),
            Self::Text { bytes_min } => is_name(bytes_min),
            Self::Choice(words) => text.is_some_and(|it| words.contains(&it)),
            Self::Queue => is_flag || is_name(1),
            Self::Key { .. } | Self::Header => {
                match KeyText::of_setting(FairnessMark::split(value).0) {
                    Some(it) if !(1..=NAME_BYTES_MAX).contains(&it.text.len()) => false,
                    Some(_) | None => (self.key_syntax().zip(value.to_key()))
                        .is_some_and(|(syntax, parts)| syntax.accepts(&parts)),
                }
            }
            Self::Throttles => true,
            Self::Script => text.is_some(),
        }
    }
}

/// The value of a setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingValue {
    /// True or false.
    Flag(bool),
    /// A count, a size or milliseconds.
    Integer(i64),
    /// A name, a choice or a script.
    Text(Arc<str>),
    /// An AMQP field array without its length prefix.
    List(Arc<[u8]>),
}

impl SettingValue {
    /// `None` if no setting has a value of this type.
    pub fn from_amqp(value: &Value<'_>) -> Option<Self> {
        Some(if let Value::Bool(flag) = value {
            Self::Flag(*flag)
        } else if let Value::Array(items) = value {
            items.validate().ok()?;
            Self::List(crate::topology::args::normal_items(*items).into())
        } else if let Some(bytes) = value.as_long_string() {
            core::str::from_utf8(bytes).ok()?.into()
        } else {
            Self::Integer(value.as_i64()?)
        })
    }

    /// The value as a field of a table.
    pub fn to_amqp(&self) -> Value<'_> {
        match self {
            Self::Flag(flag) => Value::Bool(*flag),
            Self::Integer(number) => Value::I64(*number),
            Self::Text(text) => Value::text(text),
            Self::List(items) => Array::new(items).map_or(Value::Void, Value::Array),
        }
    }

    /// The number, if the value is one.
    pub const fn as_integer(&self) -> Option<i64> {
        if let Self::Integer(it) = self {
            Some(*it)
        } else {
            None
        }
    }

    /// The text, if the value is one.
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(it) = self {
            Some(it)
        } else {
            None
        }
    }

    /// A key with these parts.
    pub fn of_key(parts: &[KeyPart]) -> Self {
        let mut items = Vec::new();
        for part in parts {
            Value::text(&part.to_string()).write(&mut items);
        }
        let key = Self::List(items.into());
        match parts.iter().any(KeyPart::is_tenant) {
            true => FairnessMark::Tenant.append_to(&key),
            false => key,
        }
    }

    /// The parts of a stored key.
    pub fn to_key(&self) -> Option<Vec<KeyPart>> {
        let (key, mark) = FairnessMark::split(self);
        let mut parts = Self::parts_of(key)?;
        if mark.is_some() && !parts.iter().any(KeyPart::ignores_tenant_header) {
            return None;
        }
        if mark == Some(FairnessMark::Tenant) {
            parts.iter_mut().for_each(KeyPart::use_tenant);
        }
        Some(parts)
    }

    fn parts_of(key: Value<'_>) -> Option<Vec<KeyPart>> {
        if let Some(text) = KeyText::of_setting(key) {
            return text.parts(KeySyntax::Dedup);
        }
        let Value::Array(items) = key else {
            return None;
        };
        let parts = items.iter().map(|item| {
            let text = core::str::from_utf8(item.ok()?.value.as_long_string()?).ok()?;
            // A stored key has only this spelling.
            KeyPart::parse(text).filter(|it| it.to_string() == text)
        });
        parts.collect()
    }

    /// The throttles of a checked value.
    pub fn to_throttles(&self) -> Vec<ThrottleSpec> {
        parse_throttles(self.to_amqp()).unwrap_or_default()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Flag(_) | Self::Integer(_) => 0,
            Self::Text(text) => text.len(),
            Self::List(items) => items.len(),
        }
    }
}

impl From<&str> for SettingValue {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<u64> for SettingValue {
    fn from(number: u64) -> Self {
        Self::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

fn check_throttles(value: &Value<'_>) -> Result<(), String> {
    check_throttle_fields(value)?;
    let specs = parse_throttles(*value).map_err(|error| error.to_string())?;
    // The default limits, so that a stored value stays valid when the configuration changes.
    match check_declarations(&specs, &Limits::default()) {
        Err(SubscribeError::InvalidThrottle { name, problem }) => {
            Err(format!("throttle '{name}': {problem}"))
        }
        _ => Ok(()),
    }
}

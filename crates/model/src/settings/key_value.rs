//! Converts the keys in settings between the forms that are written, stored and exported
//! ([ADR 29](../../../../docs/development/adr/0029-keys.md)).

use core::convert::Infallible;

use bytes::Bytes;
use tanda_wire::amqp::{Array, Table, TableWriter, Value};

use super::fairness_mark::FairnessMark;
use super::key_text::{KeyText, Reading};
use super::{Setting, SettingError, SettingValue, ValueType, Values};
use crate::keys::syntax::KeySyntax;
use crate::{KeyKind, KeyPart};

/// The value of a setting that may hold keys. Conversions leave other values unchanged.
#[derive(Clone, Copy, Debug)]
pub struct KeyValue<'a>(pub Setting, pub &'a SettingValue);

/// A text in a value.
#[derive(Clone, Copy, PartialEq)]
struct Found<'a> {
    key: KeyText<'a>,
    syntax: KeySyntax,
    /// The name of the throttle whose key has the text.
    throttle: Option<Value<'a>>,
}

impl<'a> KeyValue<'a> {
    /// The value to store in place of the one in `current`. An unchanged text keeps its meaning.
    ///
    /// # Errors
    /// A key is invalid.
    pub fn stored(self, current: &Values) -> Result<SettingValue, SettingError> {
        let Self(setting, given) = self;
        let stored = self.with_stored_texts(current)?;
        if !KeyValue(setting, &stored).ignores_tenant_header() {
            return Ok(stored);
        }
        let is_unchanged = current.get(setting).and_then(SettingValue::to_key) == stored.to_key();
        match FairnessMark::split(given).1 {
            Some(FairnessMark::Publisher) => Ok(stored),
            None if is_unchanged => Ok(stored),
            Some(FairnessMark::Tenant) | None => Ok(FairnessMark::Tenant.append_to(&stored)),
        }
    }

    /// Whether a stored key has a part that [ignores](KeyPart::ignores_tenant_header) the header
    /// with the queue's fairness keys.
    pub fn ignores_tenant_header(self) -> bool {
        matches!(self.0.spec().value_type, ValueType::Key { .. })
            && self
                .1
                .to_key()
                .iter()
                .flatten()
                .any(KeyPart::ignores_tenant_header)
    }

    fn with_stored_texts(self, current: &Values) -> Result<SettingValue, SettingError> {
        let setting = self.0;
        let old = current.get(setting).map(|it| KeyValue(setting, it).texts());
        let old = old.unwrap_or_default();
        let mut is_new_form = false;
        let stored = self.convert(|it| {
            let is_name = it.is_plain_name() || old.contains(&it);
            match it.key.reading {
                Reading::Header => Reading::Implicit,
                Reading::Implicit if is_name => Reading::Implicit,
                Reading::Implicit | Reading::Parts => {
                    is_new_form = true;
                    Reading::Parts
                }
            }
        });
        let value_type = setting.spec().value_type;
        is_new_form |= value_type == ValueType::Header && matches!(stored, SettingValue::List(_));
        if !is_new_form {
            return Ok(stored);
        }
        let texts = KeyValue(setting, &stored).texts();
        if let Some(it) = texts.iter().find(|it| it.key.parts(it.syntax).is_none()) {
            let (text, valid) = (
                crate::topology::args::quoted(&Value::text(it.key.text)),
                it.syntax.describe(),
            );
            let rest = format!("cannot have the key {text}; use {valid}");
            return Err(SettingError::new(setting, rest));
        }
        // Several texts of a throttle can have too many parts together.
        setting
            .parse(&stored.to_amqp())
            .map_err(|problem| SettingError { setting, problem })
    }

    /// A stored value as its client wrote it.
    pub fn written(self) -> SettingValue {
        self.convert(|_| Reading::Implicit)
    }

    /// A stored value in the form that has the same meaning in a new queue or policy.
    pub fn exported(self) -> SettingValue {
        if self.ignores_tenant_header() {
            return FairnessMark::Publisher.append_to(&self.convert(|it| it.key.reading));
        }
        self.convert(
            |it| match it.key.reading == Reading::Parts || it.is_plain_name() {
                true => Reading::Implicit,
                false => Reading::Header,
            },
        )
    }

    /// What a stored value means, if its written form does not tell.
    pub fn meaning(self) -> Option<String> {
        let (Self(setting, value), texts) = (self, self.texts());
        if texts.iter().all(Found::is_plain_name) {
            return None;
        }
        if setting != Setting::Throttles {
            return Some(describe(&value.to_key()?));
        }
        let throttles = value
            .to_throttles()
            .into_iter()
            .map(|it| match it.key.is_empty() {
                true => it.name,
                false => format!("{} by {}", it.name, describe(&it.key)),
            });
        Some(throttles.collect::<Vec<_>>().join("; "))
    }

    /// The single word with which a stored value names the fairness key.
    pub(super) fn fairness_word(self) -> Option<String> {
        let texts = self.texts().into_iter();
        let mut parts = texts.filter_map(|it| it.key.parts(it.syntax)).flatten();
        Some(
            parts
                .find(|it| it.kind == KeyKind::FairnessKey && !it.name.is_empty())?
                .name,
        )
    }

    fn texts(self) -> Vec<Found<'a>> {
        let mut all = Vec::new();
        self.convert(|it| {
            all.push(it);
            it.key.reading
        });
        all
    }

    /// The result has no [`FairnessMark`].
    fn convert(self, mut choose: impl FnMut(Found<'a>) -> Reading) -> SettingValue {
        let Self(setting, original) = self;
        let value = match matches!(setting.spec().value_type, ValueType::Key { .. }) {
            true => FairnessMark::split(original).0,
            false => original.to_amqp(),
        };
        let mut out = Vec::new();
        if let (Setting::Throttles, Value::Array(items)) = (setting, value) {
            for item in items.iter().map_while(Result::ok) {
                convert_throttle(item.value, &mut choose, &mut out);
            }
        } else if let Some(syntax) = setting.spec().value_type.key_syntax()
            && let Some(key) = KeyText::of_setting(value)
        {
            match choose(Found {
                key,
                syntax,
                throttle: None,
            }) {
                Reading::Implicit => return key.text.into(),
                reading @ (Reading::Header | Reading::Parts) => {
                    KeyText { reading, ..key }.write(&mut out)
                }
            }
        } else {
            return SettingValue::from_amqp(&value).unwrap_or_else(|| original.clone());
        }
        SettingValue::List(out.into())
    }
}

impl Found<'_> {
    fn is_plain_name(&self) -> bool {
        self.syntax.is_plain_name(self.key.text)
    }
}

/// An AMQP field table that may hold keys.
#[derive(Clone, Copy, Debug)]
pub enum KeyTable<'a> {
    /// The arguments of a queue.
    Arguments(&'a [u8]),
    /// The definition of a policy.
    Policy(&'a [u8]),
}

impl KeyTable<'_> {
    /// Applies [`KeyValue::stored`].
    ///
    /// # Errors
    /// As for that function.
    pub fn stored(self, current: &Values) -> Result<Bytes, SettingError> {
        self.convert(|it| it.stored(current))
    }

    /// Applies [`KeyValue::written`].
    pub fn written(self) -> Bytes {
        let Ok(table) = self.convert(|it| Ok::<_, Infallible>(it.written()));
        table
    }

    fn convert<E>(
        self,
        convert: impl Fn(KeyValue<'_>) -> Result<SettingValue, E>,
    ) -> Result<Bytes, E> {
        let (Self::Arguments(bytes) | Self::Policy(bytes)) = self;
        let entries = Table::new(bytes)
            .ok()
            .and_then(|it| it.iter().collect::<Result<Vec<_>, _>>().ok());
        let Some(entries) = entries else {
            return Ok(Bytes::copy_from_slice(bytes));
        };
        let mut out = Vec::with_capacity(bytes.len());
        for entry in entries {
            let name = entry.key.as_bytes();
            let setting = match self {
                Self::Arguments(_) => Setting::from_argument(name),
                Self::Policy(_) => core::str::from_utf8(name).ok().and_then(Setting::from_name),
            };
            if let Some(setting) = setting
                && let Some(old) = SettingValue::from_amqp(&entry.value)
                && let new = convert(KeyValue(setting, &old))?
                && new != old
            {
                TableWriter::new(&mut out).value(entry.key, &new.to_amqp());
            } else {
                out.extend_from_slice(entry.raw);
            }
        }
        Ok(out.into())
    }
}

fn convert_throttle<'a>(
    value: Value<'a>,
    choose: &mut impl FnMut(Found<'a>) -> Reading,
    out: &mut Vec<u8>,
) {
    let Value::Table(table) = value else {
        return value.write(out);
    };
    let (syntax, throttle) = (KeySyntax::Grouping, table.find(b"name").ok().flatten());
    let mut write_text = |value: Value<'a>, out: &mut Vec<u8>| {
        if let Some(key) = KeyText::of_item(value)
            && let reading = choose(Found {
                key,
                syntax,
                throttle,
            })
            && reading != key.reading
        {
            KeyText { reading, ..key }.write(out);
        } else {
            value.write(out);
        }
    };
    let mut fields = Vec::new();
    for entry in table.iter().map_while(Result::ok) {
        if entry.key.as_bytes() != b"key" {
            fields.extend_from_slice(entry.raw);
            continue;
        }
        fields.extend_from_slice(b"\x03key");
        if let Value::Array(items) = entry.value {
            let mut texts = Vec::new();
            for item in items.iter().map_while(Result::ok) {
                write_text(item.value, &mut texts);
            }
            Array::new(&texts)
                .map_or(entry.value, Value::Array)
                .write(&mut fields);
        } else {
            write_text(entry.value, &mut fields);
        }
    }
    Table::new(&fields).map_or(value, Value::Table).write(out);
}

fn describe(key: &[KeyPart]) -> String {
    let parts = key.iter().map(|it| match it.header_name() {
        Some(_) if !it.kind.is_named() => format!("{it} (or a message's header of that name)"),
        Some(_) | None => it.to_string(),
    });
    parts.collect::<Vec<_>>().join(",")
}

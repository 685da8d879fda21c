//! One text in a key, and how it is read ([ADR 29](../../../../docs/development/adr/0029-keys.md)).

use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use crate::KeyPart;
use crate::keys::syntax::KeySyntax;

/// A string, or a table whose only field says how its string is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyText<'a> {
    pub(crate) text: &'a str,
    pub(crate) reading: Reading,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// A string. Once it is stored, it names a header.
    Implicit,
    /// `{"header": TEXT}`
    Header,
    /// `{"parts": TEXT}`
    Parts,
}

impl<'a> KeyText<'a> {
    /// Reads the whole value of a setting, which holds a table as the only item of an array.
    pub(crate) fn of_setting(value: Value<'a>) -> Option<Self> {
        let Value::Array(items) = value else {
            return Self::of_item(value);
        };
        Self::of_item(only(items.iter())?.ok()?.value).filter(|it| it.reading != Reading::Implicit)
    }

    pub(crate) fn of_item(value: Value<'a>) -> Option<Self> {
        let (reading, value) = if let Value::Table(table) = value {
            let entry = only(table.iter())?.ok()?;
            match entry.key.as_bytes() {
                b"header" => (Reading::Header, entry.value),
                b"parts" => (Reading::Parts, entry.value),
                _ => return None,
            }
        } else {
            (Reading::Implicit, value)
        };
        let text = core::str::from_utf8(value.as_long_string()?).ok()?;
        Some(Self { text, reading })
    }

    /// The meaning of a stored text.
    pub(crate) fn parts(self, syntax: KeySyntax) -> Option<Vec<KeyPart>> {
        match self.reading {
            Reading::Implicit | Reading::Header => Some(vec![KeyPart::of_header(self.text)]),
            Reading::Parts => syntax.parse(self.text),
        }
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        let field = match self.reading {
            Reading::Implicit => return Value::text(self.text).write(out),
            Reading::Header => "header",
            Reading::Parts => "parts",
        };
        let mut table = Vec::new();
        TableWriter::new(&mut table).value(ShortStr::clip(field), &Value::text(self.text));
        Value::Table(Table::new(&table).unwrap_or_default()).write(out);
    }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

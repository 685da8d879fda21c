//! What the part `fairness-key` means in an ordering or deduplication key
//! ([ADR 29](../../../../docs/development/adr/0029-keys.md)).

use tanda_wire::amqp::{Array, ShortStr, Table, TableWriter, Value};

use super::SettingValue;

/// The optional last item of a key's array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FairnessMark {
    /// `{"fairness-key": "tenant"}`: the message's fairness key, from any source. A new key without
    /// a mark has this meaning.
    Tenant,
    /// `{"fairness-key": "publisher"}`: only a key that the publisher or a script gave. A stored
    /// key without a mark has this meaning.
    Publisher,
}

impl FairnessMark {
    /// Separates a value from its mark.
    pub(super) fn split(value: &SettingValue) -> (Value<'_>, Option<Self>) {
        if let SettingValue::List(items) = value {
            for mark in [Self::Tenant, Self::Publisher] {
                // The items of a value are in normal form, so a mark has one encoding.
                if let Some(Ok(rest)) = items.strip_suffix(mark.encode().as_slice()).map(Array::new)
                    && rest.validate().is_ok()
                {
                    return (Value::Array(rest), Some(mark));
                }
            }
        }
        (value.to_amqp(), None)
    }

    /// `key` is an array without a mark.
    pub(super) fn append_to(self, key: &SettingValue) -> SettingValue {
        let SettingValue::List(items) = key else {
            return key.clone();
        };
        SettingValue::List([&**items, self.encode().as_slice()].concat().into())
    }

    fn encode(self) -> Vec<u8> {
        let word = match self {
            Self::Tenant => "tenant",
            Self::Publisher => "publisher",
        };
        let mut table = Vec::new();
        TableWriter::new(&mut table).value(ShortStr::clip("fairness-key"), &Value::text(word));
        let mut item = Vec::new();
        Value::Table(Table::new(&table).unwrap_or_default()).write(&mut item);
        item
    }
}

//! The value by which an item of a list is sorted.

use std::{borrow::Cow, cmp::Ordering};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Missing values come first, then numbers, then text.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum SortKey<'a> {
    Missing,
    Number(f64),
    Text(Cow<'a, str>),
}

impl SortKey<'_> {
    /// The field of `item` at a dotted path. Serializes the whole item.
    pub(crate) fn at(item: &impl Serialize, path: &str) -> Self {
        let item = json!(item);
        match path.split('.').try_fold(&item, Value::get) {
            None | Some(Value::Null) => Self::Missing,
            Some(Value::Bool(it)) => u64::from(*it).into(),
            Some(Value::Number(it)) => it.as_f64().map_or(Self::Missing, Self::Number),
            Some(Value::String(it)) => Self::Text(Cow::Owned(it.clone())),
            Some(other) => Self::Text(Cow::Owned(other.to_string())),
        }
    }

    pub(super) fn into_owned(self) -> SortKey<'static> {
        match self {
            Self::Missing => SortKey::Missing,
            Self::Number(number) => SortKey::Number(number),
            Self::Text(text) => SortKey::Text(text.into_owned().into()),
        }
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Missing, Self::Missing) => Ordering::Equal,
            (Self::Number(a), Self::Number(b)) => a.total_cmp(b),
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            (Self::Missing, _) | (_, Self::Text(_)) => Ordering::Less,
            (_, Self::Missing) | (Self::Text(_), _) => Ordering::Greater,
        }
    }
}

impl From<u64> for SortKey<'_> {
    fn from(number: u64) -> Self {
        Self::Number(number as f64)
    }
}

impl<'a> From<&'a str> for SortKey<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(Cow::Borrowed(text))
    }
}

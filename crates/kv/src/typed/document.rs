//! The result of a command, before it is written as JSON.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::datum::{Datum, DatumForm};

/// A JSON value whose payloads are shared with the store. It is flat, so that decoding one from
/// another node needs no recursion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Document(Vec<Token>);

/// A part of a [`Document`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the others are JSON's own tokens")]
pub enum Token {
    Null,
    Bool(bool),
    Integer(i64),
    Unsigned(u64),
    Float(f64),
    Text(Box<str>),
    /// A value in the form that GET returns.
    Plain(Datum),
    /// A value with its type.
    Nested(Datum),
    /// The name of the field that follows.
    Name(Cow<'static, str>),
    BeginArray,
    EndArray,
    BeginObject,
    EndObject,
}

impl Document {
    /// A value in the form that GET returns.
    #[must_use]
    pub fn plain(datum: &Datum) -> Self {
        Self(vec![Token::Plain(datum.clone())])
    }

    /// An array.
    pub fn array(items: impl IntoIterator<Item = Self>) -> Self {
        let mut tokens = vec![Token::BeginArray];
        tokens.extend(items.into_iter().flat_map(|it| it.0));
        tokens.push(Token::EndArray);
        Self(tokens)
    }

    /// An object.
    pub fn object<N: Into<Cow<'static, str>>>(fields: impl IntoIterator<Item = (N, Self)>) -> Self {
        let mut tokens = vec![Token::BeginObject];
        for (name, value) in fields {
            tokens.push(Token::Name(name.into()));
            tokens.extend(value.0);
        }
        tokens.push(Token::EndObject);
        Self(tokens)
    }

    /// Adds a field to an object, unless `value` is `None`.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: Option<impl Into<Self>>) -> Self {
        if let Some(value) = value
            && let Some(end) = self.0.pop()
        {
            self.0.push(Token::Name(name.into()));
            self.0.extend(value.into().0);
            self.0.push(end);
        }
        self
    }

    /// The tokens, in order.
    #[must_use]
    pub fn tokens(&self) -> &[Token] {
        &self.0
    }

    /// Approximate memory usage, which is also about the size as JSON without escapes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let payloads = self.0.iter().map(Token::payload_bytes);
        size_of_val(self.0.as_slice()) + payloads.sum::<usize>()
    }

    /// An upper bound of the size as JSON. Unlike [`Self::memory_bytes`], it reads every text.
    #[must_use]
    pub fn json_bytes(&self) -> usize {
        self.0.iter().map(Token::json_bytes).sum()
    }
}

impl Token {
    fn json_bytes(&self) -> usize {
        /// Covers a number and its punctuation.
        const PLAIN: usize = 32;
        /// Covers the ID and name of a type, and a UUID as an array.
        const NESTED: usize = 80;
        let text: &[u8] = if let Self::Text(text) = self {
            text.as_bytes()
        } else if let Self::Name(name) = self {
            name.as_bytes()
        } else if let Self::Plain(it) | Self::Nested(it) = self
            && it.form == DatumForm::Text
        {
            &it.bytes
        } else {
            &[]
        };
        let escapes = text.iter().map(|byte| match *byte {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 1_usize,
            other => 5 * usize::from(other < b' '),
        });
        let is_nested = matches!(self, Self::Nested(_));
        self.payload_bytes() + escapes.sum::<usize>() + if is_nested { NESTED } else { PLAIN }
    }

    fn payload_bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Name(name) => name.len(),
            Self::Plain(it) | Self::Nested(it) if it.form == DatumForm::Bytes => {
                it.bytes.len().div_ceil(3) * 4
            }
            Self::Plain(it) | Self::Nested(it) => it.bytes.len(),
            Self::Null
            | Self::Bool(_)
            | Self::Integer(_)
            | Self::Unsigned(_)
            | Self::Float(_)
            | Self::BeginArray
            | Self::EndArray
            | Self::BeginObject
            | Self::EndObject => 0,
        }
    }
}

macro_rules! from {
    ($($type:ty => $token:expr;)*) => {$(
        impl From<$type> for Document {
            fn from(value: $type) -> Self {
                Self(vec![$token(value)])
            }
        }
    )*};
}

from! {
    bool => Token::Bool;
    i64 => Token::Integer;
    u64 => Token::Unsigned;
    usize => |it: usize| Token::Unsigned(it as u64);
    f64 => Token::Float;
    &str => |it: &str| Token::Text(it.into());
    String => |it: String| Token::Text(it.into());
    &Datum => |it: &Datum| Token::Nested(it.clone());
}

impl<T: Into<Self>> From<Option<T>> for Document {
    fn from(value: Option<T>) -> Self {
        value.map_or_else(|| Self(vec![Token::Null]), Into::into)
    }
}

/// Builds an object from `name: value` pairs.
#[macro_export]
macro_rules! object {
    ($($name:ident: $value:expr),* $(,)?) => {
        $crate::typed::Document::object([
            $((stringify!($name), $crate::typed::Document::from($value))),*
        ])
    };
}

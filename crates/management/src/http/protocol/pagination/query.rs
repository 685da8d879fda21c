//! The query string of a request.

use std::borrow::Cow;

use axum::http::StatusCode;
use percent_encoding::percent_decode_str;

use crate::http::protocol::{Parameter, Problem};

#[derive(Debug, Default)]
pub(crate) struct Query<'a> {
    fields: Vec<(&'a str, Cow<'a, str>)>,
}

impl<'a> Query<'a> {
    /// Parses percent-encoded `a=b&c=d`.
    pub(crate) fn read(query: Option<&'a str>) -> Result<Self, Problem> {
        let mut fields = Vec::new();
        for field in query.unwrap_or_default().split('&') {
            let (key, value) = field.split_once('=').unwrap_or((field, ""));
            if !key.is_empty() {
                fields.push((key, decoded(value)?));
            }
        }
        Ok(Self { fields })
    }

    /// Refuses an unknown or repeated parameter, which could select another object.
    pub(crate) fn read_strictly(
        query: Option<&'a str>,
        known: &[Parameter],
    ) -> Result<Self, Problem> {
        let query = Self::read(query)?;
        let known: Vec<_> = known.iter().map(|it| it.0).collect();
        if let Some(name) = query.names().find(|it| !known.contains(it)) {
            let known = known.join(" or ");
            return Err(bad_query(format!(
                "{name:?} is not a parameter; use {known}"
            )));
        }
        if let Some(name) = known.iter().find(|it| query.all(it).count() > 1) {
            return Err(bad_query(format!("{name:?} is given twice; remove one")));
        }
        Ok(query)
    }

    /// A parameter's value, if present.
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        let mut fields = self.fields.iter();
        let found = fields.find(|(name, _)| *name == key);
        found.map(|(_, value)| &**value)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|(name, _)| *name)
    }

    /// The values of a parameter that may be repeated.
    pub(crate) fn all(&self, key: &str) -> impl Iterator<Item = &str> {
        let fields = self.fields.iter().filter(move |(name, _)| *name == key);
        fields.map(|(_, value)| &**value)
    }

    /// Whether a parameter is `true`; false if absent.
    pub(crate) fn is(&self, key: &str) -> Result<bool, Problem> {
        match self.text(key) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(other) => Err(bad_query(format!("{key} is {other:?}, not true or false"))),
        }
    }

    /// A parameter that is a positive integer, if present.
    pub(crate) fn number(&self, key: &str) -> Result<Option<usize>, Problem> {
        let Some(text) = self.text(key) else {
            return Ok(None);
        };
        match text.parse() {
            Ok(number @ 1..) => Ok(Some(number)),
            Ok(0) | Err(_) => Err(bad_query(format!(
                "{key} is {text:?}, not a positive integer"
            ))),
        }
    }
}

fn decoded(text: &str) -> Result<Cow<'_, str>, Problem> {
    if !text.contains(['%', '+']) {
        return Ok(Cow::Borrowed(text));
    }
    // The decoder would pass a malformed escape through.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(bad_query(format!("{text:?} is not percent-encoded")));
    }
    match percent_decode_str(&text.replace('+', " ")).decode_utf8() {
        Ok(text) => Ok(Cow::Owned(text.into_owned())),
        Err(_) => Err(bad_query(format!("{text:?} is not percent-encoded UTF-8"))),
    }
}

pub(crate) fn bad_query(message: String) -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        "bad_query",
        message,
        "correct or remove the parameter that the message names",
    )
}

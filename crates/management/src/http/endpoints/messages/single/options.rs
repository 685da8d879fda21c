//! The path and query of a request about one message.

use std::fmt;

use axum::{extract::Query, http::Uri};
use tanda_api::message::Encoding;
use tanda_model::{MessageId, manage::messages::Action};

use crate::http::endpoints::messages::peek;
use crate::http::protocol::{Parameter, Problem, bad};
use crate::http::queries::content;

const BY: Parameter = (
    "by",
    "What {id} is: `id` (the default), `idempotency_key` or `message_id`",
);
pub(super) const SHOW: &[Parameter] = &[BY, peek::PAYLOAD_BYTES, peek::ENCODING];
pub(super) const CANCEL: &[Parameter] = &[BY, ("force", "`true` also cancels a message in flight")];

pub(super) struct Options {
    pub(super) identifier: Identifier,
    pub(super) force: bool,
    payload_bytes: usize,
    pub(super) encoding: Encoding,
}

/// How the client names a message.
#[derive(Clone)]
pub(super) enum Identifier {
    Id(MessageId),
    IdempotencyKey(String),
    /// The `message_id` property, which need not be unique.
    Property(String),
}

impl Options {
    pub(super) fn read(id: String, uri: &Uri, known: &[Parameter]) -> Result<Self, Problem> {
        let query = Query::<Vec<(String, String)>>::try_from_uri(uri);
        let query = query.map_err(|error| bad(error.body_text()))?;
        let value = |name: &str| {
            query
                .iter()
                .find(|(key, _)| key == name)
                .map(|(_, value)| &**value)
        };
        for (name, text) in query.iter() {
            if known.iter().all(|(key, _)| key != name) {
                return Err(peek::unknown_parameter(name, known));
            }
            if value(name) != Some(text) {
                return Err(bad(format!("{name} has several values; give it one")));
            }
        }
        let force = value("force").unwrap_or("false");
        let not_boolean = |_| bad(format!("force is {force:?}; use true or false"));
        let payload_bytes = value("payload_bytes").map(peek::payload_bytes);
        Ok(Self {
            identifier: Identifier::read(id, value("by").unwrap_or("id"))?,
            force: force.parse().map_err(not_boolean)?,
            payload_bytes: payload_bytes.unwrap_or(Ok(peek::PAYLOAD_BYTES_DEFAULT))?,
            encoding: content::encoding(value("encoding").unwrap_or("auto"))?,
        })
    }

    pub(super) const fn show(&self) -> Action {
        Action::Show {
            payload_bytes_max: self.payload_bytes,
        }
    }
}

impl Identifier {
    fn read(text: String, by: &str) -> Result<Self, Problem> {
        match by {
            "id" => MessageId::parse(&text).map(Self::Id).ok_or_else(|| {
                bad(format!(
                    "the ID {text:?} is not a UUID; for a publisher's own value, add \
                     by=idempotency_key or by=message_id"
                ))
            }),
            "idempotency_key" => Ok(Self::IdempotencyKey(text)),
            "message_id" => Ok(Self::Property(text)),
            _ => Err(bad(format!(
                "by is {by:?}; use id, idempotency_key or message_id"
            ))),
        }
    }
}

impl fmt::Display for Identifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "message {id}"),
            Self::IdempotencyKey(key) => write!(f, "message with the idempotency key {key:?}"),
            Self::Property(id) => write!(f, "message with the message_id {id:?}"),
        }
    }
}

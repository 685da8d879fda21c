//! The path and query of a request about one message.

use std::fmt;

use axum::{body::Bytes, extract::Query, http::Uri};
use tanda_api::message::Encoding;
use tanda_model::{MessageId, manage::messages::Action};

use crate::http::endpoints::messages::peek;
use crate::http::protocol::{Parameter, Problem, bad, long_key};
use crate::http::queries::{FORGET_KEY, content};

const BY: Parameter = (
    "by",
    "What {id} is: `id` (the default), `idempotency_key` or `message_id`",
);
const FAIRNESS_KEY: Parameter = (
    "fairness_key",
    "With `by=idempotency_key`, for a queue whose `dedup-key` has both keys",
);
const OUTCOME: Parameter = (
    "outcome",
    "With `by=idempotency_key`, `true` answers 200 instead of 404 for a job that has ended",
);
pub(super) const SHOW: &[Parameter] = &[
    BY,
    FAIRNESS_KEY,
    peek::PAYLOAD_BYTES,
    peek::ENCODING,
    OUTCOME,
];
pub(super) const RELEASE: &[Parameter] = &[BY, FAIRNESS_KEY, peek::PAYLOAD_BYTES, peek::ENCODING];
pub(super) const CANCEL: &[Parameter] = &[
    BY,
    FAIRNESS_KEY,
    ("force", "`true` also cancels a message in flight"),
    FORGET_KEY,
];

#[derive(Clone)]
pub(super) struct Options {
    pub(super) identifier: Identifier,
    pub(super) force: bool,
    pub(super) forget_key: bool,
    /// Off by default, because programs wait for the 404 of a finished job.
    pub(super) outcome: bool,
    payload_bytes: usize,
    pub(super) encoding: Encoding,
}

/// How the client names a message.
#[derive(Clone)]
pub(super) enum Identifier {
    Id(MessageId),
    IdempotencyKey(String),
    Keys {
        fairness_key: String,
        idempotency_key: String,
    },
    /// The `message_id` property, which need not be unique.
    Property(String),
}

impl Options {
    pub(super) fn read(
        id: String,
        uri: &Uri,
        body: &Bytes,
        known: &[Parameter],
    ) -> Result<Self, Problem> {
        Self::read_by("id", id, uri, body, known)
    }

    /// `by` is the default of that parameter.
    pub(super) fn read_by(
        by: &str,
        id: String,
        uri: &Uri,
        body: &Bytes,
        known: &[Parameter],
    ) -> Result<Self, Problem> {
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
        let flag = |name: &str| {
            let text = value(name).unwrap_or("false");
            (text.parse()).map_err(|_text| bad(format!("{name} is {text:?}; use true or false")))
        };
        let payload_bytes = value("payload_bytes").map(peek::payload_bytes);
        let by = value("by").unwrap_or(by);
        let outcome = flag(OUTCOME.0)?;
        if outcome && by != "idempotency_key" {
            return Err(bad("outcome applies only with by=idempotency_key"));
        }
        let fairness_key = long_key::resolve_filter(value("fairness_key"), body)?;
        Ok(Self {
            outcome,
            identifier: Identifier::read(id, by, fairness_key.as_deref())?,
            force: flag("force")?,
            forget_key: flag(FORGET_KEY.0)?,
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
    pub(super) fn idempotency_key(&self) -> Option<&str> {
        match self {
            Self::IdempotencyKey(idempotency_key)
            | Self::Keys {
                idempotency_key, ..
            } => Some(idempotency_key),
            Self::Id(_) | Self::Property(_) => None,
        }
    }

    fn read(text: String, by: &str, fairness_key: Option<&str>) -> Result<Self, Problem> {
        if let Some(key) = fairness_key {
            let keys = Self::Keys {
                fairness_key: key.to_owned(),
                idempotency_key: text,
            };
            let problem = "fairness_key applies only with by=idempotency_key";
            return (by == "idempotency_key")
                .then_some(keys)
                .ok_or_else(|| bad(problem));
        }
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
            Self::Keys {
                fairness_key,
                idempotency_key,
            } => write!(
                f,
                "message with the fairness key {fairness_key:?} and the idempotency key \
                 {idempotency_key:?}"
            ),
            Self::Property(id) => write!(f, "message with the message_id {id:?}"),
        }
    }
}

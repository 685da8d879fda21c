//! The two types of arguments that the suite's named jobs have.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tanda_client::jobs::{Batch, Definition, NewJob};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::arguments::Arguments;
use crate::failure::Failure;

const NANOS_PER_MS: i128 = 1_000_000;

#[derive(Clone, Copy)]
pub(crate) enum AnyDefinition {
    Plain(Definition<Plain>),
    Typed(Definition<Typed>),
}

impl AnyDefinition {
    pub(crate) fn job(self, args: Arguments<'_>) -> Result<NewJob, Failure> {
        Ok(match self {
            Self::Plain(it) => it.job(&Plain::from_suite(args)?),
            Self::Typed(it) => it.job(&Typed::from_suite(args)?),
        })
    }

    pub(crate) fn batch(self, name: &str) -> Batch {
        match self {
            Self::Plain(it) => it.batch(name),
            Self::Typed(it) => it.batch(name),
        }
    }
}

/// Converts a job's arguments from and to their form in commands and events.
pub(crate) trait JobArgs: Serialize + DeserializeOwned + Send + Sync + 'static {
    fn text(&self) -> String;

    fn from_suite(args: Arguments<'_>) -> Result<Self, Failure> {
        Self::deserialize(args.0).map_err(Failure::other)
    }

    fn to_suite(&self) -> Value {
        json!(self)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Plain {
    text: String,
    #[serde(default)]
    count: i64,
}

impl JobArgs for Plain {
    fn text(&self) -> String {
        self.text.clone()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Typed {
    text: String,
    integer: i64,
    real: f64,
    flag: bool,
    optional: Option<String>,
    items: Vec<i64>,
    table: BTreeMap<String, String>,
    record: Record,
    choice: Choice,
    /// In RFC 3339, with any offset.
    time: String,
    id: String,
    amount: String,
}

#[derive(Serialize, Deserialize)]
struct Record {
    name: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Choice {
    Red,
    Green,
}

impl JobArgs for Typed {
    fn text(&self) -> String {
        self.text.clone()
    }

    fn from_suite(args: Arguments<'_>) -> Result<Self, Failure> {
        let nanos = args.checked::<i128>("time")?.unwrap_or(0) * NANOS_PER_MS;
        let time = OffsetDateTime::from_unix_timestamp_nanos(nanos).map_err(Failure::other)?;
        let time = time.format(&Rfc3339).map_err(Failure::other)?;
        Self::deserialize(with_time(args.0.clone(), time.into())).map_err(Failure::other)
    }

    fn to_suite(&self) -> Value {
        let time = OffsetDateTime::parse(&self.time, &Rfc3339).ok();
        let time_ms = time.map(|it| it.unix_timestamp_nanos() / NANOS_PER_MS);
        with_time(json!(self), json!(time_ms))
    }
}

fn with_time(mut args: Value, time: Value) -> Value {
    if let Some(fields) = args.as_object_mut() {
        fields.insert("time".to_owned(), time);
    }
    args
}

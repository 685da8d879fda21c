//! The types of arguments and results that the suite's named jobs have.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tanda_client::jobs::{Definition, FailedJob, NewJob};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::arguments::Arguments;
use crate::failure::Failure;

const NANOS_PER_MS: i128 = 1_000_000;

#[derive(Clone, Copy)]
pub(crate) enum AnyDefinition {
    Plain(Definition<Plain, Returned>),
    Typed(Definition<Typed, Typed>),
    DeadLetter(Definition<FailedJob, Returned>),
}

/// Evaluates `$body` with `$it` as the definition, whatever its types.
macro_rules! with_definition {
    ($any:expr, $it:ident => $body:expr) => {
        match $any {
            AnyDefinition::Plain($it) => $body,
            AnyDefinition::Typed($it) => $body,
            AnyDefinition::DeadLetter($it) => $body,
        }
    };
}
pub(crate) use with_definition;

impl AnyDefinition {
    pub(crate) fn job(self, args: Arguments<'_>) -> Result<NewJob, Failure> {
        Ok(with_definition!(self, it => it.job(&JobArgs::from_suite(args)?)))
    }
}

/// Any JSON value, or a number that JSON lacks.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Returned {
    Json(Value),
    Number(f64),
}

impl Returned {
    fn of(finish: Arguments<'_>) -> Self {
        match finish.flag("unencodable") {
            true => Self::Number(f64::NAN),
            false => Self::Json(finish.get("result").0.clone()),
        }
    }
}

/// Converts a job's arguments from and to their form in commands and events.
pub(crate) trait JobArgs: Serialize + DeserializeOwned + Send + Sync + 'static {
    type Result: Serialize + DeserializeOwned + Send + 'static;

    /// What the handler returns after the command `jobs.finish`.
    fn result(self, finish: Arguments<'_>) -> Self::Result;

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

impl JobArgs for FailedJob {
    type Result = Returned;

    fn result(self, finish: Arguments<'_>) -> Returned {
        Returned::of(finish)
    }

    fn text(&self) -> String {
        self.name.clone()
    }
}

impl JobArgs for Plain {
    type Result = Returned;

    fn result(self, finish: Arguments<'_>) -> Returned {
        Returned::of(finish)
    }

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
    type Result = Self;

    fn result(self, _finish: Arguments<'_>) -> Self {
        self
    }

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

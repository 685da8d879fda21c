//! Reads the fields of request bodies.

use bytes::Bytes;
use serde_json::{Map, Value};
use tanda_api::{
    Field,
    routing::{Flag, Table},
};

use crate::arguments;
use crate::http::protocol::{Problem, bad};

/// An optional boolean, false by default.
pub(super) fn flag(field: &Field<Flag>, key: &str) -> Result<bool, Problem> {
    let value = match field {
        Field::Absent => Some(false),
        Field::Valid(Flag::Bool(value)) => Some(*value == Some(true)),
        Field::Valid(Flag::Text(text)) => text.parse().ok(),
        Field::Invalid(_) => None,
    };
    value.ok_or_else(|| bad(format!("the field {key:?} must be true or false")))
}

/// An optional string, empty by default.
pub(super) fn text_or_empty(field: Field<Option<String>>, key: &str) -> Result<String, Problem> {
    match field {
        Field::Absent => Ok(String::new()),
        Field::Valid(text) => Ok(text.unwrap_or_default()),
        Field::Invalid(_) => Err(bad(format!("the field {key:?} must be a string"))),
    }
}

/// An optional object, empty by default.
pub(super) fn map(field: Field<Table>, key: &str) -> Result<Map<String, Value>, Problem> {
    match field {
        Field::Absent | Field::Valid(Table::Empty(_)) => Ok(Map::new()),
        Field::Valid(Table::Object(object)) => Ok(object),
        Field::Invalid(_) => Err(bad(format!("the field {key:?} must be an object"))),
    }
}

/// The field `arguments` as an AMQP field table.
pub(super) fn arguments(field: Field<Table>) -> Result<Bytes, Problem> {
    arguments::encode(&map(field, "arguments")?).map_err(bad)
}

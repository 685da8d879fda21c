//! Encodes published messages in the envelope that all protocols can read.

use std::collections::BTreeMap;

use tanda_model::{Envelope, Form, PublishItem, Span};
use tanda_wire::amaquet::Payload;
use tanda_wire::amaquet::command::{FieldProblem, NAME_BYTES_MAX, RequestError, TextFields};
use tanda_wire::amqp::{LongStr, PropertyValues, ShortStr, Table, TableWriter, Value};

use super::payloads::data_of;
use crate::batch::position;
use crate::convert::to_amaquet::content_type;

/// AMQP's persistent delivery mode.
const PERSISTENT: u8 = 2;

/// Total size of an envelope's four length fields.
const LENGTHS_BYTES: usize = 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct Address<'a> {
    pub(super) exchange: &'a str,
    pub(super) key: &'a str,
}

/// Appends a message's envelope. Its names must not exceed [`NAME_BYTES_MAX`].
///
/// # Errors
/// A header is not a valid AMQP header.
pub(super) fn write_message(
    data: &mut Vec<u8>,
    address: Address<'_>,
    payload: &Payload<'_>,
    headers: &TextFields<'_>,
) -> Result<PublishItem, RequestError> {
    let table = header_table(headers)?;
    let headers = Table::new(&table).unwrap_or(Table::EMPTY);
    let values = PropertyValues {
        content_type: Some(ShortStr::clip(content_type(payload))),
        headers: (!headers.is_empty()).then_some(headers),
        delivery_mode: Some(PERSISTENT),
        ..PropertyValues::default()
    };
    let start = data.len();
    let (exchange, key) = (address.exchange.as_bytes(), address.key.as_bytes());
    data.reserve(
        exchange.len() + key.len() + values.encoded_size() + payload.len() + LENGTHS_BYTES,
    );
    Envelope::write_names(data, exchange, key);
    data.extend_from_slice(&position(values.encoded_size()).to_be_bytes());
    values.encode(data);
    let body = data_of(payload);
    data.extend_from_slice(&position(body.len()).to_be_bytes());
    data.extend_from_slice(body);
    Ok(PublishItem {
        content: span_since(data, start),
        form: Form::Amqp,
        ..PublishItem::default()
    })
}

pub(super) fn append(data: &mut Vec<u8>, text: &str) -> Span {
    let start = data.len();
    data.extend_from_slice(text.as_bytes());
    span_since(data, start)
}

fn span_since(data: &[u8], start: usize) -> Span {
    Span {
        start: position(start),
        len: position(data.len() - start),
    }
}

/// Encodes headers as an AMQP field table. The last duplicate wins.
fn header_table(headers: &TextFields<'_>) -> Result<Vec<u8>, RequestError> {
    let mut table = Vec::new();
    if headers.0.is_empty() {
        return Ok(table);
    }
    let mut last = BTreeMap::new();
    for (at, (name, _)) in headers.0.iter().enumerate() {
        last.insert(&**name, at);
    }
    let mut writer = TableWriter::new(&mut table);
    for (at, (name, value)) in headers.0.iter().enumerate() {
        if last.get(&**name) != Some(&at) {
            continue;
        }
        let (Ok(name), Ok(value)) = (ShortStr::try_from(&**name), LongStr::try_from(&**value))
        else {
            return Err(RequestError::Field {
                path: "headers".to_owned(),
                problem: FieldProblem::OutOfLimits {
                    found: format!("with a name of {} bytes", name.len()),
                    limits: format!("with names of at most {NAME_BYTES_MAX} bytes"),
                },
            });
        };
        writer.value(name, &Value::LongString(value));
    }
    Ok(table)
}

//! Writes results as JSON.

use core::slice::Iter;

use data_encoding::BASE64;
use tanda_model::typed::{DataType, Document, Token, text};
use tanda_model::{Datum, DatumForm};
use tanda_wire::amaquet::Json;
use tanda_wire::amaquet::json::Writer;

use super::values::uuid_bytes;

/// More than any result has. It bounds the recursion for a document from another node.
const DEPTH_MAX: usize = 16;

pub(super) fn write(out: &mut Writer<'_>, document: &Document) {
    write_until_end(out, &mut document.tokens().iter(), 0);
}

fn write_until_end(out: &mut Writer<'_>, tokens: &mut Iter<'_, Token>, depth: usize) {
    while let Some(token) = tokens.next().filter(|_| depth < DEPTH_MAX) {
        match token {
            Token::Null => out.null(),
            Token::Bool(it) => out.bool(*it),
            Token::Integer(it) => out.i64(*it),
            Token::Unsigned(it) => out.u64(*it),
            Token::Float(it) => out.f64(*it),
            Token::Text(it) => out.str(it),
            Token::Plain(it) => write_plain(out, it),
            Token::Nested(it) => write_nested(out, it),
            Token::Name(it) => _ = out.key(it),
            Token::BeginArray => out.array(|out| write_until_end(out, tokens, depth + 1)),
            Token::BeginObject => out.object(|out| write_until_end(out, tokens, depth + 1)),
            Token::EndArray | Token::EndObject => return,
        }
    }
}

fn write_plain(out: &mut Writer<'_>, datum: &Datum) {
    match datum.form {
        DatumForm::Text => out.str(datum.text()),
        DatumForm::Bytes => out.str(&BASE64.encode(&datum.bytes)),
        DatumForm::Json => match Json::parse_with_any_numbers(&datum.bytes) {
            Ok(json) => out.json(json),
            Err(_) => out.str(datum.text()),
        },
    }
}

/// Three types have another form here than in GET, as in upstream.
pub(super) fn write_nested(out: &mut Writer<'_>, datum: &Datum) {
    let (data_type, unquoted) = (datum.data_type(), || datum.text().trim_matches('"'));
    write_typed(out, data_type, |out| {
        if data_type == DataType::Duration {
            out.i64(text::parse_duration(unquoted()).unwrap_or_default());
        } else if data_type == DataType::Uuid {
            let bytes = uuid_bytes(unquoted()).unwrap_or_default();
            out.array(|out| bytes.into_iter().for_each(|it| out.u64(it.into())));
        } else if data_type == DataType::Null {
            out.object(|_| ());
        } else {
            write_plain(out, datum);
        }
    });
}

pub(super) fn write_typed(
    out: &mut Writer<'_>,
    data_type: DataType,
    write_value: impl FnOnce(&mut Writer<'_>),
) {
    out.object(|out| {
        out.key("type").u64(data_type.id().into());
        out.key("type_name").str(data_type.name());
        write_value(out.key("value"));
    });
}

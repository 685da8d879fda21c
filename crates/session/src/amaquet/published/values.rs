//! Parses values and arguments.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER_PERMISSIVE;
use tanda_model::Datum;
use tanda_model::typed::text::{self, DIGITS_MAX, Decimal, excerpt};
use tanda_model::typed::{Argument, Arguments, DataType, TEXT_BYTES_MAX};
use tanda_wire::amaquet::Json;
use tanda_wire::amaquet::json::{JsonKind, Writer};
use tanda_wire::base64;

use super::refusal::Refusal;

/// The maximum fields of `args` or `options`.
const FIELDS_MAX: usize = 256;
/// The maximum items of an argument.
const ITEMS_MAX: usize = 65_536;
/// Deeper parts of a nested document stay as they are, because each level is scanned again.
const CANONICAL_DEPTH_MAX: usize = 16;

/// The fields of a request, or of its `args` or `options`.
#[derive(Debug, Default)]
pub(super) struct Fields<'a>(Vec<(Cow<'a, str>, Json<'a>)>);

impl<'a> Fields<'a> {
    /// `name` describes `object` in an error. An absent object has no fields.
    pub(super) fn of(object: Option<Json<'a>>, name: &str) -> Result<Self, Refusal> {
        let Some(object) = object.filter(|it| it.kind() != JsonKind::Null) else {
            return Ok(Self::default());
        };
        let Some(fields) = object.as_object() else {
            let found = object.kind().described();
            return Err(Refusal::error(format!(
                "{name} must be an object, not {found}"
            )));
        };
        let fields: Vec<_> = fields.take(FIELDS_MAX + 1).collect();
        match fields.len() {
            ..=FIELDS_MAX => Ok(Self(fields)),
            _ => Err(Refusal::error(format!(
                "{name} has more than {FIELDS_MAX} fields"
            ))),
        }
    }

    /// The last field with this name, which may be null.
    pub(super) fn raw(&self, name: &str) -> Option<Json<'a>> {
        self.0.iter().rev().find(|it| it.0 == name).map(|it| it.1)
    }

    /// The object with this name.
    pub(super) fn within(&self, name: &str) -> Result<Self, Refusal> {
        Self::of(self.raw(name), name)
    }

    /// The items of the array with this name.
    pub(super) fn items(&self, name: &str, max: usize) -> Result<Vec<Json<'a>>, Refusal> {
        let items = self.raw(name).and_then(Json::as_array);
        let items = items.map(|it| it.take(max + 1).collect::<Vec<_>>());
        items.filter(|it| it.len() <= max).ok_or_else(|| {
            Refusal::error(format!(
                "the argument {name} must be an array of at most {max} items"
            ))
        })
    }

    /// The fields as arguments, except those in `skipped`.
    pub(super) fn arguments(&self, skipped: &[&str]) -> Arguments {
        // Parsing every repetition of a name would multiply the limit on items.
        let mut seen = BTreeSet::<&str>::new();
        let fields = (self.0.iter().rev())
            .filter(|&it| it.0.len() <= 32 && !skipped.contains(&&*it.0) && seen.insert(&it.0));
        let parse = |(name, value): &(Cow<'_, str>, Json<'_>)| {
            let argument = argument(name, *value)?.unwrap_or_else(Argument::Invalid);
            Some(((**name).into(), argument))
        };
        Arguments(fields.filter_map(parse).collect())
    }
}

/// `None` for an argument that counts as absent.
fn argument(name: &str, json: Json<'_>) -> Option<Result<Argument, String>> {
    Some(match (json.kind(), name) {
        (JsonKind::Bool, _) => Ok(Argument::Bool(json.as_bool()?)),
        (JsonKind::Number, _) => {
            let integer = json
                .as_i64()
                .map(i128::from)
                .or_else(|| json.as_u64().map(i128::from));
            let number = integer
                .map(Argument::Integer)
                .or_else(|| float(json).map(Argument::Float));
            number.ok_or_else(|| "is beyond the range of a float".to_owned())
        }
        (JsonKind::String, _) => short_text(&json.as_str()?).map(Argument::Text),
        (JsonKind::Object, "value" | "member" | "payload") => nested(json).map(Argument::Value),
        (JsonKind::Object, "fields") => {
            let field = |(name, it): (Cow<'_, str>, _)| Ok((short_text(&name)?, nested(it)?));
            limited(json.as_object()?.map(field)).map(Argument::Fields)
        }
        (JsonKind::Array, "values") => limited(json.as_array()?.map(nested)).map(Argument::Values),
        (JsonKind::Array, "ids") => {
            let id = |it: Json<'_>| short_text(&it.as_str().ok_or("must have only strings")?);
            limited(json.as_array()?.map(id)).map(Argument::Texts)
        }
        (JsonKind::Null | JsonKind::Object | JsonKind::Array, _) => return None,
    })
}

fn short_text(text: &str) -> Result<Box<str>, String> {
    match text.len() {
        ..=TEXT_BYTES_MAX => Ok(text.into()),
        bytes => Err(format!(
            "has a string of {bytes} bytes; the maximum is {TEXT_BYTES_MAX}"
        )),
    }
}

fn limited<T>(items: impl Iterator<Item = Result<T, String>>) -> Result<Vec<T>, String> {
    let check = |(at, item)| match at {
        ..ITEMS_MAX => item,
        _ => Err(format!("has more than {ITEMS_MAX} items")),
    };
    items.enumerate().map(check).collect()
}

/// The type with this name.
pub(super) fn data_type(name: &str) -> Result<DataType, String> {
    let known = DataType::from_name(name);
    known.ok_or_else(|| {
        format!(
            "names {}, which this server lacks; see TYPES",
            excerpt(name)
        )
    })
}

/// Parses an object with a type and a value.
fn nested(json: Json<'_>) -> Result<Datum, String> {
    let (mut named, mut content) = (None, None);
    for (name, field) in json.as_object().into_iter().flatten() {
        if name.eq_ignore_ascii_case("type") {
            named = field.as_str();
        } else if name.eq_ignore_ascii_case("value") {
            content = Some(field);
        }
    }
    let data_type = data_type(&named.ok_or("must be an object with a type name and a value")?)?;
    match content.filter(|it| data_type == DataType::Json && it.text().len() <= TEXT_BYTES_MAX) {
        // Members are compared by their bytes.
        Some(document) => Ok(written(data_type, |out| canonical(out, document, 0))),
        None => value(data_type, content),
    }
}

/// Parses a value into the form that GET returns. The error continues "the argument NAME".
pub(super) fn value(data_type: DataType, json: Option<Json<'_>>) -> Result<Datum, String> {
    let name = data_type.name();
    if !data_type.is_value() {
        return Err(format!("cannot have the type {name}; use CREATE"));
    }
    let (datum, wanted) = parse(data_type, json);
    datum.ok_or_else(|| {
        let shown = |it: Json<'_>| it.text().chars().take(64).collect::<String>();
        let found = json.map_or_else(|| "missing".to_owned(), shown);
        format!("must be {wanted} for the type {name}, but is {found}")
    })
}

/// The value if it is valid, and a description of valid ones.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others are JSON strings"
)]
fn parse(data_type: DataType, json: Option<Json<'_>>) -> (Option<Datum>, &'static str) {
    let datum = |bytes: &[u8]| Datum::typed(data_type, bytes);
    let plain = |text: Option<String>| text.map(|it| datum(it.as_bytes()));
    let text = json.and_then(Json::as_str);
    match data_type {
        DataType::BinaryString => {
            let bytes = text.and_then(|it| base64::decode(&it).ok());
            (bytes.map(|it| datum(&it)), "padded base64")
        }
        DataType::Utf8String => (text.map(|it| datum(it.as_bytes())), "a string"),
        DataType::Integer => {
            let number = json.and_then(Json::as_i64).map(|it| it.to_string());
            (plain(number), "a signed 64-bit integer")
        }
        DataType::UnsignedInteger => {
            let number = json.and_then(Json::as_u64).map(|it| it.to_string());
            (plain(number), "an unsigned 64-bit integer")
        }
        DataType::Float => {
            let number = json.and_then(float).map(|it| format!("{it:?}"));
            (plain(number), "a number")
        }
        DataType::Boolean => {
            let boolean = json.and_then(Json::as_bool).map(|it| it.to_string());
            (plain(boolean), "true or false")
        }
        DataType::Null => (Some(datum(b"null")), "anything"),
        DataType::Json => (json.map(|it| datum(it.text().as_bytes())), "JSON"),
        _ => {
            let (text, wanted) = normalize(data_type, text.as_deref());
            (
                text.map(|it| written(data_type, |out| out.str(&it))),
                wanted,
            )
        }
    }
}

/// As [`parse`], for the types that are stored as a JSON string.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others are the decimals"
)]
fn normalize(data_type: DataType, text: Option<&str>) -> (Option<String>, &'static str) {
    const _: () = assert!(DIGITS_MAX == 10_000, "the message names the limit");
    match data_type {
        DataType::Timestamp => (text.and_then(text::normalize_time), "an RFC 3339 time"),
        DataType::Duration => {
            let nanos = text.and_then(text::parse_duration);
            (
                nanos.map(text::format_duration),
                "a duration such as \"1m30s\"",
            )
        }
        DataType::Uuid => (text.and_then(uuid_text), "32 hex digits"),
        DataType::Symbol => {
            let word = text.map(str::trim).filter(|it| !it.is_empty());
            let word = word.filter(|it| !it.contains(char::is_whitespace));
            (word.map(str::to_owned), "one word")
        }
        _ => {
            let has_point = data_type != DataType::BigInteger;
            let number = text.and_then(|it| Decimal::parse(it, has_point));
            (
                number.map(|it| it.to_string()),
                "a string of at most 10,000 digits",
            )
        }
    }
}

/// The bytes of a UUID, whose hyphens are ignored.
pub(super) fn uuid_bytes(text: &str) -> Option<[u8; 16]> {
    let bytes = HEXLOWER_PERMISSIVE.decode(text.replace('-', "").as_bytes());
    bytes.ok()?.try_into().ok()
}

fn uuid_text(text: &str) -> Option<String> {
    let mut text = HEXLOWER_PERMISSIVE.encode(&uuid_bytes(text)?);
    [20, 16, 12, 8]
        .into_iter()
        .for_each(|at| text.insert(at, '-'));
    Some(text)
}

fn float(json: Json<'_>) -> Option<f64> {
    let text = (json.kind() == JsonKind::Number).then(|| json.text())?;
    text.parse().ok().filter(|it: &f64| it.is_finite())
}

fn written(data_type: DataType, write: impl FnOnce(&mut Writer<'_>)) -> Datum {
    let mut json = Vec::new();
    write(&mut Writer::new(&mut json));
    Datum::typed(data_type, &json)
}

/// Writes a document without whitespace, and with its fields in order.
fn canonical(out: &mut Writer<'_>, json: Json<'_>, depth: usize) {
    let container = (depth < CANONICAL_DEPTH_MAX).then_some(json);
    if let Some(text) = json.as_str() {
        out.str(&text);
    } else if let Some(items) = container.and_then(Json::as_array) {
        out.array(|out| items.for_each(|it| canonical(out, it, depth + 1)));
    } else if let Some(fields) = container.and_then(Json::as_object) {
        out.object(|out| {
            for (name, field) in fields.collect::<BTreeMap<_, _>>() {
                canonical(out.key(&name), field, depth + 1);
            }
        });
    } else {
        out.json(json);
    }
}

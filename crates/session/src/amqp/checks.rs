//! Validates and interprets the properties and headers of a published message.
//!
//! Properties are re-encoded only to strip `BCC` or to replace the direct reply-to address.

use tanda_model::{Form, Millis, PublishItem, PublishTarget, Span};
use tanda_wire::amqp::{
    Edit, Properties, Property, ReplyCode, ShortStr, Table, TableWriter, Value,
};

use super::fault::Fault;
use crate::batch::position;
use crate::header_keys::{ConvertedKeys, amqp_key};
use crate::login::Identity;
use crate::republish::{Republish, amqp_delay_ms};

/// The pseudo-queue of RabbitMQ's direct reply-to.
pub(super) const REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// RabbitMQ's maximum `expiration` in milliseconds: ten years.
const EXPIRATION_MS_MAX: u64 = 315_360_000_000;

/// Maximum `CC` and `BCC` keys per message. Routing each one blocks the shard.
const EXTRA_KEYS_MAX: usize = 1024;

/// The publishing context.
pub(super) struct Publisher<'a> {
    pub(super) identity: &'a dyn Identity,
    /// The channel's direct reply-to queue, if any.
    pub(super) reply_queue: Option<&'a str>,
    pub(super) wall_now: Millis,
}

/// The metadata extracted from a message's properties.
#[derive(Debug, Default)]
pub(super) struct MessageMetadata {
    /// Spans are relative to the start of the properties.
    pub(super) item: PublishItem,
    /// `CC` routing keys, as spans in the properties.
    pub(super) cc: Vec<Span>,
    /// `BCC` routing keys, removed from the properties.
    pub(super) bcc: Vec<Vec<u8>>,
    /// A `BCC` header is present, possibly empty.
    has_bcc: bool,
    /// From `x-opt-delivery-time`, by the wall clock.
    delivery_time: Option<Millis>,
    pub(super) converted_keys: Option<Box<ConvertedKeys>>,
    /// Replacement properties, if they had to be changed.
    pub(super) rewritten: Option<Vec<u8>>,
}

/// Checks a message's properties.
///
/// # Errors
/// Rejects what RabbitMQ rejects, with its reply texts.
#[inline]
pub(super) fn check(
    raw: Properties<'_>,
    publisher: &Publisher<'_>,
) -> Result<MessageMetadata, Fault> {
    let mut found = inspect(raw)?;
    if let Some(user) = raw.user_id() {
        check_user(user, publisher.identity)?;
    }
    let reply_to = raw
        .reply_to()
        .filter(|to| to.as_bytes() == REPLY_TO.as_bytes());
    if reply_to.is_some() || found.has_bcc {
        rewrite(raw, reply_to.is_some(), publisher, &mut found)?;
    }
    if let Some(time) = found.delivery_time {
        found.item.delay_ms = found.item.delay_ms.max(publisher.wall_now.until(time));
    }
    Ok(found)
}

/// The part of [`check`] that does not depend on the publisher, and changes nothing.
#[inline(always)]
pub(super) fn inspect(raw: Properties<'_>) -> Result<MessageMetadata, Fault> {
    let mut found = MessageMetadata {
        item: PublishItem {
            target: PublishTarget::Route,
            form: Form::Amqp,
            priority: raw.priority().unwrap_or(0),
            transient: raw.delivery_mode() != Some(2),
            ..PublishItem::default()
        },
        ..MessageMetadata::default()
    };
    // Most messages have none of these properties.
    if let Some(expiration) = raw.expiration() {
        found.item.ttl_ms = Some(check_expiration(expiration)?);
    }
    if let Some(headers) = raw.headers() {
        read_headers(headers, raw, &mut found)?;
    }
    let keys = found.cc.len() + found.bcc.len();
    if keys > EXTRA_KEYS_MAX {
        let text = format!("CC and BCC have {keys} keys: {EXTRA_KEYS_MAX} are allowed");
        return Err(Fault::precondition(text));
    }
    Ok(found)
}

/// Re-encodes the properties and recomputes the spans into them.
#[cold]
fn rewrite(
    raw: Properties<'_>,
    is_reply: bool,
    publisher: &Publisher<'_>,
    found: &mut MessageMetadata,
) -> Result<(), Fault> {
    let mut entries = Vec::new();
    let mut set = Vec::new();
    if is_reply {
        let Some(queue) = publisher.reply_queue else {
            return Err(Fault::precondition("fast reply consumer does not exist"));
        };
        set.push(Property::ReplyTo(ShortStr::clip(queue)));
    }
    let headers = raw.headers();
    if let Some(headers) = headers {
        let mut writer = TableWriter::new(&mut entries);
        let without_bcc = |entry: &tanda_wire::amqp::table::Entry<'_>| {
            if entry.key.as_bytes() == b"BCC" {
                Edit::Remove
            } else {
                Edit::Keep
            }
        };
        let copied = writer.copy_edited(headers, without_bcc);
        copied.map_err(|error| Fault::of_layout("headers", error))?;
        let table = Table::new(&entries);
        let table = table.map_err(|error| Fault::new(ReplyCode::SyntaxError, error.to_string()))?;
        set.push(Property::Headers(table));
    }
    let mut out = Vec::new();
    raw.edited(&mut out, &set, &[]);
    let bcc = core::mem::take(&mut found.bcc);
    found.cc.clear();
    found.item.fairness_key = Span::default();
    found.item.idempotency_key = None;
    let properties = Properties::decode(&out);
    let properties = properties.map_err(|error| Fault::of_layout("properties", error))?;
    if let Some(headers) = properties.headers() {
        read_headers(headers, properties, found)?;
    }
    found.bcc = bcc;
    found.rewritten = Some(out);
    Ok(())
}

fn read_headers(
    headers: Table<'_>,
    properties: Properties<'_>,
    found: &mut MessageMetadata,
) -> Result<(), Fault> {
    let mut republish = Republish::default();
    let mut fairness_key = None;
    for entry in headers {
        let entry = entry.map_err(|error| Fault::of_layout("headers", error))?;
        if let Value::Table(table) = entry.value {
            table
                .validate()
                .map_err(|error| Fault::of_layout("headers", error))?;
        }
        if let Value::Array(array) = entry.value {
            array
                .validate()
                .map_err(|error| Fault::of_layout("headers", error))?;
        }
        match entry.key.as_bytes() {
            b"x-fairness-key" => fairness_key = amqp_key(&entry.value).or(fairness_key),
            [b'x', b'-', ..] => {
                republish.note_amqp(entry.key.as_bytes(), &entry.value);
                read_extension(entry.key, &entry.value, found);
            }
            b"CC" => {
                for key in keys("CC", &entry.value)? {
                    found.cc.push(span_in(properties, key));
                }
            }
            b"BCC" => {
                found.has_bcc = true;
                let keys = keys("BCC", &entry.value)?;
                found.bcc.extend(keys.into_iter().map(<[u8]>::to_vec));
            }
            _ => {}
        }
    }
    found.converted_keys = ConvertedKeys::split(
        fairness_key,
        republish.into_idempotency_key(),
        &mut found.item,
        |key| span_in(properties, key.as_bytes()),
    );
    Ok(())
}

/// Reads the weight and the delay. Invalid values are ignored, since an application may use the
/// same names.
fn read_extension(key: ShortStr<'_>, value: &Value<'_>, found: &mut MessageMetadata) {
    let item = &mut found.item;
    match key.as_bytes() {
        b"x-weight" => {
            let weight = value.as_i64().and_then(|number| u32::try_from(number).ok());
            item.weight = weight.unwrap_or(item.weight);
        }
        b"x-delay" => item.delay_ms = amqp_delay_ms(value).unwrap_or(item.delay_ms),
        b"x-opt-delivery-time" => found.delivery_time = time(value).or(found.delivery_time),
        _ => {}
    }
}

/// As in RabbitMQ 4.4, an integer counts milliseconds since 1970, and a timestamp seconds.
fn time(value: &Value<'_>) -> Option<Millis> {
    if let Value::Timestamp(seconds) = value {
        return Some(Millis(seconds.saturating_mul(1000)));
    }
    u64::try_from(value.as_i64()?).ok().map(Millis)
}

/// The keys in a `CC` or `BCC` header.
fn keys<'a>(name: &str, value: &Value<'a>) -> Result<Vec<&'a [u8]>, Fault> {
    let refused = |value: &Value<'_>| {
        let kind = value.type_name();
        Fault::precondition(format!(
            "invalid message: {{unacceptable_type_in_header,\"{name}\",{kind}}}"
        ))
    };
    let Value::Array(array) = value else {
        return Err(refused(value));
    };
    let mut keys = Vec::new();
    for item in *array {
        let item = item.map_err(|error| Fault::of_layout("headers", error))?;
        let key = item.value.as_long_string();
        keys.push(key.ok_or_else(|| refused(&item.value))?);
    }
    Ok(keys)
}

/// The span of `part` within the properties.
fn span_in(properties: Properties<'_>, part: &[u8]) -> Span {
    let start = part.as_ptr().addr() - properties.raw().as_ptr().addr();
    Span {
        start: position(start),
        len: position(part.len()),
    }
}

/// Parses `expiration`, a decimal number of milliseconds.
fn check_expiration(expiration: ShortStr<'_>) -> Result<u64, Fault> {
    let shown = String::from_utf8_lossy(expiration.as_bytes());
    let invalid =
        |reason: &str| Fault::precondition(format!("invalid expiration '{shown}': {reason}"));
    let (negative, digits) = match expiration.as_bytes() {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] | digits => (false, digits),
    };
    let count = digits
        .iter()
        .take_while(|digit| digit.is_ascii_digit())
        .count();
    let (number, rest) = digits.split_at_checked(count).unwrap_or((digits, &[]));
    if number.is_empty() {
        return Err(invalid("no_integer"));
    }
    if !rest.is_empty() {
        let rest = String::from_utf8_lossy(rest);
        return Err(invalid(&format!("{{leftover_string,\"{rest}\"}}")));
    }
    let text = core::str::from_utf8(number).unwrap_or_default();
    let shown_number = text.trim_start_matches('0');
    let shown_number = if shown_number.is_empty() {
        "0"
    } else {
        shown_number
    };
    match text.parse::<u64>() {
        Ok(0) => Ok(0),
        _ if negative => Err(invalid(&format!("{{value_negative,-{shown_number}}}"))),
        Ok(ms) if ms <= EXPIRATION_MS_MAX => Ok(ms),
        _ => Err(invalid(&format!("{{value_too_large,{shown_number}}}"))),
    }
}

fn check_user(user: ShortStr<'_>, identity: &dyn Identity) -> Result<(), Fault> {
    let name = identity.name();
    if user.as_bytes() == name.as_bytes() || identity.may_impersonate() {
        return Ok(());
    }
    Err(Fault::precondition(format!(
        "user_id property set to '{}' but authenticated user was '{name}'",
        String::from_utf8_lossy(user.as_bytes())
    )))
}

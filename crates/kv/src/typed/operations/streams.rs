//! Streams and consumer groups. A stream is a map with three kinds of fields:
//!
//! | field | payload |
//! |---|---|
//! | `e` and an ID | the names and values of an entry |
//! | `g` and a group | the field of the last entry that the group has read |
//! | `p`, a delimited group and an ID | the consumer of a pending entry, and the time |

use core::ops::Bound::Excluded;

use tanda_base::Millis;

use crate::datum::Datum;
use crate::object;
use crate::op::KvError;
use crate::typed::data_type::Initial;
use crate::typed::target::{Target, delimited, hex_at, pack, parts, unpack};
use crate::typed::text::{excerpt, format_time};
use crate::typed::{Argument, Arguments, Document, Done, State, done, invalid};

/// How many entries GET returns.
const ENTRIES_SHOWN: usize = 1_000;
/// The most entries of one GROUP_READ, which logs a change for each.
const GROUP_READ_MAX: usize = 10_000;
const ID_FORM: &str = "of the form \"1700000000000-0\"";

/// Milliseconds and a sequence number.
type Id = (u64, u64);

pub(crate) fn add(target: &mut Target<'_, '_>) -> Done {
    let (arguments, (last, length)) = (target.arguments, head(target));
    let Some(Argument::Fields(fields)) = arguments.find("fields") else {
        return arguments.refuse("fields", "an object of nested values");
    };
    let id = match arguments.optional_text("id")? {
        "" | "*" if last.0 < target.step.wall_now().0 => Some((target.step.wall_now().0, 0)),
        "" | "*" => last.1.checked_add(1).map(|sequence| (last.0, sequence)),
        given => parse_id(given),
    };
    let Some(id) = id.filter(|id| *id > last) else {
        return arguments.refuse("id", &format!("{ID_FORM}, above {}-{}", last.0, last.1));
    };
    let named = fields
        .iter()
        .flat_map(|it| [Datum::of_text(&it.0), it.1.clone()]);
    let named: Vec<_> = named.collect();
    let shown = fields
        .iter()
        .map(|it| (it.0.to_string(), Document::from(&it.1)));
    let shown = object! { id: shown_id(id), fields: Document::object(shown) };
    target.check_readable("fields", &shown)?;
    target.add_field(&format!("e{}", hex(id)), pack(&named))?;
    let (last, length) = (id, length + 1);
    target.set_state(State::Stream { last, length });
    done(shown_id(id))
}

pub(crate) fn length(target: &mut Target<'_, '_>) -> Done {
    done(head(target).1)
}

pub(crate) fn range(target: &mut Target<'_, '_>) -> Done {
    done(entries(target, target.arguments.count("count", 100))?)
}

pub(crate) fn get(target: &mut Target<'_, '_>) -> Done {
    done(object! { length: head(target).1, entries: entries(target, ENTRIES_SHOWN)? })
}

pub(crate) fn create_group(target: &mut Target<'_, '_>) -> Done {
    let group = target.arguments.text("group")?;
    if position(target).is_ok() {
        return invalid(format!("the group {} exists", excerpt(group)));
    }
    target.add_field(&format!("g{group}"), Datum::of_text("e"))?;
    done(true)
}

pub(crate) fn read_group(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    let (group, consumer) = (arguments.text("group")?, arguments.text("consumer")?);
    let unread = (Excluded(position(target)?), Excluded("f"));
    let unread = target.map()?.fields().range::<str, _>(unread);
    let read = unread
        .take(arguments.count("count", 10).min(GROUP_READ_MAX))
        .map(|(field, fields)| {
            let id = field.get(1..).unwrap_or_default();
            (id.to_owned(), entry(id, fields))
        });
    // The record repeats both names for each entry.
    let read = target.collect(read, |it| {
        it.1.json_bytes().max(group.len() + consumer.len())
    })?;
    let now = Datum::of_integer(target.step.wall_now().0.cast_signed());
    let delivery = pack([&Datum::of_text(consumer), &now]);
    for (id, _) in &read {
        target.add_field(&format!("p{}{id}", delimited(group)), delivery.clone())?;
    }
    if let Some((id, _)) = read.last() {
        target.add_field(&format!("g{group}"), Datum::of_text(&format!("e{id}")))?;
    }
    done(Document::array(read.into_iter().map(|it| it.1)))
}

pub(crate) fn acknowledge(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    let (group, ids) = (arguments.text("group")?, arguments.texts("ids")?);
    let Some(ids) = ids
        .iter()
        .map(|it| parse_id(it))
        .collect::<Option<Vec<_>>>()
    else {
        return invalid(format!("the argument ids must have only IDs {ID_FORM}"));
    };
    position(target)?;
    // The record repeats the group for each entry.
    let ids = target.collect(ids.into_iter(), |_| group.len())?;
    let mut count = 0;
    for id in ids {
        let field = format!("p{}{}", delimited(group), hex(id));
        count += u64::from(target.remove_field(&field)?);
    }
    done(count)
}

pub(crate) fn pending(target: &mut Target<'_, '_>) -> Done {
    position(target)?;
    let prefix = format!("p{}", delimited(target.arguments.text("group")?));
    let all = target.map()?.fields();
    let pending = target.fields_under(&prefix)?.filter_map(|(id, delivery)| {
        let [consumer, at] = unpack(delivery);
        Some(object! {
            entry: entry(id, all.get(&*format!("e{id}"))?),
            consumer: consumer.text(),
            deliveries: 1_u64,
            last_delivered: format_time(Millis(at.integer()?.cast_unsigned())),
        })
    });
    done(target.array(pending)?)
}

pub(crate) fn new_group(options: &Arguments) -> Initial {
    let name = Some(options.optional_text("name")?).filter(|it| !it.is_empty());
    Ok((State::Name(name.unwrap_or("default").into()), None))
}

/// A `consumer_group` key has no stream, so it has delivered nothing.
pub(crate) fn snapshot(target: &mut Target<'_, '_>) -> Done {
    let State::Name(name) = target.state() else {
        return Err(KvError::NotFound);
    };
    done(object! { name: &**name, last_delivered: shown_id((0, 0)), pending: Document::array([]) })
}

/// The last ID and the number of entries.
fn head(target: &Target<'_, '_>) -> (Id, u64) {
    let State::Stream { last, length } = *target.state() else {
        return ((0, 0), 0);
    };
    (last, length)
}

/// The field after which the group of the operation continues.
fn position<'a>(target: &'a Target<'_, '_>) -> Result<&'a str, KvError> {
    let group = target.arguments.text("group")?;
    let found = target.map()?.fields().get(&*format!("g{group}"));
    match found.map(Datum::text).filter(|it| it.starts_with('e')) {
        Some(field) => Ok(field),
        None => invalid(format!(
            "there is no group {}; use GROUP_CREATE",
            excerpt(group)
        )),
    }
}

fn entries(target: &Target<'_, '_>, count: usize) -> Result<Document, KvError> {
    let entries = target.fields_under("e")?.take(count);
    target.array(entries.map(|(id, fields)| entry(id, fields)))
}

fn entry(id: &str, fields: &Datum) -> Document {
    let mut parts = parts(fields);
    let field = || Some((parts.next()?.text().to_owned(), (&parts.next()?).into()));
    let fields = Document::object(core::iter::from_fn(field));
    object! { id: shown_id((hex_at(id, 0), hex_at(id, 1))), fields: fields }
}

fn shown_id((millis, sequence): Id) -> Document {
    object! { millis: millis, sequence: sequence }
}

fn hex((millis, sequence): Id) -> String {
    format!("{millis:016x}{sequence:016x}")
}

fn parse_id(text: &str) -> Option<Id> {
    let (millis, sequence) = text.split_once('-')?;
    Some((millis.parse().ok()?, sequence.parse().ok()?))
}

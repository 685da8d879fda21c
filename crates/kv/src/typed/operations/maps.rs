//! Maps and priority queues.
//!
//! | type | field | payload |
//! |---|---|---|
//! | `hashmap` | the name | the value |
//! | `ordered_map` | the name | the sequence number and the value |
//! | `multimap` | the delimited name and the sequence number | the value |
//! | `priority_queue` | the priority, highest first, and the sequence number | the value |

use crate::datum::Datum;
use crate::object;
use crate::typed::target::{Target, delimited, hex_at, pack, unpack};
use crate::typed::{Document, Done, done, invalid};

const SIGN: u64 = 1 << 63;

pub(crate) fn set(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    target.add_field(arguments.text("field")?, arguments.value("value")?.clone())?;
    done(true)
}

pub(crate) fn get(target: &mut Target<'_, '_>) -> Done {
    done(target.map()?.fields().get(target.arguments.text("field")?))
}

pub(crate) fn delete(target: &mut Target<'_, '_>) -> Done {
    done(target.remove_field(target.arguments.text("field")?)?)
}

pub(crate) fn keys(target: &mut Target<'_, '_>) -> Done {
    done(target.array(target.fields_under("")?.map(|it| it.0.into()))?)
}

pub(crate) fn all(target: &mut Target<'_, '_>) -> Done {
    done(target.object(target.fields_under("")?.map(|it| (it.0, it.1.into())))?)
}

pub(crate) fn set_ordered(target: &mut Target<'_, '_>) -> Done {
    let (field, value) = (
        target.arguments.text("field")?,
        target.arguments.value("value")?,
    );
    let [sequence] = match target.map()?.fields().get(field) {
        Some(entry) => unpack(entry),
        None => [Datum::of_integer(target.next_sequence()?.cast_signed())],
    };
    target.add_field(field, pack([&sequence, value]))?;
    done(true)
}

pub(crate) fn get_ordered(target: &mut Target<'_, '_>) -> Done {
    let entry = target.map()?.fields().get(target.arguments.text("field")?);
    done(entry.map(unpack).as_ref().map(|[_, value]| value))
}

pub(crate) fn entries(target: &mut Target<'_, '_>) -> Done {
    let entries = target.fields_under("")?.map(|(field, entry)| {
        let [sequence, value] = unpack(entry);
        (sequence.integer(), object! { Key: field, Value: &value })
    });
    let mut entries = target.collect(entries, |it| it.1.memory_bytes())?;
    entries.sort_unstable_by_key(|it| it.0);
    done(Document::array(entries.into_iter().map(|it| it.1)))
}

pub(crate) fn add_multiple(target: &mut Target<'_, '_>) -> Done {
    let name = delimited(target.arguments.text("field")?);
    let value = target.arguments.value("value")?.clone();
    let sequence = target.next_sequence()?;
    target.add_field(&format!("{name}{sequence:016x}"), value)?;
    done(true)
}

pub(crate) fn get_multiple(target: &mut Target<'_, '_>) -> Done {
    let name = delimited(target.arguments.text("field")?);
    done(target.array(target.fields_under(&name)?.map(|it| it.1.into()))?)
}

pub(crate) fn remove_multiple(target: &mut Target<'_, '_>) -> Done {
    let name = delimited(target.arguments.text("field")?);
    let value = target.arguments.value("value")?;
    let (mut budget, mut found) = (target.budget, None);
    for (index, (sequence, other)) in target.fields_under(&name)?.enumerate() {
        if other == value {
            found = Some(format!("{name}{sequence}"));
            break;
        }
        // The search may cost as much as reading the field.
        if budget.take(other.memory_bytes()).is_err() {
            return invalid(format!(
                "the value is not among the first {} of the field, and REMOVE searches no \
                 further; remove older values first",
                index + 1
            ));
        }
    }
    done(found.map_or(Ok(false), |field| target.remove_field(&field))?)
}

pub(crate) fn all_multiple(target: &mut Target<'_, '_>) -> Done {
    let named = target.fields_under("")?.map(|(field, value)| {
        let name = field.get(4..field.len().saturating_sub(16));
        (name.unwrap_or_default(), value)
    });
    let named = target.collect(named, |it| it.1.memory_bytes())?;
    let groups = named.chunk_by(|left, right| left.0 == right.0);
    done(target.object(groups.filter_map(|group| {
        let values = Document::array(group.iter().map(|it| it.1.into()));
        Some((group.first()?.0, values))
    }))?)
}

pub(crate) fn enqueue(target: &mut Target<'_, '_>) -> Done {
    let value = target.arguments.value("value")?.clone();
    let rank = descending((target.arguments.number("priority")? + 0.0).to_bits());
    target.check_readable("value", &item(("", &value)))?;
    let sequence = target.next_sequence()?;
    target.add_field(&format!("{rank:016x}{sequence:016x}"), value)?;
    done(target.map()?.fields().len())
}

pub(crate) fn dequeue(target: &mut Target<'_, '_>) -> Done {
    let first = target.fields_under("")?.take(1);
    let first = first.map(|it| (it.0.to_owned(), item(it)));
    let Some((field, item)) = target.collect(first, |it| it.1.json_bytes())?.pop() else {
        return done(None::<bool>);
    };
    target.remove_field(&field)?;
    done(item)
}

pub(crate) fn prioritized(target: &mut Target<'_, '_>) -> Done {
    done(target.array(target.fields_under("")?.map(item))?)
}

fn item((field, value): (&str, &Datum)) -> Document {
    let priority = f64::from_bits(descending(hex_at(field, 0)));
    object! { value: value, priority: priority, sequence: hex_at(field, 1) }
}

/// Maps the bits of a double to a number that falls as the double rises, and back.
const fn descending(bits: u64) -> u64 {
    if bits & SIGN == 0 { bits ^ !SIGN } else { bits }
}

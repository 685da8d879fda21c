//! The types that are stored as lists. In topics and event logs, an item's position is its offset.

use crate::change::Change;
use crate::datum::Datum;
use crate::object;
use crate::op::{IndexRange, KvError, ListSide};
use crate::typed::data_type::Initial;
use crate::typed::declaration::CLOSED;
use crate::typed::target::{Target, pack, unpack};
use crate::typed::text::format_nanos;
use crate::typed::{Argument, Arguments, DataType, Document, Done, State, done, invalid};
use crate::waits::{WaitKind, WaitTarget};

/// How many events GET returns.
const EVENTS_SHOWN: usize = 1_000;

pub(crate) fn new_array(options: &Arguments) -> Initial {
    if !options.flag("typed") {
        return Ok((State::None, None));
    }
    match DataType::from_name(options.text("element_type")?) {
        Some(data_type) if data_type.is_value() => Ok((State::Typed(data_type), None)),
        _ => options.refuse("element_type", "the name of a type that SET accepts"),
    }
}

pub(crate) fn new_ring(options: &Arguments) -> Initial {
    let capacity = options.optional_integer("capacity").unwrap_or(1_024).max(1);
    let capacity = usize::try_from(capacity).unwrap_or(usize::MAX);
    Ok((State::Capacity(capacity), None))
}

pub(crate) fn new_tuple(options: &Arguments) -> Initial {
    let items = match options.find("values") {
        Some(Argument::Values(items)) => items.clone(),
        None => Vec::new(),
        Some(_) => return options.refuse("values", "an array of nested values"),
    };
    Ok((State::None, Some(Change::Items { first: 0, items })))
}

pub(crate) fn new_topic(options: &Arguments) -> Initial {
    Ok((State::Capacity(options.count("max_messages", 0)), None))
}

pub(crate) fn push_front(target: &mut Target<'_, '_>) -> Done {
    push(target, ListSide::Front)
}

pub(crate) fn push_back(target: &mut Target<'_, '_>) -> Done {
    push(target, ListSide::Back)
}

pub(crate) fn enqueue(target: &mut Target<'_, '_>) -> Done {
    push(target, ListSide::Back).and_then(|_| done(true))
}

fn push(target: &mut Target<'_, '_>, side: ListSide) -> Done {
    let items = vec![target.arguments.value("value")?.clone()];
    let length = (target.space).list_push(target.step, target.name, items, side, None);
    length.map(Some)
}

pub(crate) fn pop_front(target: &mut Target<'_, '_>) -> Done {
    pop(target, ListSide::Front)
}

pub(crate) fn pop_back(target: &mut Target<'_, '_>) -> Done {
    pop(target, ListSide::Back)
}

fn pop(target: &mut Target<'_, '_>, side: ListSide) -> Done {
    match target.list()?.len() {
        0 => done(None::<bool>),
        _ => (target.space.pop_item(target.step, target.found.id, side)).map(Some),
    }
}

pub(crate) fn dequeue(target: &mut Target<'_, '_>) -> Done {
    let side = ListSide::Front;
    match target.list()?.len() {
        0 if *target.state() == State::Closed => invalid(CLOSED),
        0 => target.wait(WaitTarget::Item { side }),
        _ => pop(target, side),
    }
}

pub(crate) fn close(target: &mut Target<'_, '_>) -> Done {
    target.set_state(State::Closed);
    while let Some((reply, _)) = (target.space).next_wait(target.step, WaitKind::Items, target.name)
    {
        target.step.replies.push((reply, invalid(CLOSED)));
    }
    done(true)
}

pub(crate) fn peek_front(target: &mut Target<'_, '_>) -> Done {
    done(target.list()?.front().map(|it| &it.1))
}

pub(crate) fn peek_back(target: &mut Target<'_, '_>) -> Done {
    done(target.list()?.back().map(|it| &it.1))
}

pub(crate) fn get_at(target: &mut Target<'_, '_>) -> Done {
    done(item_at(target)?.map(|it| &it.1))
}

pub(crate) fn set_at(target: &mut Target<'_, '_>) -> Done {
    let first = item_at(target)?.map(|it| it.0);
    let items = vec![target.arguments.value("value")?.clone()];
    let Some(first) = first else {
        let wanted = format!("within the array's {} items", target.list()?.len());
        return target.arguments.refuse("index", &wanted);
    };
    target.state().check_items(&items, ListSide::Back)?;
    target.add(Change::Items { first, items })?;
    done(true)
}

fn item_at<'a>(target: &'a Target<'_, '_>) -> Result<Option<&'a (i64, Datum)>, KvError> {
    let (list, index) = (target.list()?, target.arguments.integer("index")?);
    let distance = usize::try_from(index.unsigned_abs()).ok();
    let at = match index {
        0.. => distance,
        _ => distance.and_then(|it| list.len().checked_sub(it)),
    };
    Ok(at.and_then(|at| list.at(at)))
}

/// The ranks that the arguments `start` and `stop` select among `len`.
pub(super) fn selected(arguments: &Arguments, len: usize) -> (usize, usize) {
    let start = arguments.optional_integer("start").unwrap_or(0);
    let stop = arguments.optional_integer("stop").unwrap_or(-1);
    IndexRange { start, stop }.within(len)
}

pub(crate) fn range(target: &mut Target<'_, '_>) -> Done {
    let list = target.list()?;
    let (first, end) = selected(target.arguments, list.len());
    let items = list.skip_to(first).take(end - first);
    done(target.array(items.map(|it| (&it.1).into()))?)
}

pub(crate) fn values(target: &mut Target<'_, '_>) -> Done {
    done(items(target)?)
}

pub(crate) fn get_array(target: &mut Target<'_, '_>) -> Done {
    let name = if let State::Typed(it) = target.state() {
        it.name()
    } else {
        ""
    };
    done(object! { typed: !name.is_empty(), element_type: name, items: items(target)? })
}

pub(crate) fn get_blocking(target: &mut Target<'_, '_>) -> Done {
    done(object! { closed: *target.state() == State::Closed, items: items(target)? })
}

fn items(target: &Target<'_, '_>) -> Result<Document, KvError> {
    target.array(target.list()?.skip_to(0).map(|it| (&it.1).into()))
}

pub(crate) fn publish(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    let key = Datum::of_text(arguments.optional_text("message_key")?);
    let item = pack([arguments.value("value")?, &key, &timestamp(target)]);
    done(append(target, item)?)
}

pub(crate) fn messages(target: &mut Target<'_, '_>) -> Done {
    read(target, 0, usize::MAX, message)
}

pub(crate) fn read_messages(target: &mut Target<'_, '_>) -> Done {
    let from = target.arguments.optional_integer("from");
    let from = from.map_or_else(|| target.arguments.integer("from"), Ok)?;
    read(target, from, target.arguments.count("count", 100), message)
}

fn message(offset: i64, item: &Datum) -> Document {
    let [value, key, at] = unpack(item);
    object! { offset: offset, value: &value, timestamp: time(&at) }.with("key", non_empty(&key))
}

pub(crate) fn append_event(target: &mut Target<'_, '_>) -> Done {
    let arguments = target.arguments;
    let kind = Datum::of_text(arguments.text("event_type")?);
    let aggregate = Datum::of_text(arguments.optional_text("aggregate_id")?);
    let item = pack([
        arguments.value("payload")?,
        &kind,
        &aggregate,
        &timestamp(target),
    ]);
    done(event(append(target, item.clone())?, &item))
}

pub(crate) fn events(target: &mut Target<'_, '_>) -> Done {
    read(target, 0, EVENTS_SHOWN, event)
}

pub(crate) fn read_events(target: &mut Target<'_, '_>) -> Done {
    let from = target.arguments.optional_integer("from").unwrap_or(1);
    let count = target.arguments.count("count", 100);
    read(target, from.saturating_sub(1), count, event)
}

fn event(position: i64, item: &Datum) -> Document {
    let [payload, kind, aggregate, at] = unpack(item);
    object! { sequence: position + 1, type: kind.text(), payload: &payload, at: time(&at) }
        .with("aggregate_id", non_empty(&aggregate))
}

/// Appends an item, and returns its position.
fn append(target: &mut Target<'_, '_>, item: Datum) -> Result<i64, KvError> {
    let (first, items) = (target.list()?.bounds().1, vec![item]);
    target.add(Change::Items { first, items })?;
    target.space.trim_to_capacity(target.step, target.found.id);
    Ok(first)
}

fn read(
    target: &Target<'_, '_>,
    from: i64,
    count: usize,
    show: fn(i64, &Datum) -> Document,
) -> Done {
    let items = target.list()?.from(from).take(count);
    done(target.array(items.map(|(position, item)| show(*position, item)))?)
}

/// The time of a new item, in Unix nanoseconds.
fn timestamp(target: &Target<'_, '_>) -> Datum {
    let now =
        i64::try_from(target.step.wall_now().0).map_or(i64::MAX, |it| it.saturating_mul(1_000_000));
    let given = target.arguments.optional_integer("timestamp_unix_nano");
    Datum::of_integer(given.filter(|it| *it != 0).unwrap_or(now))
}

fn time(nanos: &Datum) -> String {
    format_nanos(nanos.integer().unwrap_or(0).into())
}

fn non_empty(datum: &Datum) -> Option<&str> {
    Some(datum.text()).filter(|it| !it.is_empty())
}

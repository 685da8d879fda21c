//! Validates the filter of a peek or a task.

use tanda_api::message::{Filter, State};
use tanda_model::{
    MessageId,
    manage::browse::{self, MessageState},
};

use crate::http::protocol::{Problem, bad};

/// Each header costs a pass over a message's headers.
const HEADERS_MAX: usize = 8;
const TEXT_BYTES_MAX: usize = 4096;
const FAIRNESS_KEY_BYTES_MAX: usize = 65_535;

const STATES: [(State, MessageState); 10] = [
    (State::Ready, MessageState::Ready),
    (State::Delayed, MessageState::Delayed),
    (State::Throttled, MessageState::Throttled),
    (State::Behind, MessageState::Behind),
    (State::Leased, MessageState::Leased),
    (State::Parked, MessageState::Parked),
    (State::Stopped, MessageState::Stopped),
    (State::Deciding, MessageState::Deciding),
    (State::DeadLettering, MessageState::DeadLettering),
    (State::Redriving, MessageState::Redriving),
];

/// Reads all fields but the ID, which selects a position.
pub(super) fn read(filter: Filter) -> Result<browse::Filter, Problem> {
    if filter.header.len() > HEADERS_MAX {
        let count = filter.header.len();
        return Err(bad(format!(
            "the filter has {count} headers; use at most {HEADERS_MAX}"
        )));
    }
    if let Some(len) =
        (filter.fairness_key.as_ref().map(String::len)).filter(|len| *len > FAIRNESS_KEY_BYTES_MAX)
    {
        return Err(bad(format!(
            "the tenant has {len} bytes; use at most {FAIRNESS_KEY_BYTES_MAX}"
        )));
    }
    let texts = [
        &filter.contains,
        &filter.reason,
        &filter.error,
        &filter.origin,
    ];
    let lengths = (texts.into_iter().flatten().chain(&filter.header)).map(String::len);
    if let Some(len) = lengths.max().filter(|len| *len > TEXT_BYTES_MAX) {
        return Err(bad(format!(
            "the filter has a value of {len} bytes; use at most {TEXT_BYTES_MAX}"
        )));
    }
    check_cause(&filter)?;
    let headers = filter.header.iter().map(|header| {
        let pair = header.split_once(':');
        let pair = pair.ok_or_else(|| bad(format!("header is {header:?}; use NAME:VALUE")));
        pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
    });
    let headers = headers.chain(origin(&filter)?.map(Ok));
    let read = browse::Filter {
        state: filter.state.map(|it| engine_state(&it)).transpose()?,
        fairness_key: filter.fairness_key,
        headers: headers.collect::<Result<_, _>>()?,
        contains: filter.contains,
        reason: filter.reason,
    };
    Ok(match filter.error {
        Some(error) => read.with_error(&error),
        None => read,
    })
}

/// The pseudo-header for `origin` and `dead_letters`.
fn origin(filter: &Filter) -> Result<Option<(String, String)>, Problem> {
    let queue = match filter.origin.as_deref() {
        Some("") => return Err(bad("origin is empty; name a queue, or omit it")),
        Some(queue) => queue,
        None if filter.dead_letters => "",
        None => return Ok(None),
    };
    Ok(Some((browse::Filter::ORIGIN.to_owned(), queue.to_owned())))
}

/// Parses the query parameter `dead_letters`.
pub(super) fn dead_letters(value: &str) -> Result<bool, Problem> {
    flag("dead_letters", value)
}

pub(super) fn flag(name: &str, value: &str) -> Result<bool, Problem> {
    let invalid = |_| bad(format!("{name} is {value:?}; use true or false"));
    value.parse().map_err(invalid)
}

pub(super) fn id(filter: &Filter) -> Result<Option<MessageId>, Problem> {
    let parse = |text| {
        MessageId::parse(text).ok_or_else(|| bad(format!("id is {text:?}; use a job's UUID")))
    };
    filter.id.as_deref().map(parse).transpose()
}

/// A client's unset variable must not select more than one group of dead letters.
fn check_cause(filter: &Filter) -> Result<(), Problem> {
    match (filter.reason.as_deref(), filter.error.as_deref()) {
        (Some(reason), _) if reason.contains(browse::Filter::ERROR_SEPARATOR) => Err(bad(format!(
            "reason is {reason:?}; remove its NUL character"
        ))),
        (Some(""), Some(_)) => Err(bad("reason is empty; give it a value, or omit it")),
        (None, Some("")) => Err(bad(
            "error is empty; add a reason to select the dead letters without an error",
        )),
        _ => Ok(()),
    }
}

fn engine_state(state: &State) -> Result<MessageState, Problem> {
    let name = state.to_string();
    let found = STATES.iter().find(|(it, _)| it.to_string() == name);
    found.map(|(_, it)| *it).ok_or_else(|| {
        let names = STATES.map(|(it, _)| it.to_string()).join(", ");
        bad(format!("state is {name:?}; use one of {names}"))
    })
}

pub(super) fn api_state(state: MessageState) -> State {
    let found = STATES.into_iter().find(|(_, it)| *it == state);
    found.map(|(it, _)| it).unwrap_or_default()
}

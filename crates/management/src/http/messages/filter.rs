//! Validates the filter of a peek or a job.

use tanda_api::message::{Filter, State};
use tanda_engine::manage::browse::{self, MessageState};

use crate::http::{body::bad, problem::Problem};

/// Each header costs a pass over a message's headers.
const HEADERS_MAX: usize = 8;
const TEXT_BYTES_MAX: usize = 4096;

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

pub(super) fn read(filter: Filter) -> Result<browse::Filter, Problem> {
    if filter.header.len() > HEADERS_MAX {
        let count = filter.header.len();
        return Err(bad(format!(
            "the filter has {count} headers; use at most {HEADERS_MAX}"
        )));
    }
    let texts = [&filter.fairness_key, &filter.contains, &filter.reason];
    let lengths = (texts.into_iter().flatten().chain(&filter.header)).map(String::len);
    if let Some(len) = lengths.max().filter(|len| *len > TEXT_BYTES_MAX) {
        return Err(bad(format!(
            "the filter has a value of {len} bytes; use at most {TEXT_BYTES_MAX}"
        )));
    }
    let headers = filter.header.iter().map(|header| {
        let pair = header.split_once(':');
        let pair = pair.ok_or_else(|| bad(format!("header is {header:?}; use NAME:VALUE")));
        pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
    });
    Ok(browse::Filter {
        state: filter.state.map(|it| engine_state(&it)).transpose()?,
        fairness_key: filter.fairness_key,
        headers: headers.collect::<Result<_, _>>()?,
        contains: filter.contains,
        reason: filter.reason,
    })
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

//! An ID or an idempotency key selects its message, wherever that waits, and no other.

use tanda_model::keys::hash::names_tenant;
use tanda_model::manage::browse::MessageState;
use tanda_model::manage::messages::{Action, MessageReport, OnMessage, Selector};
use tanda_model::{AdminCall, VhostId};

use crate::failure::{Check, ensure};
use crate::history::jobs::idempotency_key;
use crate::history::settings::{FamilyHistory, tag_of};
use crate::settings::{Ask, Listing};

pub(crate) const NAME: &str = "a request finds its message";

const EVENTS_MAX: usize = 16;

/// Checks the reply to a successful action on the message `tag`.
pub(crate) fn on_report(tag: u64, action: Action, report: &MessageReport) -> Check {
    let (message, events) = (report.message.as_deref(), &report.history.events);
    let is_allowed = message.is_none_or(|it| {
        action != Action::Cancel { force: false } || it.state != MessageState::Leased
    });
    let is_selected = message.and_then(tag_of).is_none_or(|it| it == tag);
    let is_history = events.len() <= EVENTS_MAX && events.is_sorted_by_key(|it| it.at);
    ensure(is_allowed && is_selected && is_history, NAME, || {
        format!("{action:?} of message {tag} was answered with {report:?}")
    })
}

/// Looks up one of the listed messages, which `choice` selects.
pub(crate) fn when_listed(
    history: &FamilyHistory,
    listing: &Listing,
    choice: u64,
    ask: Ask<'_>,
) -> Check {
    let index = choice.checked_rem(listing.messages.len() as u64);
    let Some(message) = index.and_then(|it| listing.messages.get(usize::try_from(it).ok()?)) else {
        return Ok(());
    };
    let name = listing.queue.clone();
    // A redrive from another queue creates a copy without the key.
    let sent = tag_of(message).and_then(|it| history.jobs.published.get(&it));
    let is_indexed = name == history.family.source
        && sent.is_some_and(|it| it.id == Some(message.id))
        && message.redrives == 0;
    let key = tag_of(message)
        .and_then(idempotency_key)
        .filter(|it| is_indexed && history.indexes(it));
    let separates_tenants = listing.settings.definition.separates_tenants();
    let selector = match key {
        Some(key) if names_tenant(key.as_bytes()) || !separates_tenants => {
            Selector::IdempotencyKey(key)
        }
        // A parked message has no tenant yet.
        Some(idempotency_key) if message.state != MessageState::Parked => Selector::Keys {
            fairness_key: message.fairness_key.clone(),
            idempotency_key,
        },
        Some(_) | None => Selector::Id(message.id),
    };
    let request = OnMessage {
        vhost: VhostId::DEFAULT,
        name,
        selector,
        action: Action::Show {
            payload_bytes_max: 0,
        },
    };
    let reply = OnMessage::from_reply(ask(request.clone().into_request())?);
    let found = reply
        .as_ref()
        .and_then(|it| it.as_ref().ok()?.message.as_ref());
    ensure(found.is_some_and(|it| it.id == message.id), NAME, || {
        format!("{request:?} for {message:?} was answered with {reply:?}")
    })
}

//! Creates a family with many settings and changes them. Only debounce may discard its messages.

use tanda_model::settings::{Changes, QueueType, Setting, SettingValue, Source};

use crate::clients::settings::requests::is_invalid;
use crate::failure::{Check, Violation, ensure};
use crate::faultless::Client;
use crate::history::GROUP_HEADER;
use crate::history::settings::{FamilyHistory, Write, WriteState};
use crate::invariants::protocol;
use crate::random::Random;
use crate::settings::{Family, Listing, Operation, ordering};

pub(super) const SOURCE: &str = "jobs";

pub(super) fn create(
    client: &mut Client<'_>,
    random: &mut Random,
) -> Result<FamilyHistory, Violation> {
    // Few draws allow these by chance.
    let is_temporary = random.one_in(4);
    let needs_exchange = random.one_in(4);
    let mut history = loop {
        let (family, mut operations) = Family::draw(random, SOURCE, 2);
        let may_be_temporary = family.paired.is_none() && family.source_type != QueueType::Quorum;
        if is_temporary && !(may_be_temporary && shorten_life(random, &mut operations)) {
            continue;
        }
        let history = FamilyHistory::after(family, operations);
        let exchanges = history.given(SOURCE, Setting::DeadLetterExchange, 0);
        if !(history.may_discard(0) || needs_exchange && exchanges.is_empty()) {
            break history;
        }
    };
    for write in &history.writes {
        ensure(send(client, write)?, protocol::NAME, || {
            format!("{write:?} is refused")
        })?;
    }
    // A later change of the ordering waits until the queues are empty.
    if random.one_in(2) {
        let update = Operation::Update(Changes(ordering(random)));
        change(client, &mut history, SOURCE, update)?;
    }
    Ok(history)
}

/// Gives most source queues a type of job for each ordering group.
pub(super) fn set_type_header(
    client: &mut Client<'_>,
    history: &mut FamilyHistory,
    seed: u64,
) -> Check {
    if Random::stream(seed, "types").percent(60) {
        let changes = Changes(vec![(Setting::TypeHeader, Some(GROUP_HEADER.into()))]);
        change(client, history, SOURCE, Operation::Update(changes))?;
    }
    Ok(())
}

/// Returns `false` if the queue's creator cannot set its lifetime.
fn shorten_life(random: &mut Random, operations: &mut [(String, Operation)]) -> bool {
    let Some((_, Operation::Define(values))) = operations.iter_mut().find(|it| it.0 == SOURCE)
    else {
        return false;
    };
    if random.percent(70) {
        values.set(Setting::AutoDelete, Some(SettingValue::Flag(true)));
    }
    if random.percent(70) {
        values.set(Setting::Durable, Some(SettingValue::Flag(false)));
        values.set(Setting::PersistAll, Some(SettingValue::Flag(false)));
        values.set(Setting::Durability, Some("fast".into()));
    }
    true
}

/// Returns `false` if the change could discard messages, or the broker has refused it.
pub(super) fn change(
    client: &mut Client<'_>,
    history: &mut FamilyHistory,
    queue: &str,
    operation: Operation,
) -> Result<bool, Violation> {
    let write = Write {
        queue: queue.to_owned(),
        operation,
        state: WriteState::Confirmed(history.writes.len() as u64),
    };
    history.writes.push(write.clone());
    let is_done = !history.may_discard(0) && send(client, &write)?;
    history.writes.pop_if(|_| !is_done);
    Ok(is_done)
}

fn send(client: &mut Client<'_>, write: &Write) -> Result<bool, Violation> {
    let reply = client.ask(write.operation.request(&write.queue))?;
    let is_confirmed = Operation::is_confirmed_by(&reply);
    client.note(|| format!("{write:?}: {:.200}", format!("{reply:?}")));
    ensure(is_confirmed || is_invalid(&reply), protocol::NAME, || {
        format!("{write:?} was answered with {reply:?}")
    })?;
    Ok(is_confirmed)
}

/// The settings that the queue or its policy has set, and that have taken effect.
pub(super) fn in_effect(listing: &Listing) -> Vec<Setting> {
    let report = &listing.settings;
    let set = report.effective.iter().filter(|(setting, value, source)| {
        let is_usual_lifetime = *setting == Setting::Durable && report.definition.durable
            || *setting == Setting::AutoDelete && !report.definition.auto_delete;
        value.is_some()
            && (*source != Source::Default || setting.spec().is_fixed)
            && !is_usual_lifetime
            && !listing.is_waiting(*setting)
    });
    set.map(|it| it.0).collect()
}

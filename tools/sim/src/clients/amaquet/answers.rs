//! Checks Amaquet responses and events against the history.

use tanda_model::Millis;

use super::line::{Connection, field, number, objects, text, text_in};
use super::{Cx, Pending, blobs};
use crate::failure::Check;
use crate::history::amaquet::{Amaquet, Granted, Presence};
use crate::invariants::amaquet as invariant;

/// Error codes that any command may get and that mean it had no effect. `BAD_FRAME` is for an
/// incomplete or timed-out frame.
const NOT_DONE: [&str; 3] = ["OVERLOADED", "CANCELLED", "BAD_FRAME"];
/// The error code for an unknown outcome.
const UNKNOWN: &str = "INTERNAL";

pub(super) fn on_answer(
    line: &mut Connection,
    id: u64,
    asked: Pending,
    answer: Result<String, String>,
    cx: &mut Cx<'_>,
) -> Check {
    match answer {
        Ok(result) => {
            cx.history.amaquet.counts.answered += 1;
            on_result(line, asked, &result, cx)
        }
        Err(code) => {
            if line.subscription == Some(id) {
                line.subscription = None;
            }
            on_failure(&asked, &code, cx)
        }
    }
}

fn on_result(line: &mut Connection, asked: Pending, result: &str, cx: &mut Cx<'_>) -> Check {
    let amaquet = &mut cx.history.amaquet;
    let missing = || invariant::of(format!("{result} is not a valid response to {asked:?}"));
    match &asked {
        Pending::Set { key, number } => {
            let written = amaquet.written.entry(key.clone()).or_default();
            written.floor = written.floor.max(*number);
        }
        Pending::Get { key, floor } => {
            let found = blobs::number_in(result);
            read_value(amaquet, key, *floor, found.ok_or_else(missing)?)?;
        }
        Pending::WriteRegister { key, value } => amaquet.register(key).on_written(*value),
        Pending::ReadRegister { key, start } => {
            let found = field(result, "value").and_then(|it| number(it.text(), "data"));
            let found = found
                .and_then(|it| it.try_into().ok())
                .ok_or_else(missing)?;
            amaquet.register(key).on_read(key, *start, found)?;
        }
        Pending::Add { key, floor } => {
            let value = number(result, "value").ok_or_else(missing)?;
            amaquet.on_added(key, *floor, value)?;
        }
        Pending::Count { key, floor } => {
            let value = number(result, "value").ok_or_else(missing)?;
            read_counter(amaquet, key, *floor, value)?;
        }
        Pending::Push { list, items } => on_pushed(amaquet, list, items),
        Pending::Pop { list, waits } => {
            let item = text_in(result, "value").ok_or_else(missing)?;
            amaquet.counts.waited += u64::from(*waits);
            amaquet.on_popped(list, &item)?;
        }
        Pending::Acquire {
            lock,
            ttl_ms,
            newest,
        } => {
            let token = number(result, "token").ok_or_else(missing)?;
            let ends_at = number(result, "expires_at").ok_or_else(missing)?;
            let granted = Granted {
                token,
                at: Millis(ends_at.saturating_sub(*ttl_ms)),
                ends_at: Millis(ends_at),
                is_released: false,
            };
            amaquet.on_granted(lock, *newest, granted)?;
            line.held.push((lock, token));
        }
        Pending::Send(texts) => on_sent(amaquet, texts, result),
        Pending::Take(acked) => {
            for message in objects(result, "messages") {
                let text_of = text_in(message, "payload").ok_or_else(missing)?;
                let id = text(message, "id").ok_or_else(missing)?;
                let until = number(message, "lease_expires_at").ok_or_else(missing)?;
                amaquet.on_taken(&text_of, &id, Millis(until), *acked)?;
                line.taken.push((text_of, id));
            }
        }
        Pending::Ack(texts) => {
            for (text_of, one) in texts.iter().zip(objects(result, "results")) {
                amaquet.on_acked(text_of, field(one, "ok").is_some());
            }
        }
        Pending::Release { .. } | Pending::Publish | Pending::Subscribe | Pending::Other => {}
        Pending::Drain(_) => {}
    }
    Ok(())
}

fn on_pushed(amaquet: &mut Amaquet, list: &'static str, items: &[String]) {
    let listed = amaquet.lists.entry(list).or_default();
    for item in items {
        let presence = listed.items.entry(item.clone()).or_insert(Presence::Maybe);
        if *presence == Presence::Maybe {
            *presence = Presence::Yes;
        }
    }
}

/// Records the accepted messages. Some may have been rejected.
fn on_sent(amaquet: &mut Amaquet, texts: &[String], result: &str) {
    for (text_of, one) in texts.iter().zip(objects(result, "messages")) {
        let Some(id) = text(one, "id") else {
            continue;
        };
        if let Some(queued) = amaquet.queued.get_mut(text_of)
            && queued.presence == Presence::Maybe
        {
            (queued.presence, queued.id) = (Presence::Yes, Some(id));
        }
    }
}

pub(super) fn read_value(amaquet: &mut Amaquet, key: &str, floor: u64, found: u64) -> Check {
    let written = amaquet.written.entry(key.to_owned()).or_default();
    invariant::in_bounds(key, found, floor, written.issued)?;
    written.floor = written.floor.max(found);
    Ok(())
}

pub(super) fn read_counter(
    amaquet: &mut Amaquet,
    key: &'static str,
    floor: u64,
    found: u64,
) -> Check {
    let added = amaquet.added.entry(key).or_default();
    invariant::in_bounds(key, found, floor, added.issued)?;
    added.floor = added.floor.max(found);
    Ok(())
}

fn on_failure(asked: &Pending, code: &str, cx: &mut Cx<'_>) -> Check {
    let amaquet = &mut cx.history.amaquet;
    if code == UNKNOWN {
        on_unknown(asked, amaquet);
        return Ok(());
    }
    amaquet.counts.cancelled += u64::from(code == "CANCELLED");
    if NOT_DONE.contains(&code) {
        if let Pending::Ack(texts) = asked {
            not_acked(amaquet, texts);
        }
        if let Pending::WriteRegister { key, value } = asked {
            return amaquet.register(key).on_write_refused(key, *value);
        }
        return Ok(());
    }
    match (asked, code) {
        (Pending::Get { key, floor }, "NOT_FOUND") => read_value(amaquet, key, *floor, 0),
        (Pending::ReadRegister { key, start }, "NOT_FOUND") => {
            amaquet.register(key).on_read(key, *start, 0)
        }
        (Pending::Count { key, floor }, "NOT_FOUND") => read_counter(amaquet, key, *floor, 0),
        (Pending::Pop { .. }, "NOT_FOUND" | "TIMEOUT")
        | (Pending::Acquire { .. }, "CONFLICT" | "TIMEOUT")
        | (Pending::Send(_) | Pending::Take(_), "NOT_FOUND")
        | (Pending::Other, "EXISTS") => Ok(()),
        (Pending::Ack(texts), "NOT_FOUND") => {
            not_acked(amaquet, texts);
            Ok(())
        }
        (Pending::Release { lock, ends_at, .. }, "CONFLICT" | "NOT_FOUND") => {
            invariant::released(lock, cx.now, *ends_at, code)
        }
        _ => Err(invariant::of(format!("{asked:?} failed with {code}"))),
    }
}

fn not_acked(amaquet: &mut Amaquet, texts: &[String]) {
    for text_of in texts {
        amaquet.on_acked(text_of, false);
    }
}

/// Records a command whose outcome is unknown.
pub(super) fn on_unknown(asked: &Pending, amaquet: &mut Amaquet) {
    amaquet.counts.unknown += 1;
    if let Pending::Pop { list, .. } = asked {
        amaquet.lists.entry(list).or_default().lost_pops += 1;
    }
}

/// Checks a subscription event.
pub(super) fn on_event(line: &mut Connection, event: &str, cx: &mut Cx<'_>) -> Check {
    let bad = || invariant::of(format!("{event} is not a valid event"));
    let channel = text(event, "channel").ok_or_else(bad)?;
    let from = channel.strip_suffix(".x").ok_or_else(bad)?;
    let data = field(event, "payload").and_then(|it| number(it.text(), "data"));
    let data = data.ok_or_else(bad)?;
    let amaquet = &mut cx.history.amaquet;
    let issued = amaquet.published.get(from).copied().unwrap_or(0);
    let last = line.heard.entry(from.to_owned()).or_default();
    invariant::event(from, data, *last, issued)?;
    *last = data;
    amaquet.counts.events += 1;
    amaquet.counts.dropped += number(event, "dropped").unwrap_or(0);
    Ok(())
}

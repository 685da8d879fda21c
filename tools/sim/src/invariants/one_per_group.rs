//! At most one message of an ordering group is in flight, and messages are delivered in arrival
//! order.
//!
//! A message is in flight from its lease until a settlement is sent or the lease expires.

use crate::coverage::Skippable;
use crate::failure::{Check, Violation};
use crate::history::{History, Holding, MessageFacts};

pub(crate) const NAME: &str = "one message of a group at a time, in order";

/// Compares the newest lease of `id` with all others of its group.
pub(crate) fn on_delivery(history: &History, id: u128) -> Check {
    let message = history.message(id)?;
    let sent = history.sent(message.tag)?;
    let (Some(newest), Some(group)) = (message.holdings.last(), &sent.group) else {
        return Ok(());
    };
    if !newest.is_main || history.queue(&sent.queue)?.is_scratch {
        return Ok(());
    }
    for (other_id, other) in &history.messages {
        let other_sent = history.sent(other.tag)?;
        let same_group = other_sent.queue == sent.queue && other_sent.group.as_ref() == Some(group);
        if *other_id == id || !same_group {
            continue;
        }
        for holding in other.holdings.iter().filter(|holding| holding.is_main) {
            let newest = (id, message, newest);
            compare(history, newest, (*other_id, other, holding)).map_err(|detail| Violation {
                invariant: NAME,
                detail: format!("group {group:?}: {detail}"),
            })?;
        }
    }
    Ok(())
}

type Lease<'a> = (u128, &'a MessageFacts, &'a Holding);

fn compare(history: &History, a: Lease<'_>, b: Lease<'_>) -> Result<(), String> {
    let (first, second) = if b.2.leased_at < a.2.leased_at {
        (b, a)
    } else {
        (a, b)
    };
    let (first_id, first_message, first_lease) = first;
    let (second_id, second_message, second_lease) = second;
    let released = first_message.released_min(first_lease);
    let at_once = first_lease.leased_at == second_lease.leased_at
        && second_message.released_min(second_lease) <= first_lease.leased_at;
    if released > second_lease.leased_at && !at_once {
        return Err(format!(
            "{first_id:032x} was leased at {:?} until {released:?} at the earliest, and \
             {second_id:032x} at {:?}",
            first_lease.leased_at, second_lease.leased_at
        ));
    }
    if first_lease.redrives > 0
        || second_lease.redrives > 0
        || first_lease.leased_at == second_lease.leased_at
    {
        history.checks.skips(Skippable::GROUP_ORDER, true);
        return Ok(());
    }
    let is_reversed = was_sent_before(history, second_message, first_message);
    let has_ids = !have_no_order(first_id, second_id);
    let is_known =
        has_ids || is_reversed || was_sent_before(history, first_message, second_message);
    history.checks.skips(Skippable::GROUP_ORDER, !is_known);
    if !is_reversed && (!has_ids || first_id < second_id) {
        return Ok(());
    }
    Err(format!(
        "{first_id:032x} was leased at {:?}, before {second_id:032x}, which came earlier, at {:?}",
        first_lease.leased_at, second_lease.leased_at
    ))
}

/// Whether `a` was confirmed before `b` was sent, or preceded `b` on their connection. A send with
/// an unknown outcome may take effect at any time.
fn was_sent_before(history: &History, a: &MessageFacts, b: &MessageFacts) -> bool {
    let (Some(confirmed), Ok(a), Ok(b)) =
        (a.order.confirmed, history.sent(a.tag), history.sent(b.tag))
    else {
        return false;
    };
    let is_same_conn = a.only_conn.is_some() && a.only_conn == b.only_conn;
    confirmed < b.first_sent || is_same_conn && a.first_sent < b.first_sent
}

/// Whether two groups created these IDs in the same millisecond, before and after a move. One
/// engine's IDs of a millisecond are consecutive.
pub(super) const fn have_no_order(a: u128, b: u128) -> bool {
    a >> 80 == b >> 80 && a.abs_diff(b) > u32::MAX as u128
}

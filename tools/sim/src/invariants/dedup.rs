//! A queue accepts a deduplication key once while it remembers it, even across crashes.
//!
//! A key is committed with its message, and is remembered while the message is in the queue or its
//! DLQ and for `dedup_window` afterwards. A duplicate is confirmed with the original's ID.

use tanda_model::Millis;

use crate::coverage::Skippable;
use crate::failure::{Check, ensure};
use crate::history::{History, enqueued_at};

pub(crate) const NAME: &str = "a deduplication key is taken once";

/// If two messages share a key, the older one's window had ended when the newer was stored.
pub(crate) fn on_id(history: &History, id: u128) -> Check {
    let tag = history.message(id)?.tag;
    let sent = history.sent(tag)?;
    let queue = history.queue(&sent.queue)?;
    if !sent.is_deduplicated
        || history
            .checks
            .skips(Skippable::DEDUP, !queue.is_committed())
    {
        return Ok(());
    }
    let window_ms = queue.dedup_window_ms_min;
    let mut ids = sent.ids.iter().copied();
    let mut older = ids.next();
    for newer in ids {
        let acked_at = older.and_then(|id| history.message(id).ok()?.ack_sent);
        let purged_at = older.and_then(|id| history.purged_at_min(id));
        let left_at = acked_at.into_iter().chain(purged_at).min();
        let came_at = enqueued_at(newer);
        let is_over = left_at.is_some_and(|at| at.after_ms(window_ms) <= came_at);
        ensure(is_over, NAME, || {
            format!(
                "message {tag} of {:?} was stored as {older:032x?}, gone at {left_at:?} at the \
                 earliest, and again as {newer:032x} at {came_at:?}; the window is {window_ms} ms",
                sent.queue
            )
        })?;
        older = Some(newer);
    }
    Ok(())
}

/// A duplicate's original is in the queue, or was within the window.
pub(crate) fn on_duplicate(history: &History, tag: usize, id: u128, sent_at: Millis) -> Check {
    let sent = history.sent(tag)?;
    let queue = history.queue(&sent.queue)?;
    ensure(sent.is_deduplicated, NAME, || {
        format!("message {tag} has no deduplication key, but counted as a duplicate of {id:032x}")
    })?;
    let gone_at = history.message(id)?.ack_ok;
    let window_ms = queue.dedup_window_ms_max;
    if let Some(at) = gone_at {
        let is_extended = history.leaders.moved_ms(at) > 0 && at.after_ms(window_ms) < sent_at;
        history.checks.skips(
            Skippable::DEDUP_WINDOW,
            is_extended || !queue.is_committed(),
        );
    }
    let is_remembered =
        gone_at.is_none_or(|at| sent_at <= at.after_ms(window_ms + history.leaders.moved_ms(at)));
    ensure(is_remembered || !queue.is_committed(), NAME, || {
        format!(
            "message {tag}, sent at {sent_at:?}, counted as a duplicate of {id:032x}, whose ack \
             was answered at {gone_at:?}; the window is {window_ms} ms"
        )
    })
}

//! A backup holds exactly what was confirmed at one point in time between its request and its
//! readiness. All groups share that point.
//!
//! Source: `docs/operations/recovery.md`, backups. Times here are ticks of the history's logical
//! clock.

use std::collections::BTreeSet;

use crate::failure::{Check, ensure};
use crate::history::History;

pub(crate) const NAME: &str = "a backup is one moment";

/// When the backup was requested and when it was ready.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) asked: u64,
    pub(crate) ready: u64,
}

/// Each of the `jobs` is a payload that was in some queue throughout the backup.
pub(crate) fn has_jobs(records: &[Vec<u8>], jobs: &[String]) -> Check {
    let texts: Vec<_> = records
        .iter()
        .map(|it| String::from_utf8_lossy(it))
        .collect();
    jobs.iter().try_for_each(|job| {
        ensure(texts.iter().any(|it| it.contains(job)), NAME, || {
            format!("{job} passed between groups, and is in none of them")
        })
    })
}

/// `found` are the messages of a restored backup.
pub(crate) fn when_restored(history: &History, span: Span, found: &BTreeSet<u128>) -> Check {
    let Span {
        mut asked,
        mut ready,
    } = span;
    let (mut came, mut went) = (0, 0);
    for id in found {
        // For an ID that no client has seen, only the content can be checked.
        let Some(message) = history.messages.get(id) else {
            continue;
        };
        let sent = history.sent(message.tag)?;
        let queue = history.queue(&sent.queue)?;
        if queue.is_scratch {
            continue;
        }
        if sent.first_sent > asked {
            (asked, came) = (sent.first_sent, *id);
        }
        let acked = message.order.ack_ok.filter(|_| queue.is_committed());
        if let Some(acked) = acked.filter(|acked| *acked < ready) {
            (ready, went) = (acked, *id);
        }
    }
    ensure(asked <= ready, NAME, || {
        format!(
            "the backup has {came:032x}, sent at {asked}, and {went:032x}, whose ack was \
             confirmed at {ready}; it was taken in {span:?}"
        )
    })?;
    let mut missing = BTreeSet::new();
    for (id, message) in &history.messages {
        let queue = &history.sent(message.tag)?.queue;
        let is_excluded = history.queue(queue)?.is_scratch;
        if is_excluded || found.contains(id) || history.purged_at_min(*id).is_some() {
            continue;
        }
        if let Some(confirmed) = message.order.confirmed {
            let acked = message.order.ack_sent.unwrap_or(u64::MAX);
            missing.insert((confirmed, acked, *id));
        }
    }
    let mut moment = asked;
    for (confirmed, acked, id) in missing {
        // The message existed at this time, so the backup must be later.
        if confirmed < moment && moment < acked {
            moment = acked;
        }
        ensure(moment <= ready, NAME, || {
            format!(
                "{id:032x} is missing, confirmed at {confirmed}, acked at {acked} at the \
                 earliest; the restored messages coexisted between {asked} and {ready}; the \
                 backup was taken in {span:?}"
            )
        })?;
    }
    Ok(())
}

//! Decides whether a new message gets a report.

use tanda_model::report::{ON_DEAD_LETTER_HEADER, ReportKey, TRACK_HEADER, is_reserved};
use tanda_model::{Content, EngineConfig, Feature, Form, MessageId};

use crate::leader::queue::Queue;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::record::report::{Role, Tracking};

/// Whether the message may have one of the headers.
#[inline(always)]
pub(super) fn may_be_tracked(queue: &Queue, new: &Incoming<'_>) -> bool {
    let content = Content::new(new.form, new.content);
    let has_header = match new.form {
        Form::Fila => (content.headers()).any(|(name, _)| {
            *name == *TRACK_HEADER.as_bytes() || *name == *ON_DEAD_LETTER_HEADER.as_bytes()
        }),
        // A client of these protocols pays for the search only in a queue of named jobs.
        Form::Amqp | Form::Fire => {
            new.origin != Origin::Published || queue.settings().type_header.is_some()
        }
    };
    has_header || queue.reports.is_some() && !new.idempotency_key.is_empty()
}

/// `keys` are the message's ID and its deduplication key.
#[inline(always)]
pub(super) fn report_of(
    queue: &Queue,
    config: &EngineConfig,
    new: &Incoming<'_>,
    keys: (MessageId, Option<u128>),
    is_transient: bool,
) -> Option<Tracking> {
    (!is_transient && may_be_tracked(queue, new)).then(|| tracking(queue, config, new, keys))?
}

#[inline(never)]
fn tracking(
    queue: &Queue,
    config: &EngineConfig,
    new: &Incoming<'_>,
    (id, dedup): (MessageId, Option<u128>),
) -> Option<Tracking> {
    // A dead letter still has the headers of the job that has failed.
    let is_job = !matches!(new.origin, Origin::Letter) && !queue.is_dead_letter();
    // A backup would keep the report of a transient message, but not the message.
    let is_kept = !new.is_transient_in(queue) || queue.is_transient() || config.is_replicated;
    if !is_job || !is_kept || !config.supports(Feature::Reports) {
        return None;
    }
    let content = Content::new(new.form, new.content);
    let notifies = content.rare_header(ON_DEAD_LETTER_HEADER).is_some();
    // A later job with the same key replaces the report, even if it is not tracked itself.
    let replaced = || {
        let key = dedup.filter(|_| !is_reserved(new.idempotency_key));
        key.map(ReportKey).filter(|it| queue.report(*it).is_some())
    };
    let tracked = match content.rare_header(TRACK_HEADER) {
        // A redrive from a named dead-letter queue has no idempotency key.
        Some(text) if new.origin == Origin::Redriven => match ReportKey::of(&text) {
            key if is_part(queue, new, key) => Some((key, Role::Part)),
            key => Some((key, Role::Job)),
        },
        Some(text) if !is_reserved(&text) || new.origin == Origin::FinalJob => {
            Some((ReportKey::of(&text), Role::Job))
        }
        Some(text) => ReportKey::of_part(&text)
            .filter(|it| dedup == Some(it.0) && is_part(queue, new, *it))
            .map(|it| (it, Role::Part)),
        None => replaced().map(|it| (it, Role::Job)),
    };
    let untracked = || notifies.then(|| (ReportKey::of_message(id, 0), Role::Untracked));
    let (key, role) = tracked.or_else(untracked)?;
    Some(Tracking {
        key,
        role,
        notifies,
    })
}

#[inline(never)]
pub(super) fn has_header(new: &Incoming<'_>) -> bool {
    let content = Content::new(new.form, new.content);
    ([TRACK_HEADER, ON_DEAD_LETTER_HEADER].iter()).any(|it| content.rare_header(it).is_some())
}

fn is_part(queue: &Queue, new: &Incoming<'_>, key: ReportKey) -> bool {
    let batch = key.batch();
    let link = queue.reports.as_ref().and_then(|it| it.link(batch));
    link.is_some_and(|it| key < batch.part(it.parts) && it.tenant == new.fairness_key_in(queue))
        && queue.report(batch).is_some_and(|it| it.is_pinned)
}

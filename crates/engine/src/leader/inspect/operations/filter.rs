//! Compares messages with a filter.

use tanda_model::dead_letter::x_death::History;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{DeadLetter, Filter, MessageState};
use tanda_model::{Content, DeadLetterCause, DeadLetterReason};

use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::x_death::origin::Origins;
use crate::record::queue::DEAD_LETTER_SUFFIX;
use crate::state::queue::entries::Location;
use crate::state::queues::Queues;

/// Applies a filter.
pub(super) struct Matcher<'a>(pub(super) &'a Filter);

impl Matcher<'_> {
    /// Like [`Self::matches_metadata`].
    pub(super) fn matches_found(&self, queue: &Queue, found: &Found) -> bool {
        self.matches_metadata(queue, found.lane, found.location_in(queue))
    }

    pub(super) fn matches_metadata(&self, queue: &Queue, lane: u32, location: Location) -> bool {
        let key = self.0.fairness_key.as_deref();
        self.0
            .state
            .is_none_or(|it| it == state_of(queue, lane, location))
            && key.is_none_or(|key| *key == *queue.keys.at(lane).name)
    }

    /// Whether a message that is ready, delayed or behind can have the wanted state.
    pub(super) fn may_match(&self, location: Location) -> bool {
        self.0.state.is_none_or(|state| {
            (state == MessageState::Delayed) == (location == Location::Delayed)
                && (state == MessageState::Behind) == (location == Location::Behind)
        })
    }

    pub(super) const fn needs_content(&self) -> bool {
        !self.0.headers.is_empty() || self.0.contains.is_some() || self.0.reason.is_some()
    }

    pub(super) fn matches_content(
        &self,
        queues: &Queues<Queue>,
        index: QueueIndex,
        content: Content<'_>,
    ) -> bool {
        let has_header = |(name, value): &(String, String)| {
            if name == Filter::ORIGIN {
                let origin = origin_of(queues, index, content).or_else(|| {
                    // A program may publish the failed jobs of NAME to `NAME.dlq` itself.
                    let own = &*queues.at(index).identity().name;
                    own.strip_suffix(DEAD_LETTER_SUFFIX).map(str::to_owned)
                });
                return origin.is_some_and(|it| value.is_empty() || it == *value);
            }
            content.header(name.as_bytes()).as_deref() == Some(value.as_bytes())
        };
        let has_text = |text: &str| {
            let payload = content.payload().unwrap_or_default();
            text.is_empty() || payload.utf8_chunks().any(|it| it.valid().contains(text))
        };
        let has_cause =
            || dead_letter_of(queues, index, content).is_some_and(|it| self.0.matches_cause(&it));
        self.0.headers.iter().all(has_header)
            && self.0.contains.as_deref().is_none_or(has_text)
            && (self.0.reason.is_none() || has_cause())
    }
}

/// The queue that a dead letter left. A message that a redrive or a delay queue has returned is
/// live, despite its history.
fn origin_of(queues: &Queues<Queue>, index: QueueIndex, content: Content<'_>) -> Option<String> {
    let own = &*queues.at(index).identity().name;
    let cause = dead_letter_of(queues, index, content)?;
    let is_retry = cause.reason == DeadLetterReason::Expired.name()
        && queues.source_of(index).is_none()
        && History::of(content).deaths.iter().any(|it| it.queue == own);
    (cause.queue != own && !is_retry).then_some(cause.queue)
}

/// The state of a message in `lane`.
pub(super) fn state_of(queue: &Queue, lane: u32, location: Location) -> MessageState {
    match location {
        Location::Ready if queue.throttled.is_closed() || queue.lanes.at(lane).is_throttled() => {
            MessageState::Throttled
        }
        Location::Ready | Location::New => MessageState::Ready,
        Location::Throttled => MessageState::Throttled,
        Location::Delayed => MessageState::Delayed,
        Location::Behind => MessageState::Behind,
        Location::Leased => MessageState::Leased,
        Location::Parked => MessageState::Parked,
        Location::Stopped => MessageState::Stopped,
        Location::Deciding => MessageState::Deciding,
        Location::DeadLettering => MessageState::DeadLettering,
        Location::HeldForRedrive => MessageState::Redriving,
    }
}

/// The cause that the broker recorded, or else the one in an `x-death` that a client published.
pub(super) fn dead_letter_of(
    queues: &Queues<Queue>,
    index: QueueIndex,
    content: Content<'_>,
) -> Option<DeadLetter> {
    let source = queues.source_of(index);
    let name = &queues.at(source.unwrap_or(index)).identity().name;
    let own = || name.to_string();
    if let Some(cause) = DeadLetterCause::of(content) {
        return Some(DeadLetter {
            reason: cause.reason.name().to_owned(),
            error: cause.error,
            queue: cause.queue.unwrap_or_else(own),
        });
    }
    let (queue, reason) = match source {
        Some(_) => (own(), "unknown".to_owned()),
        None => {
            let origins = Origins::of(content);
            let (queue, reason) = origins.latest()?;
            (queue.to_owned(), reason.to_owned())
        }
    };
    Some(DeadLetter {
        reason,
        error: None,
        queue,
    })
}

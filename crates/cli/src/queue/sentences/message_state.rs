//! Describes the state of one message.

use tanda_api::explain::{Leased, Location, Parked, Ready};

use super::View;
use crate::{
    output::printable,
    table::{counted, grouped},
};

impl View<'_> {
    /// Describes a message's state. `subject` is how the sentences refer to the message.
    pub(super) fn message(&self, subject: &str, state: &Location) -> Vec<String> {
        let sentence = match state {
            Location::Unknown => format!(
                "{subject} is not in queue {}: it was acknowledged or purged, or was never in this \
                 queue.",
                self.name()
            ),
            Location::Ready(fields) => ready(subject, fields),
            Location::Delayed {
                due_at_ms,
                attempts,
            } => self.delayed(subject, *due_at_ms, *attempts),
            Location::Throttled(fields) => return self.throttled(subject, fields),
            Location::Behind {
                head,
                head_location,
            } => return self.behind(subject, head, head_location),
            Location::Stopped {
                first_unclassified,
                first_location,
            } => return self.stopped(subject, first_unclassified, first_location),
            Location::Leased(fields) => self.leased(subject, fields),
            Location::Parked(fields) => self.parked(subject, fields),
            Location::Deciding { attempts } => format!(
                "{subject} failed {}, and the queue's on_failure script is deciding how to handle \
                 it.",
                counted(u64::from(*attempts), "time")
            ),
            Location::Redriving => format!(
                "{subject} is being redriven to its queue: the on_enqueue script is classifying it."
            ),
            Location::DeadLettering { reason } => format!(
                "{subject} is being dead-lettered ({reason}) to the queue's dead-letter exchange: \
                 it waits until it can be read and its target queues accept it.",
                reason = printable(reason.as_bytes())
            ),
            Location::DeadLettered { queue } => format!(
                "{subject} used all its attempts and is in {queue}: `tanda redrive {queue}` moves \
                 dead letters back.",
                queue = printable(queue.as_bytes())
            ),
            Location::Other { name } => {
                let other = printable(name.as_bytes());
                format!("{subject} is in a state that this version does not know: {other}.")
            }
        };
        vec![sentence]
    }

    fn behind(&self, subject: &str, head: &str, state: &Location) -> Vec<String> {
        let head = printable(head.as_bytes());
        let sentence = format!(
            "{subject} waits behind message {head} of its ordering group: it is delivered after \
             that one is acknowledged or dead-lettered."
        );
        self.and_then(sentence, &head, state)
    }

    fn stopped(&self, subject: &str, first: &str, state: &Location) -> Vec<String> {
        let first = printable(first.as_bytes());
        let sentence = format!(
            "{subject} waits behind message {first}, which the on_enqueue script has not \
             classified: its ordering group is unknown, so no later message can be delivered."
        );
        self.and_then(sentence, &first, state)
    }

    /// Returns `sentence` followed by the description of the message it refers to.
    fn and_then(&self, sentence: String, id: &str, state: &Location) -> Vec<String> {
        let mut sentences = vec![sentence];
        sentences.extend(self.message(&format!("Message {id}"), state));
        sentences
    }

    fn delayed(&self, subject: &str, due_at_ms: u64, attempts: u32) -> String {
        let due = self.ahead(due_at_ms);
        match attempts {
            0 => format!("{subject} was sent with a delay: it is due {due}."),
            attempts => format!(
                "{subject} failed {} and waits for its retry, which is due {due}.",
                counted(attempts.into(), "time")
            ),
        }
    }

    fn leased(&self, subject: &str, state: &Leased) -> String {
        let holder = state.consumer.map_or_else(
            || {
                "a consumer that has disconnected, or that held it before the broker restarted"
                    .to_owned()
            },
            |consumer| format!("consumer {consumer}"),
        );
        let end = state.expires_at_ms.map_or_else(
            || "ends with its connection".to_owned(),
            |at| format!("ends {}, unless it is settled or extended", self.ahead(at)),
        );
        let attempt = state.attempts;
        format!("{subject} is leased to {holder} (delivery {attempt}); the lease {end}.")
    }

    fn parked(&self, subject: &str, state: &Parked) -> String {
        let tries = counted(state.tries.into(), "time");
        let error = match printable(state.error.as_deref().unwrap_or_default().as_bytes()) {
            error if error.is_empty() => String::new(),
            error => format!(" ({error})"),
        };
        let next = state.next_try_at_ms.map_or_else(
            || "it is tried again when the script changes".to_owned(),
            |at| {
                format!(
                    "it is tried again {}, and when the script changes",
                    self.ahead(at)
                )
            },
        );
        format!(
            "{subject} is parked: the on_enqueue script failed on it {tries}{error}. Next, {next}."
        )
    }
}

fn ready(subject: &str, state: &Ready) -> String {
    let group = match printable(state.fairness_key.as_bytes()).as_str() {
        "" => "messages without a fairness key".to_owned(),
        key => format!("fairness key {key:?}"),
    };
    let ahead = state.ahead_in_key;
    let verb = if ahead == 1 { "goes" } else { "go" };
    let turns = match state.keys_in_ring {
        0 | 1 => "no other fairness key takes turns with it".to_owned(),
        keys => format!(
            "{} fairness keys take turns, this one included",
            grouped(keys)
        ),
    };
    let oversized = match state.oversized {
        true => {
            " It exceeds the frame size of every consumer of the queue, and waits for a \
             consumer with larger frames."
        }
        false => "",
    };
    format!(
        "{subject} is ready: {} of {group} {verb} before it, and {turns}.{oversized}",
        counted(ahead, "message")
    )
}

//! Turns the HTTP API's explanation of a queue into sentences: what is waiting, why, and what to
//! do.

use tanda_api::explain::{Explanation, Location};
use tanda_client::{MessageId, admin::ThrottleStats};

use crate::{
    output::printable,
    table::{counted, grouped},
    timestamps,
};

mod message_state;
mod waiting;

/// Describes a queue or one of its messages. `throttles` holds the queue's throttles that the
/// caller may read.
pub(super) fn of(
    response: &Explanation,
    throttles: &[ThrottleStats],
    message: Option<MessageId>,
    now_ms: u64,
) -> Vec<String> {
    let view = View {
        response,
        throttles,
        now_ms,
    };
    match (message, &response.message) {
        (Some(id), Some(state)) => {
            let mut sentences = view.message(&format!("Message {id}"), state);
            if matches!(state, Location::Ready(_)) {
                sentences.extend(view.delivery());
            }
            sentences
        }
        _ => view.queue(),
    }
}

struct View<'a> {
    response: &'a Explanation,
    throttles: &'a [ThrottleStats],
    now_ms: u64,
}

impl View<'_> {
    fn name(&self) -> String {
        printable(self.response.name.as_bytes())
    }

    fn ahead(&self, time_ms: u64) -> String {
        timestamps::ahead(time_ms, self.now_ms)
    }

    fn queue(&self) -> Vec<String> {
        let depth = self.response.counts.depth;
        let in_flight = self.response.counts.in_flight;
        if depth == 0 && in_flight == 0 {
            let empty = format!(
                "Queue {} is empty: there is nothing to deliver.",
                self.name()
            );
            return [vec![empty], self.dead_letters()].concat();
        }
        let mut sentences = vec![self.summary(depth)];
        if self.response.counts.ready > 0 {
            sentences.extend(self.delivery());
        }
        sentences.extend(self.waiting());
        if in_flight > 0 {
            sentences.push(self.leases(in_flight));
        }
        sentences.extend(self.dead_letters());
        sentences
    }

    /// Describes dead letters that are waiting for their target queues or were dropped.
    fn dead_letters(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        let waiting = self.response.counts.dead_letters_waiting;
        if waiting > 0 {
            let hint = self.response.dead_letter_problem.as_ref();
            let hint = hint.map_or("they are retried", |problem| &problem.hint);
            let letters = counted(waiting, "dead letter");
            sentences.push(format!(
                "The queue holds {letters} that it cannot send: {hint}."
            ));
        }
        let dropped = self.response.counts.dead_letters_dropped;
        if dropped > 0 {
            sentences.push(format!(
                "The queue has dropped {} since the broker started; see the broker's log for \
                 the reason.",
                counted(dropped, "dead letter")
            ));
        }
        sentences
    }

    fn summary(&self, depth: u64) -> String {
        let is_one = depth == 1;
        let verb = if is_one { "waits" } else { "wait" };
        let ready = self.response.counts.ready;
        let keys = self.response.counts.active_fairness_keys;
        let of = if keys > 1 {
            format!(" of {} fairness keys", grouped(keys))
        } else {
            String::new()
        };
        let what = if ready == depth && depth > 0 {
            let all = if is_one { "it is" } else { "all are" };
            format!("; {all} ready")
        } else if depth > 0 {
            format!(": {}", self.kinds(ready))
        } else {
            String::new()
        };
        format!(
            "{}{of} {verb} in queue {}{what}.",
            counted(depth, "message"),
            self.name()
        )
    }

    /// The message count for each waiting state, omitting empty ones.
    fn kinds(&self, ready: u64) -> String {
        let mut kinds = vec![format!("{} ready", grouped(ready))];
        let counts = &self.response.counts;
        let others = [
            (counts.delayed, "delayed"),
            (counts.throttled, "throttled"),
            (counts.behind, "behind others of their ordering group"),
            (counts.unclassified, "parked"),
            (counts.stopped, "behind a parked one"),
            (counts.dead_lettering, "being dead-lettered"),
        ];
        for (number, words) in others {
            if number > 0 {
                kinds.push(format!("{} {words}", grouped(number)));
            }
        }
        kinds.join(", ")
    }

    /// Explains whether ready messages are being delivered, and if not, why.
    fn delivery(&self) -> Vec<String> {
        let consumers = u64::from(self.response.counts.active_consumers);
        let ready = u64::from(self.response.consumers_ready);
        let without_credit = u64::from(self.response.consumers_without_credit);
        let full = u64::from(self.response.consumers_with_full_buffer);
        if consumers == 0 {
            return vec![format!(
                "Nothing is delivered because no consumer is connected: start one, for example \
                 `tanda consume {} --ack`.",
                self.name()
            )];
        }
        let total = counted(consumers, "consumer");
        if ready > 0 {
            return vec![format!(
                "It is being delivered: {total}, {} able to accept more.",
                grouped(ready)
            )];
        }
        let mut sentences = Vec::new();
        if without_credit > 0 {
            let how_many = if without_credit == consumers {
                "none has credit".to_owned()
            } else {
                format!("{} without credit", grouped(without_credit))
            };
            sentences.push(format!(
                "{total}, {how_many}: they have reached their prefetch limit. Settle some \
                 messages, raise the prefetch, or start more consumers."
            ));
        }
        if full > 0 {
            sentences.push(format!(
                "{total}, {} reading too slowly: their connection's buffer is full. Deliveries \
                 resume when they catch up.",
                grouped(full)
            ));
        }
        sentences
    }
}

#[cfg(test)]
mod tests;

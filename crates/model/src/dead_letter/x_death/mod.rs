//! Dead-letter history and cycle detection, independent of protocol encodings.
//!
//! A message dead-lettered to an exchange carries its history in headers, as RabbitMQ 4 writes it
//! (`mc:record_death`, `mc_amqpl:death_table`): `x-death` with one table per queue and reason,
//! newest first, plus `x-first-death-*` and `x-last-death-*`.

pub mod amqp;
pub mod authorship;
pub mod fire;

use tanda_wire::amqp::Properties;

use crate::{Content, DeadLetterReason, Form, Millis};

/// Header names in the order exchange, queue, reason.
const FIRST: [&str; 3] = [
    "x-first-death-exchange",
    "x-first-death-queue",
    "x-first-death-reason",
];
const LAST: [&str; 3] = [
    "x-last-death-exchange",
    "x-last-death-queue",
    "x-last-death-reason",
];

const DEATHS: &str = "x-death";
/// Older entries are not read. A cycle is found within the newest hundred.
const DEATHS_READ_MAX: usize = 1024;

/// One table of `x-death`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Death {
    /// The queue that the message left.
    pub queue: String,
    /// The name of the reason.
    pub reason: String,
    /// How often the message left that queue for that reason.
    pub count: u64,
    /// The exchange the message had been published to at the first occurrence.
    pub exchange: String,
    /// The routing key and the `CC` keys.
    pub keys: Vec<String>,
    /// Unix time of the first occurrence, in seconds.
    pub time_s: u64,
    /// The message's expiration at the first occurrence.
    pub expiration_ms: Option<u64>,
    /// See [`authorship::Authorship`]. The header does not have this.
    pub is_foreign: bool,
}

/// A message's `x-death` entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Newest first.
    pub deaths: Vec<Death>,
}

/// A dead-lettering to add to the history.
#[derive(Clone, Copy, Debug)]
pub struct NewDeath<'a> {
    /// The queue that the message leaves.
    pub queue: &'a str,
    /// One of RabbitMQ's four reasons.
    pub reason: DeadLetterReason,
    /// The wall time.
    pub at: Millis,
    /// The exchange that the message was published to.
    pub exchange: &'a str,
    /// The routing key and the `CC` keys.
    pub keys: &'a [String],
    /// The expiration that is removed from the message.
    pub expiration_ms: Option<u64>,
}

impl History {
    /// The entries in a message's headers. A publisher may have written them.
    pub fn of(content: Content<'_>) -> Self {
        match content.form() {
            Form::Fila => Self::default(),
            Form::Amqp => {
                let properties = Properties::decode(content.properties()).unwrap_or_default();
                amqp::read(properties.headers().unwrap_or_default())
            }
            Form::Fire => fire::read(content.fire_message().headers),
        }
    }

    /// Adds an entry. A repeated queue and reason is counted and moved to the front.
    pub fn record(&mut self, new: &NewDeath<'_>) {
        let reason = new.reason.name();
        let same = |it: &Death| it.queue == new.queue && it.reason == reason;
        let death = if let Some(known) = self.deaths.iter().position(same) {
            let mut known = self.deaths.remove(known);
            known.count = known.count.saturating_add(1);
            // A redrive restores these, so a publisher must not choose them.
            if core::mem::take(&mut known.is_foreign) {
                (known.exchange, known.keys) = (new.exchange.to_owned(), new.keys.to_vec());
            }
            known
        } else {
            Death {
                queue: new.queue.to_owned(),
                reason: reason.to_owned(),
                count: 1,
                exchange: new.exchange.to_owned(),
                keys: new.keys.to_vec(),
                time_s: new.at.0 / 1000,
                expiration_ms: new.expiration_ms,
                is_foreign: false,
            }
        };
        self.deaths.insert(0, death);
    }

    /// Whether the message was dead-lettered from `queue`.
    pub fn has(&self, queue: &str) -> bool {
        self.deaths.iter().any(|it| it.queue == queue)
    }

    /// The number of entries that are newer than the latest rejection.
    pub fn deaths_since_rejection(&self) -> usize {
        let rejected = DeadLetterReason::Rejected.name();
        let deaths = self.deaths.iter();
        deaths.take_while(|it| it.reason != rejected).count()
    }

    /// Whether routing to `queue` forms a cycle: the message has been there and was not rejected
    /// since, so it would loop forever.
    pub fn is_cycle(&self, queue: &str) -> bool {
        let Some(last) = self.deaths.iter().position(|it| it.queue == queue) else {
            return false;
        };
        let since = self.deaths.get(..=last).unwrap_or_default();
        let rejected = DeadLetterReason::Rejected.name();
        since.iter().all(|it| it.reason != rejected)
    }
}

//! Follows the messages that leave a queue until they stay in another or are discarded.

use std::{collections::VecDeque, sync::Arc};

use tanda_model::{AmqpOverflow, settings::DeadLetterTarget};
use tanda_runtime::client::ClientError;
use tanda_text::{durations, grouped};

use super::forecast::{Amount, Forecast, PlannedQueue};
use crate::{dead_letter_route::Route, definitions::report::quote};

/// The most queues to which the messages of one loss are followed.
const ARRIVALS_MAX: usize = 100;
/// The most clauses in a description, and names in a clause.
const CLAUSES_MAX: usize = 12;
const NAMES_MAX: usize = 3;

/// Why messages leave a queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
    /// The queue drops them, whatever its target.
    Dropped,
    /// They expire or overflow, so `dead-letter-on` decides.
    Limit,
    /// They become dead letters.
    DeadLettered,
    /// They become dead letters that may return to the queue, as in a retry loop.
    Rejected,
}

/// What becomes of the messages of one loss.
pub(super) struct Fate {
    /// An upper bound.
    pub(super) discarded: u64,
    pub(super) description: String,
}

/// Messages that leave a queue.
struct Departure {
    from: Arc<PlannedQueue>,
    exit: Exit,
    amount: Amount,
    /// The queues that the messages have passed, ending with `from`.
    path: Vec<String>,
    /// Begins the clause about these messages.
    subject: String,
}

/// The search for one loss.
pub(super) struct Chain<'a, 'f> {
    forecast: &'a mut Forecast<'f>,
    first_exit: Exit,
    open: VecDeque<Departure>,
    arrivals: usize,
    discarded: u64,
    clauses: Vec<String>,
}

impl Exit {
    pub(super) fn reaches_target(self, queue: &PlannedQueue) -> bool {
        queue.settings.has_dead_letter_target()
            && match self {
                Self::Dropped => false,
                Self::Limit => queue.settings.dead_letters_all,
                Self::DeadLettered | Self::Rejected => true,
            }
    }
}

impl<'a, 'f> Chain<'a, 'f> {
    pub(super) async fn follow(
        forecast: &'a mut Forecast<'f>,
        from: &Arc<PlannedQueue>,
        exit: Exit,
        messages: u64,
    ) -> Result<Fate, ClientError> {
        let first = Departure {
            from: Arc::clone(from),
            exit,
            amount: Amount {
                messages,
                bytes: from.counts.bytes,
            },
            path: vec![from.name.clone()],
            subject: "they".to_owned(),
        };
        let mut chain = Self {
            forecast,
            first_exit: exit,
            open: [first].into(),
            arrivals: 0,
            discarded: 0,
            clauses: Vec::new(),
        };
        while let Some(departure) = chain.open.pop_front() {
            chain.depart(&departure).await?;
        }
        let discarded = chain.discarded.min(messages);
        if chain.clauses.len() > CLAUSES_MAX {
            chain.clauses.truncate(CLAUSES_MAX);
            chain.clauses.push(match discarded {
                0 => "further queues keep them".to_owned(),
                _ => format!("in the end, up to {} may be discarded", grouped(discarded)),
            });
        }
        Ok(Fate {
            discarded,
            description: chain.clauses.join("; "),
        })
    }

    async fn depart(&mut self, departure: &Departure) -> Result<(), ClientError> {
        let (subject, messages) = (&departure.subject, departure.amount.messages);
        if !departure.exit.reaches_target(&departure.from) {
            self.discard(messages, format!("{subject} are discarded"));
            return Ok(());
        }
        let route = self.forecast.route(&departure.from).await?;
        let destination = self.destination(&departure.from, &route);
        self.clauses.push(format!("{subject} go {destination}"));
        if route.queues.is_empty() {
            self.refuse(departure, messages, "it has no route, so they");
        } else if !route.takes_all {
            self.refuse(departure, messages, "those that match no binding");
        }
        for name in &route.queues {
            self.arrivals += 1;
            if self.arrivals > ARRIVALS_MAX {
                let clause = "they reach too many queues to check, and may be discarded there";
                self.discard(messages, clause.to_owned());
                break;
            }
            if !(self.forecast.is_visible)(name) {
                // Following them would reveal that queue's existence, length and settings.
                let clause = "a queue that you may not see could discard them";
                self.discard(messages, clause.to_owned());
            } else if departure.path.contains(name) {
                let is_retry =
                    self.first_exit == Exit::Rejected && departure.path.first() == Some(name);
                // The broker skips a queue of a cycle, and the others still get their copies.
                if !is_retry && route.queues.iter().all(|it| departure.path.contains(it)) {
                    self.refuse(departure, messages, "that is a cycle, so they");
                }
            } else if let Some(target) = self.forecast.queue(name).await? {
                self.arrive(departure, &target);
            } else {
                self.refuse(departure, messages, "that queue does not exist, so they");
            }
        }
        Ok(())
    }

    /// Applies the limits of a target.
    fn arrive(&mut self, departure: &Departure, target: &Arc<PlannedQueue>) {
        let (settings, label) = (&target.settings, self.label(&target.name));
        let messages = departure.amount.messages;
        let held = self
            .forecast
            .receive(target, &departure.path, departure.amount);
        let onward = |exit, messages, subject| Departure {
            from: Arc::clone(target),
            exit,
            amount: Amount {
                messages,
                bytes: held.bytes,
            },
            path: [
                departure.path.as_slice(),
                std::slice::from_ref(&target.name),
            ]
            .concat(),
            subject,
        };
        let over =
            |max: Option<u64>| max.map_or(0, |it| held.messages.saturating_sub(it).min(messages));
        let exceeding = |key, count| {
            format!(
                "the {key} of {label} leaves no room for up to {}, and they",
                grouped(count)
            )
        };
        let (key, excess) = match settings.max_bytes.is_some_and(|max| held.bytes > max) {
            true => ("max-length-bytes", messages),
            false => ("max-length", over(settings.max_messages)),
        };
        if excess > 0 {
            let subject = exceeding(key, excess);
            match settings.overflow {
                AmqpOverflow::DropHead => self.open.push_back(onward(Exit::Limit, excess, subject)),
                AmqpOverflow::RejectDeadLetter
                    if !departure.from.settings.dead_letters_at_least_once =>
                {
                    self.open.push_back(onward(Exit::Limit, excess, subject));
                }
                AmqpOverflow::Reject | AmqpOverflow::RejectDeadLetter => {
                    self.refuse(departure, excess, &subject)
                }
            }
        }
        if let excess @ 1.. = over(settings.max_key_messages) {
            self.refuse(departure, excess, &exceeding("max-length-per-key", excess));
        }
        if let Some(ms) = settings.message_ttl_ms {
            let subject = format!("after {} in {label}, they expire and", durations::exact(ms));
            self.open.push_back(onward(Exit::Limit, messages, subject));
        }
        if let Some(ms) = settings.expires_ms {
            let subject = format!("once {label} is unused for {}, they", durations::exact(ms));
            self.open
                .push_back(onward(Exit::Dropped, messages, subject));
        }
    }

    /// Handles dead letters that no target accepts.
    fn refuse(&mut self, departure: &Departure, messages: u64, subject: &str) {
        if departure.from.settings.dead_letters_at_least_once {
            let source = self.label(&departure.from.name);
            self.clauses.push(format!("{subject} wait in {source}"));
        } else {
            self.discard(messages, format!("{subject} are discarded"));
        }
    }

    fn discard(&mut self, messages: u64, clause: String) {
        self.discarded += messages;
        self.clauses.push(clause);
    }

    fn destination(&self, from: &PlannedQueue, route: &Route) -> String {
        let mut queues: Vec<_> = route
            .queues
            .iter()
            .take(NAMES_MAX)
            .map(|it| self.label(it))
            .collect();
        if let more @ 1.. = route.queues.len() - queues.len() {
            queues.push(format!("{more} more"));
        }
        let queues = queues.join(" and ");
        let exchange = match &from.settings.dead_letter_target {
            DeadLetterTarget::Exchange { name, .. } if !name.is_empty() => name,
            DeadLetterTarget::Exchange { .. }
            | DeadLetterTarget::None
            | DeadLetterTarget::Paired => return format!("to {queues}"),
        };
        let exchange = format!("the exchange {}", quote(exchange));
        match queues.is_empty() {
            true => format!("to {exchange}"),
            false => format!("through {exchange} to {queues}"),
        }
    }

    fn label(&self, queue: &str) -> String {
        match (self.forecast.is_visible)(queue) {
            true => format!("the queue {}", quote(queue)),
            false => "a queue that you may not see".to_owned(),
        }
    }
}

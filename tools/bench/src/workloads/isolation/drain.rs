//! Consumes a backlog, and checks that every confirmed message arrives once and in order.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::consumer::{Consumer, Delivery};
use super::scenario::{Header, Scenario};
use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;
use crate::meter::as_f64;
use crate::report::CaseResult;

/// The limit of subscriptions on a connection is 1,024.
const QUEUES_AT_ONCE: u32 = 500;
/// Messages are missing once nothing has arrived for this long, in addition to their delay.
const QUIET: Duration = Duration::from_secs(20);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Drained {
    pub(super) missing: u64,
    pub(super) duplicates: u64,
    /// Messages that arrived after a later one of their queue or ordering group.
    pub(super) out_of_order: u64,
    per_s: u64,
}

/// Drains the first `confirmed` messages of every queue. Later ones may or may not be stored.
pub(super) fn run(
    amqp: SocketAddr,
    scenario: &Scenario,
    confirmed: u64,
) -> Result<Drained, BenchError> {
    let quiet = QUIET + scenario.delay * 2 * u32::from(scenario.is_delayed());
    let mut ledger = Ledger::new(scenario, confirmed);
    let mut first_at = None;
    for from in (0..scenario.queues).step_by(QUEUES_AT_ONCE as usize) {
        let queues = from..scenario.queues.min(from + QUEUES_AT_ONCE);
        let left_after = confirmed * u64::from(scenario.queues - queues.end);
        let mut consumer = Consumer::new(Amqp::connect(amqp)?, queues, scenario.body_bytes)?;
        let mut read_at = Instant::now();
        while ledger.drained.missing > left_after && read_at.elapsed() < quiet {
            if consumer.receive(|delivery| ledger.on_delivery(delivery))? {
                read_at = Instant::now();
                consumer.acknowledge();
            }
            first_at = first_at.or_else(|| (ledger.received > 0).then_some(read_at));
        }
        // Sends the last acknowledgement.
        consumer.receive(|delivery| ledger.on_delivery(delivery))?;
    }
    let elapsed_ms = first_at.map_or(0, |at| at.elapsed().as_millis());
    let per_s = u128::from(ledger.received) * 1000 / elapsed_ms.max(1);
    ledger.drained.per_s = u64::try_from(per_s).unwrap_or(u64::MAX);
    Ok(ledger.drained)
}

impl Drained {
    pub(super) const fn is_correct(&self) -> bool {
        self.missing + self.duplicates + self.out_of_order == 0
    }

    pub(super) fn describe(&self, result: &mut CaseResult) {
        result.push("drained_per_s", as_f64(self.per_s));
        if !self.is_correct() {
            result.note(format!(
                "the drain found {} missing, {} duplicated and {} out of order",
                self.missing, self.duplicates, self.out_of_order
            ));
        }
    }
}

/// The messages that have arrived.
#[derive(Debug)]
struct Ledger {
    confirmed: u64,
    /// Independently ordered sequences in each queue; 0 if no order is expected.
    sequences: u64,
    /// By queue and number.
    has_arrived: Vec<bool>,
    /// The highest number so far, by queue and sequence.
    highest: Vec<u64>,
    received: u64,
    drained: Drained,
}

impl Ledger {
    fn new(scenario: &Scenario, confirmed: u64) -> Self {
        let sequences = match scenario.header {
            Header::None => 1,
            Header::EqualDelay | Header::RandomDelay => 0,
            Header::Groups(groups) => groups,
        };
        let queues = u64::from(scenario.queues);
        Self {
            confirmed,
            sequences,
            has_arrived: vec![false; index(queues * confirmed)],
            highest: vec![0; index(queues * sequences)],
            received: 0,
            drained: Drained {
                missing: queues * confirmed,
                ..Drained::default()
            },
        }
    }

    fn on_delivery(&mut self, Delivery { queue, number, .. }: Delivery) {
        let queue = u64::from(queue);
        self.received += 1;
        if number >= self.confirmed {
            return;
        }
        let arrived = self
            .has_arrived
            .get_mut(index(queue * self.confirmed + number));
        if arrived.is_none_or(|it| core::mem::replace(it, true)) {
            self.drained.duplicates += 1;
            return;
        }
        self.drained.missing -= 1;
        if let Some(sequence) = number.checked_rem(self.sequences)
            && let Some(highest) = self
                .highest
                .get_mut(index(queue * self.sequences + sequence))
        {
            self.drained.out_of_order += u64::from(number < *highest);
            *highest = number.max(*highest);
        }
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::scenario::BACKLOG;
    use super::*;

    #[test]
    fn lost_repeated_and_reordered_messages_are_counted() {
        let scenario = Scenario {
            header: Header::Groups(2),
            ..BACKLOG
        };
        let mut ledger = Ledger::new(&scenario, 6);
        for number in [1, 2, 0, 3, 3, 4, 6] {
            ledger.on_delivery(Delivery {
                number,
                ..Delivery::default()
            });
        }
        let it = ledger.drained;
        assert_eq!((it.missing, it.duplicates, it.out_of_order), (1, 1, 1));
    }
}

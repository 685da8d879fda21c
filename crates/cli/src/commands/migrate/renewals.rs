//! Keeps the queues that have `expires` on Tanda while they wait for their messages.

use std::{cell::RefCell, collections::BTreeMap, convert::Infallible, time::Duration};

use tanda_api::import::Imported;
use tokio::time::{Instant, sleep};

use super::api::{Api, QueueName, Queues};
use crate::connect::queue_path;

const TICK: Duration = Duration::from_millis(100);
const INTERVAL_MAX: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct Renewals(RefCell<BTreeMap<QueueName, Renewal>>);

struct Renewal {
    interval: Duration,
    due_at: Instant,
}

impl Renewals {
    /// Selects the expiring queues that the source has too.
    pub(super) fn update(&self, at_source: &Queues, on_tanda: &Queues) {
        let known = self.0.take();
        let renewals = at_source.keys().filter_map(|name| {
            let interval = (on_tanda.get(name)?.expires()? / 4).min(INTERVAL_MAX);
            let due_at = known.get(name).map_or_else(Instant::now, |it| it.due_at);
            Some((name.clone(), Renewal { interval, due_at }))
        });
        self.0.replace(renewals.collect());
    }

    /// Asks each queue for its room, which Tanda counts as a use.
    pub(super) async fn run(&self, tanda: &Api) -> Infallible {
        loop {
            for queue in self.take_due() {
                let path = queue_path(Some(&queue.vhost), &queue.name);
                let path = format!("{path}/import?body_bytes=0&total_bytes=0");
                // The queue's transfer reports a lasting problem, before it takes any message.
                drop(tanda.read::<Imported>(&path).await);
            }
            sleep(TICK).await;
        }
    }

    fn take_due(&self) -> Vec<QueueName> {
        let (now, mut due) = (Instant::now(), Vec::new());
        for (name, renewal) in self.0.borrow_mut().iter_mut() {
            if renewal.due_at <= now {
                renewal.due_at = now + renewal.interval;
                due.push(name.clone());
            }
        }
        due
    }
}

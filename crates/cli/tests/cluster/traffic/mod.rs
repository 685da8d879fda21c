//! Messages at a given rate through every node: over AMQP, Fila and FireMQ, through an exchange,
//! in transactions and as dead letters. The accounting is cheap enough for millions of messages.

mod client;
mod flows;
mod ledger;
mod protocols;
mod saas;

use std::{
    sync::{Arc, Mutex, atomic::Ordering::Relaxed},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use tanda_test_support::{PATIENCE, wait_for};

use self::{
    client::{Client, Controls, Role},
    flows::FLOWS,
    ledger::{Counts, Ledger},
};
use super::harness::Cluster;

pub(super) use self::{flows::queues, saas::QUEUES as SAAS_QUEUES};

pub(super) struct Traffic {
    controls: Arc<Controls>,
    /// One for each flow, with its name.
    ledgers: Vec<(&'static str, Arc<Mutex<Ledger>>)>,
    clients: Vec<(Arc<Client>, JoinHandle<()>)>,
}

impl Traffic {
    /// `rate` is the number of confirmed messages per second to aim for.
    pub(super) fn start(cluster: &Cluster, rate: usize) -> Self {
        flows::declare(cluster);
        let mut traffic = Self {
            controls: Arc::default(),
            ledgers: Vec::new(),
            clients: Vec::new(),
        };
        traffic.update_addresses(cluster);
        for flow in FLOWS {
            traffic.add_flow(cluster, flow.clients, rate * flow.percent / 100);
        }
        traffic
    }

    /// Adds `rate` jobs per second of many tenants, on many queues.
    pub(super) fn add_saas(&mut self, cluster: &Cluster, rate: usize) {
        saas::declare(cluster);
        let clients = [saas::publish, saas::work].map(|role| (role, "saas"));
        self.add_flow(cluster, &clients, rate);
    }

    fn add_flow(&mut self, cluster: &Cluster, clients: &[(Role, &'static str)], rate: usize) {
        let ledger = Arc::new(Mutex::new(Ledger::new(rate)));
        for node in cluster.running() {
            for &(role, queue) in clients {
                let client = Arc::new(Client {
                    node,
                    queue,
                    ledger: Arc::clone(&ledger),
                    controls: Arc::clone(&self.controls),
                    has_progressed: false.into(),
                    awaits_confirms: false.into(),
                    last_error: Mutex::default(),
                });
                let running = Arc::clone(&client);
                let thread = thread::Builder::new().name(format!("{queue}@{node}"));
                let thread = thread.spawn(move || running.run(role)).unwrap();
                self.clients.push((client, thread));
            }
        }
        self.ledgers.push((clients[0].1, ledger));
    }

    /// The first nack, or other error that a publisher got in place of a confirm.
    pub(super) fn first_failed_publish(&self) -> Option<&String> {
        self.controls.first_failed_publish.get()
    }

    /// A dead node has no address, because another program may get its port.
    pub(super) fn update_addresses(&self, cluster: &Cluster) {
        let listeners = |node| ["fila", "amqp", "firemq"].map(|protocol| (node, protocol));
        let all = cluster.running().flat_map(listeners);
        let all = all.map(|key| (key, cluster.node(key.0).address(key.1)));
        *self.controls.addresses.lock().unwrap() = all.collect();
    }

    /// Waits until every client of every running node has had a new confirm or delivery.
    pub(super) fn wait_for_progress(&self) {
        for (client, _) in &self.clients {
            client.has_progressed.store(false, Relaxed);
        }
        let deadline = Instant::now() + PATIENCE;
        for (client, thread) in &self.clients {
            while client.address("amqp").is_ok() && !client.has_progressed.load(Relaxed) {
                assert!(
                    !thread.is_finished() && Instant::now() < deadline,
                    "a client of {} at index {} makes no progress; its last error was {:?}\n{}",
                    client.queue,
                    client.node,
                    client.last_error.lock().unwrap(),
                    self.summary()
                );
                thread::sleep(Duration::from_millis(20));
            }
        }
    }

    /// The sums of all flows.
    pub(super) fn counts(&self) -> Counts {
        let all = self
            .ledgers
            .iter()
            .map(|(_, ledger)| ledger.lock().unwrap().counts);
        all.fold(Counts::default(), |sum, it| Counts {
            confirmed: sum.confirmed + it.confirmed,
            missing: sum.missing + it.missing,
            redelivered: sum.redelivered + it.redelivered,
        })
    }

    /// Stops the publishers, checks that every confirmed message arrives and leaves its queue, and
    /// returns a summary.
    pub(super) fn check(self, cluster: &Cluster) -> String {
        self.controls.has_stopped_publishing.store(true, Relaxed);
        for (client, _) in &self.clients {
            wait_for("the last confirms", || {
                (!client.awaits_confirms.load(Relaxed)).then_some(())
            });
        }
        let deadline = Instant::now() + PATIENCE;
        while self.counts().missing > 0 {
            assert!(
                Instant::now() < deadline,
                "confirmed messages are lost\n{}",
                self.summary()
            );
            thread::sleep(Duration::from_millis(20));
        }
        for queue in queues() {
            wait_for(&format!("the queue {queue} to be empty"), || {
                let details = cluster.retry(0, &format!("queue show {queue} --json"));
                let details: serde_json::Value = serde_json::from_str(&details).unwrap();
                let counts = &details["counts"];
                (counts["depth"] == 0 && counts["in_flight"] == 0).then_some(())
            });
        }
        self.summary()
    }

    fn summary(&self) -> String {
        let lines = self.ledgers.iter().map(|(name, ledger)| {
            let ledger = ledger.lock().unwrap();
            let counts = ledger.counts;
            let first = ledger
                .missing()
                .next()
                .map(|it| format!(" from number {it}"));
            format!(
                "{name:>9}: {} confirmed, {} redelivered, {} missing{}",
                counts.confirmed,
                counts.redelivered,
                counts.missing,
                first.unwrap_or_default()
            )
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Traffic {
    /// The consumers' threads end when their nodes do.
    fn drop(&mut self) {
        self.controls.has_stopped_publishing.store(true, Relaxed);
        self.controls.has_ended.store(true, Relaxed);
    }
}

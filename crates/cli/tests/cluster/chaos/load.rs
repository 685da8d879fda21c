//! Clients of every protocol on every node, which reconnect after any error.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tanda_test_support::wait_for;
use tokio::{runtime::Runtime, task::JoinSet, time::sleep};

use super::{amaquet, exchange, fila};
use crate::{cluster::harness::Cluster, kill9};

const PROTOCOLS: [&str; 4] = ["fila", "amqp", "firemq", "amaquet"];

/// More confirms per protocol than can have been on their way when a fault began.
const CONFIRMS: u64 = 10;

pub(crate) struct Load {
    shared: Arc<Shared>,
    producers: JoinSet<()>,
    consumers: JoinSet<()>,
    runtime: Option<Runtime>,
}

/// What the clients know.
#[derive(Default)]
pub(super) struct Shared {
    /// The time between a client's requests, which keeps the load from starving the nodes.
    pub(super) pause: Duration,
    /// By node and protocol.
    addresses: Mutex<BTreeMap<(usize, &'static str), String>>,
    confirms: Mutex<BTreeMap<&'static str, u64>>,
    is_stopping: AtomicBool,
    pub(super) fila: kill9::Shared,
    /// The messages of AMQP and FireMQ, which share a queue.
    pub(super) messages: Mutex<Items>,
    /// The items of an Amaquet list.
    pub(super) list: Mutex<Items>,
}

/// Numbered items on their way from producers to consumers.
#[derive(Default)]
pub(super) struct Items {
    sent: u64,
    pub(super) confirmed: BTreeSet<u64>,
    received: BTreeSet<u64>,
}

impl Load {
    pub(crate) fn start(cluster: &Cluster, pause: Duration) -> Self {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
        let shared = Arc::new(Shared {
            pause,
            ..Shared::default()
        });
        runtime.block_on(kill9::create_queues(&cluster.node(0).addr));
        runtime.block_on(exchange::declare(&cluster.node(0).address("firemq")));
        let (mut producers, mut consumers) = (JoinSet::new(), JoinSet::new());
        let (context, all) = (runtime.enter(), || Arc::clone(&shared));
        for node in cluster.indexes() {
            producers.spawn(fila::produce_plain(all(), node));
            producers.spawn(exchange::publish_by_firemq(all(), node));
            producers.spawn(amaquet::push(all(), node));
            consumers.spawn(exchange::consume_by_firemq(all(), node));
            let (publishing, consuming) = (all(), all());
            producers.spawn_blocking(move || exchange::publish_by_amqp(&publishing, node));
            consumers.spawn_blocking(move || exchange::consume_by_amqp(&consuming, node));
        }
        producers.spawn(fila::produce_with_keys(all()));
        for queue in kill9::QUEUES {
            producers.spawn(fila::consume(all(), queue));
        }
        drop(context);
        let load = Self {
            shared,
            producers,
            consumers,
            runtime: Some(runtime),
        };
        load.update_addresses(cluster);
        load
    }

    /// A dead node has no address, because another test may get its port.
    pub(crate) fn update_addresses(&self, cluster: &Cluster) {
        let all = cluster
            .running()
            .flat_map(|node| PROTOCOLS.map(|protocol| (node, protocol)));
        let all = all.map(|key| (key, cluster.node(key.0).address(key.1)));
        *self.shared.addresses.lock().unwrap() = all.collect();
    }

    /// Waits until every protocol has had new confirms.
    pub(crate) fn wait_for_confirms(&mut self) {
        self.shared.confirms.lock().unwrap().clear();
        for protocol in PROTOCOLS {
            wait_for(&format!("confirms over {protocol}"), || {
                let ended =
                    (self.producers.try_join_next()).or_else(|| self.consumers.try_join_next());
                assert!(ended.is_none(), "a client ended: {ended:?}");
                let confirms = self.shared.confirms.lock().unwrap();
                confirms
                    .get(protocol)
                    .filter(|it| **it >= CONFIRMS)
                    .copied()
            });
        }
    }

    /// Stops the producers, accounts for everything that was confirmed, and returns a summary.
    pub(crate) fn check(&mut self, cluster: &Cluster) -> String {
        let (shared, leader) = (&*self.shared, cluster.node(cluster.leader()));
        shared.is_stopping.store(true, Ordering::Relaxed);
        self.runtime.as_ref().unwrap().block_on(async {
            while let Some(ended) = self.producers.join_next().await {
                ended.unwrap();
            }
            kill9::drain(&leader.addr, &shared.fila).await;
            amaquet::check(shared, &leader.address("amaquet")).await;
        });
        let fila = shared.fila.lock().unwrap();
        fila.assert_all_confirmed_came();
        wait_for("every message that AMQP and FireMQ confirmed", || {
            shared
                .messages
                .lock()
                .unwrap()
                .lost()
                .is_empty()
                .then_some(())
        });
        let [messages, list] =
            [&shared.messages, &shared.list].map(|it| it.lock().unwrap().confirmed.len());
        format!("Fila: {fila}; AMQP and FireMQ: {messages} confirmed; Amaquet: {list} confirmed")
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        // The AMQP consumers' threads end when their nodes do.
        self.runtime.take().unwrap().shutdown_background();
    }
}

impl Shared {
    pub(super) fn is_running(&self) -> bool {
        !self.is_stopping.load(Ordering::Relaxed)
    }

    pub(super) fn address(&self, node: usize, protocol: &'static str) -> Option<String> {
        self.addresses
            .lock()
            .unwrap()
            .get(&(node, protocol))
            .cloned()
    }

    /// Pauses, and returns whether the load continues.
    pub(super) async fn pace(&self) -> bool {
        sleep(self.pause).await;
        self.is_running()
    }

    pub(super) fn on_confirm(&self, protocol: &'static str) {
        *self.confirms.lock().unwrap().entry(protocol).or_default() += 1;
    }
}

impl Items {
    pub(super) fn next(&mut self) -> u64 {
        self.sent += 1;
        self.sent
    }

    /// Returns whether the item is new.
    pub(super) fn on_received(&mut self, item: u64) -> bool {
        assert!(item <= self.sent, "{item} was sent by no client");
        self.received.insert(item)
    }

    pub(super) fn lost(&self) -> Vec<u64> {
        self.confirmed.difference(&self.received).copied().collect()
    }
}

//! The SIGKILL test for Amaquet: every acknowledged command survives a crash. `TANDA_KILL_ROUNDS`
//! sets the number of rounds (20).

mod items;
mod lock;
pub(crate) mod peer;
mod queue;
mod things;

use std::time::Duration;

use tokio::time::timeout;

use crate::cli::broker::Broker;
use items::Items;
use lock::Lock;
use peer::Peer;
use queue::Queue;
use things::TrackedKey;

const OWNERS: u64 = 3;
/// Longer than the test.
const LONG_MS: u64 = 86_400_000;

#[test]
fn acknowledged_commands_survive_a_crash() {
    let rounds = std::env::var("TANDA_KILL_ROUNDS").map_or(20, |rounds| rounds.parse().unwrap());
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let mut broker = Broker::start();
    let mut known = Known::default();
    for round in 0..rounds {
        runtime.block_on(async {
            let addr = broker.address("amaquet");
            known.check(&addr).await;
            // Each round is killed at a different time.
            let life = Duration::from_millis(40 + (round * 67) % 400);
            timeout(life, known.change(&addr)).await.unwrap_err();
            broker.kill_and_restart();
        });
    }
    runtime.block_on(async {
        let addr = broker.address("amaquet");
        known.check(&addr).await;
        known.items.drain(&addr).await;
        known.queue.drain(&addr).await;
    });
    let confirmed: u64 = known.things.iter().flatten().map(|it| it.confirmed).sum();
    assert!(
        confirmed > 0,
        "nothing was confirmed: the test tests nothing"
    );
    println!(
        "{rounds} rounds: {confirmed} changes of keys; {:?}",
        known.lock
    );
}

/// The state that the clients expect.
struct Known {
    things: Vec<Vec<TrackedKey>>,
    lock: Lock,
    items: Items,
    queue: Queue,
}

impl Default for Known {
    fn default() -> Self {
        Self {
            things: (0..OWNERS).map(TrackedKey::one_of_each).collect(),
            lock: Lock::default(),
            items: Items::default(),
            queue: Queue::default(),
        }
    }
}

impl Known {
    async fn check(&mut self, addr: &str) {
        let mut peer = Peer::connect(addr).await;
        for thing in self.things.iter_mut().flatten() {
            thing.check(&mut peer).await;
        }
        self.lock.check(&mut peer).await;
        self.items.on_restart();
        self.queue.make(&mut peer).await;
    }

    /// Runs all clients concurrently until the server dies.
    async fn change(&mut self, addr: &str) {
        let [a, b, c] = self.things.get_disjoint_mut([0, 1, 2]).unwrap();
        tokio::join!(
            change_things(addr, a),
            change_things(addr, b),
            change_things(addr, c),
            self.lock.change(addr),
            self.items.push(addr),
            self.items.pop(addr),
            self.items.pop(addr),
            self.queue.push(addr),
            self.queue.pop(addr),
            std::future::pending::<()>(),
        );
    }
}

async fn change_things(addr: &str, things: &mut [TrackedKey]) {
    let mut peer = Peer::connect(addr).await;
    loop {
        for thing in things.iter_mut() {
            if !thing.step(&mut peer).await {
                return;
            }
        }
    }
}

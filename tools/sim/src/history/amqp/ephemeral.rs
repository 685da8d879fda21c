//! Generates the ephemeral queues of a run.

use super::{BindingDraw, Dead, Presence, QueueDraw};
use crate::history::amqp::{Amqp, Known};
use crate::random::Random;

/// Maximum server-named queues per run.
const NAMES_MAX: u64 = 8;
const EXPIRES_MS_MAX: u64 = 15_000;

/// Adds ephemeral queues, some with a permanent dead-letter queue, and makes some dead-letter
/// queues ephemeral.
pub(super) fn draw(
    random: &mut Random,
    queues: &mut Vec<(String, QueueDraw)>,
    bindings: &mut Vec<BindingDraw>,
) {
    lose_dead(random, queues);
    for name in ["amqp-own", "amqp-last", "amqp-idle"] {
        if random.one_in(3) {
            continue;
        }
        let mut draw = QueueDraw {
            exclusive: name == "amqp-own",
            auto_delete: name == "amqp-last" || random.one_in(5),
            ttl_ms: random.one_in(6).then(|| random.between(50, 5_000)),
            max_priority: random.one_in(6).then_some(5),
            ..QueueDraw::default()
        };
        draw.durable = !draw.exclusive && random.one_in(2);
        let expires_ms = expiry(random);
        if name == "amqp-idle" || random.one_in(5) {
            draw.expires_ms = Some(expires_ms);
        }
        if random.one_in(3) {
            let target = format!("{name}.dead");
            let of_dead = QueueDraw::of_dead(name, draw.durable, Dead::Stay);
            draw.dead = Some(Dead::Stay);
            draw.dead_key = Some(target.clone());
            queues.push((target, of_dead));
        }
        for (exchange, key) in EPHEMERAL_ROUTES {
            if random.one_in(2) {
                bindings.push(way(exchange, key, name));
            }
        }
        queues.push((name.to_owned(), draw));
    }
}

/// Has the messages of most ephemeral queues expire soon, so that dead letters wait at a deletion.
pub(super) fn add_dead_letters(random: &mut Random, queues: &mut Vec<(String, QueueDraw)>) {
    let mut targets = Vec::new();
    for (name, draw) in queues.iter_mut() {
        if draw.is_ephemeral()
            && draw.dead.is_none()
            && !name.ends_with(".dead")
            && !random.one_in(3)
        {
            let target = format!("{name}.dead");
            (draw.dead, draw.dead_key) = (Some(Dead::Stay), Some(target.clone()));
            draw.ttl_ms = Some(random.between(1, 500));
            targets.push((target, QueueDraw::of_dead(name, draw.durable, Dead::Stay)));
        }
    }
    queues.extend(targets);
}

fn expiry(random: &mut Random) -> u64 {
    if random.one_in(3) {
        random.between(5_000, EXPIRES_MS_MAX)
    } else {
        random.between(100, 3_000)
    }
}

/// Makes some dead-letter queues ephemeral.
fn lose_dead(random: &mut Random, queues: &mut [(String, QueueDraw)]) {
    let ephemeral: Vec<String> = queues
        .iter()
        .filter(|(_, draw)| draw.dead == Some(Dead::Stay) && random.one_in(4))
        .map(|(name, _)| name.clone())
        .collect();
    for (name, draw) in queues {
        if ephemeral.contains(name) {
            draw.dead_may_go = true;
        }
        let origin = name.strip_suffix(".dead");
        if origin.is_some_and(|origin| ephemeral.iter().any(|it| it == origin)) {
            if random.one_in(2) {
                draw.auto_delete = true;
            } else {
                draw.expires_ms = Some(expiry(random));
            }
        }
    }
}

/// The exchanges and keys that ephemeral queues are bound with.
const EPHEMERAL_ROUTES: [(&str, &str); 4] = [
    ("ex.fanout", ""),
    ("ex.topic", "a.#"),
    ("ex.topic", "#"),
    ("ex.direct", "k0"),
];

fn way(exchange: &'static str, key: &'static str, queue: &str) -> BindingDraw {
    BindingDraw {
        exchange,
        key,
        queue: queue.to_owned(),
        to_exchange: false,
        asks: None,
        is_temporary: true,
    }
}

impl Amqp {
    /// Generates a server-named queue that is exclusive or expiring.
    pub(crate) fn draw_unnamed(&mut self, random: &mut Random) -> Option<QueueDraw> {
        if self.names_asked >= NAMES_MAX {
            return None;
        }
        self.names_asked += 1;
        let exclusive = !random.one_in(3);
        Some(QueueDraw {
            exclusive,
            auto_delete: random.one_in(3),
            expires_ms: (!exclusive).then(|| expiry(random)),
            ..QueueDraw::default()
        })
    }

    /// The longest `x-expires` of a queue that may exist, including those that no client knows.
    pub(crate) fn expires_ms_max(&self) -> u64 {
        let known = self.queues.values().filter_map(|it| it.draw.expires_ms);
        let unknown = (self.names_lost > 0).then_some(EXPIRES_MS_MAX);
        known.chain(unknown).max().unwrap_or(0)
    }

    /// Registers the bindings that clients may add to `queue`.
    pub(super) fn add_ephemeral_routes(&mut self, queue: &str) {
        for (exchange, key) in EPHEMERAL_ROUTES {
            let binding = way(exchange, key, queue);
            self.bindings.entry(binding).or_default();
        }
    }

    /// The names of the ephemeral queues, and whether each may be accessible to `conn`.
    pub(crate) fn ephemeral_queues(&self, conn: u64) -> Vec<(&String, bool)> {
        let ephemeral = self.queues.iter().filter(|(_, it)| it.draw.is_ephemeral());
        let ephemeral = ephemeral.map(|(name, it)| {
            let is_open = !it.draw.exclusive || it.life.owners.contains_key(&conn);
            (name, it.known.presence != Presence::No && is_open)
        });
        ephemeral.collect()
    }

    /// Whether the binding leads to an ephemeral queue. Only the clients of such queues add those
    /// bindings.
    pub(crate) fn targets_ephemeral(&self, binding: &BindingDraw) -> bool {
        let queue = self.queues.get(&binding.queue);
        !binding.to_exchange && queue.is_some_and(|it| it.draw.is_ephemeral())
    }

    /// What is known of the bindings to a queue.
    pub(crate) fn bindings_to(&self, queue: &str) -> Vec<(BindingDraw, Known)> {
        let bindings = self.bindings.iter();
        let of_queue = bindings.filter(|(it, _)| !it.to_exchange && it.queue == queue);
        of_queue.map(|(it, known)| (it.clone(), *known)).collect()
    }
}

//! Generates the queues and clients of a run from its seed.

use std::collections::BTreeMap;

use tanda_session::amaquet::Dialect;

use crate::clients::{
    Admin, AmaquetClient, AmqpClient, Behavior, Client, Consumer, ConsumerBehavior, Job, Producer,
    Role,
};
use crate::history::amaquet::Amaquet;
use crate::history::amqp::{Amqp, Protocol};
use crate::history::{QueueDraw, QueueFacts, ThrottleDraw};
use crate::random::Random;

/// Generates up to four permanent queues and sometimes a scratch queue.
pub(super) fn queues(seed: u64, has_groups: bool) -> BTreeMap<String, QueueFacts> {
    let mut random = Random::stream(seed, "queues");
    let count = random.between(1, 4);
    let mut queues = BTreeMap::new();
    for number in 0..count {
        let facts = QueueFacts::new(QueueDraw::draw(&mut random), false);
        queues.insert(format!("queue-{number}"), facts);
    }
    if random.one_in(2) {
        let facts = QueueFacts::new(QueueDraw::draw(&mut random), true);
        queues.insert("scratch".to_owned(), facts);
    }
    throttle(seed, &mut queues);
    if has_groups {
        throttle_all(seed, &mut queues);
    }
    queues
}

/// Adds throttles to some queues, sometimes a shared one.
fn throttle(seed: u64, queues: &mut BTreeMap<String, QueueFacts>) {
    let mut random = Random::stream(seed, "throttles");
    let by_header = Random::stream(seed, "throttle keys").one_in(2);
    let shared = random
        .one_in(3)
        .then(|| ThrottleDraw::draw(&mut random, "shared".to_owned()));
    for (name, facts) in queues {
        if random.one_in(4) {
            let own = ThrottleDraw::draw(&mut random, format!("of {name}"));
            facts.throttle = Some(ThrottleDraw {
                by_header,
                ..shared.clone().unwrap_or(own)
            });
        }
    }
}

/// In some runs, gives every queue one of two throttles whose windows outlast an election. Their
/// owners change as consumers come and go, and as queues move.
fn throttle_all(seed: u64, queues: &mut BTreeMap<String, QueueFacts>) {
    let mut random = Random::stream(seed, "long owners");
    if !random.one_in(8) {
        return;
    }
    let throttles = ["first", "second"].map(|name| ThrottleDraw {
        window_ms: random.between(3_000, 10_000),
        ..ThrottleDraw::draw(&mut random, name.to_owned())
    });
    for facts in queues.values_mut() {
        facts.throttle = random.pick(&throttles).cloned();
    }
}

/// Generates the clients. A run with AMQP or Amaquet clients may have no Fila client but the
/// administrator.
pub(super) fn clients(seed: u64, of_amqp: &Amqp, of_amaquet: &Amaquet) -> Vec<Client> {
    let mut random = Random::stream(seed, "clients");
    let mut clients = vec![Client::new(
        Role::Admin(Admin::default()),
        Random::stream(seed, "admin"),
    )];
    if of_amqp.exists() {
        clients.extend(amqp_clients(seed, of_amqp));
        if random.one_in(2) {
            return clients;
        }
    }
    if of_amaquet.exists {
        let mut random = Random::stream(seed, "amaquet");
        for number in 0..random.between(2, 5) {
            let dialect = match number {
                ..3 => Dialect::Tanda,
                _ => Dialect::Published,
            };
            let client = Role::Amaquet(Box::new(AmaquetClient::new(dialect)));
            let own = Random::stream(seed, &format!("amaquet {number}"));
            clients.push(Client::new(client, own));
        }
        if random.one_in(2) {
            return clients;
        }
    }
    for number in 0..random.between(1, 4) {
        let mut own = Random::stream(seed, &format!("producer {number}"));
        let producer = Producer::new(&mut own);
        clients.push(Client::new(Role::Producer(producer), own));
    }
    for number in 0..random.between(1, 5) {
        let mut own = Random::stream(seed, &format!("consumer {number}"));
        let consumer = Consumer::new(Behavior::draw(&mut own));
        clients.push(Client::new(Role::Consumer(consumer), own));
    }
    clients
}

/// Generates the AMQP producers, consumers, workers and declarer. In a mixed run each client picks
/// its protocol.
fn amqp_clients(seed: u64, amqp: &Amqp) -> Vec<Client> {
    let mut random = Random::stream(seed, "amqp clients");
    let mut protocols = Random::stream(seed, "doors");
    let mut clients = Vec::new();
    let mut add = |name: String, job: &dyn Fn(&mut Random) -> Job| {
        let mut own = Random::stream(seed, &name);
        let job = job(&mut own);
        let client = if amqp.is_mixed {
            let more = Random::stream(seed, &format!("more of {name}"));
            AmqpClient::by(job, protocol(&mut protocols, job), more)
        } else {
            AmqpClient::new(job)
        };
        clients.push(Client::new(Role::Amqp(Box::new(client)), own));
    };
    add("amqp declarer".to_owned(), &|_| Job::Declarer);
    for number in 0..random.between(1, 3) {
        add(format!("amqp producer {number}"), &|own| {
            let confirms = !own.one_in(5);
            Job::Producer(if confirms { own.length(20) } else { 0 })
        });
    }
    for number in 0..random.between(1, 4) {
        add(format!("amqp consumer {number}"), &|own| {
            Job::Consumer(ConsumerBehavior::draw(own))
        });
    }
    for number in 0..random.below(3) {
        add(format!("amqp worker {number}"), &|_| Job::Worker);
    }
    let ephemeral_users = Random::stream(seed, "guests").between(2, 4);
    for number in 0..if amqp.has_ephemeral {
        ephemeral_users
    } else {
        0
    } {
        add(format!("guest {number}"), &|own| {
            Job::EphemeralUser(ConsumerBehavior::draw(own))
        });
    }
    clients
}

/// Picks a client's protocol. FireMQ has no transactions.
fn protocol(random: &mut Random, job: Job) -> Protocol {
    match job {
        Job::Worker => Protocol::Amqp,
        Job::Producer(_)
        | Job::Consumer(_)
        | Job::Declarer
        | Job::EphemeralUser(_)
        | Job::Drainer => {
            if random.percent(60) {
                Protocol::Fire
            } else {
                Protocol::Amqp
            }
        }
    }
}

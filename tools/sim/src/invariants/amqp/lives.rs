//! Ephemeral queues live as long as declared. An exclusive queue lasts as long as its connection,
//! which alone may use it. An auto-delete queue lasts until it has had consumers and the last one
//! ends. An expiring queue lasts while it is used. Their messages and bindings are deleted with
//! them.
//!
//! Source: AMQP 0-9-1, `queue.declare`; RabbitMQ, "Queue and Message TTL"; `firemq.md`, topology.

use crate::failure::{Check, ensure};
use crate::history::amqp::{Amqp, AmqpQueue, Arrived, Asked, ConsumerTicks, Copy, Presence};

pub(crate) const NAME: &str = "AMQP queues live as long as declared";

pub(crate) const NOT_FOUND: u16 = 404;
pub(crate) const RESOURCE_LOCKED: u16 = 405;

/// The prefix and length of server-generated queue names.
const GIVEN: (&str, usize) = ("amq.gen-", 30);

/// Checks a server-generated name.
pub(crate) fn named(history: &Amqp, name: &str) -> Check {
    let (prefix, len) = GIVEN;
    let is_given = name.starts_with(prefix) && name.len() == len;
    ensure(is_given && !history.queues.contains_key(name), NAME, || {
        format!("a server-named queue got the name {name:?}")
    })
}

/// Checks a successful use of the queue.
pub(crate) fn used(name: &str, queue: &AmqpQueue, asked: Asked) -> Check {
    let life = &queue.life;
    let was_gone = life.gone.is_some_and(|gone| gone < asked.tick);
    ensure(!was_gone, NAME, || {
        format!("{name:?} was used at {asked:?} after its deletion: {queue:?}")
    })?;
    if !queue.draw.exclusive {
        return Ok(());
    }
    let Some(own) = life.owners.get(&asked.conn) else {
        // The owner's reply may arrive after another client has seen the queue expire.
        let owned_until = life.past_owners.get(&asked.conn);
        return ensure(owned_until.is_some_and(|it| asked.tick < *it), NAME, || {
            format!("{name:?} was used by another connection at {asked:?}: {queue:?}")
        });
    };
    let others = life.owners.iter().filter(|(conn, _)| **conn != asked.conn);
    let mut others = others.map(|(_, owner)| owner);
    let is_lost = others.any(|other| {
        let is_later = own.asked < other.asked && own.proven.is_some_and(|it| it < other.asked);
        let proven = other.proven.filter(|proven| other.asked < *proven);
        is_later && proven.is_some_and(|proven| proven < asked.tick)
    });
    ensure(!is_lost, NAME, || {
        format!("{name:?} was used at {asked:?}, although another connection owns it: {queue:?}")
    })
}

/// Checks a rejection because the queue is missing or locked.
pub(crate) fn refused(
    name: &str,
    code: u16,
    queue: &AmqpQueue,
    asked: Asked,
    has_consumer: bool,
) -> Check {
    let (draw, life) = (&queue.draw, &queue.life);
    let own = life.owners.get(&asked.conn);
    let may_leave = draw.auto_delete || draw.expires_ms.is_some() || life.removed > 0;
    let is_own = own.is_some_and(|own| own.proven.is_some()) && !may_leave;
    let is_right = match code {
        NOT_FOUND => {
            let was_sure = queue.known.presence == Presence::Yes && life.sure_since < asked.tick;
            // The cancellation of a deleted queue's consumer may follow this refusal.
            let mut own = life.takers.iter().filter(|it| it.0.0 == asked.conn);
            !was_sure && (!has_consumer || own.any(|it| may_be_deleted(queue, *it.1)))
        }
        RESOURCE_LOCKED => {
            let has_other = life.owners.keys().any(|it| *it != asked.conn);
            draw.exclusive && (has_other || life.freed > asked.tick)
        }
        _ => false,
    };
    ensure(is_right && !is_own, NAME, || {
        format!("{name:?} was refused with {code} at {asked:?}: {queue:?}")
    })
}

/// The broker may cancel a consumer only because its queue was deleted.
pub(crate) fn ended(name: &str, queue: &AmqpQueue, taker: ConsumerTicks) -> Check {
    ensure(may_be_deleted(queue, taker), NAME, || {
        format!("{name:?} is gone, although it had {taker:?}: {queue:?}")
    })
}

fn may_be_deleted(queue: &AmqpQueue, taker: ConsumerTicks) -> bool {
    queue.known.has_open(false) || queue.life.removed > taker.asked
}

/// A message deleted with its queue is not delivered to a later consumer.
pub(crate) fn on_delivery(message: &Arrived, copy: &Copy) -> Check {
    let went = copy.went.filter(|went| *went < message.asked);
    ensure(
        went.is_none() || message.queue.ends_with(".dead"),
        NAME,
        || {
            format!(
                "message {} came from {:?}, although it was deleted with that queue: {copy:?}",
                message.tag, message.queue
            )
        },
    )
}

/// Checks the queues that exist while no client is connected.
pub(crate) fn when_idle(history: &Amqp, found: &[String]) -> Check {
    for (name, queue) in &history.queues {
        let (draw, life) = (&queue.draw, &queue.life);
        // A consumer that started after the last declaration also ended after it.
        let mut takers = life.takers.values();
        let had_last = takers.any(|it| it.started > Some(life.made));
        let is_left = draw.auto_delete && had_last && !queue.known.has_open(true);
        let presence = if draw.exclusive || is_left {
            Presence::No
        } else {
            queue.known.presence
        };
        let is_found = found.contains(name);
        let is_right = match presence {
            Presence::Yes => is_found,
            Presence::No => !is_found,
            Presence::Maybe => true,
        };
        ensure(is_right, NAME, || {
            format!("{name:?}: {presence:?}, but found: {is_found}; {queue:?}")
        })?;
    }
    let mut unknown_queues = found.iter().filter(|it| !history.queues.contains_key(*it));
    // A server-named queue whose name never reached its client stays until it expires.
    let unknown_queue =
        unknown_queues.find(|it| history.names_lost == 0 || !it.starts_with(GIVEN.0));
    ensure(unknown_queue.is_none(), NAME, || {
        format!("{unknown_queue:?} was never declared")
    })
}

/// Checks the queues that remain after no client has been connected for longer than any expiry.
pub(crate) fn at_the_end(history: &Amqp, found: &[String]) -> Check {
    let mut ephemeral = found.iter().filter(|name| {
        let queue = history.queues.get(*name);
        queue.is_none_or(|it| {
            let had_consumers = it.draw.auto_delete && !it.life.takers.is_empty();
            it.draw.exclusive || had_consumers || it.draw.expires_ms.is_some()
        })
    });
    let outlived = ephemeral.next();
    ensure(outlived.is_none(), NAME, || {
        format!("{outlived:?} still exists, although it is unused")
    })
}

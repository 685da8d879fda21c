//! The operations that have a budget. Unless its name says "first", an operation is timed when its
//! connection has used the queue before.

use tanda_wire::amqp::{
    ShortStr, Table, TableWriter, Value, basic, channel, confirm, exchange, queue, tx,
};

use super::Operation;
use super::client::Client;
use super::cluster::{OTHER_NODE, QUEUE_LEADER};
use crate::failure::{Check, Violation};
use crate::invariants::recovers::stuck;

/// The exchange that routes a queue's name to that queue.
const EXCHANGE: &str = "jobs";
const DEFAULT_EXCHANGE: &str = "";
/// The classic and the quorum queue of [`QUEUE_LEADER`], and a queue of [`OTHER_NODE`].
pub(super) const CLASSIC: &str = "classic";
const QUORUM: &str = "quorum";
const REMOTE: &str = "remote";
/// The meta group spreads new queues evenly, so one of this many goes to each node.
const DECLARATIONS_MAX: usize = 16;

/// A duration in ms.
type Measured = Result<u64, Violation>;

/// All operations, in the order of the table of budgets.
pub const OPERATIONS: &[Operation] = &[
    operation("Connect and open a channel", |it| {
        it.time(Client::connect_again)
    }),
    operation("Confirm", |it| later_confirm(it, DEFAULT_EXCHANGE)),
    operation("Confirm through an exchange", |it| {
        later_confirm(it, EXCHANGE)
    }),
    operation("First confirm", |it| first_confirm(it, DEFAULT_EXCHANGE)),
    operation("First confirm through an exchange", |it| {
        first_confirm(it, EXCHANGE)
    }),
    operation("First consume", |it| it.time(|it| consume(it, CLASSIC))),
    operation("Ack to next delivery, classic queue", |it| {
        next_delivery(it, CLASSIC)
    }),
    operation("Ack to next delivery, quorum queue", |it| {
        next_delivery(it, QUORUM)
    }),
    operation("Get", later_get),
    operation("Transaction", |it| transaction(it, &[DEFAULT_EXCHANGE])),
    operation("Transaction through an exchange", |it| {
        transaction(it, &[EXCHANGE])
    }),
    operation("Transaction with both kinds of publish", |it| {
        transaction(it, &[DEFAULT_EXCHANGE, EXCHANGE])
    }),
    operation("First transaction through an exchange", first_transaction),
    operation("Transaction that acks and publishes", |it| {
        ack_and_publish(it, QUORUM)
    }),
    operation("Transaction that acks and publishes across groups", |it| {
        ack_and_publish(it, REMOTE)
    }),
    operation("Redeclare an exchange", |it| it.time(declare_exchange)),
    operation("Redeclare a queue", redeclare_queue),
    operation("Bind", new_binding),
    operation("Declare an exclusive queue", exclusive_queue),
    operation("Declare a durable queue", |it| Ok(durable_queue(it)?.1)),
    operation("Delete a queue", delete_used_queue),
    operation("Delete a queue, as the first request", first_deletion),
    operation(
        "Refuse to delete a queue that is not empty",
        refused_deletion,
    ),
];

const fn operation(name: &'static str, run: fn(&mut Client<'_>) -> Measured) -> Operation {
    Operation { name, run }
}

pub(super) fn create_queues(client: &mut Client<'_>) -> Check {
    declare_exchange(client)?;
    for (name, kind, node) in [
        (CLASSIC, CLASSIC, QUEUE_LEADER),
        (QUORUM, QUORUM, QUEUE_LEADER),
        (REMOTE, CLASSIC, OTHER_NODE),
    ] {
        // A move would give the queue a history, which can cost a connection another lookup.
        until_placed(client, node, |client| {
            delete(client, name)?;
            let filler = new_name(client);
            declare(client, &filler, CLASSIC)?;
            declare(client, name, kind)?;
            Ok((name.to_owned(), 0))
        })?;
        bind(client, name, name)?;
    }
    Ok(())
}

fn first_confirm(client: &mut Client<'_>, exchange: &str) -> Measured {
    select_confirms(client)?;
    client.time(|it| confirm(it, exchange, CLASSIC))
}

fn later_confirm(client: &mut Client<'_>, exchange: &str) -> Measured {
    fill(client, CLASSIC, 1)?;
    client.time(|it| confirm(it, exchange, CLASSIC))
}

fn next_delivery(client: &mut Client<'_>, queue: &str) -> Measured {
    fill(client, queue, 2)?;
    consume(client, queue)?;
    client.receive::<basic::Deliver<'_>>()?;
    client.time(|it| {
        it.ack(1);
        it.receive::<basic::Deliver<'_>>()
    })
}

fn later_get(client: &mut Client<'_>) -> Measured {
    fill(client, CLASSIC, 1)?;
    client.time(|it| get(it, CLASSIC))
}

/// Publishes one message to each of the exchanges.
fn transaction(client: &mut Client<'_>, exchanges: &[&str]) -> Measured {
    client.call::<tx::SelectOk>(&tx::Select {})?;
    let run = |client: &mut Client<'_>| {
        exchanges.iter().for_each(|it| client.publish(it, CLASSIC));
        commit(client)
    };
    run(client)?;
    client.time(run)
}

fn first_transaction(client: &mut Client<'_>) -> Measured {
    client.call::<tx::SelectOk>(&tx::Select {})?;
    client.time(|it| {
        it.publish(EXCHANGE, CLASSIC);
        commit(it)
    })
}

fn ack_and_publish(client: &mut Client<'_>, target: &str) -> Measured {
    client.call::<tx::SelectOk>(&tx::Select {})?;
    client.publish(EXCHANGE, CLASSIC);
    client.publish(EXCHANGE, target);
    commit(client)?;
    get(client, CLASSIC)?;
    client.time(|it| {
        it.ack(1);
        it.publish(EXCHANGE, target);
        commit(it)
    })
}

fn redeclare_queue(client: &mut Client<'_>) -> Measured {
    declare(client, CLASSIC, CLASSIC)?;
    client.time(|it| declare(it, CLASSIC, CLASSIC))
}

fn new_binding(client: &mut Client<'_>) -> Measured {
    let key = new_name(client);
    client.time(|it| bind(it, CLASSIC, &key))
}

fn exclusive_queue(client: &mut Client<'_>) -> Measured {
    client.time(|it| {
        it.call::<queue::DeclareOk<'_>>(&queue::Declare {
            exclusive: true,
            ..queue::Declare::default()
        })
    })
}

/// Returns the name of a new queue of [`QUEUE_LEADER`], and the duration of its declaration.
fn durable_queue(client: &mut Client<'_>) -> Result<(String, u64), Violation> {
    until_placed(client, QUEUE_LEADER, |client| {
        let name = new_name(client);
        let duration_ms = client.time(|it| declare(it, &name, CLASSIC))?;
        Ok((name, duration_ms))
    })
}

fn delete_used_queue(client: &mut Client<'_>) -> Measured {
    let name = bound_queue(client)?;
    fill(client, &name, 1)?;
    client.time(|it| delete(it, &name))
}

fn first_deletion(client: &mut Client<'_>) -> Measured {
    let mut creator = Client::connect(client.cluster, QUEUE_LEADER)?;
    let name = bound_queue(&mut creator)?;
    creator.disconnect();
    client.time(|it| delete(it, &name))
}

fn bound_queue(client: &mut Client<'_>) -> Result<String, Violation> {
    let (name, _) = durable_queue(client)?;
    bind(client, &name, &name)?;
    Ok(name)
}

fn refused_deletion(client: &mut Client<'_>) -> Measured {
    fill(client, CLASSIC, 1)?;
    client.time(|it| {
        it.call::<channel::Close<'_>>(&queue::Delete {
            queue: ShortStr::clip(CLASSIC),
            if_empty: true,
            ..queue::Delete::default()
        })
    })
}

/// Repeats `create` until `node` leads the queue whose name it returns.
fn until_placed(
    client: &mut Client<'_>,
    node: usize,
    create: impl Fn(&mut Client<'_>) -> Result<(String, u64), Violation>,
) -> Result<(String, u64), Violation> {
    for _ in 0..DECLARATIONS_MAX {
        let created = create(client)?;
        if client.cluster.leader_of(&created.0)? == node {
            return Ok(created);
        }
    }
    Err(stuck(&format!("node {node} gets no new queue")))
}

fn new_name(client: &mut Client<'_>) -> String {
    format!("name-{}", client.cluster.next_conn().0)
}

fn declare_exchange(client: &mut Client<'_>) -> Check {
    client.call::<exchange::DeclareOk>(&exchange::Declare {
        exchange: ShortStr::clip(EXCHANGE),
        exchange_type: ShortStr::clip("direct"),
        durable: true,
        ..exchange::Declare::default()
    })
}

fn declare(client: &mut Client<'_>, name: &str, kind: &str) -> Check {
    let mut arguments = Vec::new();
    TableWriter::new(&mut arguments).value(ShortStr::clip("x-queue-type"), &Value::text(kind));
    client.call::<queue::DeclareOk<'_>>(&queue::Declare {
        queue: ShortStr::clip(name),
        durable: true,
        arguments: Table::new(&arguments).unwrap_or_default(),
        ..queue::Declare::default()
    })
}

fn bind(client: &mut Client<'_>, queue: &str, key: &str) -> Check {
    client.call::<queue::BindOk>(&queue::Bind {
        queue: ShortStr::clip(queue),
        exchange: ShortStr::clip(EXCHANGE),
        routing_key: ShortStr::clip(key),
        ..queue::Bind::default()
    })
}

fn delete(client: &mut Client<'_>, name: &str) -> Check {
    client.call::<queue::DeleteOk>(&queue::Delete {
        queue: ShortStr::clip(name),
        ..queue::Delete::default()
    })
}

pub(super) fn select_confirms(client: &mut Client<'_>) -> Check {
    client.call::<confirm::SelectOk>(&confirm::Select { no_wait: false })
}

fn fill(client: &mut Client<'_>, queue: &str, messages: usize) -> Check {
    select_confirms(client)?;
    (0..messages).try_for_each(|_| confirm(client, DEFAULT_EXCHANGE, queue))
}

fn confirm(client: &mut Client<'_>, exchange: &str, key: &str) -> Check {
    client.publish(exchange, key);
    client.receive::<basic::Ack>()
}

fn commit(client: &mut Client<'_>) -> Check {
    client.call::<tx::CommitOk>(&tx::Commit {})
}

fn get(client: &mut Client<'_>, queue: &str) -> Check {
    client.call::<basic::GetOk<'_>>(&basic::Get {
        queue: ShortStr::clip(queue),
        no_ack: false,
    })
}

/// Subscribes with a prefetch limit of 1.
fn consume(client: &mut Client<'_>, queue: &str) -> Check {
    client.call::<basic::QosOk>(&basic::Qos {
        prefetch_count: 1,
        ..basic::Qos::default()
    })?;
    client.call::<basic::ConsumeOk<'_>>(&basic::Consume {
        queue: ShortStr::clip(queue),
        ..basic::Consume::default()
    })
}

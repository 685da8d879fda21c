//! The jobs of the `saas` benchmark, with its 10,000 tenants spread over 2,000 queues.

use std::{ops::Range, sync::LazyLock, thread};

use tanda_test_support::{
    amqp::{AmqpPeer, short},
    jobs::{self, JOB_BODY_BYTES, Job},
};
use tanda_wire::amqp::{PropertyValues, Table, TableWriter, Value, basic, queue};

use super::{
    client::{Client, Ended},
    ledger::{BODY_BYTES, body},
    protocols::{amqp_with_prefetch, publish_batches},
};
use crate::cluster::harness::Cluster;

pub(crate) const QUEUES: usize = 2000;
/// The nodes that have clients.
const NODES: usize = 3;
const PREFETCH: u16 = 10;
const DELAY_MS_MAX: u64 = 3000;
const DECLARING_CONNECTIONS: usize = 8;

/// The publishers repeat these jobs, in which every tenant appears.
static JOBS: LazyLock<Vec<Job>> = LazyLock::new(|| jobs::saas(100_000, DELAY_MS_MAX));

pub(super) fn declare(cluster: &Cluster) {
    let address = &cluster.node(0).address("amqp");
    let declare_from = |first| {
        let mut peer = AmqpPeer::open(address, "guest", "guest").unwrap();
        for index in (first..QUEUES).step_by(DECLARING_CONNECTIONS) {
            let name = queue_name(index);
            let declare = queue::Declare {
                queue: short(&name),
                durable: true,
                ..queue::Declare::default()
            };
            peer.ask(1, declare, "DeclareOk");
        }
    };
    thread::scope(|scope| {
        for first in 0..DECLARING_CONNECTIONS {
            scope.spawn(move || declare_from(first));
        }
    });
}

pub(super) fn publish(client: &Client) -> Ended {
    publish_batches(client, |peer, numbers: Range<usize>| {
        numbers.for_each(|number| publish_job(peer, number));
    })
}

/// Each node's worker consumes from a third of the queues, and settles each job separately.
pub(super) fn work(client: &Client) -> Ended {
    let mut peer = amqp_with_prefetch(client, PREFETCH)?;
    for index in (client.node..QUEUES).step_by(NODES) {
        let name = queue_name(index);
        let consume = basic::Consume {
            queue: short(&name),
            no_wait: true,
            ..basic::Consume::default()
        };
        peer.say(1, consume);
    }
    loop {
        let delivery = peer.delivery()?;
        assert_eq!(delivery.body.len(), JOB_BODY_BYTES);
        let number = delivery.body.trim_end().parse()?;
        if job(number).fails_once && !delivery.is_redelivered {
            let reject = basic::Reject {
                delivery_tag: delivery.tag,
                requeue: true,
            };
            peer.say(1, reject);
        } else {
            client.on_received(&delivery.body.as_bytes()[..BODY_BYTES]);
            peer.ack(&delivery);
        }
    }
}

fn publish_job(peer: &mut AmqpPeer, number: usize) {
    let (job, mut headers) = (job(number), Vec::new());
    let mut table = TableWriter::new(&mut headers);
    table.value(short(job.key_header), &Value::text(&job.key.to_string()));
    let idempotency_key = number.to_string();
    table.value(short("x-idempotency-key"), &Value::text(&idempotency_key));
    if job.delay_ms > 0 {
        table.value(short("x-delay"), &Value::text(&job.delay_ms.to_string()));
    }
    let properties = PropertyValues {
        delivery_mode: Some(2),
        headers: Some(Table::new(&headers).unwrap()),
        ..PropertyValues::default()
    };
    let mut body = body(number);
    body.resize(JOB_BODY_BYTES, b' ');
    let queue = queue_name(usize::try_from(job.key).unwrap() % QUEUES);
    peer.publish_with("", &queue, properties, &body);
}

fn job(number: usize) -> Job {
    JOBS[number % JOBS.len()]
}

fn queue_name(index: usize) -> String {
    format!("saas-{index}")
}

//! The paths that messages take, and the queues and exchanges that they need.

use super::{
    client::Role,
    protocols::{
        commit_by_amqp, consume_by_amqp, consume_by_fila, consume_by_firemq, publish_by_amqp,
        publish_by_fila, publish_by_firemq, reject_by_amqp, route_by_amqp,
    },
};
use crate::cluster::harness::Cluster;

pub(super) struct Flow {
    /// The flow's share of all messages.
    pub(super) percent: usize,
    /// The clients on each node, with their queues. The first queue names the flow.
    pub(super) clients: &'static [(Role, &'static str)],
}

pub(super) const FLOWS: [Flow; 7] = [
    flow(40, &[(publish_by_fila, "fila"), (consume_by_fila, "fila")]),
    flow(35, &[(publish_by_amqp, "amqp"), (consume_by_amqp, "amqp")]),
    flow(
        15,
        &[(publish_by_firemq, "firemq"), (consume_by_firemq, "firemq")],
    ),
    flow(
        5,
        &[(route_by_amqp, "routed"), (consume_by_firemq, "routed")],
    ),
    flow(
        2,
        &[
            (commit_by_amqp, "committed"),
            (consume_by_fila, "committed"),
        ],
    ),
    flow(
        1,
        &[
            (publish_by_amqp, "rejected"),
            (reject_by_amqp, "rejected"),
            (consume_by_amqp, "rejected-dead"),
        ],
    ),
    // These messages stay in their queue during a fault.
    flow(
        2,
        &[
            (publish_by_amqp, "expired"),
            (consume_by_amqp, "expired-dead"),
        ],
    ),
];

const fn flow(percent: usize, clients: &'static [(Role, &'static str)]) -> Flow {
    Flow { percent, clients }
}

pub(crate) fn queues() -> Vec<&'static str> {
    let clients = FLOWS.iter().flat_map(|it| it.clients);
    let mut queues: Vec<_> = clients.map(|it| it.1).collect();
    queues.dedup();
    queues
}

pub(super) fn declare(cluster: &Cluster) {
    let retries = "--visibility-timeout 20s --max-attempts 1000000 --backoff none";
    let dead_letters = "--type quorum --arg x-dead-letter-exchange=amq.direct \
        --arg x-dead-letter-strategy=at-least-once --arg x-overflow=reject-publish";
    for line in [
        &format!("queue create fila {retries}"),
        "queue declare amqp",
        "queue declare firemq",
        "queue declare routed",
        &format!("queue create committed {retries}"),
        &format!("queue declare rejected {dead_letters}"),
        "queue declare rejected-dead",
        &format!("queue declare expired {dead_letters} --arg x-message-ttl=5000"),
        "queue declare expired-dead",
        "exchange bind amq.topic routed --routing-key routed.#",
        "exchange bind amq.direct rejected-dead --routing-key rejected",
        "exchange bind amq.direct expired-dead --routing-key expired",
    ] {
        cluster.retry(0, line);
    }
}

//! The table of workloads.

use super::client::{Headers, Topology};
use super::load::Publisher;
use super::method::Method;
use super::trial::{PREFETCH, Scenario};
use super::worker_time::WorkerTime;
use super::workload::{Section, Workload};
use crate::keyed::Op;

const fn worker_time(topology: Topology, policy: Option<&'static str>) -> Method {
    Method::Queues(topology, Scenario::WorkerTime(WorkerTime { policy }))
}

const fn queue(scenario: Scenario) -> Method {
    Method::Queues(Topology::Queue, scenario)
}

const fn confirm(connections: usize, publisher: Publisher) -> Scenario {
    Scenario::Confirm {
        connections,
        publisher,
    }
}

const fn keys(op: Op, in_flight: usize) -> Method {
    Method::Keys { op, in_flight }
}

const PIPELINED: Workload = Workload::new(
    "pipelined",
    &["Confirms, 1 publisher, 1,000 in flight"],
    queue(confirm(1, Publisher::PIPELINED)),
);
const CONCURRENT: Workload = Workload::new(
    "concurrent",
    &["Confirms, 64 publishers, 1 in flight each"],
    queue(confirm(64, Publisher::SEQUENTIAL)),
);
const SEQUENTIAL: Workload = Workload::new(
    "sequential",
    &["Confirms, 1 publisher, 1 in flight"],
    queue(confirm(1, Publisher::SEQUENTIAL)),
);
const PREFETCH_ONE: Workload = Workload::new(
    "prefetch-one",
    &["Drain, prefetch of 1"],
    queue(Scenario::Drain { prefetch: 1 }),
);
const STREAM: Workload = Workload::new(
    "stream",
    &["Publish and consume"],
    queue(Scenario::Stream(Headers::None)),
);

pub(super) const SECTIONS: &[Section] = &[
    Section {
        name: "saas",
        workloads: &[
            Workload::new(
                "warm",
                &[
                    "Jobs published per second",
                    "Warm: jobs completed per second",
                    "Warm: CPU per delivery, µs",
                    "Warm: bytes from disk per delivery",
                    "Memory with the backlog stored, MiB",
                    "Warm: peak memory, MiB",
                ],
                Method::Queues(Topology::Jobs, Scenario::Saas { is_cold: false }),
            ),
            Workload::new(
                "cold",
                &[
                    "Cold: jobs completed per second",
                    "Cold: restart to the first delivery, s",
                    "Cold: CPU per delivery, µs",
                    "Cold: bytes from disk per delivery",
                    "Cold: peak memory, MiB",
                ],
                Method::Queues(Topology::Jobs, Scenario::Saas { is_cold: true }),
            ),
        ],
    },
    Section {
        name: "workers",
        workloads: &[
            Workload::new("one", &["1 worker"], queue(Scenario::Workers(1))),
            Workload::new("sixteen", &["16 workers"], queue(Scenario::Workers(16))),
        ],
    },
    Section {
        name: "throughput",
        workloads: &[
            PIPELINED,
            CONCURRENT,
            SEQUENTIAL,
            Workload::new(
                "drain",
                &["Drain, one ack per message"],
                queue(Scenario::Drain { prefetch: PREFETCH }),
            ),
            Workload::new(
                "prefetch-ten",
                &["Drain, prefetch of 10"],
                queue(Scenario::Drain { prefetch: 10 }),
            ),
            PREFETCH_ONE,
            Workload::new(
                "prefetch-one-transient",
                &["The same with transient messages"],
                Method::Queues(Topology::Transient, Scenario::Drain { prefetch: 1 }),
            ),
            STREAM,
            Workload::new(
                "headers",
                &["The same with unique IDs and headers"],
                queue(Scenario::Stream(Headers::Unique)),
            ),
            Workload::new(
                "tls",
                &["The same over TLS, without headers"],
                STREAM.method,
            )
            .with_tls(),
            Workload::new(
                "topic",
                &["Confirms, topic routing to 100 queues"],
                Method::Queues(Topology::Topic(100), confirm(1, Publisher::PIPELINED)),
            ),
            Workload::new(
                "fanout",
                &["Deliveries, fanout to 10 queues"],
                Method::Queues(Topology::Fanout(10), Scenario::Stream(Headers::None)),
            ),
            Workload::new(
                "request",
                &["Request and reply, 1 in flight"],
                queue(Scenario::RequestReply),
            ),
            Workload::new(
                "exclusive",
                &["Exclusive queues declared and bound"],
                Method::ExclusiveQueues,
            ),
        ],
    },
    Section {
        name: "latency",
        workloads: &[
            Workload::new(
                "paced",
                &["1,000 messages/s, p50, ms", "1,000 messages/s, p99, ms"],
                queue(Scenario::Latency),
            ),
            Workload::new(
                "deletion",
                &["The same after a backlog was deleted, p99, ms"],
                Method::Queues(Topology::Topic(2), Scenario::Deletion),
            ),
            Workload::new(
                "tenants",
                &[
                    "Small tenant beside a large one, p50, ms",
                    "Small tenant beside a large one, p99, ms",
                ],
                queue(Scenario::Tenants),
            ),
        ],
    },
    Section {
        name: "worker-time",
        workloads: &[
            Workload::new(
                "shared",
                &[
                    "One queue: slow tenant's share, %",
                    "One queue: fast jobs/s",
                ],
                worker_time(Topology::Queue, None),
            ),
            Workload::new(
                "limit",
                &[
                    "One queue, limit of 4 per key: slow tenant's share, %",
                    "One queue, limit of 4 per key: fast jobs/s",
                ],
                worker_time(Topology::Queue, Some(r#"{"max-in-flight-per-key": 4}"#)),
            ),
            Workload::new(
                "time",
                &[
                    "One queue, time fairness: slow tenant's share, %",
                    "One queue, time fairness: fast jobs/s",
                ],
                worker_time(Topology::Queue, Some(r#"{"fairness": "time"}"#)),
            ),
            Workload::new(
                "separate",
                &[
                    "A queue per tenant: slow tenant's share, %",
                    "A queue per tenant: fast jobs/s",
                ],
                worker_time(Topology::Topic(2), None),
            ),
        ],
    },
    Section {
        name: "backlog",
        workloads: &[Workload::new(
            "million",
            &["Resident memory, MiB", "Restart after SIGKILL, s"],
            queue(Scenario::Backlog),
        )],
    },
    Section {
        name: "cluster",
        workloads: &[
            PIPELINED.clustered(),
            CONCURRENT.clustered(),
            STREAM.clustered(),
            Workload::new(
                "exchange-1",
                &[
                    "A publisher per node, 1 in flight: to the queue",
                    "A publisher per node, 1 in flight: through an exchange",
                    "A publisher per node, 1 in flight: exchange / queue, %",
                ],
                Method::Queues(Topology::Topic(1), Scenario::Exchange { in_flight: 1 }),
            )
            .clustered(),
            Workload::new(
                "exchange-500",
                &[
                    "A publisher per node, 500 in flight: to the queue",
                    "A publisher per node, 500 in flight: through an exchange",
                    "A publisher per node, 500 in flight: exchange / queue, %",
                ],
                Method::Queues(Topology::Topic(1), Scenario::Exchange { in_flight: 500 }),
            )
            .clustered(),
            Workload::new(
                "failover",
                &["Leader's SIGKILL to the next confirm, s"],
                queue(Scenario::Failover),
            )
            .clustered(),
        ],
    },
    Section {
        name: "cloud",
        workloads: &[
            SEQUENTIAL.in_cloud(),
            CONCURRENT.in_cloud(),
            PIPELINED.in_cloud(),
            PREFETCH_ONE.in_cloud(),
            STREAM.in_cloud(),
        ],
    },
    Section {
        name: "keys",
        workloads: &[
            Workload::new("set", &["Set, 1 in flight"], keys(Op::Set, 1)),
            Workload::new("set-16", &["Set, 16 in flight"], keys(Op::Set, 16)),
            Workload::new("get", &["Get, 1 in flight"], keys(Op::Get, 1)),
            Workload::new("get-16", &["Get, 16 in flight"], keys(Op::Get, 16)),
            Workload::new("publish", &["Publish, 1 in flight"], keys(Op::Publish, 1)),
            Workload::new(
                "publish-16",
                &["Publish, 16 in flight"],
                keys(Op::Publish, 16),
            ),
        ],
    },
    Section {
        name: "large",
        workloads: &[Workload::new(
            "confirms",
            &[
                "Confirms of 64 KiB messages, MiB/s",
                "The disk's synced writes, MiB/s",
                "Confirms / disk, %",
            ],
            queue(Scenario::Large),
        )],
    },
    Section {
        name: "sustained",
        workloads: &[Workload::new(
            "minute",
            &[
                "Deliveries per second, mean",
                "Deliveries in the slowest second",
            ],
            queue(Scenario::Sustained),
        )],
    },
    Section {
        name: "perf-test",
        workloads: &[
            Workload::new(
                PIPELINED.name,
                PIPELINED.rows,
                Method::PerfTest("-x 1 -y 0 -c 1000"),
            ),
            Workload::new(
                CONCURRENT.name,
                CONCURRENT.rows,
                Method::PerfTest("-x 64 -y 0 -c 1"),
            ),
            Workload::new(
                STREAM.name,
                STREAM.rows,
                Method::PerfTest("-x 1 -y 1 -c 1000 -q 1000"),
            ),
        ],
    },
];

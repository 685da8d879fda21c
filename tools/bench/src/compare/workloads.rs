//! The table of workloads.

use super::client::{Headers, Topology};
use super::jobs::saas::Variant;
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
const STREAM: Workload = Workload::new(
    "stream",
    &["Publish and consume"],
    queue(Scenario::Stream(Headers::None)),
);

/// The tables of the page.
pub(super) const SECTIONS: &[Section] = &[
    Section {
        name: "saas",
        workloads: &[Workload::new(
            "cold",
            &[
                "Jobs published per second",
                "Jobs completed per second",
                "Memory with the backlog stored, MiB",
                "From the restart to the first delivery, s",
                "CPU time per delivery, µs",
                "Peak memory after the restart, MiB",
            ],
            Method::Queues(Topology::Jobs, Scenario::Saas(Variant::Cold)),
        )],
    },
    Section {
        name: "throughput",
        workloads: &[PIPELINED, CONCURRENT, SEQUENTIAL, STREAM],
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
                &["Default: slow tenant's share, %", "Default: fast jobs/s"],
                worker_time(Topology::Queue, None),
            ),
            Workload::new(
                "time",
                &[
                    "Time fairness: slow tenant's share, %",
                    "Time fairness: fast jobs/s",
                ],
                worker_time(Topology::Queue, Some(r#"{"fairness": "time"}"#)),
            ),
        ],
    },
    Section {
        name: "cluster",
        workloads: &[
            STREAM.clustered(),
            Workload::new(
                "failover",
                &["Leader's SIGKILL to the next confirm, s"],
                queue(Scenario::Failover),
            )
            .clustered(),
        ],
    },
    Section {
        name: "production",
        workloads: &[Workload::new(
            "saas",
            &[
                "Jobs published per second",
                "Jobs completed per second",
                "The leader's CPU time per delivery, µs",
                "All nodes' CPU time per delivery, µs",
                "The leader's peak memory, MiB",
            ],
            Method::Queues(Topology::Jobs, Scenario::Saas(Variant::Production)),
        )
        .clustered_with_tls()],
    },
    Section {
        name: "cloud",
        workloads: &[SEQUENTIAL.in_cloud(), PIPELINED.in_cloud()],
    },
    Section {
        name: "keys",
        workloads: &[
            Workload::new("set", &["Set"], keys(Op::Set, 1)),
            Workload::new("get", &["Get"], keys(Op::Get, 1)),
        ],
    },
    Section {
        name: "perf-test",
        workloads: &[Workload::new(
            STREAM.name,
            STREAM.rows,
            Method::PerfTest("-x 1 -y 1 -c 1000 -q 1000"),
        )],
    },
];

/// These run only if `--only` selects them.
pub(super) const UNPUBLISHED: Section = Section {
    name: "more",
    workloads: &[
        Workload::new(
            "workers",
            &["16 workers, prefetch of 1"],
            queue(Scenario::Workers(16)),
        ),
        Workload::new(
            "drain",
            &["Drain, one ack per message"],
            queue(Scenario::Drain { prefetch: PREFETCH }),
        ),
        Workload::new(
            "prefetch-one",
            &["Drain, prefetch of 1"],
            queue(Scenario::Drain { prefetch: 1 }),
        ),
        Workload::new(
            "transient",
            &["Drain, prefetch of 1, transient messages"],
            Method::Queues(Topology::Transient, Scenario::Drain { prefetch: 1 }),
        ),
        Workload::new(
            "headers",
            &["Publish and consume, unique IDs and headers"],
            queue(Scenario::Stream(Headers::Unique)),
        ),
        Workload::new("tls", &["Publish and consume over TLS"], STREAM.method).with_tls(),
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
        Workload::new(
            "deletion",
            &["Latency after a backlog was deleted, p99, ms"],
            Method::Queues(Topology::Topic(2), Scenario::Deletion),
        ),
        Workload::new(
            "million",
            &[
                "A million messages: resident memory, MiB",
                "A million messages: restart after SIGKILL, s",
            ],
            queue(Scenario::Backlog),
        ),
        Workload::new(
            "exchange",
            &[
                "A publisher per node, 500 in flight: to the queue",
                "A publisher per node, 500 in flight: through an exchange",
                "A publisher per node, 500 in flight: exchange / queue, %",
            ],
            Method::Queues(Topology::Topic(1), Scenario::Exchange { in_flight: 500 }),
        )
        .clustered(),
        Workload::new("publish", &["Pub/sub, 16 in flight"], keys(Op::Publish, 16)),
        Workload::new(
            "large",
            &[
                "Confirms of 64 KiB messages, MiB/s",
                "The disk's synced writes, MiB/s",
                "Confirms / disk, %",
            ],
            queue(Scenario::Large),
        ),
        Workload::new(
            "minute",
            &[
                "One minute: deliveries per second, mean",
                "One minute: deliveries in the slowest second",
            ],
            queue(Scenario::Sustained),
        ),
    ],
};

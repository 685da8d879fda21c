//! Each kind of state that a client can create has an owner and a bound.

use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::manage::job_batches::{CloseJobBatch, FinalJob, JobBatchRef};
use tanda_model::manage::policy::{SetParameter, SetPolicy, SetThrottleOverride, ThrottleOverride};
use tanda_model::manage::schedules::SetSchedule;
use tanda_model::manage::settings::DefineQueue;
use tanda_model::manage::work::{SampleThrottleFaults, SampleVhostMemory};
use tanda_model::settings::Changes;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, BindingSpec, ConfigRequest, ConnId, ConnRequest,
    Destination, EngineConfig, Event, ExchangeSpec, KvInput, KvRequest, LeaseMode, ParameterKey,
    Policy, PolicyKind, PublishBatch, PublishResult, QueueEvent, QueueRequest, Request,
    SettleBatch, Settlement, StateKind, SubscribeSpec, ThrottleLimit, VhostId,
};

use super::table;
use crate::harness::{CONN, Harness, Msg, batch, build, delivered_ids, settle_batch};
use crate::scenarios::broker::Broker;

const LIMIT_BYTES: usize = 2 << 20;
const DAY_MS: u64 = 86_400_000;
/// The jobs of one step.
const JOBS: usize = 100;

/// Where the status names a kind.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Named {
    Memory(StateKind),
    Buckets,
    /// The broker evicts the state, so nothing is refused.
    Nowhere,
}

/// A virtual host with the queue `jobs`.
struct Host<'a> {
    h: &'a mut Harness,
    vhost: VhostId,
}

type Flood = (&'static str, usize, Named, fn(&mut Host<'_>, usize));

/// The settings of `jobs`, enough steps to exceed the limit, the status, and one step.
#[rustfmt::skip]
const FLOODS: [Flood; 16] = [
    ("batch-header=n", 60, Named::Memory(StateKind::JobBatches), |it, n| it.run(n, "jobs", ACK)),
    ("dedup-key=n", 500, Named::Memory(StateKind::DedupKeys), |it, n| it.run(n, "jobs", ACK)),
    ("cost-header=c throttles=api:5/86400000:n", 100, Named::Buckets,
        |it, n| it.run(n, "jobs", ACK)),
    ("type-header=n", 100, Named::Nowhere, |it, n| it.run(n, "jobs", ACK)),
    ("history=all", 100, Named::Nowhere, |it, n| it.run(n, "jobs", ACK)),
    ("", 100, Named::Memory(StateKind::EmptyQueues), |it, n| it.fail_tenants(n)),
    ("", 2_000, Named::Memory(StateKind::EmptyQueues), |it, n| _ = it.define(&n.to_string(), "")),
    ("", 2_000, Named::Memory(StateKind::Schedules), |it, n| it.set_schedule(n)),
    ("", 7_000, Named::Memory(StateKind::TenantLimits), |it, n| it.limit_tenant(n)),
    ("", 2_000, Named::Memory(StateKind::Overrides), |it, n| it.set_override(n)),
    ("", 200, Named::Memory(StateKind::Parameters), |it, n| it.set_policy(n)),
    ("", 200, Named::Memory(StateKind::Parameters), |it, n| it.set_parameter(n)),
    ("", 200, Named::Memory(StateKind::RuntimeConfig), |it, n| it.set_config(n)),
    ("", 5_000, Named::Memory(StateKind::Routes), |it, n| it.bind(n)),
    ("", 5_000, Named::Memory(StateKind::Routes), |it, n| it.declare_exchange(n)),
    ("", 7_000, Named::Memory(StateKind::Keyspace), |it, n| it.set_key(n)),
];

const ACK: Settlement = Settlement::Ack;

#[test]
fn a_flood_stops_no_other_virtual_host_is_named_and_ends_with_its_host() {
    for (row, (settings, steps, named, step)) in FLOODS.into_iter().enumerate() {
        let mut b = small_broker();
        let other = Host::create(&mut b.h, "other", "").vhost;
        let before = b.h.engine.memory_bytes();
        let vhost = Host::create(&mut b.h, "flood", settings).vhost;
        b.h.checking_once(|h| {
            for n in 0..steps {
                step(&mut Host { h, vhost }, n);
                if n % 8 == 0 {
                    measure(h);
                }
            }
        });
        let bytes = b.h.engine.memory_bytes();
        assert!(bytes < LIMIT_BYTES as u64 / 10 * 9, "row {row}: {bytes}");
        assert_eq!(status(&mut b, vhost), named, "row {row}");
        let mut host = Host {
            h: &mut b.h,
            vhost: other,
        };
        assert!(
            host.publish("jobs", 0, "") && host.define("new", ""),
            "row {row}"
        );
        let name = "flood".to_owned();
        b.admin(AdminRequest::DeleteVhost { name });
        b.advance(1_000);
        let left = b.h.engine.memory_bytes().saturating_sub(before);
        assert!(left < LIMIT_BYTES as u64 / 16, "row {row}: {left}");
        b.restart(0);
        b.advance(1_000);
        let left = b.h.engine.memory_bytes().saturating_sub(before);
        assert!(
            left < LIMIT_BYTES as u64 / 16,
            "row {row}: {left} after a restart"
        );
    }
}

#[test]
fn one_tenants_open_batches_stop_no_close_of_another() {
    let mut b = small_broker();
    let mut host = Host::create(&mut b.h, "shop", "batch-header=n");
    assert!(host.define("quiet", "batch-header=n"));
    assert!(
        ["jobs", "quiet"]
            .into_iter()
            .all(|it| host.publish(it, 0, "small"))
    );
    (1..60).for_each(|n| host.run(n, "jobs", ACK));
    assert!(!host.publish("jobs", 60, ""));
    let vhost = host.vhost;
    for queue in ["jobs", "quiet"] {
        let closed = b.call(CloseJobBatch {
            batch: JobBatchRef {
                vhost,
                queue: queue.to_owned(),
                fairness_key: "small".to_owned(),
                name: "0".to_owned(),
            },
            then: Some(Box::new(FinalJob {
                queue: "quiet".to_owned(),
                ..FinalJob::default()
            })),
            allow_empty: false,
        });
        assert!(closed.unwrap().is_changed);
    }
}

fn small_broker() -> Broker {
    let mut config = EngineConfig {
        memory_limit_bytes: LIMIT_BYTES as u64,
        ..EngineConfig::default()
    };
    // As the runtime derives it.
    config.limits.throttle_bytes_max = LIMIT_BYTES / 6;
    Broker::over(Harness::with_config(config))
}

/// Does what a node does between steps.
fn measure(h: &mut Harness) {
    let shared = h.engine.memory_bytes() - h.engine.status().vhost_memory_bytes();
    (h.engine).on_memory_measured(h.now, &mut h.journal, shared, &mut Vec::new());
}

fn status(b: &mut Broker, vhost: VhostId) -> Named {
    let faults = b.call(SampleThrottleFaults { from: 0 }).part;
    if faults.iter().any(|it| it.out_of_buckets.is_some()) {
        return Named::Buckets;
    }
    let parts = b.call(SampleVhostMemory { from: 0 }).part;
    assert!(parts.iter().all(|it| it.0 == vhost), "{parts:?}");
    let largest = parts.iter().max_by_key(|it| it.2);
    largest.map_or(Named::Nowhere, |it| Named::Memory(it.1))
}

/// A name that takes much memory, so that a flood needs few requests.
fn long(n: usize) -> String {
    format!("{n:0250}")
}

impl<'a> Host<'a> {
    fn create(h: &'a mut Harness, name: &str, settings: &str) -> Self {
        let name = name.to_owned();
        h.admin(AdminRequest::CreateVhost { name: name.clone() });
        let AdminReply::Vhost(Ok(vhost)) = h.admin(AdminRequest::OpenVhost { name }) else {
            panic!("the virtual host does not exist");
        };
        let mut host = Self { h, vhost };
        assert!(host.define("jobs", settings));
        host
    }

    /// A flood continues after a refusal.
    fn ask(&mut self, request: AdminRequest) {
        let reply = build::reply_to(CONN, 1);
        self.h.handle(Request::Admin { reply, request });
        self.h.run();
    }

    fn define(&mut self, name: &str, settings: &str) -> bool {
        let request = DefineQueue {
            vhost: self.vhost,
            name: name.to_owned(),
            values: Changes::parse(&table("", settings)).unwrap().values(),
            creator: None,
        };
        let reply = DefineQueue::from_reply(self.h.admin(request.into_request()));
        reply.unwrap().is_ok()
    }

    /// Whether the queue stores the jobs of a step. Without a tenant, each job has its own.
    fn publish(&mut self, queue: &str, step: usize, tenant: &str) -> bool {
        let jobs = (step * JOBS..(step + 1) * JOBS)
            .map(|it| it.to_string())
            .map(|n| {
                let key = if tenant.is_empty() { &n } else { tenant };
                Msg::to(queue).key(key).header("n", &n)
            });
        let request = QueueRequest::Publish(PublishBatch {
            vhost: self.vhost,
            ..batch(&Vec::from_iter(jobs))
        });
        let out = self
            .h
            .handle(Request::Queue(build::reply_to(CONN, 1), request));
        out.iter().any(|it| {
            matches!(&it.event, Event::Queue(_, QueueEvent::Published(all))
                if matches!(all[0], PublishResult::Stored(_)))
        })
    }

    /// Publishes the jobs of a step, and settles those that a worker gets.
    fn run(&mut self, step: usize, queue: &str, settlement: Settlement) {
        let vhost = self.vhost;
        self.publish(queue, step, "");
        let spec = build::subscribe_spec(queue, None, LeaseMode::Timed, Vec::new());
        let worker = ConnId(2);
        self.h.connect(worker);
        self.h
            .subscribe_with(worker, SubscribeSpec { vhost, ..spec });
        let ids = delivered_ids(&self.h.run());
        let items = Vec::from_iter(ids.into_iter().map(|id| (id, settlement)));
        let request = QueueRequest::Settle(SettleBatch {
            vhost,
            ..settle_batch(queue, &items)
        });
        self.h
            .handle(Request::Queue(build::reply_to(worker, 1), request));
        self.h
            .handle(Request::Conn(worker, ConnRequest::Disconnect));
        self.h.run();
    }

    /// Leaves cooldowns and statistics in queues that were small when they were created.
    fn fail_tenants(&mut self, n: usize) {
        let name = |it: usize| format!("q{it}");
        for it in (0..20).filter(|_| n == 0) {
            assert!(self.define(
                &name(it),
                "cooldown-after=1 max-attempts=1 dead-letter-queue=false"
            ));
        }
        self.run(n, &name(n % 20), build::failure(None));
    }

    fn set_schedule(&mut self, n: usize) {
        let mut request = SetSchedule {
            vhost: self.vhost,
            ..build::set_schedule("jobs", &long(n), build::every(DAY_MS))
        };
        request.spec.message.payload = vec![0; 1024].into();
        self.ask(request.into_request());
    }

    fn limit_tenant(&mut self, n: usize) {
        let request = SetControl {
            vhost: self.vhost,
            name: "jobs".to_owned(),
            key: Some(long(n)),
            changes: vec![ControlChange::Limit(Some(1))],
        };
        self.ask(request.into_request());
    }

    fn set_override(&mut self, n: usize) {
        let entry = ThrottleOverride {
            throttle: "api".to_owned(),
            bucket: vec![long(n), long(n)],
            limits: vec![ThrottleLimit {
                window_ms: 1_000,
                max_deliveries: 1,
            }],
            counts: None,
        };
        let vhost = self.vhost;
        self.ask(SetThrottleOverride { vhost, entry }.into_request());
    }

    fn set_policy(&mut self, n: usize) {
        let request = SetPolicy {
            vhost: self.vhost,
            kind: PolicyKind::Regular,
            policy: Policy {
                name: n.to_string(),
                pattern: n.to_string(),
                definition: table("", "max-length=1"),
                ..Policy::default()
            },
        };
        self.ask(request.into_request());
    }

    fn set_parameter(&mut self, n: usize) {
        let key = ParameterKey {
            vhost: Some(self.vhost),
            component: "notes".to_owned(),
            name: n.to_string(),
        };
        let value = "1".repeat(16 << 10);
        self.ask(SetParameter { key, value }.into_request());
    }

    fn set_config(&mut self, n: usize) {
        let (key, value) = (n.to_string(), "1".repeat(16 << 10));
        self.ask(AdminRequest::VhostConfig(
            self.vhost,
            ConfigRequest::Set { key, value },
        ));
    }

    fn bind(&mut self, n: usize) {
        self.ask(AdminRequest::Bind(Box::new(BindingSpec {
            vhost: self.vhost,
            source: "amq.direct".to_owned(),
            destination: Destination::Queue("jobs".to_owned()),
            key: long(n),
            args: bytes::Bytes::new(),
        })));
    }

    fn declare_exchange(&mut self, n: usize) {
        self.ask(AdminRequest::DeclareExchange(Box::new(ExchangeSpec {
            vhost: self.vhost,
            name: long(n),
            kind: "topic".to_owned(),
            durable: true,
            ..ExchangeSpec::default()
        })));
    }

    fn set_key(&mut self, n: usize) {
        let request = KvInput::Command(KvRequest {
            vhost: self.vhost,
            answer_bytes_max: 1024,
            op: build::kv_write(&long(n), build::INCREMENT),
        });
        self.h
            .handle(Request::Kv(build::reply_to(CONN, 1), request));
    }
}

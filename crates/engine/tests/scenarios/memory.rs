//! The allocated memory of a leader and a follower depends on what they hold, and not on a past
//! burst.

use tanda_model::manage::schedules::{OnSchedule, ScheduleAction};
use tanda_model::{
    AddedPart, AdminCall, AdminRequest, BindingSpec, ConnId, ConnRequest, Destination,
    EngineConfig, ExchangeSpec, KvInput, KvRequest, KvWrite, LeaseMode, Lsn, MessageId,
    RemovedPart, Request, Settlement, Span, SubId, ThrottleSpec, VhostId, WatchRequest, WatchSpec,
};
use tanda_wire::amqp::Value;

use crate::harness::{CONN, Harness, Msg, build, delivered_ids};
use crate::scenarios::broker::{Broker, fail, job};
use crate::scenarios::declared::args;
use crate::scenarios::throttles::{by_key, per};

/// More than the lanes that a queue leaves without an index.
const BURST: u32 = 17_000;
const BATCH: usize = 100;
/// For the buffers of one step, the statistics of the busiest keys, and the indexes of the chunks.
const CONSTANT_BYTES: i64 = 80 << 10;
const DAY_MS: u64 = 86_400_000;
const VHOST: VhostId = VhostId::DEFAULT;
const WORKER: ConnId = ConnId(2);

/// A scenario adds `all`, and then removes those that do not survive.
struct Burst {
    all: Vec<u32>,
    survives: fn(&u32) -> bool,
}

impl Burst {
    fn removed(&self) -> impl Iterator<Item = u32> {
        self.all.iter().copied().filter(|it| !(self.survives)(it))
    }

    fn publish(&self, h: &mut Harness, message: impl Fn(String) -> Msg) -> Vec<MessageId> {
        let mut ids = Vec::new();
        for batch in self.all.chunks(BATCH) {
            let messages: Vec<_> = batch.iter().map(|it| message(it.to_string())).collect();
            ids.extend(h.publish_ids(&messages));
        }
        h.advance(10);
        ids
    }

    /// Settles the messages that do not survive.
    fn settle(&self, h: &mut Harness, ids: &[MessageId], settlement: Settlement) {
        let removed = self.all.iter().zip(ids).filter(|it| !(self.survives)(it.0));
        let items: Vec<_> = removed.map(|(_, id)| (*id, settlement)).collect();
        for batch in items.chunks(BATCH) {
            assert!(h.settle("jobs", batch).iter().all(Result::is_ok));
        }
    }
}

/// Compares a broker after a burst with one that has only ever had the survivors.
fn check(settings: &str, scenario: impl Fn(&mut Harness, &Burst)) {
    check_burst(BURST, settings, scenario);
}

fn check_burst(count: u32, settings: &str, scenario: impl Fn(&mut Harness, &Burst)) {
    type Survives = fn(&u32) -> bool;
    // The numbers count down, so the lowest are the newest.
    let patterns: [(_, Survives); 2] =
        [("scattered", |it| it % 200 == 0), ("newest", |it| *it < 20)];
    for (name, survives) in patterns {
        let all = (0..count).rev();
        let [aged, new] = [all.clone().collect(), all.filter(survives).collect()].map(|all| {
            let mut b = Broker::over(Harness::with_config(EngineConfig::default()));
            let settings = format!("visibility-timeout={DAY_MS} history=off {settings}");
            b.define_queue("jobs", &settings).unwrap();
            b.h.checking_once(|h| {
                scenario(h, &Burst { all, survives });
                h.advance(2_000);
                h.advance(2_000);
            });
            let mut follower = b.h.replica(Lsn::ZERO, &[], true);
            while follower.sweep() {}
            let counted = i64::try_from(b.h.engine.memory_bytes()).unwrap();
            [
                counted,
                allocated_bytes(b.h.engine),
                allocated_bytes(follower),
            ]
        });
        assert!(
            aged.iter()
                .zip(new)
                .all(|(aged, new)| *aged <= 2 * new + CONSTANT_BYTES),
            "{name} survivors with {settings:?}: the bytes that the leader counts, and that it and \
             a follower allocate, are {aged:?} instead of {new:?}"
        );
    }
}

fn allocated_bytes<T>(value: T) -> i64 {
    -allocation_counter::measure(|| drop(value)).bytes_current
}

fn subscribe(h: &mut Harness, throttles: Vec<ThrottleSpec>) {
    h.connect(WORKER);
    h.subscribe_with(
        WORKER,
        build::subscribe_spec("jobs", None, LeaseMode::Timed, throttles),
    );
}

/// The leader remembers a fixed number of failed leases until their connections close.
fn disconnect_worker(h: &mut Harness) {
    h.handle(Request::Conn(WORKER, ConnRequest::Disconnect));
}

fn lease_all(h: &mut Harness) {
    while !delivered_ids(&h.run()).is_empty() {
        h.handle(Request::Conn(WORKER, ConnRequest::Drained(u64::MAX)));
    }
}

/// Leases all messages, and acknowledges those that do not survive.
fn check_messages(settings: &str, message: impl Fn(String) -> Msg) {
    check(settings, |h, burst| {
        let ids = burst.publish(h, &message);
        subscribe(h, Vec::new());
        lease_all(h);
        burst.settle(h, &ids, Settlement::Ack);
    });
}

fn admin(h: &mut Harness, request: AdminRequest) {
    let reply = format!("{:?}", h.admin(request));
    assert!(reply.contains("Ok("), "{reply}");
}

#[test]
fn slots_and_leases() {
    check_messages("durability=committed", |it| job(&it));
}

#[test]
fn delays_lifetimes_and_body_lengths() {
    check_messages("max-length-bytes=1000000000", |it| {
        job(&it).delay(5).ttl(DAY_MS)
    });
}

#[test]
fn transient_bodies() {
    check("persist-all=false", |h, burst| {
        let publish = |_| h.publish_ids(&[super::broker::transient("a")])[0];
        let ids: Vec<_> = burst.all.iter().map(publish).collect();
        subscribe(h, Vec::new());
        lease_all(h);
        burst.settle(h, &ids, Settlement::Ack);
    });
}

#[test]
fn job_batches() {
    check_messages("batch-header=b batch-retention=1000", |it| {
        job("").key(&it).header("b", &it)
    });
}

#[test]
fn deduplication_keys() {
    check_messages("dedup-window=1000", |it| job("").idempotency(&it));
}

#[test]
fn ordering_and_debounce_keys() {
    check_messages("ordering-key=k debounce=5 debounce-max=9", |it| {
        job("").header("k", &it)
    });
}

#[test]
fn fairness_keys_and_their_backlogs() {
    check_messages("overflow=drop-largest max-length-bytes=1000000000", |it| {
        job("").key(&it)
    });
}

#[test]
fn tenants() {
    check_messages("fairness=time max-in-flight-per-key=1", |it| {
        job("").key(&it)
    });
}

#[test]
fn lanes_that_wait_while_the_others_expire() {
    check("", |h, burst| {
        burst.publish(h, |it| match (burst.survives)(&it.parse().unwrap()) {
            true => job("").key(&it),
            false => job("").key(&it).ttl(100),
        });
        h.advance(100);
        admin(h, build::purge_queue("jobs.dlq"));
    });
}

#[test]
fn retries_and_dead_letters() {
    check(
        "max-attempts=2 dead-letter-exchange=amq.fanout dead-letter-strategy=at-most-once",
        |h, burst| {
            let ids = burst.publish(h, |it| job(&it));
            subscribe(h, Vec::new());
            lease_all(h);
            burst.settle(h, &ids, fail(Some(5)));
            h.now = h.now.after_ms(5);
            lease_all(h);
            burst.settle(h, &ids, fail(None));
            disconnect_worker(h);
        },
    );
}

#[test]
fn cooldowns() {
    check("", |h, burst| {
        let ids = burst.publish(h, |it| job("").key(&it));
        subscribe(h, Vec::new());
        lease_all(h);
        let cooldown = Settlement::Postpone {
            error: Span::default(),
            delay_ms: 5,
            cools_key: true,
        };
        burst.settle(h, &ids, cooldown);
        h.now = h.now.after_ms(5);
        lease_all(h);
        burst.settle(h, &ids, Settlement::Ack);
        disconnect_worker(h);
    });
}

#[test]
fn throttle_buckets() {
    check("", |h, burst| {
        subscribe(h, vec![by_key(per("api", 2, 60_000))]);
        let survivors: Vec<_> = burst.all.iter().copied().filter(burst.survives).collect();
        for keys in [&burst.all, &survivors, &survivors] {
            h.advance(40_000);
            for batch in keys.chunks(BATCH) {
                let messages: Vec<_> = batch
                    .iter()
                    .map(|it| job("").key(&it.to_string()))
                    .collect();
                let ids = h.publish_ids(&messages);
                lease_all(h);
                h.ack("jobs", &ids);
            }
        }
    });
}

#[test]
fn schedules() {
    check_burst(4_000, "", |h, burst| {
        for it in &burst.all {
            let set = build::set_schedule("jobs", &it.to_string(), build::every(DAY_MS));
            admin(h, set.into_request());
        }
        for it in burst.removed() {
            let delete = OnSchedule {
                vhost: VHOST,
                queue: "jobs".to_owned(),
                name: it.to_string(),
                action: ScheduleAction::Delete,
            };
            admin(h, delete.into_request());
        }
    });
}

#[test]
fn keys_and_rankings() {
    let write = |h: &mut Harness, key: &str, write| {
        let request = KvRequest {
            vhost: VHOST,
            answer_bytes_max: 1024,
            op: build::kv_write(key, write),
        };
        let out = h.handle(Request::Kv(
            build::reply_to(CONN, 1),
            KvInput::Command(request),
        ));
        assert!(matches!(
            out[0].event,
            tanda_model::Event::Kv { result: Ok(_), .. }
        ));
    };
    check("", |h, burst| {
        for name in burst.all.iter().map(u32::to_string) {
            write(h, &name, build::INCREMENT);
            let part = AddedPart::Score {
                member: name.into(),
                score: 1.0,
            };
            write(h, "ranking", KvWrite::Add { part, ttl_ms: None });
        }
        for name in burst.removed().map(|it| it.to_string()) {
            write(h, &name, KvWrite::Delete);
            write(
                h,
                "ranking",
                KvWrite::Remove(RemovedPart::Score(name.into())),
            );
        }
    });
}

fn binding(source: &str, number: u32) -> Box<BindingSpec> {
    Box::new(BindingSpec {
        vhost: VHOST,
        source: source.to_owned(),
        destination: Destination::Queue("jobs".to_owned()),
        key: number.to_string(),
        args: args(&[("n", Value::I64(number.into()))]),
    })
}

#[test]
fn bindings() {
    for source in ["amq.direct", "amq.topic", "amq.headers"] {
        check_burst(4_000, "", |h, burst| {
            for it in &burst.all {
                admin(h, AdminRequest::Bind(binding(source, *it)));
            }
            for it in burst.removed() {
                admin(h, AdminRequest::Unbind(binding(source, it)));
            }
        });
    }
}

#[test]
fn exchanges() {
    check_burst(4_000, "", |h, burst| {
        for it in &burst.all {
            let spec = ExchangeSpec {
                name: it.to_string(),
                kind: "topic".to_owned(),
                durable: true,
                ..ExchangeSpec::default()
            };
            admin(h, AdminRequest::DeclareExchange(Box::new(spec)));
        }
        for it in burst.removed() {
            admin(
                h,
                AdminRequest::DeleteExchange {
                    vhost: VHOST,
                    name: it.to_string(),
                    if_unused: false,
                },
            );
        }
    });
}

#[test]
fn queues() {
    // The constant must cover the arrays by queue index, which do not shrink.
    check_burst(1_000, "", |h, burst| {
        for it in &burst.all {
            h.create_plain(&format!("q{it}"));
        }
        for it in burst.removed() {
            admin(h, build::delete_queue(format!("q{it}")));
            drop(h.engine.pickup().take_garbage());
        }
    });
}

#[test]
fn connections_consumers_and_watches() {
    let conn = |it: u32| ConnId(u64::from(it) + 10);
    check_burst(2_000, "", |h, burst| {
        for conn in burst.all.iter().copied().map(conn) {
            h.connect(conn);
            h.subscribe(conn, "jobs", None);
            let spec = WatchSpec {
                vhost: VHOST,
                exchange: "amq.topic".to_owned(),
                pattern: conn.0.to_string(),
                buffer: 1,
                is_literal: false,
            };
            h.handle(Request::Watch(
                SubId { conn, token: 0 },
                WatchRequest::Start(Box::new(spec)),
            ));
        }
        for it in burst.removed() {
            h.handle(Request::Conn(conn(it), ConnRequest::Disconnect));
        }
    });
}

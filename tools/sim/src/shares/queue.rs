//! The queue under test. It has a connection for each worker, and sends a session's requests.

use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::settings::{Setting, SettingValue, Values};
use tanda_model::{
    ConnId, ConnLimits, ConnRequest, Content, DeliveryBatch, Event, Form, KeyKind, KeyPart,
    LeaseMode, MissingThrottleKey, PublishBatch, PublishItem, PublishResult, PublishTarget,
    QueueEvent, QueueRequest, ReplyTo, Request, SettleBatch, SettleItem, Settlement, SubId,
    SubRequest, SubscribeSpec, ThrottleLimit, ThrottleSpec, ThrottleUnit, VhostId,
};

use super::backlog::Job;
use super::batches::Upload;
use super::scenario::{QueueSpec, Scenario, TenantSpec};
use super::worker::Delivery;
use crate::Canary;
use crate::clients::settings::requests::{append, encode_fila, span};
use crate::costs::COST_HEADER;
use crate::costs::throttle::{ACCOUNT_HEADER, ThrottleKey};
use crate::failure::{Check, Violation};
use crate::faultless::{Broker, Client, held_in};
use crate::history::GROUP_HEADER;
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::{Operation, PRIORITY_HEADER};
use crate::trace::Trace;

pub(super) const NAME: &str = "jobs";
/// The connection of the first worker, which also publishes.
const FIRST_CONN: u64 = 2;

pub(super) struct Queue {
    pub(super) broker: Broker,
    /// The node of all connections, so that the requests keep their order.
    node: usize,
    token: u32,
    has_batches: bool,
    cost_unit: u64,
    canary: Canary,
}

impl Queue {
    pub(super) fn create(
        seed: u64,
        scenario: &Scenario,
        canary: Canary,
    ) -> Result<Self, Violation> {
        let mut random = Random::stream(seed, "queue");
        let mut trace = Trace::new(false);
        let mut client =
            Client::connect(Broker::start(seed, scenario.layout, canary)?, &mut trace)?;
        client.apply(NAME, &Operation::Define(settings(scenario.queue, canary)))?;
        for (number, tenant) in scenario.tenants.iter().enumerate() {
            set_controls(&mut client, number, tenant, canary)?;
        }
        let batches = Upload::draw_settings(seed, canary);
        if let Some(update) = &batches {
            client.apply(NAME, update)?;
        }
        let costs = scenario.queue.costs;
        costs.map_or(Ok(()), |it| it.apply(&mut client, NAME, scenario))?;
        let of_workers = scenario.queue.throttle.filter(|_| costs.is_none());
        let mut queue = Self {
            has_batches: batches.is_some(),
            broker: client.broker,
            node: random.index(scenario.layout.nodes),
            token: 0,
            cost_unit: costs.map_or(1, |it| it.unit),
            canary,
        };
        let lease = if random.one_in(2) {
            LeaseMode::Timed
        } else {
            LeaseMode::Connection
        };
        for (number, worker) in scenario.workers.iter().enumerate() {
            let id = subscription(number);
            let limits = ConnLimits {
                outbound_bytes_max: u64::MAX,
                subscriptions_max: 1,
            };
            let credit = worker.prefetch - u64::from(canary == Canary::LoweredCredit);
            let spec = SubscribeSpec {
                queue: NAME.to_owned(),
                credit: u32::try_from(credit).ok(),
                lease,
                throttles: Vec::from_iter(of_workers.map(throttle)),
                ..SubscribeSpec::default()
            };
            queue.submit(Request::Conn(id.conn, ConnRequest::Connect(limits)));
            queue.submit(Request::Sub(id, SubRequest::Subscribe(spec)));
        }
        queue.receive()?;
        Ok(queue)
    }

    pub(super) fn publish(&mut self, tenant: &TenantSpec, jobs: &[Job]) {
        // Every second tenant uses batches.
        let (last, others) = match jobs {
            [others @ .., last]
                if self.has_batches && last.tenant % 2 == 0 && !others.is_empty() =>
            {
                (last, others)
            }
            _ => return self.publish_in(None, tenant, jobs),
        };
        let upload = Upload {
            tenant: last.tenant,
            number: self.token,
        };
        self.publish_in(Some(&upload), tenant, others);
        let weight = weight(tenant, self.canary).filter(|_| self.canary != Canary::ResetWeights);
        self.send(0, upload.jobs_to_cancel(weight.unwrap_or(1)));
        for request in upload.end(*last, headers(tenant, *last, self.cost_unit)) {
            self.token += 1;
            let reply = ReplyTo {
                conn: subscription(0).conn,
                token: self.token,
            };
            self.submit(Request::Admin { reply, request });
        }
    }

    fn publish_in(&mut self, upload: Option<&Upload>, tenant: &TenantSpec, jobs: &[Job]) {
        let mut data = Vec::new();
        let target = PublishTarget::Name(append(&mut data, NAME));
        let weight = weight(tenant, self.canary).filter(|_| !tenant.has_weight_override);
        let items = jobs.iter().map(|job| {
            let key = job.tenant.to_string();
            let mut headers = headers(tenant, *job, self.cost_unit);
            headers.extend(upload.map(Upload::header));
            let start = data.len();
            encode_fila(&mut data, &headers, &job.encode());
            PublishItem {
                target,
                form: Form::Fila,
                content: span(start..data.len()),
                fairness_key: append(&mut data, &key),
                weight: weight.unwrap_or(1),
                ..PublishItem::default()
            }
        });
        let batch = PublishBatch {
            items: items.collect(),
            data: data.into(),
            ..PublishBatch::default()
        };
        self.send(0, QueueRequest::Publish(batch));
    }

    /// Settles the deliveries, and restores the worker's credit.
    pub(super) fn settle(&mut self, worker: usize, deliveries: &[Delivery]) {
        let mut batch = SettleBatch::default();
        batch.items.extend(deliveries.iter().map(|it| SettleItem {
            queue: it.queue,
            id: it.id,
            settlement: match it.fails {
                true => Settlement::Fail {
                    error: span(0..0),
                    retry_after_ms: Some(it.retry_ms),
                },
                false => Settlement::Ack,
            },
        }));
        if let Ok(credit @ 1..) = u32::try_from(deliveries.len()) {
            self.send(worker, QueueRequest::Settle(batch));
            self.submit(Request::Sub(
                subscription(worker),
                SubRequest::Grant(credit),
            ));
        }
    }

    /// Runs the broker without advancing the clock. Returns each delivery with its worker.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other events are errors"
    )]
    pub(super) fn receive(&mut self) -> Result<Vec<(usize, Delivery)>, Violation> {
        self.broker.run()?;
        let mut deliveries = Vec::new();
        for (conn, event) in core::mem::take(&mut self.broker.events) {
            match event {
                Event::Queue(_, QueueEvent::Delivery(batch)) => {
                    self.unpack(conn, &batch, &mut deliveries)?
                }
                Event::Queue(_, QueueEvent::Published(results))
                    if results
                        .iter()
                        .all(|it| matches!(it, PublishResult::Stored(_))) => {}
                Event::Queue(_, QueueEvent::Settled(results))
                    if results.iter().all(Result::is_ok) => {}
                Event::Queue(_, QueueEvent::Subscribed(..) | QueueEvent::Placed(_)) => {}
                Event::Admin { reply, .. } if Upload::is_confirmed_by(&reply) => {}
                other => return Err(stuck(&format!("a request fails with {other:?}"))),
            }
        }
        Ok(deliveries)
    }

    fn unpack(
        &self,
        conn: ConnId,
        batch: &DeliveryBatch,
        out: &mut Vec<(usize, Delivery)>,
    ) -> Check {
        let worker = usize::try_from(conn.0 - FIRST_CONN).unwrap_or(usize::MAX);
        for item in &batch.items {
            let payload = Content::new(item.form, batch.content(item)).payload();
            let job = payload.ok().and_then(Job::decode);
            let delivery = Delivery {
                job: job.ok_or_else(|| stuck("a delivery has an unknown payload"))?,
                id: item.id,
                queue: held_in(batch),
                attempt: item.attempts.into(),
                received_at: self.broker.now,
                job_ms: 0,
                fails: false,
                retry_ms: 0,
            };
            out.push((worker, delivery));
        }
        Ok(())
    }

    fn send(&mut self, worker: usize, request: QueueRequest) {
        self.token += 1;
        let reply = ReplyTo {
            conn: subscription(worker).conn,
            token: self.token,
        };
        self.submit(Request::Queue(reply, request));
    }

    fn submit(&mut self, request: Request) {
        self.broker.submit(self.node, request);
    }
}

fn headers(tenant: &TenantSpec, job: Job, cost_unit: u64) -> Vec<(&'static str, String)> {
    let key = job.tenant.to_string();
    let mut headers = Vec::new();
    headers.extend(
        tenant
            .ordering_groups
            .map(|_| (GROUP_HEADER, format!("{key}-{}", job.group))),
    );
    headers.extend(tenant.is_throttled.then(|| (ACCOUNT_HEADER, key.clone())));
    headers.extend((job.priority > 0).then(|| (PRIORITY_HEADER, job.priority.to_string())));
    headers.extend(
        job.cost
            .map(|it| (COST_HEADER, (it * cost_unit).to_string())),
    );
    headers
}

const fn subscription(worker: usize) -> SubId {
    SubId {
        conn: ConnId(FIRST_CONN + worker as u64),
        token: u32::MAX,
    }
}

fn settings(spec: QueueSpec, canary: Canary) -> Values {
    let mut values = Values::default();
    let cooldown = spec.cooldown.filter(|_| canary != Canary::SkippedTrials);
    for (setting, number) in [
        (Setting::VisibilityTimeout, Some(3_600_000)),
        (Setting::MaxAttempts, Some(spec.attempts_max)),
        (Setting::MaxInFlight, spec.limit),
        (Setting::MaxInFlightPerKey, spec.key_limit),
        (Setting::CooldownAfter, cooldown.map(|it| it.failures)),
        (Setting::CooldownInitial, cooldown.map(|it| it.initial_ms)),
        (Setting::CooldownMax, cooldown.map(|it| it.max_ms)),
    ] {
        values.set(setting, number.map(SettingValue::from));
    }
    let shares_time = spec.shares_time && canary != Canary::IgnoredJobTimes;
    for (setting, text, is_set) in [
        (Setting::QueueType, "fila", true),
        (Setting::Fairness, "time", shares_time),
        (Setting::OrderingKey, GROUP_HEADER, spec.is_ordered),
        (Setting::MissingOrderingKey, "unordered", spec.is_ordered),
        (
            Setting::PriorityHeader,
            PRIORITY_HEADER,
            spec.has_priorities,
        ),
        (Setting::PriorityScope, "key", spec.has_priorities),
    ] {
        values.set(setting, is_set.then(|| text.into()));
    }
    values
}

fn set_controls(
    client: &mut Client<'_>,
    number: usize,
    tenant: &TenantSpec,
    canary: Canary,
) -> Check {
    let limit = tenant.own_limit.and_then(|it| u32::try_from(it).ok());
    let weight = weight(tenant, canary).filter(|_| tenant.has_weight_override);
    if limit.or(weight).is_none() {
        return Ok(());
    }
    let reply = client.call(SetControl {
        vhost: VhostId::DEFAULT,
        name: NAME.to_owned(),
        key: Some(number.to_string()),
        changes: vec![ControlChange::Limit(limit), ControlChange::Weight(weight)],
    })?;
    reply.map_err(|it| stuck(&format!("a control is refused with {it:?}")))
}

fn weight(tenant: &TenantSpec, canary: Canary) -> Option<u32> {
    u32::try_from(tenant.weight)
        .ok()
        .filter(|_| canary != Canary::EqualWeights)
}

fn throttle((key, limit): (ThrottleKey, ThrottleLimit)) -> ThrottleSpec {
    let part = match key {
        ThrottleKey::None => None,
        ThrottleKey::FairnessKey => Some((KeyKind::FairnessKey, String::new())),
        ThrottleKey::Header => Some((KeyKind::Header, ACCOUNT_HEADER.to_owned())),
    };
    ThrottleSpec {
        name: "api".to_owned(),
        limits: vec![limit],
        key: Vec::from_iter(part.map(|(kind, name)| KeyPart { kind, name })),
        missing: MissingThrottleKey::Unthrottled,
        counts: ThrottleUnit::Deliveries,
    }
}

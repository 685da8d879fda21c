//! A stream keeps a backlog of jobs that have the same queue and keys.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

use tanda_model::{
    Event, Form, PublishBatch, PublishItem, PublishResult, PublishTarget, QueueEvent, QueueRequest,
};

use super::COST_HEADER;
use super::buckets::Buckets;
use super::throttle::{ACCOUNT_HEADER, Throttle, ThrottleKey};
use crate::clients::settings::requests::{append, encode_amqp, encode_fila, span};
use crate::failure::{Check, ensure};
use crate::faultless::Client;
use crate::history::TAG_HEADER;
use crate::invariants::protocol;
use crate::random::Random;
use crate::settings::PRIORITY_HEADER;

pub(super) const TENANTS: [&str; 3] = ["t0", "t1", "t2"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bucket {
    pub(super) throttle: &'static str,
    pub(super) counts_cost: bool,
    /// The values of different keys differ too.
    pub(super) value: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StreamSpec {
    pub(super) queue: &'static str,
    pub(super) tenant: &'static str,
    pub(super) account: &'static str,
    pub(super) costs: Costs,
    /// The streams of a tenant have the same weight.
    pub(super) weight: u32,
    pub(super) priority: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Costs {
    /// Up to a tenth of the limit.
    Cheap,
    /// From half of the limit to all of it.
    Costly,
    /// Any cost, which may also be zero, missing, invalid or above the limit.
    Mixed,
}

pub(super) struct Stream {
    pub(super) spec: StreamSpec,
    /// The tags of the jobs that have been neither delivered nor dead-lettered.
    pub(super) waiting: BTreeSet<u64>,
    /// Those of them that a consumer on a crashed node has leased.
    pub(super) leased: BTreeSet<u64>,
    /// The cost of every job, by tag.
    pub(super) costs: BTreeMap<u64, u64>,
    /// The lowest limit that the stream's queue has had for a shared bucket of the stream.
    cost_max: u64,
    /// The costs that exceed only a limit of another queue. Such a job waits.
    excluded: (Bound<u64>, Bound<u64>),
    /// No job costs more than twice the limit.
    is_capped: bool,
    next_tag: u64,
}

impl Bucket {
    pub(super) fn is_shared(self) -> bool {
        !TENANTS.contains(&self.value)
    }
}

impl StreamSpec {
    pub(super) const fn bucket(&self, throttle: &Throttle) -> Bucket {
        Bucket {
            throttle: throttle.name,
            counts_cost: throttle.counts_cost,
            value: match throttle.key {
                ThrottleKey::None => "",
                ThrottleKey::FairnessKey => self.tenant,
                ThrottleKey::Header => self.account,
            },
        }
    }
}

impl Costs {
    pub(super) const fn max(self, limit: u64) -> u64 {
        match self {
            Self::Cheap => limit / 10,
            Self::Costly => limit,
            Self::Mixed => u64::MAX,
        }
    }

    /// A value of the header, and the cost that it means.
    pub(crate) fn draw(self, random: &mut Random, limit: u64) -> (Option<String>, u64) {
        let cost = match (self, random.below(10)) {
            (Self::Cheap | Self::Costly, _) => random.between(self.max(limit) / 2, self.max(limit)),
            (Self::Mixed, 0) => return (None, 1),
            (Self::Mixed, 1) => return (Some(random.one_of(&["", "-3", "many"]).to_owned()), 1),
            (Self::Mixed, 2) => 0,
            (Self::Mixed, 3) => limit + random.one_of(&[0, 1, limit]),
            (Self::Mixed, 4) => return (Some("9".repeat(30)), u64::MAX),
            (Self::Mixed, _) => random.below(limit),
        };
        (Some(cost.to_string()), cost)
    }
}

impl Stream {
    pub(super) const fn new(number: u64, spec: StreamSpec, is_capped: bool) -> Self {
        Self {
            spec,
            waiting: BTreeSet::new(),
            leased: BTreeSet::new(),
            costs: BTreeMap::new(),
            cost_max: u64::MAX,
            excluded: (Bound::Excluded(u64::MAX), Bound::Unbounded),
            is_capped,
            next_tag: number * 1_000_000,
        }
    }

    pub(super) fn cost(&self, tag: u64) -> u64 {
        self.costs.get(&tag).copied().unwrap_or(0)
    }

    /// Call when a limit may have changed.
    pub(super) fn note_limits(&mut self, buckets: &Buckets) {
        let own = buckets.own_cost_max(self.spec);
        self.cost_max = self.cost_max.min(own);
        let common = buckets.cost_max(self.spec);
        self.excluded = (Bound::Excluded(common), Bound::Included(own));
    }

    pub(super) fn check_dead_letter(&self, tag: u64) -> Check {
        let Self { spec, cost_max, .. } = *self;
        let cost = self.cost(tag);
        let name = "only a job above a shared limit is dead-lettered";
        ensure(cost > cost_max, name, || {
            format!("job {tag} of {spec:?} costs {cost}, and its limit is {cost_max}")
        })
    }

    /// The tags of the jobs that can be delivered or dead-lettered, oldest first.
    pub(super) fn backlog(&self) -> impl Iterator<Item = u64> {
        let all = self.waiting.difference(&self.leased).copied();
        all.filter(|it| !self.excluded.contains(&self.cost(*it)))
    }

    /// Keeps more jobs in the backlog than twice `limit` lets through at once.
    pub(super) fn refill(
        &mut self,
        client: &mut Client<'_>,
        random: &mut Random,
        limit: u64,
    ) -> Check {
        let depth_min = if self.spec.costs == Costs::Cheap {
            40
        } else {
            15
        };
        let depth = self.backlog().count();
        if depth > depth_min {
            return Ok(());
        }
        let mut data = Vec::new();
        let items = (depth..depth_min + 10).map(|_| self.item(random, limit, &mut data));
        let reply = client.send(QueueRequest::Publish(PublishBatch {
            items: items.collect(),
            data: data.into(),
            ..PublishBatch::default()
        }))?;
        let is_stored = matches!(&reply, Event::Queue(_, QueueEvent::Published(all))
            if all.iter().all(|it| matches!(it, PublishResult::Stored(_))));
        ensure(is_stored, protocol::NAME, || {
            format!("a publish fails with {reply:?}")
        })
    }

    fn item(&mut self, random: &mut Random, limit: u64, data: &mut Vec<u8>) -> PublishItem {
        let StreamSpec {
            queue,
            tenant,
            account,
            costs,
            weight,
            priority,
        } = self.spec;
        let (text, cost) = match costs.draw(random, limit) {
            (_, u64::MAX) if self.is_capped => (Some((2 * limit).to_string()), 2 * limit),
            drawn => drawn,
        };
        self.next_tag += 1;
        self.waiting.insert(self.next_tag);
        self.costs.insert(self.next_tag, cost);
        let mut headers = vec![
            (TAG_HEADER, self.next_tag.to_string()),
            (ACCOUNT_HEADER, account.to_owned()),
            // Only the canary `CheapJobsFirst` reads this header.
            (PRIORITY_HEADER, u8::from(costs == Costs::Cheap).to_string()),
        ];
        headers.extend(text.map(|it| (COST_HEADER, it)));
        let name = append(data, queue);
        // The broker reads only the first 4 KiB of a job to find its headers.
        let is_large = self.next_tag.is_multiple_of(16);
        let payload = vec![0; if is_large { 5_000 } else { 0 }];
        let start = data.len();
        let (form, target) = if costs == Costs::Mixed {
            encode_amqp(data, ["", queue], &headers, &payload);
            (Form::Amqp, PublishTarget::Route)
        } else {
            encode_fila(data, &headers, &payload);
            (Form::Fila, PublishTarget::Name(name))
        };
        PublishItem {
            target,
            form,
            content: span(start..data.len()),
            fairness_key: append(data, tenant),
            weight,
            priority,
            ..PublishItem::default()
        }
    }
}

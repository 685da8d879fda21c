//! The changes and messages that a client of the settings workload has sent.

use std::collections::BTreeMap;

use tanda_model::keys::hash::names_tenant;
use tanda_model::manage::browse::Peeked;
use tanda_model::settings::{QueueType, Setting, SettingValue};
use tanda_model::{Content, DeliveryBatch, DeliveryItem, KeyPart, Millis};

use super::TAG_HEADER;
use super::jobs::{JobHistory, Lease};
use crate::cluster::GRACE_MS;
use crate::settings::{Family, Operation, ordering_parts};

/// The history of one family of queues. Times are ticks of the run's logical clock.
#[derive(Clone, Debug)]
pub(crate) struct FamilyHistory {
    pub(crate) family: Family,
    /// The operations that were not refused. Only one is in flight at a time.
    pub(crate) writes: Vec<Write>,
    /// When the last operation that creates the queues was confirmed.
    pub(crate) created_at: Option<u64>,
    /// The messages for which no acknowledgement was sent, by tag.
    pub(crate) unsettled: BTreeMap<u64, Unsettled>,
    pub(crate) jobs: JobHistory,
}

#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) queue: String,
    pub(crate) operation: Operation,
    pub(crate) state: WriteState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteState {
    /// The write takes effect before the next one, or never.
    Unconfirmed,
    /// The write may still be on its way from the client's node to the leader.
    Delayed,
    Confirmed(u64),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Unsettled {
    pub(crate) sent_at: u64,
    pub(crate) confirmed_at: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layer {
    Queue,
    Policy,
}

impl Write {
    /// `None` if the write leaves the setting as it is.
    fn value(&self, setting: Setting) -> Option<Option<&SettingValue>> {
        match &self.operation {
            Operation::Declare(all) | Operation::Define(all) | Operation::Policy(_, all) => {
                Some(all.get(setting))
            }
            Operation::Update(all) => Some(all.0.iter().find(|it| it.0 == setting)?.1.as_ref()),
            Operation::Create | Operation::Bind => None,
        }
    }
}

impl FamilyHistory {
    pub(crate) fn new(family: Family) -> Self {
        Self {
            family,
            writes: Vec::new(),
            created_at: None,
            unsettled: BTreeMap::new(),
            jobs: JobHistory::default(),
        }
    }

    /// A history in which these operations were confirmed at the start.
    pub(crate) fn after(family: Family, operations: Vec<(String, Operation)>) -> Self {
        let writes = operations.into_iter().map(|(queue, operation)| Write {
            queue,
            operation,
            state: WriteState::Confirmed(0),
        });
        Self {
            writes: writes.collect(),
            ..Self::new(family)
        }
    }

    pub(crate) fn on_write_lost(&mut self, is_cluster: bool) {
        // A late creation finds the queue, and changes nothing.
        if let Some(write) = self.writes.last_mut()
            && is_cluster
            && matches!(
                write.operation,
                Operation::Update(_) | Operation::Policy(..)
            )
        {
            write.state = WriteState::Delayed;
        }
    }

    /// These can never be checked again, and would count as skipped in every round of a drain.
    pub(crate) fn forget_discardable(&mut self) {
        let mut all = core::mem::take(&mut self.unsettled);
        all.retain(|_, it| !self.may_discard(it.sent_at));
        self.unsettled = all;
    }

    /// The values that a layer may have had from `since` until now.
    pub(crate) fn possible(
        &self,
        queue: &str,
        layer: Layer,
        setting: Setting,
        since: u64,
    ) -> Vec<Option<&SettingValue>> {
        let (mut values, mut delayed) = (vec![None], Vec::new());
        for write in self.writes.iter().filter(|it| it.queue == queue) {
            let is_policy = matches!(write.operation, Operation::Policy(..));
            let value = write
                .value(setting)
                .filter(|_| is_policy == (layer == Layer::Policy));
            match (value, write.state) {
                (Some(value), WriteState::Confirmed(at)) if at <= since => values = vec![value],
                (_, WriteState::Delayed) => delayed.extend(value),
                _ => values.extend(value),
            }
        }
        values.extend(delayed);
        values
    }

    /// The values that the queue or its policy may have had from `since` until now.
    pub(crate) fn given(&self, queue: &str, setting: Setting, since: u64) -> Vec<&SettingValue> {
        let own = self.possible(queue, Layer::Queue, setting, since);
        let of_policy = self.possible(queue, Layer::Policy, setting, since);
        own.into_iter().chain(of_policy).flatten().collect()
    }

    /// Whether the source has always hashed this idempotency key in the same way. The tenants of a
    /// queue from `CreateQueue` share their keys until its `dedup-key` is unset.
    pub(crate) fn indexes(&self, key: &str) -> bool {
        let source = &self.family.source;
        let writes = || self.writes.iter().filter(|it| it.queue == *source);
        let is_unset = |it: &Write| {
            matches!(it.operation, Operation::Update(_)) && it.value(Setting::DedupKey).is_some()
        };
        let has_separated =
            writes().any(|it| matches!(it.operation, Operation::Create)) && writes().any(is_unset);
        self.given(source, Setting::DedupKey, 0).is_empty()
            && (!has_separated || names_tenant(key.as_bytes()))
    }

    /// The ordering keys that came with a debounce that the source may have had from `since` on.
    pub(crate) fn debounce_keys(&self, since: u64) -> Vec<Vec<KeyPart>> {
        let source = &self.family.source;
        let possible = self.given(source, Setting::Debounce, since);
        let key_in = |write: &Write| {
            let debounce = write.value(Setting::Debounce)??;
            // Another write may have an equal value.
            possible.iter().find(|it| core::ptr::eq(**it, debounce))?;
            ordering_parts(|it| write.value(it)?)
        };
        self.writes.iter().filter_map(key_in).collect()
    }

    pub(crate) fn lease_of(
        &self,
        batch: &DeliveryBatch,
        item: &DeliveryItem,
        tag: u64,
        is_cluster: bool,
    ) -> Lease {
        let (start, is_timed) = (batch.leased_at, batch.lease_expires_at != Millis::NEVER);
        let is_committed =
            *batch.queue == self.family.source && self.is_committed(self.jobs.tick_before(start));
        Lease {
            queue: batch.queue.to_string(),
            key: batch.fairness_key(item).to_owned(),
            tag,
            consumer: batch.consumer,
            start,
            // The client does not notice when its node is cut off from the leader.
            end: if is_cluster && !is_timed {
                start.after_ms(GRACE_MS)
            } else {
                batch.lease_expires_at
            },
            is_timed,
            is_durable: is_timed && (is_cluster || is_committed),
        }
    }

    /// Forgets the leases that may end with a crash, as do those of a queue that has become `fast`.
    pub(crate) fn keep_durable_leases(&mut self, is_cluster: bool) {
        let mut leases = core::mem::take(&mut self.jobs.leases);
        leases.retain(|it| {
            it.is_durable && (is_cluster || self.is_committed(self.jobs.tick_before(it.start)))
        });
        self.jobs.leases = leases;
    }

    /// The leases that a queue certainly had at the end of the millisecond `time`.
    pub(crate) fn leases_at(&self, queue: &str, time: Millis) -> Vec<&Lease> {
        let may_time_out = |lease: &Lease| {
            let all = self.given(
                queue,
                Setting::ConsumerTimeout,
                self.jobs.tick_before(lease.start),
            );
            let timeout_ms = all.into_iter().filter_map(number).min();
            !lease.is_timed && timeout_ms.is_some_and(|ms| lease.start.after_ms(ms) <= time)
        };
        let all = self.jobs.leases.iter().filter(|it| it.queue == queue);
        all.filter(|it| (it.start..it.end).contains(&time) && !may_time_out(it))
            .collect()
    }

    /// Whether the source queue has certainly been `committed` from `since` until now.
    fn is_committed(&self, since: u64) -> bool {
        let (source, setting) = (&self.family.source, Setting::Durability);
        let may_be_default = self
            .possible(source, Layer::Queue, setting, since)
            .contains(&None);
        (self.family.source_type == QueueType::Fila || !may_be_default)
            && !self.given(source, setting, since).contains(&&"fast".into())
    }

    /// Whether any settings from `since` until now may have let the broker discard a message
    /// without a successor.
    pub(crate) fn may_discard(&self, since: u64) -> bool {
        use Setting as S;
        let own = |queue: &str, setting| self.possible(queue, Layer::Queue, setting, since);
        let given = |queue: &str, setting| self.given(queue, setting, since).into_iter();
        let is = |queue: &str, setting, value: SettingValue| {
            given(queue, setting).any(|it| *it == value)
        };
        let is_default = |queue: &str, setting| own(queue, setting).contains(&None);
        let has = |queue: &str, settings: &[S]| {
            settings
                .iter()
                .flat_map(|it| given(queue, *it))
                .any(|it| *it != SettingValue::Integer(-1))
        };
        let is_capped = |queue: &str| has(queue, &[S::MaxLength, S::MaxLengthBytes]);
        let evicts = |queue: &str| {
            let drops_head = is_default(queue, S::Overflow)
                || ["drop-head", "drop-largest"]
                    .into_iter()
                    .any(|it| is(queue, S::Overflow, it.into()));
            has(queue, &[S::MessageTtl, S::TtlHeader]) || is_capped(queue) && drops_head
        };
        let source = &self.family.source;
        let is_at_most_once = is(source, S::DeadLetterStrategy, "at-most-once".into())
            || self.family.source_type != QueueType::Fila
                && has(source, &[S::DeadLetterExchange])
                && is_default(source, S::DeadLetterStrategy);
        let target_discards = |queue: &String| {
            let limits = [S::MaxAttempts, S::DeliveryLimit];
            let has_default_limit = self.family.paired.as_ref() != Some(queue)
                && limits.iter().any(|it| is_default(queue, *it));
            evicts(queue)
                || has(queue, &limits)
                || has_default_limit
                || is_capped(queue) && is_at_most_once
        };
        is(source, S::DeadLetterQueue, SettingValue::Flag(false))
            || is(source, S::DeadLetterOn, "failure".into()) && evicts(source)
            || self.family.targets().any(target_discards)
    }
}

pub(crate) fn number(value: &SettingValue) -> Option<u64> {
    value.as_integer()?.try_into().ok()
}

pub(crate) fn tag_in(content: Content<'_>) -> Option<u64> {
    str::from_utf8(&content.header(TAG_HEADER.as_bytes())?)
        .ok()?
        .parse()
        .ok()
}

/// `None` if the message is unreadable.
pub(crate) fn tag_of(message: &Peeked) -> Option<u64> {
    tag_in(Content::new(message.form, message.content.as_ref()?))
}

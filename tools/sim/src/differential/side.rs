//! Runs the steps of a script on one broker.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::admin::admin_call::{Bind, DeclareExchange};
use tanda_model::manage::browse::{Filter, MessageState, OpenRedrive, RedriveSource, RedriveStep};
use tanda_model::manage::messages::{ForgettingPurge, RemovalStep};
use tanda_model::manage::settings::ShowSettings;
use tanda_model::settings::{Setting, Values};
use tanda_model::{
    AdminReply, BindingSpec, Destination, Event, ExchangeSpec, GroupRequest, PublishResult,
    QueueEvent, QueueRequest, Reclassify, Request, VhostId,
};
use tanda_wire::amqp::{ShortStr, basic, queue};

use super::channel::Delivery;
use super::client::Client;
use super::message::{Tag, fila_batch};
use super::observation::{Confirmed, Observation, QueueState, Replies, granted};
use super::script::{Action, Step, Verdict};
use super::topology::{Route, SHORT_MS, Topology};
use crate::failure::{Check, Violation};
use crate::invariants::recovers::stuck;
use crate::settings::Operation;

const VHOST: VhostId = VhostId::DEFAULT;
/// Longer than every short timer.
const QUIET_MS: u64 = SHORT_MS + 100;
/// Several times the longest pause between two attempts to send a waiting dead letter.
const RETRIES_QUIET_MS: u64 = 3_000;

pub(super) struct Side<'a> {
    client: Client,
    topology: &'a Topology,
    confirmed: Confirmed,
    /// The unsettled deliveries of each queue.
    held: BTreeMap<String, Vec<Delivery>>,
    /// The queues that had no `dedup-key` at such a delivery, which therefore has no marker.
    unmarked: BTreeSet<String>,
    replies: Replies,
}

impl<'a> Side<'a> {
    pub(super) fn new(mut client: Client, topology: &'a Topology) -> Result<Self, Violation> {
        for queue in &topology.0 {
            let kind = if queue.route == Route::Direct {
                "direct"
            } else {
                "fanout"
            };
            // The exchange with the queue's name lets a publisher choose the routing key.
            for (name, kind) in [
                (queue.name.to_owned(), "fanout"),
                (queue.dead_letter_exchange(), kind),
            ] {
                let spec = ExchangeSpec {
                    name,
                    kind: kind.to_owned(),
                    durable: true,
                    ..ExchangeSpec::default()
                };
                granted(client.call(DeclareExchange { spec })?)?;
            }
        }
        Ok(Self {
            client,
            topology,
            confirmed: Confirmed::default(),
            held: BTreeMap::new(),
            unmarked: BTreeSet::new(),
            replies: Replies::default(),
        })
    }

    /// Runs a step and all that follows from it.
    pub(super) fn run(&mut self, step: &Step) -> Result<Observation, Violation> {
        self.act(step)?;
        self.quiesce()?;
        self.client.broker.assert_invariants();
        let mut replies = core::mem::take(&mut self.replies);
        replies.purged += core::mem::take(&mut self.client.channel.purged);
        replies.confirms.append(&mut self.client.channel.confirms);
        replies.confirms.sort_unstable();
        let mut queues = BTreeMap::new();
        for name in self.confirmed.queues.keys() {
            queues.insert(name.clone(), QueueState::read(&mut self.client, name)?);
        }
        if queues
            .values()
            .all(|it| it.waiting_letters().next().is_none())
        {
            self.client.await_no_receipts()?;
        }
        Ok(Observation {
            replies,
            queues,
            confirmed: self.confirmed.clone(),
        })
    }

    fn quiesce(&mut self) -> Check {
        self.client.quiesce(QUIET_MS)?;
        for queue in self.topology.0.iter().filter(|it| !it.targets.is_empty()) {
            let name = queue.name;
            if self.confirmed.queues.contains_key(name)
                && QueueState::counts(&mut self.client, name)?.dead_lettering > 0
            {
                return self.client.quiesce(RETRIES_QUIET_MS);
            }
        }
        Ok(())
    }

    fn act(
        &mut self,
        Step {
            queue: name,
            action,
        }: &Step,
    ) -> Check {
        if self.confirmed.queues.contains_key(name) == matches!(action, Action::Create(_)) {
            return Ok(());
        }
        let queue = ShortStr::clip(name);
        match action {
            Action::Create(values) => self.create(name, values)?,
            Action::Publish { tags, .. } if Tag(tags.start).is_fila() => {
                self.enqueue(name, tags.clone().map(Tag))?
            }
            Action::Publish { tags, key } => {
                // Debounce replaces no message that has become ready, so the batches must be equal.
                let goes_singly = [Setting::Debounce, Setting::DueHeader]
                    .iter()
                    .all(|it| self.confirmed.has(name, *it));
                for tag in tags.clone().map(Tag) {
                    self.client
                        .channel
                        .publish([name, key], &tag.amqp_properties(), tag);
                    if goes_singly {
                        self.client.flush()?;
                    }
                }
            }
            Action::Receive => self.receive(name)?,
            Action::Settle(verdicts, next) => {
                if next.is_some() {
                    self.sort_by_arrival(name)?;
                }
                self.settle(name, verdicts)?;
                next.iter().try_for_each(|it| self.act(it))?;
            }
            Action::Purge => self.client.channel.call(&queue::Purge {
                queue,
                no_wait: false,
            }),
            Action::PurgeAndForget => {
                let (vhost, name) = (VHOST, name.clone());
                self.replies.purged = granted(self.client.call(ForgettingPurge { vhost, name })?)?;
            }
            Action::Redrive(to) => self.redrive(name, *to)?,
            Action::Remove(key) => self.remove(name, key)?,
            Action::Update(changes) => self.configure(name, &Operation::Update(changes.clone()))?,
            Action::Policy(values) => {
                let queue_type = self.topology.find(name).map(|it| it.queue_type);
                self.configure(
                    name,
                    &Operation::Policy(queue_type.unwrap_or_default(), values.clone()),
                )?;
            }
            Action::Delete => {
                self.client.channel.call(&queue::Delete {
                    queue,
                    ..queue::Delete::default()
                });
                self.confirmed.on_deleted(name);
                self.held.remove(name);
            }
            Action::Move(node) => self.move_queue(name, *node)?,
        }
        Ok(())
    }

    fn configure(&mut self, name: &str, operation: &Operation) -> Check {
        let reply = self.client.ask(operation.request(name))?;
        if Operation::is_confirmed_by(&reply) {
            self.confirmed.apply(name, operation);
        } else {
            self.replies.refusal = Some(format!("{reply:?}"));
        }
        let (vhost, name) = (VHOST, name.to_owned());
        let effective = self
            .client
            .call(ShowSettings { vhost, name })?
            .into_iter()
            .flat_map(|it| it.effective);
        self.replies.settings = effective.map(|it| (it.0, it.1)).collect();
        Ok(())
    }

    fn create(&mut self, name: &str, values: &Values) -> Check {
        self.configure(name, &Operation::Define(values.clone()))?;
        granted(self.replies.refusal.take().map_or(Ok(()), Err))?;
        let mut bindings = vec![(name.to_owned(), "")];
        for source in &self.topology.0 {
            let keys = source.bindings().filter(|it| it.0 == name);
            bindings.extend(keys.map(|(_, key)| (source.dead_letter_exchange(), key)));
        }
        for (source, key) in bindings {
            let spec = BindingSpec {
                vhost: VHOST,
                source,
                destination: Destination::Queue(name.to_owned()),
                key: key.to_owned(),
                args: bytes::Bytes::new(),
            };
            granted(self.client.call(Bind { spec })?)?;
            // Letters may wait for this binding.
            if !key.is_empty() {
                self.quiesce()?;
            }
        }
        Ok(())
    }

    fn enqueue(&mut self, name: &str, tags: impl Iterator<Item = Tag> + Clone) -> Check {
        let request = QueueRequest::Publish(fila_batch(name, tags.clone()));
        let event = self
            .client
            .request(|reply| Request::Queue(reply, request))?;
        let Event::Queue(_, QueueEvent::Published(results)) = event else {
            return Err(stuck(&format!("a publish fails with {event:?}")));
        };
        let accepted = results
            .iter()
            .map(|it| !matches!(it, PublishResult::Refused(_)));
        self.replies.confirms.extend(tags.zip(accepted));
        Ok(())
    }

    fn receive(&mut self, name: &str) -> Check {
        let queue = ShortStr::clip(name);
        self.client.channel.call(&basic::Consume {
            queue,
            consumer_tag: queue,
            ..basic::Consume::default()
        });
        self.quiesce()?;
        self.client.channel.call(&basic::Cancel {
            consumer_tag: queue,
            no_wait: false,
        });
        self.client.flush()?;
        let held = self.held.entry(name.to_owned()).or_default();
        held.append(&mut self.client.channel.deliveries);
        // The turns of fairness keys depend on when the messages arrived.
        held.sort_by_key(|it| it.tag);
        if !self.confirmed.has(name, Setting::DedupKey) {
            self.unmarked.insert(name.to_owned());
        }
        Ok(())
    }

    /// Letters that a move or a deletion interrupts continue in their order of arrival.
    fn sort_by_arrival(&mut self, name: &str) -> Check {
        let messages = QueueState::read(&mut self.client, name)?.messages;
        let held = self.held.entry(name.to_owned()).or_default();
        for message in messages
            .iter()
            .filter(|it| it.state == MessageState::Leased)
        {
            if let Some(index) = held.iter().position(|it| it.tag == message.tag) {
                let delivery = held.remove(index);
                held.push(delivery);
            }
        }
        Ok(())
    }

    fn settle(&mut self, name: &str, verdicts: &[Verdict]) -> Check {
        let held = self.held.remove(name).unwrap_or_default();
        let lacks_marker =
            self.unmarked.remove(name) && self.confirmed.has(name, Setting::DedupKey);
        // An AMQP delivery of a Fila message does not have all its fields.
        let is_retried =
            |tag: Tag| tag.pick(name, verdicts) == Verdict::Republish && !tag.is_fila();
        if verdicts.contains(&Verdict::Republish) && !lacks_marker {
            for it in held.iter().filter(|it| is_retried(it.tag)) {
                self.client
                    .channel
                    .publish(["", name], &it.properties, it.tag);
            }
            self.quiesce()?;
        }
        for Delivery {
            number: delivery_tag,
            tag,
            ..
        } in held
        {
            let (verdict, multiple) = (tag.pick(name, verdicts), false);
            let (channel, requeue) = (&mut self.client.channel, verdict == Verdict::Requeue);
            match verdict {
                Verdict::Ack | Verdict::Republish => channel.send(&basic::Ack {
                    delivery_tag,
                    multiple,
                }),
                Verdict::Reject | Verdict::Requeue => channel.send(&basic::Nack {
                    delivery_tag,
                    multiple,
                    requeue,
                }),
            }
            self.replies.settled.push((tag, verdict));
        }
        Ok(())
    }

    fn open(&mut self, name: &str) -> Result<RedriveSource, Violation> {
        let (vhost, name) = (VHOST, name.to_owned());
        granted(self.client.call(OpenRedrive { vhost, name })?)
    }

    fn redrive(&mut self, name: &str, to: Option<&str>) -> Check {
        // Between groups, a message stays behind the head of its ordering group if that stays.
        let may_leave_head =
            self.held.contains_key(name) || to.is_none_or(|it| self.confirmed.is_limited(it));
        if may_leave_head && QueueState::counts(&mut self.client, name)?.behind > 0 {
            return Ok(());
        }
        let (source, mut next) = (self.open(name)?, 0);
        while next < source.end && to != Some(name) {
            let progress = granted(
                self.client.call(RedriveStep {
                    queue: source.queue,
                    positions: next..source.end,
                    filter: Filter::default(),
                    to: to.map(str::to_owned),
                    count: u64::MAX,
                    permitted: self
                        .topology
                        .0
                        .iter()
                        .map(|it| (it.name.to_owned(), true))
                        .collect(),
                    reclassify: Reclassify::All,
                    dry_run: None,
                })?,
            )?;
            if progress.failure.is_some() || progress.unchecked.is_some() {
                return Err(stuck(&format!("a redrive ends with {progress:?}")));
            }
            self.replies.redriven += progress.moved.values().map(|it| it.messages).sum::<u64>();
            next = progress.next;
        }
        Ok(())
    }

    fn remove(&mut self, name: &str, key: &str) -> Check {
        let (source, mut next) = (self.open(name)?, 0);
        while next < source.end {
            let progress = granted(self.client.call(RemovalStep {
                queue: source.queue,
                positions: next..source.end,
                filter: Filter {
                    fairness_key: Some(key.to_owned()),
                    ..Filter::default()
                },
                count: u64::MAX,
                dry_run: false,
            })?)?;
            self.replies.removed += progress.removed;
            next = progress.next;
        }
        Ok(())
    }

    fn move_queue(&mut self, name: &str, node: usize) -> Check {
        let Some(to) = self.client.broker.node_id(node) else {
            return Ok(());
        };
        let (vhost, name) = (VHOST, name.to_owned());
        let reply = self
            .client
            .ask(GroupRequest::Move { vhost, name, to }.into())?;
        granted((reply == AdminReply::ClusterChanged(Ok(()))).ok_or(reply))
    }
}

//! Takes one step at a time on a family, checks its queues after each, and drains the source.

use tanda_model::manage::browse::MessageState;
use tanda_model::manage::controls::ControlChange;
use tanda_model::manage::messages;
use tanda_model::settings::Setting;
use tanda_model::{PublishResult, Settlement};

use super::batches::Batches;
use super::config::{self, SOURCE};
use super::consumer::{Consumer, draw_modes, draw_subscription};
use super::costs::Costs;
use super::factor::{Action, Factor, Reached};
use super::keys::{Keys, Publish};
use super::losses::Losses;
use super::message::{self, Message};
use super::operator::Operator;
use crate::Canary;
use crate::clients::settings::requests::settlement;
use crate::failure::{Check, Violation, ensure};
use crate::faultless::{Client, Latency};
use crate::history::settings::{FamilyHistory, tag_of};
use crate::random::Random;
use crate::settings::Listing;

const KEEPS_MOVING: &str = "a queue with a consumer keeps moving";

const STEPS: usize = 60;
/// A delivery or a dead letter that is on its way arrives within this time.
const TRANSIT_MS_MAX: u64 = 10_000;
/// Longer than any pause, lease, cooldown and retry delay of a run.
const STALL_MS_MAX: u64 = 120_000;

pub(super) struct Workload<'a> {
    client: Client<'a>,
    random: Random,
    history: FamilyHistory,
    consumer: Consumer,
    costs: Costs,
    /// The source queue after the last step.
    source: Listing,
    losses: Losses,
    keys: Keys,
    batches: Option<Batches>,
    reached: Reached,
    next_tag: u64,
}

impl<'a> Workload<'a> {
    pub(super) fn create(
        mut client: Client<'a>,
        mut random: Random,
        canary: Canary,
    ) -> Result<Self, Violation> {
        let mut history = config::create(&mut client, &mut random)?;
        let of_batches = Random::stream(random.clone().draw(), "batches");
        config::set_type_header(&mut client, &mut history, random.clone().draw())?;
        let of_costs = Random::stream(random.clone().draw(), "costs");
        Ok(Self {
            costs: Costs::create(&mut client, &mut history, of_costs)?,
            batches: Batches::create(&mut client, &mut history, of_batches, canary)?,
            history,
            source: client.list(SOURCE)?,
            client,
            random,
            consumer: Consumer::default(),
            losses: Losses::default(),
            keys: Keys::default(),
            reached: Reached::default(),
            next_tag: 0,
        })
    }

    pub(super) fn run(mut self) -> Result<Reached, Violation> {
        self.consumer.stop(&mut self.client)?;
        for _ in 0..STEPS {
            if self.costs.operate(&mut self.client, &self.source)? {
                self.reached
                    .add(Factor::BucketLimit, &config::in_effect(&self.source));
            }
            match self.random.below(10) {
                draw if draw < 2 || self.source.messages.is_empty() && draw < 8 => {
                    self.publish()?
                }
                ..7 => self.operate()?,
                _ => self.consume()?,
            }
            self.end_batch()?;
        }
        if let Some(batches) = &mut self.batches {
            batches.close_all(&mut self.client)?;
        }
        self.operator().begin_drain()?;
        self.inspect()?;
        if self.random.one_in(2) {
            self.consume_on_slow_disk()?;
        }
        self.drain()?;
        Ok(self.reached)
    }

    fn draw_message(&mut self) -> Message {
        self.next_tag += 1;
        let now = self.client.broker.now;
        Message::draw(&mut self.random, self.next_tag, now, &self.source)
    }

    fn publish(&mut self) -> Check {
        let mut messages = Vec::from_iter((0..self.random.length(16)).map(|_| self.draw_message()));
        let may_park = self.source.effective(Setting::ScriptFailure) == Some(&"park".into());
        self.assign_batches(&mut messages, may_park);
        let results = message::publish(&mut self.client, &mut self.random, &messages)?;
        self.on_published(messages.into_iter().zip(results).collect(), may_park)
    }

    fn run_schedule(&mut self) -> Result<bool, Violation> {
        let mut message = self.draw_message();
        while !message.suits_schedule() {
            message = self.draw_message();
        }
        self.assign_batches(core::slice::from_mut(&mut message), true);
        let result = message.schedule(&mut self.client)?;
        self.on_published(Vec::from_iter(result.map(|it| (message, it))), true)?;
        Ok(result.is_some())
    }

    /// The fairness key of a batch is uncertain if its job may be stored before the script has run.
    fn assign_batches(&mut self, messages: &mut [Message], may_park: bool) {
        let is_certain = !may_park || self.source.effective(Setting::OnEnqueue).is_none();
        if let Some(batches) = self.batches.as_mut().filter(|_| is_certain) {
            messages.iter_mut().for_each(|it| batches.assign(it));
        }
    }

    fn on_published(&mut self, results: Vec<(Message, PublishResult)>, may_park: bool) -> Check {
        let may_park = may_park && self.source.effective(Setting::OnEnqueue).is_some();
        let debounce_keys = self.history.debounce_keys(u64::MAX);
        for (message, result) in &results {
            self.client.note(|| format!("{message:?}: {result:?}"));
            if let PublishResult::Stored(_) = result {
                self.losses.on_stored(message, &debounce_keys);
                if let Some(batches) = &mut self.batches {
                    batches.on_stored(message);
                }
                self.losses
                    .unclassified
                    .extend(may_park.then_some(message.tag));
            }
        }
        let before = self.inspect()?;
        let publish = Publish {
            before: &before,
            after: &self.source,
            losses: &self.losses,
            is_single: results.len() == 1,
            may_park,
        };
        let mut results = results.into_iter();
        results.try_for_each(|(message, result)| self.keys.on_result(&publish, message, result))
    }

    fn operate(&mut self) -> Check {
        let action = *self.random.pick(Action::ALL).unwrap_or(&Action::Update);
        let number = u32::try_from(self.random.between(1, 3)).ok();
        let pause_ms = Some(self.random.between(1, 1_000));
        let mut operator = self.operator();
        let has_acted = match action {
            Action::Update => operator.configure(false),
            Action::Policy => operator.configure(true),
            Action::Pause => operator.control(ControlChange::Pause(pause_ms)),
            Action::Limit => operator.control(ControlChange::Limit(number)),
            Action::Weight => operator.control(ControlChange::Weight(number)),
            Action::Cancel => operator.cancel(),
            Action::Release => operator.on_message(messages::Action::Release),
            Action::Remove => operator.remove(),
            Action::Purge => operator.purge(),
            Action::Redrive => operator.redrive(),
            Action::Move => operator.move_queue(),
            Action::RunSchedule => self.run_schedule(),
        }?;
        if let Some(batches) = &mut self.batches {
            batches.action = Some(action);
        }
        if has_acted {
            let settings = config::in_effect(&self.source);
            self.reached.add(Factor::Action(action), &settings);
        }
        self.inspect().map(drop)
    }

    fn end_batch(&mut self) -> Check {
        if let Some(batches) = &mut self.batches
            && let Some(action) = batches.operate(&mut self.client, &mut self.losses)?
        {
            self.reached
                .add(Factor::Batch(action), &config::in_effect(&self.source));
            self.inspect()?;
        }
        Ok(())
    }

    const fn operator(&mut self) -> Operator<'_, 'a> {
        Operator {
            client: &mut self.client,
            random: &mut self.random,
            history: &mut self.history,
            losses: &mut self.losses,
            source: &self.source,
        }
    }

    fn consume(&mut self) -> Check {
        let choose = || match self.random.below(4) {
            0 => Settlement::Reject,
            _ => settlement(&mut self.random, true),
        };
        self.consumer
            .settle(&mut self.client, &mut self.losses, choose)?;
        if self.random.one_in(16) {
            self.slow_down();
        }
        let modes = draw_modes(&mut self.random);
        self.consumer
            .start(&mut self.client, &mut self.random, modes)?;
        self.client.pass(self.random.length(2_000) as u64)?;
        self.client.broker.latency = Latency::default();
        if self.random.one_in(2) {
            self.consumer.stop(&mut self.client)?;
        }
        self.inspect().map(drop)
    }

    /// A group may hold a throttled delivery back for a second, which these times often exceed.
    fn slow_down(&mut self) {
        let mut latency = Latency::default();
        match self.random.one_in(2) {
            true => latency.read_ms = self.random.between(200, 2_000),
            false => latency.data_sync_ms = self.random.between(600, 1_400),
        }
        self.client.note(|| format!("{latency:?}"));
        self.client.broker.latency = latency;
    }

    /// A message must arrive while the disk stays slow, unless none can be delivered.
    fn consume_on_slow_disk(&mut self) -> Check {
        self.consumer.stop(&mut self.client)?;
        self.publish()?;
        self.acknowledge()?;
        self.slow_down();
        let modes = draw_subscription(&mut self.random);
        self.consumer
            .start(&mut self.client, &mut self.random, modes)?;
        let began = self.client.broker.now;
        while !self.receive() {
            let listed = Listing::peek(SOURCE, &mut |it| self.client.ask(it))?;
            let due = [
                MessageState::Ready,
                MessageState::Throttled,
                MessageState::Leased,
            ];
            let Some(waiting) = listed.iter().find(|it| due.contains(&it.state)) else {
                break;
            };
            let waited_ms = began.until(self.client.broker.now);
            ensure(waited_ms < STALL_MS_MAX, KEEPS_MOVING, || {
                format!("{waiting:?} is not delivered from a slow disk")
            })?;
            self.client.pass(2_000)?;
        }
        self.client.broker.latency = Latency::default();
        self.inspect().map(drop)
    }

    fn drain(&mut self) -> Check {
        let modes = draw_subscription(&mut self.random);
        let mut moved_at = self.client.broker.now;
        while let Some(waiting) = self.source.messages.first() {
            let waited_ms = moved_at.until(self.client.broker.now);
            ensure(waited_ms < STALL_MS_MAX, KEEPS_MOVING, || {
                format!("{waiting:?} does not leave its queue")
            })?;
            self.operator().unblock()?;
            // A consumer timeout may have ended the previous subscription.
            self.consumer
                .start(&mut self.client, &mut self.random, modes.clone())?;
            let end = self.client.broker.now.after_ms(500 + waited_ms);
            while self.client.broker.now < end {
                self.acknowledge()?;
                self.client.pass(10)?;
            }
            if self.inspect()?.messages.len() > self.source.messages.len() {
                moved_at = self.client.broker.now;
            }
        }
        Ok(())
    }

    fn acknowledge(&mut self) -> Check {
        self.receive();
        self.consumer
            .settle(&mut self.client, &mut self.losses, || Settlement::Ack)
    }

    /// Returns whether a message has arrived.
    fn receive(&mut self) -> bool {
        self.costs.receive(&mut self.client);
        let modes = self.consumer.receive(&mut self.client, &mut self.losses);
        for mode in &modes {
            self.reached
                .add(Factor::Mode(*mode), &config::in_effect(&self.source));
        }
        !modes.is_empty()
    }

    /// Checks the queues, and returns the previous listing of the source.
    fn inspect(&mut self) -> Result<Listing, Violation> {
        let deadline = self.client.broker.now.after_ms(TRANSIT_MS_MAX);
        loop {
            // Jobs move between the listings of a pass, which can outlast the deadline.
            let is_last = self.client.broker.now >= deadline;
            let source = self.client.list(SOURCE)?;
            let mut letters = Vec::new();
            for name in self.history.family.targets() {
                letters.extend(Listing::peek(name, &mut |it| self.client.ask(it))?);
            }
            self.receive();
            self.client.note(|| {
                let own = source
                    .messages
                    .iter()
                    .filter_map(|it| Some((tag_of(it)?, it.state)));
                let letters = Vec::from_iter(letters.iter().filter_map(tag_of));
                let pending = &source.settings.policy.pending;
                format!(
                    "  {:?}, dead {letters:?}, pending {pending:?}",
                    Vec::from_iter(own)
                )
            });
            self.costs.check(&source)?;
            let of_batches = self.batches.as_mut().map_or(Ok(()), |it| {
                it.check(
                    &mut self.client,
                    &source.messages,
                    &letters,
                    &self.consumer.completed,
                )
            });
            let checked =
                of_batches.and_then(|()| self.losses.check(source.messages.iter().chain(&letters)));
            if checked.is_ok() || is_last {
                checked?;
                self.keys.check_order(&source)?;
                self.client.broker.assert_invariants();
                return Ok(core::mem::replace(&mut self.source, source));
            }
            self.client.pass(1_000)?;
        }
    }
}

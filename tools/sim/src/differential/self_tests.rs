//! Scenarios for the differential test's own checks; see [`crate::self_tests`].

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test may panic"
)]

use tanda_model::DepartureReason;
use tanda_model::manage::browse::MessageState;
use tanda_model::settings::{Setting, Values};

use super::audit::Audit;
use super::client::Client;
use super::compare;
use super::message::Tag;
use super::observation::{Message, Observation, QueueState};
use super::races::Races;
use super::script::{Action, Step, Verdict};
use super::side::Side;
use super::topology::{ROUTING_KEYS, Scope, Topology};
use crate::Canary;
use crate::faultless::{Broker, Layout};
use crate::random::Random;

pub fn letters_for_several_full_keys_race_when_their_target_gains_room() {
    let topology = Topology::draw_congested(&mut Random::stream(0, "test"), Scope::Plain);
    let source = &topology.0[0];
    let target = source.targets[0];
    let mut limited = Values::default();
    limited.set(Setting::MaxLengthPerKey, Some(1.into()));
    let mut routed = Values::default();
    let exchange = source.dead_letter_exchange();
    routed.set(Setting::DeadLetterExchange, Some(exchange.as_str().into()));
    routed.set(Setting::DeadLetterStrategy, Some("at-least-once".into()));
    let key = ROUTING_KEYS[0];
    let steps = [
        (target, Action::Create(limited)),
        (source.name, Action::Create(routed)),
        (source.name, Action::Publish { tags: 0..20, key }),
        (source.name, Action::Receive),
        (source.name, Action::Settle(&[Verdict::Reject], None)),
        (target, Action::Purge),
    ];
    let steps = steps.map(|(queue, action)| Step {
        queue: queue.to_owned(),
        action,
    });
    for shards in [0, 2] {
        let broker = Broker::start(0, Layout::new(1, shards), Canary::None).unwrap();
        let mut side = Side::new(Client::connect(broker).unwrap(), &topology).unwrap();
        let mut audit = Audit::new(&topology);
        for step in &steps {
            audit.check(step, side.run(step).unwrap()).unwrap();
            let is_race = matches!(step.action, Action::Purge);
            assert_eq!(audit.raced.contains(target), is_race, "{step}");
        }
    }
}

pub fn the_order_of_letters_may_differ_only_if_they_evict_and_can_fill_a_key() {
    for (evicted, per_key_max, expected) in [(1, 2, EXCUSED), (1, 3, REPORTED), (0, 2, REPORTED)] {
        let letters = Letters {
            arrived: 3,
            evicted,
            per_key_max,
        };
        let result = letters.compare(|it| it.messages.reverse());
        assert_eq!(result, expected, "{letters:?}");
    }
}

pub fn deduplication_keys_may_differ_only_if_several_letters_arrive_and_evict() {
    for (arrived, evicted, expected) in [(2, 1, EXCUSED), (1, 1, REPORTED), (2, 0, REPORTED)] {
        let letters = Letters {
            arrived,
            evicted,
            per_key_max: 10,
        };
        let result = letters.compare(|it| it.dedup_keys += 1);
        assert_eq!(result, expected, "{letters:?}");
    }
}

pub fn the_trial_after_a_cooldown_may_differ_only_among_letters_of_different_priorities() {
    let topology = Topology::draw_congested(&mut Random::stream(0, "test"), Scope::Plain);
    let target = topology.0[0].targets[0];
    let letters = Letters {
        arrived: 2,
        evicted: 0,
        per_key_max: 10,
    };
    for (has_cooldown, priority, expected) in [
        (true, 1, EXCUSED),
        (true, 0, REPORTED),
        (false, 1, REPORTED),
    ] {
        let [single, groups] = [1, 0].map(|trial| {
            let mut state = letters.target();
            state
                .messages
                .iter_mut()
                .for_each(|it| it.fairness_key.clear());
            state.messages[1].priority = priority;
            state.messages[trial].state = MessageState::Leased;
            let mut after = letters.observe(target, state);
            let values = after.confirmed.queues.get_mut(target).unwrap();
            values.set(Setting::CooldownAfter, has_cooldown.then(|| 1.into()));
            audit(
                &topology,
                &letters.observe(target, QueueState::default()),
                after,
            )
        });
        let result = compare::have_diverged(&single, &groups).map_err(|it| it.invariant);
        assert_eq!(result, expected, "{has_cooldown}, {priority}");
    }
}

fn audit<'a>(topology: &'a Topology, before: &Observation, after: Observation) -> Audit<'a> {
    let races = Races {
        before,
        after: &after,
    };
    let mut audit = Audit::new(topology);
    audit.raced = races.affected(topology);
    audit.raced_keys = races.affected_keys(topology);
    audit.last = after;
    audit
}

const EXCUSED: Result<bool, &str> = Ok(true);
const REPORTED: Result<bool, &str> = Err("same_fate");

/// A step in which dead letters arrive at an empty target.
#[derive(Debug)]
struct Letters {
    arrived: u64,
    evicted: u64,
    per_key_max: u64,
}

impl Letters {
    /// Compares a single node with groups whose target has the bug.
    fn compare(&self, bug: fn(&mut QueueState)) -> Result<bool, &'static str> {
        let topology = Topology::draw_congested(&mut Random::stream(0, "test"), Scope::Plain);
        let single = self.audit(&topology, |_| ());
        let groups = self.audit(&topology, bug);
        compare::have_diverged(&single, &groups).map_err(|it| it.invariant)
    }

    fn audit<'a>(&self, topology: &'a Topology, bug: fn(&mut QueueState)) -> Audit<'a> {
        let target = topology.0[0].targets[0];
        let mut state = self.target();
        bug(&mut state);
        let before = self.observe(target, QueueState::default());
        audit(topology, &before, self.observe(target, state))
    }

    fn target(&self) -> QueueState {
        let mut state = QueueState::default();
        let messages = (self.evicted..self.arrived).map(Tag).map(|tag| Message {
            tag,
            state: MessageState::Ready,
            fairness_key: tag.0.to_string(),
            routing_key: String::new(),
            weight: 1,
            priority: 0,
            has_headers: true,
            death: None,
        });
        state.messages.extend(messages);
        state.ledger.arrived = self.arrived;
        state
            .ledger
            .add_departures(DepartureReason::DroppedOverflow, self.evicted);
        state
    }

    fn observe(&self, target: &str, state: QueueState) -> Observation {
        let mut values = Values::default();
        values.set(Setting::MaxLengthPerKey, Some(self.per_key_max.into()));
        let mut seen = Observation::default();
        seen.confirmed.queues.insert(target.to_owned(), values);
        seen.queues.insert(target.to_owned(), state);
        seen
    }
}

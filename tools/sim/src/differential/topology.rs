//! Draws the queues, the routes of their dead letters, and their settings.
//!
//! No result may depend on which of two queues is faster. Each queue therefore gets dead letters
//! from one source only. The exception is [`SINK`], in which the order of messages has no effect.

use std::collections::BTreeSet;

use tanda_model::settings::{QueueType, Setting, SettingValue, Values};
use tanda_model::{KeyKind, KeyPart};

use super::message::{GROUP_HEADER, JOB_HEADER, PRIORITY_MAX};
use crate::random::Random;
use crate::settings::DUE_HEADER;

pub(super) type Name = &'static str;

pub(super) const SINK: Name = "sink";
const NAMES: [Name; 5] = ["a", "b", "c", "d", "e"];
pub(super) const ROUTING_KEYS: [&str; 2] = ["left", "right"];

/// A timer either ends within the step that starts it, or outlasts the run.
pub(super) const SHORT_MS: u64 = 300;
/// A debounce ends so soon that a short TTL after it still ends within the step.
const DEBOUNCE_MS: u64 = 40;
const LONG_MS: u64 = 86_400_000;

#[derive(Debug)]
pub(super) struct Topology(pub(super) Vec<Queue>);

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) name: Name,
    pub(super) queue_type: QueueType,
    pub(super) route: Route,
    pub(super) targets: Vec<Name>,
    /// A target has a TTL or a length limit, but not both: its room would depend on the time.
    may_expire: bool,
    pub(super) may_fill: bool,
    /// The queue is created with these values instead of drawn ones.
    preset: Vec<(Setting, SettingValue)>,
    pub(super) scope: Scope,
}

/// Which settings and requests a run draws.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// Those of `--plain`, which leaves out the settings for jobs.
    Plain,
    /// All but cooldowns, which a move forgets.
    WithMoves,
    All,
}

/// How a queue's dead letters find their targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    None,
    Automatic,
    Named,
    Fanout,
    /// A direct exchange, with the message's own routing key.
    Direct,
}

impl Topology {
    pub(super) fn draw(random: &mut Random, scope: Scope) -> Self {
        let count = 2 + random.index(NAMES.len() - 1);
        // The sources form a tree. A source of its root closes a retry loop.
        let root_source = random.one_in(2).then(|| random.length(count - 1));
        let mut sources = vec![root_source];
        sources.extend((1..count).map(|index| Some(random.index(index))));
        let mut queues = Vec::new();
        for (index, (name, source)) in NAMES.into_iter().zip(&sources).enumerate() {
            let targets = NAMES
                .into_iter()
                .zip(&sources)
                .filter(|it| *it.1 == Some(index));
            let mut targets: Vec<_> = targets.map(|it| it.0).collect();
            targets.extend(random.one_in(4).then_some(SINK));
            let routes: &[Route] = match targets.len() {
                0 => &[Route::None, Route::Automatic],
                1 => &[Route::Named, Route::Named, Route::Fanout, Route::Direct],
                _ => &[Route::Fanout, Route::Direct],
            };
            let may_expire = root_source == Some(index) || random.one_in(4);
            queues.push(Queue {
                name,
                queue_type: random.pick(&QueueType::ALL).copied().unwrap_or_default(),
                route: random.pick(routes).copied().unwrap_or(Route::None),
                targets,
                may_expire,
                may_fill: !may_expire || source.is_none(),
                preset: Vec::new(),
                scope,
            });
        }
        queues.push(Queue {
            name: SINK,
            queue_type: QueueType::Classic,
            route: Route::None,
            targets: Vec::new(),
            may_expire: false,
            may_fill: false,
            preset: Vec::new(),
            scope,
        });
        Self(queues)
    }

    /// A topology in which the first queue's letters wait for one of several targets. Chance alone
    /// would rarely produce it.
    pub(super) fn draw_congested(random: &mut Random, scope: Scope) -> Self {
        loop {
            let mut topology = Self::draw(random, scope);
            if let [source, target, ..] = topology.0.as_mut_slice()
                && source.targets.len() > 1
                && target.may_fill
            {
                source.may_fill = false;
                source.preset = vec![(Setting::DeadLetterStrategy, "at-least-once".into())];
                target.preset = vec![
                    (Setting::MaxLength, 5.into()),
                    (Setting::Overflow, "reject-publish".into()),
                ];
                return topology;
            }
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<&Queue> {
        self.0.iter().find(|it| it.name == name)
    }
}

impl Queue {
    pub(super) fn dead_letter_exchange(&self) -> String {
        format!("from-{}", self.name)
    }

    /// Each target with a routing key. Messages sent by name have the queue's name as key.
    pub(super) fn bindings(&self) -> impl Iterator<Item = (Name, &'static str)> {
        let by_key = self
            .targets
            .iter()
            .copied()
            .zip(ROUTING_KEYS.into_iter().cycle());
        by_key.chain(self.targets.first().map(|it| (*it, self.name)))
    }

    /// The targets of a dead letter with this routing key.
    pub(super) fn targets_of(&self, routing_key: &str) -> BTreeSet<Name> {
        self.bindings()
            .filter(|(_, key)| self.route != Route::Direct || *key == routing_key)
            .map(|(target, _)| target)
            .collect()
    }

    /// The settings with which the queue is created.
    pub(super) fn draw_definition(&self, random: &mut Random) -> Values {
        let mut values = self.draw_settings(random);
        let (setting, target) = match (self.route, self.targets.first()) {
            (Route::Named, Some(name)) => (Setting::DeadLetterQueue, (*name).into()),
            (Route::Fanout | Route::Direct, _) => (
                Setting::DeadLetterExchange,
                self.dead_letter_exchange().as_str().into(),
            ),
            (route, _) => (
                Setting::DeadLetterQueue,
                SettingValue::Flag(route == Route::Automatic),
            ),
        };
        values.set(setting, Some(target));
        for (setting, value) in &self.preset {
            values.set(*setting, Some(value.clone()));
        }
        values.set(Setting::QueueType, Some(self.queue_type.name().into()));
        values.set(
            Setting::MaxPriority,
            random.one_in(2).then(|| u64::from(PRIORITY_MAX).into()),
        );
        values
    }

    /// Settings for a queue, an update or a policy. Each row has a setting, the percentage of the
    /// draws that have it, and its values.
    pub(super) fn draw_settings(&self, random: &mut Random) -> Values {
        let numbers = |all: &[u64]| {
            all.iter()
                .map(|it| SettingValue::from(*it))
                .collect::<Vec<_>>()
        };
        let words = |all: &[&str]| all.iter().map(|it| SettingValue::from(*it)).collect();
        let key = |kind, name: &str| {
            SettingValue::of_key(&[KeyPart {
                kind,
                name: name.to_owned(),
            }])
        };
        let [expires, fills, has_order] =
            [self.may_expire, self.may_fill, self.name != SINK].map(u64::from);
        let overflows = [
            "drop-head",
            "reject-publish",
            "reject-publish",
            "reject-publish-dlx",
        ];
        let strategies = ["at-most-once", "at-least-once", "at-least-once"];
        let dedup_keys = vec![key(KeyKind::Header, JOB_HEADER), key(KeyKind::Payload, "")];
        let mut values = Values::default();
        for (setting, percent, choices) in [
            (
                Setting::MessageTtl,
                80 * expires,
                numbers(&[SHORT_MS, SHORT_MS, SHORT_MS, LONG_MS]),
            ),
            (Setting::MaxLength, 40 * fills, numbers(&[2, 5, 20, 550])),
            (Setting::MaxLengthBytes, 8 * fills, numbers(&[30, 100])),
            (Setting::MaxLengthPerKey, 5 * fills, numbers(&[2, 10])),
            (Setting::Overflow, 80 * fills, words(&overflows)),
            (Setting::DeliveryLimit, 25, numbers(&[0, 1])),
            (Setting::MaxAttempts, 15, numbers(&[1, 2])),
            (Setting::Durability, 15, words(&["committed", "fast"])),
            (Setting::DeadLetterStrategy, 70, words(&strategies)),
            (Setting::DeadLetterOn, 10, words(&["failure", "all"])),
            (Setting::FairnessKey, 15, words(&[GROUP_HEADER])),
            (Setting::OrderingKey, 12 * has_order, words(&[GROUP_HEADER])),
            (Setting::DedupKey, 30, dedup_keys),
            (Setting::DedupWindow, 100, numbers(&[SHORT_MS / 2, LONG_MS])),
        ] {
            if random.percent(percent) {
                values.set(setting, random.pick(&choices).cloned());
            }
        }
        if self.scope > Scope::Plain {
            self.draw_job_settings(random, &mut values);
        }
        values
    }

    fn draw_job_settings(&self, random: &mut Random, values: &mut Values) {
        use Setting as S;
        let debounce_ms = DEBOUNCE_MS * random.below(2);
        let rows: [(u64, &[(Setting, SettingValue)]); 7] = [
            (
                15 * u64::from(self.may_fill),
                &[(S::Overflow, "drop-largest".into())],
            ),
            (20, &[(S::PriorityScope, "key".into())]),
            (20, &[(S::DueHeader, DUE_HEADER.into())]),
            (
                20,
                &[
                    (S::RetryJitter, 50.into()),
                    (S::MaxWait, 1000.into()),
                    (S::ExpectDrops, SettingValue::Flag(true)),
                ],
            ),
            (
                20,
                &[
                    (S::DedupDeadLetters, SettingValue::Flag(false)),
                    (S::BatchHeader, GROUP_HEADER.into()),
                    (S::BatchRetention, 1000.into()),
                    (S::CostHeader, GROUP_HEADER.into()),
                    (S::TypeHeader, GROUP_HEADER.into()),
                ],
            ),
            (
                20 * u64::from(self.scope == Scope::All),
                &[
                    (S::CooldownAfter, 1.into()),
                    (S::CooldownInitial, 50.into()),
                    (S::CooldownMax, 100.into()),
                ],
            ),
            (
                10 * u64::from(self.name != SINK),
                &[
                    (S::OrderingKey, GROUP_HEADER.into()),
                    (S::Debounce, debounce_ms.into()),
                    (S::DebounceMax, (2 * DEBOUNCE_MS).into()),
                ],
            ),
        ];
        for (_, row) in rows.into_iter().filter(|it| random.percent(it.0)) {
            for (setting, value) in row {
                values.set(*setting, Some(value.clone()));
            }
        }
    }
}

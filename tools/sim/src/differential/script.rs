//! Draws the steps of a run, and describes them.

use core::fmt;
use core::ops::Range;

use tanda_model::settings::{Changes, Setting, SettingValue, Values};

use super::message::Tag;
use super::topology::{Name, Queue, ROUTING_KEYS, Route, SINK, Scope, Topology};
use crate::faultless::Layout;
use crate::random::Random;
use crate::settings::is_policy_key;

const STEPS_MIN: usize = 36;
/// More than one batch of letters between groups, even without the duplicates.
const BURST_MESSAGES: u64 = 600;

/// An action on a queue. It is left out if the queue does not exist.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) queue: String,
    pub(super) action: Action,
}

#[derive(Clone, Debug)]
pub(super) enum Action {
    Create(Values),
    Publish {
        tags: Range<u64>,
        key: &'static str,
    },
    /// Receives and holds all messages that the queue delivers.
    Receive,
    /// Settles each held message with one of the verdicts. The next step follows without a pause.
    Settle(&'static [Verdict], Option<Box<Step>>),
    Purge,
    /// Without a destination, each message returns to the queue that dead-lettered it.
    Redrive(Option<Name>),
    /// Removes the messages of a fairness key.
    Remove(&'static str),
    /// Purges the queue, and forgets the deduplication keys of the purged messages.
    PurgeAndForget,
    Update(Changes),
    /// No values delete the policy.
    Policy(Values),
    Delete,
    /// Has this node lead the queue.
    Move(usize),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Verdict {
    #[default]
    Ack,
    Reject,
    Requeue,
    /// Publishes the delivery again with its headers, and acknowledges it.
    Republish,
}

pub(super) struct Script<'a> {
    random: &'a mut Random,
    topology: &'a Topology,
    layout: Layout,
    steps: Vec<Step>,
    next_tag: u64,
    has_burst_left: bool,
}

impl<'a> Script<'a> {
    pub(super) fn draw(
        random: &'a mut Random,
        topology: &'a Topology,
        layout: Layout,
    ) -> Vec<Step> {
        let mut script = Self {
            has_burst_left: random.one_in(5),
            next_tag: random.below(1_000),
            random,
            topology,
            layout,
            steps: Vec::new(),
        };
        topology.0.iter().rev().for_each(|it| script.create(it));
        if let Some(first) = topology.0.first() {
            for key in ROUTING_KEYS {
                script.publish_with(first, key);
                script.consume(first);
            }
        }
        while script.steps.len() < STEPS_MIN {
            // The first queues have the most targets.
            if let Some(queue) = topology.0.get(script.random.length(topology.0.len()) - 1) {
                script.publish(queue);
                script.follow(queue);
            }
        }
        script.steps
    }

    fn push(&mut self, queue: &str, action: Action) {
        let queue = queue.to_owned();
        self.steps.push(Step { queue, action });
    }

    fn create(&mut self, queue: &Queue) {
        let values = queue.draw_definition(self.random);
        self.push(queue.name, Action::Create(values));
    }

    fn publish(&mut self, queue: &Queue) {
        let key = self.random.pick(&ROUTING_KEYS).copied().unwrap_or_default();
        self.publish_with(queue, key);
    }

    fn publish_with(&mut self, queue: &Queue, key: &'static str) {
        let count = match core::mem::take(&mut self.has_burst_left) {
            true => BURST_MESSAGES,
            false => self.random.between(1, 12),
        };
        let start = self.next_tag + Tag::FILA_MIN * u64::from(self.random.one_in(4));
        // The next publish may repeat some of the messages.
        self.next_tag += count - u64::from(self.random.one_in(4));

        self.push(
            queue.name,
            Action::Publish {
                tags: start..start + count,
                key,
            },
        );
    }

    /// Acts on a queue, and then on the queues that its messages are likely to reach.
    fn follow(&mut self, queue: &Queue) {
        if self.random.one_in(2) {
            self.operate(queue);
        }
        if self.random.percent(75) {
            self.consume(queue);
        }
        if queue.route == Route::Automatic && self.random.one_in(2) {
            let action = if self.random.one_in(4) {
                Action::Purge
            } else {
                self.draw_redrive()
            };
            self.push(&format!("{}.dlq", queue.name), action);
        }
        let target = self
            .random
            .pick(&queue.targets)
            .and_then(|it| self.topology.find(it));
        if let Some(target) = target.filter(|_| self.random.percent(65)) {
            self.follow(target);
        }
    }

    fn consume(&mut self, queue: &Queue) {
        use Verdict::{Ack, Reject, Republish, Requeue};
        self.push(queue.name, Action::Receive);
        if self.random.one_in(6) {
            self.operate(queue);
        }
        let verdicts: &[Verdict] = match self.random.below(8) {
            0 => &[Ack],
            1 => &[Requeue],
            2 => &[Ack, Republish],
            3 => &[Ack, Reject, Requeue],
            _ => &[Reject],
        };
        let target = self.random.pick(&queue.targets).copied();
        // The overflow that the rejections cause could return before or after the next step.
        let may_return = self
            .topology
            .0
            .first()
            .is_some_and(|root| root.may_fill && queue.targets.contains(&root.name));
        let next = match self.random.below(12) {
            _ if verdicts != [Reject] => None,
            0 | 1 if !may_return => Some((queue.name, Action::Purge)),
            2 if !may_return => Some((queue.name, Action::Delete)),
            3 | 4 => Some(queue.name).zip(self.draw_move()),
            5 | 6 => target.zip(self.draw_move()),
            _ => None,
        };
        let is_deleted = matches!(next, Some((_, Action::Delete)));
        let next = next.map(|(name, action)| {
            Box::new(Step {
                queue: name.to_owned(),
                action,
            })
        });
        self.push(queue.name, Action::Settle(verdicts, next));
        if is_deleted {
            self.create(queue);
        }
    }

    fn operate(&mut self, queue: &Queue) {
        let action = match self.random.below(13) {
            0 | 1 if queue.scope > Scope::Plain && self.random.one_in(2) => Action::PurgeAndForget,
            0 => Action::Purge,
            1 => Action::Remove("x"),
            2 | 3 => Action::Update(self.draw_changes(queue)),
            4 | 5 => {
                let values = queue.draw_settings(self.random);
                Action::Policy(values.filtered(|it| is_policy_key(it, queue.queue_type)))
            }
            6 => Action::Policy(Values::default()),
            7 => {
                self.push(queue.name, Action::Delete);
                if let Some(source) = self
                    .topology
                    .0
                    .iter()
                    .find(|it| it.targets.contains(&queue.name))
                {
                    self.publish(source);
                    self.consume(source);
                }
                return self.create(queue);
            }
            8 | 9 => self.draw_move().unwrap_or(Action::Redrive(None)),
            // One destination would get the sink's messages in an arbitrary order.
            _ if queue.name == SINK => Action::Redrive(None),
            _ => self.draw_redrive(),
        };
        self.push(queue.name, action);
    }

    fn draw_move(&mut self) -> Option<Action> {
        (self.layout.nodes > 1).then(|| Action::Move(self.random.index(self.layout.nodes)))
    }

    fn draw_redrive(&mut self) -> Action {
        let to = self.random.pick(&self.topology.0).map(|it| it.name);
        Action::Redrive(to.filter(|_| self.random.one_in(2)))
    }

    fn draw_changes(&mut self, queue: &Queue) -> Changes {
        let mut changes = Changes::from(queue.draw_settings(self.random));
        // With the defaults of these limits, a timer could outlast its step and end during the run.
        let is_limit = |it| matches!(it, Setting::CooldownMax | Setting::DebounceMax);
        changes
            .0
            .retain(|it| is_limit(it.0) || self.random.one_in(2));
        for (setting, value) in &mut changes.0 {
            let is_kept = is_limit(*setting) || *setting == Setting::DedupWindow;
            value.take_if(|_| !is_kept && self.random.one_in(3));
        }
        changes
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let queue = &self.queue;
        match &self.action {
            Action::Create(values) => write!(f, "create {queue}:{}", list(&values.clone().into())),
            Action::Publish { tags, key } => write!(f, "publish #{tags:?} to {queue}, key {key}"),
            Action::Receive => write!(f, "receive from {queue}"),
            Action::Settle(verdicts, None) => write!(f, "settle {queue} with {verdicts:?}"),
            Action::Settle(verdicts, Some(next)) => {
                write!(f, "settle {queue} with {verdicts:?}, and at once {next}")
            }
            Action::Purge => write!(f, "purge {queue}"),
            Action::PurgeAndForget => write!(f, "purge {queue}, and forget its keys"),
            Action::Redrive(to) => write!(f, "redrive {queue} to {}", to.unwrap_or("its sources")),
            Action::Remove(key) => write!(f, "remove the key {key} from {queue}"),
            Action::Update(changes) => write!(f, "update {queue}:{}", list(changes)),
            Action::Policy(values) if *values == Values::default() => {
                write!(f, "delete the policy of {queue}")
            }
            Action::Policy(values) => write!(
                f,
                "set a policy for {queue}:{}",
                list(&values.clone().into())
            ),
            Action::Delete => write!(f, "delete {queue}"),
            Action::Move(node) => write!(f, "move {queue} to node {node}"),
        }
    }
}

fn list(changes: &Changes) -> String {
    let text = |value: &SettingValue| match value.to_key().filter(|_| value.as_text().is_none()) {
        Some(parts) => parts
            .iter()
            .map(|it| format!("{:?}({})", it.kind, it.name))
            .collect(),
        None => tanda_model::topology::args::display_value(&value.to_amqp()),
    };
    let entries = changes.0.iter().map(|(setting, value)| {
        let value = value.as_ref().map_or_else(|| "default".to_owned(), text);
        format!(" {}={value}", setting.name())
    });
    entries.collect()
}

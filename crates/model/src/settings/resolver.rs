//! Finds the effective value of a setting among the queue, its policies and the defaults.

use serde::{Deserialize, Serialize};

use super::SettingValue::{Flag, Integer};
use super::{
    DefaultValue, KeyValue, Precedence, QueueDefinition, QueueType, Setting, SettingValue, Values,
};
use crate::parameter::definition::lower_limit;
use crate::{Backoff, Defaults, MissingOrderingKey, Ordering, RetryPolicy, ThrottleSpec};

const RETRY: [Setting; 3] = [
    Setting::RetryBackoff,
    Setting::RetryInitial,
    Setting::RetryMax,
];

const COOLDOWN_INITIAL_MS: i64 = 5_000;
const COOLDOWN_MAX_MS: i64 = 300_000;

/// Where an effective value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// The queue's type, the broker's configuration, or the source of a dead-letter queue.
    Default,
    /// The queue's creation or an update.
    Queue,
    /// The queue's policy.
    Policy,
    /// The queue's operator policy.
    OperatorPolicy,
}

/// What a policy and an operator policy set on queues of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyValues {
    /// The merged values of the keys that reach the type.
    pub values: Values,
    /// The settings whose value is the operator policy's.
    pub of_operator: Vec<Setting>,
    /// The value of `throttles`, with the names that they have in the virtual host.
    pub throttles: Vec<ThrottleSpec>,

    /// The operator policy's `max-in-flight-per-key`.
    pub key_in_flight_cap: Option<u32>,
    /// The ordering that the policy asks for, even if its key does not reach the type.
    pub ordering: Option<Ordering>,
}

impl PolicyValues {
    /// The value of [`Self::ordering`] for a policy's definition.
    pub fn ordering_of(definition: &Values) -> Option<Ordering> {
        let is_given = definition.has(Setting::Ordering) || definition.has(Setting::OrderingKey);
        let queue = QueueDefinition {
            values: is_given.then(|| definition.clone())?,
            ..QueueDefinition::default()
        };
        Some(Resolver::new(&queue, None, &Defaults::default()).ordering())
    }
}

/// The layers of one queue's settings.
#[derive(Clone, Copy, Debug)]
pub struct Resolver<'a> {
    pub(super) queue: &'a QueueDefinition,
    pub(super) policy: Option<&'a PolicyValues>,
    defaults: &'a Defaults,
}

impl<'a> Resolver<'a> {
    /// Combines the layers.
    pub const fn new(
        queue: &'a QueueDefinition,
        policy: Option<&'a PolicyValues>,
        defaults: &'a Defaults,
    ) -> Self {
        Self {
            queue,
            policy,
            defaults,
        }
    }

    /// The effective value; `None` if the feature is off.
    pub fn get(&self, setting: Setting) -> Option<SettingValue> {
        if RETRY.contains(&setting) {
            return Defaults {
                retry: self.retry()?,
                ..*self.defaults
            }
            .value(setting);
        }
        if let (Precedence::Both, Some(SettingValue::List(own)), Some(SettingValue::List(more))) = (
            setting.spec().precedence,
            self.queue.values.get(setting),
            self.of_policy(setting),
        ) {
            return Some(SettingValue::List([&**own, &**more].concat().into()));
        }
        self.given(setting)
            .cloned()
            .or_else(|| self.default(setting))
    }

    /// Where the effective value comes from.
    pub fn source(&self, setting: Setting) -> Source {
        let queue = self.queue;
        // A policy's delay can turn the queue's backoff on, and move its other delay.
        if RETRY.contains(&setting)
            && !self.policy_wins(setting)
            && queue
                .values
                .get(setting)
                .is_some_and(|own| self.get(setting).as_ref() != Some(own))
            && let Some(cause) = RETRY.into_iter().find(|it| self.policy_wins(*it))
        {
            return self.source(cause);
        }
        if let Some(policy) = self.policy.filter(|_| self.policy_wins(setting)) {
            let is_operator = policy.of_operator.contains(&setting);
            return if is_operator {
                Source::OperatorPolicy
            } else {
                Source::Policy
            };
        }
        let own = queue.values.get(setting);
        let is_own = match setting.default_in(queue.queue_type) {
            _ if queue.is_dead_letter_queue => queue.dead_letter_values.has(setting),
            _ if setting.spec().is_fixed => true,
            // The queue holds a copy of such a default.
            DefaultValue::Broker(_) => own != self.defaults.value(setting).as_ref(),
            DefaultValue::Unset
            | DefaultValue::Integer(_)
            | DefaultValue::Flag(_)
            | DefaultValue::Text(_)
            | DefaultValue::Derived(_) => own.is_some(),
        };
        if is_own {
            Source::Queue
        } else {
            Source::Default
        }
    }

    /// Whether the policy's key takes part in the effective value, if only as an upper limit.
    pub fn uses_policy(&self, setting: Setting) -> bool {
        let is_limit = setting.spec().precedence == Precedence::Lower;
        self.policy_wins(setting) || is_limit && self.of_policy(setting).is_some()
    }

    /// Whether the policy would hide every value that the queue could get.
    pub fn is_overridden(&self, setting: Setting) -> bool {
        let is_merged = matches!(
            setting.spec().precedence,
            Precedence::Lower | Precedence::Both
        );
        !is_merged && self.policy_wins(setting)
    }

    /// The ordering that the settings ask for.
    pub fn ordering(&self) -> Ordering {
        let missing = match self.is(Setting::MissingOrderingKey, "reject") {
            true => MissingOrderingKey::Reject,
            false => MissingOrderingKey::Unordered,
        };
        match self
            .given(Setting::OrderingKey)
            .and_then(SettingValue::to_key)
        {
            Some(key) => Ordering::Key { key, missing },
            None if self.is(Setting::Ordering, "queue") => Ordering::Queue,
            None => Ordering::None,
        }
    }

    /// Whether `debounce` waits for a pending ordering. With the old groups, it would replace
    /// unrelated messages.
    pub fn is_debounce_pending(&self) -> bool {
        self.given(Setting::Debounce).is_some()
            && !self.ordering().has_groups_of(&self.queue.ordering)
    }

    /// Whether a failing message ends as a dead letter. Without that, a cooldown's trial could be
    /// the same message forever.
    pub fn limits_attempts(&self) -> bool {
        self.highest_attempt_limit().is_some()
    }

    pub(super) fn highest_attempt_limit(&self) -> Option<u32> {
        let limit = |setting| u32::try_from(self.get(setting)?.as_integer()?).ok();
        let limits = [Setting::MaxAttempts, Setting::DeliveryLimit].map(limit);
        limits
            .into_iter()
            .flatten()
            .filter(|it| *it < u32::MAX)
            .max()
    }

    pub(super) fn is(&self, setting: Setting, word: &str) -> bool {
        self.get(setting)
            .is_some_and(|it| it.as_text() == Some(word))
    }

    /// The delays, if the queue has any. A delay that is left open never contradicts a given one.
    pub(super) fn retry(&self) -> Option<RetryPolicy> {
        let [backoff, initial, max] = RETRY.map(|it| self.given(it));
        backoff.or(initial).or(max)?;
        let ms = |value: Option<&SettingValue>| u64::try_from(value?.as_integer()?).ok();
        let backoff = backoff.and_then(|it| Backoff::from_name(it.as_text()?));
        let mut retry = RetryPolicy {
            max_attempts: u32::MAX,
            backoff: backoff.unwrap_or(Backoff::Exponential),
            initial_ms: ms(initial).unwrap_or(self.defaults.retry.initial_ms),
            max_ms: ms(max).unwrap_or(self.defaults.retry.max_ms),
        };
        let of_policy @ [sets_backoff, _, sets_max] = RETRY.map(|it| self.policy_wins(it));
        let has_policy = of_policy.contains(&true);
        if sets_max || initial.is_none() && max.is_some() {
            retry.initial_ms = retry.initial_ms.min(retry.max_ms);
        } else if has_policy || max.is_none() {
            retry.max_ms = retry.max_ms.max(retry.initial_ms);
        }
        if has_policy && !sets_backoff && retry.backoff == Backoff::None {
            retry.backoff = Backoff::Exponential;
        }
        Some(retry)
    }

    fn given(&self, setting: Setting) -> Option<&'a SettingValue> {
        match self.policy_wins(setting) {
            true => self.of_policy(setting),
            false => self.queue.values.get(setting),
        }
    }

    fn policy_wins(&self, setting: Setting) -> bool {
        let Some(value) = self.of_policy(setting) else {
            return false;
        };
        self.queue
            .values
            .get(setting)
            .is_none_or(|own| match setting.spec().precedence {
                Precedence::Queue => false,
                Precedence::QueueUnlessQuorum => self.queue.queue_type == QueueType::Quorum,
                Precedence::Argument => !self.queue.has_argument(setting),
                Precedence::Policy | Precedence::Both => true,
                Precedence::Lower => (own.as_integer().zip(value.as_integer()))
                    .is_some_and(|(own, limit)| lower_limit(own, limit) != own),
            })
    }

    /// The policy's value, unless another setting of the queue rules it out.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other settings are independent"
    )]
    fn of_policy(&self, setting: Setting) -> Option<&'a SettingValue> {
        let (value, own) = (self.policy?.values.get(setting)?, &self.queue.values);
        let is_off = |it: Option<&SettingValue>| it.is_none_or(|it| *it == Flag(false));
        let applies = match setting {
            _ if setting.spec().is_source_only && self.queue.is_dead_letter_queue => false,
            // A pattern for source queues often matches their dead-letter queues too.
            Setting::MaxAttempts => !self.queue.is_dead_letter_queue,
            Setting::DeadLetterQueue => !own.has(Setting::DeadLetterExchange),
            Setting::DeadLetterExchange => is_off(own.get(Setting::DeadLetterQueue)),
            Setting::DeadLetterRoutingKey => self.has_exchange(),
            Setting::DeadLetterStrategy => {
                self.has_exchange() || !is_off(self.get(Setting::DeadLetterQueue).as_ref())
            }
            Setting::CooldownAfter => self.limits_attempts(),
            Setting::Debounce | Setting::DebounceMax => {
                let ordering = self.ordering();
                let intended = self.policy?.ordering.as_ref();
                ordering != Ordering::None && intended.is_none_or(|it| it.has_groups_of(&ordering))
            }
            Setting::Ordering => !own.has(Setting::OrderingKey),
            Setting::OrderingKey => !own.has(Setting::Ordering),
            Setting::Durability | Setting::PersistAll => self.queue.durable,
            _ => true,
        };
        applies.then_some(value)
    }

    fn has_exchange(&self) -> bool {
        self.given(Setting::DeadLetterExchange).is_some()
    }

    fn default(&self, setting: Setting) -> Option<SettingValue> {
        match (setting, setting.default_in(self.queue.queue_type)) {
            (Setting::Durable, _) => Some(Flag(self.queue.durable)),
            (Setting::AutoDelete, _) => Some(Flag(self.queue.auto_delete)),
            (Setting::Durability, _) if !self.queue.durable => Some("fast".into()),
            // In a throttle's key, `fairness-key` may mean the header of that name. The queue takes
            // its fairness key from that header, because a throttle by header needs wait lists.
            (Setting::FairnessKey, _) => {
                let throttles = self.get(Setting::Throttles)?;
                Some(
                    KeyValue(Setting::Throttles, &throttles)
                        .fairness_word()?
                        .as_str()
                        .into(),
                )
            }
            (_, DefaultValue::Unset) => None,
            (_, DefaultValue::Integer(number)) => Some(Integer(number)),
            (_, DefaultValue::Flag(flag)) => Some(Flag(flag)),
            (_, DefaultValue::Text(text)) => Some(text.into()),
            (_, DefaultValue::Broker(_)) => self.defaults.value(setting),
            (_, DefaultValue::Derived(_)) => self.derived(setting),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "few defaults are derived")]
    fn derived(&self, setting: Setting) -> Option<SettingValue> {
        use Setting::DeadLetterQueue;
        let has = |setting| self.given(setting).is_some();
        let choose = |condition, yes: &str, no| if condition { yes } else { no }.into();
        let number = |setting| self.given(setting)?.as_integer();
        Some(match setting {
            Setting::CooldownInitial => {
                Integer(COOLDOWN_INITIAL_MS.min(number(Setting::CooldownMax).unwrap_or(i64::MAX)))
            }
            Setting::CooldownMax => {
                Integer(COOLDOWN_MAX_MS.max(number(Setting::CooldownInitial).unwrap_or(0)))
            }
            Setting::DebounceMax => Integer(number(Setting::Debounce)?.saturating_mul(10)),
            Setting::RequeueBackoff => Flag(RETRY.into_iter().any(|it| self.policy_wins(it))),
            DeadLetterQueue => Flag(self.queue.is_paired && !self.has_exchange()),
            Setting::Ordering => choose(has(Setting::OrderingKey), "key", "none"),
            Setting::DeadLetterStrategy => {
                let has_queue = self.get(DeadLetterQueue) != Some(Flag(false));
                choose(has_queue, "at-least-once", "at-most-once")
            }
            _ => return None,
        })
    }
}

impl Defaults {
    /// The configured default of a setting.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "few defaults are configurable"
    )]
    pub fn value(&self, setting: Setting) -> Option<SettingValue> {
        Some(match setting {
            Setting::VisibilityTimeout => self.lease_ms.into(),
            Setting::DedupWindow => self.dedup_window_ms.into(),
            Setting::ReclaimGrace => self.reclaim_grace_ms.into(),
            Setting::MaxAttempts => Integer(self.retry.max_attempts.into()),
            Setting::RetryBackoff => self.retry.backoff.name().into(),
            Setting::RetryInitial => self.retry.initial_ms.into(),
            Setting::RetryMax => self.retry.max_ms.into(),
            _ => return None,
        })
    }
}

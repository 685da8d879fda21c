//! The messages that one queue would lose under other settings.

use std::sync::Arc;

use tanda_api::policy::Loss;
use tanda_model::{
    AmqpOverflow, AppliedPolicy,
    settings::{DeadLetterTarget, QueueSettings},
};
use tanda_runtime::client::ClientError;
use tanda_text::{counted, durations, grouped};

use super::{
    chain::{Chain, Exit, Fate},
    cost_limits::LoweredLimit,
    forecast::{Forecast, PlannedQueue},
};
use crate::definitions::report::quote;

/// A queue as it is, and the settings that it would get.
pub(super) struct QueueChange<'a> {
    pub(super) vhost: &'a str,
    pub(super) queue: &'a Arc<PlannedQueue>,
    /// The age of the oldest ready message.
    pub(super) age_ms: Option<u64>,
    pub(super) old: &'a QueueSettings,
    pub(super) new: &'a QueueSettings,
    pub(super) policies: AppliedPolicy,
}

struct Cause {
    key: &'static str,
    exit: Exit,
    messages: u64,
    is_immediate: bool,
    text: String,
}

impl QueueChange<'_> {
    pub(super) async fn losses(
        &self,
        forecast: &mut Forecast<'_>,
    ) -> Result<Vec<Loss>, ClientError> {
        let causes = [
            self.ttl(),
            self.length(),
            self.bytes(),
            self.debounce(),
            self.expiry(),
            self.deliveries(),
            self.attempts(),
            self.failure_script(),
            self.parking(),
            self.dead_letters(),
            self.only_failures(),
        ];
        let mut losses = Vec::new();
        for cause in causes {
            losses.extend(self.follow(forecast, cause).await?);
        }
        // Another target is a loss only if it does not keep the dead letters.
        if losses.is_empty() {
            let loss = self.follow(forecast, self.other_target()).await?;
            losses.extend(loss.filter(|it| it.discarded > 0));
        }
        losses.extend(self.cost_limit(forecast).await?);
        Ok(losses)
    }

    async fn cost_limit(&self, forecast: &mut Forecast<'_>) -> Result<Option<Loss>, ClientError> {
        let lowered = LoweredLimit::of_settings(self.old, self.new)
            .or_else(|| LoweredLimit::of_overrides(self.vhost, self.new, &forecast.overrides));
        let cause = lowered.filter(|_| self.queue.held() > 0).map(|it| Cause {
            key: Loss::COST_LIMIT_KEY,
            exit: Exit::Rejected,
            messages: self.queue.held(),
            is_immediate: false,
            text: format!(
                "reject those that cost more than {}, the new limit of {}",
                grouped(it.cost_max),
                quote(it.throttle)
            ),
        });
        if self.new.has_dead_letter_target() {
            return self.follow(forecast, cause).await;
        }
        let fate = Fate {
            discarded: 0,
            description: "they wait until the queue has a dead-letter target".to_owned(),
        };
        Ok(cause.map(|it| self.describe(&it, &fate)))
    }

    async fn follow(
        &self,
        forecast: &mut Forecast<'_>,
        cause: Option<Cause>,
    ) -> Result<Option<Loss>, ClientError> {
        let Some(cause) = cause.filter(|it| it.messages > 0) else {
            return Ok(None);
        };
        let fate = Chain::follow(forecast, self.queue, cause.exit, cause.messages).await?;
        Ok(Some(self.describe(&cause, &fate)))
    }

    fn ttl(&self) -> Option<Cause> {
        let ms = self.lowered(|it| it.message_ttl_ms)?;
        Some(Cause {
            key: "message-ttl",
            exit: Exit::Limit,
            messages: self.queue.held(),
            is_immediate: self.age_ms.is_some_and(|age| age >= ms),
            text: format!("removes those older than {}", durations::exact(ms)),
        })
    }

    fn length(&self) -> Option<Cause> {
        let max = self.enforced(length_limit)?;
        Some(Cause {
            key: "max-length",
            exit: Exit::Limit,
            messages: self.queue.held().saturating_sub(max),
            is_immediate: self.queue.counts.depth > max,
            text: match self.new.drops_largest {
                true => format!(
                    "keeps {}, and drops from the longest backlogs",
                    grouped(max)
                ),
                false => format!("keeps the newest {}", grouped(max)),
            },
        })
    }

    /// The counter includes properties and the limit does not, so this can report too much.
    fn bytes(&self) -> Option<Cause> {
        let (max, counts) = (self.enforced(byte_limit)?, &self.queue.counts);
        (counts.bytes > max).then(|| Cause {
            key: "max-length-bytes",
            exit: Exit::Limit,
            messages: self.queue.held(),
            is_immediate: counts.depth > 0,
            text: format!(
                "keeps {} of bodies, and the queue holds {} with properties",
                counted(max, "byte"),
                grouped(counts.bytes)
            ),
        })
    }

    fn debounce(&self) -> Option<Cause> {
        (self.new.debounce.is_some() && self.old.debounce.is_none()).then(|| Cause {
            key: "debounce",
            exit: Exit::Dropped,
            messages: self.queue.held(),
            is_immediate: false,
            text: "replaces a waiting job with the next of its ordering group".to_owned(),
        })
    }

    fn expiry(&self) -> Option<Cause> {
        let ms = self.lowered(|it| it.expires_ms)?;
        Some(Cause {
            key: "expires",
            exit: Exit::Dropped,
            messages: self.queue.held(),
            is_immediate: false,
            text: format!(
                "deletes the queue once it is unused for {}",
                durations::exact(ms)
            ),
        })
    }

    fn deliveries(&self) -> Option<Cause> {
        let max = self
            .lowered(|it| it.delivery_limit.map(u64::from))
            .or_else(|| {
                // The limit begins to count nacks, including earlier ones.
                self.lowered(|it| {
                    it.delivery_limit
                        .filter(|_| !it.counts_only_failures)
                        .map(u64::from)
                })
            })?;
        Some(Cause {
            key: "delivery-limit",
            exit: Exit::DeadLettered,
            messages: self.queue.held(),
            is_immediate: false,
            text: format!("removes those with more than {}", counted(max, "requeue")),
        })
    }

    fn attempts(&self) -> Option<Cause> {
        let max = self.lowered(attempt_limit)?;
        Some(Cause {
            key: "max-attempts",
            exit: Exit::Rejected,
            messages: self.queue.held(),
            is_immediate: false,
            text: format!("removes those that have failed {}", counted(max, "time")),
        })
    }

    fn failure_script(&self) -> Option<Cause> {
        (self.new.on_failure.is_some() && self.new.on_failure != self.old.on_failure).then(|| {
            Cause {
                key: "on-failure",
                exit: Exit::Rejected,
                messages: self.queue.held(),
                is_immediate: false,
                text: "decides which failed jobs are removed".to_owned(),
            }
        })
    }

    fn parking(&self) -> Option<Cause> {
        let max = self.lowered(parking_limit)?;
        Some(Cause {
            key: "park-dead-letter-after",
            exit: Exit::DeadLettered,
            messages: self.queue.counts.unclassified,
            is_immediate: false,
            text: format!("removes parked ones after {}", counted(max, "failure")),
        })
    }

    fn dead_letters(&self) -> Option<Cause> {
        let (old, new) = (self.old, self.new);
        let target = self.target_key(old)?;
        let waiting = self.queue.counts.dead_letters_waiting;
        let (key, messages, text) = if !new.has_dead_letter_target() {
            let messages = self.expected_dead_letters();
            (target, messages, "no longer receives the dead letters")
        } else if old.dead_letters_at_least_once && !new.dead_letters_at_least_once {
            (
                "dead-letter-strategy",
                waiting,
                "no longer keeps dead letters that have no route",
            )
        } else {
            return None;
        };
        Some(Cause {
            key,
            exit: Exit::Dropped,
            messages,
            is_immediate: waiting > 0,
            text: text.to_owned(),
        })
    }

    fn other_target(&self) -> Option<Cause> {
        let (old, new) = (self.old, self.new);
        let key = self.target_key(old).and_then(|_| self.target_key(new))?;
        (old.dead_letter_target != new.dead_letter_target).then(|| Cause {
            key,
            exit: match new.dead_letters_all && expires_or_overflows(new) {
                true => Exit::DeadLettered,
                false => Exit::Rejected,
            },
            messages: self.expected_dead_letters(),
            is_immediate: self.queue.counts.dead_letters_waiting > 0,
            text: "gives the dead letters another route".to_owned(),
        })
    }

    /// The dead letters that wait, and the messages that a limit can remove.
    fn expected_dead_letters(&self) -> u64 {
        let new = self.new;
        let has_limit = expires_or_overflows(new)
            || new.delivery_limit.is_some()
            || attempt_limit(new).is_some()
            || new.on_failure.is_some();
        self.queue.counts.dead_letters_waiting + if has_limit { self.queue.held() } else { 0 }
    }

    fn only_failures(&self) -> Option<Cause> {
        let (old, new) = (self.old, self.new);
        let has_target = old.has_dead_letter_target() && new.has_dead_letter_target();
        (has_target && old.dead_letters_all && !new.dead_letters_all && expires_or_overflows(new))
            .then(|| Cause {
                key: "dead-letter-on",
                exit: Exit::Dropped,
                messages: self.queue.held(),
                is_immediate: false,
                text: "excludes those that expire or overflow".to_owned(),
            })
    }

    /// The new value of a limit, if it is stricter than the present one.
    fn lowered(&self, limit: fn(&QueueSettings) -> Option<u64>) -> Option<u64> {
        limit(self.new).filter(|new| limit(self.old).is_none_or(|old| *new < old))
    }

    /// The new value of a length limit, if it is stricter or is checked more often.
    fn enforced(&self, limit: fn(&QueueSettings) -> Option<u64>) -> Option<u64> {
        if self.new.always_checks_overflow && !self.old.always_checks_overflow {
            return limit(self.new);
        }
        self.lowered(limit)
    }

    /// The exchange and the queue that receive dead letters, as far as the settings name them.
    fn target(&self, settings: &QueueSettings) -> (Option<String>, Option<String>) {
        match &settings.dead_letter_target {
            DeadLetterTarget::None => (None, None),
            DeadLetterTarget::Paired => (None, Some(format!("{}.dlq", self.queue.name))),
            DeadLetterTarget::Exchange { name, routing_key } => {
                let queue = routing_key.as_deref().filter(|_| name.is_empty());
                (Some(name.to_string()), queue.map(str::to_owned))
            }
        }
    }

    fn target_key(&self, settings: &QueueSettings) -> Option<&'static str> {
        match self.target(settings) {
            (None, None) => None,
            (_, Some(_)) => Some("dead-letter-queue"),
            (Some(_), None) => Some("dead-letter-exchange"),
        }
    }

    fn describe(&self, cause: &Cause, fate: &Fate) -> Loss {
        let (exchange, queue) = if cause.exit.reaches_target(self.queue) {
            self.target(self.new)
        } else {
            (None, None)
        };
        let (verb, time) = if cause.is_immediate {
            ("would", "at once")
        } else {
            ("could", "later")
        };
        Loss {
            description: format!(
                "queue {} in virtual host {} {verb} lose up to {} {time}: {} {}; {}",
                quote(&self.queue.name),
                quote(self.vhost),
                counted(cause.messages, "job"),
                cause.key,
                cause.text,
                fate.description,
            ),
            vhost: self.vhost.to_owned(),
            queue: self.queue.name.clone(),
            key: cause.key.to_owned(),
            messages: cause.messages,
            discarded: fate.discarded,
            immediate: cause.is_immediate,
            dead_letter_exchange: exchange,
            dead_letter_queue: queue,
            policy: self.policies.policy.as_deref().map(str::to_owned),
            operator_policy: self.policies.operator_policy.as_deref().map(str::to_owned),
        }
    }
}

/// A limit that rejects publishes removes no message.
fn length_limit(settings: &QueueSettings) -> Option<u64> {
    settings
        .max_messages
        .filter(|_| settings.overflow == AmqpOverflow::DropHead)
}

fn byte_limit(settings: &QueueSettings) -> Option<u64> {
    settings
        .max_bytes
        .filter(|_| settings.overflow == AmqpOverflow::DropHead)
}

fn attempt_limit(settings: &QueueSettings) -> Option<u64> {
    settings
        .max_attempts
        .filter(|max| *max < u32::MAX)
        .map(u64::from)
}

/// Without a dead-letter target, a parked message stays.
fn parking_limit(settings: &QueueSettings) -> Option<u64> {
    Some(settings.park_dead_letter_after.into())
        .filter(|max| *max > 0 && settings.has_dead_letter_target())
}

fn expires_or_overflows(settings: &QueueSettings) -> bool {
    settings.message_ttl_ms.is_some()
        || settings.ttl_header.is_some()
        || length_limit(settings).is_some()
        || byte_limit(settings).is_some()
}

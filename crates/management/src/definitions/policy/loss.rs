//! The messages that one queue would lose under another configuration.

use tanda_api::policy::Loss;
use tanda_engine::{AmqpOverflow, AmqpPolicy, AppliedPolicy, Overflow, QueueConfig, QueueDetails};
use tanda_text::{counted, durations, grouped};

use crate::definitions::report::quote;

/// A queue as it is, and the configuration that it would get.
pub(super) struct QueueChange<'a> {
    pub(super) vhost: &'a str,
    pub(super) queue: &'a QueueDetails,
    /// The age of the oldest ready message.
    pub(super) age_ms: Option<u64>,
    pub(super) config: QueueConfig,
    pub(super) policies: AppliedPolicy,
}

struct Cause {
    key: &'static str,
    messages: u64,
    is_immediate: bool,
    text: String,
}

impl QueueChange<'_> {
    pub(super) fn losses(&self) -> Vec<Loss> {
        let causes = [
            self.ttl(),
            self.length(),
            self.bytes(),
            self.expiry(),
            self.deliveries(),
            self.dead_letters(),
        ];
        let causes = causes.into_iter().flatten().filter(|it| it.messages > 0);
        causes.map(|it| self.describe(&it)).collect()
    }

    fn ttl(&self) -> Option<Cause> {
        let ms = self.lowered(|it| declared(it)?.message_ttl_ms)?;
        Some(Cause {
            key: "message-ttl",
            messages: self.held(),
            is_immediate: self.age_ms.is_some_and(|age| age >= ms),
            text: format!("removes those older than {}", durations::exact(ms)),
        })
    }

    fn length(&self) -> Option<Cause> {
        let max = self.lowered(length_limit)?;
        Some(Cause {
            key: "max-length",
            // Unacknowledged messages count once they are requeued.
            messages: self.held().saturating_sub(max),
            is_immediate: self.queue.counts.depth > max,
            text: format!("keeps the newest {}", grouped(max)),
        })
    }

    /// The counter includes properties and the limit does not, so this can report too much.
    fn bytes(&self) -> Option<Cause> {
        let (max, counts) = (self.lowered(byte_limit)?, &self.queue.counts);
        (counts.bytes > max).then(|| Cause {
            key: "max-length-bytes",
            messages: self.held(),
            is_immediate: counts.depth > 0,
            text: format!(
                "keeps {} of bodies, and the queue holds {} with properties",
                counted(max, "byte"),
                grouped(counts.bytes)
            ),
        })
    }

    fn expiry(&self) -> Option<Cause> {
        let ms = self.lowered(|it| declared(it)?.expires_ms)?;
        Some(Cause {
            key: "expires",
            messages: self.held(),
            is_immediate: false,
            text: format!(
                "deletes the queue once it is unused for {}",
                durations::exact(ms)
            ),
        })
    }

    fn deliveries(&self) -> Option<Cause> {
        let max = self.lowered(|it| declared(it)?.delivery_limit.map(u64::from))?;
        Some(Cause {
            key: "delivery-limit",
            messages: self.held(),
            is_immediate: false,
            text: format!("removes those with more than {}", counted(max, "requeue")),
        })
    }

    fn dead_letters(&self) -> Option<Cause> {
        let (old, new) = (declared(&self.queue.config)?, declared(&self.config)?);
        old.dead_letter_exchange.as_ref()?;
        let waiting = self.queue.counts.dead_letters_waiting;
        let (key, messages, text) = if new.dead_letter_exchange.is_none() {
            let has_limit = new.message_ttl_ms.is_some()
                || new.delivery_limit.is_some()
                || length_limit(&self.config)
                    .or_else(|| byte_limit(&self.config))
                    .is_some();
            let messages = waiting + if has_limit { self.held() } else { 0 };
            (
                "dead-letter-exchange",
                messages,
                "no longer receives the dead letters",
            )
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
            messages,
            is_immediate: waiting > 0,
            text: text.to_owned(),
        })
    }

    /// The new value of a limit, if it is stricter than the present one.
    fn lowered(&self, limit: impl Fn(&QueueConfig) -> Option<u64>) -> Option<u64> {
        limit(&self.config).filter(|new| limit(&self.queue.config).is_none_or(|old| *new < old))
    }

    const fn held(&self) -> u64 {
        self.queue.counts.depth + self.queue.counts.in_flight
    }

    fn describe(&self, cause: &Cause) -> Loss {
        let exchange = declared(&self.config).and_then(|it| it.dead_letter_exchange.clone());
        let exchange =
            exchange.filter(|_| !matches!(cause.key, "expires" | "dead-letter-strategy"));
        let outcome = exchange.as_ref().map_or_else(String::new, |name| {
            format!(
                "; they go to the exchange {}, which needs a route for them",
                quote(name)
            )
        });
        let (verb, time) = if cause.is_immediate {
            ("would", "at once")
        } else {
            ("could", "later")
        };
        Loss {
            description: format!(
                "queue {} in virtual host {} {verb} lose up to {} {time}: {} {}{outcome}",
                quote(&self.queue.name),
                quote(self.vhost),
                counted(cause.messages, "message"),
                cause.key,
                cause.text,
            ),
            vhost: self.vhost.to_owned(),
            queue: self.queue.name.clone(),
            key: cause.key.to_owned(),
            messages: cause.messages,
            immediate: cause.is_immediate,
            dead_letter_exchange: exchange,
            policy: self.policies.policy.as_deref().map(str::to_owned),
            operator_policy: self.policies.operator_policy.as_deref().map(str::to_owned),
        }
    }
}

fn declared(config: &QueueConfig) -> Option<&AmqpPolicy> {
    config.amqp.as_deref()
}

/// A limit that rejects publishes removes no message.
fn length_limit(config: &QueueConfig) -> Option<u64> {
    Some(
        config
            .max_length
            .filter(|it| it.overflow == Overflow::DropHead)?
            .messages,
    )
}

fn byte_limit(config: &QueueConfig) -> Option<u64> {
    declared(config)
        .filter(|it| it.overflow == AmqpOverflow::DropHead)?
        .max_bytes
}

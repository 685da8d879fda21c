//! What the client knows after a step: the replies, the confirmed settings, and the queues.

use core::fmt;
use std::collections::BTreeMap;

use tanda_model::admin::admin_call::InspectQueue;
use tanda_model::manage::browse::{Filter, MessageState, Peek, Peeked};
use tanda_model::manage::monitor::ReadLedger;
use tanda_model::settings::{Setting, SettingValue, Values};
use tanda_model::{Content, Ledger, QueueCounts, QueueLedger, VhostId};

use super::client::Client;
use super::message::Tag;
use super::script::Verdict;
use crate::failure::Violation;
use crate::invariants::recovers::stuck;
use crate::settings::Operation;

#[derive(Default)]
pub(super) struct Observation {
    pub(super) replies: Replies,
    pub(super) confirmed: Confirmed,
    pub(super) queues: BTreeMap<String, QueueState>,
}

/// The results of one step's requests.
#[derive(Debug, Default)]
pub(super) struct Replies {
    /// Publishes with whether the broker accepted them.
    pub(super) confirms: Vec<(Tag, bool)>,
    pub(super) settled: Vec<(Tag, Verdict)>,
    pub(super) purged: u64,
    pub(super) removed: u64,
    pub(super) redriven: u64,
    /// The reply to a change of settings that had no effect.
    pub(super) refusal: Option<String>,
    /// The effective settings after a change.
    pub(super) settings: Vec<(Setting, Option<SettingValue>)>,
}

/// The settings that the broker has confirmed, by queue.
#[derive(Clone, Default)]
pub(super) struct Confirmed {
    pub(super) queues: BTreeMap<String, Values>,
    policies: BTreeMap<String, Values>,
}

#[derive(Default)]
pub(super) struct QueueState {
    /// In order of arrival.
    pub(super) messages: Vec<Message>,
    pub(super) ledger: Ledger,
    pub(super) dedup_keys: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) tag: Tag,
    pub(super) state: MessageState,
    pub(super) fairness_key: String,
    pub(super) routing_key: String,
    pub(super) weight: u32,
    pub(super) priority: u8,
    pub(super) has_headers: bool,
    /// Why and where the message was last dead-lettered.
    pub(super) death: Option<String>,
}

impl Confirmed {
    pub(super) fn apply(&mut self, name: &str, operation: &Operation) {
        match operation {
            Operation::Define(values) => {
                if values.get(Setting::DeadLetterQueue) == Some(&SettingValue::Flag(true)) {
                    self.queues.insert(format!("{name}.dlq"), Values::default());
                }
                self.queues.insert(name.to_owned(), values.clone());
            }
            Operation::Update(changes) => {
                let values = self.queues.entry(name.to_owned()).or_default();
                for (setting, value) in &changes.0 {
                    values.set(*setting, value.clone());
                }
            }
            Operation::Policy(_, values) => {
                drop(self.policies.insert(name.to_owned(), values.clone()))
            }
            Operation::Create | Operation::Declare(_) | Operation::Bind => {}
        }
    }

    pub(super) fn on_deleted(&mut self, name: &str) {
        self.queues.remove(name);
        self.queues.remove(&format!("{name}.dlq"));
    }

    /// The queue's own value and its policy's.
    pub(super) fn values(
        &self,
        name: &str,
        setting: Setting,
    ) -> impl Iterator<Item = &SettingValue> {
        let sources = [self.queues.get(name), self.policies.get(name)];
        sources.into_iter().filter_map(move |it| it?.get(setting))
    }

    pub(super) fn has(&self, name: &str, setting: Setting) -> bool {
        self.values(name, setting).next().is_some()
    }

    /// Whether the queue or its policy has the value, or neither has one.
    pub(super) fn may_be(&self, name: &str, setting: Setting, value: &str) -> bool {
        !self.has(name, setting)
            || self
                .values(name, setting)
                .any(|it| it.as_text() == Some(value))
    }

    /// Whether a full queue may drop a message to make room for a new one.
    pub(super) fn may_evict(&self, name: &str) -> bool {
        ["drop-head", "drop-largest"]
            .iter()
            .any(|it| self.may_be(name, Setting::Overflow, it))
    }

    pub(super) fn is_limited(&self, name: &str) -> bool {
        let limits = [
            Setting::MaxLength,
            Setting::MaxLengthBytes,
            Setting::MaxLengthPerKey,
        ];
        limits.into_iter().any(|it| self.has(name, it))
    }

    /// A queue also refuses an invalid due time, and a key that its `dedup-key` would ignore.
    pub(super) fn may_refuse(&self, name: &str) -> bool {
        let options = [Setting::DueHeader, Setting::DedupKey];
        self.is_limited(name) || options.into_iter().any(|it| self.has(name, it))
    }
}

impl QueueState {
    pub(super) fn read(client: &mut Client, name: &str) -> Result<Self, Violation> {
        let vhost = VhostId::DEFAULT;
        let ledger = client.call(ReadLedger {
            vhost,
            name: name.to_owned(),
        })?;
        let QueueLedger { length, ledger } = granted(ledger.ok_or("no ledger"))?;
        let (mut messages, mut next) = (Vec::new(), (length > 0).then_some(0));
        while let Some(from) = next {
            let page = granted(client.call(Peek {
                vhost,
                name: name.to_owned(),
                from,
                limit: 1_000,
                filter: Filter::default(),
                payload_bytes_max: usize::MAX,
            })?)?;
            for peeked in page.messages {
                messages.push(Message::new(peeked)?);
            }
            next = page.next;
        }
        let dedup_keys = match ledger.arrived {
            0 => 0,
            _ => Self::counts(client, name)?.remembered_keys,
        };
        Ok(Self {
            messages,
            ledger,
            dedup_keys,
        })
    }

    pub(super) fn counts(client: &mut Client, name: &str) -> Result<QueueCounts, Violation> {
        let (vhost, name) = (VhostId::DEFAULT, name.to_owned());
        Ok(granted(client.call(InspectQueue { vhost, name })?)?.counts)
    }

    pub(super) fn waiting_letters(&self) -> impl Iterator<Item = &Message> {
        self.messages
            .iter()
            .filter(|it| it.state == MessageState::DeadLettering)
    }
}

impl Message {
    fn new(peeked: Peeked) -> Result<Self, Violation> {
        let content = Content::new(peeked.form, peeked.content.as_deref().unwrap_or_default());
        let tag = Tag::of_body(content.payload().unwrap_or_default())?;
        let has = |(name, value): &(&str, String)| {
            content.header(name.as_bytes()).as_deref() == Some(value.as_bytes())
        };
        Ok(Self {
            tag,
            state: peeked.state,
            fairness_key: peeked.fairness_key,
            routing_key: content.routing_key().to_owned(),
            weight: peeked.weight,
            priority: peeked.priority,
            has_headers: tag.headers().iter().all(has),
            death: peeked
                .dead_letter
                .map(|it| format!("{} in {}", it.reason, it.queue)),
        })
    }
}

/// The result of a request that has no reason to fail.
pub(super) fn granted<T>(result: Result<T, impl fmt::Debug>) -> Result<T, Violation> {
    result.map_err(|error| stuck(&format!("a request fails with {error:?}")))
}
